// Keys and records of the state machines in the engine. The page that
// describes them, for readers of a data directory:
// docs/internals/storage_format.md.
//
//   group(8) | 1 | 1                        meta: applied position, counters
//   group(8) | 1 | 2                        meta: applied configuration
//   group(8) | 1 | 3                        meta: cluster map, group 0 alone
//   group(8) | 1 | 4                        meta: slots, once it has a table
//   group(8) | 1 | 5 and above              meta: see MetaRecord
//   group(8) | 2 | session(8) | 0           session and its newest answers
//   group(8) | 2 | session(8) | 1 | block(8)    older answers
//   group(8) | 2 | session(8) | 2 | sequence(8) one large old value
//   group(8) | 3 | slot(2) | key            value of a key: stored_value.h
//   group(8) | 4 | move(8) | version(8)     key that was written to meanwhile
//   group(8) | 5 | slot(2) | expiry(8) | key    expiry index; empty record
//   group(8) | 6 | serial(8)                event of the feed
//   group(8) | 7 | key                      index of sorted keys; empty record
//   group(8) | 8 | index(8)                 prepared part of a transaction
//   group(8) | 9 | index(8)                 decision on a transaction
//
// Numbers in keys are big-endian, so that a group is one range, and a slot of
// a group is one range. Every record begins with a version byte.
#ifndef KV739_KV_RECORDS_H_
#define KV739_KV_RECORDS_H_

#include <cstdint>
#include <optional>
#include <string>
#include <utility>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "kv/base/types.h"
#include "kv/format/command.h"
#include "raft/types.h"

namespace kv739::kv {

enum class Space : uint8_t {
  kMeta = 1,
  kSession = 2,
  kData = 3,
  kChanges = 4,
  kExpiries = 5,
  kFeed = 6,
  kSortedKeys = 7,
  kPrepared = 8,
  kDecisions = 9,
};

// The meta records of feature level 5. A group has each from its first use on.
enum class MetaRecord : uint8_t {
  kClock = 5,
  kFeedTable = 6,
  kFeedSize = 7,
  kOpenTransactions = 8,
  kMapFloor = 9,          // from feature level 6 on
  kKeyIndex = 10,         // from feature level 8 on
  kLevel = 11,            // from feature level 10 on
  kSerialGaps = 12,       // from feature level 10 on
  kRestoredBackups = 13,  // from feature level 10 on
  kStartDate = 14,
};

// Ids of sessions hold 24 bits of the group.
inline constexpr uint64_t kMaxGroupId = (uint64_t{1} << 24) - 1;
// Of versions from elsewhere. Stamps end at 1 << 63; above it versions are
// counted, one a write.
inline constexpr Version kMaxForeignVersion = Version{3} << 62;

std::string MetaKey(raft::GroupId group);
std::string ConfigurationKey(raft::GroupId group);
// The record is kv::EncodeClusterMap.
std::string DirectoryKey(raft::GroupId group);
// The record is kv::EncodeSlotTable.
std::string SlotTableKey(raft::GroupId group);
std::string MetaRecordKey(raft::GroupId group, MetaRecord record);
// Of the spaces whose records are numbered by a serial or a log index.
std::string NumberedKey(raft::GroupId group, Space space, uint64_t number);
bool ParseNumberedKey(absl::string_view whole, uint64_t* number);
std::string SessionKey(raft::GroupId group, SessionId session);
std::string BlockKey(raft::GroupId group, SessionId session, uint64_t block);
std::string OldValueKey(raft::GroupId group, SessionId session,
                        Sequence sequence);
// Of a write while the key's slot goes away; version 0: before all of the move.
std::string ChangeKey(raft::GroupId group, uint64_t move, Version version);
// Puts the key of a value into *out, whose memory is used again.
void SetDataKey(raft::GroupId group, SlotFunction function,
                absl::string_view key, std::string* out);

// First key of the group, of a space of it, of a slot of it; each is also the
// end of the range before it.
std::string GroupBegin(raft::GroupId group);
std::string SpaceBegin(raft::GroupId group, Space space);
std::string SlotBegin(raft::GroupId group, uint32_t slot);  // 0..kSlotCount

// What a key of the session space stands for.
struct SessionRecordKey {
  enum class Kind : uint8_t { kSession = 0, kBlock = 1, kOldValue = 2 };
  SessionId session = 0;
  Kind kind = Kind::kSession;
  uint64_t number = 0;  // block or sequence
};
bool ParseSessionKey(absl::string_view key, SessionRecordKey* out);
bool ParseGroup(absl::string_view key, raft::GroupId* out);
// Of the key of a value; `key` is a part of it.
bool ParseDataKey(absl::string_view whole, uint32_t* slot,
                  absl::string_view* key);

// False for indexes, events and other records that only scans read.
bool IsReadByKey(absl::string_view key);

bool ParseChangeKey(absl::string_view whole, uint64_t* move, Version* version);

// Changes with every batch that is applied.
struct Meta {
  raft::LogPosition applied;
  Version last_version = 0;
  uint64_t sessions_opened = 0;
  bool operator==(const Meta&) const = default;
};
std::string EncodeMeta(const Meta& meta);
bool DecodeMeta(absl::string_view bytes, Meta* out);

// A meta record that is a format byte and two numbers.
using NumberPair = std::pair<uint64_t, uint64_t>;
std::string EncodeNumberPair(NumberPair numbers);
bool DecodeNumberPair(absl::string_view bytes, NumberPair* out);

// Returns DATA_LOSS for a record that was read intact but does not decode, so
// that a newer version may have written it.
absl::Status UndecodableError(absl::string_view message);
bool IsUndecodable(const absl::Status& status);
// UndecodableError() for a record of `group`.
absl::Status Damaged(raft::GroupId group, absl::string_view what);
// From the result of reading MetaKey(); NOT_FOUND if there is no such group.
absl::StatusOr<Meta> ReadMeta(raft::GroupId group,
                              const absl::StatusOr<bool>& found,
                              const std::string& record);

// None if the group does not have the record. `store` is an Engine or a View.
template <typename Store>
absl::StatusOr<std::optional<NumberPair>> ReadNumberPair(const Store& store,
                                                         raft::GroupId group,
                                                         MetaRecord name) {
  std::string record;
  const absl::StatusOr<bool> found =
      store.Get(MetaRecordKey(group, name), &record);
  if (!found.ok()) return found.status();
  if (!*found) return std::nullopt;
  NumberPair numbers;
  if (!DecodeNumberPair(record, &numbers)) return Damaged(group, "meta record");
  return numbers;
}

// The record of a change: a version byte and the user's key.
std::string EncodeChangeRecord(absl::string_view key);
bool DecodeChangeRecord(absl::string_view bytes, absl::string_view* key);

// A first answer that a session keeps.
struct Answer {
  Sequence sequence = 0;
  ApplyCode code = ApplyCode::kOk;
  bool existed = false;
  Version version = 0;
  // FingerprintOf() the write; 0: it was written below feature
  // level 2.
  uint64_t fingerprint = 0;
  uint32_t old_size = 0;
  // Empty for a large one that is in the engine alone.
  std::string old_value;

  // Its old value has a key of its own.
  bool large() const;
};
// Old values up to this stand in the answer's record; larger ones under keys
// of their own, so that they are written once and not with every neighbour.
inline constexpr uint32_t kMaxInlineOldValueBytes = 1024;
inline bool Answer::large() const { return old_size > kMaxInlineOldValueBytes; }

// Of a write's key and kind; never 0. kSet counts as kPut, because a server
// below feature level 1 proposes it as one.
uint64_t FingerprintOf(const Command& write);

void AppendAnswer(const Answer& answer, std::string* out);
class Reader;
bool ReadAnswer(Reader* in, Answer* out);

}  // namespace kv739::kv

#endif  // KV739_KV_RECORDS_H_

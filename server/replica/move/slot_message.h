// What the two groups of a move say to each other (docs/internals/migration.md,
// "Moving slots"): the payload of NodeMessage::Kind::kSlots. Either may be
// lost; the leader of the destination asks again.
#ifndef KV739_SERVER_REPLICA_SLOT_MESSAGE_H_
#define KV739_SERVER_REPLICA_SLOT_MESSAGE_H_

#include <cstdint>
#include <optional>
#include <string>
#include <variant>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "kv/slots/slot_checksum.h"
#include "kv/slots/slot_page.h"
#include "raft/types.h"

namespace kv739::server {

// The leader of the destination asks a member of the source for a page.
struct SlotPull {
  raft::GroupId source;
  uint64_t move = 0;
  raft::GroupId destination;
  uint64_t number = 0;  // see PullNumber(); the response repeats it
  bool changes = false;
  std::string cursor;  // both as of kv::SlotPageRequest
  raft::Index least;   // no state older than this will do
  // All but the last changes are there. The source's leader fences the slots
  // and answers behind the fence; others answer when they have it.
  bool ready = false;
  bool operator==(const SlotPull&) const = default;
};

// Identifies a request by its page and position. After a change of leaders, the
// same page may begin elsewhere, and a late response must not be taken for it.
uint64_t PullNumber(uint64_t page, bool changes, absl::string_view cursor);
// Whether the page is to carry kv::SlotPage::left_bytes, which is expensive.
bool WantsEstimate(const SlotPull& pull);

struct SlotPush {
  raft::GroupId destination;
  uint64_t move = 0;
  uint64_t number = 0;
  // None: the sender cannot tell. It does not know of the move (yet), or its
  // state is too old.
  std::optional<kv::SlotPage> page;
};

// The leader of the destination asks a member of the source what the slots
// hold. It responds once it knows of the move.
struct ChecksumPull {
  raft::GroupId source;
  uint64_t move = 0;
  raft::GroupId destination;
  bool fenced = false;  // to be answered behind the fence
  bool operator==(const ChecksumPull&) const = default;
};

struct ChecksumPush {
  raft::GroupId destination;
  uint64_t move = 0;
  kv::SlotCount count;
  bool operator==(const ChecksumPush&) const = default;
};

// For the writes to the slots of a move.
struct WriteLimit {
  uint64_t bytes_per_second = 0;  // 0: no limit
  // The least that an append counts, because its whole value is copied.
  uint64_t append_bytes = 0;
  bool operator==(const WriteLimit&) const = default;
};

// The leader of the destination polls the members of both groups.
struct PaceRequest {
  raft::GroupId group = raft::kNoGroup;  // the source or the destination
  uint64_t move = 0;
  raft::GroupId destination;
  WriteLimit limit = {};  // for the leader of the source to enforce
  bool operator==(const PaceRequest&) const = default;
};

struct PaceReport {
  raft::GroupId destination;
  uint64_t move = 0;
  bool clients_busy = false;  // see ClientLoad
  bool leads_source = false;
  bool slows_writers = false;
  bool operator==(const PaceReport&) const = default;
};

using SlotMessage = std::variant<SlotPull, SlotPush, ChecksumPull, ChecksumPush,
                                 PaceRequest, PaceReport>;

// Begins with a version byte. Decode is INVALID_ARGUMENT for anything that
// Encode does not make.
std::string EncodeSlotMessage(const SlotMessage& message);
absl::StatusOr<SlotMessage> DecodeSlotMessage(absl::string_view bytes);

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_SLOT_MESSAGE_H_

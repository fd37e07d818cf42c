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
#include "kv/slot_page.h"
#include "kv/slot_tally.h"
#include "raft/types.h"

namespace kv739::server {

// The leader of the destination asks a member of the source for a page.
struct SlotPull {
  raft::GroupId source;
  uint64_t move = 0;
  raft::GroupId destination;
  uint64_t number = 0;  // of the page; comes back with it
  bool changes = false;
  std::string cursor;  // both as of kv::SlotPageRequest
  raft::Index least;   // no state older than this will do
  // All but the last changes are there. The source's leader fences the slots
  // and answers behind the fence; others answer when they have it.
  bool ready = false;
  bool operator==(const SlotPull&) const = default;
};

struct SlotPush {
  raft::GroupId destination;
  uint64_t move = 0;
  uint64_t number = 0;
  // None: the sender cannot tell. It does not know of the move (yet), or its
  // state is too old.
  std::optional<kv::SlotPage> page;
};

// The leader of the destination asks every member of the source what the slots
// hold. Who does not know of the move is silent.
struct TallyPull {
  raft::GroupId source;
  uint64_t move = 0;
  raft::GroupId destination;
  bool fenced = false;  // to be answered behind the fence
  bool operator==(const TallyPull&) const = default;
};

struct TallyPush {
  raft::GroupId destination;
  uint64_t move = 0;
  kv::SlotCount count;
  bool operator==(const TallyPush&) const = default;
};

using SlotMessage = std::variant<SlotPull, SlotPush, TallyPull, TallyPush>;

// Whose replica gets it.
raft::GroupId AddresseeOf(const SlotMessage& message);

// Begins with a version byte. Decode is INVALID_ARGUMENT for anything that
// Encode does not make.
std::string EncodeSlotMessage(const SlotMessage& message);
absl::StatusOr<SlotMessage> DecodeSlotMessage(absl::string_view bytes);

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_SLOT_MESSAGE_H_

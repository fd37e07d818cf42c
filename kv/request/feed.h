// What a watcher and a group exchange: the events of the group's feed, the
// request for them, and its answer. Programs use kv/watch/ instead.
#ifndef KV739_KV_REQUEST_FEED_H_
#define KV739_KV_REQUEST_FEED_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"
#include "kv/base/coding.h"
#include "kv/base/item.h"
#include "kv/base/types.h"
#include "raft/types.h"

namespace kv739::kv {

inline constexpr uint32_t kMaxFeedWaitMs = 5000;

// One record of a feed. The views point into its encoding, which is the same on
// disk and on the wire. `ttl_ms` is what was left when the event happened.
struct FeedEvent : ItemView {
  enum class Kind : uint8_t {
    kPut = 0,
    kDelete = 1,
    kExpired = 2,
    kTouched = 3,
    // Marks: slots came from `peer`, or went to it.
    kArrived = 4,
    kLeft = 5,
  };
  Kind kind = Kind::kPut;
  bool continues = false;  // the event before it is of the same transaction

  absl::string_view key;

  uint64_t move = 0;
  raft::GroupId peer;
  Version fence_serial = 0;  // the source wrote nothing to the slots after it
  absl::string_view slots;   // of kLeft: two bytes each

  bool IsMark() const { return kind >= Kind::kArrived; }
  bool HasSlot(Slot slot) const;
};
void AppendFeedEvent(const FeedEvent& event, std::string* out);
bool DecodeFeedEvent(absl::string_view record, FeedEvent* out);

// The body of Action::kWatch.
struct FeedRequest {
  enum class Mode : uint8_t {
    kDescribe = 0,   // only the groups
    kSubscribe = 1,  // answered after Request::wait_ms
    kChanges = 2,    // waits up to Request::wait_ms for an event
  };
  Mode mode = Mode::kDescribe;
  bool exact = false;  // Request::key is a key, not a prefix
  // What the watcher knows; 0: nothing.
  uint64_t generation = 0;
  uint64_t map_epoch = 0;
  Version after = 0;
  // Unless 0, the only event wanted is the kArrived of this move.
  uint64_t arrival = 0;
  // Of a backup. It has a subscription of its own, and reads all groups
  // whatever the prefix is.
  bool for_backup = false;
};
std::string EncodeBody(const FeedRequest& request);
std::optional<FeedRequest> DecodeFeedRequest(absl::string_view bytes);

// The slot of all keys that a watch matches, if they share one.
std::optional<Slot> OnlySlotOf(SlotFunction function, absl::string_view prefix,
                               bool exact);

// What a watcher needs of the cluster map.
struct Topology {
  struct Group {
    raft::GroupId id;
    bool forming = false;  // it has never served a slot
    bool operator==(const Group&) const = default;
  };
  uint64_t generation = 0;
  SlotFunction function = SlotFunction::kHash;
  raft::GroupId next_group;  // lower ids that are not listed were closed
  std::vector<Group> groups;
  bool operator==(const Topology&) const = default;

  bool IsClosed(raft::GroupId id) const;
};

// Result::value of Action::kWatch. The events follow it.
struct FeedAnswer {
  raft::GroupId group;
  uint64_t map_epoch = 0;
  std::optional<Topology> topology;  // if the watcher's is outdated
  Version serial = 0;                // the next FeedRequest::after
  // Of kSubscribe: a bit for each slot that the group serves, and a number that
  // changes when a slot leaves or arrives.
  std::string served;
  uint64_t slots_stamp = 0;
  // Only for a backup.
  bool more = false;          // the feed has further events
  bool clients_busy = false;  // on the leader

  bool Serves(Slot slot) const {
    return slot / 8u < served.size() && (served[slot / 8] >> slot % 8 & 1) != 0;
  }
};
void AppendFeedAnswer(const FeedAnswer& answer, std::string* out);
bool ReadFeedAnswer(Reader* in, FeedAnswer* out);
void AppendAnsweredEvent(Version serial, absl::string_view record,
                         std::string* out);
bool ReadAnsweredEvent(Reader* in, Version* serial, FeedEvent* out);

}  // namespace kv739::kv

#endif  // KV739_KV_REQUEST_FEED_H_

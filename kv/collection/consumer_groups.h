// The consumer groups of a stream, in its second tree. Whatever Collection says
// of missing pages holds here too. A name in brackets begins with its size.
//
//   order                          data
//   'g' group                      GroupPosition
//   'c' [group] consumer           when it was last seen
//   'p' [group] id                 Delivery
//   'o' [group] [consumer] id      nothing: the consumer has that entry
#ifndef KV739_KV_COLLECTION_CONSUMER_GROUPS_H_
#define KV739_KV_COLLECTION_CONSUMER_GROUPS_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "absl/strings/string_view.h"
#include "kv/collection/members.h"

namespace kv739::kv {

inline constexpr size_t kMaxConsumerNameBytes = 1024;  // also of a group

struct GroupPosition {
  StreamId last;  // that was delivered
  std::optional<uint64_t> entries_read;
  static auto Fields(auto& self) {
    return std::tie(self.last.ms, self.last.sequence, self.entries_read);
  }
};

// Of an entry that has not been acknowledged.
struct Delivery {
  std::string consumer;
  uint64_t unix_ms = 0;
  uint64_t count = 1;
  static auto Fields(auto& self) {
    return std::tie(self.consumer, self.unix_ms, self.count);
  }
};

class ConsumerGroup {
 public:
  ConsumerGroup(Collection* stream, std::string name)
      : stream_(stream), name_(std::move(name)) {}
  static std::vector<ConsumerGroup> AllOf(Collection* stream);

  const std::string& name() const { return name_; }
  Collection& stream() const { return *stream_; }
  // None if the group does not exist.
  std::optional<GroupPosition> state() const;
  void set_state(const GroupPosition& state) const;
  void Destroy() const;

  std::vector<std::string> Consumers() const;
  // None if the consumer does not exist.
  std::optional<uint64_t> SeenAt(absl::string_view consumer) const;
  void SetSeenAt(absl::string_view consumer, uint64_t unix_ms) const;
  // Its pending entries go too.
  void RemoveConsumer(absl::string_view consumer) const;

  // The pending entries from `first` to `last`: all, or those of a consumer.
  Collection::Span Pending(const std::string* consumer = nullptr,
                           StreamId first = {},
                           StreamId last = {UINT64_MAX, UINT64_MAX}) const;
  // Of the first entries of such a span.
  std::vector<StreamId> IdsOf(Collection::Span pending,
                              uint64_t most = UINT64_MAX) const;
  std::optional<Delivery> Find(StreamId id) const;
  // The entry leaves its earlier consumer.
  void Deliver(StreamId id, const Delivery& delivery) const;
  // False if it was not pending.
  bool Acknowledge(StreamId id) const;

 private:
  std::string Prefix(char kind, const std::string* consumer = nullptr) const;

  Collection* stream_;
  std::string name_;
};

// For export and import, a stream has elements beside its entries, whose first
// word is not an id:
//
//   counts ENTRIES_ADDED HIGHEST_DELETED_ID
//   group NAME LAST_ID ENTRIES_READ    (-1 if that is not known)
//   consumer GROUP NAME UNIX_MS
//   pending GROUP ID CONSUMER UNIX_MS DELIVERIES
using StateElement = std::vector<std::string>;
bool IsStateElement(const StateElement& words);  // and well-formed
void AddStateElement(Collection& stream, const StateElement& words);
// Those of up to `count` records from the order `from` on, which then becomes
// that of the next record, or empty. The counts come last.
std::vector<StateElement> ReadStateElements(Collection& stream,
                                            std::string* from, uint64_t count);

}  // namespace kv739::kv

#endif  // KV739_KV_COLLECTION_CONSUMER_GROUPS_H_

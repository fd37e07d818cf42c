// The channels and patterns that the clients of one server have subscribed to.
//
// Threads: the listener's; CountReceivers() on any.
#ifndef KV739_SERVER_REDIS_MESSAGES_SUBSCRIPTIONS_H_
#define KV739_SERVER_REDIS_MESSAGES_SUBSCRIPTIONS_H_

#include <array>
#include <cstddef>
#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <set>
#include <string>

#include "absl/functional/function_ref.h"
#include "absl/strings/string_view.h"
#include "server/redis/protocol/pattern.h"

namespace kv739::redis {

// Sharded channels are a name space of their own, which patterns do not match.
enum TopicKind : uint8_t { kChannel, kPattern, kShard };
inline constexpr std::array<TopicKind, 3> kTopicKinds = {kChannel, kPattern,
                                                         kShard};

inline constexpr size_t kMaxChannelBytes = 4096;
// The error for a longer one.
std::string ChannelTooLong(absl::string_view channel);

// None of these may change the subscriptions.
class Subscriber {
 public:
  virtual void OnMessage(TopicKind kind, const std::string& topic,
                         absl::string_view channel,
                         absl::string_view payload) = 0;
  // Messages are missing, so its connection must end.
  virtual void OnGap() = 0;
  // Called every few seconds.
  virtual void CheckCredentials() = 0;

 protected:
  ~Subscriber() = default;
};

class Subscriptions {
 public:
  static constexpr size_t kMaxChannels = 100'000;
  static constexpr size_t kMaxPatterns = 1000;

  // Returns the error, or nothing. A pattern is valid.
  std::string Add(Subscriber* subscriber, TopicKind kind,
                  const std::string& name);
  void Remove(Subscriber* subscriber, TopicKind kind, const std::string& name);

  void Deliver(TopicKind kind, absl::string_view channel,
               absl::string_view payload);
  uint64_t CountReceivers(TopicKind kind, absl::string_view channel);
  void ForEachSubscriber(absl::FunctionRef<void(Subscriber*)> visit) const;

  bool empty() const {
    return count(kChannel) + count(kPattern) + count(kShard) == 0;
  }
  size_t count(TopicKind kind) const { return topics_[kind].size(); }
  // With the number of subscribers.
  using Counts = std::map<std::string, uint64_t>;
  // None if the time runs out.
  std::optional<Counts> ChannelsMatching(
      TopicKind kind, Pattern& pattern,
      absl::FunctionRef<bool()> has_time) const;
  Counts Patterns() const;
  uint64_t SubscribersOf(TopicKind kind, absl::string_view channel) const;

 private:
  struct Topic {
    std::optional<Pattern> pattern;
    std::set<Subscriber*> subscribers;
  };
  using Visit =
      absl::FunctionRef<void(TopicKind, const std::string& name, const Topic&)>;

  void ForEachTopicOf(TopicKind kind, absl::string_view channel, Visit visit);

  std::mutex mutex_;  // for changes, for matching, and for other threads
  std::array<std::map<std::string, Topic, std::less<>>, kTopicKinds.size()>
      topics_;
};

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_MESSAGES_SUBSCRIPTIONS_H_

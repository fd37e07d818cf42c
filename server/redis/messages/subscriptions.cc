#include "server/redis/messages/subscriptions.h"

#include "absl/strings/str_cat.h"

namespace kv739::redis {

std::string ChannelTooLong(absl::string_view channel) {
  return absl::StrCat("ERR the channel has ", channel.size(),
                      " bytes; the limit is ", kMaxChannelBytes);
}

std::string Subscriptions::Add(Subscriber* subscriber, TopicKind kind,
                               const std::string& name) {
  const std::lock_guard lock(mutex_);
  const size_t limit = kind == kPattern ? kMaxPatterns : kMaxChannels;
  if (count(kind) == limit && !topics_[kind].contains(name)) {
    return absl::StrCat("ERR this server has subscribers for ", limit,
                        kind == kPattern ? " patterns" : " channels",
                        ", which is the limit");
  }
  Topic& topic = topics_[kind][name];
  topic.subscribers.insert(subscriber);
  if (kind == kPattern && !topic.pattern) topic.pattern = *Pattern::Parse(name);
  return "";
}

void Subscriptions::Remove(Subscriber* subscriber, TopicKind kind,
                           const std::string& name) {
  const std::lock_guard lock(mutex_);
  const auto topic = topics_[kind].find(name);
  if (topic == topics_[kind].end()) return;
  topic->second.subscribers.erase(subscriber);
  if (topic->second.subscribers.empty()) topics_[kind].erase(topic);
}

void Subscriptions::ForEachTopicOf(TopicKind kind, absl::string_view channel,
                                   Visit visit) {
  if (channel.size() > kMaxChannelBytes) return;
  const std::lock_guard lock(mutex_);
  const auto exact = topics_[kind].find(channel);
  if (exact != topics_[kind].end()) visit(kind, exact->first, exact->second);
  if (kind == kShard) return;
  for (auto& [name, topic] : topics_[kPattern]) {
    if (topic.pattern->Matches(channel)) visit(kPattern, name, topic);
  }
}

void Subscriptions::Deliver(TopicKind kind, absl::string_view channel,
                            absl::string_view payload) {
  ForEachTopicOf(
      kind, channel,
      [&](TopicKind by, const std::string& name, const Topic& topic) {
        for (Subscriber* const one : topic.subscribers)
          one->OnMessage(by, name, channel, payload);
      });
}

uint64_t Subscriptions::CountReceivers(TopicKind kind,
                                       absl::string_view channel) {
  uint64_t count = 0;
  ForEachTopicOf(kind, channel,
                 [&count](TopicKind, const std::string&, const Topic& topic) {
                   count += topic.subscribers.size();
                 });
  return count;
}

void Subscriptions::ForEachSubscriber(
    absl::FunctionRef<void(Subscriber*)> visit) const {
  std::set<Subscriber*> all;
  for (const auto& topics : topics_) {
    for (const auto& [name, topic] : topics)
      all.insert(topic.subscribers.begin(), topic.subscribers.end());
  }
  for (Subscriber* const one : all) visit(one);
}

std::optional<Subscriptions::Counts> Subscriptions::ChannelsMatching(
    TopicKind kind, Pattern& pattern,
    absl::FunctionRef<bool()> has_time) const {
  Counts counts;
  for (const auto& [name, topic] : topics_[kind]) {
    if (!has_time()) return std::nullopt;
    if (pattern.Matches(name)) counts[name] = topic.subscribers.size();
  }
  return counts;
}

Subscriptions::Counts Subscriptions::Patterns() const {
  Counts counts;
  for (const auto& [name, topic] : topics_[kPattern])
    counts[name] = topic.subscribers.size();
  return counts;
}

uint64_t Subscriptions::SubscribersOf(TopicKind kind,
                                      absl::string_view channel) const {
  const auto topic = topics_[kind].find(channel);
  return topic == topics_[kind].end() ? 0 : topic->second.subscribers.size();
}

}  // namespace kv739::redis

#include "server/redis/messages/subscriptions.h"

#include <utility>

#include "absl/strings/str_cat.h"

namespace kv739::redis {

std::string ChannelTooLong(absl::string_view channel) {
  return absl::StrCat("ERR the channel has ", channel.size(),
                      " bytes; the limit is ", kMaxChannelBytes);
}

std::string Subscriptions::Add(Subscriber* subscriber, bool is_pattern,
                               const std::string& name) {
  const std::lock_guard lock(mutex_);
  const auto add = [&](auto& topics, size_t limit) -> std::string {
    if (topics.size() == limit && !topics.contains(name)) {
      return absl::StrCat("ERR this server has subscribers for ", limit,
                          is_pattern ? " patterns" : " channels",
                          ", which is the limit");
    }
    Topic& topic = topics[name];
    topic.subscribers.insert(subscriber);
    if (is_pattern && !topic.pattern) topic.pattern = *Pattern::Parse(name);
    return "";
  };
  return is_pattern ? add(patterns_, kMaxPatterns)
                    : add(channels_, kMaxChannels);
}

void Subscriptions::Remove(Subscriber* subscriber, bool is_pattern,
                           const std::string& name) {
  const std::lock_guard lock(mutex_);
  const auto remove = [&](auto& topics) {
    const auto topic = topics.find(name);
    if (topic == topics.end()) return;
    topic->second.subscribers.erase(subscriber);
    if (topic->second.subscribers.empty()) topics.erase(topic);
  };
  is_pattern ? remove(patterns_) : remove(channels_);
}

void Subscriptions::ForEachTopicOf(absl::string_view channel, Visit visit) {
  if (channel.size() > kMaxChannelBytes) return;
  const std::lock_guard lock(mutex_);
  const auto exact = channels_.find(channel);
  if (exact != channels_.end()) visit(nullptr, exact->second);
  for (auto& [name, topic] : patterns_) {
    if (topic.pattern->Matches(channel)) visit(&name, topic);
  }
}

void Subscriptions::Deliver(absl::string_view channel,
                            absl::string_view payload) {
  ForEachTopicOf(channel, [&](const std::string* pattern, const Topic& topic) {
    for (Subscriber* const one : topic.subscribers)
      one->OnMessage(pattern, channel, payload);
  });
}

uint64_t Subscriptions::CountReceivers(absl::string_view channel) {
  uint64_t count = 0;
  ForEachTopicOf(channel, [&count](const std::string*, const Topic& topic) {
    count += topic.subscribers.size();
  });
  return count;
}

void Subscriptions::ForEachSubscriber(
    absl::FunctionRef<void(Subscriber*)> visit) const {
  std::set<Subscriber*> all;
  const auto add = [&all](const auto& topics) {
    for (const auto& [name, topic] : topics) {
      all.insert(topic.subscribers.begin(), topic.subscribers.end());
    }
  };
  add(channels_);
  add(patterns_);
  for (Subscriber* const one : all) visit(one);
}

std::optional<Subscriptions::Counts> Subscriptions::ChannelsMatching(
    Pattern& pattern, absl::FunctionRef<bool()> has_time) const {
  Counts counts;
  for (const auto& [name, topic] : channels_) {
    if (!has_time()) return std::nullopt;
    if (pattern.Matches(name)) counts[name] = topic.subscribers.size();
  }
  return counts;
}

Subscriptions::Counts Subscriptions::Patterns() const {
  Counts counts;
  for (const auto& [name, topic] : patterns_)
    counts[name] = topic.subscribers.size();
  return counts;
}

uint64_t Subscriptions::SubscribersOf(absl::string_view channel) const {
  const auto topic = channels_.find(channel);
  return topic == channels_.end() ? 0 : topic->second.subscribers.size();
}

}  // namespace kv739::redis

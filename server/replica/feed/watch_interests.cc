#include "server/replica/feed/watch_interests.h"

#include <algorithm>

namespace kv739::server {
namespace {

constexpr size_t kMaxInterests = 1 << 17;
constexpr size_t kSerialsOfInterest = 16;

}  // namespace

void WatchInterests::History::Add(kv::Version serial) {
  if (serials.size() == kSerialsOfInterest) {
    known_from = serials.front();
    serials.erase(serials.begin());
  }
  serials.push_back(serial);
}

void WatchInterests::OnEvent(kv::Version serial, const kv::FeedEvent& event) {
  if (event.IsMark()) return marks_.Add(serial);
  const auto note = [serial](Index& index, absl::string_view name) {
    const auto found = index.find(name);
    if (found != index.end()) found->second.Add(serial);
  };
  const absl::string_view key = kv::OwnerOfKey(event.key);
  if (!by_key_.empty()) note(by_key_, key);
  for (const auto& [length, count] : prefix_lengths_) {
    if (length > key.size()) break;
    note(by_prefix_, key.substr(0, length));
  }
}

WatchInterests::Range WatchInterests::Narrow(const kv::FeedFilter& filter,
                                             kv::Version after,
                                             kv::Version last,
                                             uint64_t now_nanos) {
  Index& index = filter.exact ? by_key_ : by_prefix_;
  auto found = index.find(filter.prefix);
  if (found == index.end()) {
    if (size() >= kMaxInterests) return {after, last};
    found = index.emplace(filter.prefix, History{last}).first;
    if (!filter.exact) ++prefix_lengths_[filter.prefix.size()];
  }
  found->second.used_nanos = now_nanos;
  Range range{last, 0};
  for (const History* history : {&found->second, &marks_}) {
    if (after < history->known_from) return {after, last};
    const auto next = std::ranges::upper_bound(history->serials, after);
    if (next == history->serials.end()) continue;
    range.after = std::min(range.after, *next - 1);
    range.until = std::max(range.until, history->serials.back());
  }
  return range;
}

void WatchInterests::DropUnusedSince(uint64_t nanos) {
  const auto unused = [nanos](const auto& one) {
    return one.second.used_nanos < nanos;
  };
  absl::erase_if(by_key_, unused);
  absl::erase_if(by_prefix_, unused);
  prefix_lengths_.clear();
  for (const auto& [prefix, history] : by_prefix_)
    ++prefix_lengths_[prefix.size()];
}

}  // namespace kv739::server

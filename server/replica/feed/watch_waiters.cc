#include "server/replica/feed/watch_waiters.h"

#include <algorithm>

namespace kv739::server {

void WatchWaiters::Add(std::unique_ptr<WatchRequest> request) {
  const Id id(request->until_nanos, ++added_);
  const kv::FeedFilter& filter = request->filter;
  if (WaitsForKeys(*request)) {
    (filter.exact ? by_key_ : by_prefix_)[filter.prefix].insert(id);
    if (!filter.exact) ++prefix_lengths_[filter.prefix.size()];
  }
  by_time_.emplace(id, std::move(request));
}

void WatchWaiters::Wake(Id id, kv::Version searched, WatchQueue* woken) {
  std::unique_ptr<WatchRequest> request =
      std::move(by_time_.extract(id).mapped());
  const kv::FeedFilter& filter = request->filter;
  if (WaitsForKeys(*request)) {
    Index& index = filter.exact ? by_key_ : by_prefix_;
    const auto same = index.find(filter.prefix);
    same->second.erase(id);
    if (same->second.empty()) index.erase(same);
    if (!filter.exact && --prefix_lengths_[filter.prefix.size()] == 0) {
      prefix_lengths_.erase(filter.prefix.size());
    }
  }
  request->searched = std::max(request->searched, searched);
  woken->push_back(std::move(request));
}

void WatchWaiters::WakeAll(Index* index, absl::string_view key,
                           kv::Version searched, WatchQueue* woken) {
  for (auto found = index->find(key); found != index->end();
       found = index->find(key)) {
    Wake(*found->second.begin(), searched, woken);
  }
}

void WatchWaiters::OnEvent(kv::Version serial, const kv::FeedEvent& event,
                           WatchQueue* woken) {
  if (event.IsMark()) {
    for (auto next = by_time_.begin(); next != by_time_.end();) {
      const auto& [id, request] = *next++;
      if (WaitsForKeys(*request) && request->filter.Matches(event)) {
        Wake(id, serial - 1, woken);
      }
    }
    return;
  }
  const absl::string_view key = kv::OwnerOfKey(event.key);
  if (!by_key_.empty()) WakeAll(&by_key_, key, serial - 1, woken);
  for (auto next = prefix_lengths_.begin();
       next != prefix_lengths_.end() && next->first <= key.size();) {
    const size_t length = (next++)->first;
    WakeAll(&by_prefix_, key.substr(0, length), serial - 1, woken);
  }
}

void WatchWaiters::TakeUntil(uint64_t now_nanos, kv::Version last,
                             WatchQueue* woken) {
  while (!by_time_.empty() && by_time_.begin()->first.first <= now_nanos) {
    Wake(by_time_.begin()->first, last, woken);
  }
}

}  // namespace kv739::server

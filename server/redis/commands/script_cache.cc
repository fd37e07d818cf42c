#include "server/redis/commands/script_cache.h"

#include <utility>

namespace kv739::redis {

const ScriptCache::Entry* ScriptCache::Find(absl::string_view sha) {
  const auto found = by_sha_.find(sha);
  if (found == by_sha_.end()) return nullptr;
  entries_.splice(entries_.begin(), entries_, found->second);
  return &entries_.front();
}

void ScriptCache::Add(Entry entry) {
  Remove(entry.script->sha);
  bytes_ += entry.script->body.size();
  entries_.push_front(std::move(entry));
  by_sha_.emplace(entries_.front().script->sha, entries_.begin());
  while (entries_.size() > kMaxScripts || bytes_ > kMaxBytes) {
    Remove(entries_.back().script->sha);
  }
}

void ScriptCache::Clear() {
  by_sha_.clear();
  entries_.clear();
  bytes_ = 0;
}

void ScriptCache::Remove(absl::string_view sha) {
  const auto found = by_sha_.find(sha);
  if (found == by_sha_.end()) return;
  const auto entry = found->second;
  by_sha_.erase(found);
  bytes_ -= entry->script->body.size();
  entries_.erase(entry);
}

}  // namespace kv739::redis

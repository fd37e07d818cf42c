#include "kv/request/batch_run.h"

#include "absl/hash/hash.h"
#include "absl/strings/str_cat.h"

namespace kv739::kv {

size_t BatchRun::Add(absl::string_view key, Lane lane) {
  size_t i = items_.size();
  if (unused_.empty()) {
    items_.emplace_back();
  } else {
    i = unused_.back();
    unused_.pop_back();
  }
  items_[i] = {.key_hash = absl::HashOf(key), .lane = lane};
  Key& queue = keys_[items_[i].key_hash];
  (queue.waiting == kNone ? queue.waiting : items_[queue.last].next) = i;
  queue.last = i;
  Release(&queue);
  return i;
}

std::optional<size_t> BatchRun::Next() {
  for (size_t lane = 0; lane < ready_.size(); ++lane) {
    if (options_.in_flight[lane] == 0 || ready_[lane].empty()) continue;
    --options_.in_flight[lane];
    const size_t i = ready_[lane].front();
    ready_[lane].pop_front();
    return i;
  }
  return std::nullopt;
}

std::optional<Result> BatchRun::Skipped(size_t i) const {
  const auto found = skipped_.find(items_[i].key_hash);
  if (found == skipped_.end()) return std::nullopt;
  return found->second;
}

void BatchRun::End(size_t i, Code code) {
  const Item& item = items_[i];
  const Code skip =
      options_.skip_after == nullptr ? Code::kOk : options_.skip_after(code);
  if (skip != Code::kOk) {
    const char* const what =
        code == Code::kUnknown ? "has an unknown outcome" : "failed";
    skipped_.try_emplace(
        item.key_hash, Failure(skip, absl::StrCat("not sent, because item ", i,
                                                  " on the same key ", what)));
  }
  ++options_.in_flight[item.lane];
  unused_.push_back(i);
  const auto key = keys_.find(item.key_hash);
  --key->second.released;
  Release(&key->second);
  if (key->second.released == 0) keys_.erase(key);
}

// One write, or all reads up to the next write.
void BatchRun::Release(Key* key) {
  while (key->waiting != kNone) {
    const Item& item = items_[key->waiting];
    if (key->released > 0 && (key->writing || item.lane != kReads)) return;
    key->writing = item.lane != kReads;
    ++key->released;
    ready_[item.lane].push_back(key->waiting);
    key->waiting = item.next;
  }
}

}  // namespace kv739::kv

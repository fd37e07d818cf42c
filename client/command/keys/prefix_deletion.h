// Deletes the keys of a scan, with the interface of kv::KeyWalk. A large
// cluster has thousands of pages with few keys each, so it collects the keys of
// many pages, and deletes those of one group together. Not thread-safe.
#ifndef KV739_CLIENT_COMMAND_KEYS_PREFIX_DELETION_H_
#define KV739_CLIENT_COMMAND_KEYS_PREFIX_DELETION_H_

#include <algorithm>
#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "kv/request/key_walk.h"

namespace kv739::command {

class PrefixDeletion {
 public:
  explicit PrefixDeletion(kv::Request first)
      : scan_(kv::KeyWalk::Kind::kCount, std::move(first)) {}

  bool done() const { return scan_.done() && !deleting(); }
  kv::Request Next() const {
    return deleting() ? deletion_.Next() : scan_.Next();
  }
  bool Add(const kv::Result& result) {
    if (deleting()) {
      if (!deletion_.Add(result)) return false;
    } else {
      if (!scan_.Add(result)) return false;
      Collect(*result.page);
    }
    if (!deleting() && !batches_.empty() &&
        (scan_.done() || bytes_ >= kv::kMaxScanBytes)) {
      DeleteLargestBatch();
    }
    return true;
  }

  uint64_t keys() const { return deletion_.deleted(); }
  uint64_t unknown() const { return deletion_.unknown(); }

 private:
  struct Batch {
    std::vector<std::string> keys;
    uint64_t bytes = 0;
  };

  bool deleting() const { return !deletion_.queue().empty(); }

  void Collect(const kv::ScanPage& page) {
    for (const kv::ScanPage::Entry& entry : page.entries) {
      Batch& batch = batches_[page.group];
      batch.keys.push_back(entry.key);
      batch.bytes += entry.bytes();
      bytes_ += entry.bytes();
    }
  }

  void DeleteLargestBatch() {
    const auto largest = std::ranges::max_element(
        batches_, {}, [](const auto& batch) { return batch.second.bytes; });
    for (std::string& key : largest->second.keys) {
      deletion_.Push(std::move(key));
    }
    bytes_ -= largest->second.bytes;
    batches_.erase(largest);
  }

  kv::KeyWalk scan_;
  kv::KeyDeletion deletion_;
  std::map<raft::GroupId, Batch> batches_;
  // Of all batches. Below that of two pages, so that any batch fits into a
  // transaction.
  uint64_t bytes_ = 0;
};

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_KEYS_PREFIX_DELETION_H_

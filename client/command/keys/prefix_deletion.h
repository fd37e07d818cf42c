// Deletes the keys of a scan, one transaction for each page. A large cluster
// has thousands of pages, so they are deleted concurrently. Not thread-safe.
#ifndef KV739_CLIENT_COMMAND_KEYS_PREFIX_DELETION_H_
#define KV739_CLIENT_COMMAND_KEYS_PREFIX_DELETION_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <utility>

#include "client/command/base/walk.h"

namespace kv739::command {

class PrefixDeletion {
 public:
  explicit PrefixDeletion(kv::Request first)
      : scan_(kv::KeyWalk::Kind::kList, WithoutValues(std::move(first))) {}

  bool done() const { return scan_.done() && pages_.empty(); }

  // Waits for one request, and returns a code of lib739kv.
  int Advance(kv739_client* client, int timeout_ms, client::ScanAhead* ahead) {
    kv::KeyDeletion deletion = last_.WithoutKeys();
    int code = KV739_OK;
    if (scan_.done() || pages_.size() >= window_) {
      code = AwaitOldest();
      deletion = last_;  // it may need another request
      window_ = std::min(window_ + 1, kv::kMaxDeletionsInFlight);
    } else {
      kv::ScanPage page;
      code = AdvanceWalk(client, timeout_ms, &scan_, &page, ahead);
      for (auto& entry : page.entries) deletion.Push(std::move(entry.key));
    }
    if (code == KV739_OK && !deletion.queue().empty()) {
      pages_.push_back({client::Begin(client, deletion.Next(), timeout_ms),
                        std::move(deletion)});
    }
    return code;
  }

  // After a failure or an interruption, this completes the counts.
  void AwaitAll() {
    while (!pages_.empty()) AwaitOldest();
  }

  uint64_t keys() const { return deleted_; }
  uint64_t unknown() const { return unknown_; }

 private:
  struct Page {
    client::PendingRequest request;
    kv::KeyDeletion deletion;
  };

  static kv::Request WithoutValues(kv::Request request) {
    request.scan->keys_only = true;
    return request;
  }

  int AwaitOldest() {
    kv::Result result;
    const int code = pages_.front().request(&result);
    last_ = std::move(pages_.front().deletion);
    pages_.pop_front();
    const uint64_t before = last_.deleted();
    const bool succeeded = last_.Add(result);
    deleted_ += last_.deleted() - before;
    unknown_ += last_.unknown();
    return succeeded ? KV739_OK : code;
  }

  kv::KeyWalk scan_;
  std::deque<Page> pages_;  // in flight
  size_t window_ = 1;
  kv::KeyDeletion last_;  // of the last result
  uint64_t deleted_ = 0;
  uint64_t unknown_ = 0;
};

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_KEYS_PREFIX_DELETION_H_

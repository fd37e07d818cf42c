// Frees the disk space of deleted data: automatically (reclaim_policy.h) and on
// request. Its own thread does the work, because a compaction may take hours.
// It also converts the tables that lack the current master key.
//
// Threads: any.
#ifndef KV739_SERVER_BASE_SPACE_RECLAIMER_H_
#define KV739_SERVER_BASE_SPACE_RECLAIMER_H_

#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <functional>
#include <mutex>
#include <thread>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "kv/store/engine.h"
#include "server/os/reclaim_policy.h"

namespace kv739::server {

// Of the store's files.
struct CompactedSizes {
  uint64_t bytes_before = 0;
  uint64_t bytes_after = 0;
};
using CompactDone = absl::AnyInvocable<void(absl::StatusOr<CompactedSizes>)>;

class SpaceReclaimer {
 public:
  // All must stay valid until Stop().
  struct Parts {
    kv::Engine* engine = nullptr;
    kv::SpaceLedger* space = nullptr;
    std::function<void(bool)> trim_wal;  // see Wal::SetTrimming()
  };

  explicit SpaceReclaimer(Parts parts);
  ~SpaceReclaimer() { Stop(); }

  // Compacts the store, or joins the requested compaction that is running.
  // Never blocks. The caller limits the number of waiting requests.
  void Compact(CompactDone done);
  // Answers all requests that wait. The compaction goes on.
  void Respond(const absl::StatusOr<CompactedSizes>& result);
  // Interrupts a running compaction. Requests fail with UNAVAILABLE.
  void Stop();

  // Updated every second, and after each compaction.
  uint64_t store_bytes() const { return store_bytes_; }
  uint64_t reclaimed_bytes() const { return reclaimed_bytes_; }

 private:
  void Work();
  ReclaimPolicy::State ReadState();
  void CompactIfWorthwhile(ReclaimPolicy* policy);
  absl::StatusOr<CompactedSizes> CompactStore();

  const Parts parts_;
  std::atomic<uint64_t> store_bytes_{0};
  std::atomic<uint64_t> reclaimed_bytes_{0};
  uint64_t measured_bytes_ = 0;  // store_bytes_ when its largest file was
  std::mutex mutex_;             // guards requests_ and stopping_
  std::condition_variable wake_;
  std::vector<CompactDone> requests_;
  bool stopping_ = false;
  std::thread thread_;  // last: it uses all of the above
};

}  // namespace kv739::server

#endif  // KV739_SERVER_BASE_SPACE_RECLAIMER_H_

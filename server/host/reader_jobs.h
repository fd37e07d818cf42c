// Serves one queue of reads on the reader threads. Each job serves a part of
// the queue and then gives way to the jobs of other queues. Any thread.
#ifndef KV739_SERVER_HOST_READER_JOBS_H_
#define KV739_SERVER_HOST_READER_JOBS_H_

#include <atomic>
#include <functional>
#include <memory>
#include <utility>

#include "server/base/background.h"
#include "server/base/gate.h"

namespace kv739::server {

// The jobs that the queues of one loop may have at a time. A server has a
// thread for each, so that no queue waits for another.
inline constexpr int kDiskReadJobs = 4;
inline constexpr int kHugeValueJobs = 2;
inline constexpr int kScanJobs = 2;
inline constexpr int kReadersPerLoop =
    kDiskReadJobs + kHugeValueJobs + kScanJobs;

// A batch of huge values is in memory all at once.
inline constexpr int kHugeValuesTogether = 8;

class ReaderJobs {
 public:
  // Once `gate` is closed, no job touches this object or calls the functions.
  ReaderJobs(Background* readers, std::shared_ptr<Gate> gate, int max_jobs,
             std::function<bool()> has_work, std::function<void()> serve_some)
      : readers_(readers),
        gate_(std::move(gate)),
        max_jobs_(max_jobs),
        has_work_(std::move(has_work)),
        serve_some_(std::move(serve_some)) {}

  // Call it after adding work. At the limit, a job that ends later sees it.
  void Wake() {
    if (!has_work_()) return;
    int jobs = jobs_.load();
    do {
      if (jobs >= max_jobs_) return;
    } while (!jobs_.compare_exchange_weak(jobs, jobs + 1));
    readers_->Run([this, gate = gate_] {
      if (!gate->Enter()) return;
      serve_some_();
      --jobs_;
      Wake();
      gate->Leave();
    });
  }

 private:
  Background* const readers_;
  const std::shared_ptr<Gate> gate_;
  const int max_jobs_;
  const std::function<bool()> has_work_;
  const std::function<void()> serve_some_;
  std::atomic<int> jobs_{0};
};

}  // namespace kv739::server

#endif  // KV739_SERVER_HOST_READER_JOBS_H_

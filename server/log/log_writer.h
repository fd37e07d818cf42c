// Writes lines to a file descriptor from a thread of its own, so that nobody
// who has something to say ever waits for whoever reads it: a full pipe, a
// paused terminal, a disk that hangs. What finds no room is dropped, and
// counted.
//
//   serving threads -> Write() -> queue of kMaxBytes -> one thread -> write(2)
#ifndef KV739_SERVER_LOG_WRITER_H_
#define KV739_SERVER_LOG_WRITER_H_

#include <atomic>
#include <condition_variable>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <mutex>
#include <string>

#include "absl/base/thread_annotations.h"

namespace kv739::server {

class LogWriter {
 public:
  static constexpr size_t kMaxBytes = 1 << 20;
  // What urgent lines may take beyond that: the last words of a server find
  // room behind any amount of chatter.
  static constexpr size_t kUrgentBytes = 1 << 16;

  // Starts the thread, which ends with the process: it may stand in a write
  // that never returns, so this object is never destroyed. `told` is called on
  // that thread, once there is room again, with the number of lines that were
  // lost until then.
  static LogWriter* Start(int fd, std::function<void(uint64_t lost)> told);
  LogWriter(const LogWriter&) = delete;
  LogWriter& operator=(const LogWriter&) = delete;

  // A whole line, written with one call. Any thread; never waits.
  void Write(std::string line, bool urgent);

  // For the end of the process. Waits until all that was handed over has been
  // written, for as long as somebody reads it: false after a quarter of a
  // second without a line, and after two seconds in any case. Takes no lock, so
  // that a handler of signals may call it.
  bool WaitUntilWritten() const;

  // Lines that nobody will see, since the start. Any thread.
  uint64_t lost() const { return lost_.load(std::memory_order_relaxed); }

 private:
  LogWriter(int fd, std::function<void(uint64_t)> told);
  ~LogWriter() = default;
  [[noreturn]] void Run();
  bool HasRoom() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    return queued_bytes_ <= kMaxBytes / 2;
  }

  const int fd_;
  const std::function<void(uint64_t)> told_;
  std::atomic<uint64_t> taken_{0};  // lines that were put into the queue
  std::atomic<uint64_t> done_{0};   // those of them that were written, or lost
  std::atomic<uint64_t> lost_{0};

  std::mutex mutex_;
  std::condition_variable changed_;
  std::deque<std::string> queue_ ABSL_GUARDED_BY(mutex_);
  size_t queued_bytes_ ABSL_GUARDED_BY(mutex_) = 0;
  // From the first line that finds no room until half of it is free, all are
  // dropped: one gap that can be told of, not many.
  bool dropping_ ABSL_GUARDED_BY(mutex_) = false;
  uint64_t untold_ ABSL_GUARDED_BY(mutex_) = 0;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_LOG_WRITER_H_

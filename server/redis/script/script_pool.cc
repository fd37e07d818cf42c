#include "server/redis/script/script_pool.h"

#include <pthread.h>

#include <atomic>
#include <condition_variable>
#include <deque>
#include <mutex>
#include <thread>
#include <utility>
#include <vector>

#include "server/redis/script/process_runner.h"

namespace kv739::redis {
namespace {

class ProcessPool final : public ScriptPool {
 public:
  using Task = absl::AnyInvocable<void(ScriptRunner&)>;

  explicit ProcessPool(const ScriptLimits& limits) : limits_(limits) {}

  ~ProcessPool() override {
    {
      const std::lock_guard lock(mutex_);
      stopping_ = true;
    }
    wake_.notify_all();
    for (std::thread& thread : threads_) thread.join();
  }

  void Post(Task task) override {
    {
      const std::lock_guard lock(mutex_);
      if (stopping_) return;
      tasks_.push_back(std::move(task));
      if (busy_ + tasks_.size() > threads_.size() &&
          threads_.size() < kMaxThreads) {
        threads_.emplace_back([this] { Work(); });
      }
    }
    wake_.notify_one();
  }

 private:
  static constexpr size_t kMaxThreads = 4;

  void Work() {
    ::pthread_setname_np(::pthread_self(), "kv739-script");
    ProcessRunner runner(limits_, &stopping_);
    while (Task task = Take()) {
      task(runner);
      runner.EndBatch();
      const std::lock_guard lock(mutex_);
      --busy_;
    }
  }

  // Null when the pool stops.
  Task Take() {
    std::unique_lock lock(mutex_);
    wake_.wait(lock, [this] { return stopping_ || !tasks_.empty(); });
    if (stopping_) return nullptr;
    Task task = std::move(tasks_.front());
    tasks_.pop_front();
    ++busy_;
    return task;
  }

  const ScriptLimits limits_;
  std::atomic<bool> stopping_ = false;
  std::mutex mutex_;
  std::condition_variable wake_;
  std::deque<Task> tasks_;  // a connection waits for each one
  size_t busy_ = 0;
  std::vector<std::thread> threads_;
};

}  // namespace

std::unique_ptr<ScriptPool> MakeScriptPool(const ScriptLimits& limits) {
  return std::make_unique<ProcessPool>(limits);
}

}  // namespace kv739::redis

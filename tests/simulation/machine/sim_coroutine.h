// Runs blocking code as a part of the simulation. It has a thread, because
// sanitizers understand those, but only it or its owner runs at any time.
#ifndef KV739_TESTS_SIMULATION_MACHINE_SIM_COROUTINE_H_
#define KV739_TESTS_SIMULATION_MACHINE_SIM_COROUTINE_H_

#include <condition_variable>
#include <functional>
#include <mutex>
#include <thread>
#include <utility>

namespace kv739::world {

class Coroutine {
 public:
  // `body` begins with the first Resume().
  explicit Coroutine(std::function<void()> body)
      : thread_([this, body = std::move(body)] {
          Await(Side::kBody);
          body();
          finished_ = true;
          Pass(Side::kOwner);
        }) {}
  // It must be finished.
  ~Coroutine() { thread_.join(); }

  bool finished() const { return finished_; }

  // By the owner. Returns when the body yields or ends.
  void Resume() {
    Pass(Side::kBody);
    Await(Side::kOwner);
  }
  // By the body.
  void Yield() {
    Pass(Side::kOwner);
    Await(Side::kBody);
  }

 private:
  enum class Side { kOwner, kBody };

  void Pass(Side to) {
    {
      const std::lock_guard lock(mutex_);
      runs_ = to;
    }
    passed_.notify_one();
  }
  void Await(Side self) {
    std::unique_lock lock(mutex_);
    passed_.wait(lock, [&] { return runs_ == self; });
  }

  std::mutex mutex_;
  std::condition_variable passed_;
  Side runs_ = Side::kOwner;
  bool finished_ = false;
  std::thread thread_;
};

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_MACHINE_SIM_COROUTINE_H_

// Keeps callbacks of other threads out of what is about to end. Whoever calls
// back enters first; Close() lets nobody in any more and waits for those who
// are inside. Entering again from inside is fine. Any thread.
#ifndef KV739_SERVER_GATE_H_
#define KV739_SERVER_GATE_H_

#include <atomic>
#include <cstdint>

namespace kv739::server {

class Gate {
 public:
  // False once closed. True: call Leave() afterwards.
  bool Enter() {
    inside_.fetch_add(1);
    if (!closed_.load()) return true;
    Leave();
    return false;
  }
  // Close() may return before this does, so the caller must keep the gate
  // alive.
  void Leave() {
    if (inside_.fetch_sub(1) == 1 && closed_.load()) inside_.notify_all();
  }
  // What was written before an Enter() is seen after this, once the event of
  // the operation has come.
  void Observe() const { (void)inside_.load(); }
  // Not from inside.
  void Close() {
    closed_.store(true);
    for (int64_t inside = inside_.load(); inside != 0;
         inside = inside_.load()) {
      inside_.wait(inside);
    }
  }
  bool closed() const { return closed_.load(); }

 private:
  std::atomic<int64_t> inside_{0};
  std::atomic<bool> closed_{false};
};

}  // namespace kv739::server

#endif  // KV739_SERVER_GATE_H_

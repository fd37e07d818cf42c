// Which asynchronous calls have not called back yet, so that one can wait for
// all that were begun before. Not thread-safe.
#ifndef KV739_CLIENT_ENGINE_OPEN_CALLS_H_
#define KV739_CLIENT_ENGINE_OPEN_CALLS_H_

#include <cstddef>
#include <cstdint>
#include <map>

namespace kv739::client {

// Calls are counted by rounds. Whoever waits ends the round at hand, so that
// calls that begin later do not delay him.
class OpenCalls {
 public:
  using Round = uint64_t;

  // The round of the call, which End() wants back.
  Round Begin() {
    ++open_[round_];
    return round_;
  }
  void End(Round round) {
    const auto calls = open_.find(round);
    if (--calls->second == 0 && round != round_) open_.erase(calls);
  }
  // Ends the round; calls from here on are of another one.
  Round Mark() {
    const auto calls = open_.find(round_);
    if (calls != open_.end() && calls->second == 0) open_.erase(calls);
    return round_++;
  }
  // Nothing is open that was begun before the Mark() that returned `round`.
  bool IsOver(Round round) const {
    return open_.empty() || open_.begin()->first > round;
  }

 private:
  Round round_ = 1;
  // Rounds with open calls, and the one at hand: it comes to nothing after each
  // call of a caller alone.
  std::map<Round, size_t> open_;
};

}  // namespace kv739::client

#endif  // KV739_CLIENT_ENGINE_OPEN_CALLS_H_

// The watch behind one HTTP request. Unlike kv::Watch alone, it tells a quiet
// watch from one whose groups have not responded yet.
//
// Threads: the one that carries HTTP.
#ifndef KV739_SERVER_FRONTEND_HTTP_WATCH_WATCH_SOURCE_H_
#define KV739_SERVER_FRONTEND_HTTP_WATCH_WATCH_SOURCE_H_

#include <functional>
#include <memory>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "kv/watch/watch.h"
#include "server/http/message.h"

namespace kv739::http_frontend {

// For the first response of all groups, or a whole listing in a long poll.
inline constexpr absl::Duration kWatchStartTime = absl::Seconds(15);
http::Response WatchStartTimedOut();

class WatchSource {
 public:
  // `wake` is called from any thread when confirmed() becomes true or joining()
  // false, and as Await() says.
  absl::Status Open(kv::WatchOptions options, kv::Watch::Execute execute,
                    std::function<void()> wake);

  // Every group has responded to the cursor. What it said is in the next
  // Take().
  bool confirmed() const;
  // A group that the watch started without has yet to respond. confirmed() does
  // not wait for it.
  bool joining() const;
  kv::Watch::Batch Take(size_t events) {
    return watch_->Take({.events = events, .cursor = true});
  }
  // Calls `wake` once, when Take() has an event or an error.
  void Await() { watch_->Notify(wake_); }

 private:
  class Polls;

  std::function<void()> wake_;
  std::shared_ptr<Polls> polls_;
  std::shared_ptr<kv::Watch> watch_;
};

}  // namespace kv739::http_frontend

#endif  // KV739_SERVER_FRONTEND_HTTP_WATCH_WATCH_SOURCE_H_

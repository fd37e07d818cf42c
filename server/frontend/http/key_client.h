// The dispatcher as the routes for keys use it, for one caller. A value; a
// request that takes several steps keeps a copy.
//
// Threads: any. A result comes on another thread, which must not be held up, or
// at once if the request is rejected.
#ifndef KV739_SERVER_GATEWAY_KEY_CLIENT_H_
#define KV739_SERVER_GATEWAY_KEY_CLIENT_H_

#include <cstdint>
#include <memory>
#include <optional>

#include "absl/functional/any_invocable.h"
#include "kv/request/request.h"
#include "kv/watch/watch.h"
#include "server/http/message.h"
#include "server/request/dispatcher.h"
#include "server/request/range_run.h"

namespace kv739::http_frontend {

class KeyClient {
 public:
  using Done = absl::AnyInvocable<void(kv::Result&)>;
  // kSlow: the callback builds JSON from values of any size.
  enum class Callback : uint8_t { kQuick, kSlow };

  KeyClient(const server::Dispatcher* dispatcher, const http::Request& request);

  // All later requests read the view with this token.
  absl::Status UseView(absl::string_view token);

  // For the later steps of a route whose first one has succeeded. No rate limit
  // rejects them.
  KeyClient Admitted() const;

  void Execute(kv::Request request, Done done,
               Callback callback = Callback::kQuick) const;
  // The route reports the outcome with Count().
  void RunRange(server::RangeTask task,
                std::shared_ptr<server::RangeCaller> caller) const;
  void Count(kv::Code outcome) const;
  // For kv::Watch::Open().
  kv::Watch::Execute WatchExecutor() const;
  std::shared_ptr<kv::PagePool> watch_pages() const {
    return dispatcher_->watch_pages();
  }
  // The response if the caller lacks the permission. For requests that take
  // several steps, before the first.
  std::optional<http::Response> Deny(const kv::Request& request) const;

 private:
  const server::Dispatcher* dispatcher_;
  std::shared_ptr<server::Sender> sender_;
  kv::Options view_;
};

}  // namespace kv739::http_frontend

#endif  // KV739_SERVER_GATEWAY_KEY_CLIENT_H_

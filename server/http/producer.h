// The source of a response that may take any time: a long poll, or a stream.
// The connection asks for more only when the previous part has been sent, and
// destroys the producer when the client has gone.
//
// Threads: the one that carries HTTP.
#ifndef KV739_SERVER_HTTP_PRODUCER_H_
#define KV739_SERVER_HTTP_PRODUCER_H_

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "absl/time/time.h"
#include "server/http/memory_budget.h"
#include "server/http/message.h"

namespace kv739::http {

// Bytes that several streams send. They are stored and charged once.
struct SharedChunk {
  std::string bytes;
  std::weak_ptr<MemoryBudget::Lease> lease;  // of the connections that send it
};

class Producer {
 public:
  struct Step {
    // Once, before any chunk. It is complete unless Response::streams is set.
    std::optional<Response> response;
    std::string chunk;                    // more of a stream's body
    std::shared_ptr<SharedChunk> shared;  // follows `chunk`, which is not empty
    bool ends = false;                    // the stream
    // If there is nothing to send: when to call Next() again at the latest.
    absl::Duration wait = absl::Seconds(1);
  };

  virtual ~Producer() = default;
  // `wake` makes the connection call Next() soon; any thread may call it, also
  // after the producer's end.
  virtual void Start(std::function<void()> wake) = 0;
  // The client has ended its side of the connection. It may still be reading.
  virtual void OnHangUp() {}
  // With `last`, it must return a complete response or end its stream.
  virtual Step Next(bool last) = 0;
};

}  // namespace kv739::http

#endif  // KV739_SERVER_HTTP_PRODUCER_H_

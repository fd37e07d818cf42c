// One connection of lib739kv (docs/internals/client_protocol.md): batches of
// operations come, results go, as on a stream of gRPC, but without its threads
// and queues.
//
// Results leave in the thread that has them, when the socket takes them; what
// it does not take waits for the poller's. One message is sent at a time, and
// results that come meanwhile go into the next. The bounds are those of
// StreamLimits; while a client does not take its results, nothing is read from
// it.
//
// Threads: Deliver() and Flush() any; the rest in the poller's thread.
#ifndef KV739_SERVER_CLIENT_CONNECTION_H_
#define KV739_SERVER_CLIENT_CONNECTION_H_

#include <cstdint>
#include <deque>
#include <memory>
#include <mutex>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "kv/net/frame.h"
#include "kv/net/frame_writer.h"
#include "kv/net/stream.h"
#include "kv739/v1/kv.pb.h"
#include "server/base/operation.h"
#include "server/net/poller.h"
#include "server/net/shared_pool.h"
#include "server/request/dispatcher.h"
#include "server/request/result_queue.h"
#include "server/rpc/rpc_loop.h"

namespace kv739::server {

class ClientConnection final
    : public Poller::Watcher,
      public ReplySink,
      public std::enable_shared_from_this<ClientConnection> {
 public:
  class Owner {
   public:
    virtual ~Owner() = default;
    virtual Poller* poller() = 0;
    virtual uint64_t now_nanos() const = 0;
    virtual const Dispatcher* dispatcher() const = 0;
    // The answer to a client's hello, encoded.
    virtual std::string Hello(const v1::ClientHello& client) const = 0;
    // The newest map as `caller` may see it, encoded; "" while there is none.
    virtual std::string Map(const Caller& caller) const = 0;
    // For the end of the turn.
    virtual Dispatcher::Batch* batch() = 0;
    // The connection now holds `bytes` for a large frame that is incomplete.
    // The owner may end any connection, including this one.
    virtual void OnUnfinished(ClientConnection* /*connection*/,
                              size_t /*bytes*/) {}
    // The connection is freed after this.
    virtual void OnEnded(ClientConnection* connection,
                         const absl::Status& why) = 0;
  };

  // The stream is connected and does not block; nothing was read from it.
  ClientConnection(Owner* owner, Stream stream,
                   std::shared_ptr<RpcShared> shared,
                   const StreamLimits& limits, SharedPool::Place place = {});
  ~ClientConnection() override;
  ClientConnection(const ClientConnection&) = delete;
  ClientConnection& operator=(const ClientConnection&) = delete;

  void Start();
  // Refuses operations and ends once those before are answered.
  void BeginStop();
  // Ends as soon as no operation is in flight. Until then it takes further
  // ones, because a long poll may be waiting at a group that still works.
  void SendAway();
  // Sends a caller away whose token or certificate was withdrawn.
  void CheckCaller();
  void End(const absl::Status& why);
  // It holds large events, and has sent nothing since the last call.
  bool IsStalled();

  void OnReady(uint32_t events) override;
  void Deliver(kv::Result reply) override;
  void Flush() override;

 private:
  void Read();
  absl::Status TakeFrames();
  absl::Status OnFrame(const Frame& frame);
  absl::Status OnOperations(const Frame& frame);
  // The hello, or the refusal that ends the connection.
  void Say(FrameType type, std::string payload);
  // Queues a response to each of `count` requests for the map.
  void SendMaps(uint64_t count);
  // Sends more of what the socket did not take.
  void SendRest();
  void EndIfDone();

  // mutex_ is held, for these.
  bool IsDone() const {
    return (stopping_ || sent_away_) && !sending_ && results_.idle();
  }
  void WaitForEvents();

  Owner* const owner_;  // outlives the connection's end
  const std::shared_ptr<RpcShared> shared_;
  const StreamLimits limits_;
  // Poller's thread.
  Sender sender_;
  SharedPool::Place place_;
  absl::Status room_;  // why the server has none for this connection
  FrameParser parser_{kMaxFirstPayload};
  size_t magic_left_ = kClientMagic.size();
  uint64_t maps_asked_ = 0;  // in the frames that are being taken
  size_t unfinished_ = 0;    // as the owner knows it
  bool greeted_ = false;
  bool ended_ = false;
  bool was_blocked_ = false;  // ever since the last IsStalled()

  std::mutex mutex_;  // guards what follows
  // Whoever sends holds it too, so that its number is not used anew meanwhile.
  // Null: the connection has ended.
  std::shared_ptr<Stream> stream_;
  Poller::WatchId watch_ = 0;
  uint32_t events_ = 0;    // that are waited for
  bool stopping_ = false;  // new operations are refused
  bool sent_away_ = false;
  bool paused_ = false;   // nothing is read
  bool sending_ = false;  // somebody sends, or something is kept
  bool keeps_ = false;    // writer_ has a rest that the socket did not take
  FrameWriter writer_;    // of whoever has made sending_ true
  std::deque<std::pair<FrameType, std::string>> sayings_;
  // All requests for the map that wait get the newest one, so one copy is kept.
  uint64_t maps_due_ = 0;
  std::string map_;
  ResultQueue results_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_CLIENT_CONNECTION_H_

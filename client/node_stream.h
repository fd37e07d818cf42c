// One node as a client sees it by gRPC: its channel, and one KeyValue.Stream
// that is opened at the first need and again after it broke.
//
// Threads: Pump() and Stop() from any; completions from the one thread that
// reads the queue. At most one message is being written at a time; who finds
// the stream idle writes, who does not leaves a note and is served by the
// completion. `mutex_` guards flags alone.
//
// A call ends when every tag that it gave to gRPC has come back and no thread
// is about to write; only then the owner hears OnBroken(), so nothing can be
// taken for a stream whose end was already told.
#ifndef KV739_CLIENT_NODE_STREAM_H_
#define KV739_CLIENT_NODE_STREAM_H_

#include <grpcpp/grpcpp.h>

#include <atomic>
#include <chrono>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "client/engine.h"
#include "client/link/grpc_queue.h"
#include "client/link/send_gate.h"

namespace kv739::client {

// Largest message either way; a value of the largest size fits with room.
inline constexpr int kMaxMessageBytes = 16 << 20;
inline constexpr int kReconnectMs = 100;     // gRPC takes no less
inline constexpr int kMaxReconnectMs = 250;  // also while gRPC's timers rest
inline constexpr int kConnectTimeoutMs = 1000;
inline constexpr int kKeepaliveMs = 10'000;
inline constexpr int kKeepaliveTimeoutMs = 3'000;

// Settings of every channel that the library opens.
grpc::ChannelArguments ChannelSettings();

class StreamOwner {
 public:
  virtual ~StreamOwner() = default;
  virtual std::vector<Outgoing> TakeBatch(NodeIndex node) = 0;
  // Operations that the next batch would have.
  virtual size_t Waiting(NodeIndex node) = 0;
  // The cluster whose servers may get requests, if that is known.
  virtual std::optional<kv::ClusterIdentity> Cluster() = 0;
  virtual void OnConnected(NodeIndex node) = 0;
  virtual void OnAnswers(NodeIndex node, std::vector<kv::Result> answers,
                         uint64_t map_epoch) = 0;
  virtual void OnBroken(NodeIndex node, const std::string& why) = 0;
};

class NodeStream {
 public:
  // `owner` and `queue` outlive it.
  NodeStream(NodeIndex node, const std::string& address, StreamOwner* owner,
             grpc::CompletionQueue* queue);
  // No call may be open.
  ~NodeStream();

  // Something may be there to take: sends it, now or when the stream is ready.
  void Pump();
  // Sends what was held back, without waiting for answers any longer.
  void PumpHeld();
  // Ends the call; none is opened any more.
  void Stop();
  bool HasCall();
  // The server has greeted a connection with frames.
  void OnFramesWork();

  const std::shared_ptr<grpc::Channel>& channel() const { return channel_; }

 private:
  struct Call;
  struct Event;

  void Pump(bool hold);
  void Start(Call* call);
  void Recheck(Call* call, std::vector<kv::Result>* unsupported);
  void ConnectAnew();
  void OnStarted(Call* call, bool ok);
  void OnRead(Call* call, bool ok);
  void OnWritten(Call* call, bool ok);
  // Asks gRPC for the status, once; a tag of the call must still be out.
  void Break(Call* call);
  // A tag came back, or a write was not made.
  void Release(Call* call);

  const NodeIndex node_;
  StreamOwner* const owner_;
  grpc::CompletionQueue* const queue_;
  const std::shared_ptr<grpc::Channel> channel_;

  std::mutex mutex_;
  std::unique_ptr<Call> call_ ABSL_GUARDED_BY(mutex_);
  bool stopped_ ABSL_GUARDED_BY(mutex_) = false;
  // The last call was ended by Recheck().
  bool rechecking_ ABSL_GUARDED_BY(mutex_) = false;
  // The last call found no connection.
  bool unconnected_ ABSL_GUARDED_BY(mutex_) = false;
  std::chrono::steady_clock::time_point next_connect_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace kv739::client

#endif  // KV739_CLIENT_NODE_STREAM_H_

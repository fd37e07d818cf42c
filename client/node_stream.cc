#include "client/node_stream.h"

#include <utility>

#include "client/link/frame_codec.h"
#include "client/link/grpc_call.h"
#include "client/wire.h"
#include "kv/cluster/cluster_file.h"
#include "proto/grpc_channel.h"
#include "proto/grpc_tls.h"

namespace kv739::client {

namespace {

// A server that has not started yet rejects a call sooner than this.
constexpr std::chrono::milliseconds kCallAcceptedAfter(500);

// Why a call ended, for people. Of a connection that was not made gRPC names
// the address once more, and the reason at the end. "CANCELLED" is our own
// doing, after the stream broke.
std::string WhyEnded(const std::string& message) {
  if (message.empty() || message == "CANCELLED")
    return "the connection was closed";
  if (!message.starts_with("failed to connect to all addresses")) {
    return message;
  }
  const size_t colon = message.rfind(": ");
  return colon == std::string::npos ? message : message.substr(colon + 2);
}

}  // namespace

grpc::ChannelArguments ChannelSettings() {
  grpc::ChannelArguments args;
  args.SetMaxReceiveMessageSize(kMaxMessageBytes);
  args.SetMaxSendMessageSize(kMaxMessageBytes);
  args.SetInt(GRPC_ARG_INITIAL_RECONNECT_BACKOFF_MS, kReconnectMs);
  args.SetInt(GRPC_ARG_MIN_RECONNECT_BACKOFF_MS, kConnectTimeoutMs);
  args.SetInt(GRPC_ARG_MAX_RECONNECT_BACKOFF_MS, kMaxReconnectMs);
  args.SetInt(GRPC_ARG_DNS_MIN_TIME_BETWEEN_RESOLUTIONS_MS, kMaxReconnectMs);
  args.SetInt(GRPC_ARG_KEEPALIVE_TIME_MS, kKeepaliveMs);
  args.SetInt(GRPC_ARG_KEEPALIVE_TIMEOUT_MS, kKeepaliveTimeoutMs);
  args.SetInt(GRPC_ARG_HTTP2_MAX_PINGS_WITHOUT_DATA, 0);
  // Repeating is the engine's business.
  args.SetInt(GRPC_ARG_ENABLE_RETRIES, 0);
  return args;
}

struct NodeStream::Event : Completion {
  using Handler = void (NodeStream::*)(Call*, bool);

  Event(Call* c, Handler h) : call(c), handler(h) {}
  void Done(bool ok) override;

  Call* const call;
  const Handler handler;
};

struct NodeStream::Call : SendGate {
  explicit Call(NodeStream* s) : stream(s) {}

  NodeStream* const stream;
  grpc::ClientContext context;
  std::unique_ptr<
      grpc::ClientAsyncReaderWriter<v1::OperationBatch, v1::ResultBatch>>
      rpc;
  v1::OperationBatch out;  // of whoever set `writing`
  v1::ResultBatch in;      // of the queue's thread
  grpc::Status status;
  Event started{this, &NodeStream::OnStarted};
  Event read{this, &NodeStream::OnRead};
  Event written{this, &NodeStream::OnWritten};
  Event finished{this, nullptr};

  // Guarded by the stream's mutex.
  int holders = 0;  // tags that are out, and threads that are inside
  bool open = false;
  bool broken = false;
  bool rechecked = false;  // see Recheck()
  // From then on the server counts as running.
  std::chrono::steady_clock::time_point accepted_at;
};

void NodeStream::Event::Done(bool ok) {
  NodeStream* const stream = call->stream;
  if (handler != nullptr) (stream->*handler)(call, ok);
  stream->Release(call);
}

NodeStream::NodeStream(NodeIndex node, const std::string& address,
                       StreamOwner* owner, grpc::CompletionQueue* queue)
    : node_(node),
      owner_(owner),
      queue_(queue),
      channel_(OpenChannel(address, grpc::InsecureChannelCredentials(),
                           ChannelSettings())) {}

NodeStream::~NodeStream() = default;

void NodeStream::Pump() { Pump(true); }

void NodeStream::PumpHeld() {
  {
    const std::lock_guard lock(mutex_);
    if (call_ == nullptr || !call_->held) return;
  }
  Pump(false);
}

void NodeStream::Pump(bool hold) {
  while (true) {
    const size_t waiting = hold ? owner_->Waiting(node_) : 0;
    Call* call = nullptr;
    bool start = false;
    {
      const std::lock_guard lock(mutex_);
      if (stopped_) return;
      if (call_ == nullptr) {
        call_ = std::make_unique<Call>(this);
        call_->holders = 2;  // this thread, and the tag of the start
        call_->rechecked = std::exchange(rechecking_, false);
        start = true;
      } else if (call_->writing) {
        call_->more = true;
        return;
      } else if (!call_->open || call_->broken) {
        return;  // served when it opens, or told that it broke
      } else if (hold && call_->Full(waiting)) {
        call_->held = true;
        return;  // served by the next answer or tick
      } else {
        call_->held = false;
        call_->writing = true;
        call_->holders += 2;  // this thread, and the tag of the write
      }
      call = call_.get();
    }
    if (start) {
      Start(call);
      Release(call);
      return;
    }
    std::vector<Outgoing> batch = owner_->TakeBatch(node_);
    std::vector<kv::Result> unsupported = RemoveUnsupported(0, &batch);
    const bool removed_any = !unsupported.empty();
    if (removed_any) {
      Recheck(call, &unsupported);
      owner_->OnAnswers(node_, std::move(unsupported), 0);
    }
    if (!batch.empty()) {
      {
        const std::lock_guard lock(mutex_);
        call->OnSent(batch);
      }
      FillBatch(batch, &call->out);
      call->written.Give();
      call->rpc->Write(call->out, &call->written);
      Release(call);
      return;
    }
    bool again = false;
    {
      const std::lock_guard lock(mutex_);
      call->writing = false;
      again = std::exchange(call->more, false) || removed_any;
    }
    Release(call);
    Release(call);
    if (!again) return;
  }
}

// A server that dies before its greeting looks like one without frames, and
// may be back when the stream starts. So the first request that needs frames
// ends the stream and is retried, which tries frames once more.
// A server that waits for its peers looks the same until it rejects the call.
void NodeStream::Recheck(Call* call, std::vector<kv::Result>* unsupported) {
  bool accepted = false;
  {
    const std::lock_guard lock(mutex_);
    accepted = std::chrono::steady_clock::now() >= call->accepted_at;
    if (accepted && call->rechecked) return;
    rechecking_ = accepted;
  }
  if (accepted) call->context.TryCancel();
  for (kv::Result& result : *unsupported) {
    result.code = kv::Code::kUnavailable;
    result.message =
        "the server has not started yet, or is too old for this request";
  }
}

void NodeStream::OnFramesWork() {
  const std::lock_guard lock(mutex_);
  rechecking_ = false;
}

// gRPC pauses between its attempts to connect, by a timer that does not go on
// when the clock was set back. So its pause is ended here when ours is over.
void NodeStream::ConnectAnew() {
  {
    const std::lock_guard lock(mutex_);
    const auto now = std::chrono::steady_clock::now();
    if (!unconnected_ || now < next_connect_) return;
    next_connect_ = now + std::chrono::milliseconds(kMaxReconnectMs);
  }
  grpc::experimental::ChannelResetConnectionBackoff(channel_.get());
}

void NodeStream::Start(Call* call) {
  ConnectAnew();
  if (const auto cluster = owner_->Cluster()) {
    call->context.AddMetadata(kClusterMetadata, cluster->ToString());
  }
  call->rpc =
      grpc::TemplatedGenericStub<v1::OperationBatch, v1::ResultBatch>(channel_)
          .PrepareCall(&call->context, kStream, queue_);
  call->started.Give();
  call->rpc->StartCall(&call->started);
}

void NodeStream::OnStarted(Call* call, bool ok) {
  if (!ok) {
    Break(call);
    return;
  }
  {
    const std::lock_guard lock(mutex_);
    call->open = true;
    call->accepted_at = std::chrono::steady_clock::now() + kCallAcceptedAfter;
    ++call->holders;
  }
  call->read.Give();
  call->rpc->Read(&call->in, &call->read);
  Pump();
  owner_->OnConnected(node_);
}

void NodeStream::OnRead(Call* call, bool ok) {
  if (!ok) {
    Break(call);
    return;
  }
  std::vector<kv::Result> answers = TakeAnswers(&call->in);
  const uint64_t epoch = call->in.map_epoch();
  bool held = false;
  {
    const std::lock_guard lock(mutex_);
    ++call->holders;
    call->accepted_at = {};
    held = call->OnAnswers(answers.size());
  }
  call->read.Give();
  call->rpc->Read(&call->in, &call->read);
  owner_->OnAnswers(node_, std::move(answers), epoch);
  if (held) Pump();
}

void NodeStream::OnWritten(Call* call, bool ok) {
  {
    const std::lock_guard lock(mutex_);
    call->writing = false;
    call->more = false;
  }
  if (!ok) {
    Break(call);
    return;
  }
  Pump();
}

void NodeStream::Break(Call* call) {
  {
    const std::lock_guard lock(mutex_);
    if (call->broken) return;
    call->broken = true;
    ++call->holders;
  }
  // After an end that the server made, a read would still be pending.
  call->context.TryCancel();
  call->finished.Give();
  call->rpc->Finish(&call->status, &call->finished);
}

void NodeStream::Release(Call* call) {
  std::unique_ptr<Call> ended;
  {
    const std::lock_guard lock(mutex_);
    if (--call->holders > 0) return;
    ended = std::move(call_);
    unconnected_ = !ended->open;
  }
  owner_->OnBroken(node_, WhyEnded(ended->status.error_message()));
}

void NodeStream::Stop() {
  const std::lock_guard lock(mutex_);
  stopped_ = true;
  if (call_ != nullptr) call_->context.TryCancel();
}

bool NodeStream::HasCall() {
  const std::lock_guard lock(mutex_);
  return call_ != nullptr;
}

}  // namespace kv739::client

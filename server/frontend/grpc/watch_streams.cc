#include "server/frontend/grpc/watch_streams.h"

#include <grpcpp/server_context.h>
#include <grpcpp/support/async_stream.h>

#include <optional>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "kv/watch/watch.h"
#include "server/frontend/grpc/call_sender.h"
#include "server/frontend/grpc/operation_codec.h"
#include "server/request/watch_opener.h"
#include "server/rpc/grpc_status.h"

namespace kv739::server {
namespace {

constexpr size_t kArmedWatchStreams = 16;
constexpr size_t kMaxWatchRequestBytes = 1 << 20;
constexpr uint32_t kMinProgressMs = 500;
constexpr uint32_t kMaxProgressMs = 5000;
constexpr uint64_t kNanosPerMs = 1'000'000;
constexpr uint64_t kSweepNanos = kMinProgressMs * kNanosPerMs / 5;
// With one value on top, it stays below gRPC's default limit of 4 MiB.
constexpr kv::Watch::Limits kWatchResponseLimits = {
    .events = 1024, .bytes = 256 << 10, .cursor = true};

kv::Result StoppingFailure() {
  return kv::Failure(kv::Code::kUnavailable, "server is stopping");
}

absl::Status CheckProgress(uint32_t ms) {
  if (ms == 0 || (ms >= kMinProgressMs && ms <= kMaxProgressMs))
    return absl::OkStatus();
  return absl::InvalidArgumentError(
      absl::StrCat("progress_ms is ", ms, ", but must be from ", kMinProgressMs,
                   " to ", kMaxProgressMs));
}

// A watch that cannot reach a group must not look like a quiet one. So every
// error ends the stream, and the status says whether to call again.
kv::Result FailureOfBatch(kv::Watch::Batch batch) {
  kv::Result error = *std::move(batch.error);
  if (error.code == kv::Code::kClosed) return StoppingFailure();
  if (!batch.ended && error.code != kv::Code::kOverloaded)
    error.code = kv::Code::kUnavailable;
  return error;
}

}  // namespace

class WatchStreams::Stream : public std::enable_shared_from_this<Stream> {
 public:
  explicit Stream(WatchStreams* owner) : owner_(owner), loop_(owner->loop_) {}

  // Inside the gate.
  void Arm() {
    context_.emplace();
    context_->AsyncNotifyWhenDone(&done_tag_);
    writer_.emplace(&*context_);
    UnaryMethods* const service = owner_->service_;
    service->RequestStreaming(
        service->IndexOf("Watch", request_, v1::WatchResponse()), &*context_,
        &bounded_, &*writer_, loop_->queue(), &arrived_tag_);
  }

  // Nothing has been sent for `nanos`, or the client has not read it.
  bool IsSilentFor(uint64_t nanos) const {
    return responded_ && !finishing_ &&
           responded_nanos_ + nanos <= loop_->now_nanos();
  }
  uint64_t progress_nanos() const {
    return request_.progress_ms() == 0 ? owner_->limits_.progress_nanos
                                       : request_.progress_ms() * kNanosPerMs;
  }
  bool writing() const { return writing_; }
  bool holds_events() const { return charged_ > 0; }
  void Resume() {
    deferred_ = false;
    Pump();
  }

  // Sends the events that there are, or waits for some. With `even_if_empty`,
  // the cursor is sent in any case.
  void Pump(bool even_if_empty = false) {
    if (watch_ == nullptr || writing_ || deferred_) return;
    if (!budget().HasRoomFor(watch_->UnreadBytes())) {
      deferred_ = true;
      return owner_->deferred_.push_back(weak_from_this());
    }
    kv::Watch::Batch batch = watch_->Take(kWatchResponseLimits);
    if (batch.error) return End(FailureOfBatch(std::move(batch)));
    if (!batch.events.empty() ||
        (batch.started && (even_if_empty || !responded_))) {
      return Write(&batch);
    }
    watch_->Notify(Waker(), /*or_started=*/!responded_);
  }

  // The status follows the response that is being written.
  void End(kv::Result failure) {
    if (!open_ || failure_) return;
    failure_ = std::move(failure);
    CloseWatch();
    if (!writing_) Finish();
  }
  // Does not wait for the client to read.
  void Cancel() { context_->TryCancel(); }

  void Release() {
    CloseWatch();
    writer_.reset();
    context_.reset();
  }

 private:
  SendBudget& budget() const { return *owner_->limits_.events; }

  void OnArrived(bool ok) {
    if (!ok) return Remove();  // OnDone() does not come
    open_ = true;
    owner_->Arm();
    // At a server that cannot serve, it may not fail before the next GOAWAY.
    loop_->shared()->NoteFailure(*context_);
    if (std::optional<kv::Result> rejection = Open())
      return End(*std::move(rejection));
    Pump();
  }

  std::optional<kv::Result> Open() {
    kv::WatchOptions options;
    absl::Status valid = bounded_.status;
    if (valid.ok()) valid = DecodeRequest(&request_, &options);
    if (valid.ok()) valid = CheckProgress(request_.progress_ms());
    if (!valid.ok()) return Invalid(valid);
    if (loop_->shared()->stopping.load()) return StoppingFailure();
    if (!loop_->dispatcher()->can_forward()) {
      return kv::Failure(kv::Code::kUnsupported,
                         "this server does not serve watches");
    }
    if (const absl::Status own = loop_->CheckCluster(&*context_); !own.ok()) {
      return kv::Failure(kv::Code::kUnavailable, std::string(own.message()));
    }
    Sender sender{FrontEnd::kGrpc};
    absl::Status room = IdentifySender(loop_, *context_, &sender);
    // OpenWatch() would take a caller with a bad token for an anonymous one.
    const kv::Request first{{kv::Action::kWatch, options.prefix}};
    if (auto rejection = loop_->dispatcher()->Authorize(sender, first))
      return rejection;
    if (room.ok()) room = TakePlace(sender.requester.caller);
    if (!room.ok()) {
      return kv::Failure(kv::Code::kOverloaded, std::string(room.message()));
    }
    auto watch =
        OpenWatch(loop_->dispatcher(), std::move(sender), std::move(options));
    if (!watch.ok()) return Invalid(watch.status());
    watch_ = *std::move(watch);
    return std::nullopt;
  }
  absl::Status TakePlace(const Caller& caller) {
    event_nanos_ = loop_->now_nanos();
    const std::string peer = CanonicalPeer(context_->peer());
    SharedPool& pool = *owner_->pool_;
    place_ = pool.Add(
        {.address = peer.substr(0, peer.rfind(':')),
         .idle =
             [this] {
               return std::pair(
                   SharedPool::Activity::kIdle,
                   absl::Nanoseconds(loop_->now_nanos() - event_nanos_));
             },
         .close =
             [this] {
               End(kv::Failure(
                   kv::Code::kOverloaded,
                   "this server is at its limit of watch streams, and this "
                   "caller has the most; close unused ones"));
             }},
        pool.has_room());
    return place_.Claim(caller);
  }
  static kv::Result Invalid(const absl::Status& why) {
    return kv::Failure(kv::Code::kInvalidArgument, std::string(why.message()));
  }

  // Runs on any thread, possibly after the loop has ended.
  kv::Watch::Callback Waker() {
    return [shared = loop_->shared(), loop = loop_, weak = weak_from_this()] {
      const OpPass pass(&shared->gate);
      if (!pass) return;
      loop->Post([weak] {
        if (const std::shared_ptr<Stream> self = weak.lock()) self->Pump();
      });
    };
  }

  void Write(kv::Watch::Batch* batch) {
    const OpPass pass(loop_->gate());
    if (!pass) return;
    if (!std::exchange(responded_, true)) Count(kv::Code::kOk);
    responded_nanos_ = loop_->now_nanos();
    if (!batch->events.empty()) event_nanos_ = responded_nanos_;
    v1::WatchResponse response;
    for (kv::WatchEvent& event : batch->events) {
      EncodeEvent(&event, response.add_events());
    }
    response.set_cursor(std::move(batch->cursor));
    writing_ = true;
    charged_ = budget().Charge(response.ByteSizeLong());
    writer_->Write(response, &written_tag_);
  }
  void OnWritten(bool ok) {
    writing_ = false;
    budget().used -= std::exchange(charged_, 0);
    owner_->ResumeDeferred();
    if (failure_) return Finish();
    if (!ok) return EndWithoutClient();
    Pump();
  }

  void EndWithoutClient() {
    End(kv::Failure(kv::Code::kClosed, "the client has cancelled the watch"));
  }
  void Finish() {
    const OpPass pass(loop_->gate());
    if (!pass) return;
    if (!responded_) Count(failure_->code);
    v1::Error error;
    EncodeError(*failure_, &error);
    context_->AddTrailingMetadata(kErrorTrailer, error.SerializeAsString());
    finishing_ = true;
    writer_->Finish(ToStatus(*failure_), &finished_tag_);
  }
  void OnFinished(bool /*ok*/) {
    finished_ = true;
    if (done_) Remove();
  }
  void OnDone(bool /*ok*/) {
    done_ = true;
    EndWithoutClient();
    if (finished_) Remove();
  }

  void Count(kv::Code code) {
    loop_->shared()->counts->Add(FrontEnd::kGrpc, code);
  }
  void CloseWatch() {
    place_ = {};
    if (watch_ != nullptr) std::exchange(watch_, nullptr)->Close();
  }
  void Remove() {
    const std::shared_ptr<Stream> self = shared_from_this();
    Release();
    owner_->streams_.erase(self);
  }

  WatchStreams* const owner_;
  RpcLoop* const loop_;
  MethodEvent<Stream> arrived_tag_{this, &Stream::OnArrived};
  MethodEvent<Stream> written_tag_{this, &Stream::OnWritten};
  MethodEvent<Stream> finished_tag_{this, &Stream::OnFinished};
  MethodEvent<Stream> done_tag_{this, &Stream::OnDone};
  std::optional<grpc::ServerContext> context_;
  std::optional<grpc::ServerAsyncWriter<v1::WatchResponse>> writer_;
  v1::WatchRequest request_;
  BoundedRequest bounded_{.message = &request_,
                          .max_bytes = kMaxWatchRequestBytes,
                          .owner_rejects = true};

  std::shared_ptr<kv::Watch> watch_;   // null once the stream ends
  std::optional<kv::Result> failure_;  // why it ends
  SharedPool::Place place_;            // while it has a watch
  uint64_t event_nanos_ = 0;           // of the last event, or the start
  uint64_t responded_nanos_ = 0;
  uint64_t charged_ = 0;  // for the response that is being written
  bool deferred_ = false;
  bool open_ = false;
  bool responded_ = false;
  bool writing_ = false;
  bool finishing_ = false;
  bool finished_ = false;
  bool done_ = false;
};

WatchStreams::WatchStreams(RpcLoop* loop, UnaryMethods* service,
                           const WatchLimits& limits)
    : loop_(loop),
      service_(service),
      limits_(limits),
      pool_(std::make_shared<SharedPool>(SharedPool::Options{
          .access = &loop->callers()->access(),
          .members = "watch streams",
          .remedy =
              "use another server, or watch a prefix instead of many keys",
          .capacity = limits.max_streams})) {}

void WatchStreams::Start() {
  for (size_t n = 0; n < kArmedWatchStreams; ++n) Arm();
}

void WatchStreams::Arm() {
  const OpPass pass(loop_->gate());
  if (!pass) return;
  const auto stream = std::make_shared<Stream>(this);
  streams_.insert(stream);
  stream->Arm();
}

void WatchStreams::ResumeDeferred() {
  while (!deferred_.empty() && limits_.events->HasRoomFor(UINT64_MAX)) {
    const std::shared_ptr<Stream> stream = deferred_.front().lock();
    deferred_.pop_front();
    if (stream != nullptr) stream->Resume();
  }
}

void WatchStreams::Tick() {
  ResumeDeferred();
  const uint64_t now = loop_->now_nanos();
  if (now < next_sweep_nanos_) return;
  next_sweep_nanos_ = now + kSweepNanos;
  size_t stalled = 0;
  for (const std::shared_ptr<Stream>& stream : streams_) {
    if (stream->holds_events() && limits_.events->IsScarce() &&
        stream->IsSilentFor(SendBudget::kStalledNanos)) {
      stream->Cancel();
    }
    if (!stream->writing()) {
      if (stream->IsSilentFor(stream->progress_nanos()))
        stream->Pump(/*even_if_empty=*/true);
    } else if (stream->IsSilentFor(limits_.progress_nanos) &&
               ++stalled > limits_.max_stalled) {
      stream->Cancel();
    }
  }
}

void WatchStreams::EndAll(const std::string& why) {
  for (const std::shared_ptr<Stream>& stream : streams_) {
    stream->End(kv::Failure(kv::Code::kUnavailable, why));
  }
}

void WatchStreams::Release() {
  for (const std::shared_ptr<Stream>& stream : streams_) stream->Release();
}

}  // namespace kv739::server

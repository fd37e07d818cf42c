#include "server/frontend/native/client_connection.h"

#include <sys/epoll.h>
#include <sys/socket.h>

#include <algorithm>
#include <cerrno>
#include <cstring>

#include "absl/strings/str_cat.h"
#include "kv/request/frames.h"
#include "kv/request/transaction.h"
#include "raft/planted.h"
#include "server/os/local_address.h"
#include "server/request/operation_intake.h"

namespace kv739::server {
namespace {

// Of one connection, before the others' turn.
constexpr int kReadsPerTurn = 16;
// Buffers that were larger are not kept for the next message.
constexpr size_t kMaxKeptBytes = 256 << 10;

}  // namespace

ClientConnection::ClientConnection(Owner* owner, Stream stream,
                                   std::shared_ptr<RpcShared> shared,
                                   const StreamLimits& limits,
                                   SharedPool::Place place)
    : owner_(owner),
      shared_(std::move(shared)),
      limits_(limits),
      sender_{FrontEnd::kNative,
              {stream.principal(), PeerAddress(stream.fd())}},
      place_(std::move(place)),
      stream_(std::make_shared<Stream>(std::move(stream))),
      writer_(kMaxKeptBytes),
      results_(limits, shared_->counts.get(), FrontEnd::kNative) {}

ClientConnection::~ClientConnection() = default;

void ClientConnection::Start() {
  shared_->CallBegins();
  const std::lock_guard lock(mutex_);
  events_ = EPOLLIN;
  watch_ = owner_->poller()->Watch(stream_->fd(), events_, shared_from_this());
  // The acceptor's look may have taken all that there was out of the socket.
  if (stream_->HasMore()) {
    owner_->poller()->Post([self = shared_from_this()] { self->Read(); });
  }
}

void ClientConnection::BeginStop() {
  {
    const std::lock_guard lock(mutex_);
    stopping_ = true;
  }
  EndIfDone();
}

void ClientConnection::SendAway() {
  if (!greeted_) return;  // it has no operation to send elsewhere yet
  {
    const std::lock_guard lock(mutex_);
    sent_away_ = true;
  }
  EndIfDone();
}

void ClientConnection::CheckCaller() {
  if (owner_->dispatcher()->access().IsWithdrawn(sender_.requester.caller)) {
    SendAway();
  }
}

void ClientConnection::EndIfDone() {
  {
    const std::lock_guard lock(mutex_);
    if (!IsDone()) return;
  }
  End(absl::UnavailableError("the server is stopping"));
}

void ClientConnection::End(const absl::Status& why) {
  if (ended_) return;
  ended_ = true;
  place_ = {};
  const std::shared_ptr<ClientConnection> self = shared_from_this();
  {
    const std::lock_guard lock(mutex_);
    owner_->poller()->Unwatch(watch_, stream_->fd());
    // Also where somebody is sending.
    shutdown(stream_->fd(), SHUT_RDWR);
    stream_ = nullptr;
    results_.Break();
  }
  shared_->CallEnds();
  owner_->OnEnded(this, why);
}

bool ClientConnection::IsStalled() {
  const std::lock_guard lock(mutex_);
  return std::exchange(was_blocked_, keeps_) && results_.holds_events();
}

// ---- receiving ----

void ClientConnection::OnReady(uint32_t events) {
  if ((events & EPOLLOUT) != 0) {
    was_blocked_ = false;
    SendRest();
    Flush();
    EndIfDone();
  }
  if ((events & ~static_cast<uint32_t>(EPOLLOUT)) != 0) Read();
}

void ClientConnection::Read() {
  absl::Status status;
  // Only this thread closes the socket.
  for (int i = 0;
       (i < kReadsPerTurn || stream_->HasMore()) && status.ok() && !ended_;
       ++i) {
    const absl::Span<char> room = parser_.Room();
    const size_t wanted = magic_left_ > 0 ? magic_left_ : room.size();
    const ssize_t n = stream_->Read(room.first(wanted));
    if (n == 0) {
      status = absl::UnavailableError("connection closed by the client");
    } else if (n < 0) {
      if (errno == EAGAIN) break;
      if (errno != EINTR) status = absl::UnavailableError(strerror(errno));
    } else if (magic_left_ > 0) {
      magic_left_ -= static_cast<size_t>(n);  // the acceptor has looked at it
    } else {
      parser_.Filled(static_cast<size_t>(n));
      status = TakeFrames();
      // Most likely there is no more; epoll says so if there is.
      if (status.ok() && static_cast<size_t>(n) < wanted) break;
    }
  }
  if (!status.ok()) return End(status);
  const size_t held = parser_.Shrink();
  if (ended_ || held == std::exchange(unfinished_, held)) return;
  owner_->OnUnfinished(this, held);
}

absl::Status ClientConnection::TakeFrames() {
  while (!ended_) {
    const absl::StatusOr<std::optional<Frame>> frame = parser_.Next();
    absl::Status status = frame.status();
    if (status.ok()) {
      if (!frame->has_value()) break;
      status = OnFrame(**frame);
    }
    if (!status.ok()) {
      Say(FrameType::kRefusal, std::string(status.message()));
      return status;
    }
  }
  if (maps_asked_ > 0) SendMaps(std::exchange(maps_asked_, 0));
  const std::lock_guard lock(mutex_);
  if (stream_ != nullptr && results_.holds_reading()) {
    paused_ = true;
    WaitForEvents();
  }
  return absl::OkStatus();
}

absl::Status ClientConnection::OnFrame(const Frame& frame) {
  if (!greeted_) {
    if (frame.type != FrameType::kHello) {
      return absl::InvalidArgumentError("the first frame is not a hello");
    }
    v1::ClientHello hello;
    if (!hello.ParseFromArray(frame.payload.data(),
                              static_cast<int>(frame.payload.size()))) {
      return absl::InvalidArgumentError("malformed hello");
    }
    absl::Status known;
    if (!hello.token().empty()) {
      absl::StatusOr<Caller> caller =
          owner_->dispatcher()->access().OfToken(hello.token());
      known = caller.status();
      if (caller.ok()) sender_.requester.caller = *std::move(caller);
    }
    if (known.ok())
      known =
          owner_->dispatcher()->access().CheckKnown(sender_.requester.caller);
    // He learns why, and nothing else.
    if (!known.ok()) {
      owner_->dispatcher()->access().Note(sender_.requester.caller,
                                          sender_.requester.from, "connect", "",
                                          known);
      return known;
    }
    // A server's probe (server/peer/hello_probe.h) names no program or level.
    if (!hello.program().empty() && hello.feature_level() < kv::kOldestLevel) {
      return absl::FailedPreconditionError(
          absl::StrCat("this client is too old for the server: upgrade "
                       "lib739kv and the kv739 command to ",
                       kv::kOldestRelease, " or later"));
    }
    // A client takes a refusal to be about its credentials, and does not retry.
    // So one that finds no room is greeted, and its requests get the reason.
    room_ = place_.Claim(sender_.requester.caller);
    if (hello.uncounted() && owner_->dispatcher()
                                 ->access()
                                 .Check(sender_.requester.caller, Role::kAdmin)
                                 .ok()) {
      sender_.billing = Billing::kNone;
    }
    greeted_ = true;
    parser_.set_max_payload(kMaxFramePayload);
    Say(FrameType::kHello, owner_->Hello(hello));
    return absl::OkStatus();
  }
  switch (frame.type) {
    case FrameType::kRequests:
      return OnOperations(frame);
    case FrameType::kAskMap:
      ++maps_asked_;
      return absl::OkStatus();
    default:
      return absl::InvalidArgumentError(
          absl::StrCat("unexpected frame of type ",
                       static_cast<int>(frame.type), " from a client"));
  }
}

absl::Status ClientConnection::OnOperations(const Frame& frame) {
  constexpr absl::string_view kMalformed = "malformed batch of operations";
  kv::Reader in(frame.payload);
  uint64_t count = 0;
  if (!in.Varint(&count)) return absl::InvalidArgumentError(kMalformed);
  if (count > limits_.max_message_operations) {
    return absl::InvalidArgumentError(
        absl::StrCat("a message of ", count, " operations; the limit is ",
                     limits_.max_message_operations));
  }
  uint32_t room = 0;
  bool stopping = false;
  {
    const std::lock_guard lock(mutex_);
    stopping = stopping_;
    room = results_.Admit(static_cast<uint32_t>(count));
  }
  const Dispatcher* const dispatcher = owner_->dispatcher();
  Dispatcher::Batch* const batch = owner_->batch();
  OperationIntake intake(dispatcher, batch, &limits_, room);
  dispatcher->Authenticate(&sender_);
  // The client retries on a new connection, with its current certificate.
  const bool stale = !sender_.known.ok() &&
                     dispatcher->access().IsStale(sender_.requester.caller);
  if (stale || !room_.ok()) {
    const std::lock_guard lock(mutex_);
    stopping_ = true;
  }
  const size_t before = batch->size();
  if (before == 0) batch->Reserve(room);
  const std::shared_ptr<ReplySink> self = shared_from_this();
  const uint64_t now = owner_->now_nanos();
  for (; count > 0; --count) {
    Operation operation;
    kv::Attempt attempt;
    if (!kv::ReadRequest(&in, &operation, &attempt)) break;
    operation.tag = attempt.tag;
    operation.sink = self;
    operation.start_nanos = now;
    operation.SetSenderFlags(frame.map_epoch);
    if (attempt.timeout_ms != 0 && !KV739_PLANTED(A3_native_timeout_dropped)) {
      operation.deadline_nanos = now + uint64_t{attempt.timeout_ms} * 1'000'000;
    }
    if (!room_.ok()) {
      intake.Refuse(operation.Rejection(kv::Code::kOverloaded,
                                        std::string(room_.message())));
    } else if (stale || stopping) {
      intake.Refuse(operation.Rejection(
          kv::Code::kUnavailable,
          std::string(stale ? sender_.known.message() : "server is stopping")));
    } else if (attempt.requester.empty() || sender_.free) {
      intake.Take(sender_, std::move(operation));
    } else {
      intake.Take(dispatcher->OriginalSender(sender_, attempt.requester,
                                             attempt.requester_session),
                  std::move(operation));
    }
  }
  if (count > 0 ||
      (!in.done() && !KV739_PLANTED(A3_native_trailing_bytes_accepted))) {
    batch->Truncate(before);
    return absl::InvalidArgumentError(kMalformed);
  }
  if (!intake.has_refused()) return absl::OkStatus();
  {
    const std::lock_guard lock(mutex_);
    intake.AnswerRefused(&results_);
  }
  Flush();
  return absl::OkStatus();
}

// ---- sending ----

void ClientConnection::Deliver(kv::Result reply) {
  // Encoded, it takes less memory while it waits.
  if (const auto result = std::exchange(reply.transaction, nullptr)) {
    reply.value = kv::EncodeTransactionAnswer(*result);
  }
  // The server that has forwarded the request charges for them.
  if (reply.page != nullptr) {
    reply.page->sends_seeks = sender_.billing == Billing::kNone;
  }
  const std::lock_guard lock(mutex_);
  results_.Answer(&reply);
}

void ClientConnection::Say(FrameType type, std::string payload) {
  {
    const std::lock_guard lock(mutex_);
    sayings_.emplace_back(type, std::move(payload));
  }
  Flush();
}

void ClientConnection::SendMaps(uint64_t count) {
  std::string map = owner_->Map(sender_.requester.caller);
  {
    const std::lock_guard lock(mutex_);
    map_ = std::move(map);
    maps_due_ += count;
  }
  Flush();
}

void ClientConnection::Flush() {
  while (true) {
    FrameType type = FrameType::kResults;
    std::unique_ptr<ResultQueue::Batch> batch;
    std::shared_ptr<Stream> stream;
    const uint64_t map_epoch = shared_->map_epoch.load();
    {
      const std::lock_guard lock(mutex_);
      if (sending_ || stream_ == nullptr) return;
      std::string& payload = *writer_.payload()->own();
      if (!sayings_.empty()) {
        type = sayings_.front().first;
        payload = std::move(sayings_.front().second);
        sayings_.pop_front();
      } else if (maps_due_ > 0) {
        type = FrameType::kMap;
        payload = map_;
        if (--maps_due_ == 0) std::string().swap(map_);
      } else {
        batch = results_.Take();
        if (batch == nullptr) return;
      }
      if (paused_ && !results_.holds_reading()) {
        paused_ = false;
        WaitForEvents();
      }
      stream = stream_;
      sending_ = true;
    }
    if (batch != nullptr) {
      kv::AppendVarint(writer_.payload()->own(), batch->replies.size());
      for (kv::Result& reply : batch->replies) {
        kv::SpliceResult(&reply, writer_.payload());
      }
    }
    const FrameWriter::Sent sent = writer_.Send(stream.get(), type, map_epoch);
    const std::lock_guard lock(mutex_);
    if (batch != nullptr) results_.Recycle(std::move(batch));
    sending_ = false;
    if (stream_ == nullptr) return;
    if (sent == FrameWriter::Sent::kBroken) {
      // The poller's thread will find out.
      shutdown(stream->fd(), SHUT_RDWR);
      results_.Break();
      return;
    }
    if (sent == FrameWriter::Sent::kPart) {
      sending_ = keeps_ = true;
      WaitForEvents();
      return;
    }
    if (IsDone()) {
      owner_->poller()->Post(
          [self = shared_from_this()] { self->EndIfDone(); });
    }
  }
}

void ClientConnection::SendRest() {
  const std::lock_guard lock(mutex_);
  if (stream_ == nullptr || !keeps_) return;
  const FrameWriter::Sent sent = writer_.GoOn(stream_.get());
  if (sent == FrameWriter::Sent::kPart) return;
  if (sent == FrameWriter::Sent::kBroken) results_.Break();  // Read() finds out
  sending_ = keeps_ = false;
  WaitForEvents();
}

void ClientConnection::WaitForEvents() {
  const uint32_t wanted =
      (paused_ ? 0 : uint32_t{EPOLLIN}) | (keeps_ ? uint32_t{EPOLLOUT} : 0);
  if (wanted == events_) return;
  events_ = wanted;
  owner_->poller()->Change(watch_, stream_->fd(), wanted);
}

}  // namespace kv739::server

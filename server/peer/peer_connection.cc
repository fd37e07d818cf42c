#include "server/peer/peer_connection.h"

#include <sys/epoll.h>
#include <sys/socket.h>
#include <sys/uio.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <utility>

#include "absl/strings/str_cat.h"
#include "kv/base/types.h"
#include "server/log/logging.h"
#include "server/net/congestion.h"
#include "server/os/local_address.h"
#include "server/peer/message_codec.h"

namespace kv739::server {

namespace wire = ::raft::v1;

namespace {

// Of one connection, before the others' turn.
constexpr size_t kReadsPerTurn = 16;
// What a thread keeps for the next batch.
constexpr size_t kMaxKeptBytes = 1 << 20;
// Of a frame in the queue, besides its bytes.
constexpr uint64_t kQueueOverhead = 64;

uint64_t Nanos(absl::Duration duration) {
  return static_cast<uint64_t>(absl::ToInt64Nanoseconds(duration));
}

bool IsNodeMessageKind(uint32_t kind) {
  return kind >= static_cast<uint32_t>(NodeMessage::Kind::kMap) &&
         kind <= static_cast<uint32_t>(NodeMessage::Kind::kDate);
}

// A batch without messages.
std::string LevelPayload(uint64_t process) {
  wire::PeerBatch batch;
  batch.set_process(process);
  batch.set_feature_level(kv::kFeatureLevel);
  return batch.SerializeAsString();
}

std::string ErrorText(int error) { return std::strerror(error); }

}  // namespace

PeerConnection::PeerConnection(Owner* owner, Stream stream,
                               raft::NodeId expected)
    : owner_(owner),
      map_epoch_(owner->map_epoch()),
      expected_(expected),
      own_(owner->OwnIdentity()),
      max_queue_bytes_(owner->max_queue_bytes()),
      process_(owner->process()),
      heartbeat_nanos_(Nanos(owner->heartbeat_interval())),
      parser_(kMaxFirstPayload),
      heard_at_(Poller::NowNanos()),
      stream_(std::move(stream)) {}

PeerConnection::~PeerConnection() = default;

// ---- the beginning and the end ----

void PeerConnection::Watch() {
  watch_ = owner_->poller()->Watch(stream_.fd(), EPOLLIN, shared_from_this());
}

void PeerConnection::Open() {
  Watch();
  PeerIdentity identity = own_;
  identity.to = expected_;
  OutgoingFrame hello(EncodeHelloPayload(identity));
  hello.SetHeader(FrameType::kHello, map_epoch_->load());
  const std::lock_guard lock(mutex_);
  Queue({.frame = std::move(hello), .prefix = kPeerMagic}, 0);
  Flush();
}

void PeerConnection::Accept(const PeerIdentity& identity) {
  Watch();
  const absl::Status status = Greet(identity);
  if (!status.ok()) Reject(status);
}

void PeerConnection::Reject(const absl::Status& why) {
  if (ended_) return;
  {
    const std::lock_guard lock(mutex_);
    OutgoingFrame text(why.message().substr(0, kMaxFirstPayload));
    Put(FrameType::kRefusal, &text, 0, false);
  }
  End(why);
}

absl::Status PeerConnection::Greet(const PeerIdentity& identity) {
  absl::StatusOr<std::shared_ptr<PeerLink>> link =
      owner_->Admit(identity, expected_, RemoteHostOf(fd()));
  if (!link.ok()) return link.status();
  theirs_ = identity;
  claimed_ = *std::move(link);
  parser_.set_max_payload(kMaxPayload);
  parser_.KeepLargeBuffer();
  if (expected_) {
    Attach();
    return absl::OkStatus();
  }
  if (const auto older =
          std::exchange(claimed_->caller, weak_from_this()).lock();
      older != nullptr && !older->confirmed()) {
    older->End(absl::AbortedError("replaced by a newer connection"));
  }
  PeerIdentity own = own_;
  own.to = identity.from;
  OutgoingFrame hello(EncodeHelloPayload(own));
  const std::lock_guard lock(mutex_);
  Put(FrameType::kHello, &hello, 0, false);
  return absl::OkStatus();
}

void PeerConnection::Attach() {
  {
    const std::lock_guard lock(mutex_);
    link_ = claimed_;
    link_->queue_bytes += queue_bytes_;
  }
  link_->process = their_process_;
  attached_at_ = Poller::NowNanos();
  owner_->OnLevel(theirs_.from, 0);
  confirmed_.store(true);
  ++link_->connects;
  // Before other threads can send: the first batch must name the process.
  if (expected_) Announce(/*anyway=*/true);
  const std::shared_ptr<PeerConnection> old = link_->Attach(shared_from_this());
  if (old != nullptr) {
    old->End(absl::AbortedError("replaced by a newer connection"));
  }
  // What has changed while nobody knew the connection.
  Announce(/*anyway=*/false);
}

bool PeerConnection::VerifyOrHold(const Frame& frame) {
  std::string payload(frame.payload);
  if (read_batch_.ParseFromString(payload))
    their_process_ = read_batch_.process();
  their_epoch_ = ~frame.map_epoch;  // differs, so the owner is told
  if (owner_->Verify(shared_from_this())) {
    Attach();
    return true;
  }
  held_.emplace(std::move(payload), frame.map_epoch);
  owner_->poller()->Change(watch_, stream_.fd(), 0);
  return false;
}

void PeerConnection::Resume() {
  if (ended_) return;
  const auto [payload, map_epoch] = *std::exchange(held_, std::nullopt);
  {
    const std::lock_guard lock(mutex_);
    want_writes_ = queue_.empty();  // differs, so the events are set
    WantWrites(!queue_.empty());
  }
  Attach();
  absl::Status status = OnFrame({FrameType::kBatch, map_epoch, payload});
  if (status.ok()) status = TakeFrames();
  if (!status.ok()) return End(status);
  if (!ended_ && stream_.HasMore()) Read();
}

void PeerConnection::End(const absl::Status& status) {
  if (ended_) return;
  ended_ = true;
  const std::shared_ptr<PeerConnection> self = shared_from_this();
  if (link_ != nullptr && link_->Detach(this)) owner_->OnGone(theirs_.from);
  {
    const std::lock_guard lock(mutex_);
    closed_ = true;
    owner_->poller()->Unwatch(watch_, stream_.fd());
    stream_.Close();
    DropQueue();
  }
  owner_->OnEnded(this, status);
}

void PeerConnection::CheckTime(uint64_t now_nanos) {
  const bool greeted = link_ != nullptr;
  const absl::Duration patience = greeted ? kMaxSilence : kMaxGreeting;
  if (now_nanos - std::min(now_nanos, heard_at_) > Nanos(patience)) {
    End(absl::DeadlineExceededError(
        greeted ? "timed out waiting for data"
                : "timed out waiting for the hello frame"));
    return;
  }
  // Release 0.1.0 says no level.
  if (greeted && their_level_ == 0 &&
      now_nanos > attached_at_ + Nanos(kMaxGreeting)) {
    return RejectAsTooOld();
  }
  if (answers_.Gone(stream_.fd(), now_nanos)) {
    End(absl::UnavailableError("the peer's host is not responding"));
    return;
  }
  if (stream_.principal() != nullptr) {
    const absl::Status good = owner_->CheckNotRevoked(*stream_.principal());
    if (!good.ok()) {
      End(good);
      return;
    }
  }
  const uint64_t said_at = said_at_.load();
  if (link_ != nullptr &&
      now_nanos - std::min(now_nanos, said_at) > Nanos(kSayWithin)) {
    Announce(/*anyway=*/true);
  }
}

// ---- receiving ----

void PeerConnection::OnReady(uint32_t events) {
  // Only an error is reported while it waits for no event.
  if (held_) return End(absl::UnavailableError("closed by the other side"));
  if ((events & EPOLLOUT) != 0) {
    const std::lock_guard lock(mutex_);
    if (!closed_) Flush();
  }
  if ((events & ~static_cast<uint32_t>(EPOLLOUT)) != 0) Read();
}

void PeerConnection::Read() {
  absl::Status status;
  // Only this thread closes the socket.
  for (size_t i = 0; (i < kReadsPerTurn || stream_.HasMore()) && status.ok() &&
                     !ended_ && !held_;
       ++i) {
    const absl::Span<char> room = parser_.Room();
    const ssize_t n = stream_.Read(room);
    if (n == 0) {
      status = absl::UnavailableError("closed by the other side");
    } else if (n < 0) {
      if (errno == EAGAIN) return;
      if (errno != EINTR) status = absl::UnavailableError(ErrorText(errno));
    } else {
      heard_at_ = Poller::NowNanos();
      parser_.Filled(static_cast<size_t>(n));
      status = TakeFrames();
      if (parser_.waiting() > 0 && heard_at_ >= backlog_at_) NoteBacklog();
      // Most likely there is no more; epoll says so if there is.
      if (status.ok() && static_cast<size_t>(n) < room.size()) return;
    }
  }
  if (!status.ok()) End(status);
}

void PeerConnection::NoteBacklog() {
  if (link_ == nullptr || ended_) return;
  backlog_at_ = std::max(backlog_at_ + heartbeat_nanos_, heard_at_);
  owner_->OnBacklog(theirs_.from);
  wire::PeerBatch batch;
  batch.set_backlog(true);
  OutgoingFrame frame(batch.SerializeAsString());
  SendBatch(&frame, 0, /*is_map=*/false);
}

absl::Status PeerConnection::TakeFrames() {
  while (!ended_ && !held_) {
    absl::StatusOr<std::optional<Frame>> frame = parser_.Next();
    if (!frame.ok()) {
      if (claimed_ != nullptr) ++claimed_->malformed_messages;
      return frame.status();
    }
    if (!frame->has_value()) break;
    const absl::Status status = OnFrame(**frame);
    if (!status.ok()) return status;
  }
  return absl::OkStatus();
}

absl::Status PeerConnection::OnFrame(const Frame& frame) {
  switch (frame.type) {
    case FrameType::kHello: {
      if (claimed_ != nullptr) {
        ++claimed_->malformed_messages;
        return absl::InvalidArgumentError("duplicate hello frame");
      }
      const auto identity = DecodeHelloPayload(frame.payload);
      if (!identity.ok()) return identity.status();
      absl::Status status = Greet(*identity);
      if (!status.ok()) return status;
      HearEpoch(frame.map_epoch);
      return absl::OkStatus();
    }
    case FrameType::kRefusal:
      return absl::FailedPreconditionError(frame.payload);
    case FrameType::kBatch:
      break;
    default:
      return absl::InvalidArgumentError("client frame on a peer connection");
  }
  if (claimed_ == nullptr) {
    return absl::InvalidArgumentError("messages before the hello frame");
  }
  if (link_ == nullptr && !VerifyOrHold(frame)) return absl::OkStatus();
  link_->received_bytes += kFrameHeaderBytes + frame.payload.size();
  HearEpoch(frame.map_epoch);
  return Receive(frame.payload);
}

void PeerConnection::HearEpoch(uint64_t map_epoch) {
  if (map_epoch == their_epoch_) return;
  their_epoch_ = map_epoch;
  owner_->OnEpoch(theirs_.from, map_epoch);
}

void PeerConnection::HearLevel(uint32_t level) {
  if (level == 0 || level == their_level_) return;
  if (level < kv::kOldestLevel) return RejectAsTooOld();
  their_level_ = level;
  link_->too_old = false;
  owner_->OnLevel(theirs_.from, level);
  // The opening side has said its own.
  if (!expected_) Announce(/*anyway=*/true);
}

void PeerConnection::RejectAsTooOld() {
  const std::string why = DescribeOldPeer(link_->address());
  ++link_->refused;
  if (!link_->too_old.exchange(true)) {
    LogWarn(EventType::kMembership, "peer rejected: ", why);
  }
  Reject(absl::FailedPreconditionError(why));
}

absl::Status PeerConnection::Receive(absl::string_view payload) {
  if (payload.empty()) return absl::OkStatus();
  if (!read_batch_.ParseFromArray(payload.data(),
                                  static_cast<int>(payload.size()))) {
    ++link_->malformed_messages;
    return absl::InvalidArgumentError("malformed batch of messages");
  }
  HearLevel(read_batch_.feature_level());
  if (ended_) return absl::OkStatus();
  if (read_batch_.process() != 0) link_->process = read_batch_.process();
  if (read_batch_.backlog()) owner_->OnBacklog(theirs_.from);
  // First: a map may explain the messages of groups.
  absl::Status status = ReceiveNodeMessages();
  if (status.ok()) ReceiveMessages();
  return status;
}

absl::Status PeerConnection::ReceiveNodeMessages() {
  for (wire::NodeMessage& in : *read_batch_.mutable_node_messages()) {
    if (in.payload().size() > kMaxNodeMessageBytes) {
      ++link_->malformed_messages;
      return absl::InvalidArgumentError(
          absl::StrCat(ServerName(theirs_.from), " sent ", in.payload().size(),
                       " bytes in one message"));
    }
    if (!IsNodeMessageKind(in.kind())) {
      ++link_->malformed_messages;  // of a newer peer
      continue;
    }
    ++link_->received_messages;
    if (in.kind() == static_cast<uint32_t>(NodeMessage::Kind::kPulse))
      OnHeartbeat();
    owner_->OnNodeMessage(theirs_.from,
                          {static_cast<NodeMessage::Kind>(in.kind()),
                           std::move(*in.mutable_payload())});
  }
  return absl::OkStatus();
}

void PeerConnection::ReceiveMessages() {
  received_.reserve(static_cast<size_t>(read_batch_.messages_size()));
  for (wire::GroupMessage& in : *read_batch_.mutable_messages()) {
    absl::StatusOr<GroupMessage> message = DecodeMessage(&in);
    if (in.has_heartbeat() || in.has_heartbeat_response()) OnHeartbeat();
    if (message.ok()) {
      received_.push_back(*std::move(message));
    } else {
      // Of a newer peer, or nonsense: the others may still be of use.
      ++link_->malformed_messages;
    }
  }
  if (their_level_ == 0 || received_.empty()) return;
  link_->received_messages += received_.size();
  owner_->AddMessages(theirs_.from, std::exchange(received_, {}));
}

// ---- sending ----

void PeerConnection::Send(std::vector<GroupMessage> messages) {
  for (const GroupMessage& message : messages) {
    // It would break the connection each time it is sent again.
    if (ApproximateBytes(message) > kMaxMessageBytes) {
      link_->dropped_messages += messages.size();
      return;
    }
  }
  // Encoded without the lock; freed with the thread.
  static thread_local wire::PeerBatch batch;
  static thread_local OutgoingFrame frame;
  size_t next = 0;
  while (next < messages.size()) {
    uint64_t taken = 0;
    const size_t first = next;
    batch.Clear();
    // A message with large entries ends its frame, which keeps frames small.
    const GroupMessage* large = nullptr;
    for (; next < messages.size() && taken < kMaxBatchBytes && large == nullptr;
         ++next) {
      if (HasLargeEntry(messages[next])) {
        large = &messages[next];
      } else {
        taken += ApproximateBytes(messages[next]);
        EncodeMessage(messages[next], batch.add_messages());
      }
    }
    batch.SerializeToString(frame.payload()->own());
    if (large != nullptr) SpliceAppend(*large, frame.payload());
    frame.HashPayload();
    SendBatch(&frame, next - first, /*is_map=*/false);
    frame.payload()->Clear(kMaxKeptBytes);
    if (taken > kMaxKeptBytes) wire::PeerBatch().Swap(&batch);
  }
}

void PeerConnection::SendToNode(NodeMessage message) {
  if (message.payload.size() > kMaxNodeMessageBytes) {
    ++link_->dropped_messages;
    return;
  }
  wire::PeerBatch batch;
  wire::NodeMessage* out = batch.add_node_messages();
  out->set_kind(static_cast<uint32_t>(message.kind));
  out->set_payload(std::move(message.payload));
  OutgoingFrame frame(batch.SerializeAsString());
  SendBatch(&frame, 1, message.kind == NodeMessage::Kind::kMap);
}

void PeerConnection::SendBatch(OutgoingFrame* frame, uint64_t messages,
                               bool is_map) {
  const std::lock_guard lock(mutex_);
  if (is_map) DropWaitingMap();
  if (HasRoom(frame->size())) {
    Put(FrameType::kBatch, frame, messages, is_map);
  } else {
    link_->dropped_messages += messages;
  }
}

void PeerConnection::Announce(bool anyway) {
  OutgoingFrame frame(anyway ? LevelPayload(process_) : std::string());
  const std::lock_guard lock(mutex_);
  if (closed_ || !HasRoom(frame.size())) return;
  if (!anyway && said_epoch_ == map_epoch_->load()) return;
  Put(FrameType::kBatch, &frame, 0, false);
}

bool PeerConnection::IsCongested(bool slightly) {
  const std::lock_guard lock(mutex_);
  return !closed_ && IsPathCongested(stream_.fd(), slightly);
}

// An entry that exceeds the whole queue must get through too.
bool PeerConnection::HasRoom(uint64_t bytes) const {
  return !closed_ &&
         (queue_bytes_ == 0 ||
          queue_bytes_ + kQueueOverhead + bytes <= max_queue_bytes_);
}

void PeerConnection::Put(FrameType type, OutgoingFrame* frame,
                         uint64_t messages, bool is_map) {
  said_epoch_ = map_epoch_->load();
  frame->SetHeader(type, said_epoch_);
  const size_t size = frame->size();
  size_t sent = 0;
  if (queue_.empty() && !broken_) {
    OutgoingFrame::Parts parts;
    frame->AddParts(0, &parts);
    const ssize_t n = stream_.Write(parts);
    if (n >= 0) {
      sent = static_cast<size_t>(n);
    } else if (errno != EAGAIN && errno != EINTR) {
      Break();
    }
  }
  said_at_.store(Poller::NowNanos());
  const bool counts = type == FrameType::kBatch;
  if (sent == size) {
    if (counts) CountSent(messages, size);
  } else if (!broken_) {
    // A copy has no spare capacity, which the queue's limit would not count.
    Queue({*frame, messages, counts, is_map}, sent);
    WantWrites(true);
  } else if (counts) {
    link_->dropped_messages += messages;
  }
}

void PeerConnection::Queue(Waiting waiting, size_t sent) {
  if (queue_.empty()) front_sent_ = sent;
  SetQueueBytes(queue_bytes_ + kQueueOverhead + waiting.size());
  queue_.push_back(std::move(waiting));
}

void PeerConnection::Flush() {
  while (!queue_.empty() && !broken_) {
    OutgoingFrame::Parts parts;
    size_t skip = front_sent_;
    for (const Waiting& waiting : queue_) {
      if (parts.size() == OutgoingFrame::kMaxParts) break;
      const absl::string_view prefix = waiting.prefix;
      if (skip < prefix.size()) {
        parts.push_back(
            {const_cast<char*>(prefix.data()) + skip, prefix.size() - skip});
      }
      waiting.frame.AddParts(skip - std::min(skip, prefix.size()), &parts);
      skip = 0;
    }
    const ssize_t n = stream_.Write(parts);
    if (n < 0) {
      if (errno == EINTR) continue;
      if (errno == EAGAIN) break;
      Break();
      return;
    }
    front_sent_ += static_cast<size_t>(n);
    while (!queue_.empty() && front_sent_ >= queue_.front().size()) {
      const Waiting& front = queue_.front();
      front_sent_ -= front.size();
      if (front.counts) CountSent(front.messages, front.size());
      SetQueueBytes(queue_bytes_ - kQueueOverhead - front.size());
      queue_.pop_front();
    }
  }
  WantWrites(!queue_.empty());
}

void PeerConnection::WantWrites(bool want) {
  if (want == want_writes_) return;
  want_writes_ = want;
  owner_->poller()->Change(
      watch_, stream_.fd(),
      want ? uint32_t{EPOLLIN} | uint32_t{EPOLLOUT} : uint32_t{EPOLLIN});
}

void PeerConnection::Break() {
  broken_ = true;
  shutdown(stream_.fd(), SHUT_RDWR);
}

void PeerConnection::DropWaitingMap() {
  if (stream_.HoldsWrite()) return;  // the queue has to stay as it is
  for (size_t i = front_sent_ > 0 ? 1 : 0; i < queue_.size(); ++i) {
    if (!queue_[i].is_map) continue;
    SetQueueBytes(queue_bytes_ - kQueueOverhead - queue_[i].size());
    queue_.erase(queue_.begin() + static_cast<ptrdiff_t>(i));
    return;
  }
}

void PeerConnection::DropQueue() {
  for (const Waiting& waiting : queue_) {
    if (link_ != nullptr) link_->dropped_messages += waiting.messages;
  }
  queue_.clear();
  SetQueueBytes(0);
}

void PeerConnection::SetQueueBytes(uint64_t bytes) {
  // May wrap, and back.
  if (link_ != nullptr) link_->queue_bytes += bytes - queue_bytes_;
  queue_bytes_ = bytes;
}

void PeerConnection::CountSent(uint64_t messages, uint64_t bytes) {
  link_->sent_messages += messages;
  link_->sent_bytes += bytes;
  ++link_->sent_batches;
}

}  // namespace kv739::server

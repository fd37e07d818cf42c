#include "server/frontend/redis/connection.h"

#include <linux/sockios.h>
#include <sys/epoll.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/log/logging.h"
#include "server/net/tls_opening.h"
#include "server/os/local_address.h"
#include "server/redis/workspace/read_budget.h"

namespace kv739::redis {
namespace {

// A connection may always hold this much, so that small commands go on when
// memory is short. Before AUTH it is also the limit of unread replies.
constexpr size_t kAllowanceBytes = 64 << 10;
// A socket that is closed with unread input may lose its last replies.
constexpr absl::Duration kLingerTime = absl::Milliseconds(250);

bool MustRetry() { return errno == EAGAIN || errno == EINTR; }

int PendingErrorOf(int fd) {
  int error = 0;
  socklen_t size = sizeof error;
  getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &size);
  return error;
}

std::string LocalAddressOf(int fd) {
  sockaddr_storage address = {};
  socklen_t size = sizeof address;
  getsockname(fd, reinterpret_cast<sockaddr*>(&address), &size);
  // A socket for both families has an IPv4 address within an IPv6 address.
  return kv::Address{server::NumericHost(address), PortOf(address)}.ToString();
}

}  // namespace

Connection::Connection(Shared* shared, uint64_t id, Socket socket,
                       bool asks_sentinel)
    : shared_(shared),
      id_(id),
      asks_sentinel_(asks_sentinel),
      address_(PeerAddress(socket.fd())),
      stream_(std::move(socket)),
      progress_at_(Now()),
      parser_(shared->options.parser) {}

const server::Access& Connection::access() const {
  return shared_->services->backend->dispatcher().access();
}

absl::Duration Connection::Now() const {
  return shared_->services->backend->MonotonicTime();
}

bool Connection::IsAuthenticated() const {
  if (session_ == nullptr) return access().IsFree(nullptr);
  return session_->client().identity->sender.known.ok();
}

// ---- opening ----

void Connection::Start(Places places) {
  places_ = std::move(places);
  events_ = EPOLLIN;
  watch_ = shared_->poller->Watch(stream_.fd(), events_, shared_from_this());
  if (access().tls() == nullptr) Open();
}

void Connection::Greet() {
  using Step = server::TlsOpening::Step;
  constexpr server::TlsOpening kOpening{.needs_tls =
                                            "this server requires TLS"};
  if (!stream_.has_tls()) progress_at_ = Now();
  switch (kOpening.Advance(access(), &stream_, [this](const absl::Status& why) {
    access().Note(nullptr, address_, "connect", "Redis", why);
  })) {
    case Step::kReads:
      return WaitFor(EPOLLIN);
    case Step::kWrites:
      return WaitFor(EPOLLOUT);
    case Step::kOpen:
      return Open();
    case Step::kPlainText:
      state_ = State::kOpen;
      return Refuse(
          "ERR this server requires TLS: use a rediss:// URL, or redis-cli "
          "--tls");
    case Step::kClose:
      return Close();
  }
}

void Connection::Open() {
  auto identity = std::make_shared<Identity>();
  identity->sender.front_end = server::FrontEnd::kRedis;
  identity->sender.requester = {stream_.principal(), address_};
  shared_->services->backend->dispatcher().Authenticate(&identity->sender);
  ClientState client;
  client.local_address = LocalAddressOf(stream_.fd());
  client.asks_sentinel = asks_sentinel_;
  client.initial_identity = std::move(identity);
  session_ =
      std::make_shared<Session>(shared_->services, std::move(client), this);
  state_ = State::kOpen;
  // Otherwise the first command may be AUTH.
  if (access().tls() == nullptr || stream_.principal() != nullptr)
    ClaimPlaces();
}

void Connection::ClaimPlaces() {
  for (server::SharedPool::Place& place : places_) {
    if (place.Claim(session_->client().identity->sender.requester.caller).ok())
      continue;
    shared_->owner->OnRejected();
    return Refuse(kTooManyClients);
  }
}

// ---- receiving ----

void Connection::OnReady(uint32_t events) {
  if (state_ == State::kNew) Greet();
  if (state_ != State::kOpen && state_ != State::kLeaving) return;
  if ((events & EPOLLERR) != 0) return OnGone(PendingErrorOf(stream_.fd()));
  if ((events & EPOLLRDHUP) != 0 && WatchesForEnd()) EndInput();
  if (MayRead()) {
    Read();
  } else if ((events & EPOLLHUP) != 0) {
    return OnGone(PendingErrorOf(stream_.fd()));
  }
  Wake();
}

// A client need not wait for its replies, so what has arrived still runs.
void Connection::OnGone(int error) {
  NoteEnd(error);
  if (state_ != State::kOpen) return Close();
  shared_->poller->Unwatch(watch_, stream_.fd());
  gone_ = hung_up_ = input_ended_ = true;
  DiscardOutput();
  Wake();
}

void Connection::NoteEnd(int error) { end_error_ = end_error_.value_or(error); }

void Connection::Read() {
  const ssize_t size = stream_.Read(shared_->buffer);
  if (size < 0 && MustRetry()) return;
  if (size <= 0) {
    NoteEnd(size == 0 ? 0 : errno);
    // Some clients end their side after the last command, and still read.
    hung_up_ = input_ended_ = true;
    if (state_ == State::kLeaving) Close();
    return;
  }
  // The client will reconnect with its current certificate.
  if (access().IsStale(stream_.principal())) input_ended_ = true;
  if (input_ended_) return;
  progress_at_ = Now();
  const bool wants_tls =
      !has_read_ && !stream_.has_tls() &&
      shared_->buffer.front() == server::kTlsHandshakeByte[0];
  has_read_ = true;
  if (wants_tls) return Refuse("ERR TLS is off on this server");
  input_.Append({shared_->buffer.data(), static_cast<size_t>(size)});
  CountRequestBytes();
}

bool Connection::MayRead() const {
  if (hung_up_) return false;
  if (input_ended_)
    return true;  // or the client might never get to its replies
  if (sent_away_ || LacksRequestMemory()) return false;
  return input_.empty() || (IsFull() && IsAuthenticated() &&
                            input_.size() < shared_->options.read_ahead_bytes);
}

// Reading would not find the client's end behind the commands that wait.
bool Connection::WatchesForEnd() const {
  return !input_ended_ && session_ != nullptr && session_->is_limited();
}

bool Connection::MayParse() const {
  if (input_.empty() || session_->client().closing) return false;
  if (session_->is_limited() &&
      session_->pending_commands() > Session::kLookahead) {
    return false;
  }
  // What MULTI has queued cannot leave without further commands.
  if (session_->idle()) return true;
  // The limits of the next command depend on the outcome of AUTH.
  return IsAuthenticated() &&
         session_->pending_commands() < shared_->options.pending_commands &&
         session_->pending_bytes() < shared_->options.pending_bytes;
}

void Connection::Parse() {
  parser_.set_authenticated(IsAuthenticated());
  while (MayParse()) {
    const absl::string_view front = input_.Front();
    absl::string_view rest = front;
    std::optional<ParsedCommand> command = parser_.Next(&rest);
    input_.RemoveFront(front.size() - rest.size());
    if (command) session_->Add(*std::move(command));
    if (!parser_.error().empty()) Refuse(parser_.error());
  }
}

void Connection::Wake() {
  if (state_ != State::kOpen || std::exchange(scheduled_, true)) return;
  shared_->owner->Schedule(shared_from_this());
}

void Connection::Advance() {
  if (state_ != State::kOpen || session_ == nullptr) return;
  Parse();
  session_->Advance();
  if (has_read_ && !input_ended_) ClaimPlaces();
  if (sent_away_ && session_->IsSettling()) sent_away_ = false;
  if (sent_away_ &&
      (session_->client().blocked || (input_.empty() && session_->idle()))) {
    input_ended_ = true;
  }
  if (input_ended_) session_->EndInput();
  full_ = IsFull();
  if (session_->client().closing) Refuse("");
  CountRequestBytes();
}

void Connection::CountRequestBytes() {
  const size_t bytes =
      session_ == nullptr
          ? 0
          : input_.size() + parser_.held_bytes() + session_->pending_bytes();
  shared_->request_bytes += bytes - std::exchange(request_bytes_, bytes);
}

bool Connection::LacksRequestMemory() const {
  return request_bytes_ > kAllowanceBytes && shared_->requests_full();
}

// ---- sending ----

void Connection::Add(std::string reply) {
  added_bytes_ += reply.size();
  if (gone_) return;
  shared_->reply_bytes += reply.size();
  output_.Append(std::move(reply));
  shared_->ReportReplies();
}

void Connection::Push(std::string message) {
  const ConnectionOptions& options = shared_->options;
  const size_t unread = output_.size() + message.size();
  constexpr absl::string_view kTooSlow =
      "it does not read its messages in time";
  if (unread > options.unread_message_bytes) Abort(kTooSlow);
  while (abort_reason_.empty() && unread > kAllowanceBytes &&
         shared_->reply_bytes > 2 * options.reply_memory) {
    Connection* slowest = this;
    for (const auto& [id, other] : shared_->subscribers) {
      if (other->output_.size() > slowest->output_.size()) slowest = other;
    }
    slowest->Abort(kTooSlow);
  }
  if (!abort_reason_.empty()) return;
  shared_->subscribers.try_emplace(id_, this);
  Add(std::move(message));
  Wake();
}

void Connection::DiscardOutput() {
  shared_->reply_bytes -= output_.size();
  output_.Clear();
}

void Connection::Abort(absl::string_view why) {
  abort_reason_ = std::string(why);
  DiscardOutput();
  Wake();
}

void Connection::GiveUp(absl::string_view why) {
  NoteEnd(ETIMEDOUT);
  Abort(why);
}

// A reset acknowledges nothing, and a close by this side waits for nothing. So
// after either, the client may have all that was sent. With TLS the kernel has
// more bytes than were written, so this is too low.
uint64_t Connection::AcknowledgedBytes() {
  const bool in_doubt =
      state_ == State::kClosed && end_error_.value_or(ECONNRESET) == ECONNRESET;
  int queued = 0;
  if (stream_.fd() >= 0 &&
      ioctl(stream_.fd(), in_doubt ? SIOCOUTQNSD : SIOCOUTQ, &queued) == 0) {
    acknowledged_bytes_ =
        std::max(acknowledged_bytes_,
                 written_bytes_ - std::min<uint64_t>(written_bytes_, queued));
  }
  return acknowledged_bytes_;
}

void Connection::Shared::ReportReplies() const {
  services->budget->SetRepliesFull(reply_bytes > options.reply_memory / 2);
}

bool Connection::LacksReplyMemory() const {
  return output_.size() > kAllowanceBytes && shared_->replies_full();
}

bool Connection::IsFull() const {
  if (output_.size() <= kAllowanceBytes) return false;
  return output_.size() >= shared_->options.unread_bytes ||
         shared_->replies_full() || !IsAuthenticated();
}

void Connection::Send() {
  scheduled_ = false;
  if (state_ != State::kOpen) return;
  if (!abort_reason_.empty()) return Drop(abort_reason_);
  const bool finished =
      input_ended_ && input_.empty() &&
      (session_ == nullptr || session_->idle() || session_->client().closing);
  if (finished && !last_error_.empty()) {
    Add(EncodeError(std::exchange(last_error_, "")));
  }
  Write();
  if (state_ != State::kOpen) return;
  if (finished && output_.empty()) return Leave();
  // Replies to commands in flight cannot be held back, so they may exceed it.
  if (output_.size() > kAllowanceBytes &&
      shared_->reply_bytes > 2 * shared_->options.reply_memory +
                                 shared_->services->options.max_command_bytes) {
    return Drop("unread replies use too much memory");
  }
  if (MayRead() && stream_.HasMore()) {
    Read();
    Wake();
  }
  const bool was_full = std::exchange(full_, IsFull());
  if ((was_full && !full_) || MayParse()) Wake();
  if (LacksRequestMemory()) shared_->await_request_memory.insert(id_);
  if (LacksReplyMemory()) shared_->await_reply_memory.insert(id_);
  WaitFor((MayRead() ? uint32_t{EPOLLIN} : 0) |
          (WatchesForEnd() ? uint32_t{EPOLLRDHUP} : 0) |
          (output_.empty() ? 0 : uint32_t{EPOLLOUT}));
}

void Connection::Write() {
  if (output_.empty()) return;
  std::array<iovec, 64> parts;
  const ssize_t size = stream_.Write(output_.Front(absl::MakeSpan(parts)));
  if (size < 0) {
    if (!MustRetry()) OnGone(errno);
    return;
  }
  output_.RemoveFront(static_cast<size_t>(size));
  output_.Shrink();
  written_bytes_ += static_cast<size_t>(size);
  shared_->reply_bytes -= static_cast<size_t>(size);
  progress_at_ = Now();
}

void Connection::WaitFor(uint32_t events) {
  if (gone_ || std::exchange(events_, events) == events) return;
  shared_->poller->Change(watch_, stream_.fd(), events);
}

// ---- the end ----

void Connection::CheckTime(absl::Duration now) {
  const absl::Duration waited = now - progress_at_;
  const ConnectionOptions& options = shared_->options;
  switch (state_) {
    case State::kNew:
      // A pool may connect long before its first command.
      if (!stream_.has_tls() && access().mode() != server::TlsMode::kRequire)
        return;
      if (waited > options.handshake_time) Close();
      return;
    case State::kOpen:
      if (!input_ended_ && session_ != nullptr &&
          access().IsWithdrawn(
              session_->client().identity->sender.requester.caller)) {
        EndInput();
      } else if (waited > options.stall_time) {
        OnStall();
      }
      return;
    case State::kLeaving:
    case State::kClosed:
      return;
  }
}

void Connection::OnStall() {
  const bool blocks_others = output_.size() > kAllowanceBytes &&
                             (shared_->replies_full() ||
                              shared_->services->budget->waits_for_replies());
  // In the second case, each side waits for the other to read.
  if (blocks_others || (IsFull() && !hung_up_ && !MayRead())) {
    return Drop("it does not read its replies; use smaller pipelines");
  }
  if (!LacksRequestMemory()) return;
  if (!output_.empty()) return Drop("it does not read its replies");
  if (!session_->idle()) return;  // waits for the cluster
  const std::string error =
      "ERR too many large commands are being received; this one had no effect, "
      "retry later";
  progress_at_ = Now();
  if (!parser_.Skip(error)) Refuse(error);
  CountRequestBytes();
  Wake();
}

void Connection::Drop(absl::string_view why) {
  static server::LogLimit limit(10);
  limit.Log(server::LogLevel::kWarn, server::EventType::kServer,
            "closed the connection of the Redis client at ", address_,
            ", with ", added_bytes_ - written_bytes_, " bytes unread: ", why);
  Close();
}

void Connection::EndInput() {
  input_ended_ = true;
  if (state_ == State::kNew) return Close();
  Wake();
}

void Connection::SendAway() {
  sent_away_ = true;
  Wake();
}

void Connection::Refuse(std::string error) {
  input_.Clear();
  last_error_ = std::move(error);
  EndInput();
}

void Connection::Leave() {
  AcknowledgedBytes();  // the kernel counts the end as a byte
  stream_.EndWrites();
  if (hung_up_) return Close();
  state_ = State::kLeaving;
  WaitFor(EPOLLIN);
  shared_->poller->After(kLingerTime, [weak = weak_from_this()] {
    if (const auto self = weak.lock()) self->Close();
  });
}

void Connection::Close() {
  if (std::exchange(state_, State::kClosed) == State::kClosed) return;
  const std::shared_ptr<Connection> self = shared_from_this();
  if (!gone_) shared_->poller->Unwatch(watch_, stream_.fd());
  if (session_ != nullptr && std::exchange(session_, nullptr)->Detach()) {
    const linger reset = {.l_onoff = 1, .l_linger = 0};
    setsockopt(stream_.fd(), SOL_SOCKET, SO_LINGER, &reset, sizeof reset);
  }
  places_ = {};
  stream_.Close();
  CountRequestBytes();
  DiscardOutput();
  shared_->subscribers.erase(id_);
  shared_->await_request_memory.erase(id_);
  shared_->await_reply_memory.erase(id_);
  shared_->owner->OnClosed(id_);
}

}  // namespace kv739::redis

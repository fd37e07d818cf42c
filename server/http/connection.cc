#include "server/http/connection.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/epoll.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <optional>
#include <string>
#include <utility>

// After <utility>, which it forgets.
#include <boost/beast/core/flat_buffer.hpp>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "absl/time/clock.h"
#include "kv/net/stream.h"
#include "server/http/error.h"
#include "server/http/exceptions.h"
#include "server/http/gzip.h"
#include "server/http/head.h"
#include "server/http/header_rules.h"
#include "server/http/producer.h"
#include "server/http/request_parser.h"
#include "server/net/tls_opening.h"
#include "server/os/local_address.h"

namespace kv739::http {
namespace {

using SteadyClock = std::chrono::steady_clock;
using server::SharedPool;

// How long what a client still sends is taken and thrown away after our last
// word: closed at once, the answer would be lost with it.
constexpr absl::Duration kLeaveTime = absl::Seconds(2);
// A client that was active more recently may have a request on its way.
constexpr absl::Duration kQuietTime = absl::Seconds(1);
constexpr absl::string_view kContinue = "HTTP/1.1 100 Continue\r\n\r\n";
// A shorter answer is one packet as it is.
constexpr size_t kWorthGzip = 1400;
// Compressing a longer one would hold up all other connections.
constexpr size_t kMaxGzip = 2 << 20;
// What is read at a time: most requests at once, and then their bodies.
constexpr size_t kHeadRead = 4 << 10;
constexpr size_t kBodyRead = 64 << 10;

bool MustRetry() { return errno == EAGAIN || errno == EINTR; }

// 503 promises that nothing took effect, which is certain only for a read.
Response NoResponse(bool is_read, absl::string_view code,
                    absl::string_view why) {
  if (is_read) return Error(503, code, why, "retry later");
  return Error(504, "outcome_unknown", why,
               "the write may still take effect, at most once; read the key to "
               "find out");
}

// Charges a response to the budget, or replaces it by an error. A read is
// easier to repeat than a write.
MemoryBudget::Lease Charge(MemoryBudget* budget, bool is_read,
                           Response* response) {
  MemoryBudget::Lease lease;
  const size_t bytes = response->body.size();
  if (bytes > kUncountedBytes &&
      !budget->TryGrow(&lease, bytes,
                       is_read ? MemoryBudget::Priority::kNormal
                               : MemoryBudget::Priority::kHigh)) {
    std::string().swap(response->body);  // an assignment may keep the memory
    *response = NoResponse(is_read, "overloaded",
                           "too many large responses are waiting to be sent");
  }
  return lease;
}

class BeastConnection final
    : public Connection,
      public server::Poller::Watcher,
      public std::enable_shared_from_this<BeastConnection> {
 public:
  BeastConnection(Socket socket, ConnectionParts parts)
      : parts_(std::move(parts)),
        client_(server::RemoteHostOf(socket.fd())),
        stream_(std::move(socket)) {}

  void Start(std::function<void(Connection*)> on_closed) override {
    on_closed_ = std::move(on_closed);
    const int fd = stream_.fd();
    watch_ = parts_.poller->Watch(fd, events_, shared_from_this());
    SharedPool& pool = *parts_.pools->connections;
    while (!pool.has_room() && pool.CloseIdle()) {
    }
    place_ = pool.Add(AsMember(), pool.has_room());
    // The port's own limits bound its descriptors, so there is always room.
    if (const auto& descriptors = parts_.pools->descriptors) {
      descriptor_ =
          descriptors->Add(fd, server::SocketMember(fd, parts_.poller),
                           /*has_room=*/true);
    }
    AwaitRequest();
    OnReady(EPOLLIN);  // the request has often arrived already
  }

  void Close() override {
    if (state_ == State::kClosed) return;
    state_ = State::kClosed;
    parts_.poller->Cancel(&timer_);
    parts_.poller->Unwatch(watch_, stream_.fd());
    place_ = {};
    descriptor_ = {};
    stream_.Close();
    DropRequest();
    DropResponse();
    producer_ = nullptr;
    if (auto on_closed = std::exchange(on_closed_, nullptr)) on_closed(this);
  }

  void Finish() override {
    finishing_ = true;
    if (state_ == State::kIdle || state_ == State::kReceiving) Close();
    Guarded([this] { OnWake(); });
  }

  void SendAway() override {
    sent_away_ = true;
    const bool is_quiet = state_ == State::kIdle && in_state() >= kQuietTime;
    if (is_quiet || (producer_ != nullptr && is_read_)) Finish();
  }

  void OnReady(uint32_t events) override {
    if ((events & (EPOLLERR | EPOLLHUP)) != 0) events |= EPOLLIN | EPOLLOUT;
    if ((events & AwaitedEvents()) == 0) return WaitFor(AwaitedEvents());
    if ((events & EPOLLOUT) != 0) Resume(std::exchange(on_writable_, nullptr));
    if ((events & EPOLLIN) != 0) Resume(std::exchange(on_readable_, nullptr));
  }

 private:
  using Continuation = void (BeastConnection::*)();

  enum class State : uint8_t {
    kIdle,       // between requests
    kReceiving,  // part of a request is there
    kAnswering,  // waits for a handler or a producer
    kSending,
    kLeaving,  // all is said; the client has not ended its side
    kClosed,
  };

  absl::Duration in_state() const {
    return absl::FromChrono(SteadyClock::now() - since_);
  }

  SharedPool::Idleness Idleness() const {
    using Activity = SharedPool::Activity;
    if (state_ == State::kAnswering) {
      return {Activity::kAwaitsServer, in_state()};
    }
    const bool idle = state_ == State::kIdle || state_ == State::kLeaving;
    return {idle ? Activity::kIdle : Activity::kAwaitsClient, in_state()};
  }

  SharedPool::Member AsMember() {
    return {.address = client_,
            .idle = [this] { return Idleness(); },
            .close = [this] { shared_from_this()->Close(); },
            .poller = parts_.poller};
  }

  uint32_t AwaitedEvents() const {
    return (on_readable_ != nullptr ? uint32_t{EPOLLIN} : 0) |
           (on_writable_ != nullptr ? uint32_t{EPOLLOUT} : 0);
  }

  // An event stays in the set until it comes unasked, so a request usually
  // changes nothing. With EPOLLET alone, a broken socket is reported only once.
  void WaitFor(uint32_t events) {
    if (std::exchange(events_, events) == events) return;
    parts_.poller->Change(watch_, stream_.fd(), events != 0 ? events : EPOLLET);
  }

  // Every callback of a connection runs in this.
  void Guarded(absl::FunctionRef<void()> step) {
    if (state_ != State::kClosed && !RunCatching(step)) Close();
    if (state_ != State::kClosed) WaitFor(events_ | AwaitedEvents());
  }

  void Resume(Continuation step) {
    if (step != nullptr) Guarded([&] { (this->*step)(); });
  }

  // After the other connections, unless the state changes before.
  void ResumeSoon(Continuation step) {
    parts_.poller->Post([self = shared_from_this(), step, turn = turn_] {
      if (self->turn_ == turn) self->Resume(step);
    });
  }

  void Enter(State state, absl::Duration at_most) {
    state_ = state;
    since_ = SteadyClock::now();
    ++turn_;
    stall_check_ = SteadyClock::time_point::max();
    SetDeadline(since_ + absl::ToChronoNanoseconds(at_most));
  }

  // The connection holds memory of `budget` and waits for its client.
  void WatchForStall(const MemoryBudget& budget) {
    denials_seen_ = budget.denials();
    stall_check_ = SteadyClock::now() +
                   absl::ToChronoNanoseconds(parts_.limits->stall_time);
    if (stall_check_ < wakes_at_) Wake(stall_check_);
  }

  // Deadlines come four to a request, and hardly any of them passes. So a timer
  // that is too early is left to find out that there is time yet.
  void SetDeadline(SteadyClock::time_point deadline) {
    deadline_ = deadline;
    if (deadline_ < wakes_at_) Wake(deadline_);
  }

  void Wake(SteadyClock::time_point at) {
    wakes_at_ = at;
    parts_.poller->Cancel(&timer_);
    timer_ = parts_.poller->After(absl::FromChrono(at - SteadyClock::now()),
                                  [self = shared_from_this()] {
                                    self->Resume(&BeastConnection::OnTimer);
                                  });
  }

  void OnTimer() {
    wakes_at_ = SteadyClock::time_point::max();
    const SteadyClock::time_point now = SteadyClock::now();
    if (now >= deadline_) return OnLate();
    if (now >= stall_check_) {
      const MemoryBudget& budget = state_ == State::kReceiving
                                       ? *parts_.request_memory
                                       : *parts_.response_memory;
      if (budget.has_waiters() || budget.denials() != denials_seen_) {
        return OnLate();
      }
      WatchForStall(budget);
    }
    Wake(std::min(deadline_, stall_check_));
  }

  void OnLate() {
    switch (state_) {
      case State::kReceiving: {
        if (memory_ticket_ != 0) {
          return Reject(Error(503, "overloaded",
                              "too many large requests are being received",
                              "the request had no effect; retry later"));
        }
        if (opening_) return Close();  // it could not read a response
        return Reject(Error(408, "too_slow", "timed out reading the request",
                            "retry the request"));
      }
      case State::kAnswering: {
        if (producer_ != nullptr) return Produce();
        return Send(NoResponse(is_read_, "no_answer",
                               "timed out waiting for a response"));
      }
      case State::kIdle:
      case State::kSending:
      case State::kLeaving:
      case State::kClosed:
        return Close();
    }
  }

  void AwaitRequest() {
    parser_.emplace(parts_.limits);
    keep_ = false;
    head_only_ = false;
    http_1_0_ = false;
    last_event_id_.clear();
    if (buffer_.size() > 0) {
      // The next one has come with the last. Not here: many may have.
      Enter(State::kReceiving, parts_.limits->head_time);
      return ResumeSoon(&BeastConnection::Parse);
    }
    if (buffer_.capacity() > kHeadRead) buffer_.shrink_to_fit();
    Enter(State::kIdle, parts_.limits->idle_time);
    AwaitMore();
  }

  void AwaitMore() {
    if (stream_.HasMore()) return ResumeSoon(&BeastConnection::Read);
    on_readable_ = &BeastConnection::Read;
  }

  // Before the first request, if the server has TLS.
  void Open() {
    using Step = server::TlsOpening::Step;
    constexpr server::TlsOpening kOpening{.needs_tls =
                                              "this port accepts only HTTPS"};
    const Step step =
        kOpening.Advance(*parts_.access, &stream_,
                         [this](const absl::Status& why) { NoteRefused(why); });
    if (stream_.has_tls()) Receiving();
    switch (step) {
      case Step::kReads:
        return AwaitMore();
      case Step::kWrites:
        on_writable_ = &BeastConnection::Open;
        return;
      case Step::kOpen:
        opening_ = false;
        return Read();
      case Step::kPlainText:
        return Send(
            Error(400, "no_tls", kOpening.needs_tls, "use an https:// URL"));
      case Step::kClose:
        return Close();
    }
  }

  void NoteRefused(const absl::Status& why) const {
    parts_.access->Note(nullptr, client_, "connect", "HTTP", why);
  }

  void Read() {
    if (opening_) return Open();
    const size_t wanted = parser_->has_head() ? kUncountedBytes : kHeadRead;
    const ssize_t size =
        Receive(request_lease_.bytes() > 0 ? kBodyRead : wanted);
    const bool waits = size < 0 && MustRetry();
    // A part of a TLS record begins a request, too.
    if (!waits || stream_.has_tls()) Receiving();
    if (waits) return AwaitMore();
    if (size > 0) return Parse();
    if (size == 0 && parser_->started()) {
      return Reject(Malformed("it is incomplete"));
    }
    Close();  // the client has gone
  }

  // As Stream::Read(), into the buffer.
  ssize_t Receive(size_t at_most) {
    const ssize_t size = stream_.Read(
        {static_cast<char*>(buffer_.prepare(at_most).data()), at_most});
    if (size > 0) buffer_.commit(static_cast<size_t>(size));
    return size;
  }

  void Receiving() {
    if (state_ != State::kIdle) return;
    Enter(State::kReceiving, parts_.limits->head_time);
  }

  // Goes as far as what has come allows.
  void Parse() {
    while (buffer_.size() > 0) {
      const bool had_head = parser_->has_head();
      if (had_head && !ReserveBody()) return;
      RequestParser::Step step = parser_->Parse(
          {static_cast<const char*>(buffer_.data().data()), buffer_.size()});
      buffer_.consume(step.consumed);
      if (step.error) return Reject(*std::move(step.error));
      if (step.needs_more) break;
      if (!had_head && parser_->has_head()) return OnHead();
      if (parser_->done()) return Handle();
    }
    AwaitMore();
  }

  // False: nothing is read until there is memory for the body.
  bool ReserveBody() {
    const size_t bytes = parser_->BytesToReserve();
    if (bytes <= request_lease_.bytes()) return true;
    MemoryBudget& budget = *parts_.request_memory;
    if (budget.TryGrow(&request_lease_, bytes)) {
      WatchForStall(budget);
      return true;
    }
    memory_ticket_ =
        budget.Wait(bytes, [weak = weak_from_this(), worker = parts_.worker,
                            turn = turn_](MemoryBudget::Lease lease) {
          worker->Post([weak, turn, lease = std::move(lease)]() mutable {
            const auto self = weak.lock();
            if (self == nullptr || self->turn_ != turn) return;  // late
            self->Guarded([&] { self->OnMemory(std::move(lease)); });
          });
        });
    return false;
  }

  void OnMemory(MemoryBudget::Lease lease) {
    memory_ticket_ = 0;
    request_lease_ = std::move(lease);
    WatchForStall(*parts_.request_memory);
    Parse();
  }

  void OnHead() {
    // HTTP clients retry on a new connection, with their current certificate.
    if (parts_.access->IsStale(stream_.principal())) return Close();
    request_ = {};
    parser_->ReadHead(&request_);
    head_only_ = parser_->is_head_request();
    http_1_0_ = parser_->http_1_0();
    is_read_ = request_.IsRead();
    last_event_id_ = std::string(ResumedEventId(request_));
    // A body that nobody reads would be taken for the next request.
    keep_ = parser_->keep_alive() && parser_->done();
    Router::Match match = parts_.router->Find(request_.method, request_.path);
    const uint64_t body_bytes = match.options.body_bytes;
    if (auto error = parser_->LimitBody(
            body_bytes != 0 ? body_bytes : parts_.limits->body_bytes)) {
      return Reject(*std::move(error));
    }
    if (match.handler == nullptr) return Send(std::move(match.refusal));
    handler_ = match.handler;
    accepts_gzip_ = AcceptsGzip(request_.Header("accept-encoding"));
    request_.accepts_gzip = accepts_gzip_;
    from_script_ = !request_.Header("x-requested-with").empty();
    request_.client = client_;
    request_.response_memory = parts_.response_memory;
    request_.caller = stream_.principal();
    const absl::string_view authorization = request_.Header("authorization");
    if (!authorization.empty() && !match.options.is_public) {
      absl::StatusOr<server::Caller> caller =
          parts_.access->OfHeader(authorization);
      if (!caller.ok()) {
        NoteRefused(caller.status());
        return Send(Error(401, "denied", caller.status().message(),
                          "ask an operator for a token"));
      }
      if (*caller != nullptr) request_.caller = *std::move(caller);
    }
    caller_ = request_.caller;
    absl::Status room = place_.Claim(caller_);
    if (room.ok()) room = descriptor_.Claim(caller_);
    if (!room.ok()) {
      return Reject(
          Error(503, "too_many_connections", room.message(), "retry later"));
    }
    if (auto error = RejectHeaders(request_, match.options)) {
      return Send(*std::move(error));
    }
    if (parser_->done()) return Handle();
    Enter(State::kReceiving, parts_.limits->request_time);
    if (http_1_0_ ||
        !absl::EqualsIgnoreCase(request_.Header("expect"), "100-continue")) {
      return Parse();
    }
    // Who has just sent a head takes as much.
    const iovec go_on = {const_cast<char*>(kContinue.data()), kContinue.size()};
    if (stream_.Write({&go_on, 1}) != static_cast<ssize_t>(kContinue.size())) {
      return Close();
    }
    Parse();
  }

  void Handle() {
    keep_ = parser_->keep_alive();
    request_.body = parser_->TakeBody();
    parser_.reset();
    Enter(State::kAnswering, parts_.limits->answer_time);
    (*handler_)(std::move(request_), MakeReply());
  }

  // The response is charged at once: many may wait for this thread.
  Reply MakeReply() {
    return [weak = weak_from_this(), worker = parts_.worker,
            budget = parts_.response_memory, is_read = is_read_,
            turn = turn_](Response response) {
      MemoryBudget::Lease lease = Charge(budget.get(), is_read, &response);
      worker->Post([weak, turn, lease = std::move(lease),
                    response = std::move(response)]() mutable {
        const auto self = weak.lock();
        if (self == nullptr || self->turn_ != turn) return;  // late
        self->Guarded(
            [&] { self->OnReply(std::move(response), std::move(lease)); });
      });
    };
  }

  void OnReply(Response response, MemoryBudget::Lease lease) {
    const absl::Status room = SetFollower(response.producer != nullptr);
    if (follower_) return Follow(std::move(response));
    if (!room.ok()) {
      response = Error(503, "overloaded", room.message(), "retry later");
    }
    Send(std::move(response), std::move(lease));
  }

  // Moves the connection to the other pool. Only a new follower needs room.
  absl::Status SetFollower(bool follower) {
    if (follower == follower_) return absl::OkStatus();
    SharedPool& pool =
        follower ? *parts_.pools->followers : *parts_.pools->connections;
    SharedPool::Place place =
        pool.Add(AsMember(), !follower || pool.has_room());
    if (absl::Status room = place.Claim(caller_); !room.ok()) return room;
    place_ = std::move(place);
    follower_ = follower;
    return absl::OkStatus();
  }

  void Follow(Response response) {
    DropRequest();
    producer_ = std::move(response.producer);
    added_headers_ = std::move(response.headers);
    give_up_at_ = SteadyClock::time_point::max();
    producer_->Start([weak = weak_from_this(), worker = parts_.worker] {
      worker->PostLowPriority([weak] {
        if (const auto self = weak.lock()) {
          self->Guarded([&] { self->OnWake(); });
        }
      });
    });
    on_readable_ = &BeastConnection::OnFollowerReadable;
    Produce();
  }

  void OnWake() {
    if (producer_ != nullptr && state_ == State::kAnswering) Produce();
  }

  void Produce() {
    Producer::Step step =
        producer_->Next(finishing_ || SteadyClock::now() >= give_up_at_);
    if (step.response) {
      Headers& headers = step.response->headers;
      headers.insert(headers.end(), added_headers_.begin(),
                     added_headers_.end());
      if (!step.response->streams || head_only_) {
        DropProducer();
        MemoryBudget::Lease lease =
            Charge(parts_.response_memory.get(), is_read_, &*step.response);
        return Send(*std::move(step.response), std::move(lease));
      }
    }
    if (step.response || step.ends || !step.chunk.empty()) {
      return SendChunk(std::move(step));
    }
    Enter(State::kAnswering, step.wait);
    SetDeadline(std::min(deadline_, give_up_at_));
  }

  void DropProducer() {
    producer_ = nullptr;
    streaming_ = false;
    on_readable_ = nullptr;
  }

  bool ChargeChunk(absl::string_view chunk, MemoryBudget::Lease* lease) {
    if (chunk.size() <= kUncountedBytes) return true;
    WatchForStall(*parts_.response_memory);
    return parts_.response_memory->TryGrow(lease, chunk.size(),
                                           MemoryBudget::Priority::kHigh);
  }

  absl::string_view shared_bytes() const {
    return shared_ == nullptr ? absl::string_view() : shared_->bytes;
  }

  void SendChunk(Producer::Step step) {
    Enter(State::kSending, parts_.limits->send_time);
    if (!ChargeChunk(step.chunk, &response_lease_)) return Close();
    shared_ = std::move(step.shared);
    if (shared_ != nullptr) {
      shared_lease_ = shared_->lease.lock();
      if (shared_lease_ == nullptr) {
        shared_->lease = shared_lease_ =
            std::make_shared<MemoryBudget::Lease>();
      }
      if (!ChargeChunk(shared_->bytes, shared_lease_.get())) return Close();
    }
    head_.clear();
    if (step.response) {
      if (parts_.on_response) parts_.on_response(step.response->status);
      streaming_ = true;
      // Otherwise the kernel queues megabytes for a client that does not read.
      constexpr int kMaxUnsentBytes = 128 << 10;
      setsockopt(stream_.fd(), IPPROTO_TCP, TCP_NOTSENT_LOWAT, &kMaxUnsentBytes,
                 sizeof kMaxUnsentBytes);
      keep_ = false;
      head_ = HeadOf(*step.response, {.http_1_0 = http_1_0_});
    }
    body_ = std::move(step.chunk);
    if (!http_1_0_ && !body_.empty()) {
      absl::StrAppend(&head_, absl::Hex(body_.size() + shared_bytes().size()),
                      "\r\n");
      tail_ = "\r\n";
    }
    if (!http_1_0_ && step.ends) tail_ += "0\r\n\r\n";
    if (step.ends) DropProducer();
    sent_ = 0;
    SendRest();
  }

  // Only a read tells that the client of a quiet producer has gone.
  void OnFollowerReadable() {
    if (buffer_.size() >= kHeadRead) return;  // of the next request
    const ssize_t size = Receive(kHeadRead);
    if (size > 0 || (size < 0 && MustRetry())) {
      on_readable_ = &BeastConnection::OnFollowerReadable;
      return;
    }
    if (size < 0 || streaming_) return Close();
    // Some clients end their side after the request, and still read.
    give_up_at_ = SteadyClock::now() +
                  absl::ToChronoNanoseconds(parts_.limits->answer_time);
    producer_->OnHangUp();
    OnWake();
  }

  // Sends the last response of this connection.
  void Reject(Response response) {
    keep_ = false;
    Send(std::move(response));
  }

  // Whether the client's certificate will be good for another request.
  bool CertificateOutlastsIdleTime() const {
    const server::Caller& client = stream_.principal();
    return client == nullptr ||
           (absl::FromUnixSeconds(client->expires_unix) - absl::Now() >
                parts_.limits->idle_time + parts_.limits->request_time &&
            parts_.access->tls()->CheckNotRevoked(*client).ok());
  }

  void DropRequest() {
    parser_.reset();
    if (memory_ticket_ != 0) {
      parts_.request_memory->Cancel(std::exchange(memory_ticket_, 0));
    }
    request_lease_ = {};
  }

  void Send(Response response, MemoryBudget::Lease lease = {}) {
    if (parts_.on_response) parts_.on_response(response.status);
    Enter(State::kSending, parts_.limits->send_time);
    on_readable_ = nullptr;
    DropRequest();
    response_lease_ = std::move(lease);
    if (response_lease_.bytes() > 0) WatchForStall(*parts_.response_memory);
    if (finishing_ || sent_away_ || *parts_.draining ||
        !CertificateOutlastsIdleTime())
      keep_ = false;
    if (from_script_) RemovePasswordPrompt(&response);
    AskToReconnect(last_event_id_, &response);
    Compress(&response);
    head_ = HeadOf(response, {.http_1_0 = http_1_0_, .keep = keep_});
    if (!head_only_) body_ = std::move(response.body);
    sent_ = 0;
    SendRest();
  }

  // Most answers fit into the socket as they are.
  void SendRest() {
    std::array<iovec, 4> parts;
    size_t count = 0;
    size_t total = 0;
    for (const absl::string_view part : std::array<absl::string_view, 4>{
             head_, body_, shared_bytes(), tail_}) {
      const absl::string_view rest =
          absl::ClippedSubstr(part, sent_ - std::min(sent_, total));
      total += part.size();
      if (rest.empty()) continue;
      parts[count++] = {const_cast<char*>(rest.data()), rest.size()};
    }
    const ssize_t n = count == 0 ? 0 : stream_.Write({parts.data(), count});
    if (n < 0 && !MustRetry()) return Close();
    if (n > 0) sent_ += static_cast<size_t>(n);
    if (sent_ == total) return OnSent();
    on_writable_ = &BeastConnection::SendRest;
  }

  void Compress(Response* response) const {
    if (!response->compressible || !response->content_encoding.empty()) return;
    response->headers.emplace_back("Vary", "Accept-Encoding");
    const size_t size = response->body.size();
    if (!accepts_gzip_ || size < kWorthGzip || size > kMaxGzip) return;
    std::string zipped = Gzip(response->body);
    if (zipped.empty() || zipped.size() >= size) return;
    response->body = std::move(zipped);
    response->content_encoding = "gzip";
  }

  void DropResponse() {
    std::string().swap(body_);  // an assignment would keep the memory
    shared_ = nullptr;
    tail_.clear();
    response_lease_ = {};
    shared_lease_ = nullptr;
  }

  void OnSent() {
    DropResponse();
    if (producer_ != nullptr) {
      Enter(State::kAnswering, parts_.limits->answer_time);
      return ResumeSoon(&BeastConnection::OnWake);
    }
    if (keep_ && !finishing_) return AwaitRequest();
    stream_.EndWrites();
    Enter(State::kLeaving, kLeaveTime);
    Drain();
  }

  void Drain() {
    std::array<char, 16 << 10> scrap;
    const ssize_t size = recv(stream_.fd(), scrap.data(), scrap.size(), 0);
    if (size == 0 || (size < 0 && !MustRetry())) return Close();
    on_readable_ = &BeastConnection::Drain;
  }

  const ConnectionParts parts_;
  const std::string client_;
  Stream stream_;
  SharedPool::Place place_;  // among the connections, or the followers
  SharedPool::Place descriptor_;
  server::Caller caller_;  // of the latest request
  server::Poller::WatchId watch_ = 0;
  uint32_t events_ = EPOLLIN;           // that the poller reports
  Continuation on_readable_ = nullptr;  // each of these is called once
  Continuation on_writable_ = nullptr;
  bool opening_ = parts_.access->tls() != nullptr;
  server::Poller::TimerId timer_;
  SteadyClock::time_point wakes_at_ = SteadyClock::time_point::max();
  std::function<void(Connection*)> on_closed_;

  State state_ = State::kIdle;
  SteadyClock::time_point since_ = SteadyClock::now();
  SteadyClock::time_point deadline_;  // of this state
  uint64_t turn_ = 0;                 // one for each state entered

  boost::beast::flat_buffer buffer_;
  std::optional<RequestParser> parser_;  // until the request is complete
  Request request_;
  const Handler* handler_ = nullptr;
  bool head_only_ = false;
  bool http_1_0_ = false;
  bool is_read_ = false;
  bool accepts_gzip_ = false;
  bool from_script_ = false;
  std::string last_event_id_;
  bool keep_ = false;       // the connection, for another request
  bool finishing_ = false;  // the server takes no more
  bool sent_away_ = false;  // the next response is the last
  std::string head_;        // of the answer
  std::string body_;
  std::shared_ptr<SharedChunk> shared_;
  std::string tail_;
  size_t sent_ = 0;  // of these four

  bool follower_ = false;
  std::shared_ptr<Producer> producer_;
  Headers added_headers_;   // for the producer's response
  bool streaming_ = false;  // its head has been sent
  SteadyClock::time_point give_up_at_;

  MemoryBudget::Lease request_lease_;  // until the handler has replied
  MemoryBudget::Lease response_lease_;
  std::shared_ptr<MemoryBudget::Lease> shared_lease_;
  MemoryBudget::Ticket memory_ticket_ = 0;  // not 0: waits for request_lease_
  SteadyClock::time_point stall_check_ = SteadyClock::time_point::max();
  uint64_t denials_seen_ = 0;
};

}  // namespace

Pools::Pools(const Limits& limits, const server::Access* access)
    : connections(std::make_shared<SharedPool>(
          SharedPool::Options{.access = access,
                              .members = "busy HTTP connections",
                              .remedy = "use another server",
                              .capacity = limits.connections})),
      followers(std::make_shared<SharedPool>(
          SharedPool::Options{.access = access,
                              .members = "HTTP long polls and streams",
                              .remedy = "use another server",
                              .capacity = limits.followers})) {}

std::shared_ptr<Connection> Connection::Make(Socket socket,
                                             ConnectionParts parts) {
  return std::make_shared<BeastConnection>(std::move(socket), std::move(parts));
}

}  // namespace kv739::http

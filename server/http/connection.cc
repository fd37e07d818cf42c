#include "server/http/connection.h"

#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <optional>
#include <string>
#include <utility>

// After <utility>, which it forgets.
#include <boost/asio/generic/stream_protocol.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/beast/core/flat_buffer.hpp>
#include <boost/beast/http.hpp>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "kv/net/stream.h"
#include "server/base/local_address.h"
#include "server/http/error.h"
#include "server/http/gzip.h"
#include "server/http/head.h"

namespace kv739::http {
namespace {

namespace asio = boost::asio;
namespace wire = boost::beast::http;
using ErrorCode = boost::system::error_code;
using SteadyClock = std::chrono::steady_clock;

// How long what a client still sends is taken and thrown away after our last
// word: closed at once, the answer would be lost with it.
constexpr absl::Duration kLeaveTime = absl::Seconds(2);
// A read that is given up may be between two steps: then again.
constexpr absl::Duration kCancelAgain = absl::Milliseconds(50);
constexpr absl::string_view kContinue = "HTTP/1.1 100 Continue\r\n\r\n";
// The type of the first record of TLS.
constexpr char kHandshake = 0x16;
// A shorter answer is one packet as it is.
constexpr size_t kWorthGzip = 1400;
// What is read at a time: most requests at once, and then their bodies.
constexpr size_t kHeadRead = 4 << 10;
constexpr size_t kBodyRead = 64 << 10;

absl::string_view View(boost::beast::string_view text) {
  return {text.data(), text.size()};
}

// Path and query of a target, which may be a whole URL.
std::pair<absl::string_view, absl::string_view> SplitTarget(
    absl::string_view target) {
  if (absl::StartsWithIgnoreCase(target, "http://")) {
    const size_t path = target.find('/', 7);
    target = path == absl::string_view::npos ? "/" : target.substr(path);
  }
  const size_t mark = target.find('?');
  if (mark == absl::string_view::npos) return {target, {}};
  return {target.substr(0, mark), target.substr(mark + 1)};
}

class BeastConnection final
    : public Connection,
      public std::enable_shared_from_this<BeastConnection> {
 public:
  BeastConnection(int fd, ConnectionParts parts)
      : parts_(std::move(parts)),
        client_(server::RemoteHostOf(fd)),
        local_(server::LocalHostOf(fd)),
        socket_(*parts_.context),
        stream_(Socket(fd)),
        timer_(*parts_.context) {
    sockaddr_storage address = {};
    socklen_t size = sizeof address;
    getsockname(fd, reinterpret_cast<sockaddr*>(&address), &size);
    ErrorCode error;
    socket_.assign(asio::generic::stream_protocol(address.ss_family, 0), fd,
                   error);
    if (error) ::close(fd);  // the first read says so
    socket_.non_blocking(true, error);
  }

  ~BeastConnection() override { stream_.Release(); }

  void Start(std::function<void(Connection*)> on_closed) override {
    on_closed_ = std::move(on_closed);
    AwaitRequest();
  }

  void Refuse(Response response,
              std::function<void(Connection*)> on_closed) override {
    on_closed_ = std::move(on_closed);
    keep_ = false;
    Send(std::move(response));
  }

  void Close() override {
    if (state_ == State::kClosed) return;
    state_ = State::kClosed;
    timer_.cancel();
    ErrorCode ignored;
    socket_.close(ignored);
    if (auto on_closed = std::exchange(on_closed_, nullptr)) on_closed(this);
  }

  void Finish() override {
    finishing_ = true;
    if (state_ == State::kIdle || state_ == State::kReceiving) Close();
  }

  State state() const override { return state_; }
  absl::Duration in_state() const override {
    return absl::FromChrono(SteadyClock::now() - since_);
  }

 private:
  void Enter(State state, absl::Duration at_most) {
    state_ = state;
    since_ = SteadyClock::now();
    late_ = false;
    ++turn_;
    SetDeadline(since_ + absl::ToChronoNanoseconds(at_most));
  }

  // Deadlines come four to a request, and hardly any of them passes. So a timer
  // that is too early is left to find out that there is time yet.
  void SetDeadline(SteadyClock::time_point deadline) {
    deadline_ = deadline;
    if (deadline_ < wakes_at_) Wake(deadline_);
  }

  void Wake(SteadyClock::time_point at) {
    wakes_at_ = at;
    timer_.expires_at(at);
    timer_.async_wait([weak = weak_from_this()](const ErrorCode& error) {
      const auto self = weak.lock();
      if (error || self == nullptr || self->state_ == State::kClosed) return;
      self->wakes_at_ = SteadyClock::time_point::max();
      if (SteadyClock::now() < self->deadline_) {
        return self->Wake(self->deadline_);
      }
      self->OnLate();
    });
  }

  void OnLate() {
    switch (state_) {
      case State::kReceiving: {
        late_ = true;
        ErrorCode ignored;
        socket_.cancel(ignored);  // the read ends, see Fail()
        return SetDeadline(SteadyClock::now() +
                           absl::ToChronoNanoseconds(kCancelAgain));
      }
      case State::kAnswering: {
        return Send(Error(503, "no_answer", "there was no answer in time",
                          "ask again later; a write may have been done"));
      }
      case State::kIdle:
      case State::kSending:
      case State::kLeaving:
      case State::kClosed:
        return Close();
    }
  }

  void AwaitRequest() {
    parser_.emplace();
    parser_->header_limit(parts_.limits->head_bytes);
    parser_->body_limit(parts_.limits->body_bytes);
    keep_ = false;
    head_only_ = false;
    if (buffer_.size() > 0) {
      // The next one has come with the last. Not here: many may have.
      Enter(State::kReceiving, parts_.limits->head_time);
      return asio::post(*parts_.context,
                        [self = shared_from_this()] { self->Parse(); });
    }
    if (buffer_.capacity() > kHeadRead) buffer_.shrink_to_fit();
    Enter(State::kIdle, parts_.limits->idle_time);
    AwaitMore();
  }

  void AwaitMore() {
    if (parts_.access->tls() == nullptr) {
      // One call of the kernel less than to wait first.
      return socket_.async_read_some(
          Room(),
          [self = shared_from_this()](const ErrorCode& error, size_t size) {
            if (self->state_ == State::kClosed) return;
            self->Receiving();
            self->OnRead(error, size);
          });
    }
    if (stream_.HasMore()) {
      return asio::post(*parts_.context,
                        [self = shared_from_this()] { self->Read(); });
    }
    socket_.async_wait(asio::socket_base::wait_read,
                       [self = shared_from_this()](const ErrorCode& error) {
                         if (error) return self->Fail(error);
                         self->Read();
                       });
  }

  // Looks for TLS before the first request, and does its handshake. False while
  // no request can be read.
  bool Secure() {
    if (std::exchange(new_, false)) {
      char first = 0;
      const auto& tls = parts_.access->tls();
      const ssize_t peeked = stream_.Peek({&first, 1});
      if (peeked == 0) {  // a probe of the port, which is no refusal
        Close();
        return false;
      }
      const bool shakes = peeked == 1 && first == kHandshake;
      if (shakes && tls != nullptr) {
        stream_.BeginTls(*tls, /*as_server=*/true);
        in_handshake_ = true;
      } else if (parts_.access->mode() == server::TlsMode::kRequire) {
        constexpr char kOnly[] = "this port speaks nothing but HTTPS";
        NoteRefused(absl::UnauthenticatedError(kOnly));
        Send(Error(400, "no_tls", kOnly, "begin the address with https://"));
        return false;
      }
    }
    if (!in_handshake_) return true;
    switch (stream_.Shake()) {
      case Stream::Handshake::kDone:
        in_handshake_ = false;
        return true;
      case Stream::Handshake::kReads:
        AwaitMore();
        return false;
      case Stream::Handshake::kWrites:
        socket_.async_wait(asio::socket_base::wait_write,
                           [self = shared_from_this()](const ErrorCode& error) {
                             if (error) return self->Fail(error);
                             self->Read();
                           });
        return false;
      case Stream::Handshake::kFailed:
        if (absl::IsUnauthenticated(stream_.status())) {
          NoteRefused(stream_.status());
        }
        Close();
        return false;
    }
    return false;
  }

  void NoteRefused(const absl::Status& why) const {
    parts_.access->Note(nullptr, client_, "connect", "HTTP", why);
  }

  void Read() {
    if (state_ == State::kClosed) return;
    Receiving();
    if ((new_ || in_handshake_) && !Secure()) return;
    const auto room = Room();
    ErrorCode error;
    const ssize_t size =
        stream_.Read({static_cast<char*>(room.data()), room.size()});
    if (size == 0) error = asio::error::eof;
    if (size < 0) error.assign(errno, boost::system::system_category());
    if (error == asio::error::would_block) return AwaitMore();
    OnRead(error, size > 0 ? static_cast<size_t>(size) : 0);
  }

  // For the next bytes.
  asio::mutable_buffer Room() {
    return buffer_.prepare(parser_->is_header_done() ? kBodyRead : kHeadRead);
  }

  void Receiving() {
    if (state_ != State::kIdle) return;
    Enter(State::kReceiving, parts_.limits->head_time);
  }

  void OnRead(ErrorCode error, size_t size) {
    buffer_.commit(size);
    if (error == asio::error::eof) {
      error = wire::error::end_of_stream;
      if (parser_->got_some()) parser_->put_eof(error);
    }
    if (error) return Fail(error);
    Parse();
  }

  // Goes as far as what has come allows.
  void Parse() {
    if (state_ == State::kClosed) return;
    while (buffer_.size() > 0) {
      const bool had_head = parser_->is_header_done();
      ErrorCode error;
      buffer_.consume(parser_->put(buffer_.data(), error));
      if (error == wire::error::need_more) break;
      if (error) return Fail(error);
      if (!had_head && parser_->is_header_done()) return OnHead();
      if (parser_->is_done()) return OnBody();
    }
    AwaitMore();
  }

  void OnHead() {
    const auto& head = parser_->get();
    const auto [path, query] = SplitTarget(View(head.target()));
    head_only_ = head.method() == wire::verb::head;
    // A body that nobody reads would be taken for the next request.
    keep_ = head.keep_alive() && parser_->is_done();
    Router::Match match = parts_.router->Find(View(head.method_string()), path);
    if (match.handler == nullptr) return Send(std::move(match.refusal));
    handler_ = match.handler;
    request_ = {};
    request_.method = head_only_ ? "GET" : std::string(head.method_string());
    request_.path = std::string(path);
    request_.query = std::string(query);
    accepts_gzip_ = AcceptsGzip(View(head[wire::field::accept_encoding]));
    request_.accepts_gzip = accepts_gzip_;
    request_.client = client_;
    request_.local = local_;
    request_.caller = stream_.principal();
    const absl::string_view authorization =
        View(head[wire::field::authorization]);
    if (!authorization.empty()) {
      absl::StatusOr<server::Caller> caller =
          parts_.access->OfHeader(authorization);
      if (!caller.ok()) {
        NoteRefused(caller.status());
        return Send(Error(401, "denied", caller.status().message(),
                          "ask an operator for a token"));
      }
      if (*caller != nullptr) request_.caller = *std::move(caller);
    }
    for (const auto& field : head) {
      request_.headers.emplace_back(
          absl::AsciiStrToLower(View(field.name_string())),
          std::string(View(field.value())));
    }
    if (parser_->is_done()) return Handle();
    Enter(State::kReceiving, parts_.limits->request_time);
    if (!absl::EqualsIgnoreCase(View(head[wire::field::expect]),
                                "100-continue")) {
      return Parse();
    }
    // Who has just sent a head takes as much.
    const iovec go_on = {const_cast<char*>(kContinue.data()), kContinue.size()};
    if (stream_.Write({&go_on, 1}) != static_cast<ssize_t>(kContinue.size())) {
      return Close();
    }
    Parse();
  }

  void OnBody() {
    keep_ = parser_->get().keep_alive();
    Handle();
  }

  void Handle() {
    request_.body = std::move(parser_->get().body());
    Enter(State::kAnswering, parts_.limits->answer_time);
    (*handler_)(
        std::move(request_), [weak = weak_from_this(), worker = parts_.worker,
                              turn = turn_](Response response) {
          worker->Post([weak, turn, response = std::move(response)]() mutable {
            const auto self = weak.lock();
            if (self == nullptr || self->turn_ != turn) return;  // late
            self->Send(std::move(response));
          });
        });
  }

  // A request could not be read to its end.
  void Fail(const ErrorCode& error) {
    if (state_ == State::kClosed) return;
    if (in_handshake_) return Close();  // he could not read an answer
    Response response;
    if (late_) {
      response = Error(408, "too_slow", "the request took too long to come",
                       "ask again");
    } else if (error == wire::error::header_limit) {
      response = Error(431, "head_too_long",
                       absl::StrCat("request line and headers are longer than ",
                                    parts_.limits->head_bytes, " bytes"),
                       "send fewer headers or a shorter path");
    } else if (error == wire::error::body_limit) {
      response = Error(413, "body_too_long",
                       absl::StrCat("the body is longer than ",
                                    parts_.limits->body_bytes, " bytes"),
                       "send it in several parts");
    } else if (error != wire::error::end_of_stream &&
               error.category() ==
                   make_error_code(wire::error::end_of_stream).category()) {
      response = Error(400, "no_request",
                       absl::StrCat("not a request: ", error.message()),
                       "speak HTTP/1.1");
    } else {
      return Close();  // the client has gone
    }
    keep_ = false;
    Send(std::move(response));
  }

  void Send(Response response) {
    Enter(State::kSending, parts_.limits->send_time);
    if (finishing_) keep_ = false;
    Compress(&response);
    const bool old =
        parser_ && parser_->is_header_done() && parser_->get().version() < 11;
    head_ = HeadOf(response, {.http_1_0 = old, .keep = keep_});
    body_ = head_only_ ? std::string() : std::move(response.body);
    sent_ = 0;
    SendRest();
  }

  // Most answers fit into the socket as they are.
  void SendRest() {
    if (state_ == State::kClosed) return;
    const size_t of_head = std::min(sent_, head_.size());
    const size_t of_body = sent_ - of_head;
    const std::array<iovec, 2> parts = {
        iovec{head_.data() + of_head, head_.size() - of_head},
        iovec{body_.data() + of_body, body_.size() - of_body}};
    const ssize_t n = stream_.Write(parts);
    if (n < 0 && errno != EAGAIN && errno != EINTR) {
      return OnSent({errno, boost::system::system_category()});
    }
    if (n > 0) sent_ += static_cast<size_t>(n);
    if (sent_ == head_.size() + body_.size()) return OnSent({});
    socket_.async_wait(asio::socket_base::wait_write,
                       [self = shared_from_this()](const ErrorCode& error) {
                         if (error) return self->OnSent(error);
                         self->SendRest();
                       });
  }

  void Compress(Response* response) const {
    if (!response->compressible || !response->content_encoding.empty()) return;
    response->headers.emplace_back("Vary", "Accept-Encoding");
    if (!accepts_gzip_ || response->body.size() < kWorthGzip) return;
    std::string zipped = Gzip(response->body);
    if (zipped.empty() || zipped.size() >= response->body.size()) return;
    response->body = std::move(zipped);
    response->content_encoding = "gzip";
  }

  void OnSent(const ErrorCode& error) {
    if (state_ == State::kClosed) return;
    body_ = {};
    if (error) return Close();
    if (keep_ && !finishing_) return AwaitRequest();
    stream_.EndWrites();
    Enter(State::kLeaving, kLeaveTime);
    Drain();
  }

  void Drain() {
    socket_.async_read_some(
        asio::buffer(scrap_),
        [self = shared_from_this()](const ErrorCode& error, size_t) {
          if (error) return self->Close();
          self->Drain();
        });
  }

  const ConnectionParts parts_;
  const std::string client_;
  const std::string local_;
  asio::generic::stream_protocol::socket socket_;
  Stream stream_;  // over the socket, which asio closes
  bool new_ = true;
  bool in_handshake_ = false;
  asio::steady_timer timer_;
  SteadyClock::time_point wakes_at_ = SteadyClock::time_point::max();
  std::function<void(Connection*)> on_closed_;

  State state_ = State::kIdle;
  SteadyClock::time_point since_ = SteadyClock::now();
  SteadyClock::time_point deadline_;  // of this state
  uint64_t turn_ = 0;                 // one for each state entered
  bool late_ = false;  // the deadline has ended the read under way

  boost::beast::flat_buffer buffer_;
  std::optional<wire::request_parser<wire::string_body>> parser_;
  Request request_;
  const Handler* handler_ = nullptr;
  bool head_only_ = false;
  bool accepts_gzip_ = false;
  bool keep_ = false;       // the connection, for another request
  bool finishing_ = false;  // the server takes no more
  std::string head_;        // of the answer
  std::string body_;
  size_t sent_ = 0;  // of both
  std::array<char, 4096> scrap_;
};

}  // namespace

std::shared_ptr<Connection> Connection::Make(int fd, ConnectionParts parts) {
  return std::make_shared<BeastConnection>(fd, std::move(parts));
}

}  // namespace kv739::http

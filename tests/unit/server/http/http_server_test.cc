// The HTTP server as clients meet it, good ones and others, over real sockets.
#include <arpa/inet.h>
#include <fcntl.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <netinet/in.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>
#include <zlib.h>

#include <algorithm>
#include <mutex>
#include <stdexcept>
#include <thread>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/synchronization/notification.h"
#include "server/http/gzip.h"
#include "server/http/producer.h"
#include "server/http/server.h"
#include "tests/support/security/certificates.h"

namespace kv739::http {
namespace {

using ::testing::AllOf;
using ::testing::ContainsRegex;
using ::testing::EndsWith;
using ::testing::HasSubstr;
using ::testing::Not;
using ::testing::StartsWith;

constexpr int kPatienceS = 30;

sockaddr_in6 Loopback6(uint16_t port) {
  sockaddr_in6 address = {};
  address.sin6_family = AF_INET6;
  address.sin6_port = htons(port);
  address.sin6_addr = in6addr_loopback;
  return address;
}
sockaddr_in Loopback4(uint16_t port) {
  sockaddr_in address = {};
  address.sin_family = AF_INET;
  address.sin_port = htons(port);
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  return address;
}

// Whether a socket of ours gets the address, so that nobody listens there.
template <typename Address>
bool IsFree(const Address& address) {
  const int fd = socket(reinterpret_cast<const sockaddr*>(&address)->sa_family,
                        SOCK_STREAM, 0);
  const bool bound = bind(fd, reinterpret_cast<const sockaddr*>(&address),
                          sizeof address) == 0;
  if (fd >= 0) close(fd);
  return bound;
}

class Client {
 public:
  explicit Client(int family = AF_INET)
      : family_(family), fd_(socket(family, SOCK_STREAM | SOCK_CLOEXEC, 0)) {
    const timeval patience = {kPatienceS, 0};
    setsockopt(fd_, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof patience);
  }
  Client(Client&& other) noexcept
      : family_(other.family_), fd_(std::exchange(other.fd_, -1)) {}
  ~Client() {
    if (fd_ >= 0) close(fd_);
  }

  bool Connect(uint16_t port) const {
    if (family_ == AF_INET6) {
      const sockaddr_in6 to = Loopback6(port);
      return connect(fd_, reinterpret_cast<const sockaddr*>(&to), sizeof to) ==
             0;
    }
    const sockaddr_in to = Loopback4(port);
    return connect(fd_, reinterpret_cast<const sockaddr*>(&to), sizeof to) == 0;
  }
  // False when the other side has hung up.
  bool Send(absl::string_view bytes) const {
    while (!bytes.empty()) {
      const ssize_t n = send(fd_, bytes.data(), bytes.size(), MSG_NOSIGNAL);
      if (n <= 0) return false;
      bytes.remove_prefix(static_cast<size_t>(n));
    }
    return true;
  }
  void EndSending() const { shutdown(fd_, SHUT_WR); }

  // One answer, by its length; what there is when the connection ends.
  std::string Answer(bool has_body = true) {
    for (;;) {
      const size_t head = read_.find("\r\n\r\n");
      if (head != std::string::npos) {
        const size_t size = head + 4 + (has_body ? Length(head) : 0);
        if (read_.size() >= size) {
          std::string answer = read_.substr(0, size);
          read_.erase(0, size);
          return answer;
        }
      }
      if (!Read()) return std::exchange(read_, {});
    }
  }
  std::string Rest() {
    while (Read()) {
    }
    return std::exchange(read_, {});
  }

 private:
  bool Read() {
    char buffer[16384];
    const ssize_t n = recv(fd_, buffer, sizeof buffer, 0);
    EXPECT_FALSE(n < 0 && errno == EAGAIN) << "nothing came";
    if (n <= 0) return false;
    read_.append(buffer, static_cast<size_t>(n));
    return true;
  }
  size_t Length(size_t head) const {
    const size_t at = read_.find("Content-Length: ");
    size_t length = 0;
    if (at >= head) return 0;
    const size_t end = read_.find('\r', at);
    EXPECT_TRUE(absl::SimpleAtoi(read_.substr(at + 16, end - at - 16), &length))
        << read_;
    return length;
  }

  const int family_;
  int fd_;
  std::string read_;
};

// Streams `chunk` as fast as it is sent; an empty one makes a quiet stream.
class RepeatingProducer : public Producer {
 public:
  RepeatingProducer(std::string chunk, absl::Notification* gone)
      : chunk_(std::move(chunk)), gone_(gone) {}
  ~RepeatingProducer() override {
    if (!gone_->HasBeenNotified()) gone_->Notify();
  }

  void Start(std::function<void()> /*wake*/) override {}
  Step Next(bool last) override {
    Step step{
        .chunk = last ? "bye" : chunk_, .ends = last, .wait = absl::Hours(1)};
    if (!std::exchange(begun_, true)) step.response = Response{.streams = true};
    return step;
  }

 private:
  const std::string chunk_;
  absl::Notification* const gone_;
  bool begun_ = false;
};

// Streams one chunk.
class SharingProducer : public Producer {
 public:
  explicit SharingProducer(std::shared_ptr<SharedChunk> shared)
      : shared_(std::move(shared)) {}

  void Start(std::function<void()> /*wake*/) override {}
  Step Next(bool /*last*/) override {
    return {.response = Response{.streams = true},
            .chunk = ">",
            .shared = shared_,
            .ends = true};
  }

 private:
  const std::shared_ptr<SharedChunk> shared_;
};

// Says at GET /hello what was asked, echoes POST /echo, and keeps the replies
// of GET /later.
class HttpServerTest : public ::testing::Test {
 protected:
  void Start(const std::string& host = "127.0.0.1") {
    server_ = std::make_unique<Server>(limits_, access_);
    server_->Route("GET", "/hello", [](const Request& request, Reply reply) {
      Response response;
      response.body = absl::StrCat("hello ", request.query);
      reply(std::move(response));
    });
    server_->Route("POST", "/echo", [](Request request, Reply reply) {
      Response response;
      response.body = std::move(request.body);
      reply(std::move(response));
    });
    for (const char* method : {"GET", "POST"}) {
      server_->Route(method, "/later", [this](const Request&, Reply reply) {
        const std::lock_guard lock(mutex_);
        later_.push_back(std::move(reply));
        if (later_.size() == awaited_) all_here_.Notify();
      });
    }
    server_->Route("GET", "/stream", [this](Request request, Reply reply) {
      reply({.producer = std::make_shared<RepeatingProducer>(
                 std::move(request.query), &stream_gone_)});
    });
    server_->Route(
        "GET", "/shared",
        [shared = std::make_shared<SharedChunk>()](const Request&,
                                                   Reply reply) {
          shared->bytes.resize(0x800000, 's');
          reply({.producer = std::make_shared<SharingProducer>(shared)});
        });
    server_->Route("GET", "/throw", [](const Request&, Reply) {
      throw std::length_error("too long");
    });
    server_->Route("GET", "/public",
                   [](const Request&, Reply reply) { reply({}); });
    server_->SetPathOptions("/public", {.is_public = true});
    const absl::Status status = server_->Start(host, 0);
    ASSERT_TRUE(status.ok()) << status;
  }
  // The answer that is due to the n-th who asked for /later.
  Reply& Later(size_t n) {
    const std::lock_guard lock(mutex_);
    return later_.at(n);
  }
  Client Connected(int family = AF_INET) const {
    Client client(family);
    EXPECT_TRUE(client.Connect(server_->port()));
    return client;
  }
  static std::string Get(const std::string& target) {
    return absl::StrCat("GET ", target, " HTTP/1.1\r\nHost: x\r\n\r\n");
  }
  static std::string Post(const std::string& target, const std::string& body,
                          const std::string& headers = "") {
    return absl::StrCat("POST ", target, " HTTP/1.1\r\nHost: x\r\n", headers,
                        "Content-Length: ", body.size(), "\r\n\r\n", body);
  }
  // All that the server sends to a client that sends only this.
  std::string AskOnce(const std::string& bytes) const {
    Client client = Connected();
    client.Send(bytes);
    client.EndSending();
    return client.Rest();
  }
  void ExpectAlive() const {
    Client client = Connected();
    client.Send(Get("/hello?you"));
    EXPECT_THAT(client.Answer(), EndsWith("\r\n\r\nhello you"));
  }

  Limits limits_;
  std::shared_ptr<const server::Access> access_ =
      std::make_shared<server::Access>();
  std::mutex mutex_;
  std::vector<Reply> later_;
  size_t awaited_ = 1;
  absl::Notification all_here_;
  absl::Notification stream_gone_;
  std::unique_ptr<Server> server_;  // goes first
};

TEST_F(HttpServerTest, AnswersManyRequestsOnOneConnection) {
  Start();
  Client client = Connected();
  for (int i = 0; i < 100; ++i) {
    client.Send(Get(absl::StrCat("/hello?", i)));
    EXPECT_THAT(client.Answer(),
                AllOf(StartsWith("HTTP/1.1 200 OK\r\n"),
                      HasSubstr("Content-Type: text/plain; charset=utf-8\r\n"),
                      EndsWith(absl::StrCat("\r\n\r\nhello ", i))));
  }
  // Sent all at once, they are answered in their order.
  std::string all;
  for (int i = 0; i < 100; ++i) all += Get(absl::StrCat("/hello?", i));
  client.Send(all);
  for (int i = 0; i < 100; ++i) {
    EXPECT_THAT(client.Answer(), EndsWith(absl::StrCat("\r\n\r\nhello ", i)));
  }
}

TEST_F(HttpServerTest, StreamsHaveTheirOwnLimitAndEndWithTheServer) {
  limits_.connections = 1;
  limits_.followers = 1;
  Start();
  Client follower = Connected();
  follower.Send(Get("/stream"));
  EXPECT_THAT(follower.Answer(), HasSubstr("Transfer-Encoding: chunked\r\n"));
  EXPECT_THAT(AskOnce(Get("/stream")), StartsWith("HTTP/1.1 503"));
  ExpectAlive();
  follower.Send("more");
  std::thread stop([this] { server_.reset(); });
  EXPECT_EQ(follower.Rest(), "3\r\nbye\r\n0\r\n\r\n");
  follower.EndSending();
  stop.join();
}

TEST_F(HttpServerTest, ClientsThatAreSentAwayGetTheirResponses) {
  Start();
  Client writer = Connected();
  writer.Send(Post("/later", "value"));
  ASSERT_TRUE(
      all_here_.WaitForNotificationWithTimeout(absl::Seconds(kPatienceS)));
  Client follower = Connected();
  follower.Send(Get("/stream"));
  EXPECT_THAT(follower.Answer(), StartsWith("HTTP/1.1 200"));
  server_->SendClientsAway();
  EXPECT_EQ(follower.Rest(), "3\r\nbye\r\n0\r\n\r\n");
  Later(0)({});
  EXPECT_THAT(writer.Rest(), AllOf(StartsWith("HTTP/1.1 200"),
                                   HasSubstr("Connection: close\r\n")));
  Client next = Connected();
  next.Send(Get("/hello"));
  EXPECT_THAT(next.Answer(), Not(HasSubstr("Connection: close")));
}

TEST_F(HttpServerTest, AChunkOfSeveralStreamsIsChargedOnce) {
  limits_.response_memory = 1 << 20;
  Start();
  std::vector<Client> followers;
  followers.reserve(3);  // a move drops what was read
  for (int n = 0; n < 3; ++n) {
    followers.push_back(Connected());
    followers.back().Send(Get("/shared"));
    ASSERT_THAT(followers.back().Answer(), StartsWith("HTTP/1.1 200"));
  }
  const std::string body =
      "800001\r\n>" + std::string(0x800000, 's') + "\r\n0\r\n\r\n";
  for (Client& follower : followers) {
    const std::string rest = follower.Rest();
    EXPECT_TRUE(rest == body) << rest.size() << " " << rest.substr(0, 20);
  }
}

TEST_F(HttpServerTest, AnEventSourceThatResumesIsAskedToReconnect) {
  limits_.followers = 0;
  Start();
  const std::string head =
      " HTTP/1.1\r\nHost: x\r\nAccept: text/event-stream\r\n";
  EXPECT_THAT(AskOnce("GET /stream" + head + "\r\n"),
              StartsWith("HTTP/1.1 503"));
  EXPECT_THAT(AskOnce("GET /stream" + head + "Last-Event-ID: c7\r\n\r\n"),
              AllOf(StartsWith("HTTP/1.1 200"),
                    HasSubstr("Content-Type: text/event-stream"),
                    HasSubstr("\r\n\r\nid: c7\nevent: warning\ndata: {"),
                    EndsWith("}\n\n")));
  EXPECT_THAT(AskOnce("GET /missing" + head + "Last-Event-ID: c7\r\n\r\n"),
              StartsWith("HTTP/1.1 404"));
}

TEST_F(HttpServerTest, AQuietStreamEndsWhenItsClientGoes) {
  Start();
  {
    Client follower = Connected();
    follower.Send(Get("/stream"));
    EXPECT_THAT(follower.Answer(), StartsWith("HTTP/1.1 200"));
  }
  EXPECT_TRUE(
      stream_gone_.WaitForNotificationWithTimeout(absl::Seconds(kPatienceS)));
}

TEST_F(HttpServerTest, AStreamEndsWhenItsClientStopsReading) {
  limits_.send_time = absl::Milliseconds(200);
  Start();
  Client follower = Connected();
  follower.Send(Get("/stream?" + std::string(8000, 'x')));
  ExpectAlive();
  EXPECT_TRUE(
      stream_gone_.WaitForNotificationWithTimeout(absl::Seconds(kPatienceS)));
  EXPECT_LT(follower.Rest().size(), 1U << 20) << "queued in the kernel";
}

TEST_F(HttpServerTest, TakesARequestInPieces) {
  Start();
  Client client = Connected();
  for (const char byte : Get("/hello?pieces")) {
    client.Send(absl::string_view(&byte, 1));
  }
  EXPECT_THAT(client.Answer(), EndsWith("hello pieces"));
  client.Send("POST /echo HTTP/1.1\r\nHost: x\r\nContent-Length: 6\r\n\r\nabc");
  client.Send("def");
  EXPECT_THAT(client.Answer(), EndsWith("\r\n\r\nabcdef"));
  client.Send(
      "POST /echo HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: "
      "chunked\r\n\r\n3\r\n");
  client.Send("abc\r\n2\r\nde\r\n0\r\n\r\n");
  EXPECT_THAT(client.Answer(), EndsWith("\r\n\r\nabcde"));
  client.Send(
      "POST /echo HTTP/1.1\r\nHost: x\r\nContent-Length: 3\r\nExpect: "
      "100-continue"
      "\r\n\r\n");
  EXPECT_EQ(client.Answer(), "HTTP/1.1 100 Continue\r\n\r\n");
  client.Send("abc");
  EXPECT_THAT(client.Answer(), EndsWith("\r\n\r\nabc"));
}

TEST_F(HttpServerTest, IgnoresEmptyLinesBeforeARequest) {
  Start();
  Client client = Connected();
  client.Send("\r\n" + Get("/hello?a") + "\r\n\r");
  EXPECT_THAT(client.Answer(), EndsWith("hello a"));
  client.Send("\n" + Get("/hello?b"));
  EXPECT_THAT(client.Answer(), EndsWith("hello b"));
}

TEST_F(HttpServerTest, SendsNoContinueInHttp10) {
  Start();
  Client client = Connected();
  client.Send(
      "POST /echo HTTP/1.0\r\nContent-Length: 3\r\nExpect: "
      "100-continue\r\n\r\nabc");
  EXPECT_THAT(client.Answer(), EndsWith("\r\n\r\nabc"));
}

TEST_F(HttpServerTest, HeadGetsTheHeadAlone) {
  Start();
  Client client = Connected();
  client.Send("HEAD /hello?abc HTTP/1.1\r\nHost: x\r\n\r\n" + Get("/hello"));
  EXPECT_THAT(client.Answer(false), HasSubstr("Content-Length: 9\r\n"));
  EXPECT_THAT(client.Answer(), StartsWith("HTTP/1.1 200"));
}

TEST_F(HttpServerTest, AnswersWhoHasEndedItsSide) {
  Start();
  Client client = Connected();
  client.Send(Get("/hello?half"));
  client.EndSending();
  EXPECT_THAT(client.Rest(), EndsWith("hello half"));
  Client old = Connected();
  old.Send("GET /hello?old HTTP/1.0\r\n\r\n");
  EXPECT_THAT(old.Rest(), EndsWith("hello old"));
  Client close = Connected();
  close.Send("GET /hello?bye HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n");
  EXPECT_THAT(close.Rest(), EndsWith("hello bye"));
}

TEST_F(HttpServerTest, SaysWhatIsWrong) {
  limits_.head_bytes = 1000;
  limits_.body_bytes = 1000;
  Start();
  const auto ask = [&](const std::string& bytes) {
    Client client = Connected();
    client.Send(bytes);
    client.EndSending();
    return client.Rest();
  };
  EXPECT_THAT(ask(Get("/")), StartsWith("HTTP/1.1 404 "));
  EXPECT_THAT(ask(Get("/hello/x")), StartsWith("HTTP/1.1 404 "));
  EXPECT_THAT(ask(Get("/../etc/passwd")), StartsWith("HTTP/1.1 404 "));
  EXPECT_THAT(ask(Get("/hello/")), StartsWith("HTTP/1.1 200 "));
  EXPECT_THAT(ask(Get("http://x:1/hello")), StartsWith("HTTP/1.1 200 "));
  EXPECT_THAT(ask("POST /hello HTTP/1.1\r\nHost: x\r\n\r\n"),
              AllOf(StartsWith("HTTP/1.1 405 "),
                    HasSubstr("\r\nAllow: GET, HEAD\r\n")));
  EXPECT_THAT(
      ask("ODD /echo HTTP/1.1\r\nHost: x\r\n\r\n"),
      AllOf(StartsWith("HTTP/1.1 405 "), HasSubstr("\r\nAllow: POST\r\n")));
  const char* const bad_chunk =
      "POST /echo HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: "
      "chunked\r\n\r\nz\r\n";
  for (const absl::string_view bad :
       {"\rx\r\n\r\n", "GET", "GET /hello HTTP/9.9\r\n\r\n",
        "GET /hello\r\n\r\n",
        "GET /hello HTTP/1.1\r\nHost: x\r\nno colon\r\n\r\n",
        "GET /hello HTTP/1.1\r\nHost: x\r\nContent-Length: -1\r\n\r\n",
        "POST /echo HTTP/1.1\r\nHost: x\r\nContent-Length: 9\r\n\r\nabc",
        bad_chunk}) {
    EXPECT_THAT(
        ask(std::string(bad)),
        AllOf(StartsWith("HTTP/1.1 400 "), HasSubstr("malformed HTTP request")))
        << bad;
  }
  EXPECT_THAT(
      ask(Get("/" + std::string(100'000, 'a'))),
      AllOf(StartsWith("HTTP/1.1 431 "), HasSubstr("longer than 1000 bytes")));
  EXPECT_THAT(
      ask("POST /echo HTTP/1.1\r\nHost: x\r\nContent-Length: 1001\r\n\r\n"),
      AllOf(StartsWith("HTTP/1.1 413 "), HasSubstr("longer than 1000 bytes")));
  // The answer arrives though the client is still sending.
  EXPECT_THAT(
      ask("POST /echo HTTP/1.1\r\nHost: x\r\nContent-Length: 1000000\r\n\r\n" +
          std::string(1'000'000, 'x')),
      StartsWith("HTTP/1.1 413 "));
  EXPECT_THAT(
      ask("POST /echo HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n"
          "3e9\r\n" +
          std::string(1001, 'x')),
      StartsWith("HTTP/1.1 413 "));
  ExpectAlive();
}

TEST_F(HttpServerTest, RejectsAmbiguousFraming) {
  Start();
  const char* const two_encodings =
      "Host: x\r\nTransfer-Encoding: gzip\r\nTransfer-Encoding: chunked\r\n";
  for (const char* headers :
       {"", "Host: a\r\nHost: b\r\n", "Host: x\r\nTransfer-Encoding: gzip\r\n",
        "Host: x\r\nTransfer-Encoding: gzip, chunked\r\n", two_encodings}) {
    EXPECT_THAT(
        AskOnce(
            absl::StrCat("POST /echo HTTP/1.1\r\n", headers, "\r\n0\r\n\r\n")),
        AllOf(StartsWith("HTTP/1.1 400 "), HasSubstr("Connection: close")))
        << headers;
  }
}

TEST_F(HttpServerTest, BoundsChunkLinesAndTrailers) {
  Start();
  const std::string head =
      "POST /echo HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n";
  const std::string much(70'000, 'x');
  EXPECT_THAT(AskOnce(head + "1;a=b\r\nx\r\n0\r\nNote: y\r\n\r\n"),
              EndsWith("\r\n\r\nx"));
  EXPECT_THAT(AskOnce(head + "0\r\nNote: " + much + "\r\n\r\n"),
              StartsWith("HTTP/1.1 431 "));
  EXPECT_THAT(AskOnce(head + "1;a=" + much), StartsWith("HTTP/1.1 431 "));
  EXPECT_THAT(AskOnce(head + "0\r\nIf-Match: \"1\"\r\n\r\n"),
              HasSubstr("if-match in a trailer"));
}

TEST_F(HttpServerTest, RejectsHeadersThatItCannotObey) {
  Start();
  const auto post = [&](const char* header) {
    return AskOnce(Post("/echo", "x", absl::StrCat(header, "\r\n")));
  };
  for (const char* header :
       {"If-Match: \"1\"", "If-None-Match: *", "If-Range: \"1\"",
        "If-Unmodified-Since: Sat, 29 Oct 1994 19:43:31 GMT",
        "Content-Range: bytes 6-6/7", "Range: bytes=1-",
        "X-HTTP-Method-Override: DELETE", "Idempotency-Key: 1"}) {
    EXPECT_THAT(post(header), AllOf(StartsWith("HTTP/1.1 400 "),
                                    HasSubstr("unsupported_header")))
        << header;
  }
  EXPECT_THAT(post("Content-Encoding: identity\r\nContent-Encoding: gzip"),
              StartsWith("HTTP/1.1 415 "));
  for (const char* harmless :
       {"Content-Encoding: identity", "X-HTTP-Method-Override: POST"}) {
    EXPECT_THAT(post(harmless), StartsWith("HTTP/1.1 200 ")) << harmless;
  }
  const std::string get = "GET /hello HTTP/1.1\r\nHost: x\r\n";
  EXPECT_THAT(AskOnce(get + "Range: bytes=1-\r\n\r\n"), EndsWith("hello "));
  EXPECT_THAT(AskOnce(get + "X-HTTP-Method: DELETE\r\n\r\n"),
              StartsWith("HTTP/1.1 400 "));
}

TEST_F(HttpServerTest, AnExceptionClosesOnlyItsConnection) {
  Start();
  Client other = Connected();
  Client client = Connected();
  client.Send(Get("/throw"));
  EXPECT_EQ(client.Rest(), "");
  server_->worker()->Post([] { throw std::out_of_range("in a task"); });
  other.Send(Get("/hello?still"));
  EXPECT_THAT(other.Answer(), EndsWith("hello still"));
}

TEST_F(HttpServerTest, WrongCredentialsGetAChallengeExceptAtPublicPaths) {
  access_ =
      std::make_shared<server::Access>(server::TlsMode::kRequire, nullptr);
  Start();
  const std::string rest =
      " HTTP/1.1\r\nHost: x\r\nAuthorization: Digest x\r\n\r\n";
  EXPECT_THAT(AskOnce("GET /hello" + rest),
              AllOf(StartsWith("HTTP/1.1 401 "),
                    HasSubstr("\r\nWWW-Authenticate: Basic realm="),
                    HasSubstr("\r\nWWW-Authenticate: Bearer realm=")));
  EXPECT_THAT(AskOnce("GET /hello HTTP/1.1\r\nHost: x\r\nAuthorization: Digest "
                      "x\r\nX-Requested-With: fetch\r\n\r\n"),
              AllOf(StartsWith("HTTP/1.1 401 "),
                    ::testing::Not(HasSubstr("Basic realm=")),
                    HasSubstr("\r\nWWW-Authenticate: Bearer realm=")));
  EXPECT_THAT(AskOnce("GET /public" + rest),
              AllOf(StartsWith("HTTP/1.1 200 "),
                    ContainsRegex("\r\nDate: [A-Z][a-z]{2}, [0-9]{2} [A-Z][a-z]"
                                  "{2} [0-9]{4} [0-9:]{8} GMT\r\n")));
}

TEST_F(HttpServerTest, ALargeBodyWaitsUntilAStalledOneIsDropped) {
  limits_.request_memory = 100'000;
  limits_.request_time = absl::Hours(1);
  limits_.stall_time = absl::Milliseconds(200);
  Start();
  const std::string body(60'000, 'x');
  const std::string request = Post("/echo", body);
  Client stalled = Connected();
  stalled.Send(request.substr(0, 1000));
  ExpectAlive();  // by now its first bytes have been read
  Client waits = Connected();
  waits.Send(request);
  EXPECT_THAT(stalled.Rest(), StartsWith("HTTP/1.1 408 "));
  EXPECT_TRUE(absl::EndsWith(waits.Answer(), body));
}

TEST_F(HttpServerTest, ResponsesShareABudget) {
  limits_.response_memory = 20 << 20;
  limits_.stall_time = absl::Hours(1);
  awaited_ = 4;
  Start();
  std::vector<Client> clients;
  for (const std::string& request :
       {Get("/later"), Get("/later"), Post("/later", ""), Post("/later", "")}) {
    clients.push_back(Connected());
    clients.back().Send(request);
    ExpectAlive();  // by now it has been handled
  }
  all_here_.WaitForNotification();
  // More than the sockets take.
  for (Reply& reply : later_) reply({.body = std::string(16 << 20, 'x')});
  for (size_t i = 0; const char* status : {"200", "503", "200", "504"}) {
    EXPECT_EQ(clients[i++].Answer().substr(9, 3), status);
  }
}

TEST_F(HttpServerTest, BeginningsOfPathsAreRoutesToo) {
  server_ = std::make_unique<Server>(limits_);
  for (const char* path : {"/k/*", "/k/list", "/k/list/*"}) {
    server_->Route("GET", path, [path](const Request& request, Reply reply) {
      reply({.body = absl::StrCat(path, " ", request.path)});
    });
  }
  ASSERT_TRUE(server_->Start("127.0.0.1", 0).ok());
  Client client = Connected();
  for (const auto& [path, answer] :
       {std::pair<std::string, std::string>{"/k/a", "/k/* /k/a"},
        {"/k/a/b/", "/k/* /k/a/b/"},
        {"/k/%2F", "/k/* /k/%2F"},
        {"/k/", "/k/* /k/"},
        {"/k/list", "/k/list /k/list"},
        {"/k/lists", "/k/* /k/lists"},
        {"/k/list/1", "/k/list/* /k/list/1"}}) {
    client.Send(Get(path));
    EXPECT_THAT(client.Answer(), EndsWith("\r\n\r\n" + answer));
  }
  client.Send("PUT /k/a HTTP/1.1\r\nHost: x\r\n\r\n");
  EXPECT_THAT(client.Answer(), StartsWith("HTTP/1.1 405 "));
  client.Send(Get("/k"));
  EXPECT_THAT(client.Answer(), StartsWith("HTTP/1.1 404 "));
}

TEST_F(HttpServerTest, HandsHeadersOnAndGivesThem) {
  server_ = std::make_unique<Server>(limits_);
  server_->Route("GET", "/", [](const Request& request, Reply reply) {
    Response response;
    response.status = 204;
    response.content_type.clear();
    response.headers = {{"ETag", std::string(request.Header("if-match"))},
                        {"X-Client", request.client}};
    reply(std::move(response));
  });
  ASSERT_TRUE(server_->Start("127.0.0.1", 0).ok());
  Client client = Connected();
  client.Send("GET / HTTP/1.1\r\nHost: x\r\nIF-Match: \"7\"\r\n\r\n");
  EXPECT_THAT(
      client.Answer(),
      AllOf(StartsWith("HTTP/1.1 204 "), HasSubstr("ETag: \"7\"\r\n"),
            HasSubstr("X-Client: 127.0.0.1\r\n"), Not(HasSubstr("Content-"))));
}

TEST_F(HttpServerTest, CompressesWhatPays) {
  server_ = std::make_unique<Server>(limits_);
  server_->Route("GET", "/*", [](const Request& request, Reply reply) {
    Response response;
    response.compressible = true;
    response.body = std::string(request.path == "/long" ? 10'000 : 10, 'a');
    reply(std::move(response));
  });
  ASSERT_TRUE(server_->Start("127.0.0.1", 0).ok());
  const auto ask = [&](const std::string& path, const std::string& headers) {
    Client client = Connected();
    client.Send(absl::StrCat("GET ", path, " HTTP/1.1\r\nHost: x\r\n", headers,
                             "\r\n"));
    return client.Answer();
  };
  const std::string gzip = "Accept-Encoding: gzip\r\n";
  EXPECT_THAT(ask("/long", gzip), HasSubstr("Content-Encoding: gzip\r\n"));
  EXPECT_LT(ask("/long", gzip).size(), 1000u);
  for (const std::string& answer : {ask("/short", gzip), ask("/long", "")}) {
    EXPECT_THAT(answer, AllOf(HasSubstr("Vary: Accept-Encoding\r\n"),
                              EndsWith("aaaaaaaaaa")));
  }
}

TEST_F(HttpServerTest, ASlowSenderIsToldAndHoldsUpNobody) {
  limits_.head_time = absl::Milliseconds(100);
  limits_.request_time = absl::Milliseconds(100);
  Start();
  Client slow = Connected();
  slow.Send("GET /hello HT");
  ExpectAlive();
  EXPECT_THAT(slow.Rest(), StartsWith("HTTP/1.1 408 "));
  Client body = Connected();
  body.Send("POST /echo HTTP/1.1\r\nHost: x\r\nContent-Length: 6\r\n\r\nabc");
  EXPECT_THAT(body.Rest(), StartsWith("HTTP/1.1 408 "));
  // A byte now and then does not make a request last.
  Client drips = Connected();
  absl::Notification told;
  std::thread reader([&] {
    EXPECT_THAT(drips.Rest(), StartsWith("HTTP/1.1 408 "));
    told.Notify();
  });
  drips.Send("GET /hello HTTP/1.1\r\nHost: x\r\n");
  do {
    drips.Send("a: b\r\n");
  } while (!told.WaitForNotificationWithTimeout(absl::Milliseconds(5)));
  reader.join();
}

TEST_F(HttpServerTest, WhoStaysInTheHandshakeIsSentAway) {
  const test::TestCa ca;
  access_ = std::make_shared<server::Access>(
      server::TlsMode::kRequire, TlsContext::Make(ca.Make("a")).value());
  limits_.head_time = absl::Milliseconds(100);
  Start();
  Client slow = Connected();
  slow.Send(absl::string_view("\x16\x03\x01\x02\x00\x01", 6));
  EXPECT_EQ(slow.Rest(), "");
  Client plain = Connected();
  plain.Send(Get("/hello"));
  EXPECT_THAT(plain.Rest(), HasSubstr("use an https:// URL"));
}

TEST_F(HttpServerTest, IdleConnectionsEnd) {
  limits_.idle_time = absl::Milliseconds(50);
  Start();
  Client silent = Connected();
  EXPECT_EQ(silent.Rest(), "");
  Client used = Connected();
  used.Send(Get("/hello"));
  EXPECT_THAT(used.Rest(), EndsWith("hello "));
}

TEST_F(HttpServerTest, IdleConnectionsKeepNobodyOut) {
  limits_.connections = 20;
  Start();
  std::vector<Client> idle;
  idle.reserve(500);
  for (int i = 0; i < 500; ++i) idle.push_back(Connected());
  ExpectAlive();
  // The first ones made room; the last ones still work.
  EXPECT_EQ(idle.front().Rest(), "");
  idle.back().Send(Get("/hello?last"));
  EXPECT_THAT(idle.back().Answer(), EndsWith("hello last"));
}

TEST_F(HttpServerTest, SlowConnectionsKeepNobodyOut) {
  limits_.connections = 20;
  limits_.head_time = absl::Minutes(10);
  Start();
  std::vector<Client> slow;
  for (int i = 0; i < 100; ++i) {
    slow.push_back(Connected());
    slow.back().Send("GET /hel");
  }
  ExpectAlive();
}

TEST_F(HttpServerTest, WhoIsBeingAnsweredIsNotSentAway) {
  limits_.connections = awaited_ = 3;
  Start();
  std::vector<Client> clients;
  for (size_t i = 0; i < awaited_; ++i) {
    clients.push_back(Connected());
    clients.back().Send(Get("/later"));
  }
  all_here_.WaitForNotification();
  for (int i = 0; i < 5; ++i) {
    Client more = Connected();
    more.Send(Get("/hello"));
    more.EndSending();
    EXPECT_THAT(more.Rest(), StartsWith("HTTP/1.1 503 "));
  }
  for (Reply& reply : later_) reply({.body = "at last"});
  for (Client& client : clients) {
    EXPECT_THAT(client.Answer(), EndsWith("at last"));
  }
  ExpectAlive();
}

TEST_F(HttpServerTest, AHandlerThatDoesNotAnswerIsNotWaitedForForEver) {
  limits_.answer_time = absl::Milliseconds(50);
  Start();
  Client client = Connected();
  client.Send(Get("/later"));
  EXPECT_THAT(client.Answer(), StartsWith("HTTP/1.1 503 "));
  all_here_.WaitForNotification();
  Later(0)({.body = "late"});
  client.Send(Get("/hello"));
  EXPECT_THAT(client.Answer(), EndsWith("hello "))
      << "an answer that came late was taken for the next one";
  client.Send(Post("/later", ""));
  EXPECT_THAT(client.Answer(), StartsWith("HTTP/1.1 504 "))
      << "503 promises that a write took no effect";
}

TEST_F(HttpServerTest, EndsBehindTheAnswersThatAreDue) {
  limits_.stop_time = absl::Seconds(kPatienceS);
  Start();
  Client idle = Connected();
  idle.Send(Get("/hello"));
  EXPECT_THAT(idle.Answer(), EndsWith("hello "));
  Client waits = Connected();
  waits.Send(Get("/later"));
  all_here_.WaitForNotification();
  std::thread end([&] { server_.reset(); });
  EXPECT_EQ(idle.Rest(), "") << "was kept, though nothing was due";
  Later(0)({.body = "the last word"});
  EXPECT_THAT(waits.Rest(), AllOf(HasSubstr("\r\nConnection: close\r\n"),
                                  EndsWith("the last word")));
  waits.EndSending();
  end.join();
}

TEST_F(HttpServerTest, AnswersMayComeWhenTheClientOrTheServerHasGone) {
  limits_.stop_time = absl::Milliseconds(20);
  awaited_ = 2;
  Start();
  {
    Client gone = Connected();
    gone.Send(Get("/later"));
    Client stays = Connected();
    stays.Send(Get("/later"));
    all_here_.WaitForNotification();
  }
  Later(0)({.body = std::string(1 << 20, 'x')});
  ExpectAlive();
  Client idle = Connected();
  server_.reset();
  EXPECT_EQ(idle.Rest(), "");
  Later(later_.size() - 1)({.body = "nobody"});
}

TEST_F(HttpServerTest, ServesWithoutADescriptorToSpare) {
  Start();
  Client client;
  rlimit before;
  getrlimit(RLIMIT_NOFILE, &before);
  rlimit low = before;
  low.rlim_cur = std::min<rlim_t>(before.rlim_cur, 200);
  setrlimit(RLIMIT_NOFILE, &low);
  std::vector<int> taken;
  for (int fd; (fd = open("/dev/null", O_RDONLY | O_CLOEXEC)) >= 0;) {
    taken.push_back(fd);
  }
  EXPECT_TRUE(client.Connect(server_->port()));
  client.Send(Get("/hello?full"));
  EXPECT_THAT(client.Answer(), EndsWith("hello full"));
  for (const int fd : taken) close(fd);
  setrlimit(RLIMIT_NOFILE, &before);
  ExpectAlive();
}

TEST_F(HttpServerTest, BothFamilies) {
  if (!IsFree(Loopback6(0))) GTEST_SKIP() << "no IPv6 here";
  for (const char* host : {"::", "localhost"}) {
    Start(host);
    ExpectAlive();
  }
  for (const char* host : {"::", "::1"}) {
    Start(host);
    Client client = Connected(AF_INET6);
    client.Send(Get("/hello?6"));
    EXPECT_THAT(client.Answer(), EndsWith("hello 6")) << host;
  }
  // Another process may be using the same port of the other family.
  const auto leaves_free = [this](const char* host, auto other_family) {
    for (int attempt = 0; attempt < 10; ++attempt) {
      Start(host);
      if (IsFree(other_family(server_->port()))) return true;
    }
    return false;
  };
  EXPECT_TRUE(leaves_free("::1", Loopback4));
  EXPECT_TRUE(leaves_free("127.0.0.1", Loopback6));
}

TEST_F(HttpServerTest, SaysWhyItCannotListen) {
  Start();
  const auto start = [&](const std::string& host, uint16_t port) {
    return Server(limits_).Start(host, port);
  };
  const absl::Status taken = start("127.0.0.1", server_->port());
  EXPECT_EQ(taken.code(), absl::StatusCode::kUnavailable);
  EXPECT_EQ(taken.message(), "Address already in use");
  // Too long for a name, so that nobody else is asked for it.
  EXPECT_EQ(start(std::string(64, 'x'), 0).code(),
            absl::StatusCode::kInvalidArgument);
  EXPECT_EQ(start("203.0.113.1", 0).message(),  // reserved for documentation
            "Cannot assign requested address");
}

TEST(Gzip, IsSentToWhoTakesIt) {
  EXPECT_TRUE(AcceptsGzip("gzip"));
  EXPECT_TRUE(AcceptsGzip("deflate, GZip;q=0.5, br"));
  EXPECT_FALSE(AcceptsGzip("deflate, gzip;q=0"));
  EXPECT_FALSE(AcceptsGzip("xgzip"));
  EXPECT_FALSE(AcceptsGzip(""));
  const std::string text(100'000, 'a');
  std::string zipped = Gzip(text);
  EXPECT_LT(zipped.size(), 1000u);
  std::string again(text.size(), '\0');
  z_stream stream = {};
  stream.next_in = reinterpret_cast<Bytef*>(zipped.data());
  stream.avail_in = static_cast<uInt>(zipped.size());
  stream.next_out = reinterpret_cast<Bytef*>(again.data());
  stream.avail_out = static_cast<uInt>(again.size());
  ASSERT_EQ(inflateInit2(&stream, 16 + MAX_WBITS), Z_OK);
  EXPECT_EQ(inflate(&stream, Z_FINISH), Z_STREAM_END);
  inflateEnd(&stream);
  EXPECT_EQ(again, text);
}

}  // namespace
}  // namespace kv739::http

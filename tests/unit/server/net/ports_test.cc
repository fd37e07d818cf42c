// The same cases for the port of servers and lib739kv, for Redis and for HTTP.
#include <fcntl.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <poll.h>
#include <sys/resource.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "kv/net/frame.h"
#include "server/frontend/native/client_port.h"
#include "server/frontend/redis/listener.h"
#include "server/http/server.h"
#include "server/os/listen_address.h"
#include "server/peer/acceptor.h"
#include "tests/support/security/certificates.h"

namespace kv739::server {
namespace {

using ::testing::HasSubstr;

class PortClient {
 public:
  void Connect(int port) const {
    const SocketAddress to =
        ResolveHostPort(absl::StrCat("127.0.0.1:", port), true)->front();
    ASSERT_EQ(connect(socket_.fd(),
                      reinterpret_cast<const sockaddr*>(&to.storage), to.size),
              0);
  }
  // Sends what the socket takes. Read() sends the rest.
  void Send(absl::string_view bytes) {
    absl::StrAppend(&unsent_, bytes);
    for (ssize_t size = 1; size > 0 && sent_ < unsent_.size();) {
      size = send(socket_.fd(), &unsent_[sent_], unsent_.size() - sent_,
                  MSG_NOSIGNAL | MSG_DONTWAIT);
      if (size > 0) sent_ += static_cast<size_t>(size);
    }
  }
  // Until `reply` has come `times` times, or the connection ends.
  std::string Read(absl::string_view reply = "", size_t times = 1) {
    std::string bytes;
    std::array<char, 64 << 10> buffer{};
    for (size_t from = 0; times > 0;) {
      if (const size_t at = absl::string_view(bytes).find(reply, from);
          !reply.empty() && at != std::string::npos) {
        from = at + reply.size();
        --times;
        continue;
      }
      Send("");
      pollfd wanted = {socket_.fd(), POLLIN, 0};
      EXPECT_EQ(poll(&wanted, 1, 30'000), 1) << "the port is silent";
      const ssize_t size =
          recv(socket_.fd(), buffer.data(), buffer.size(), MSG_DONTWAIT);
      if (size <= 0) break;
      bytes.append(buffer.data(), static_cast<size_t>(size));
    }
    EXPECT_TRUE(reply.empty() || times == 0) << times << " replies are missing";
    return bytes;
  }

 private:
  const Socket socket_{socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)};
  std::string unsent_;
  size_t sent_ = 0;
};

struct PortSetup {
  std::shared_ptr<const Access> access;
  const Dispatcher* dispatcher;
  absl::Duration patience;  // with a client that has not finished its opening
};

struct RunningPort {
  int number = 0;
  std::shared_ptr<void> server;
};

RunningPort StartSharedPort(const PortSetup& setup) {
  struct Parts {
    explicit Parts(const PortSetup& given)
        : clients(std::make_shared<RpcShared>(), Clock::Real(),
                  given.dispatcher, {}),
          acceptor(&poller,
                   {.on_client = std::bind_front(&ClientPort::Accept, &clients),
                    .access = given.access,
                    .patience = given.patience}) {}
    ~Parts() { poller.Stop(); }

    Poller poller;
    ClientPort clients;
    Acceptor acceptor;
  };
  Listening listening = ListenOn("127.0.0.1:0").value();
  auto parts = std::make_shared<Parts>(setup);
  parts->acceptor.Start(std::move(listening.sockets));
  parts->poller.Start();
  return {listening.port, std::move(parts)};
}

RunningPort StartRedisPort(const PortSetup& setup) {
  Listening listening = ListenOn("127.0.0.1:0").value();
  redis::ListenerOptions options;
  options.connection.handshake_time = setup.patience;
  options.connection.stall_time = setup.patience;
  return {listening.port,
          redis::Listener::Start(setup.dispatcher, std::move(listening.sockets),
                                 options)};
}

RunningPort StartHttpPort(const PortSetup& setup) {
  auto server = std::make_shared<http::Server>(
      http::Limits{.head_time = setup.patience, .idle_time = setup.patience},
      setup.access);
  server->Route("GET", "/", [](const http::Request&, http::Reply reply) {
    reply({.body = std::string(1000, 'x')});
  });
  EXPECT_TRUE(server->Start("127.0.0.1", 0).ok());
  return {server->port(), server};
}

struct PortCase {
  std::string name;
  RunningPort (*start)(const PortSetup&);
  std::string hello;  // before the first request
  std::string request;
  std::string reply;  // or a part of it
  std::string before_tls;
  std::string needs_tls;
  std::string without_descriptors;  // empty: it closes the connection
};

std::vector<PortCase> PortCases() {
  const std::string text(1000, 'x');
  return {{.name = "Shared",
           .start = StartSharedPort,
           .hello = absl::StrCat(kClientMagic,
                                 EncodeFrame({FrameType::kHello, 0, ""})),
           .request = EncodeFrame({FrameType::kAskMap, 0, ""}),
           .reply = EncodeFrame({FrameType::kMap, 0, ""}),
           .before_tls = std::string(kTlsMagic),
           .needs_tls = "this server requires TLS"},
          {.name = "Redis",
           .start = StartRedisPort,
           .request = "ECHO " + text + "\r\n",
           .reply = text,
           .needs_tls = "-ERR this server requires TLS",
           .without_descriptors = "-ERR max number of clients reached\r\n"},
          {.name = "Http",
           .start = StartHttpPort,
           .request = "GET / HTTP/1.1\r\nHost: x\r\n\r\n",
           .reply = text,
           .needs_tls = "this port accepts only HTTPS",
           .without_descriptors = text}};
}

class PortsTest : public ::testing::TestWithParam<PortCase> {
 protected:
  void RequireTls() {
    const test::TestCa ca;
    access_ = std::make_shared<Access>(TlsMode::kRequire,
                                       TlsContext::Make(ca.Make("a")).value());
  }
  void Start(absl::Duration patience = absl::Hours(1)) {
    dispatcher_ = std::make_unique<Dispatcher>(access_, nullptr);
    port_ = case_.start({access_, dispatcher_.get(), patience});
  }
  void Ask(PortClient* client) const {
    client->Connect(port_.number);
    client->Send(case_.hello + case_.request);
  }
  void ExpectServed() const {
    PortClient client;
    Ask(&client);
    EXPECT_THAT(client.Read(case_.reply), HasSubstr(case_.reply));
  }

  const PortCase case_ = GetParam();
  std::shared_ptr<const Access> access_ = std::make_shared<Access>();
  std::unique_ptr<Dispatcher> dispatcher_;
  RunningPort port_;
};

TEST_P(PortsTest, NoClientWaitsForADescriptor) {
  Start();
  std::array<PortClient, 6> clients;  // more than any port has spares
  rlimit before;
  ASSERT_EQ(getrlimit(RLIMIT_NOFILE, &before), 0);
  rlimit low = before;
  low.rlim_cur = std::min<rlim_t>(before.rlim_cur, 200);
  ASSERT_EQ(setrlimit(RLIMIT_NOFILE, &low), 0);
  std::vector<Socket> taken;
  for (int fd; (fd = open("/dev/null", O_RDONLY | O_CLOEXEC)) >= 0;) {
    taken.emplace_back(fd);
  }
  for (PortClient& client : clients) {
    Ask(&client);
    const std::string& expected = case_.without_descriptors;
    const std::string bytes = client.Read(expected);
    EXPECT_TRUE(bytes.ends_with(expected) && bytes.empty() == expected.empty())
        << bytes;
  }
  taken.clear();
  ASSERT_EQ(setrlimit(RLIMIT_NOFILE, &before), 0);
  ExpectServed();
}

TEST_P(PortsTest, ClosesASilentClient) {
  RequireTls();
  Start(absl::Milliseconds(50));
  PortClient client;
  client.Connect(port_.number);
  EXPECT_EQ(client.Read(), "");
}

TEST_P(PortsTest, ClosesAStalledHandshake) {
  RequireTls();
  Start(absl::Milliseconds(50));
  PortClient client;
  client.Connect(port_.number);
  client.Send(case_.before_tls + std::string("\x16\x03\x01\x02\x00\x01", 6));
  EXPECT_EQ(client.Read(), "");
}

TEST_P(PortsTest, TellsAPlainClientThatTlsIsRequired) {
  RequireTls();
  Start();
  PortClient client;
  Ask(&client);
  EXPECT_THAT(client.Read(), HasSubstr(case_.needs_tls));
}

TEST_P(PortsTest, AClientThatDoesNotReadHoldsUpNobodyAndLosesNothing) {
  Start();
  PortClient slow;
  Ask(&slow);
  // More replies than the sockets hold.
  const size_t count = (8 << 20) / case_.reply.size();
  std::string requests;
  for (size_t i = 1; i < count; ++i) requests += case_.request;
  slow.Send(requests);
  ExpectServed();
  EXPECT_GE(slow.Read(case_.reply, count).size(), count * case_.reply.size());
}

INSTANTIATE_TEST_SUITE_P(All, PortsTest, ::testing::ValuesIn(PortCases()),
                         [](const auto& test) { return test.param.name; });

}  // namespace
}  // namespace kv739::server

// Both ends of a connection with TLS, in one thread.
#include "kv/net/stream.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <netinet/in.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <string>
#include <thread>
#include <vector>

#include "absl/strings/string_view.h"
#include "tests/support/security/certificates.h"
#include "tests/support/security/pki.h"

namespace kv739 {
namespace {

using test::TestCa;
using ::testing::HasSubstr;

class StreamTest : public ::testing::Test {
 protected:
  static std::shared_ptr<TlsContext> Context(const TlsFiles& files) {
    return TlsContext::Make(files).value();
  }

  void SetUp() override {
    std::array<int, 2> ends;
    ASSERT_EQ(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends.data()),
              0);
    const int little = 1;  // the least that there is
    for (const int fd : ends) {
      setsockopt(fd, SOL_SOCKET, SO_SNDBUF, &little, sizeof little);
    }
    client_ = Stream(Socket(ends[0]));
    server_ = Stream(Socket(ends[1]));
  }

  void Begin(const TlsFiles& client, const TlsFiles& server) {
    client_.BeginTls(*Context(client), /*as_server=*/false);
    server_.BeginTls(*Context(server), /*as_server=*/true);
  }
  // Both, as far as they go; whether they get to the end.
  bool Shake() {
    auto client = Stream::Handshake::kReads;
    auto server = client;
    for (int i = 0; i < 100; ++i) {
      for (auto [stream, step] :
           {std::pair(&client_, &client), std::pair(&server_, &server)}) {
        if (*step == Stream::Handshake::kReads ||
            *step == Stream::Handshake::kWrites) {
          *step = stream->Shake();
        }
      }
    }
    return client == Stream::Handshake::kDone &&
           server == Stream::Handshake::kDone;
  }

  static ssize_t Write(Stream* stream, absl::string_view text) {
    // In parts of odd sizes.
    const size_t cut = std::min<size_t>(text.size(), 1001);
    const std::array<iovec, 2> parts = {
        iovec{const_cast<char*>(text.data()), cut},
        iovec{const_cast<char*>(text.data()) + cut, text.size() - cut}};
    return stream->Write(parts);
  }
  static std::string Read(Stream* stream, size_t at_most) {
    std::string room(at_most, 0);
    const ssize_t n = stream->Read(absl::MakeSpan(room));
    room.resize(n > 0 ? static_cast<size_t>(n) : 0);
    return room;
  }

  const TestCa ca_;
  Stream client_;
  Stream server_;
};

TEST_F(StreamTest, MuchBothWaysThroughSmallSockets) {
  const TlsFiles user = ca_.Make("user", {{Role::kReader, ""}});
  Begin(user, ca_.Make("server"));
  ASSERT_TRUE(Shake());
  ASSERT_NE(server_.principal(), nullptr);
  EXPECT_EQ(server_.principal()->name, "user");
  EXPECT_TRUE(client_.principal()->May(Role::kNode));

  struct Way {
    Stream* from;
    Stream* to;
    std::string text;
    size_t sent = 0;
    std::string come = {};
  };
  std::array<Way, 2> ways = {Way{&client_, &server_, std::string(1 << 20, 0)},
                             Way{&server_, &client_, std::string(1 << 20, 0)}};
  for (Way& way : ways) {
    uint32_t next = way.from == &client_ ? 1 : 2;
    for (char& c : way.text) {
      c = static_cast<char>((next = next * 1664525 + 1013904223) >> 24);
    }
  }
  int parts = 0;
  int held = 0;
  for (int i = 0; i < 100'000; ++i) {
    bool done = true;
    for (Way& way : ways) {
      const ssize_t n =
          Write(way.from, absl::string_view(way.text).substr(way.sent));
      ASSERT_TRUE(n >= 0 || errno == EAGAIN);
      if (n > 0) way.sent += static_cast<size_t>(n);
      parts += n > 0 && way.sent < way.text.size() ? 1 : 0;
      held += way.from->HoldsWrite() ? 1 : 0;
      way.come += Read(way.to, 3000);
      done = done && way.come.size() == way.text.size();
    }
    if (done) break;
  }
  EXPECT_GT(parts, 10);
  EXPECT_GT(held, 10);
  for (const Way& way : ways) EXPECT_TRUE(way.come == way.text);
  EXPECT_FALSE(client_.HoldsWrite());
}

TEST_F(StreamTest, OneThreadReadsWhileAnotherWrites) {
  Begin({.ca = ca_.Path("ca.crt")}, ca_.Make("server"));
  ASSERT_TRUE(Shake());
  const std::string text(1 << 18, 'a');
  const auto wait = [](const Stream& stream, short events) {
    pollfd waiting = {stream.fd(), events, 0};
    return poll(&waiting, 1, 30'000) == 1;
  };
  std::vector<std::thread> threads;
  for (Stream* stream : {&client_, &server_}) {
    threads.emplace_back([&, stream] {
      for (size_t sent = 0; sent < text.size();) {
        const ssize_t n = Write(stream, absl::string_view(text).substr(sent));
        if (n > 0) sent += static_cast<size_t>(n);
        if (n < 0 && !wait(*stream, POLLOUT)) return;
      }
    });
    threads.emplace_back([&, stream] {
      std::string come;
      while (come.size() < text.size()) {
        const std::string more = Read(stream, 3000);
        come += more;
        if (more.empty() && !wait(*stream, POLLIN)) break;
      }
      EXPECT_TRUE(come == text);
    });
  }
  for (std::thread& thread : threads) thread.join();
}

// Where the kernel has no TLS this tests that OpenSSL stands in.
TEST_F(StreamTest, TheKernelEncryptsIfItCan) {
  SocketAddress address;
  auto* const in = reinterpret_cast<sockaddr_in*>(&address.storage);
  auto* const any = reinterpret_cast<sockaddr*>(in);
  in->sin_family = AF_INET;
  in->sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  address.size = sizeof *in;
  const Socket listener(socket(AF_INET, SOCK_STREAM, 0));
  ASSERT_EQ(bind(listener.fd(), any, address.size), 0);
  ASSERT_EQ(getsockname(listener.fd(), any, &address.size), 0);
  ASSERT_EQ(listen(listener.fd(), 1), 0);
  client_ = Stream(StartConnecting(address));
  server_ =
      Stream(Socket(accept4(listener.fd(), nullptr, nullptr, SOCK_NONBLOCK)));
  const auto context = Context(ca_.Make("server"));
  client_.BeginTls(*context, /*as_server=*/false, Encrypter::kKernel);
  server_.BeginTls(*context, /*as_server=*/true, Encrypter::kKernel);
  const auto arrives = [](const Stream& stream) {
    pollfd waiting = {stream.fd(), POLLIN, 0};
    return stream.HasMore() || poll(&waiting, 1, 30'000) == 1;
  };
  const auto shake = [&](Stream* stream) {
    auto step = stream->Shake();
    while (step == Stream::Handshake::kReads && arrives(*stream)) {
      step = stream->Shake();
    }
    EXPECT_EQ(step, Stream::Handshake::kDone);
  };
  std::thread other(shake, &client_);
  shake(&server_);
  other.join();

  // More than the sockets hold.
  std::string text(8 << 20, 0);
  for (size_t i = 0; i < text.size(); ++i) text[i] = static_cast<char>(i % 251);
  for (auto [from, to] :
       {std::pair(&client_, &server_), std::pair(&server_, &client_)}) {
    EXPECT_EQ(from->kernel_encrypts(), access("/proc/net/tls_stat", F_OK) == 0);
    std::string come;
    for (size_t sent = 0; come.size() < text.size();) {
      const ssize_t n = Write(from, absl::string_view(text).substr(sent));
      ASSERT_TRUE(n >= 0 || errno == EAGAIN);
      if (n > 0) sent += static_cast<size_t>(n);
      ASSERT_TRUE(arrives(*to));
      come += Read(to, 50'000);
    }
    EXPECT_TRUE(come == text);
  }
}

TEST_F(StreamTest, KnowsWhatTheSocketNoLongerHas) {
  Begin({.ca = ca_.Path("ca.crt")}, ca_.Make("server"));
  ASSERT_TRUE(Shake());
  EXPECT_EQ(server_.principal(), nullptr) << "who says nothing";
  ASSERT_EQ(Write(&server_, "0123456789"), 10);
  std::array<char, 4> first;
  EXPECT_EQ(client_.Peek(absl::MakeSpan(first)), 4);
  EXPECT_TRUE(client_.HasMore());
  EXPECT_EQ(Read(&client_, 4), "0123");
  EXPECT_TRUE(client_.HasMore());
  EXPECT_EQ(Read(&client_, 100), "456789");
  EXPECT_FALSE(client_.HasMore());

  // Half a record: nothing can be done with it before the rest has come.
  const std::string half("\x17\x03\x03\x00\x40half", 9);
  ASSERT_EQ(send(server_.fd(), half.data(), half.size(), 0), 9);
  EXPECT_EQ(Read(&client_, 100), "");
  EXPECT_EQ(errno, EAGAIN);
  EXPECT_FALSE(client_.HasMore()) << "who asks would ask for ever";
}

TEST_F(StreamTest, AnEndIsOne) {
  Begin({.ca = ca_.Path("ca.crt")}, ca_.Make("server"));
  ASSERT_TRUE(Shake());
  ASSERT_EQ(Write(&client_, "last"), 4);
  client_.EndWrites();
  EXPECT_EQ(Read(&server_, 100), "last");
  std::array<char, 4> room;
  EXPECT_EQ(server_.Read(absl::MakeSpan(room)), 0);
  // The other way is open.
  ASSERT_EQ(Write(&server_, "answer"), 6);
  EXPECT_EQ(Read(&client_, 100), "answer");
  server_.Close();
  EXPECT_EQ(client_.Read(absl::MakeSpan(room)), 0);
}

TEST_F(StreamTest, TheClientRefusesServersOfAnotherCa) {
  const TestCa other;
  Begin({.ca = ca_.Path("ca.crt")}, other.Make("server"));
  EXPECT_FALSE(Shake());
  EXPECT_THAT(client_.status().message(),
              HasSubstr("its certificate was rejected: "));
  EXPECT_THAT(server_.status().message(), HasSubstr("unknown ca"));
}

TEST_F(StreamTest, AnIntermediateCaFromTheCaFileCompletesTheChain) {
  const test::Issued root = test::IssueRoot("root");
  const test::Issued middle = test::Issue(root, {.name = "middle", .role = ""});
  const test::Issued leaf = test::Issue(middle, {.name = "server"});
  const TlsFiles server = {ca_.Path("both"), ca_.Path("leaf"), ca_.Path("key"),
                           ""};
  const TlsFiles client = {ca_.Path("root"), "", "", ""};
  test::WriteKey(client.ca, root.certificate);
  test::WriteKey(server.ca, root.certificate + middle.certificate);
  test::WriteKey(
      server.certificate,
      leaf.certificate.substr(0, leaf.certificate.rfind("-----BEGIN")));
  test::WriteKey(server.key, leaf.key);
  Begin(client, server);
  EXPECT_TRUE(Shake()) << client_.status();
}

TEST_F(StreamTest, TheServerRefusesWhoHasExpired) {
  Begin(ca_.Make("late", {{Role::kReader, ""}}, -1), ca_.Make("server"));
  EXPECT_FALSE(Shake());
  EXPECT_EQ(server_.status().message(),
            "its certificate was rejected: certificate has expired");
  // It was through with the handshake before that was said.
  std::array<char, 4> room;
  EXPECT_EQ(client_.Read(absl::MakeSpan(room)), -1);
}

TEST_F(StreamTest, PlainBytesAreNoTls) {
  server_.BeginTls(*Context(ca_.Make("server")), /*as_server=*/true);
  ASSERT_EQ(Write(&client_, "GET / HTTP/1.1\r\n\r\n"), 18);
  EXPECT_EQ(server_.Shake(), Stream::Handshake::kFailed);
  EXPECT_THAT(server_.status().message(), HasSubstr("TLS handshake failed: "));
}

TEST_F(StreamTest, WhoLeavesInTheHandshake) {
  server_.BeginTls(*Context(ca_.Make("server")), /*as_server=*/true);
  EXPECT_EQ(server_.Shake(), Stream::Handshake::kReads);
  client_.Close();
  EXPECT_EQ(server_.Shake(), Stream::Handshake::kFailed);
  EXPECT_THAT(server_.status().message(),
              HasSubstr("closed during the TLS handshake"));
}

}  // namespace
}  // namespace kv739

// The bounds of the listener, with real sockets and small limits.
// tests/redis/listener.py has what needs a real server.
#include "server/frontend/redis/listener.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <poll.h>
#include <sys/socket.h>

#include <array>
#include <memory>
#include <optional>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "kv/request/unknown_write.h"
#include "server/base/notification.h"
#include "server/frontend/redis/byte_queue.h"
#include "server/os/listen_address.h"

namespace kv739::redis {
namespace {

constexpr int kSocketPatienceMs = 60'000;

class RawClient {
 public:
  explicit RawClient(int port)
      : socket_(StartConnecting(
            ResolveHostPort(absl::StrCat("127.0.0.1:", port))->front())) {}

  // False if the connection ends first.
  bool Send(absl::string_view bytes) {
    while (!bytes.empty() && Await(POLLOUT)) {
      const ssize_t size =
          send(socket_.fd(), bytes.data(), bytes.size(), MSG_NOSIGNAL);
      if (size < 0) return false;
      bytes.remove_prefix(static_cast<size_t>(size));
    }
    return bytes.empty();
  }
  void EndWrites() { shutdown(socket_.fd(), SHUT_WR); }
  // At least so many bytes, or all until the connection ends.
  std::string Read(size_t least = SIZE_MAX) {
    std::string bytes;
    std::array<char, 64 << 10> buffer{};
    while (bytes.size() < least && Await(POLLIN)) {
      const ssize_t size = recv(socket_.fd(), buffer.data(), buffer.size(), 0);
      if (size <= 0) break;
      bytes.append(buffer.data(), static_cast<size_t>(size));
    }
    return bytes;
  }
  bool Pings() { return Send("PING\r\n") && Read(7) == "+PONG\r\n"; }

 private:
  bool Await(int16_t events) {
    pollfd wanted = {socket_.fd(), events, 0};
    const bool ready = poll(&wanted, 1, kSocketPatienceMs) == 1;
    EXPECT_TRUE(ready) << "the listener is silent";
    return ready;
  }

  Socket socket_;
};

// Keeps the first request until the test lets it fail.
class StalledCluster : public server::CallForwarder {
 public:
  void Forward(server::ForwardedCall call) override {
    if (asked_.HasBeenNotified()) {
      if (later_result) call.caller->Deliver(*later_result);
      return;
    }
    caller_ = std::move(call.caller);
    asked_.Notify();
  }
  bool AwaitRequest() const {
    return asked_.WaitForNotificationWithTimeout(
        absl::Milliseconds(kSocketPatienceMs));
  }
  void Fail(kv::Result result = kv::Failure(kv::Code::kDenied, "no")) {
    caller_->Deliver(std::move(result));
  }

  std::optional<kv::Result> later_result;  // for all further requests

 private:
  server::Notification asked_;
  std::shared_ptr<server::ForwardedCaller> caller_;
};

// A server that has lost the other two of its cluster.
class CutOffServer : public server::Transport {
 public:
  CutOffServer() {
    neighbors_.OnNewMap();
    while (!monitor_.MustDropClients()) monitor_.Tick();
  }
  Failover::Parts parts() {
    return {raft::NodeId(1), &maps_, &neighbors_, this, &monitor_};
  }

  void Send(raft::NodeId, std::vector<server::GroupMessage>) override {}
  void SendToNode(raft::NodeId, server::NodeMessage) override {}
  bool Connected(raft::NodeId) const override { return false; }
  void SetMapEpoch(uint64_t) override {}

 private:
  static std::shared_ptr<kv::ClusterMap> MakeMap() {
    auto map = std::make_shared<kv::ClusterMap>();
    map->groups.emplace_back();
    for (const uint16_t n : {1, 2, 3}) {
      map->nodes.push_back({raft::NodeId(n), {"127.0.0.1", n}});
      map->groups[0].members.emplace_back(n);
    }
    return map;
  }

  server::MapHolder maps_{MakeMap()};
  server::Neighbors neighbors_{{raft::NodeId(1)}, &maps_, this};
  server::ServingMonitor monitor_{&maps_, &neighbors_,
                                  [] { return server::Ability::kUnready; }};
};

class RedisListener : public testing::Test {
 protected:
  void Start() {
    auto listening = server::ListenOn("127.0.0.1:0");
    port_ = listening->port;
    listener_ =
        Listener::Start(&dispatcher_, std::move(listening->sockets), options_);
  }
  static std::string Bulk(size_t size) {
    return absl::StrCat("$", size, "\r\n", std::string(size, 'x'), "\r\n");
  }
  static std::string Echo(size_t size) {
    return "*2\r\n$4\r\nECHO\r\n" + Bulk(size);
  }
  static std::string Times(int count, const std::string& bytes) {
    std::string all;
    for (int i = 0; i < count; ++i) all += bytes;
    return all;
  }

  ListenerOptions options_;
  CutOffServer cut_off_;
  StalledCluster cluster_;
  server::Dispatcher dispatcher_{std::make_shared<server::Access>(), &cluster_};
  int port_ = 0;
  std::unique_ptr<Listener> listener_;
};

TEST(ByteQueue, FreesTheRemovedHalfOfALargeChunk) {
  ByteQueue queue;
  queue.Append(std::string(1'000'000, 'a') + "b");
  const char* const rest = queue.Front().data() + 1'000'000;
  queue.RemoveFront(1'000'000);
  queue.Shrink();
  EXPECT_NE(static_cast<const void*>(queue.Front().data()), rest);
  EXPECT_EQ(queue.Front(), "b");
}

TEST_F(RedisListener, AnswersWhatCameBeforeTheEnd) {
  Start();
  const auto exchange = [this](absl::string_view bytes, bool half_close) {
    RawClient client(port_);
    client.Send(bytes);
    if (half_close) client.EndWrites();
    return client.Read();
  };
  EXPECT_EQ(exchange("PING\r\nECHO a\r\nECHO", true), "+PONG\r\n$1\r\na\r\n");
  EXPECT_EQ(exchange("PING\r\nQUIT\r\nPING\r\n", false), "+PONG\r\n+OK\r\n");
  EXPECT_EQ(exchange("PING\r\n*x\r\nPING\r\n", false),
            "+PONG\r\n-ERR Protocol error: invalid multibulk length\r\n");
  EXPECT_EQ(exchange("\x16\x03\x01", false),
            "-ERR TLS is off on this server\r\n");
}

TEST_F(RedisListener, LimitsConnections) {
  options_.max_connections = 1;
  Start();
  RawClient first(port_);
  ASSERT_TRUE(first.Pings());
  EXPECT_EQ(RawClient(port_).Read(), "-ERR max number of clients reached\r\n");
  first.EndWrites();
  EXPECT_EQ(first.Read(), "");
  EXPECT_TRUE(RawClient(port_).Pings());
  EXPECT_EQ(options_.counts->refused_connections, 1u);
}

TEST_F(RedisListener, FreesThePlaceOfAClientThatLeavesDuringARateLimit) {
  kv::ClusterMap map;
  map.namespaces = {
      {{.name = "a", .prefix = "a/", .max_per_second = {.keys = 1}}}};
  dispatcher_.accounts().Follow(map);
  server::NamespaceAccounts::Hint hint;
  dispatcher_.accounts().Find("a/", &hint)->Spend({.keys = 1'000'000'000'000});
  options_.max_connections = 1;
  options_.connection.pending_commands = 4;
  Start();
  // With more commands than it parses, the listener does not read on.
  for (const int commands : {1, 100}) {
    RawClient client(port_);
    ASSERT_TRUE(client.Pings());
    ASSERT_TRUE(client.Send(Times(commands, "INCR a/n\r\n")));
    client.EndWrites();
    EXPECT_EQ(client.Read(), "");
  }
  EXPECT_TRUE(RawClient(port_).Pings());
}

TEST_F(RedisListener, TakesAPipelineThatIsWrittenBeforeAnyReplyIsRead) {
  options_.connection.pending_commands = 4;
  options_.connection.unread_bytes = 100'000;
  options_.connection.stall_time = absl::Minutes(1);
  Start();
  RawClient client(port_);
  ASSERT_TRUE(client.Send(Times(3000, Echo(10'000))));
  client.EndWrites();
  EXPECT_TRUE(client.Read() == Times(3000, Bulk(10'000)));
}

TEST_F(RedisListener, DropsAClientThatOnlyWrites) {
  options_.connection.unread_bytes = 100'000;
  options_.connection.read_ahead_bytes = 100'000;
  options_.connection.stall_time = absl::Milliseconds(50);
  Start();
  RawClient client(port_);
  const std::string command = Echo(100'000);
  int sent = 0;
  while (sent < 2000 && client.Send(command)) ++sent;
  EXPECT_LT(sent, 2000);
  EXPECT_TRUE(RawClient(port_).Pings());
}

TEST_F(RedisListener, DropsAStalledClientThatHoldsUpLargeReplies) {
  options_.connection.reply_memory = 60'000'000;
  options_.connection.stall_time = absl::Milliseconds(50);
  options_.engine.read_memory = 24'000'000;
  options_.engine.timeout = absl::Minutes(1);
  Start();
  RawClient stalled(port_);
  ASSERT_TRUE(stalled.Send(Times(55, Echo(1'000'000))));
  RawClient client(port_);
  ASSERT_TRUE(
      client.Send("MULTI\r\n" + Times(7, Echo(1'000'000)) + "EXEC\r\n"));
  const std::string replies = "+OK\r\n" + Times(7, "+QUEUED\r\n") + "*7\r\n" +
                              Times(7, Bulk(1'000'000));
  EXPECT_TRUE(client.Read(replies.size()) == replies);
  EXPECT_LT(stalled.Read().size(), 55'000'000);
}

TEST_F(RedisListener, RejectsALargeCommandWhenMemoryStaysShort) {
  options_.connection.request_memory = 100'000;
  options_.connection.stall_time = absl::Milliseconds(50);
  Start();
  RawClient client(port_);
  ASSERT_TRUE(client.Send(Echo(1'000'000)));
  EXPECT_THAT(client.Read(1), testing::StartsWith("-ERR too many large"));
  EXPECT_TRUE(client.Pings());
}

TEST_F(RedisListener, AnswersWhatItHasTakenWhenItStops) {
  options_.engine.timeout = options_.stop_time = absl::Minutes(1);
  Start();
  RawClient idle(port_);
  ASSERT_TRUE(idle.Pings());
  RawClient client(port_);
  client.Send("GET k\r\nQUIT\r\n");
  ASSERT_TRUE(cluster_.AwaitRequest());
  std::thread stopping([this] { listener_.reset(); });
  EXPECT_EQ(idle.Read(), "");
  cluster_.Fail();
  EXPECT_THAT(client.Read(), testing::MatchesRegex("-NOPERM .*\r\n\\+OK\r\n"));
  stopping.join();
  EXPECT_EQ(options_.counts->connections, 0u);
}

TEST_F(RedisListener, ACutOffServerKeepsOnlyAClientThatSettlesAWrite) {
  options_.engine.timeout = absl::Minutes(1);
  options_.failover = cut_off_.parts();
  cluster_.later_result = kv::Failure(kv::Code::kTimeout, "no leader");
  Start();
  RawClient writer(port_);
  writer.Send("INCR n\r\n");
  ASSERT_TRUE(cluster_.AwaitRequest());
  // The write is still in flight when younger connections have to leave.
  EXPECT_EQ(RawClient(port_).Read(), "");

  kv::Result unknown = kv::Failure(kv::Code::kUnknown, "no response");
  unknown.value = kv::EncodeFields(kv::UnknownWrite{raft::GroupId(), 7, 3});
  cluster_.Fail(std::move(unknown));
  EXPECT_THAT(writer.Read(1), testing::StartsWith("-UNKNOWN"));
  writer.Send("GET n\r\n");
  EXPECT_THAT(writer.Read(1), testing::StartsWith("-UNAVAILABLE"));
  writer.Send("INCR n\r\n");
  EXPECT_THAT(writer.Read(), testing::StartsWith("-UNAVAILABLE"));
}

TEST(RedisCounts, BoundsAndCleansTheNamesOfUnknownCommands) {
  server::RedisCounts counts;
  counts.AddUnknown("LPUSH");
  counts.AddUnknown("a\"\n\xff");
  for (size_t i = 0; i < 200; ++i) {
    counts.AddUnknown(std::string(1 + i % 20, static_cast<char>('a' + i / 20)));
  }
  counts.AddUnknown("lpush");
  const auto names = counts.unknown();
  EXPECT_EQ(names.size(), server::RedisCounts::kMaxNames + 1);
  EXPECT_EQ(names.at("lpush"), 2u);
  EXPECT_EQ(names.at("other"), 202 - server::RedisCounts::kMaxNames);
}

}  // namespace
}  // namespace kv739::redis

// Connections of lib739kv: what they carry, what ends them, bounds, stop.
#include <sys/socket.h>

#include <atomic>
#include <chrono>
#include <fstream>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_split.h"
#include "client/link/frame_codec.h"
#include "client/runtime/client.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "kv/net/frame.h"
#include "kv/net/socket.h"
#include "kv/request/feed.h"
#include "kv/request/frames.h"
#include "kv/request/transaction.h"
#include "server/request/operation_intake.h"
#include "tests/support/requests.h"
#include "tests/unit/server/rpc/rpc_fakes.h"

namespace kv739::server {
namespace {

using ::testing::HasSubstr;

std::string HelloOfLevel(uint32_t level) {
  v1::ClientHello hello;
  hello.set_program("lib739kv");
  hello.set_feature_level(level);
  return hello.SerializeAsString();
}

// Speaks for the library, byte by byte, and waits.
class RawClient {
 public:
  explicit RawClient(int port) {
    const auto address =
        ResolveHostPort("127.0.0.1:" + std::to_string(port), true);
    socket_ = Socket(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
    EXPECT_EQ(
        connect(socket_.fd(),
                reinterpret_cast<const sockaddr*>(&address->front().storage),
                address->front().size),
        0);
  }

  void Send(const std::string& bytes) {
    EXPECT_EQ(send(socket_.fd(), bytes.data(), bytes.size(), MSG_NOSIGNAL),
              static_cast<ssize_t>(bytes.size()));
  }
  void Say(FrameType type, const std::string& payload) {
    Send(EncodeFrame({type, 0, payload}));
  }
  void Greet() {
    Send(std::string(kClientMagic));
    Say(FrameType::kHello, HelloOfLevel(kv::kOldestLevel));
    const auto answer = Hear();
    ASSERT_TRUE(answer.has_value());
    EXPECT_EQ(answer->first, FrameType::kHello);
    v1::ServerHello hello;
    EXPECT_TRUE(hello.ParseFromString(answer->second));
    EXPECT_EQ(hello.cluster_id(), 7390u);
    EXPECT_EQ(hello.node(), 1u);
  }
  // The next frame; none at the end of the connection.
  std::optional<std::pair<FrameType, std::string>> Hear() {
    while (true) {
      const auto frame = parser_.Next();
      EXPECT_TRUE(frame.ok()) << frame.status();
      if (!frame.ok()) return std::nullopt;
      if (frame->has_value()) {
        return std::pair((*frame)->type, std::string((*frame)->payload));
      }
      const absl::Span<char> room = parser_.Room();
      const ssize_t n = recv(socket_.fd(), room.data(), room.size(), 0);
      if (n <= 0) return std::nullopt;
      parser_.Filled(static_cast<size_t>(n));
    }
  }
  // Results of `count` operations, by tag.
  std::map<uint64_t, kv::Result> Results(size_t count) {
    std::map<uint64_t, kv::Result> results;
    while (results.size() < count) {
      const auto heard = Hear();
      if (!heard.has_value()) break;
      EXPECT_EQ(heard->first, FrameType::kResults);
      std::vector<kv::Result> batch;
      EXPECT_TRUE(client::DecodeAnswers(heard->second, &batch));
      for (kv::Result& result : batch) {
        const uint64_t tag = result.tag;
        EXPECT_TRUE(results.emplace(tag, std::move(result)).second) << tag;
      }
    }
    EXPECT_EQ(results.size(), count);
    return results;
  }

 private:
  Socket socket_;
  FrameParser parser_{kMaxFramePayload};
};

std::string Gets(uint64_t first, uint64_t count) {
  std::string payload;
  kv::AppendVarint(&payload, count);
  for (uint64_t tag = first; tag < first + count; ++tag) {
    kv::AppendRequest({{.key = "k"}}, {.tag = tag, .timeout_ms = 7}, &payload);
  }
  return payload;
}

kv::Result Found(std::string value) {
  kv::Result reply;
  reply.found = true;
  reply.value = std::move(value);
  return reply;
}

class ClientPortTest : public RpcFixture {};

TEST_F(ClientPortTest, AnswersOperations) {
  Start();
  handler_.SetAnswer([](const Operation& operation) {
    EXPECT_EQ(kv::Label::Of(operation), label::kGet);
    EXPECT_FALSE(operation.finds_slot_by_hash);
    EXPECT_EQ(operation.deadline_nanos - operation.start_nanos, 7'000'000u);
    return Found("v" + std::to_string(operation.tag));
  });
  RawClient client(server_->port());
  client.Greet();
  client.Say(FrameType::kRequests, Gets(1, 3));
  client.Say(FrameType::kRequests, Gets(4, 1));
  const auto results = client.Results(4);
  for (uint64_t tag = 1; tag <= 4; ++tag) {
    EXPECT_EQ(results.at(tag).value, "v" + std::to_string(tag));
  }
}

TEST_F(ClientPortTest, GreetsTheProbeOfAServer) {
  Start();
  RawClient probe(server_->port());
  probe.Send(std::string(kClientMagic));
  probe.Say(FrameType::kHello, v1::ClientHello().SerializeAsString());
  EXPECT_EQ(probe.Hear().value().first, FrameType::kHello);
}

TEST_F(ClientPortTest, GivesTheMap) {
  Start();
  RawClient client(server_->port());
  client.Greet();
  client.Say(FrameType::kAskMap, "");
  const auto heard = client.Hear();
  ASSERT_TRUE(heard.has_value());
  EXPECT_EQ(heard->first, FrameType::kMap);
  v1::GetMapResponse map;
  ASSERT_TRUE(map.ParseFromString(heard->second));
  EXPECT_EQ(map.epoch(), 5u);
}

TEST_F(ClientPortTest, EveryRequestForTheMapIsAnswered) {
  Start();
  RawClient client(server_->port());
  client.Greet();
  constexpr int kRequests = 1000;
  std::string all;
  for (int i = 0; i < kRequests; ++i) {
    all += EncodeFrame({FrameType::kAskMap, 0, ""});
  }
  client.Send(all);
  for (int i = 0; i < kRequests; ++i) {
    const auto heard = client.Hear();
    ASSERT_TRUE(heard.has_value());
    ASSERT_EQ(heard->first, FrameType::kMap);
    ASSERT_FALSE(heard->second.empty());
  }
}

TEST(ResultQueue, QueuesShareABoundThatSparesClientsThatKeepUp) {
  StreamLimits limits;
  limits.max_total_bytes = 3'500'000;
  const auto kept = [](ResultQueue* queue, uint32_t results) {
    EXPECT_EQ(queue->Admit(results), results);
    for (uint32_t i = 0; i < results; ++i) {
      kv::Result reply = Found(std::string(1'000'000, 'x'));
      queue->Answer(&reply);
    }
    int values = 0;
    while (const auto batch = queue->Take()) {
      for (const kv::Result& reply : batch->replies)
        values += !reply.value.empty();
    }
    return values;
  };
  RequestCounts counts;
  ResultQueue queue(limits, &counts, FrontEnd::kNative);
  {
    ResultQueue stalled(limits, &counts, FrontEnd::kNative);
    stalled.Admit(1);
    kv::Result reply = Found(std::string(3'400'000, 'x'));
    stalled.Answer(&reply);
    EXPECT_EQ(kept(&queue, 5), 1);
  }
  EXPECT_EQ(kept(&queue, 5), 3);
}

TEST(ResultQueue, EventsCountUntilTheyAreSent) {
  StreamLimits limits;
  limits.events->limit = 100'000;
  const auto send = [](ResultQueue* queue, size_t bytes) {
    queue->Admit(1);
    kv::Result page{.label = {kv::Action::kWatch}};
    page.value.assign(bytes, 'x');
    queue->Answer(&page);
    return queue->Take()->replies[0].code;
  };
  RequestCounts counts;
  ResultQueue slow(limits, &counts, FrontEnd::kNative);
  ResultQueue other(limits, &counts, FrontEnd::kNative);
  EXPECT_EQ(send(&slow, 100'000), kv::Code::kOk);
  EXPECT_EQ(send(&other, 100'000), kv::Code::kOverloaded);
  EXPECT_EQ(send(&other, 100), kv::Code::kOk);
  EXPECT_EQ(slow.Take(), nullptr);
  EXPECT_EQ(send(&other, 100'000), kv::Code::kOk);
  other.Break();
  EXPECT_EQ(limits.events->used, 0U);
}

TEST(ResultQueue, SmallAndLargeResultsTakeTurns) {
  RequestCounts counts;
  ResultQueue queue(StreamLimits(), &counts, FrontEnd::kNative);
  const auto answer = [&queue](size_t bytes) {
    queue.Admit(1);
    kv::Result reply = Found(std::string(bytes, 'x'));
    queue.Answer(&reply);
  };
  const auto next = [&queue] { return queue.Take()->replies[0].value.size(); };
  answer(1'000'000);
  answer(1'000'001);
  answer(1);
  EXPECT_EQ(next(), 1U);
  answer(2);
  EXPECT_EQ(next(), 1'000'000U);
  EXPECT_EQ(next(), 2U);
  EXPECT_EQ(next(), 1'000'001U);
  EXPECT_TRUE(queue.idle());
}

TEST_F(ClientPortTest, LargeValuesArriveWhole) {
  Start();
  const std::string large(3 << 20, 'x');
  handler_.SetAnswer([&](const Operation&) { return Found(large); });
  RawClient client(server_->port());
  client.Greet();
  client.Say(FrameType::kRequests, Gets(1, 8));
  for (const auto& [tag, result] : client.Results(8)) {
    EXPECT_EQ(result.value, large) << tag;
  }
}

// Each gets a sentence and the end, and others are served.
TEST_F(ClientPortTest, NonsenseEndsTheConnectionWithASentence) {
  RpcServerOptions options = TestOptions();
  options.key_value.stream.max_message_operations = 3;
  Start(std::move(options));
  handler_.SetAnswer([](const Operation&) { return Found("v"); });
  struct Case {
    const char* what;
    bool greets;
    std::string bytes;
    const char* sentence;
  };
  const Case cases[] = {
      {"no hello", false, EncodeFrame({FrameType::kRequests, 0, Gets(1, 1)}),
       "not a hello"},
      {"a hello that is too long", false,
       EncodeFrame({FrameType::kHello, 0, std::string(5000, 'x')}),
       "the limit is 4096"},
      {"a client before the previous release", false,
       EncodeFrame({FrameType::kHello, 0, HelloOfLevel(kv::kOldestLevel - 1)}),
       "upgrade lib739kv and the kv739 command to"},
      {"no frame", true, std::string(64, 'x'), "protocol version"},
      {"a peer's frame", true, EncodeFrame({FrameType::kBatch, 0, ""}),
       "from a client"},
      {"a second hello", true, EncodeFrame({FrameType::kHello, 0, ""}),
       "from a client"},
      {"no batch", true, EncodeFrame({FrameType::kRequests, 0, "\xff\xff"}),
       "malformed batch"},
      {"bytes behind a batch", true,
       EncodeFrame({FrameType::kRequests, 0, Gets(1, 1) + "x"}),
       "malformed batch"},
      {"too many operations", true,
       EncodeFrame({FrameType::kRequests, 0, Gets(1, 4)}), "the limit is 3"},
  };
  for (const Case& c : cases) {
    SCOPED_TRACE(c.what);
    RawClient client(server_->port());
    if (c.greets) {
      client.Greet();
    } else {
      client.Send(std::string(kClientMagic));
    }
    client.Send(c.bytes);
    const auto heard = client.Hear();
    ASSERT_TRUE(heard.has_value());
    ASSERT_EQ(heard->first, FrameType::kRefusal);
    EXPECT_THAT(heard->second, HasSubstr(c.sentence));
    EXPECT_FALSE(client.Hear().has_value());
  }
  RawClient client(server_->port());
  client.Greet();
  client.Say(FrameType::kRequests, Gets(1, 3));
  client.Results(3);
}

TEST_F(ClientPortTest, TooManyOperationsUnderWayAreRefused) {
  RpcServerOptions options = TestOptions();
  options.key_value.stream.max_operations = 10;
  Start(std::move(options));
  RawClient client(server_->port());
  client.Greet();
  client.Say(FrameType::kRequests, Gets(1, 12));
  for (const auto& [tag, result] : client.Results(2)) {
    EXPECT_EQ(result.code, kv::Code::kOverloaded) << tag;
  }
  EXPECT_EQ(handler_.Take(10).size(), 10u);
}

TEST_F(ClientPortTest, OneMessageHasABoundedNumberOfTransactionSteps) {
  Start(TestOptions());
  RawClient client(server_->port());
  client.Greet();
  kv::Transaction reads;
  reads.branches[kv::kThen].assign(kv::kMaxTransactionSteps, {.key = "k"});
  const kv::Request request = *kv::TransactionRequest(reads);
  const size_t fit = OperationIntake::kMaxTransactionParts / reads.size();
  std::string payload;
  kv::AppendVarint(&payload, fit + 2);
  for (uint64_t tag = 1; tag <= fit + 2; ++tag) {
    kv::AppendRequest(request, {.tag = tag}, &payload);
  }
  client.Say(FrameType::kRequests, payload);
  for (const auto& [tag, result] : client.Results(2)) {
    EXPECT_GT(tag, fit);
    EXPECT_EQ(result.code, kv::Code::kOverloaded);
  }
  EXPECT_EQ(handler_.Take(fit).size(), fit);
}

TEST_F(ClientPortTest, AClientThatReadsNoEventsLosesTheirBudget) {
  constexpr uint64_t kPageBytes = 4 << 20;
  constexpr uint64_t kPages = 8;  // more than the sockets hold
  RpcServerOptions options = TestOptions();
  const auto budget = options.key_value.stream.events;
  budget->limit = kPages * kPageBytes;
  Start(std::move(options));
  handler_.SetAnswer([](const Operation& /*watch*/) {
    return Found(std::string(kPageBytes, 'x'));
  });
  RawClient client(server_->port());
  client.Greet();
  kv::Request watch{{kv::Action::kWatch, "k"}};
  watch.SetBody(kv::FeedRequest());
  std::string watches;
  kv::AppendVarint(&watches, kPages);
  for (uint64_t tag = 1; tag <= kPages; ++tag) {
    kv::AppendRequest(watch, {.tag = tag}, &watches);
  }
  client.Say(FrameType::kRequests, watches);
  const absl::Time end = absl::Now() + kPatience;
  for (const bool scarce : {true, false}) {
    while (budget->IsScarce() != scarce) {
      ASSERT_LT(absl::Now(), end) << scarce;
      handler_.AwaitTicks(1);
    }
  }
}

// What is under way is answered, then the connection ends.
TEST_F(ClientPortTest, AStopWaitsForAnswers) {
  Start();
  RawClient client(server_->port());
  client.Greet();
  RawClient idle(server_->port());
  idle.Greet();
  client.Say(FrameType::kRequests, Gets(1, 1));
  std::vector<Operation> operations = handler_.Take(1);
  ASSERT_EQ(operations.size(), 1u);
  std::thread stop([this] { server_->Shutdown(absl::Now() + kPatience); });
  EXPECT_FALSE(idle.Hear().has_value());
  client.Say(FrameType::kRequests, Gets(2, 1));
  EXPECT_EQ(client.Results(1).at(2).code, kv::Code::kUnavailable);
  kv::Result reply = Found("late");
  reply.tag = 1;
  operations[0].sink->Deliver(std::move(reply));
  operations[0].sink->Flush();
  EXPECT_EQ(client.Results(1).at(1).value, "late");
  EXPECT_FALSE(client.Hear().has_value());
  stop.join();
}

TEST_F(ClientPortTest, ClientsThatAreSentAwayGetTheirResults) {
  Start();
  RawClient client(server_->port());
  client.Greet();
  RawClient idle(server_->port());
  idle.Greet();
  client.Say(FrameType::kRequests, Gets(1, 1));
  std::vector<Operation> operations = handler_.Take(1);
  ASSERT_EQ(operations.size(), 1u);
  server_->SendClientsAway();
  EXPECT_FALSE(idle.Hear().has_value());

  handler_.SetAnswer([](const Operation&) { return Found("served"); });
  client.Say(FrameType::kRequests, Gets(2, 1));
  EXPECT_EQ(client.Results(1).at(2).value, "served");
  kv::Result reply = Found("late");
  reply.tag = 1;
  operations[0].sink->Deliver(std::move(reply));
  operations[0].sink->Flush();
  EXPECT_EQ(client.Results(1).at(1).value, "late");
  EXPECT_FALSE(client.Hear().has_value());

  RawClient next(server_->port());
  next.Greet();
  next.Say(FrameType::kRequests, Gets(3, 1));
  EXPECT_EQ(next.Results(1).at(3).value, "served");
}

class Waited : public client::SyncOperation {
 public:
  using client::SyncOperation::SyncOperation;
};

std::shared_ptr<Waited> Get(client::Client* client) {
  kv::Request request;
  request.key = "k";
  auto operation = std::make_shared<Waited>(std::move(request));
  operation->deadline = client->DeadlineIn(60'000);
  EXPECT_EQ(client->Submit(operation), KV739_OK);
  operation->Wait();
  return operation;
}

// The library itself, over connections that break.
TEST_F(ClientPortTest, TheLibraryComesBackAfterABreak) {
  Start();
  const int port = server_->port();
  kv::ClusterMap map = MakeMap({port});
  handler_.SetMap(std::make_shared<const kv::ClusterMap>(map));
  handler_.SetAnswer([](const Operation&) { return Found("v"); });
  const auto client = client::Client::Make(map, {});
  EXPECT_EQ(Get(client.get())->result.value, "v");
  server_->Shutdown(absl::Now() + kPatience);
  server_.reset();
  RpcServerOptions options = TestOptions();
  options.listen = "127.0.0.1:" + std::to_string(port);
  Start(std::move(options));
  EXPECT_EQ(Get(client.get())->result.value, "v");
  client->Close();
}

// The local addresses of this process's connections to a port of 127.0.0.1.
std::set<std::string> ConnectionsTo(int port) {
  const std::string peer = absl::StrFormat(":%04X", port);
  std::set<std::string> connections;
  std::ifstream table("/proc/self/net/tcp");
  for (std::string line; std::getline(table, line);) {
    const std::vector<std::string> fields =
        absl::StrSplit(line, ' ', absl::SkipEmpty());
    const bool established = fields[3] == "01";
    if (established && absl::EndsWith(fields[2], peer)) {
      connections.insert(fields[1]);
    }
  }
  return connections;
}

class UnusedConnectionTest : public ClientPortTest {
 protected:
  void SetUp() override {
    Start();
    const kv::ClusterMap map = MakeMap({server_->port()});
    handler_.SetMap(std::make_shared<const kv::ClusterMap>(map));
    handler_.SetAnswer([](const Operation&) { return Found("v"); });
    client_ = client::Client::Make(map, {});
  }
  void TearDown() override { client_->Close(); }

  std::unique_ptr<client::Client> client_;
};

TEST_F(UnusedConnectionTest, IsClosedAndOpenedAgainForTheNextRequest) {
  ASSERT_EQ(Get(client_.get())->result.value, "v");
  const std::set<std::string> first = ConnectionsTo(server_->port());
  ASSERT_EQ(first.size(), 1u);
  for (int i = 0; i < 3; ++i) {
    client_->CloseUnusedConnections();
    EXPECT_EQ(Get(client_.get())->result.value, "v");
    EXPECT_EQ(ConnectionsTo(server_->port()), first);
  }
  const absl::Time end = absl::Now() + kPatience;
  while (!ConnectionsTo(server_->port()).empty()) {
    ASSERT_LT(absl::Now(), end);
    client_->CloseUnusedConnections();
  }
  EXPECT_EQ(Get(client_.get())->result.value, "v");
}

TEST_F(UnusedConnectionTest, ClosingLosesNoRequest) {
  std::atomic<bool> done = false;
  std::thread closer([&] {
    while (!done) client_->CloseUnusedConnections();
  });
  for (int i = 0; i < 300; ++i) {
    EXPECT_EQ(Get(client_.get())->result.value, "v");
  }
  done = true;
  closer.join();
  EXPECT_EQ(client_->Stats().disconnects, 0u);
}

}  // namespace
}  // namespace kv739::server

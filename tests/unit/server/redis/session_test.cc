// Order, batching, conflicts, failures and limits of the Redis front end. The
// replies to single commands are compared with Redis in tests/redis/.
#include <gmock/gmock.h>

#include <functional>
#include <random>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "server/admission/namespace_ttl.h"
#include "tests/unit/server/redis/session_fixture.h"

namespace kv739::redis {
namespace {

using ::testing::AllOf;
using ::testing::Each;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::StartsWith;

class SessionTest : public SessionFixture {
 protected:
  // Runs `change` just before each of the next transactions that write.
  void BeforeCommits(int times, const std::function<void()>& change) {
    backend_.intercept = [times, change](const kv::Request& request) mutable {
      if (request.action == kv::Action::kTransaction && times-- > 0) change();
      return std::optional<kv::Result>();
    };
  }
  void FailRequests(kv::Code code, const std::string& message = "no leader",
                    kv::Subcode subcode = kv::Subcode::kNone) {
    backend_.intercept = [=](const kv::Request& /*request*/) {
      return kv::Failure(code, message, subcode);
    };
  }
  static std::string WithKeys(std::string command, int keys,
                              absl::string_view suffix = "") {
    for (int n = 0; n < keys; ++n) absl::StrAppend(&command, " k", n, suffix);
    return command;
  }
};

TEST_F(SessionTest, APipelineWithoutDecisionsIsOneRequest) {
  backend_.Put("n", "5");
  backend_.Put("s", "ab");
  EXPECT_THAT(Pipeline({"GET n", "INCR n", "INCRBY n 4", "EXPIRE n 10", "TTL n",
                        "APPEND s c", "GET s", "SET a 1", "GET a", "DEL a b"}),
              ElementsAre("$1 5", ":6", ":10", ":1", ":10", ":3", "$3 abc",
                          "+OK", "$1 1", ":1"));
  ASSERT_EQ(backend_.requests.size(), 1u);
  EXPECT_TRUE(backend_.requests[0].As<kv::Transaction>()->comparisons.empty());
  EXPECT_EQ(backend_.keys["n"].bytes, "10");
  EXPECT_EQ(backend_.keys["n"].expiry, 10'000u);
}

TEST_F(SessionTest, PipelinesEqualTheirCommandsOneByOne) {
  const std::vector<std::string> forms = {
      "GET @",         "SET @ 7",
      "SET @ x EX 50", "SET @ 9223372036854775806",
      "DEL @ @",       "SET @ 3 KEEPTTL",
      "SETNX @ 1",     "INCR @",
      "DECR @",        "INCRBY @ 2",
      "TTL @",         "EXPIRE @ 20",
      "EXPIRE @ 0",    "PERSIST @",
      "APPEND @ 1",    "EXISTS @ @",
      "HSET @ f 1",    "HDEL @ f",
      "HGETALL @",     "RENAME @ @",
      "TYPE @",        "MGET @ @"};
  std::mt19937 random(1);  // NOLINT(cert-msc32-c,cert-msc51-cpp)
  FakeBackend other_backend;
  TestServer other_server(&other_backend);
  const auto other = other_server.Connect();
  for (int round = 0; round < 2000; ++round) {
    std::vector<std::string> lines(1 + random() % 5);
    for (std::string& line : lines) {
      line = forms[random() % forms.size()];
      for (char& c : line) {
        if (c == '@') c = static_cast<char>('a' + random() % 2);
      }
      other->Send({line});
      other_backend.RunUntilIdle();
    }
    ASSERT_EQ(Pipeline(lines), other->Take())
        << ::testing::PrintToString(lines);
    ASSERT_EQ(backend_.keys.size(), other_backend.keys.size());
    for (const auto& [key, stored] : other_backend.keys) {
      ASSERT_EQ(backend_.keys[key].bytes, stored.bytes);
      ASSERT_EQ(backend_.keys[key].expiry, stored.expiry);
    }
  }
}

TEST_F(SessionTest, ACommandThatDoesNothingWritesNothing) {
  backend_.Put("k", "v");
  EXPECT_THAT(Pipeline({"SETNX k w", "PERSIST k", "HDEL h f"}), Each(":0"));
  ASSERT_EQ(backend_.requests.size(), 2u);  // a reservation, and its end
  EXPECT_TRUE(
      absl::c_none_of(backend_.requests, std::mem_fn(&kv::Request::IsWrite)));
}

TEST_F(SessionTest, AHashKeepsItsExpiryExactly) {
  Pipeline({"HSET h f 1", "EXPIRE h 10"});
  backend_.intercept = [this](const kv::Request& /*request*/) {
    backend_.time += absl::Milliseconds(7);
    return std::optional<kv::Result>();
  };
  EXPECT_EQ(Do("HINCRBY h f 1"), ":2");
  EXPECT_EQ(backend_.keys["h"].expiry, 10'000u);
}

TEST_F(SessionTest, APipelineSeesTheTimeToLiveOfANamespace) {
  const auto map = std::make_shared<kv::ClusterMap>();
  map->feature_level = kv::kFeatureLevel;
  map->namespaces = {{{.name = "c", .prefix = "c/", .max_ttl_ms = 60'000}}};
  backend_.before_write = [&map](kv::Request* write) {
    return server::ApplyNamespaceTtl(map->namespaces, write);
  };
  TestServer server(&backend_, {.map = [map] { return std::shared_ptr(map); }});
  const auto client = server.Connect();
  client->Send({"SET c/a 1", "TTL c/a", "INCR c/n", "INCR c/n",
                "EXPIRE c/n 5 NX", "SET c/s x EX 9", "APPEND c/s y", "TTL c/s",
                "SET c/q 1 EX 61", "EXPIRE c/q 5"});
  backend_.RunUntilIdle();
  EXPECT_THAT(client->Take(),
              ElementsAre("+OK", ":60", ":1", ":2", ":0", "+OK", ":2", ":9",
                          HasSubstr("must expire within"), ":0"));
  client->Send({"APPEND c/s z", "PING"});
  backend_.RunUntilIdle();
  EXPECT_EQ(backend_.keys["c/s"].expiry, 9000u);
}

TEST_F(SessionTest, ExecIsRepeatedAfterAConflict) {
  backend_.Put("k", "1");
  BeforeCommits(3, [this] { backend_.Put("k", "10"); });
  EXPECT_EQ(Pipeline({"MULTI", "INCRBYFLOAT k 0.5", "EXEC"}).back(),
            "*1 $4 10.5");
}

TEST_F(SessionTest, PollingForALockWritesNothing) {
  EXPECT_EQ(Do("SET lock a NX PX 5000"), "+OK");
  for (const char* poll : {"SET lock b NX GET", "SETNX lock c"}) {
    EXPECT_NE(Do(poll), "+OK");
    EXPECT_TRUE(
        absl::c_none_of(backend_.requests, std::mem_fn(&kv::Request::IsWrite)));
  }
  EXPECT_EQ(Do("GETDEL lock"), "$1 a");
  EXPECT_EQ(Do("SETNX lock d"), ":1");
}

TEST_F(SessionTest, ConditionalWritesLeaveExistingKeysAlone) {
  backend_.Put("b", "old");
  EXPECT_THAT(Pipeline({"SET a 1 NX", "MSETNX c 1 b 1", "INCR n", "GET b"}),
              ElementsAre("+OK", ":0", ":1", "$3 old"));
  EXPECT_FALSE(backend_.keys.contains("c"));
  backend_.Put("held", "old");
  backend_.before_write = [](kv::Request*) {
    return absl::InvalidArgumentError("no");
  };
  EXPECT_EQ(Do("SET held new NX"), "$-1");
}

TEST_F(SessionTest, WatchSeesAChangeOfTheExpiryJustBeforeTheCommit) {
  backend_.Put("k", "1");
  BeforeCommits(1, [this] { backend_.keys["k"].expiry = 5000; });
  EXPECT_THAT(
      Pipeline({"WATCH k", "MULTI", "SELECT 1", "SET x 1", "EXEC", "GET k"}),
      ElementsAre("+OK", "+OK", "+QUEUED", "+QUEUED", "*-1", "$1 1"));
  EXPECT_EQ(backend_.keys.size(), 1u);
}

TEST_F(SessionTest, ExecFailsIfAWatchedKeyWasReadInAnotherState) {
  for (const char* read : {"GET k", "MGET a k", "EXISTS k", "EVAL GET_k 0"}) {
    Do("WATCH k");
    backend_.Put("k", "50");
    EXPECT_THAT(Do(read), testing::AnyOf("$2 50", "*2 $-1 $2 50", ":1"));
    backend_.keys.erase("k");
    EXPECT_EQ(Pipeline({"MULTI", "SET paid 1", "EXEC"}).back(), "*-1") << read;
  }
  EXPECT_THAT(Pipeline({"WATCH k", "GET k", "MULTI", "SET k 1", "EXEC"}),
              ElementsAre("+OK", "$-1", "+OK", "+QUEUED", "*1 +OK"));
  EXPECT_EQ(
      Pipeline({"WATCH k", "EXPIRE k 9", "PERSIST k", "MULTI", "EXEC"}).back(),
      "*-1");
}

TEST_F(SessionTest, AReadBeforeUnwatchDoesNotAbortALaterExec) {
  Do("WATCH k");
  backend_.Put("k", "1");
  EXPECT_THAT(Pipeline({"GET k", "UNWATCH"}), ElementsAre("$1 1", "+OK"));
  EXPECT_EQ(Pipeline({"WATCH k", "MULTI", "EXEC"}).back(), "*0");
}

TEST_F(SessionTest, AnExpiryBeyondTheLimitIsRejected) {
  Do("SET k 1");
  for (const char* line : {"SET k 2 EXAT 99999999999", "SETEX k 400000000 2",
                           "EXPIRE k 400000000", "GETEX k EX 400000000"}) {
    EXPECT_THAT(Do(line), HasSubstr("the limit is 10 years")) << line;
  }
  EXPECT_THAT(Pipeline({"GET k", "TTL k"}), ElementsAre("$1 1", ":-1"));
}

TEST_F(SessionTest, ASubscriptionToAMissingFeatureIsRejected) {
  for (const Arguments& words :
       std::vector<Arguments>{{"SUBSCRIBE", "news", "__keyevent@0__:expired"},
                              {"PSUBSCRIBE", "__keyspace@0__:traefik*"},
                              {"PSUBSCRIBE", "__key*__:*"},
                              {"SUBSCRIBE", "__redis__:invalidate"}}) {
    connection_->session->Add({words});
    EXPECT_THAT(Pipeline({}), ElementsAre(HasSubstr("does not support")));
  }
}

TEST_F(SessionTest, ExecFailsIfItsWatchHasFailed) {
  FailRequests(kv::Code::kTimeout);
  EXPECT_THAT(Do("WATCH k"), StartsWith("-UNAVAILABLE"));
  backend_.intercept = nullptr;
  EXPECT_THAT(Pipeline({"MULTI", "SET k 1", "EXEC"}).back(),
              StartsWith("-EXECABORT"));
  EXPECT_TRUE(backend_.keys.empty());
}

TEST_F(SessionTest, ABadSubcommandAbortsExec) {
  for (const char* line : {"CLIENT NOTHING", "CONFIG SET a b", "CONFIG GET",
                           "COMMAND NOTHING", "FUNCTION LIST"}) {
    EXPECT_THAT(Pipeline({"MULTI", "SET k 1", line, "EXEC"}),
                ElementsAre("+OK", "+QUEUED", StartsWith("-ERR"),
                            StartsWith("-EXECABORT")));
  }
  EXPECT_TRUE(backend_.keys.empty());
  EXPECT_EQ(Pipeline({"MULTI", "CLIENT GETNAME", "EXEC"}).back(), "*1 $-1");
}

TEST_F(SessionTest, BadArgumentsGetTheErrorsOfRedis) {
  EXPECT_THAT(Do("EXEC now"),
              StartsWith("-EXECABORT Transaction discarded because of: wrong"));
  EXPECT_THAT(Do("SELECT 2147483648"),
              StartsWith("-ERR value is out of range"));
  EXPECT_THAT(Do("EVAL malformed -1"), StartsWith("-ERR Number of keys"));
  EXPECT_THAT(Do("EVALSHA " + std::string(40, '0') + " 1"),
              StartsWith("-ERR Number of keys"));
  EXPECT_THAT(Do("EVALSHA short 1"), StartsWith("-NOSCRIPT"));
}

TEST_F(SessionTest, EndlessConflictsEndAsUnavailable) {
  BeforeCommits(1000, [this] {
    backend_.Put("k", "1");
    backend_.time += absl::Milliseconds(100);
  });
  EXPECT_THAT(Do("GETSET k 2"), StartsWith("-UNAVAILABLE other clients"));
  EXPECT_EQ(backend_.time, absl::Milliseconds(1800));
}

TEST_F(SessionTest, AnUnknownOutcomeFailsWhatWaitsBehindIt) {
  FailRequests(kv::Code::kUnknown);
  connection_->Send({"INCR k"});
  EXPECT_THAT(Pipeline({"SET a 1", "SELECT 1", "MULTI", "SET b 1"}),
              ElementsAre(StartsWith("-UNKNOWN"), StartsWith("-UNAVAILABLE"),
                          "+OK", "+OK", StartsWith("-UNAVAILABLE")));
  EXPECT_EQ(backend_.requests.size(), 1u);
  backend_.intercept = nullptr;
  EXPECT_THAT(Pipeline({"SET c 1", "EXEC", "SET d 1"}),
              ElementsAre("+QUEUED", StartsWith("-EXECABORT"), "+OK"));
  EXPECT_EQ(backend_.keys.size(), 1u);
}

TEST_F(SessionTest, CommandsOnKeysWaitUntilAnUnknownWriteIsSettled) {
  server_.services.allow_flush = true;
  for (const char* write : {"INCR n", "GETSET k 2", "FLUSHALL"}) {
    backend_.Put("k", "1");
    kv::Result settlement = kv::Failure(kv::Code::kTimeout, "no leader");
    backend_.intercept =
        [&](const kv::Request& request) -> std::optional<kv::Result> {
      if (request.session == 7 && request.sequence == 3) return settlement;
      if (!request.IsWrite()) return std::nullopt;
      kv::Result unknown = kv::Failure(kv::Code::kUnknown, "no response");
      unknown.value = kv::EncodeFields(kv::UnknownWrite{raft::GroupId(), 7, 3});
      return unknown;
    };
    EXPECT_THAT(Do(write), StartsWith("-UNKNOWN"));
    EXPECT_THAT(Pipeline({"PING", "MULTI", "GET k"}),
                ElementsAre("+PONG", "+OK", "+QUEUED"));
    EXPECT_TRUE(backend_.requests.empty());
    for (const char* next : {"EXEC", "GET k", "SET k 3", "WATCH k", "DBSIZE"}) {
      EXPECT_THAT(Do(next), AllOf(StartsWith("-UNAVAILABLE"),
                                  HasSubstr("may still take effect")));
      EXPECT_EQ(backend_.requests.size(), 1u) << next;
    }
    settlement = kv::Failure(kv::Code::kSequenceRefused, "it was used");
    EXPECT_THAT(Pipeline({"UNWATCH", "GET k"}), ElementsAre("+OK", "$1 1"));
    EXPECT_EQ(Do("GET k"), "$1 1");
    EXPECT_EQ(backend_.requests.size(), 1u);
  }
}

TEST_F(SessionTest, AClientIsSettlingForALimitedTimeAndWhileItOnlyReads) {
  kv::Result settlement = kv::Failure(kv::Code::kTimeout, "no leader");
  backend_.intercept =
      [&](const kv::Request& request) -> std::optional<kv::Result> {
    if (request.session == 7) return settlement;
    if (!request.IsWrite()) return std::nullopt;
    kv::Result unknown = kv::Failure(kv::Code::kUnknown, "no response");
    unknown.value = kv::EncodeFields(kv::UnknownWrite{raft::GroupId(), 7, 3});
    return unknown;
  };
  const auto write_and_read = [this] {
    connection_ = server_.Connect();
    EXPECT_FALSE(connection_->session->IsSettling());
    // The last write was sent before the client knew of the outcome.
    EXPECT_THAT(Pipeline({"INCR n", "DBSIZE", "INCR n"}).at(0),
                StartsWith("-UNKNOWN"));
    EXPECT_THAT(Do("GET n"), StartsWith("-UNAVAILABLE"));
    EXPECT_TRUE(connection_->session->IsSettling());
  };
  write_and_read();
  backend_.time += Session::kSettleTime;
  EXPECT_FALSE(connection_->session->IsSettling());

  write_and_read();
  EXPECT_THAT(Do("INCR n"), StartsWith("-UNAVAILABLE"));
  EXPECT_FALSE(connection_->session->IsSettling());

  write_and_read();
  settlement = kv::Failure(kv::Code::kSequenceRefused, "it was used");
  EXPECT_EQ(Do("GET n"), "$-1");
  EXPECT_FALSE(connection_->session->IsSettling());
}

TEST_F(SessionTest, AFullDiskOrNamespaceIsOutOfMemory) {
  FailRequests(kv::Code::kOverloaded, "no space", kv::Subcode::kDiskFull);
  EXPECT_THAT(Do("SET k v"), StartsWith("-OOM"));
  backend_.intercept = [](const kv::Request& request) {
    return absl::StrContains(absl::StrCat(request.key, request.payload()),
                             "full")
               ? std::optional(kv::Failure(kv::Code::kOverQuota, "quota"))
               : std::nullopt;
  };
  EXPECT_THAT(Pipeline({"SET a 1", "SET full 1", "SET b 1"}),
              ElementsAre("+OK", "-OOM quota", "+OK"));
}

TEST_F(SessionTest, ConnectionsThatWaitForOneKeyShareACommit) {
  Do("EVAL HINCRBY_h_f_1 1 h");
  backend_.requests.clear();
  std::vector<std::unique_ptr<TestConnection>> connections(50);
  for (auto& connection : connections) {
    connection = server_.Connect();
    connection->Send({"EVAL HINCRBY_h_f_1 1 h"});
  }
  backend_.RunUntilIdle();
  EXPECT_EQ(backend_.requests.size(), 4u);
  for (size_t n = 0; n < connections.size(); ++n) {
    EXPECT_THAT(connections[n]->Take(), ElementsAre(absl::StrCat(":", n + 2)));
  }
}

TEST_F(SessionTest, AStoppedScriptWritesNothingAndSparesItsNeighbors) {
  EXPECT_THAT(
      Pipeline({"SET a 1", "EVAL SET_b_1;stop 0", "INCR a", "EXISTS b"}),
      ElementsAre("+OK", "-ERR stopped", ":2", ":0"));
  EXPECT_THAT(Do("EVAL_RO SET_b_1 0"), HasSubstr("read-only"));
}

TEST_F(SessionTest, AScriptThatOnlyReadsSeesOneInstant) {
  backend_.Put("a", "old");
  backend_.Put("b", "old");
  bool changed = false;
  backend_.intercept = [&](const kv::Request& request) {
    if (request.key == "b" && !std::exchange(changed, true)) {
      backend_.Put("a", "new");
      backend_.Put("b", "new");
    }
    return std::optional<kv::Result>();
  };
  EXPECT_EQ(Do("EVAL MGET_a_b 1 a"), "*2 $3 new $3 new");
}

TEST_F(SessionTest, ALargeWriteIsCommittedInPieces) {
  EXPECT_EQ(Do(WithKeys("MSET", 20000, " v")), "+OK");
  EXPECT_EQ(backend_.keys.size(), 20000);
  EXPECT_GT(backend_.requests.size(), 4);
  for (const kv::Request& request : backend_.requests) {
    EXPECT_LT(request.bytes(), 1 << 20);
    EXPECT_EQ(request.key, backend_.requests.front().key);
  }
}

TEST_F(SessionTest, APieceWithoutAnAnswerWritesNothing) {
  backend_.intercept =
      [](const kv::Request& request) -> std::optional<kv::Result> {
    if (request.extension->pieces != 2) return std::nullopt;
    return kv::Failure(kv::Code::kUnknown, "no answer");
  };
  EXPECT_THAT(Do(WithKeys("MSET", 20000, " v")), StartsWith("-UNAVAILABLE"));
  EXPECT_TRUE(backend_.keys.empty());
}

TEST_F(SessionTest, ACommandOnManyKeysIsAtomic) {
  EXPECT_THAT(Pipeline({"SET k2400 v", WithKeys("MSET", 1000, " v")}),
              Each("+OK"));
  EXPECT_THAT(Do(WithKeys("MGET", 17000)), StartsWith("*17000 $1 v $1 v"));
  EXPECT_EQ(Do(WithKeys("EXISTS", 17000)), ":1001");
  // Between any two requests, the first key and the last one change together.
  backend_.intercept = [this](const kv::Request&) {
    if (backend_.requests.size() < 30) {
      const std::string value = absl::StrCat(100 + backend_.requests.size());
      for (const char* key : {"k0", "k16999"}) backend_.Put(key, value);
    }
    return std::optional<kv::Result>();
  };
  const std::string values = Do(WithKeys("MGET", 17000));
  EXPECT_THAT(values,
              StartsWith("*17000 $3 " + values.substr(values.size() - 3)));
  backend_.intercept = nullptr;
  backend_.keys.erase("k16999");
  EXPECT_THAT(Pipeline({WithKeys("DEL", 17000), "PING"}),
              ElementsAre(":1001", "+PONG"));
}

TEST_F(SessionTest, LargeValuesAreReadInParts) {
  const std::string large(600'000, 'x');
  for (int n = 0; n < 5; ++n) backend_.Put(absl::StrCat("k", n), large);
  EXPECT_GT(Do(WithKeys("MGET", 5)).size(), 5 * large.size());
  EXPECT_THAT(Pipeline({"STRLEN k0", "STRLEN k1", "STRLEN k2"}),
              Each(":600000"));
  EXPECT_THAT(Do("APPEND k0 " + large), HasSubstr("the limit is 1024000"));
}

class ReadBudgetTest : public SessionTest {
 protected:
  static constexpr size_t kValueBytes = 600'000;

  ReadBudgetTest() {
    for (int n = 0; n < 12; ++n) {
      backend_.Put(absl::StrCat("k", n), std::string(kValueBytes, 'x'));
    }
  }
  void Send(int connections, const std::string& line) {
    for (int n = 0; n < connections; ++n) {
      clients_.emplace_back(small_.Connect())->Send({line});
    }
  }

  TestServer small_{&backend_,
                    {.max_command_bytes = 5 << 20, .read_memory = 4 << 20}};
  std::vector<std::unique_ptr<TestConnection>> clients_;
};

TEST_F(ReadBudgetTest, LargeReadsRunOneAtATime) {
  size_t started = 0;
  backend_.intercept = [&](const kv::Request& request) {
    if (request.key == "k3") {
      const auto is_answered = [](const auto& c) {
        return !c->replies.empty();
      };
      EXPECT_EQ(absl::c_count_if(clients_, is_answered), started++);
    }
    return std::optional<kv::Result>();
  };
  Send(5, WithKeys("MGET", 8));
  backend_.RunUntilIdle();
  EXPECT_EQ(started, 5);
  for (const auto& client : clients_) {
    EXPECT_GT(client->Take().at(0).size(), 8 * kValueBytes);
  }
}

TEST_F(ReadBudgetTest, OnlyLargeReadsWaitForALargeRead) {
  ReadBudget::Reservation other;
  ASSERT_TRUE(small_.services.budget->TryReserve(&other, 5 << 20));
  Send(1, WithKeys("MGET", 8));
  Send(1, "MGET k0 k0 k0 k0 k0 k0 k0 k0 k0 k0 k0 k0 k0 k0 k0 k0 k0");
  Send(20, "SET k0 v NX");
  Send(1, WithKeys("EXISTS", 12));
  Send(1, WithKeys("WATCH", 12));
  backend_.RunUntilIdle();
  EXPECT_THAT(clients_[0]->Take(), ElementsAre());
  EXPECT_THAT(clients_[1]->Take(), ElementsAre());
  EXPECT_THAT(clients_[21]->Take(), ElementsAre("$-1"));
  EXPECT_THAT(clients_[22]->Take(), ElementsAre(":12"));
  EXPECT_THAT(clients_[23]->Take(), ElementsAre("+OK"));

  backend_.time += absl::Seconds(2);
  small_.services.budget->Release(&other);
  backend_.RunUntilIdle();
  EXPECT_THAT(clients_[0]->Take(),
              ElementsAre(StartsWith("-UNAVAILABLE other large reads")));
}

TEST_F(ReadBudgetTest, ARepeatedKeyCountsEachTimeInTheReply) {
  Send(2, "MGET k1 k0 k0 k0 k0 k0 k0 k0");
  Send(1, "MGET k1 k0 k0 k0 k0 k0 k0 k0 k0");
  backend_.RunUntilIdle();
  EXPECT_GT(clients_[0]->Take().at(0).size(), 8 * kValueBytes);
  EXPECT_GT(clients_[1]->Take().at(0).size(), 8 * kValueBytes);
  EXPECT_THAT(clients_[2]->Take(), ElementsAre(HasSubstr("limit of 5 MiB")));
}

TEST_F(ReadBudgetTest, RepeatedValuesOfDeferredReadsNeedMemory) {
  Send(1, "HSET h f " + std::string(kValueBytes, 'x'));
  backend_.RunUntilIdle();
  ReadBudget& budget = *small_.services.budget;
  budget.SetRepliesFull(true);
  Send(1, "HMGET h f f f f f f");
  Send(1, "MGET k0 k0 k0 k0 k0 k0");
  clients_.emplace_back(small_.Connect())
      ->Send({"MULTI", "INCR n", "MGET k0 k0 k0 k0 k0 k0", "EXEC"});
  backend_.RunUntilIdle();
  EXPECT_EQ(clients_[1]->Take().size(), 0);
  EXPECT_EQ(clients_[2]->Take().size(), 0);
  EXPECT_EQ(clients_[3]->Take().size(), 3);
  budget.SetRepliesFull(false);
  backend_.RunUntilIdle();
  for (int n = 1; n <= 3; ++n) {
    EXPECT_GT(clients_[n]->Take().at(0).size(), 6 * kValueBytes);
  }
  Send(1, "INCR n");
  backend_.RunUntilIdle();
  EXPECT_THAT(clients_[4]->Take(), ElementsAre(":2"));
}

TEST_F(ReadBudgetTest, OnlyAFewWritesWaitWithTheirResults) {
  small_.services.budget->SetRepliesFull(true);
  for (int n = 0; n < 5; ++n) {
    clients_.emplace_back(small_.Connect())
        ->Send({"MULTI", "INCR n", "MGET k0 k0 k0 k0 k0 k0", "EXEC"});
    backend_.RunUntilIdle();
  }
  EXPECT_THAT(clients_[4]->Take().back(), StartsWith("-UNKNOWN the writes"));
  small_.services.budget->SetRepliesFull(false);
  backend_.RunUntilIdle();
  EXPECT_GT(clients_[3]->Take().back().size(), 6 * kValueBytes);
}

TEST_F(ReadBudgetTest, DroppedResultsAreReadAgain) {
  int drops = 20;
  backend_.intercept = [&](const kv::Request& /*request*/) {
    std::optional<kv::Result> result;
    if (drops-- > 0) {
      result = kv::Failure(kv::Code::kOverloaded, "too many large values",
                           kv::Subcode::kResultDropped);
    }
    return result;
  };
  Send(20, "GET k0");
  backend_.RunUntilIdle();
  for (const auto& client : clients_) {
    EXPECT_GT(client->Take().at(0).size(), kValueBytes);
  }
}

TEST_F(ReadBudgetTest, LargeReadsWaitForUnsentReplies) {
  small_.services.budget->SetRepliesFull(true);
  Send(1, WithKeys("MGET", 1500));
  backend_.RunUntilIdle();
  EXPECT_THAT(clients_[0]->Take(), ElementsAre());
  small_.services.budget->SetRepliesFull(false);
  backend_.RunUntilIdle();
  EXPECT_THAT(clients_[0]->Take(), ElementsAre(HasSubstr("more than 5 MiB")));
  ReadBudget::Reservation next;
  EXPECT_TRUE(small_.services.budget->TryReserve(&next, 5 << 20));
}

TEST_F(SessionTest, AStoredHashKeepsTheOrderOfItsFields) {
  Do("HSET h c 1 a 2 d 3 b 4");
  const std::string expected =
      "*10 $1 c $1 5 $1 b $1 4 $1 a $1 7 $1 e $1 8 $1 f $0 ";
  EXPECT_THAT(Pipeline({"HDEL h a d x", "HSET h e 6 c 5 a 7", "HDEL h e",
                        "HSET h e 8 f ", "HLEN h", "HGETALL h"}),
              ElementsAre(":2", ":2", ":1", ":2", ":5", expected));
  EXPECT_THAT(Pipeline({"HGETALL h", "HMGET h f b d"}),
              ElementsAre(expected, "*3 $0  $1 4 $-1"));
}

TEST_F(SessionTest, AFullOutputStopsAPipelineUntilItIsRead) {
  connection_->capacity = 1;
  std::vector<std::string> lines(1000);
  for (size_t n = 0; n < lines.size(); ++n)
    lines[n] = absl::StrCat("INCR k", n);
  size_t replies = Pipeline(lines).size();
  EXPECT_LT(replies, lines.size());
  EXPECT_EQ(backend_.keys.size(), replies);
  while (!connection_->session->idle()) replies += Pipeline({}).size();
  EXPECT_EQ(replies, lines.size());
  EXPECT_EQ(backend_.keys.size(), lines.size());
  EXPECT_EQ(connection_->session->pending_bytes(), 0u);
}

TEST_F(SessionTest, KeysThatCannotExistAreMissing) {
  Pipeline({"SELECT 1", "SET k secret", "SELECT 0"});
  for (const std::string& key :
       {std::string(4097, 'k'), std::string(), StoredKey({1}, "k")}) {
    EXPECT_THAT(Pipeline({"GET " + key, "DEL " + key, "SET " + key + " v"}),
                ElementsAre("$-1", ":0", StartsWith("-ERR")));
  }
  EXPECT_EQ(backend_.keys.at(StoredKey({1}, "k")).bytes, "secret");
}

TEST_F(SessionTest, BinaryKeysAreOfNoOtherDatabase) {
  EXPECT_THAT(Pipeline({"SET \xff\x01k 0", "SELECT 1", "GET k", "SET k 1",
                        "SELECT 0", "INCR \xff\x01k"}),
              ElementsAre("+OK", "+OK", "$-1", "+OK", "+OK", ":1"));
}

TEST_F(SessionTest, KeysGetThePrefixOfTheOpenedCluster) {
  auto map = std::make_shared<kv::ClusterMap>();
  TestServer server(&backend_, {.map = [&map] { return map; }});
  backend_.intercept = [&map](const kv::Request& /*request*/) {
    if (!map->opened()) map->redis_prefix = kv::RedisPrefix::kLong;
    map->feature_level = kv::kFeatureLevel;
    return std::optional<kv::Result>();
  };
  const auto client = server.Connect();
  client->Send({"SELECT 1", "SET k new"});
  backend_.RunUntilIdle();
  map->redis_prefix = kv::RedisPrefix::kShort;
  client->Send({"SET k old"});
  backend_.RunUntilIdle();
  EXPECT_EQ(backend_.keys.at(std::string("\xff\0kv739:db\x01k", 12)).bytes,
            "new");
  EXPECT_EQ(backend_.keys.at("\xff\x01k").bytes, "old");
}

TEST_F(SessionTest, TheScriptsOfAnExecShareOneTimeLimit) {
  std::vector<std::string> lines(100, "EVAL work;SET_k_v 0");
  lines.front() = "MULTI";
  lines.back() = "EXEC";
  EXPECT_THAT(Pipeline(lines).back(),
              ::testing::StartsWith("-ERR the scripts of this EXEC"));
  EXPECT_EQ(backend_.time, absl::Seconds(2));
  EXPECT_FALSE(backend_.keys.contains("k"));
}

TEST_F(SessionTest, ACommandThatComputesForTooLongFailsWithoutEffect) {
  const std::string large(500'000, 'x');
  Pipeline({"SADD s " + large, "RPUSH l " + large});
  backend_.time_per_reading = absl::Milliseconds(20);
  const auto too_long = StartsWith("-ERR the command or EXEC ran for more");
  for (std::string line : {"SUNIONSTORE k", "SINTERSTORE k"}) {
    for (int n = 0; n < 1000; ++n) line += " s";
    EXPECT_THAT(Pipeline({"DEL a", line, "SCARD s"}),
                ElementsAre(":0", too_long, ":1"));
  }
  std::vector<std::string> lines(1000, "LREM l 1 missing");
  EXPECT_THAT(Pipeline(lines), ::testing::Each(":0"));
  lines.insert(lines.begin(), {"MULTI", "SET k v"});
  lines.emplace_back("EXEC");
  EXPECT_THAT(Pipeline(lines).back(), too_long);
  EXPECT_FALSE(backend_.keys.contains("k"));
}

TEST_F(SessionTest, LargeRepliesOfUnknownLengthArriveWhole) {
  for (const char byte : std::string("abcdefgh")) {
    const std::string large(1'000'000, byte);
    Pipeline({"SADD s " + large, "ZADD z 1 " + large, "HSET h " + large + " v",
              "XADD x * f " + large});
  }
  for (const char* line :
       {"SSCAN s 0", "ZSCAN z 0", "HSCAN h 0", "XREAD STREAMS x 0"}) {
    EXPECT_GT(Do(line).size(), 8'000'000u) << line;
  }
}

TEST_F(SessionTest, PubSubStopsMatchingChannelsInTime) {
  for (int n = 0; n < 10; ++n) {
    server_.services.broker->subscriptions().Add(nullptr, kChannel,
                                                 absl::StrCat(n));
  }
  backend_.time_per_reading = absl::Milliseconds(100);
  EXPECT_THAT(Do("PUBSUB CHANNELS *x"), ::testing::HasSubstr("500 ms"));
}

TEST_F(SessionTest, PubSubLooksForServersBeyondAPageThatEndsEarly) {
  const std::string next = kv::PageKey(kv::kMessagesOwner, kv::kPresenceId, 7);
  backend_.intercept = [&next](const kv::Request& request) {
    if (request.scan->from == next) return kv::Failure(kv::Code::kTimeout, "!");
    kv::Result first;
    first.page = std::make_shared<kv::ScanPage>();
    first.page->more = true;
    first.page->next_from = next;
    return first;
  };
  EXPECT_THAT(Do("PUBSUB NUMSUB c"), StartsWith("-UNAVAILABLE"));
}

TEST_F(SessionTest, EachJobLogsItsValueUnlessItChangesPartOfALargeOne) {
  const auto logged = [this](const std::vector<std::string>& lines) {
    Pipeline(lines);
    return backend_.requests.back().As<kv::Transaction>()->WritesIn(kv::kThen);
  };
  EXPECT_EQ(logged({"SET a 1", "SET a 2", "EXPIRE a 9", "DEL a"}), 3u);
  EXPECT_EQ(logged({"INCR n", "INCR n", "INCR n"}), 3u);
  EXPECT_EQ(logged({"SETBIT b 1 1", "SETBIT b 2 1", "SETBIT b 3 1"}), 3u);
  Do("SETBIT b 100000 1");
  EXPECT_EQ(logged({"SETBIT b 4 1", "SETBIT b 5 1", "SETBIT b 6 1"}), 1u);
}

TEST_F(SessionTest, ThePipelinedScriptsOfAClosedConnectionAreDropped) {
  EXPECT_EQ(Do("EVAL work;PING 0"), "+PONG");
  connection_->Send(std::vector<std::string>(100, "EVAL work;PING 0"));
  connection_ = nullptr;
  backend_.RunUntilIdle();
  EXPECT_LE(backend_.time, absl::Seconds(2));
}

TEST_F(SessionTest, AScriptThatHasWaitedTooLongDoesNotRun) {
  EXPECT_EQ(Do("EVAL work;PING 0"), "+PONG");
  std::vector<std::unique_ptr<TestConnection>> connections(10);
  for (auto& connection : connections) {
    connection = server_.Connect();
    connection->Send({"EVAL work;PING 0"});
  }
  backend_.RunUntilIdle();
  EXPECT_EQ(connections.front()->Take(), Replies{"+PONG"});
  EXPECT_THAT(connections.back()->Take().at(0),
              ::testing::HasSubstr("redis.timeout_ms"));
  EXPECT_EQ(backend_.time, absl::Seconds(3));
}

}  // namespace
}  // namespace kv739::redis

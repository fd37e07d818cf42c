// `kv739 import` from a real etcd and a real Redis into real servers.
#include <gmock/gmock.h>
#include <netinet/in.h>
#include <sys/socket.h>

#include <csignal>
#include <map>
#include <memory>
#include <nlohmann/json.hpp>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "kv/net/socket.h"
#include "kv/request/hash_value.h"
#include "kv/request/redis_key_names.h"
#include "tests/integration/security/tls_cluster.h"
#include "tests/support/process/paths.h"
#include "tests/support/process/ports.h"
#include "tests/support/process/tcp.h"

namespace kv739::test {
namespace {

using ::testing::AllOf;
using ::testing::HasSubstr;
using ::testing::MatchesRegex;
using ::testing::Not;
using Data = std::map<std::string, std::string>;
using Words = std::vector<std::string>;

// Each test has a prefix, since they share a cluster.
Data EveryByte(const std::string& prefix) {
  Data data = {{prefix + "empty", ""}};
  for (int byte = 0; byte < 256; ++byte) {
    const std::string one(1, static_cast<char>(byte));
    data[prefix + one] = one;
    data[prefix + "all"] += one;
  }
  return data;
}

// The input of redis-cli and of `etcdctl txn`.
std::string Commands(const std::string& verb, const Data& data) {
  std::string text;
  for (const auto& [key, value] : data) {
    text += verb;
    for (const std::string& word : {key, value}) {
      text += " \"";
      for (const char byte : word) {
        absl::StrAppend(&text, "\\x", absl::BytesToHexString({&byte, 1}));
      }
      text += '"';
    }
    text += '\n';
  }
  return text;
}

CommandResult RunProgram(Words words, const Words& more,
                         const std::string& input = "",
                         const Words& environment = {}) {
  words.insert(words.end(), more.begin(), more.end());
  const auto result = RunCommand(words, kPatience, input, environment);
  EXPECT_TRUE(result.ok()) << result.status();
  return result.value_or(CommandResult{-1});
}

// A server on loopback ports of its own.
class OtherStore {
 public:
  std::string port(int i = 0) const { return absl::StrCat(ports_[i]); }
  std::string address(int i = 0) const { return "127.0.0.1:" + port(i); }
  std::string Path(const std::string& file) const {
    return dir_.path() + "/" + file;
  }
  Process& process() { return *process_; }

 protected:
  void Start(const Words& words) {
    auto process = Process::Start(
        {.arguments = words, .output = Path("log"), .error = Path("log")});
    ASSERT_TRUE(process.ok()) << process.status();
    process_ = *std::move(process);
    ASSERT_TRUE(Eventually([this] { return Accepts(ports_[0]); }))
        << ReadFile(Path("log"));
  }

 private:
  Ports ports_{2};
  TempDir dir_;
  std::unique_ptr<Process> process_;
};

class Etcd : public OtherStore {
 public:
  Etcd() {
    Start({ToolPath("etcd"), "--data-dir", Path("data"), "--max-txn-ops",
           "1000", "--listen-client-urls", "http://" + address(),
           "--advertise-client-urls", "http://" + address(),
           "--listen-peer-urls", "http://" + address(1),
           "--initial-advertise-peer-urls", "http://" + address(1),
           "--initial-cluster", "default=http://" + address(1)});
  }
  std::string Run(const Words& words, const std::string& input = "") const {
    const CommandResult result =
        RunProgram({ToolPath("etcdctl"), "--endpoints", address(),
                    "--dial-timeout=60s", "--command-timeout=60s"},
                   words, input);
    EXPECT_EQ(result.code, 0) << result.error;
    return result.output;
  }
  // Returns the path of the file.
  std::string Dump(Words words = {}) const {
    words.insert(words.begin(), {"get", "--prefix", "", "-w", "json"});
    WriteFile(Path("dump"), Run(words));
    return Path("dump");
  }
};

class Redis : public OtherStore {
 public:
  enum class Mode { kAlone, kCluster, kTls };

  explicit Redis(Mode mode = Mode::kAlone, Words words = {}) {
    words.insert(words.begin(),
                 {ToolPath("redis-server"), "--bind", "127.0.0.1", "--port",
                  port(), "--dir", Path(""), "--save", ""});
    if (mode == Mode::kTls) words.insert(words.end(), {"--tls-port", port(1)});
    if (mode == Mode::kCluster) {
      words.insert(words.end(),
                   {"--cluster-enabled", "yes", "--cluster-port", port(1)});
    }
    Start(words);
  }
  std::string url() const { return "redis://" + address(); }
  std::string Run(const std::string& commands) const {
    const CommandResult result = RunProgram(
        {ToolPath("redis-cli"), "-c", "-h", "127.0.0.1", "-p", port()}, {},
        commands);
    EXPECT_THAT(result.output, Not(HasSubstr("ERR ")));
    return result.output;
  }
};

// Sends one script of replies to each connection, whatever it is asked.
class ScriptedRedis {
 public:
  explicit ScriptedRedis(Words scripts) {
    sockaddr_in address = {};
    address.sin_family = AF_INET;
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    auto* general = reinterpret_cast<sockaddr*>(&address);
    socklen_t size = sizeof address;
    EXPECT_EQ(bind(listener_.fd(), general, size), 0);
    EXPECT_EQ(listen(listener_.fd(), 1), 0);
    EXPECT_EQ(getsockname(listener_.fd(), general, &size), 0);
    url_ = absl::StrCat("redis://127.0.0.1:", ntohs(address.sin_port));
    thread_ = std::thread([this, all = std::move(scripts)] {
      for (const std::string& script : all) Serve(script);
    });
  }
  ~ScriptedRedis() {
    shutdown(listener_.fd(), SHUT_RDWR);
    thread_.join();
  }
  const std::string& url() const { return url_; }

 private:
  void Serve(const std::string& script) const {
    const Socket peer(accept4(listener_.fd(), nullptr, nullptr, SOCK_CLOEXEC));
    send(peer.fd(), script.data(), script.size(), MSG_NOSIGNAL);
    shutdown(peer.fd(), SHUT_WR);
    char ignored[4096];
    while (recv(peer.fd(), ignored, sizeof ignored, 0) > 0) {
    }
  }

  const Socket listener_{socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)};
  std::string url_;
  std::thread thread_;
};

class MigrationTest : public SharedClusterTest {
 protected:
  static CommandResult Kv739(const Words& words,
                             const Words& environment = {}) {
    return RunProgram({CommandProgram(), "-c", cluster().config(),
                       "--connect-timeout", "20000"},
                      words, "", environment);
  }
  static nlohmann::json Import(Words words, const Words& environment = {}) {
    words.insert(words.begin(), {"--json", "import"});
    const CommandResult result = Kv739(words, environment);
    EXPECT_EQ(result.code, kOk) << result.error;
    return nlohmann::json::parse(result.output, nullptr, false);
  }
  static void ExpectFailure(Words words, int code, const std::string& message) {
    words.insert(words.begin(), "import");
    const CommandResult result = Kv739(words);
    EXPECT_EQ(result.code, code) << result.error;
    EXPECT_THAT(result.error,
                AllOf(HasSubstr(message), Not(HasSubstr("s3cret"))));
  }
  static void ExpectStored(const Data& data) {
    for (const auto& [key, value] : data) {
      ASSERT_TRUE(client().Get(key).seen == Stored(value))
          << absl::CHexEscape(key);
    }
  }
  static void ExpectAnHourToLive(const std::string& key) {
    EXPECT_THAT(Kv739({"ttl", key}).output, MatchesRegex("(1h|5[0-9]m.*)\n"));
  }
};

TEST_F(MigrationTest, FromEtcd) {
  const Etcd etcd;
  EXPECT_EQ(Import({etcd.Dump(), "--min-keys", "0"})["written"], 0);
  const Data data = EveryByte("etcd/");
  etcd.Run({"txn"}, "\n" + Commands("put", data) + "\n\n");
  const Words granted =
      absl::StrSplit(etcd.Run({"lease", "grant", "900"}), ' ');
  etcd.Run({"put", "etcd/leased", "1", "--lease", granted.at(1)});
  ExpectFailure({etcd.Dump({"--keys-only"})}, kUsage, "have no values");
  ExpectFailure({etcd.Dump({"--limit", "5"})}, kUsage, "only 5 of 259 keys");

  ExpectFailure({etcd.Dump()}, kUsage, "'etcd/leased': the key has a lease");

  etcd.Run({"put", "etcd/large"}, std::string(KV739_MAX_VALUE + 1, 'v'));
  const std::string dump = etcd.Dump();
  ExpectFailure({dump}, kUsage, "key 'etcd/large': the value has 1024001");
  EXPECT_EQ(Kv739({"get", "etcd/all"}).code, kNo);
  EXPECT_THAT(Kv739({"import", dump, "--skip-bad", etcd.Path("bad")}).error,
              HasSubstr("imported 258 keys, 2 bad keys skipped"));
  EXPECT_THAT(ReadFile(etcd.Path("bad")),
              AllOf(HasSubstr("etcd/large"), HasSubstr("etcd/leased")));
  ExpectStored(data);
  EXPECT_EQ(Kv739({"get", "etcd/leased"}).code, kNo);

  // The large value is outside the prefix, so it is no obstacle.
  const nlohmann::json leased = Import(
      {dump, "--format", "etcd", "--lease-ttl", "1h", "--prefix", "etcd/le"});
  EXPECT_EQ(leased["written"], 1);
  ExpectAnHourToLive("etcd/leased");
}

TEST_F(MigrationTest, FromRedis) {
  const Redis redis;
  Data data = EveryByte("redis/");
  for (int i = 0; i < 1000; ++i) data[absl::StrCat("redis/n", i)] = "n";
  redis.Run(Commands("SET", data) +
            "SET redis/brief 1 EX 3600\nHSET redis/hash b 1 a 2\nEXPIRE "
            "redis/hash 3600\nLPUSH redis/list "
            "a\nSETRANGE redis/largest 1023999 x\nSELECT 3\nSET redis/db3 3\n");
  data["redis/largest"] = std::string(KV739_MAX_VALUE - 1, '\0') + "x";
  ExpectFailure({redis.url()}, kUsage, "database 3 has 1 key");
  const std::string url = redis.url() + "/0";
  EXPECT_THAT(Kv739({"import", url, "--dry-run"}).error,
              HasSubstr("1262 keys to import"));

  // The value is larger than any reply that the command accepts.
  redis.Run(absl::StrCat("SETRANGE redis/huge 40000000 x\nSET \"\" 1\nSET ",
                         std::string(4099, 'k'),
                         " 1\nSET redis/late 1 EX 400000000\n"));
  redis.Run(
      "EVAL \"redis.call('HSET', KEYS[1], 'f', string.rep('x', 4e7))\" 1 "
      "redis/wide\n");
  ExpectFailure({url}, kUsage, "use --skip-bad");
  EXPECT_EQ(Kv739({"get", "redis/all"}).code, kNo);
  const nlohmann::json all = Import({url, "--skip-bad", redis.Path("bad")});
  EXPECT_EQ(all["written"], 1262);
  EXPECT_EQ(all["bad"], 5);
  EXPECT_EQ(Kv739({"get", "redis/list"}).output, "a\n");
  const Words bad =
      absl::StrSplit(ReadFile(redis.Path("bad")), '\n', absl::SkipEmpty());
  EXPECT_THAT(bad, ::testing::UnorderedElementsAre(
                       HasSubstr("the value has 40000001 bytes"),
                       HasSubstr("the value has 40000007 bytes"),
                       HasSubstr("the key is empty"),
                       HasSubstr("the key has 4099 bytes"),
                       HasSubstr("the time to live is 4629 days")));
  ExpectStored(data);
  ExpectAnHourToLive("redis/brief");
  ExpectStored({{"redis/hash", kv::EncodeHash({{"b", "1"}, {"a", "2"}})}});
  ExpectAnHourToLive("redis/hash");
  EXPECT_THAT(Kv739({"--json", "get", "redis/hash"}).output,
              HasSubstr(R"("hash":true)"));
  EXPECT_EQ(Kv739({"ttl", "redis/all"}).output, "off\n");

  EXPECT_EQ(Import({url, "--prefix", "redis/n99", "--if-absent"})["existing"],
            11);
  EXPECT_EQ(Import({redis.url() + "/3"})["written"], 1);
  ExpectStored({{kv739::redis::StoredKey({3}, "redis/db3"), "3"}});
  EXPECT_EQ(Import({redis.url() + "/3", "--redis-into", "0"})["written"], 1);
  ExpectStored({{"redis/db3", "3"}});
  ExpectFailure({redis.url() + "/99", "--redis-into", "0"}, kNo,
                "DB index is out of range");
}

TEST_F(MigrationTest, ARedisUserWhoCanOnlyReadNeedsAPasswordThatIsNotPrinted) {
  const Redis redis;
  redis.Run(
      "SET auth/a 1\nACL SETUSER reader on >s3cret@/% ~* +@read\n"
      "CONFIG SET requirepass s3cret\n");
  const auto as = [&redis](const std::string& user) {
    return absl::StrCat("redis://", user, "@", redis.address());
  };
  ExpectFailure({redis.url()}, kNo, "requires authentication");
  ExpectFailure({as("reader:s3cret2")}, kNo, "WRONGPASS");
  ExpectFailure({as("s3cret")}, kNo, "WRONGPASS");
  ExpectFailure({as(":s3cret") + "/x"}, kUsage, "invalid database number");
  ExpectFailure({"redis://:s3cret"}, kUsage, "invalid host or port");
  ExpectFailure({"redis", as(":s3cret")}, kUsage, "unexpected argument");
  ExpectFailure({"rdis://:s3cret@127.0.0.1"}, kUsage, "invalid scheme");
  EXPECT_EQ(Import({redis.url()}, {"REDISCLI_AUTH=s3cret"})["written"], 1);
  EXPECT_EQ(Import({as("reader:s3cret@/%25")})["written"], 1);
  WriteFile(redis.Path("password"), "s3cret@/%\n");
  EXPECT_EQ(Import({as("reader"), "--redis-password-file",
                    redis.Path("password")})["written"],
            1);
}

TEST_F(MigrationTest, FromRedisWithTls) {
  const Certificates certificates;
  certificates.Make({"server", "localhost"});
  const TlsFiles files = certificates.Of("localhost");
  const Redis redis(Redis::Mode::kTls,
                    {"--tls-ca-cert-file", files.ca, "--tls-cert-file",
                     files.certificate, "--tls-key-file", files.key});
  redis.Run("SETRANGE tls/a 99999 x\n");
  const std::string url = "rediss://localhost:" + redis.port(1);
  ExpectFailure({url}, kNo, "certificate is not trusted");
  ExpectFailure({"rediss://" + redis.address(1), "--redis-ca", files.ca}, kNo,
                "mismatch");
  EXPECT_THAT(Kv739({"import", url, "--redis-ca", files.ca}).error,
              HasSubstr("--redis-cert"));
  Import({url, "--redis-ca", files.ca, "--redis-cert", files.certificate,
          "--redis-key", files.key});
  ExpectStored({{"tls/a", std::string(99999, '\0') + "x"}});
}

TEST_F(MigrationTest, FromEachPrimaryOfARedisCluster) {
  const Redis first(Redis::Mode::kCluster);
  const Redis second(Redis::Mode::kCluster);
  first.Run("CLUSTER ADDSLOTSRANGE 0 7999\n");
  ExpectFailure({first.url()}, kUnreachable, "8384 of 16384 slots");
  second.Run(absl::StrCat("CLUSTER ADDSLOTSRANGE 8000 16383\n",
                          "CLUSTER MEET 127.0.0.1 ", first.port(), " ",
                          first.port(1), "\n"));
  for (const Redis* node : {&first, &second}) {
    ASSERT_TRUE(Eventually([node] {
      return absl::StrContains(node->Run("CLUSTER INFO\n"), "cluster_state:ok");
    }));
  }
  const Data data = EveryByte("cluster/");
  first.Run(Commands("SET", data));
  EXPECT_EQ(Import({second.url()})["written"], data.size());
  ExpectStored(data);

  second.Run("ACL SETUSER reader on >s3cret ~* +@read\n");
  ExpectFailure({"redis://reader:s3cret@" + second.address()}, kNo,
                "CLUSTER SLOTS failed: NOPERM");
  first.Run("CLUSTER SETSLOT 0 MIGRATING " + second.Run("CLUSTER MYID\n"));
  ExpectFailure({second.url()}, kNo, "moved during the scan");
}

// The replies to PING, CLUSTER SLOTS, HELLO and INFO.
constexpr char kOpening[] = "+PONG\r\n-ERR\r\n-ERR\r\n$0\r\n\r\n";

TEST_F(MigrationTest, KeysThatVanishOrComeTwiceDuringAScan) {
  const ScriptedRedis redis({
      absl::StrCat(kOpening, "*2\r\n$1\r\n0\r\n*0\r\n"),
      absl::StrCat(
          kOpening, "*2\r\n$1\r\n7\r\n*5\r\n",
          "$2\r\nva\r\n$2\r\nvb\r\n$2\r\nvc\r\n$2\r\nvd\r\n$2\r\nve\r\n",
          // TYPE: va is gone. STRLEN: vb has become a hash.
          "+none\r\n+string\r\n+string\r\n+string\r\n+string\r\n",
          "-WRONGTYPE\r\n:0\r\n:1\r\n:1\r\n",
          // GET and PTTL: vc is gone, and vd goes between the two.
          "$-1\r\n:-2\r\n$1\r\nd\r\n:-2\r\n$1\r\ne\r\n:-1\r\n",
          "*2\r\n$1\r\n0\r\n*1\r\n$2\r\nve\r\n"),
  });
  const nlohmann::json result = Import({redis.url(), "--min-keys", "0"});
  EXPECT_EQ(result["written"], 1);
  EXPECT_EQ(result["vanished"], 4);
  ExpectStored({{"ve", "e"}});
}

TEST_F(MigrationTest, AHashWithAnExpiringFieldIsABadKey) {
  const ScriptedRedis redis({absl::StrCat(
      kOpening, "*2\r\n$1\r\n0\r\n*2\r\n$1\r\na\r\n$1\r\nb\r\n",
      "+hash\r\n+hash\r\n:1\r\n:1\r\n*1\r\n$1\r\nf\r\n*1\r\n$1\r\nf\r\n",
      // HSTRLEN and HPTTL of each, then PTTL of the first.
      ":1\r\n*1\r\n:-1\r\n:1\r\n*1\r\n:9000\r\n:-1\r\n")});
  ExpectFailure({redis.url()}, kUsage, "key 'b': a field of the hash has its");
}

TEST_F(MigrationTest, TheTypeOfAModuleIsABadKey) {
  const ScriptedRedis redis({absl::StrCat(
      kOpening, "*2\r\n$1\r\n0\r\n*1\r\n$1\r\na\r\n+ReJSON-RL\r\n")});
  ExpectFailure({redis.url()}, kUsage, "does not have the type 'ReJSON-RL'");
}

TEST_F(MigrationTest, KeysDoNotLandInAnotherDatabase) {
  const Redis redis;
  redis.Run(Commands("SET", {{kv739::redis::StoredKey({1}, "k"), "1"}}));
  ExpectFailure({redis.url()}, kUsage, "is reserved");
  ExpectFailure({redis.url() + "/2", "--namespace", "app"}, kUsage,
                "add --redis-into 0");
}

TEST_F(MigrationTest, TheTimesToLiveOfANamespaceAreChecked) {
  ASSERT_TRUE(Eventually([] {
    return Kv739({"namespace", "add", "c", "--prefix", "c/", "--max-ttl", "1h"})
               .code == kOk;
  }));
  const TempDir dir;
  const std::string file = dir.path() + "/keys";
  WriteFile(file, R"({"key":"c/a","value":"1"}
{"key":"c/b","value":"2","ttl_ms":7200000}
{"key":"d","value":"3","ttl_ms":7200000})");
  ExpectFailure({file}, kUsage, "line 2: the time to live is 2h; the limit");
  EXPECT_EQ(Kv739({"get", "c/a"}).code, kNo);
  ExpectFailure({file, "--skip-bad", file + ".bad"}, kOk,
                "such as 'c/a', expire after 1h");
  EXPECT_THAT(ReadFile(file + ".bad"), HasSubstr("c/b"));
  ExpectStored({{"c/a", "1"}, {"d", "3"}});
  EXPECT_EQ(
      Import({file, "--namespace", "c", "--skip-bad", file + ".2"})["bad"], 2);
}

TEST_F(MigrationTest, AReplicaWithoutItsPrimaryIsRejected) {
  const Redis redis;
  redis.Run("SET replica/a 1\nREPLICAOF 127.0.0.1 " + redis.port(1) + "\n");
  ExpectFailure({redis.url()}, kUnreachable, "import from the primary");
}

TEST_F(MigrationTest, ARedisThatFails) {
  const auto expect = [](const std::string& script, int code,
                         const std::string& message) {
    ExpectFailure({ScriptedRedis({script}).url()}, code, message);
  };
  const std::string opening = kOpening;
  expect("HTTP/1.1 400\r\n", kNo, "is this a Redis server?");
  expect(opening + "*2\r\n$1\r\n0", kUnreachable, "closed the connection");
  expect(opening + "-LOADING wait\r\n", kUnreachable, "SCAN failed: LOADING");
  expect(opening + "*2000000000\r\n", kNo, "a reply has more than");
  std::string nested;
  for (int depth = 0; depth < 500'000; ++depth) nested += "*1\r\n";
  expect(opening + nested + ":1\r\n", kNo, "Redis server");
  expect(opening + "$500000000\r\n" + std::string(size_t{33} << 20, 'x'), kNo,
         "exceeds 32 MiB");
  const ScriptedRedis echo({"-ERR unknown command 'AUTH', args: 's3cret'\r\n"});
  ExpectFailure({"redis://:s3cret@" + echo.url().substr(8)}, kNo,
                "authentication failed");

  Redis redis;
  redis.process().Pause();
  ExpectFailure({redis.url(), "--timeout", "100"}, kUnreachable,
                "no response within 100ms");
  redis.process().Signal(SIGKILL);
  ASSERT_TRUE(redis.process().Wait(kPatience).has_value());
  ExpectFailure({redis.url()}, kUnreachable, "Connection refused");
}

}  // namespace
}  // namespace kv739::test

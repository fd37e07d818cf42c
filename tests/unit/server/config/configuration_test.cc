// The one loader: what comes out of flags and files together, from where, and
// what they may not say differently.
#include "server/config/configuration.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "server/config/memory_defaults.h"
#include "server/config/store_sizes.h"
#include "server/host/host_options.h"
#include "tests/unit/server/outer_temp_dir.h"

namespace kv739::server {
namespace {

using ::testing::HasSubstr;

constexpr char kPeersOfThree[] =
    "localhost:10001,localhost:10002,localhost:10003";

// As such files are written for other servers, but for the last line.
constexpr char kServerFile[] = R"(rpcAddr: ":8081"
httpAddr: ":8080"

raft:
  nodeID: "node1"
  bindAddr: ":8082"
  advertisedAddr: "localhost:8082"
  dataDir: "data/node1"
  logLevel: "info"
  snapshotInterval: 30
  snapshotThreshold: 1024
  maxSnapshots: 5
peers: [node2@localhost:8092, node3@localhost:8102]
)";

class ConfigurationTest : public ::testing::Test {
 protected:
  // Flags, with the names of files that Write() made.
  absl::StatusOr<Configuration> Load(std::vector<std::string> arguments) {
    arguments.insert(arguments.begin(), "kv739d");
    std::vector<const char*> argv;
    for (std::string& argument : arguments) {
      argument = absl::StrReplaceAll(argument, {{"DIR", temp_.path()}});
      argv.push_back(argument.c_str());
    }
    const auto line =
        ParseCommandLine(static_cast<int>(argv.size()), argv.data());
    if (!line.ok()) return line.status();
    return LoadConfiguration(*line);
  }
  std::string ErrorOf(const std::vector<std::string>& arguments) {
    const auto found = Load(arguments);
    return absl::StrReplaceAll(found.status().message(),
                               {{temp_.path(), "DIR"}});
  }
  std::string Write(const char* name, const std::string& text) {
    WriteText(temp_.Sub(name), text);
    return temp_.Sub(name);
  }

  OuterTempDir temp_;
};

TEST_F(ConfigurationTest, TheZoneComesFromTheFileTheFlagOrTheEnvironment) {
  Write("zoned", "localhost:1 zone=a\nlocalhost:2\nlocalhost:3\n");
  const auto zone = [this](const char* self, const char* flag) {
    std::vector<std::string> words = {"--cluster", "DIR/zoned", "--data",
                                      "DIR/d",     "--listen",  self};
    if (flag != nullptr) words.insert(words.end(), {"--zone", flag});
    const auto found = Load(words);
    return found.ok() ? found->zone.text : ErrorOf(words);
  };
  EXPECT_EQ(zone("localhost:2", nullptr), "");
  setenv("KV739_ZONE", "e", 1);
  EXPECT_EQ(zone("localhost:1", nullptr), "a");
  EXPECT_EQ(zone("localhost:2", nullptr), "e");
  EXPECT_EQ(zone("localhost:2", "b"), "b");
  unsetenv("KV739_ZONE");
  EXPECT_THAT(zone("localhost:1", "b"), HasSubstr("DIR/zoned:1 sets a"));
  EXPECT_THAT(zone("localhost:2", "b c"), HasSubstr("invalid zone"));
}

TEST_F(ConfigurationTest, PeersAndAnIdAreEnough) {
  const auto found = Load({"-id", "2", "-peers", kPeersOfThree});
  ASSERT_TRUE(found.ok()) << found.status();
  EXPECT_EQ(found->self->ToString(), "localhost:10002");
  EXPECT_EQ(found->cluster->servers.size(), 3u);
  EXPECT_EQ(found->data.text, "data/localhost-10002");
  EXPECT_EQ(found->settings.bind, "auto");
  EXPECT_TRUE(found->places.empty());
}

TEST_F(ConfigurationTest, FlagsOfOneServer) {
  const auto found =
      Load({"-id=n1", "-addr", ":50051", "-peers",
            "n2@127.0.0.1:50052,n3@127.0.0.1:50053", "--data", "d",
            "-http-port", "81", "-metrics-port", "91", "-heartbeat-interval",
            "1s", "-sync-interval=5m", "-replication-factor", "3"});
  ASSERT_TRUE(found.ok()) << found.status();
  EXPECT_EQ(found->self->ToString(), "127.0.0.1:50051");
  EXPECT_EQ(found->data.text, "d");
  EXPECT_EQ(found->settings.bind, "::");
  EXPECT_EQ(found->settings.http_port, 81u);
  EXPECT_EQ(found->settings.metrics_port, 91u);
  EXPECT_EQ(found->settings.heartbeat_ticks, 50u);
  EXPECT_EQ(found->settings.election_timeout_ticks, 250u);
  EXPECT_EQ(found->settings.audit_interval_s, 300u);
  EXPECT_EQ(found->places.at("server.bind"), "--addr");
}

TEST_F(ConfigurationTest, AFileOfTheServersOwn) {
  Write("c.yaml", kServerFile);
  const auto found = Load({"--config", "DIR/c.yaml"});
  ASSERT_TRUE(found.ok()) << found.status();
  EXPECT_EQ(found->self->ToString(), "localhost:8082");
  EXPECT_EQ(found->cluster->servers.size(), 3u);
  EXPECT_EQ(found->data.text, "data/node1");
  EXPECT_EQ(found->also_listen.text, "*:8081");
  EXPECT_EQ(found->settings.bind, "::");
  EXPECT_EQ(found->settings.http_host, "0.0.0.0");
  EXPECT_EQ(found->settings.http_port, 8080u);
  EXPECT_EQ(found->settings.log_level, "info");
  EXPECT_EQ(found->settings.snapshot_interval_s, 30u);
  EXPECT_EQ(found->settings.snapshot_log_bytes, 1u << 20);
  EXPECT_THAT(found->places.at("snapshot.log_bytes"),
              HasSubstr("c.yaml:11:3, raised from 1024"));
}

TEST_F(ConfigurationTest, TheServersFileTakesSettingsToo) {
  Write("c.yaml",
        "raft:\n  nodeID: 1\n  tick_ms: 10\nlog: {format: json}\npeers: " +
            std::string(kPeersOfThree));
  const auto found =
      Load({"--config", "DIR/c.yaml", "--heartbeat-interval", "100ms"});
  ASSERT_TRUE(found.ok()) << found.status();
  EXPECT_EQ(found->settings.tick_ms, 10u);
  EXPECT_EQ(found->settings.heartbeat_ticks, 10u);
  EXPECT_EQ(found->settings.log_format, "json");
}

TEST_F(ConfigurationTest, OnePortOfTheFileDoesForCallsAndServers) {
  const std::string peers = "peers: [localhost:2, localhost:3, localhost:4]\n";
  const auto load = [&](const std::string& text) {
    Write("c.yaml", peers + text);
    return Load({"--config", "DIR/c.yaml"});
  };
  auto found = load("rpcAddr: ':1'\n");
  ASSERT_TRUE(found.ok()) << found.status();
  EXPECT_EQ(found->self->ToString(), "localhost:1");
  EXPECT_FALSE(found->also_listen);
  found = load("rpcAddr: localhost:1\nraft: {bindAddr: ':1'}\n");
  ASSERT_TRUE(found.ok()) << found.status();
  EXPECT_FALSE(found->also_listen);
  found = load("rpcAddr: ':9'\nraft: {advertisedAddr: localhost:1}\n");
  ASSERT_TRUE(found.ok()) << found.status();
  EXPECT_EQ(found->also_listen.text, "*:9");
  EXPECT_EQ(found->settings.bind, "auto");
  found = load("rpcAddr: ':1'\nraft: {bindAddr: 'localhost:1'}\n");
  EXPECT_THAT(
      std::string(found.status().message()),
      HasSubstr("c.yaml:2:1: port 1 has a different host here than in "));
}

TEST_F(ConfigurationTest, ThePlannerKnowsWhetherItsRetireTimeWasChosen) {
  Settings settings;
  EXPECT_TRUE(
      MakeHostOptions(settings, raft::NodeId(1)).planner.retire_is_default);
  settings.retire_after_s = 3600;
  EXPECT_FALSE(
      MakeHostOptions(settings, raft::NodeId(1)).planner.retire_is_default);
}

TEST_F(ConfigurationTest, ANewClusterMayAwaitARestore) {
  const auto found = Load(
      {"--id", "1", "--peers", kPeersOfThree, "--await-restore", "--settings",
       Write("s.yaml", "backup:\n  max_feed_bytes: 3GiB\n")});
  ASSERT_TRUE(found.ok()) << found.status();
  const HostOptions options = MakeHostOptions(found->settings, raft::NodeId(1));
  EXPECT_TRUE(options.await_restore);
  EXPECT_EQ(options.feed.backup_bytes, uint64_t{3} << 30);
  EXPECT_THAT(
      ErrorOf({"--id", "1", "--peers", kPeersOfThree, "--await-restore",
               "--settings", Write("s.yaml", "backup.await_restore: false\n")}),
      HasSubstr("--await-restore"));
  EXPECT_THAT(ErrorOf({"--join", "--await-restore", "--addr", "localhost:10004",
                       "--peers", kPeersOfThree}),
              HasSubstr("applies only to a new cluster"));
}

TEST_F(ConfigurationTest, AServerThatJoinsIsNotYetOfTheCluster) {
  const auto found = Load({"--join", "--addr", "localhost:10004", "--peers",
                           kPeersOfThree, "--http-port", "7"});
  ASSERT_TRUE(found.ok()) << found.status();
  EXPECT_EQ(found->self->ToString(), "localhost:10004");
  EXPECT_EQ(found->cluster->servers.size(), 3u);
  // The others are told, and the map has it.
  EXPECT_EQ(found->settings.http_port, 0u);
}

TEST_F(ConfigurationTest, KeysOfTheServersFileHaveTheirEffectOrAreRefused) {
  for (const auto& [text, what] : {
           std::pair{"rpcAdr: ':1'\n",
                     "DIR/c.yaml:1:1: unknown section 'rpcAdr'; did you mean "
                     "'rpcAddr'?"},
           {"raft:\n  nodeId: n1\n",
            "DIR/c.yaml:2:3: unknown setting 'raft.nodeId'; did you mean "
            "'raft.nodeID'?"},
           {"raft:\n  electionTimeout: 1s\n",
            "did you mean 'raft.election_timeout_ticks'?"},
           {"httpAddr: 8080\n", "DIR/c.yaml:1:11: httpAddr expected host:port"},
           {"raft:\n  maxSnapshots: 0\n",
            "DIR/c.yaml:2:17: raft.maxSnapshots must be a whole number"},
           {"raft:\n  snapshotInterval: soon\n",
            "DIR/c.yaml:2:21: snapshot.interval_s: expected a whole number"},
           {"raft:\n  nodeID: ''\n", "DIR/c.yaml:2:11: raft.nodeID is empty"},
           {"raft:\n  nodeID: n1\n",
            "DIR/c.yaml: no other servers are configured: add --peers"},
           {"localhost:1\nlocalhost:2\nlocalhost:3\n",
            "DIR/c.yaml is a cluster file; pass it with --cluster"},
       }) {
    Write("c.yaml", text);
    EXPECT_THAT(ErrorOf({"--config", "DIR/c.yaml"}), HasSubstr(what)) << text;
  }
}

TEST_F(ConfigurationTest, WhatTwoPlacesSayDifferentlyIsAnErrorThatNamesBoth) {
  Write("c.yaml", kServerFile);
  Write("s.yaml", "log:\n  level: debug\n");
  EXPECT_EQ(
      ErrorOf({"--config", "DIR/c.yaml", "--settings", "DIR/s.yaml"}),
      "DIR/c.yaml:9:3: log.level is info here but debug at DIR/s.yaml:2:3");
  EXPECT_EQ(ErrorOf({"--config", "DIR/c.yaml", "--id", "n7"}),
            "--id: is n7, but DIR/c.yaml:5:3 sets node1");
  EXPECT_EQ(ErrorOf({"--config", "DIR/c.yaml", "--http-port", "7"}),
            "--http-port: http.port is 7 here but 8080 at DIR/c.yaml:2:1");
  EXPECT_EQ(ErrorOf({"--id", "1", "--peers", kPeersOfThree, "--addr", ":10001",
                     "--bind", "127.0.0.1"}),
            "--bind: is 127.0.0.1, but --addr sets :10001");
  // The same twice is none.
  Write("s.yaml", "log:\n  level: info\nhttp:\n  port: 8080\n");
  EXPECT_EQ(ErrorOf({"--config", "DIR/c.yaml", "--settings", "DIR/s.yaml",
                     "--id", "node1"}),
            "");
}

TEST_F(ConfigurationTest, AClusterFileBesidePeersNamesTheSameServers) {
  const std::vector<std::string> both = {"--cluster", "DIR/f",   "--id",
                                         "1",         "--peers", kPeersOfThree};
  Write("f", "localhost:10003 http=77\nlocalhost:10002\nlocalhost:10001\n");
  const auto found = Load(both);
  ASSERT_TRUE(found.ok()) << found.status();
  EXPECT_EQ(found->self->ToString(), "localhost:10001");
  EXPECT_EQ(found->cluster->servers[0].http_port, 77);
  Write("f", "localhost:10001\nlocalhost:10002\nlocalhost:10004\n");
  EXPECT_EQ(ErrorOf(both), "--peers: localhost:10003 is not in DIR/f");
  Write("f", std::string(absl::StrReplaceAll(kPeersOfThree, {{",", "\n"}})) +
                 "\nlocalhost:10004\n");
  EXPECT_EQ(ErrorOf(both), "DIR/f:4: localhost:10004 is not in --peers");
  // Without them the file has the positions.
  EXPECT_EQ(Load({"--cluster", "DIR/f", "--id", "4"})->self->ToString(),
            "localhost:10004");
}

TEST_F(ConfigurationTest, ListenAutoIsTheServerOfThisHost) {
  const std::vector<std::string> flags = {"--cluster", "DIR/c.conf", "--listen",
                                          "auto",      "--data",     "here"};
  Write("c.conf", "203.0.113.1:1\nlocalhost:2\n203.0.113.3:3\n");
  const auto one = Load(flags);
  ASSERT_TRUE(one.ok()) << one.status();
  EXPECT_EQ(one->self->ToString(), "localhost:2");
  EXPECT_EQ(one->self_place, "--listen auto");
  EXPECT_EQ(one->data.text, "here");
  Write("c.conf", "localhost:1, localhost:2, localhost:3\n");
  const auto several = Load(flags);
  ASSERT_TRUE(several.ok()) << several.status();
  EXPECT_FALSE(several->self);
  EXPECT_EQ(several->data.text, "here");
  Write("c.conf", "203.0.113.1:1\n203.0.113.2:2\n203.0.113.3:3\n");
  EXPECT_THAT(
      Load(flags).value().obstacle,
      HasSubstr("/c.conf has an address of "
                "this host: 203.0.113.1:1, 203.0.113.2:2, 203.0.113.3:3."));
}

TEST_F(ConfigurationTest, ListenAutoFindsThisHostAmongThePeers) {
  const auto one = Load({"--listen", "auto", "--peers",
                         "203.0.113.1:1,localhost:2,203.0.113.3:3"});
  ASSERT_TRUE(one.ok()) << one.status();
  EXPECT_EQ(one->self->ToString(), "localhost:2");
  EXPECT_EQ(one->data.text, "data/localhost-2");
  EXPECT_THAT(ErrorOf({"--listen", "auto", "--peers", kPeersOfThree}),
              HasSubstr("several servers of --peers are on this host"));
  const auto by_id =
      Load({"--listen", "auto", "--peers", kPeersOfThree, "--id", "3"});
  ASSERT_TRUE(by_id.ok()) << by_id.status();
  EXPECT_EQ(by_id->self->ToString(), "localhost:10003");
  EXPECT_THAT(Load({"--listen", "auto", "--peers",
                    "203.0.113.1:1,203.0.113.2:2,203.0.113.3:3"})
                  .value()
                  .obstacle,
              HasSubstr("no server of --peers has an address of this host"));
}

TEST_F(ConfigurationTest, PrintSettingsChecksTheClusterFileOnAnyHost) {
  Write("bad", "db1:5oo51\n");
  for (const char* flag : {"--cluster", "-c"}) {
    EXPECT_THAT(ErrorOf({"--print-settings", flag, "DIR/bad"}),
                HasSubstr("DIR/bad:1"));
    EXPECT_THAT(ErrorOf({"--print-settings", flag, "DIR/missing"}),
                HasSubstr("No such file"));
  }
  Write("good", "203.0.113.1:1\n203.0.113.2:2\n203.0.113.3:3\n");
  const auto elsewhere =
      Load({"--print-settings", "--cluster", "DIR/good", "--listen", "auto"});
  ASSERT_TRUE(elsewhere.ok()) << elsewhere.status();
  EXPECT_THAT(elsewhere->ToYaml(),
              HasSubstr("Cannot determine which server this is"));
}

constexpr uint64_t kMebibyte = 1 << 20;

TEST_F(ConfigurationTest, DefaultsStayWithoutALimitAndUnderALargeOne) {
  for (const MemoryBudget memory : {MemoryBudget{512 * kMebibyte, false},
                                    MemoryBudget{2048 * kMebibyte, true}}) {
    Configuration found = *Load({"--print-settings"});
    // These two need more memory than the others.
    found.places["redis.transaction_bytes"] = "";
    found.places["redis.script_memory_bytes"] = "";
    FitDefaultsTo(memory, &found);
    EXPECT_EQ(found.settings.ToYaml(), Settings().ToYaml());
  }
}

TEST_F(ConfigurationTest, DefaultsFitEveryLimitFromTheMinimumOn) {
  for (uint64_t mebibytes = 16; mebibytes < 4096; mebibytes += 7) {
    const MemoryBudget memory = {mebibytes * kMebibyte, true};
    Configuration found;
    FitDefaultsTo(memory, &found);
    EXPECT_TRUE(Settings::Parse(found.ToYaml(), "printed").ok()) << mebibytes;
    if (mebibytes >= 256) {
      EXPECT_EQ(MemoryWarning(found.settings, memory), "");
    } else if (mebibytes < 128) {
      EXPECT_NE(MemoryWarning(found.settings, memory), "");
    }
  }
}

TEST_F(ConfigurationTest, DefaultSegmentsShrinkWithTheServersOnThisHost) {
  const auto segment_mib = [this](const std::string& host, int servers,
                                  const std::string& settings = "",
                                  MemoryBudget memory = {}) {
    std::string lines = "self.invalid:7000\n";
    for (int n = 1; n < servers; ++n) {
      absl::StrAppend(&lines, host, ":", 7000 + n, "\n");
    }
    Write("many", lines);
    Write("s.yaml", settings);
    Configuration found =
        Load({"--print-settings", "--cluster", "DIR/many", "--listen",
              "self.invalid:7000", "--settings", "DIR/s.yaml"})
            .value();
    FitDefaultsTo(memory, &found);
    return found.settings.wal_segment_bytes / kMebibyte;
  };
  EXPECT_EQ(segment_mib("localhost", 16), 64);
  EXPECT_EQ(segment_mib("localhost", 17), 32);
  EXPECT_EQ(segment_mib("127.0.0.2", 100), 8);
  EXPECT_EQ(segment_mib("self.invalid", 300), 4);
  EXPECT_EQ(segment_mib("other.invalid", 100), 64);
  EXPECT_EQ(segment_mib("localhost", 100, "storage.wal_segment_bytes: 64MiB"),
            64);
  EXPECT_EQ(segment_mib("localhost", 17, "", {256 * kMebibyte, true}), 16);
  EXPECT_EQ(segment_mib("localhost", 100, "", {256 * kMebibyte, true}), 8);
}

TEST_F(ConfigurationTest, ExplicitSettingsAreKeptUnderALimitWithAWarning) {
  Write("s.yaml",
        "storage.block_cache_bytes: 256MiB\nraft.max_append_bytes: 12MiB\n");
  Configuration found = *Load({"--print-settings", "--settings", "DIR/s.yaml"});
  const MemoryBudget memory = {256 * kMebibyte, true};
  FitDefaultsTo(memory, &found);
  EXPECT_EQ(found.settings.block_cache_bytes, 256 * kMebibyte);
  EXPECT_EQ(found.settings.redis_script_memory_bytes, 16 * kMebibyte);
  EXPECT_EQ(found.settings.redis_transaction_bytes, 16 * kMebibyte);
  EXPECT_THAT(found.ToYaml(), HasSubstr("write_buffer_bytes: 8MiB  # from the "
                                        "memory limit of 256 MiB"));
  EXPECT_TRUE(Settings::Parse(found.ToYaml(), "printed").ok());
  EXPECT_THAT(MemoryWarning(found.settings, memory),
              HasSubstr("memory limit is 256 MiB"));
}

TEST_F(ConfigurationTest, WriteBuffersFitIntoTheDiskReserve) {
  Settings settings;
  EXPECT_EQ(EffectiveWriteBufferBytes(settings), settings.write_buffer_bytes);
  settings.disk_reserve_bytes = 16 * kMebibyte;
  EXPECT_EQ(EffectiveWriteBufferBytes(settings), 4 * kMebibyte);
  settings.disk_reserve_bytes = 1;
  EXPECT_EQ(EffectiveWriteBufferBytes(settings), kMebibyte);
  settings.disk_reserve_bytes = 0;
  EXPECT_EQ(EffectiveWriteBufferBytes(settings), settings.write_buffer_bytes);
}

TEST_F(ConfigurationTest, BindGoesBeforeTheSettingsFile) {
  Write("s.yaml", "server:\n  bind: 10.0.0.1\n");
  const auto found =
      Load({"--print-settings", "--settings", "DIR/s.yaml", "--bind", "::1"});
  ASSERT_TRUE(found.ok()) << found.status();
  EXPECT_EQ(found->settings.bind, "::1");
}

TEST_F(ConfigurationTest, WhereASingleServerListensAndStores) {
  const auto describe = [&](const std::vector<std::string>& line) {
    const auto found = Load(line);
    if (!found.ok()) return std::string(found.status().message());
    return absl::StrCat(found->single ? "single " : "member ",
                        found->self->ToString(), " ", found->settings.bind, " ",
                        found->data.text);
  };
  EXPECT_EQ(describe({"--single"}), "single localhost:50051 auto kv739-data");
  EXPECT_EQ(describe({"--single", "--port", "7", "--data", "d"}),
            "single localhost:7 auto d");
  EXPECT_EQ(describe({"--single", "--listen", "db1"}),
            "single db1:50051 auto kv739-data");
  EXPECT_EQ(describe({"--single", "--listen", "0.0.0.0:7"}),
            "single localhost:7 :: kv739-data");
  EXPECT_EQ(describe({"--port=10001", "--id=server-1"}),
            "single localhost:10001 auto data/localhost-10001");
  EXPECT_EQ(describe({"--join", "--peers", "db1:7", "--listen", "db2:7"}),
            "member db2:7 auto data/db2-7");
}

TEST_F(ConfigurationTest, NoClusterBecomesASingleServerByMistake) {
  EXPECT_THAT(ErrorOf({"--id", "n1", "--addr", ":7"}),
              HasSubstr("no other servers are configured"));
  EXPECT_THAT(ErrorOf({"--port", "7", "--join"}),
              HasSubstr("no other servers are configured"));
  EXPECT_THAT(ErrorOf({"--single", "--peers", kPeersOfThree}),
              HasSubstr("cannot be combined with --peers"));
  EXPECT_THAT(ErrorOf({"--port", "7", "--replication-factor", "3"}),
              HasSubstr("a single server keeps 1 replica"));
  EXPECT_THAT(ErrorOf({"--single", "--listen", "db1:7", "--port", "8"}),
              HasSubstr("--listen sets port 7"));
  EXPECT_THAT(ErrorOf({"--single", "--listen", "auto"}),
              HasSubstr("auto needs a list of servers"));
}

TEST_F(ConfigurationTest, OnlyItsOwnFlagChoosesTheGroupSize) {
  const auto with = [&](std::vector<std::string> flags) {
    flags.insert(flags.end(), {"--id", "1", "--peers", "a:1,b:1,c:1,d:1,e:1"});
    return Load(flags);
  };
  const Configuration minimum = with({"--replication-factor", "3"}).value();
  EXPECT_EQ(minimum.cluster->group_size, 5u);
  EXPECT_THAT(minimum.notices, ::testing::Contains(HasSubstr("--group-size")));
  const Configuration three =
      with({"--group-size", "3", "--replication-factor", "3"}).value();
  EXPECT_EQ(three.cluster->group_size, 3u);
  EXPECT_TRUE(three.notices.empty());
  EXPECT_FALSE(with({"--group-size", "3", "--replication-factor", "5"}).ok());
  EXPECT_FALSE(with({"--group-size", "4"}).ok());
  EXPECT_EQ(Load({"--discover", "db", "--listen", "a:1", "--group-size", "3"})
                .value()
                .cluster->group_size,
            3u);
  EXPECT_THAT(ErrorOf({"--single", "--group-size", "3"}),
              HasSubstr("needs --peers or --discover"));
}

TEST_F(ConfigurationTest, NumbersThatThisClusterCannotHaveAreRefused) {
  std::vector<std::string> line = {"--id", "1", "--peers", kPeersOfThree};
  const auto with = [&](const char* flag, const char* value) {
    std::vector<std::string> all = line;
    all.insert(all.end(), {flag, value});
    return ErrorOf(all);
  };
  EXPECT_THAT(with("--replication-factor", "5"),
              HasSubstr("3 servers keeps 3 replicas of each key, not 5"));
  EXPECT_THAT(with("--replication-factor", "2"), HasSubstr("not 2"));
  EXPECT_THAT(with("--virtual-nodes", "many"), HasSubstr("--virtual-nodes"));
  EXPECT_THAT(with("--heartbeat-interval", "soon"),
              HasSubstr("is not a valid duration"));
  EXPECT_THAT(with("--heartbeat-interval", "1h"), HasSubstr("out of range"));
  EXPECT_THAT(with("--sync-interval", "0"),
              HasSubstr("is not a valid duration"));
}

TEST_F(ConfigurationTest, PrintsWhatCameOutAndFromWhere) {
  Write("s.yaml", "raft:\n  tick_ms: 10\n");
  const auto found =
      Load({"--id", "1", "--peers", kPeersOfThree, "--settings", "DIR/s.yaml",
            "--heartbeat-interval", "50ms", "--bind", "[::1]:7"});
  ASSERT_TRUE(found.ok()) << found.status();
  const std::string yaml = found->ToYaml();
  EXPECT_THAT(yaml,
              HasSubstr("# This server: localhost:10001  (--id)\n"
                        "# Data directory: data/localhost-10001  (default)\n"
                        "# Servers: 3  (--peers)\n"
                        "#   localhost:10001 metrics=9090 http=8080\n"));
  EXPECT_THAT(yaml, HasSubstr("  tick_ms: 10  # from " + temp_.path() +
                              "/s.yaml:2:3\n"));
  EXPECT_THAT(yaml, HasSubstr("  bind: \"[::1]:7\"  # from --bind\n"));
  EXPECT_THAT(yaml, HasSubstr("  loops: 0\n"));
  const auto again = Settings::Parse(yaml, "printed");
  ASSERT_TRUE(again.ok()) << again.status();
  EXPECT_EQ(again->ToYaml(), found->settings.ToYaml());
  EXPECT_EQ(Load({"--print-settings"})->ToYaml(), Settings().ToYaml());
  Write("s.yaml", "raft:\n  tick_mss: 10\n");
  EXPECT_THAT(ErrorOf({"--print-settings", "--settings", "DIR/s.yaml"}),
              HasSubstr("DIR/s.yaml:2:3: unknown setting"));
}

}  // namespace
}  // namespace kv739::server

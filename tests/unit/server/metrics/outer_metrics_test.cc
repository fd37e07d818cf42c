// Metrics as Prometheus sees them: a real HTTP server, scraped.
#include <arpa/inet.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <netinet/in.h>
#include <prometheus/text_serializer.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstdio>
#include <map>
#include <nlohmann/json.hpp>
#include <regex>
#include <set>
#include <thread>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/synchronization/notification.h"
#include "server/metrics/metrics.h"
#include "server/metrics/timed_file_system.h"
#include "tests/support/process/paths.h"
#include "tests/support/requests.h"
#include "tests/unit/server/outer_temp_dir.h"

namespace kv739::server {
namespace {

using ::testing::ContainsRegex;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::Not;

int Connect(uint16_t port) {
  const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  sockaddr_in address = {};
  address.sin_family = AF_INET;
  address.sin_port = htons(port);
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  EXPECT_EQ(connect(fd, reinterpret_cast<sockaddr*>(&address), sizeof(address)),
            0);
  return fd;
}

// Sends bytes and returns what comes back until the other side closes.
std::string Exchange(uint16_t port, const std::string& bytes) {
  const int fd = Connect(port);
  size_t sent = 0;
  while (sent < bytes.size()) {
    const ssize_t n =
        send(fd, bytes.data() + sent, bytes.size() - sent, MSG_NOSIGNAL);
    if (n <= 0) break;  // refused halfway
    sent += static_cast<size_t>(n);
  }
  shutdown(fd, SHUT_WR);
  std::string answer;
  std::array<char, 65536> buffer;
  for (;;) {
    const ssize_t n = recv(fd, buffer.data(), buffer.size(), 0);
    if (n <= 0) break;
    answer.append(buffer.data(), static_cast<size_t>(n));
  }
  close(fd);
  return answer;
}

std::string Get(uint16_t port) {
  return Exchange(port,
                  "GET /metrics HTTP/1.1\r\nHost: x\r\nConnection: "
                  "close\r\n\r\n");
}

std::string BodyOf(const std::string& answer) {
  const size_t end = answer.find("\r\n\r\n");
  EXPECT_NE(end, std::string::npos) << answer;
  return end == std::string::npos ? "" : answer.substr(end + 4);
}

// "name{labels}" -> value.
std::map<std::string, double> Samples(const std::string& body) {
  std::map<std::string, double> samples;
  for (const absl::string_view line : absl::StrSplit(body, '\n')) {
    if (line.empty() || line[0] == '#') continue;
    const size_t space = line.rfind(' ');
    double value = -1;
    EXPECT_TRUE(absl::SimpleAtod(line.substr(space + 1), &value)) << line;
    EXPECT_TRUE(
        samples.emplace(std::string(line.substr(0, space)), value).second)
        << "twice: " << line;
  }
  return samples;
}

HostStats FullStats() {
  HostStats stats;
  stats.health.unreachable[raft::NodeId(2)] = "refused";
  ReplicaStats leader;
  leader.group = raft::GroupId(0);
  leader.core.soft = {raft::Role::kLeader, raft::Term(7), raft::NodeId(1)};
  leader.fault = "its state cannot be read";
  leader.core.hard.term = raft::Term(7);
  leader.core.first_index = raft::Index(101);
  leader.snapshot_index = raft::Index(120);
  leader.compactions = 4;
  leader.sent = {
      .done = 2, .bytes = 5000, .nanos = 1'500'000'000, .failures = 1};
  leader.core.last_index = raft::Index(150);
  leader.core.durable = raft::Index(149);
  leader.core.commit = raft::Index(148);
  leader.core.applied = raft::Index(147);
  // Nodes 2 and 3 have taken the places of 102 and 103, whose disks were lost.
  const auto add_peer = [&](uint64_t id, uint64_t match, uint64_t silent) {
    raft::PeerProgress peer;
    peer.id = raft::NodeId(id);
    peer.match = raft::Index(match);
    peer.silent_ticks = silent;
    peer.recently_active = silent < 25;
    peer.behind = !peer.recently_active;
    leader.core.peers.push_back(peer);
  };
  for (const uint64_t id : {1, 2, 3, 102, 103}) {
    leader.core.configuration.voters.emplace_back(id);
  }
  add_peer(102, 140, 500);
  add_peer(2, 150, 1);
  add_peer(3, 30, 2);
  add_peer(103, 0, 500);
  add_peer(4, 0, 500);
  leader.log_entries = 50;
  leader.sessions = 4;
  leader.pending_proposals = 5;
  leader.pending_reads = 6;
  leader.elections_started = 3;
  leader.elections_won = 2;
  leader.data_model = {.expired_keys = 21,
                       .prepared = 22,
                       .decisions = 23,
                       .subscriptions = 24,
                       .feed_bytes = 25,
                       .expiry_backlog_ms = 2600,
                       .transactions_across_groups = 27,
                       .transaction_retries = 28,
                       .lock_waiters = 29,
                       .oldest_intent = OldestIntent{.ms = 3500},
                       .watch_waiters = 31};
  ReplicaStats follower = leader;
  follower.data_model = {};
  leader.size = SizeStats{.keys = 32, .bytes = 33, .exact = true};
  leader.backup.named = {
      {.name = "main", .holder = "h; delayed: why", .point_unix_ms = 1}};
  leader.namespaces = {{"orders", {34, 35}, true, true}, {.name = "removed"}};
  follower.group = raft::GroupId(12);
  follower.core.soft = {raft::Role::kFollower, raft::Term(9), raft::NodeId()};
  follower.core.hard.term = raft::Term(9);
  follower.out_of_service = true;
  stats.replicas = {leader, follower};
  auto& put = stats.latency_us[label::kPut.index()];
  for (const uint64_t us : {1, 1000, 1024, 1025, 3'000'000}) put.Observe(us);
  stats.replies[label::kPut.index()][static_cast<int>(kv::Code::kOk)] = 4;
  stats.replies[label::kPut.index()][static_cast<int>(kv::Code::kUnknown)] = 1;
  stats.proposals_per_turn.Observe(3);
  stats.inbox_events = 8;
  stats.map_epoch = 42;
  stats.group_size = 3;
  return stats;
}

// A node's surroundings, with a host that answers at once unless told not to.
struct FakeNode {
  SyncMonitor syncs;
  HostStats stats = FullStats();
  Condition condition = {.disk = Condition::Disk{5000, 2000, "", 8000},
                         .files_for_clients = 768,
                         .security = {.expires_unix = 9},
                         .token_expires_unix = 10,
                         .groups_at_zone_risk = 2,
                         .host = "h1",
                         .groups_at_host_risk = 3,
                         .strangers = {{"10.0.0.9", ""}}};
  std::function<void(absl::AnyInvocable<void(HostStats)>)> ask =
      [this](absl::AnyInvocable<void(HostStats)> done) { done(stats); };
  MetricsOptions options;

  FakeNode() {
    options.host = "127.0.0.1";
    options.port = 0;
  }

  std::unique_ptr<MetricsServer> Start() {
    MetricsParts parts;
    parts.host = ask;
    parts.address_of = [](raft::NodeId id) {
      return absl::StrCat("localhost:", 50050 + id.value() % 100);
    };
    parts.wal = [] {
      wal::WalStats wal;
      wal.appends = 11;
      wal.segments = 2;
      return wal;
    };
    parts.peers = [] {
      return std::vector<PeerConnectionStats>{{"localhost:50052", false, 1},
                                              {"localhost:50052", true, 77},
                                              {"localhost:50052", false, 2},
                                              {"localhost:50053", false, 0}};
    };
    parts.condition = [this] { return condition; };
    parts.namespaces = [] {
      return kv::Namespaces{{{"orders", "o/", true, 40, 50}}};
    };
    parts.restore = [] {
      return kv::RestoreState{.standby = {.target = "point", .delay = "why"}};
    };
    parts.refused_clients = [] { return uint64_t{9}; };
    const auto counts = std::make_shared<RequestCounts>();
    counts->forwarded[label::kAppend.index()][static_cast<int>(kv::Code::kOk)] =
        6;
    counts->forwarding = 2;
    kv::ClusterMap map;
    map.namespaces = parts.namespaces();
    counts->accounts.Follow(map);
    NamespaceAccounts::Hint hint;
    counts->accounts.Find("o/1", &hint)->Spend({3, 40});
    parts.requests = counts;
    parts.redis = std::make_shared<RedisCounts>();
    parts.syncs = &syncs;
    auto server = MetricsServer::Start(options, std::move(parts));
    EXPECT_TRUE(server.ok()) << server.status();
    return server.ok() ? *std::move(server) : nullptr;
  }
};

TEST(Metrics, TellEverythingUnderItsName) {
  FakeNode node;
  for (int i = 0; i < 3; ++i) SyncMonitor::Sync(&node.syncs).Done(true);
  const auto server = node.Start();
  const std::string answer = Get(server->port());
  EXPECT_THAT(answer, HasSubstr("HTTP/1.1 200"));
  EXPECT_THAT(answer, ContainsRegex("Content-Type: text/plain"));
  auto samples = Samples(BodyOf(answer));
  const auto expect = [&](const std::string& name, double value) {
    ASSERT_TRUE(samples.contains(name)) << name;
    EXPECT_DOUBLE_EQ(samples[name], value) << name;
  };
  expect("raft_node_health", 1);
  expect(R"(kv739_namespace_keys{name="orders"})", 34);
  expect(R"(kv739_namespace_bytes{name="orders"})", 35);
  expect(R"(kv739_namespace_max_keys{name="orders"})", 40);
  expect(R"(kv739_namespace_max_bytes{name="orders"})", 50);
  expect(R"(kv739_namespace_full{name="orders"})", 0);
  expect(R"(kv739_namespace_index_ready{name="orders"})", 1);
  EXPECT_FALSE(samples.contains(R"(kv739_namespace_keys{name="removed"})"));
  expect(R"(raft_replication_lag{group="0",peer="localhost:50052"})", 0);
  expect(R"(raft_replication_lag{group="0",peer="localhost:50053"})", 120);
  EXPECT_FALSE(samples.contains(
      R"(raft_replication_lag{group="0",peer="localhost:50054"})"));
  expect(R"(kv739_group_voters{group="0"})", 5);
  expect(R"(kv739_group_failures_tolerated{group="0"})", 0);
  EXPECT_FALSE(samples.contains(R"(kv739_group_voters{group="12"})"));
  expect(R"(raft_term{group="0"})", 7);
  expect(R"(raft_term{group="12"})", 9);
  expect(R"(raft_state{group="0"})", 2);
  expect(R"(raft_state{group="12"})", 0);
  expect(R"(raft_log_size{group="0"})", 50);
  expect(R"(raft_committed_index{group="0"})", 148);
  expect(R"(kv739_applied_index{group="0"})", 147);
  expect(R"(kv739_durable_index{group="0"})", 149);
  expect(R"(kv739_last_log_index{group="0"})", 150);
  expect(R"(kv739_snapshot_index{group="0"})", 120);
  expect(R"(kv739_log_start_index{group="0"})", 100);
  expect(R"(kv739_log_compactions_total{group="0"})", 4);
  expect(R"(kv739_snapshots_sent_total{group="0"})", 2);
  expect(R"(kv739_snapshot_bytes_total{group="0",direction="sent"})", 5000);
  expect(R"(kv739_snapshot_seconds_total{group="0",direction="sent"})", 1.5);
  expect(R"(kv739_snapshot_failures_total{group="0",direction="sent"})", 1);
  expect(R"(kv739_leader_known{group="0"})", 1);
  expect(R"(kv739_leader_known{group="12"})", 0);
  expect(R"(kv739_elections_started_total{group="0"})", 3);
  expect(R"(kv739_elections_won_total{group="0"})", 2);
  expect("kv739_map_epoch", 42);
  expect("kv739_cluster_group_size", 3);
  expect("kv739_groups_at_zone_risk", 2);
  expect(R"(kv739_groups_at_host_risk{host="h1"})", 3);
  expect("kv739_inbox_events", 8);
  expect(R"(kv739_requests_total{op="put",code="ok"})", 4);
  expect(R"(kv739_requests_total{op="put",code="unknown"})", 1);
  expect(R"(kv739_requests_total{op="get",code="ok"})", 0);
  expect("kv739_wal_appends_total", 11);
  expect("kv739_wal_segments", 2);
  expect("kv739_wal_fsync_duration_seconds_count", 3);
  expect("kv739_wal_fsync_failures_total", 0);
  expect(R"(kv739_peer_connected{peer="localhost:50052"})", 1);
  expect(R"(kv739_peer_connected{peer="localhost:50053"})", 0);
  expect(R"(kv739_peer_queue_bytes{peer="localhost:50052"})", 77);
  expect("kv739_disk_free_bytes", 5000);
  expect("kv739_disk_size_bytes", 8000);
  expect("kv739_keys{group=\"0\"}", 32);
  expect("kv739_key_value_bytes{group=\"0\"}", 33);
  expect("kv739_slow_requests_total{phase=\"disk\"}", 0);
  expect("kv739_disk_reserve_bytes", 2000);
  expect("kv739_writes_refused", 0);
  expect(R"(kv739_replica_fault{group="0"})", 1);
  expect(R"(kv739_replica_out_of_service{group="0"})", 0);
  expect(R"(kv739_replica_out_of_service{group="12"})", 1);
  expect("kv739_client_max_fds", 768);
  expect("kv739_clients_refused_total", 9);
  expect(R"(kv739_forwarded_calls_total{op="append",code="ok"})", 6);
  expect("kv739_forwarded_calls", 2);
  expect("kv739_log_lines_dropped_total", 0);
  expect("kv739_proposals_per_turn_sum", 3);
  // The histogram: cumulative, in seconds, with what lies above all bounds.
  const std::string latency = "raft_request_latency_seconds";
  expect(latency + R"(_bucket{op="put",le="1e-06"})", 1);
  expect(latency + R"(_bucket{op="put",le="0.001024"})", 3);
  expect(latency + R"(_bucket{op="put",le="0.002048"})", 4);
  expect(latency + R"(_bucket{op="put",le="2.097152"})", 4);
  expect(latency + R"(_bucket{op="put",le="+Inf"})", 5);
  expect(latency + R"(_count{op="put"})", 5);
  expect(latency + R"(_sum{op="put"})", 3.00305);
  // A follower knows no lag.
  for (const auto& [name, value] : samples) {
    EXPECT_THAT(name, Not(HasSubstr(R"(lag{group="12")")));
  }
  EXPECT_GT(samples["process_resident_memory_bytes"], 1e6);
  EXPECT_GT(samples["process_virtual_memory_bytes"],
            samples["process_resident_memory_bytes"]);
  EXPECT_GE(samples["process_open_fds"], 3);
  EXPECT_GE(samples["process_threads"], 2);
  const double age = static_cast<double>(time(nullptr)) -
                     samples["process_start_time_seconds"];
  EXPECT_GE(age, -2);
  EXPECT_LE(age, 120);
}

TEST(Metrics, CoverOverloadAndSlowMembers) {
  FakeNode node;
  node.stats.self = raft::NodeId(1);
  node.stats.health.slow_link = true;
  node.stats.replicas[0].overload = Bottleneck::kLink;
  node.stats.replicas[0].too_slow = {raft::NodeId(3)};
  const auto server = node.Start();
  const std::string body = BodyOf(Get(server->port()));
  const auto samples = Samples(body);
  for (
      const auto& [name, value] : std::map<std::string, double>{
          {R"(kv739_group_overloaded{group="0",limit="cpu"})", 0},
          {R"(kv739_group_overloaded{group="0",limit="disk"})", 0},
          {R"(kv739_group_overloaded{group="0",limit="link"})", 1},
          {R"(kv739_member_impaired{member="localhost:50051",reason="slow_link"})",
           1},
          {R"(kv739_member_impaired{member="localhost:50053",reason="too_slow"})",
           1}}) {
    EXPECT_EQ(samples.at(name), value) << name;
  }
  EXPECT_THAT(body, Not(HasSubstr(R"(overloaded{group="12")")));
}

TEST(Metrics, CoverExpiryTransactionsAndWatches) {
  FakeNode node;
  const auto server = node.Start();
  const std::string body = BodyOf(Get(server->port()));
  const auto samples = Samples(body);
  for (const auto& [name, value] : std::map<std::string, double>{
           {"kv739_expired_keys_total", 21},
           {"kv739_transactions_prepared", 22},
           {"kv739_transaction_decisions", 23},
           {"kv739_watch_subscriptions", 24},
           {"kv739_watch_feed_bytes", 25},
           {"kv739_expiry_backlog_seconds", 2.6},
           {"kv739_transactions_across_groups_total", 27},
           {"kv739_transaction_retries_total", 28},
           {"kv739_transaction_lock_waiters", 29},
           {"kv739_transaction_oldest_intent_seconds", 3.5},
           {"kv739_watch_waiting_requests", 31}}) {
    EXPECT_DOUBLE_EQ(samples.at(name + R"({group="0"})"), value) << name;
    EXPECT_EQ(samples.at(name + R"({group="12"})"), 0) << name;
  }
  EXPECT_THAT(body, Not(HasSubstr(R"(op="control")")));
  EXPECT_THAT(body, Not(HasSubstr(R"(op="decide")")));
  // A long poll is counted, but its time is not latency.
  EXPECT_TRUE(
      samples.contains(R"(kv739_requests_total{op="watch",code="ok"})"));
  const std::string latency = "raft_request_latency_seconds_count";
  EXPECT_FALSE(samples.contains(latency + R"({op="watch"})"));
  EXPECT_TRUE(samples.contains(latency + R"({op="transaction"})"));
}

TEST(Metrics, MergeTheBackupsOfAllGroups) {
  using Mode = kv::BackupInfo::Mode;
  const auto backup = [](const char* name, Mode mode, uint64_t point_s,
                         bool chain_lost) {
    return kv::BackupInfo{name,           "",        mode, "", 10'000,
                          point_s * 1000, chain_lost};
  };
  std::vector<ReplicaStats> replicas(3);
  replicas[0].core.soft.leader = replicas[1].core.soft.leader = raft::NodeId(1);
  replicas[0].backup = {.named = {backup("lost", Mode::kContinuous, 70, false),
                                  backup("mended", Mode::kContinuous, 50, true),
                                  backup("new", Mode::kContinuous, 0, false),
                                  backup("failed", Mode::kOnce, 0, false),
                                  backup("ahead", Mode::kOnce, 200, false)},
                        .pauses = 3,
                        .paused_micros = 1500,
                        .broken_pauses = 1};
  replicas[1].backup.named = {backup("lost", Mode::kContinuous, 70, true),
                              backup("mended", Mode::kContinuous, 90, false)};
  // It knows no leader, and may be far behind.
  replicas[2].backup.named = {backup("stale", Mode::kIncremental, 20, true)};
  replicas[1].group = raft::GroupId(1);
  replicas[2].group = raft::GroupId(2);
  MetricsSource source;
  source.host.emplace().replicas = replicas;
  source.now_unix_ms = 100'000;
  source.restore = {.running = kv::Restore{.next_slot = 512},
                    .lost_slots = {4, 5}};
  const auto samples = Samples(prometheus::TextSerializer().Serialize(
      MakeMetricFamilies(source, [](raft::NodeId) { return ""; })));
  for (const auto& [name, value] : std::map<std::string, double>{
           {R"(kv739_backup_age_seconds{name="lost"})", 30},
           {R"(kv739_backup_chain_lost{name="lost"})", 1},
           {R"(kv739_backup_age_seconds{name="mended"})", 10},
           {R"(kv739_backup_chain_lost{name="mended"})", 0},
           {R"(kv739_backup_age_seconds{name="new"})", 90},
           {R"(kv739_backup_continuous{name="new"})", 1},
           {R"(kv739_backup_age_seconds{name="ahead"})", 0},
           {R"(kv739_backup_chain_lost{name="stale"})", 0},
           {R"(kv739_backup_continuous{name="stale"})", 0},
           {R"(kv739_backup_pauses_total{group="0"})", 3},
           {R"(kv739_backup_paused_seconds_total{group="0"})", 0.0015},
           {R"(kv739_backup_broken_pauses_total{group="0"})", 1},
           {"kv739_restore_in_progress", 1},
           {"kv739_restore_written_slots", 512},
           {"kv739_restore_awaited", 0},
           {"kv739_lost_slots", 2}}) {
    ASSERT_TRUE(samples.contains(name)) << name;
    EXPECT_DOUBLE_EQ(samples.at(name), value) << name;
  }
  EXPECT_FALSE(samples.contains(R"(kv739_backup_age_seconds{name="failed"})"));
}

TEST(Metrics, CoverViews) {
  ReplicaStats replica;
  replica.group = raft::GroupId(1);
  replica.views.open = 2;
  replica.views.oldest_ms = 1500;
  replica.views.memory_bytes = 4096;
  replica.views.dropped[ViewStats::kDisk] = 3;
  MetricsSource source;
  source.host.emplace().replicas = {replica};
  const auto samples = Samples(prometheus::TextSerializer().Serialize(
      MakeMetricFamilies(source, [](raft::NodeId) { return ""; })));
  for (const auto& [name, value] : std::map<std::string, double>{
           {R"(kv739_views{group="1"})", 2},
           {R"(kv739_view_oldest_seconds{group="1"})", 1.5},
           {"kv739_view_memory_bytes", 4096},
           {R"(kv739_views_dropped_total{group="1",reason="disk"})", 3},
           {R"(kv739_views_dropped_total{group="1",reason="fault"})", 0}}) {
    ASSERT_TRUE(samples.contains(name)) << name;
    EXPECT_DOUBLE_EQ(samples.at(name), value) << name;
  }
}

TEST(Metrics, PassPrometheusOwnLinter) {
  if (test::ToolPath("promtool").empty())
    GTEST_SKIP() << "needs promtool (package prometheus)";
  FakeNode node;
  SyncMonitor::Sync(&node.syncs).Done(true);
  const auto server = node.Start();
  const OuterTempDir temp;
  const auto lint = [&](const std::string& text) {
    WriteText(temp.Sub("scrape"), text);
    std::FILE* pipe =
        popen(absl::StrCat(test::ToolPath("promtool"), " check metrics < ",
                           temp.Sub("scrape"), " 2>&1")
                  .c_str(),
              "r");
    std::string said;
    std::array<char, 4096> buffer;
    while (const size_t n = fread(buffer.data(), 1, buffer.size(), pipe)) {
      said.append(buffer.data(), n);
    }
    const int rc = pclose(pipe);
    if (rc != 0) absl::StrAppend(&said, "exit status ", WEXITSTATUS(rc));
    return said;
  };
  // The second scrape tells of the first one too.
  Get(server->port());
  EXPECT_THAT(lint(BodyOf(Get(server->port()))), IsEmpty());
  EXPECT_THAT(lint("# TYPE bad_name counter\nbad_name 1\n"), Not(IsEmpty()))
      << "the linter does not find what it must find";
}

// Types of all metrics, by the names that their samples have.
std::map<std::string, std::string> Types(const std::string& body) {
  std::map<std::string, std::string> types;
  for (const absl::string_view line : absl::StrSplit(body, '\n')) {
    const std::vector<std::string> words = absl::StrSplit(line, ' ');
    if (words.size() != 4 || words[1] != "TYPE") continue;
    types[words[2]] = words[3];
    if (words[3] != "histogram") continue;
    for (const char* part : {"_bucket", "_sum", "_count"}) {
      types[words[2] + part] = "counter";
    }
  }
  return types;
}

// Expects that all metrics of an expression exist and that what is taken for a
// counter is one; how many there are.
size_t CheckExpression(const std::string& expression,
                       const std::map<std::string, std::string>& types) {
  static const std::regex name("\\b(raft|kv739|process)_[a-z0-9_]+");
  static const std::regex counter("\\b(i?rate|increase)\\(([a-z0-9_]+)");
  size_t names = 0;
  for (std::sregex_iterator it(expression.begin(), expression.end(), name), end;
       it != end; ++it, ++names) {
    EXPECT_TRUE(types.contains(it->str())) << it->str() << ": " << expression;
  }
  for (std::sregex_iterator it(expression.begin(), expression.end(), counter),
       end;
       it != end; ++it) {
    const auto type = types.find((*it)[2].str());
    EXPECT_TRUE(type != types.end() && type->second == "counter")
        << "a gauge goes back at times, which looks like a counter that began "
           "anew: "
        << expression;
  }
  return names;
}

TEST(Metrics, DashboardAsksForMetricsThatExist) {
  FakeNode node;
  const auto server = node.Start();
  const auto types = Types(BodyOf(Get(server->port())));
  const auto dashboard =
      nlohmann::json::parse(ReadText("config/grafana/kv739.json"));
  size_t asked = 0;
  for (const auto& panel : dashboard["panels"]) {
    for (const auto& target : panel["targets"]) {
      const std::string expression = target["expr"];
      const size_t here = CheckExpression(expression, types);
      EXPECT_GT(here, 0u) << expression;
      asked += here;
    }
  }
  EXPECT_GT(asked, 20u);
  for (const char* name :
       {"raft_replication_lag", "raft_request_latency_seconds_bucket",
        "raft_node_health", "raft_term", "raft_state", "raft_log_size",
        "raft_committed_index", "kv739_writes_refused",
        "kv739_replica_fault"}) {
    EXPECT_THAT(dashboard.dump(), HasSubstr(name)) << "not on the dashboard";
  }
}

TEST(Metrics, AlertsAskForMetricsThatExist) {
  FakeNode node;
  const auto server = node.Start();
  const auto types = Types(BodyOf(Get(server->port())));
  const std::string alerts = ReadText("config/alerts.yml");
  EXPECT_GT(CheckExpression(alerts, types), 10u);
}

TEST(Metrics, AreToldWithoutAHostThatDoesNotAnswer) {
  FakeNode node;
  node.options.host_timeout = absl::Milliseconds(50);
  std::vector<absl::AnyInvocable<void(HostStats)>> asked;
  absl::Mutex mutex;
  node.ask = [&](absl::AnyInvocable<void(HostStats)> done) {
    absl::MutexLock lock(&mutex);
    asked.push_back(std::move(done));
  };
  auto server = node.Start();
  std::vector<std::thread> scrapes;
  for (int i = 0; i < 3; ++i) {
    scrapes.emplace_back([&] {
      const auto samples = Samples(BodyOf(Get(server->port())));
      EXPECT_EQ(samples.at("raft_node_health"), 0);
      EXPECT_EQ(samples.at("kv739_wal_appends_total"), 11);
      EXPECT_TRUE(samples.contains("process_open_fds"));
      EXPECT_FALSE(samples.contains(R"(raft_term{group="0"})"));
    });
  }
  for (std::thread& scrape : scrapes) scrape.join();
  {
    absl::MutexLock lock(&mutex);
    EXPECT_EQ(asked.size(), 1u) << "questions must not pile up";
    asked.front()(node.stats);  // late
    asked.clear();
  }
  // The next scrape asks again. Answer from another thread this time.
  node.options.host_timeout = absl::Seconds(30);
  absl::Notification question;
  node.ask = [&](absl::AnyInvocable<void(HostStats)> done) {
    absl::MutexLock lock(&mutex);
    asked.push_back(std::move(done));
    if (!question.HasBeenNotified()) question.Notify();
  };
  server = node.Start();
  std::thread host([&] {
    question.WaitForNotification();
    absl::MutexLock lock(&mutex);
    asked.front()(node.stats);
  });
  const auto samples = Samples(BodyOf(Get(server->port())));
  EXPECT_EQ(samples.at("raft_node_health"), 1);
  EXPECT_EQ(samples.at("kv739_host_stats_timeouts_total"), 0);
  host.join();
  // Answers that come after the end meet nobody and harm nobody.
  node.options.host_timeout = absl::Milliseconds(1);
  node.ask = [&](absl::AnyInvocable<void(HostStats)> done) {
    absl::MutexLock lock(&mutex);
    asked.push_back(std::move(done));
  };
  server = node.Start();
  EXPECT_EQ(Samples(BodyOf(Get(server->port())))
                .at("kv739_host_stats_timeouts_total"),
            1);
  server.reset();
  asked.back()(node.stats);
}

TEST(Metrics, HealthFollowsTheDiskAndTheStop) {
  FakeNode node;
  node.options.max_sync = absl::ZeroDuration();
  const auto server = node.Start();
  const auto health = [&] {
    return Samples(BodyOf(Get(server->port()))).at("raft_node_health");
  };
  EXPECT_EQ(health(), 1);
  SyncMonitor::Sync hanging(&node.syncs);
  EXPECT_EQ(health(), 0);
  hanging.Done(true);
  EXPECT_EQ(health(), 1);
  node.stats.stopping = true;
  EXPECT_EQ(health(), 0);
  node.stats.stopping = false;
  EXPECT_EQ(health(), 1);
  node.condition.store = absl::DataLossError("checksum");
  EXPECT_EQ(health(), 0);
  node.condition.store = absl::OkStatus();
  node.condition.disk = Condition::Disk{1000, 2000, "the disk is full"};
  const auto samples = Samples(BodyOf(Get(server->port())));
  EXPECT_EQ(samples.at("raft_node_health"), 0);
  EXPECT_EQ(samples.at("kv739_writes_refused"), 1);
  node.condition.disk->full.clear();
  EXPECT_EQ(health(), 1);
  SyncMonitor::Sync(&node.syncs).Done(false);
  EXPECT_EQ(health(), 0) << "a failed sync is final";
}

TEST(Metrics, GarbageOnThePortHarmsNobody) {
  FakeNode node;
  const auto server = node.Start();
  std::string noise;
  uint32_t random = 1;
  for (int i = 0; i < 20'000; ++i) {
    random = random * 1664525 + 1013904223;
    noise += static_cast<char>(random >> 24);
  }
  for (const std::string& bytes :
       {std::string("\r\n\r\n"), std::string("GET"), noise,
        std::string("GET /metrics HTTP/9.9\r\n\r\n"),
        std::string("POST /metrics HTTP/1.1\r\nContent-Length: "
                    "99999999999999999999\r\n\r\n"),
        std::string("GET /") + std::string(100'000, 'a'),
        std::string("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"),
        std::string("GET /../../etc/passwd HTTP/1.1\r\nHost: x\r\n\r\n"),
        std::string("GET / HTTP/1.1\r\nHost: x\r\n\r\n")}) {
    EXPECT_THAT(Exchange(server->port(), bytes),
                Not(HasSubstr("HTTP/1.1 200")));
  }
  EXPECT_EQ(Samples(BodyOf(Get(server->port()))).at("raft_node_health"), 1);
}

TEST(Metrics, SaysWhyItCannotListen) {
  FakeNode node;
  const auto server = node.Start();
  MetricsOptions options = node.options;
  options.port = server->port();
  auto second = MetricsServer::Start(options, {});
  EXPECT_EQ(second.status().code(), absl::StatusCode::kUnavailable);
  EXPECT_THAT(std::string(second.status().message()),
              HasSubstr(absl::StrCat("127.0.0.1 port ", server->port(),
                                     ": Address already in use")));
  // Too long for a name, so that nobody else is asked for it.
  options.host = std::string(64, 'x');
  second = MetricsServer::Start(options, {});
  EXPECT_EQ(second.status().code(), absl::StatusCode::kInvalidArgument);
  options.host = "203.0.113.1";  // reserved for documentation
  options.port = 0;
  second = MetricsServer::Start(options, {});
  EXPECT_EQ(second.status().code(), absl::StatusCode::kUnavailable);
  EXPECT_THAT(std::string(second.status().message()),
              HasSubstr("Cannot assign requested address"));
}

// Others are told to scrape http://[::1]:... then.
TEST(Metrics, ListenWhereTheServerHasItsAddress) {
  // Whether a socket of ours gets the port on ::1, so that nobody listens
  // there.
  const auto is_free = [](uint16_t port) {
    const int fd = socket(AF_INET6, SOCK_STREAM | SOCK_CLOEXEC, 0);
    sockaddr_in6 address = {};
    address.sin6_family = AF_INET6;
    address.sin6_port = htons(port);
    address.sin6_addr = in6addr_loopback;
    const bool bound =
        bind(fd, reinterpret_cast<sockaddr*>(&address), sizeof(address)) == 0;
    close(fd);
    return bound;
  };
  if (!is_free(0)) GTEST_SKIP() << "no IPv6 here";
  FakeNode node;
  node.options.host = "0.0.0.0";
  node.options.server = "127.0.0.1:50051";
  auto server = node.Start();
  EXPECT_TRUE(is_free(server->port())) << "nobody has asked for IPv6";
  node.options.server = "[::1]:50051";
  server = node.Start();
  EXPECT_FALSE(is_free(server->port()));
  EXPECT_EQ(Samples(BodyOf(Get(server->port()))).at("raft_node_health"), 1);
}

TEST(Metrics, AreCompressedForWhoAsks) {
  FakeNode node;
  const auto server = node.Start();
  const std::string plain = Get(server->port());
  const std::string answer = Exchange(
      server->port(),
      "GET /metrics HTTP/1.1\r\nHost: x\r\nAccept-Encoding: gzip\r\n\r\n");
  EXPECT_THAT(answer, HasSubstr("Content-Encoding: gzip\r\n"));
  EXPECT_LT(answer.size(), plain.size() / 3);
}

class FakeClock : public Clock {
 public:
  uint64_t MonotonicNanos() const override { return now; }
  uint64_t WallMillis() const override { return 0; }
  uint64_t now = 1000;
};

TEST(SyncMonitor, TimesAndWatches) {
  FakeClock clock;
  SyncMonitor monitor(&clock);
  SyncMonitor::Sync first(&monitor);
  clock.now += 1'000'000;
  SyncMonitor::Sync second(&monitor);
  clock.now += 24'000;
  EXPECT_EQ(monitor.Read().oldest_nanos, 1'024'000u);
  first.Done(true);  // 1024 us: the bound of bucket 10
  EXPECT_EQ(monitor.Read().oldest_nanos, 24'000u);
  second.Done(true);  // 24 us: below 32, bucket 5
  const SyncMonitor::Snapshot snapshot = monitor.Read();
  EXPECT_EQ(snapshot.oldest_nanos, 0u);
  EXPECT_EQ(snapshot.counts[10], 1u);
  EXPECT_EQ(snapshot.counts[5], 1u);
  EXPECT_EQ(snapshot.sum_us, 1048u);
  // More at one time than are watched are still counted.
  std::vector<SyncMonitor::Sync> many;
  for (int i = 0; i < 2 * SyncMonitor::kWatched; ++i)
    many.emplace_back(&monitor);
  clock.now += 10'000'000'000;
  EXPECT_EQ(monitor.Read().oldest_nanos, 10'000'000'000u);
  for (SyncMonitor::Sync& sync : many) sync.Done(true);
  EXPECT_EQ(monitor.Read().oldest_nanos, 0u);
  EXPECT_EQ(monitor.Read().counts[SyncMonitor::kBuckets],
            2u * SyncMonitor::kWatched);
}

TEST(TimedFileSystem, CountsWritesOfTheRealLog) {
  for (const bool direct : {false, true}) {
    const OuterTempDir temp;
    SyncMonitor monitor;
    const auto fs = MakeTimedFileSystem(wal::FileSystem::Posix(), &monitor);
    wal::WalOptions options;
    options.segment_bytes = 1 << 20;
    options.direct = direct;
    auto wal = wal::Wal::Open(fs.get(), temp.path(), options);
    ASSERT_TRUE(wal.ok()) << wal.status();
    const auto count = [&] {
      uint64_t sum = 0;
      for (const uint64_t n : monitor.Read().counts) sum += n;
      return sum;
    };
    const auto append = [&](uint64_t index) {
      wal::GroupWrite write;
      write.group = raft::GroupId(1);
      write.entries.push_back({raft::Term(1), raft::Index(index),
                               raft::EntryKind::kCommand,
                               raft::MakePayload("x")});
      ASSERT_TRUE((*wal)->Append({&write, 1}).ok());
    };
    append(1);  // begins a segment too
    const uint64_t before = count();
    for (uint64_t i = 2; i <= 6; ++i) append(i);
    EXPECT_EQ(count() - before, 5u) << "direct " << direct;
    EXPECT_EQ(monitor.Read().failures, 0u);
    EXPECT_GT(monitor.Read().sum_us, 0u);
  }
}

}  // namespace
}  // namespace kv739::server

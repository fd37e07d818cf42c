// docs/operating/metrics.md against the program, and the runbooks against
// config/alerts.yml: what one of them has, the other has too.
#include <arpa/inet.h>
#include <gtest/gtest.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <map>
#include <regex>
#include <set>
#include <string>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "server/metrics/metrics.h"
#include "tests/unit/server/outer_temp_dir.h"

namespace kv739::server {
namespace {

constexpr char kPage[] = "docs/operating/metrics.md";

std::string Scrape(uint16_t port) {
  const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  sockaddr_in address = {};
  address.sin_family = AF_INET;
  address.sin_port = htons(port);
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  EXPECT_EQ(connect(fd, reinterpret_cast<sockaddr*>(&address), sizeof(address)),
            0);
  const std::string request =
      "GET /metrics HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n";
  EXPECT_EQ(send(fd, request.data(), request.size(), MSG_NOSIGNAL),
            static_cast<ssize_t>(request.size()));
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

// All that a server can tell: a family without a sample is left out of a
// scrape, so there is a leader with a peer, and nothing is unknown.
std::string FullScrape() {
  HostStats stats;
  ReplicaStats leader;
  leader.core.soft.role = raft::Role::kLeader;
  leader.core.peers.emplace_back().match = raft::Index(1);
  leader.size.emplace();
  leader.backup.named = {
      {.name = "main", .holder = "h; delayed: why", .point_unix_ms = 1}};
  leader.namespaces = {{.name = "orders"}};
  stats.replicas = {leader};
  stats.health.slow_disk = true;
  const SyncMonitor syncs;
  MetricsParts parts;
  parts.host = [&](absl::AnyInvocable<void(HostStats)> done) { done(stats); };
  parts.address_of = [](raft::NodeId) { return "localhost:50052"; };
  parts.wal = [] { return wal::WalStats(); };
  parts.peers = [] {
    return std::vector<PeerConnectionStats>{{.peer = "localhost:50052"}};
  };
  parts.condition = [] {
    return Condition{.disk = Condition::Disk(),
                     .files_for_clients = 1,
                     .security = {.expires_unix = 1},
                     .token_expires_unix = 1,
                     .groups_at_zone_risk = 0,
                     .groups_at_host_risk = 0,
                     .strangers = {{"host", ""}}};
  };
  parts.namespaces = [] {
    return kv::Namespaces{{{"orders", "o/", true, 40, 50}}};
  };
  parts.restore = [] {
    return kv::RestoreState{.standby = {.target = "point", .delay = "why"}};
  };
  parts.refused_clients = [] { return uint64_t{0}; };
  const auto counts = std::make_shared<RequestCounts>();
  kv::ClusterMap map;
  map.namespaces = parts.namespaces();
  counts->accounts.Follow(map);
  NamespaceAccounts::Hint hint;
  counts->accounts.Find("o/1", &hint)->Spend({3, 40});
  parts.requests = counts;
  parts.redis = std::make_shared<RedisCounts>();
  parts.syncs = &syncs;
  MetricsOptions options;
  options.host = "127.0.0.1";
  options.port = 0;
  const auto server = MetricsServer::Start(options, std::move(parts));
  EXPECT_TRUE(server.ok()) << server.status();
  return server.ok() ? Scrape((*server)->port()) : "";
}

// Each as the page writes it: name, or name{label,label}.
std::set<std::string> FamiliesOfProgram() {
  static const std::regex label("([a-z_]+)=\"");
  std::map<std::string, std::set<std::string>> labels;
  std::string family;
  std::string described;
  const std::string scrape = FullScrape();
  for (const absl::string_view view : absl::StrSplit(scrape, '\n')) {
    const std::string line(view);
    const std::vector<std::string> words = absl::StrSplit(line, ' ');
    if (words.size() >= 4 && words[1] == "HELP") {
      described = words[2];
    } else if (words.size() == 4 && words[1] == "TYPE") {
      family = words[2];
      labels.try_emplace(family);
      // The page leaves the meaning to the help text.
      EXPECT_EQ(described, family) << family << " has no help text";
    } else if (!family.empty() && line.find('#') != 0) {
      for (std::sregex_iterator it(line.begin(), line.end(), label), end;
           it != end; ++it) {
        const std::string name = (*it)[1];
        // Of buckets and quantiles.
        if (name != "le" && name != "quantile") labels[family].insert(name);
      }
    }
  }
  std::set<std::string> families;
  for (const auto& [name, names] : labels) {
    const std::string list = absl::StrJoin(names, ",");
    families.insert(list.empty() ? name : absl::StrCat(name, "{", list, "}"));
  }
  return families;
}

std::set<std::string> Matches(const std::string& text, const char* pattern) {
  const std::regex regex(pattern);
  std::set<std::string> found;
  for (std::sregex_iterator it(text.begin(), text.end(), regex), end; it != end;
       ++it) {
    found.insert((*it)[1]);
  }
  return found;
}

TEST(MetricsPage, ListsEachFamilyAndNoOther) {
  const std::string text = ReadText(kPage);
  const size_t start = text.find("\n## All metrics\n");
  ASSERT_NE(start, std::string::npos);
  const auto page =
      Matches(text.substr(start), "`([a-z0-9_]+(?:\\{[a-z_,]+\\})?)`");
  const auto program = FamiliesOfProgram();
  EXPECT_GT(program.size(), 70u);
  for (const std::string& family : program) {
    EXPECT_TRUE(page.contains(family)) << kPage << " lacks `" << family << "`";
  }
  for (const std::string& family : page) {
    EXPECT_TRUE(program.contains(family))
        << kPage << " lists " << family << ", which is not exported";
  }
}

TEST(MetricsPage, RunbooksAndAlertsMatch) {
  const auto alerts = Matches(ReadText("config/alerts.yml"), "- alert: (\\w+)");
  EXPECT_GT(alerts.size(), 5u);
  EXPECT_EQ(Matches(ReadText("docs/operating/runbooks.md"), "## (Kv739\\w+)"),
            alerts);
}

}  // namespace
}  // namespace kv739::server

// docs/operating/metrics.md against the program and against config/alerts.yml:
// what one of them has, the other has too.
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
  leader.core.peers.emplace_back();
  leader.size.emplace();
  leader.backup.named = {{.name = "main", .point_unix_ms = 1}};
  leader.namespaces = {{.name = "orders"}};
  stats.replicas = {leader};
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
                     .groups_at_zone_risk = 0};
  };
  parts.namespaces = [] {
    return kv::Namespaces{{{"orders", "o/", true, 40, 50}}};
  };
  parts.refused_clients = [] { return uint64_t{0}; };
  parts.requests = std::make_shared<RequestCounts>();
  parts.redis = std::make_shared<RedisCounts>();
  parts.syncs = &syncs;
  MetricsOptions options;
  options.host = "127.0.0.1";
  options.port = 0;
  const auto server = MetricsServer::Start(options, std::move(parts));
  EXPECT_TRUE(server.ok()) << server.status();
  return server.ok() ? Scrape((*server)->port()) : "";
}

// Family -> its type and labels, as a line of the page has them.
using Families = std::map<std::string, std::string>;

std::string Columns(const std::string& type, const std::string& labels) {
  return absl::StrCat(type, " | ", labels, labels.empty() ? "|" : " |");
}

Families OfProgram() {
  static const std::regex label("([a-z_]+)=\"");
  std::map<std::string, std::string> types;
  std::map<std::string, std::set<std::string>> labels;
  std::string family;
  const std::string scrape = FullScrape();
  for (const absl::string_view view : absl::StrSplit(scrape, '\n')) {
    const std::string line(view);
    const std::vector<std::string> words = absl::StrSplit(line, ' ');
    if (words.size() == 4 && words[1] == "TYPE") {
      family = words[2];
      types[family] = words[3];
    } else if (!family.empty() && line.find('#') != 0) {
      for (std::sregex_iterator it(line.begin(), line.end(), label), end;
           it != end; ++it) {
        const std::string name = (*it)[1];
        // Of buckets and quantiles.
        if (name != "le" && name != "quantile") labels[family].insert(name);
      }
    }
  }
  Families families;
  for (const auto& [name, type] : types) {
    families[name] = Columns(type, absl::StrJoin(labels[name], ", "));
  }
  return families;
}

// Of tables with the columns metric, type, labels, meaning.
Families OfPage() {
  static const std::regex row(
      R"(\| `([a-z0-9_]+)` \| ([a-z]+) \| (?:([a-z, ]+) )?\| [^|]+ \|)");
  Families families;
  const std::string page = ReadText(kPage);
  for (const absl::string_view view : absl::StrSplit(page, '\n')) {
    const std::string line(view);
    std::smatch match;
    if (!std::regex_match(line, match, row)) continue;
    EXPECT_TRUE(families.emplace(match[1], Columns(match[2], match[3])).second)
        << kPage << " has two lines for " << match[1];
  }
  return families;
}

TEST(MetricsPage, HasALineForEachFamilyAndNoOther) {
  const Families program = OfProgram();
  const Families page = OfPage();
  EXPECT_GT(program.size(), 70u);
  for (const auto& [name, what] : program) {
    const auto line = page.find(name);
    if (line == page.end()) {
      ADD_FAILURE() << kPage << " lacks a line: | `" << name << "` | " << what
                    << " meaning |";
    } else {
      EXPECT_EQ(line->second, what) << kPage << ", type and labels of " << name;
    }
  }
  for (const auto& [name, what] : page) {
    EXPECT_TRUE(program.contains(name))
        << kPage << " has a line for " << name
        << ", which the program does not export";
  }
}

std::set<std::string> Matches(const std::string& path, const char* pattern) {
  const std::string text = ReadText(path);
  const std::regex regex(pattern);
  std::set<std::string> found;
  for (std::sregex_iterator it(text.begin(), text.end(), regex), end; it != end;
       ++it) {
    found.insert((*it)[1]);
  }
  return found;
}

TEST(MetricsPage, HasALineForEachAlertAndNoOther) {
  const auto alerts = Matches("config/alerts.yml", "- alert: (\\w+)");
  EXPECT_GT(alerts.size(), 5u);
  EXPECT_EQ(Matches(kPage, "\\| `(Kv739\\w+)` \\|"), alerts);
}

}  // namespace
}  // namespace kv739::server

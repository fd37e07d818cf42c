// kv739-grow: a cluster of five real servers grows and shrinks back to five
// under load, while the leader of some group is killed again and again. With
// --from the servers begin as an older program, and are replaced first. Prints
// how operations ended, how many slots have moved and how long they were served
// by nobody, and PASS or FAIL.
//
// The check is that of kv739-fault, and: no operation fails, groups hold equal
// numbers of slots within 5 %, and no more than 1.05 times the smallest
// possible number of them has moved. One `kv739 member remove` shrinks the
// cluster. Afterwards the disks must hold about what the data needs.
#include <CLI/CLI.hpp>
#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <map>
#include <memory>
#include <optional>
#include <random>
#include <string>
#include <system_error>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/time/clock.h"
#include "tests/fault/report.h"
#include "tests/support/bulk.h"
#include "tests/support/process/cluster.h"
#include "tests/support/process/printed.h"
#include "tests/support/process/private_world.h"
#include "tests/support/process/tcp.h"
#include "tests/support/process/workload.h"

namespace kv739::test {
namespace {

constexpr uint32_t kSlots = 4096;
constexpr size_t kFive = 5;
constexpr double kTolerance = 0.05;
constexpr size_t kValueBytes = 1000;
constexpr uint64_t kMiB = 1 << 20;
// Limits of a server's disk usage at the end: the store may hold half as much
// again as the data, and the WAL a few segments of kTestSettings.
constexpr uint64_t kStoreSlackBytes = 4 * kMiB;
constexpr uint64_t kMostWalBytes = 4 * 8 * kMiB;
constexpr absl::Duration kReclaimTime = absl::Minutes(5);
constexpr char kHistogram[] = "kv739_move_unserved_seconds_bucket";

struct Options {
  int servers = 15;
  std::string from;  // a kv739d
  int clients = 20;
  double kill_every = 5;               // seconds; 0: never
  std::optional<uint64_t> kill_group;  // none: a random one each time
  bool default_settings = false;
  bool grow_only = false;
  int bulk = 20'000;
  double pace_ms = 5;
  double minutes = 10;  // for each way
  uint32_t seed = 1;
};

// The release has not all of these settings.
std::string NewSettings() {
  return absl::StrCat(kTestSettings,
                      "membership:\n  calm_s: 2\n  retire_after_s: 2\n");
}

ClusterOptions OptionsOf(const Options& options) {
  ClusterOptions cluster;
  cluster.extra = options.servers - static_cast<int>(kFive);
  cluster.settings = options.from.empty() ? NewSettings() : kTestSettings;
  if (options.default_settings) cluster.settings.clear();
  return cluster;
}

// Files that are deleted meanwhile count as empty, and so does the ballast,
// which holds reserved space and no data.
uint64_t BytesBelow(const std::string& directory) {
  uint64_t bytes = 0;
  std::error_code error;
  for (std::filesystem::recursive_directory_iterator it(directory, error), end;
       !error && it != end; it.increment(error)) {
    std::error_code gone;
    const uint64_t size = it->file_size(gone);
    if (!gone && it->path().filename() != "ballast") bytes += size;
  }
  // A partial sum must not pass for a small one.
  return error ? UINT64_MAX : bytes;
}

void PrintFiles(const std::string& directory) {
  std::error_code error;
  for (std::filesystem::recursive_directory_iterator it(directory, error), end;
       !error && it != end; it.increment(error)) {
    std::error_code gone;
    const uintmax_t size = it->file_size(gone);
    if (!gone) std::printf("%10ju %s\n", size, it->path().c_str());
  }
}

class Run {
 public:
  explicit Run(const Options& options)
      : options_(options),
        random_(options.seed),
        cluster_(OptionsOf(options)) {}

  bool Execute() {
    if (!options_.from.empty()) setenv("KV739D", options_.from.c_str(), 1);
    if (!Good(cluster_.Start())) return false;
    auto client = Client::Open(cluster_.config(), 60'000);
    if (!client.ok()) return Good(client.status());
    Bulk bulk(**client, kValueBytes);
    if (!Good(bulk.Put(0, options_.bulk, 1))) return false;
    Workload workload(
        cluster_.config(),
        WorkloadOptions{.clients = options_.clients,
                        .keys = 256,
                        .timeout_ms = 60'000,
                        .seed = options_.seed,
                        .pace = absl::Milliseconds(options_.pace_ms)});
    if (!Good(workload.Start())) return false;

    if (!options_.from.empty() && !Upgrade(workload)) return false;
    const size_t groups = cluster_.total() / kFive;
    owners_ = Owners();
    for (int i = cluster_.size(); i < cluster_.total(); ++i) {
      if (!Good(cluster_.StartNew(i))) return false;
    }
    if (!Await("grow", groups)) return false;
    if (!options_.grow_only && !Shrink()) return false;

    workload.Stop();
    const auto& operations = workload.operations();
    PrintReport({}, operations);
    PrintUnserved();
    for (const Operation& operation : operations) {
      if (operation.outcome == Outcome::kDone) continue;
      return Fail("an operation failed: " + Describe(operation, 0));
    }
    if (auto violation = CheckPuts(operations)) return Fail(violation->text);
    if (!Good(bulk.Verify(0, options_.bulk, 1))) return false;
    if (!Good(cluster_.RefreshGroups())) return false;
    std::printf(
        "history of %zu operations: every acknowledged write is there "
        "once\n",
        operations.size());
    if (!options_.grow_only && !AwaitReclaimedSpace()) return false;
    return Good(cluster_.WaitForEqualHashes(0, absl::Minutes(3)));
  }

 private:
  bool Fail(const std::string& what) {
    std::printf("%s\n", what.c_str());
    return false;
  }
  bool Good(const absl::Status& status) {
    return status.ok() || Fail(std::string(status.message()));
  }

  // Server by server, as the manual says.
  bool Upgrade(const Workload& workload) {
    unsetenv("KV739D");
    std::ofstream(cluster_.settings_path()) << NewSettings();
    for (int i = 0; i < cluster_.size(); ++i) {
      if (!workload.WaitForWrites(500)) return Fail("no writes any more");
      cluster_.Terminate(i);
      if (cluster_.WaitExit(i) != 0) return Fail("a server did not stop");
      if (!Good(cluster_.Restart(i)) ||
          !Good(cluster_.WaitForEqualReplicas(0))) {
        return false;
      }
    }
    const bool risen = Eventually([this] {
      const auto map = cluster_.NewestMap();
      return map.ok() && map->feature_level() > 0;
    });
    std::printf("upgraded: feature level %s\n", risen ? "1" : "0");
    return risen;
  }

  // The command waits for its plan while leaders are killed.
  bool Shrink() {
    ProcessOptions command;
    command.arguments = {CommandProgram(), "-c",     cluster_.config(),
                         "member",         "remove", "--no-wait-stop"};
    for (int i = cluster_.size(); i < cluster_.total(); ++i) {
      command.arguments.push_back(cluster_.address(i));
    }
    command.output = command.error = cluster_.dir() + "/remove.log";
    const auto removal = Process::Start(command);
    if (!removal.ok()) return Good(removal.status());
    const bool shrunk = Await("shrink", 1, removal->get());
    const std::optional<int> code =
        (*removal)->Wait(shrunk ? kPatience : absl::ZeroDuration());
    if (shrunk && code == 0) return true;
    return Fail(absl::StrCat(
        "member remove ",
        code ? absl::StrCat("exited with status ", *code) : "is still running",
        ":\n", ReadFile(command.output)));
  }

  // Without further writes, and without `kv739 compact`.
  bool AwaitReclaimedSpace() {
    const uint64_t data = options_.bulk * kValueBytes;
    const uint64_t most_store = data * 3 / 2 + kStoreSlackBytes;
    const absl::Time begin = absl::Now();
    uint64_t store = 0;
    uint64_t wal = 0;
    const bool reclaimed = Eventually(
        [&] {
          store = wal = 0;
          for (int i = 0; i < cluster_.size(); ++i) {
            store = std::max(store, BytesBelow(cluster_.data_dir(i) + "/db"));
            wal = std::max(wal, BytesBelow(cluster_.data_dir(i) + "/wal"));
          }
          return store <= most_store &&
                 (options_.default_settings || wal <= kMostWalBytes);
        },
        kReclaimTime);
    const auto mib = [](uint64_t bytes) {
      return static_cast<double>(bytes) / kMiB;
    };
    std::printf(
        "disk usage after %.0f s: data %.1f MiB, largest store %.1f MiB, "
        "largest WAL %.1f MiB\n",
        absl::ToDoubleSeconds(absl::Now() - begin), mib(data), mib(store),
        mib(wal));
    if (reclaimed) return true;
    for (int i = 0; i < cluster_.size(); ++i) PrintFiles(cluster_.data_dir(i));
    return Fail("the disks hold more than the data needs\n" +
                cluster_.LogTails());
  }

  // Of each slot; empty when nobody says.
  std::vector<uint64_t> Owners() {
    std::vector<uint64_t> owners;
    const auto map = cluster_.NewestMap();
    if (!map.ok()) return owners;
    open_moves_ = map->moves_size();
    groups_ = map->groups_size();
    for (const v1::SlotRange& range : map->slots()) {
      owners.resize(range.last() + 1, range.group());
    }
    return owners;
  }
  bool IsBalanced(size_t groups) const {
    std::map<uint64_t, double> held;
    for (uint64_t owner : owners_) ++held[owner];
    const double share = static_cast<double>(kSlots) / groups;
    return open_moves_ == 0 && held.size() == groups &&
           std::all_of(held.begin(), held.end(), [&](const auto& one) {
             return std::abs(one.second - share) <= kTolerance * share;
           });
  }

  // Until slots are equal over so many groups, and no others are left.
  // Ends early if `command` fails.
  bool Await(const std::string& way, size_t groups,
             Process* command = nullptr) {
    const absl::Time begin = absl::Now();
    const absl::Time end = begin + absl::Minutes(options_.minutes);
    absl::Time kill = begin + absl::Seconds(options_.kill_every);
    const double before = owners_.empty() ? 0 : GroupsOf(owners_);
    size_t moved = 0;
    int kills = 0;
    while (!IsBalanced(groups) || groups_ != groups || !AllEnded(groups)) {
      if (command != nullptr &&
          command->Wait(absl::ZeroDuration()).value_or(0) != 0) {
        return false;
      }
      if (absl::Now() > end) {
        return Fail(absl::StrCat(way, ": not done after ", options_.minutes,
                                 " minutes\n", cluster_.LogTails()));
      }
      if (options_.kill_every > 0 && absl::Now() >= kill) {
        if (!KillSomeLeader()) return false;
        ++kills;
        kill = absl::Now() + absl::Seconds(options_.kill_every);
      }
      absl::SleepFor(absl::Milliseconds(20));
      std::vector<uint64_t> now = Owners();
      if (now.size() != kSlots) continue;
      for (size_t slot = 0; slot < kSlots; ++slot) {
        moved += now[slot] != owners_[slot];
      }
      owners_ = std::move(now);
    }
    const double least = kSlots * (1 - std::min<double>(before, groups) /
                                           std::max<double>(before, groups));
    std::printf(
        "%s: %.0f s, %zu slots moved, %.3f of the smallest number, %d "
        "leaders killed\n",
        way.c_str(), absl::ToDoubleSeconds(absl::Now() - begin), moved,
        static_cast<double>(moved) / least, kills);
    std::fflush(stdout);
    return static_cast<double>(moved) <= 1.05 * least ||
           Fail("more slots have moved than need be");
  }
  static double GroupsOf(const std::vector<uint64_t>& owners) {
    std::map<uint64_t, int> held;
    for (uint64_t owner : owners) ++held[owner];
    return static_cast<double>(held.size());
  }
  // Servers that are to go have gone by themselves.
  bool AllEnded(size_t groups) {
    if (groups > 1) return true;
    for (int i = cluster_.size(); i < cluster_.total(); ++i) {
      if (cluster_.running(i)) return false;
    }
    return true;
  }

  bool KillSomeLeader() {
    if (!cluster_.RefreshGroups().ok()) return true;
    std::vector<uint64_t> groups;
    for (const auto& [group, members] : cluster_.groups()) {
      groups.push_back(group);
    }
    const int leader = cluster_.LeaderOf(
        options_.kill_group.value_or(groups[random_() % groups.size()]));
    if (leader < 0) return true;
    cluster_.KillHard(leader);
    absl::SleepFor(absl::Milliseconds(200 + random_() % 800));
    return Good(cluster_.Restart(leader));
  }

  // Of the servers that are left, since they were started last.
  void PrintUnserved() {
    std::map<double, double> counts;  // by upper bound
    for (int i = 0; i < cluster_.total(); ++i) {
      const auto text = HttpGet(cluster_.metrics_port(i), "/metrics");
      if (!text.ok()) continue;
      for (const absl::string_view line : absl::StrSplit(*text, '\n')) {
        if (!absl::StartsWith(line, kHistogram)) continue;
        const size_t bound = line.find("le=\"");
        double most = 0;
        double count = 0;
        if (bound == line.npos ||
            !absl::SimpleAtod(
                line.substr(bound + 4, line.find('"', bound + 4) - bound - 4),
                &most) ||
            !absl::SimpleAtod(line.substr(line.rfind(' ') + 1), &count)) {
          continue;
        }
        counts[most] += count;
      }
    }
    const double all = counts.empty() ? 0 : counts.rbegin()->second;
    if (all == 0) return;
    const auto within = [&](double share) {
      for (const auto& [most, count] : counts) {
        if (count >= share * all) return most * 1000;
      }
      return 0.0;
    };
    std::printf(
        "served by nobody at a hand-over, of %.0f seen: p50 within "
        "%.1f ms, p99 within %.1f ms\n",
        all, within(0.5), within(0.99));
  }

  const Options options_;
  std::mt19937 random_;
  Cluster cluster_;
  std::vector<uint64_t> owners_;
  int open_moves_ = 0;
  size_t groups_ = 1;
};

int Main(int argc, char** argv) {
  Options options;
  CLI::App app("A cluster that grows and shrinks under load", "kv739-grow");
  app.add_option("--servers", options.servers, "to grow to, from five")
      ->check(CLI::Range(10, 100))
      ->capture_default_str();
  app.add_option("--from", options.from,
                 "a kv739d that the servers begin with, to be upgraded")
      ->check(CLI::ExistingFile);
  app.add_option("--clients", options.clients)->capture_default_str();
  app.add_option("--kill-every", options.kill_every,
                 "seconds from one killed leader to the next; 0: none")
      ->capture_default_str();
  app.add_option("--kill-group", options.kill_group,
                 "the group whose leader is killed; default: a random one");
  app.add_flag("--default-settings", options.default_settings,
               "instead of short waits and small files")
      ->excludes("--from");
  app.add_flag("--grow-only", options.grow_only, "do not shrink afterwards");
  app.add_option("--keys", options.bulk,
                 "of 1000 bytes, besides those that "
                 "clients write")
      ->capture_default_str();
  app.add_option("--pace", options.pace_ms,
                 "shortest time between two operations of a client, in ms")
      ->capture_default_str();
  app.add_option("--minutes", options.minutes, "most for each way")
      ->capture_default_str();
  app.add_option("--seed", options.seed)->capture_default_str();
  CLI11_PARSE(app, argc, argv);
  TryPrivateNetwork();
  const bool passed = Run(options).Execute();
  std::printf("%s\n", passed ? "PASS" : "FAIL");
  return passed ? 0 : 1;
}

}  // namespace
}  // namespace kv739::test

int main(int argc, char** argv) {
  return kv739::test::ExitPrinted(kv739::test::Main(argc, argv));
}

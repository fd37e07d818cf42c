// kv739-model: transactions, locks and watches on 15 real servers in three
// groups. Slots move all the time, a leader is killed every few seconds, and
// all servers are killed once. No call may fail. The run lasts until every
// check has seen enough, and then prints counts and PASS or FAIL.
// `kv739-model backup` is in backup/backup_run.h.
#include <CLI/CLI.hpp>
#include <cstdio>
#include <iterator>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "tests/fault/model/backup/backup_run.h"
#include "tests/fault/model/calls.h"
#include "tests/fault/model/check.h"
#include "tests/fault/model/harness.h"
#include "tests/fault/model/placement.h"
#include "tests/fault/model/slot_mover.h"
#include "tests/support/process/cluster.h"
#include "tests/support/process/private_world.h"

namespace kv739::test {
namespace {

const std::map<std::string, std::unique_ptr<Check> (*)(const CheckOptions&)>
    kChecks = {{"transfers", NewTransferCheck},
               {"lists", NewListCheck},
               {"locks", NewLockCheck},
               {"watches", NewWatchCheck},
               {"contention", NewContentionCheck}};

// How much longer than planned a run may take to see enough.
constexpr absl::Duration kOvertime = absl::Minutes(3);
constexpr int kFewestMovedSlots = 256;

struct ModelOptions {
  double seconds = 15;
  double kill_every = 3;  // 0: never
  double pause_ms = 20;
  std::vector<std::string> checks = {"transfers", "lists", "locks", "watches",
                                     "contention"};
};

class ModelRun {
 public:
  explicit ModelRun(const ModelOptions& options)
      : options_(options),
        cluster_({.servers = 15, .failed = [this] { return failed_; }}) {}

  absl::Status Execute() {
    absl::Status status = Start();
    if (status.ok()) status = RunFaults();
    if (status.ok()) status = Finish();
    if (mover_) PrintCounts();
    failed_ = !status.ok();
    return status;
  }

 private:
  static absl::Status Of(const std::string& check, const absl::Status& status) {
    if (status.ok()) return status;
    return absl::InternalError(absl::StrCat(check, ": ", status.message()));
  }

  absl::Status Start() {
    KV739_RETURN_IF_FAILED(StartForDataModel(cluster_));
    const auto map = cluster_.NewestMap();
    if (!map.ok()) return map.status();
    const SlotOwners owners = OwnersIn(*map);
    shared_ = {cluster_.config(),
               cluster_.dir(),
               absl::Milliseconds(options_.pause_ms),
               {KeyInGroup(owners, map->groups(1).id(), "hot/"),
                KeyInGroup(owners, map->groups(2).id(), "hot/")}};
    begin_ = printed_ = Elapsed();
    mover_.emplace(
        cluster_, std::set<uint32_t>{
                      kv::SlotOf(kv::SlotFunction::kTag, shared_.hot_keys[0]),
                      kv::SlotOf(kv::SlotFunction::kTag, shared_.hot_keys[1])});
    for (const std::string& name : options_.checks) {
      checks_[name] = kChecks.at(name)(shared_);
      KV739_RETURN_IF_FAILED(Of(name, checks_[name]->Start()));
    }
    return absl::OkStatus();
  }

  absl::Status RunFaults() {
    const absl::Duration planned = absl::Seconds(options_.seconds);
    next_kill_ = begin_ + absl::Seconds(options_.kill_every) / 2;
    absl::Status status;
    while (status.ok() &&
           (Elapsed() < begin_ + planned || !Lacking().empty())) {
      absl::SleepFor(absl::Milliseconds(20));
      for (const auto& [name, check] : checks_) {
        status.Update(Of(name, check->Poll()));
      }
      if (Elapsed() >= printed_ + absl::Seconds(15)) PrintCounts();
      if (Elapsed() >= restart_) status.Update(RestartKilled());
      // In overtime, only the kills that are still missing take place.
      const bool kills = Elapsed() < begin_ + planned || LacksKills();
      if (kills && options_.kill_every > 0 && killed_.empty() &&
          Elapsed() >= next_kill_) {
        Kill(/*all=*/!killed_all_ && Elapsed() > begin_ + planned / 3);
      }
      if (Elapsed() > begin_ + planned + kOvertime) {
        status.Update(absl::DeadlineExceededError(
            absl::StrCat("too little happened:", Lacking())));
      }
    }
    status.Update(RestartKilled());
    return status;
  }

  void PrintCounts() {
    printed_ = Elapsed();
    std::printf("after %.0f s: %d slots moved, %d leaders killed%s\n",
                absl::ToDoubleSeconds(printed_ - begin_), mover_->moved(),
                killed_leaders_,
                killed_all_ ? ", all servers killed once" : "");
    for (const auto& [name, check] : checks_) {
      std::printf("  %s: %s\n", name.c_str(), check->Counts().c_str());
    }
  }

  bool LacksKills() const {
    return options_.kill_every > 0 && (killed_leaders_ < 2 || !killed_all_);
  }

  std::string Lacking() {
    std::string lacking;
    if (mover_->moved() < kFewestMovedSlots) lacking += " moves";
    if (LacksKills()) lacking += " kills";
    for (const auto& [name, check] : checks_) {
      if (!check->HasEnough()) absl::StrAppend(&lacking, " ", name);
    }
    return lacking;
  }

  void Kill(bool all) {
    if (all) {
      cluster_.KillHardAll();
      for (int i = 0; i < cluster_.size(); ++i) killed_.push_back(i);
      killed_all_ = true;
    } else {
      const auto& groups = cluster_.groups();
      const int leader = cluster_.LeaderOf(
          std::next(groups.begin(), RandomBelow(groups.size()))->first);
      if (leader < 0) return;
      cluster_.KillHard(leader);
      killed_.push_back(leader);
      ++killed_leaders_;
    }
    restart_ = Elapsed() + absl::Milliseconds(200 + RandomBelow(800));
    next_kill_ = Elapsed() + absl::Seconds(options_.kill_every);
  }

  // Also notices a server that has exited unexpectedly.
  absl::Status RestartKilled() {
    for (const int server : killed_) {
      KV739_RETURN_IF_FAILED(cluster_.Restart(server));
    }
    killed_.clear();
    for (int i = 0; i < cluster_.size(); ++i) {
      if (cluster_.running(i)) continue;
      return absl::InternalError(absl::StrCat("server ", i, " has ended"));
    }
    return absl::OkStatus();
  }

  absl::Status Finish() {
    mover_->Stop();
    absl::Status status;
    for (const auto& [name, check] : checks_) {
      status.Update(Of(name, check->Finish()));
    }
    for (const auto& [group, members] : cluster_.groups()) {
      if (status.ok()) status = cluster_.WaitForEqualHashes(group);
    }
    return status;
  }

  const ModelOptions options_;
  bool failed_ = false;
  Cluster cluster_;
  CheckOptions shared_;
  std::optional<SlotMover> mover_;
  std::map<std::string, std::unique_ptr<Check>> checks_;
  std::vector<int> killed_;  // and not yet restarted
  absl::Duration begin_;
  absl::Duration printed_;
  absl::Duration restart_;
  absl::Duration next_kill_;
  int killed_leaders_ = 0;
  bool killed_all_ = false;
};

int ModelMain(int argc, char** argv) {
  ModelOptions options;
  CLI::App app("Transactions, locks and watches under faults", "kv739-model");
  app.option_defaults()->always_capture_default();
  app.add_option("--seconds", options.seconds, "Minimum duration of the faults")
      ->check(CLI::PositiveNumber);
  app.add_option("--kill-every", options.kill_every,
                 "Seconds between two kills; 0: none")
      ->check(CLI::NonNegativeNumber);
  app.add_option("--pause", options.pause_ms,
                 "Milliseconds between two operations of a client")
      ->check(CLI::NonNegativeNumber);
  app.add_option("--checks", options.checks, "Checks to run")
      ->delimiter(',')
      ->check(CLI::IsMember(kChecks));
  std::string config;
  std::string stop;
  bool pauses = false;
  CLI::App* hold = app.add_subcommand("hold")->group("");  // a child process
  hold->add_option("config", config)->required();
  hold->add_option("stop", stop)->required();
  hold->add_flag("--pauses", pauses);
  bool brief = false;
  CLI::App* backup =
      app.add_subcommand("backup", "Backups and restores under faults instead");
  backup->add_flag("--short", brief, "Five servers and three restore points");
  CLI11_PARSE(app, argc, argv);
  if (*hold) return ReportVerdict(HoldLocks(config, stop, pauses));
  TryPrivateNetwork();
  std::setvbuf(stdout, nullptr, _IOLBF, 0);
  if (*backup) return ReportVerdict(RunBackupTest(brief));
  ModelRun run(options);
  return ReportVerdict(run.Execute());
}

}  // namespace
}  // namespace kv739::test

int main(int argc, char** argv) { return kv739::test::ModelMain(argc, argv); }

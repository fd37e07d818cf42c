#include "tests/fault/model/backup/backup_run.h"

#include <algorithm>
#include <cstdio>
#include <functional>
#include <random>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "tests/fault/model/backup/restore_faults.h"
#include "tests/fault/model/backup/source.h"
#include "tests/fault/model/calls.h"
#include "tests/support/process/private_world.h"

namespace kv739::test {
namespace {

// It has few cuts of several groups, because these are rationed by the length
// of their pauses and take long on a busy machine.
constexpr SourceOptions kBriefSource = {.servers = 5,
                                        .groups_per_five = 2,
                                        .bulk_keys = 200,
                                        .points = 3,
                                        .point_every = "1s",
                                        .duration = absl::Seconds(3),
                                        .kill_every = absl::Seconds(1),
                                        .kills_follow = false,
                                        .undoes_delete = false};

// Five servers with the slot function that the source does not have.
class RestoreTarget {
 public:
  RestoreTarget(int groups, const std::function<bool()>& failed)
      : cluster_({.groups_per_five = groups, .failed = failed}) {}

  absl::Status Start() {
    KV739_RETURN_IF_FAILED(StartForDataModel(cluster_));
    return OpenClients(cluster_.config(), 1, &clients_);
  }
  Cluster& cluster() { return cluster_; }
  Client& client() { return *clients_[0]; }

 private:
  Cluster cluster_;
  Clients clients_;
};

class BackupTest {
 public:
  explicit BackupTest(bool brief)
      : brief_(brief),
        options_(brief ? kBriefSource : SourceOptions()),
        source_(options_, has_failed_) {}

  absl::Status Run(const absl::Status& private_world) {
    KV739_RETURN_IF_FAILED(source_.Run());
    KV739_RETURN_IF_FAILED(one_group_.Start());
    if (!brief_) KV739_RETURN_IF_FAILED(four_groups_.Start());
    KV739_RETURN_IF_FAILED(RestorePoints());
    KV739_RETURN_IF_FAILED(
        CheckDamagedFiles(one_group_.cluster(), one_group_.client()));
    if (!brief_) KV739_RETURN_IF_FAILED(RunLongFaults(private_world));
    failed_ = false;
    return absl::OkStatus();
  }

 private:
  // In random order, so that --replace must both add and delete keys.
  std::vector<RestorePoint> ChoosePoints() const {
    const std::vector<RestorePoint>& all = source_.followed();
    std::vector<RestorePoint> points = source_.created();
    for (size_t i = 0; i < options_.points; ++i) {
      points.push_back(all[i * (all.size() - 1) / (options_.points - 1)]);
    }
    std::shuffle(points.begin(), points.end(), std::random_device());
    return points;
  }

  absl::Status RestorePoints() {
    for (const RestorePoint& point : ChoosePoints()) {
      const bool merges =
          brief_ || (source_.WasSplitAt(point) && RandomBelow(2) == 0);
      RestoreTarget& target = merges ? one_group_ : four_groups_;
      const bool by_date = RandomBelow(2) == 0;
      KV739_RETURN_IF_FAILED(RunKv739(
          target.cluster(),
          {"restore", point.url, "--replace", by_date ? "--at" : "--cut",
           by_date ? point.date : point.cut}));
      KV739_RETURN_IF_FAILED(CheckState(point, target));
    }
    return absl::OkStatus();
  }

  absl::Status CheckState(const RestorePoint& point, RestoreTarget& target) {
    const absl::StatusOr<size_t> row =
        source_.CheckRestored(point, target.client());
    const std::string what = absl::StrCat(
        point.url.substr(point.url.rfind('/') + 1), " ", point.cut, " (",
        point.date, "), target groups: ", target.cluster().groups().size());
    if (!row.ok()) {
      return absl::DataLossError(
          absl::StrCat(what, ": ", row.status().message()));
    }
    std::printf("  %s, row: %zu\n", what.c_str(), *row);
    return absl::OkStatus();
  }

  absl::Status RunLongFaults(const absl::Status& private_world) {
    const RestorePoint& point = source_.followed().back();
    for (const bool kills_leaders : {false, true}) {
      RestoreTarget& target = kills_leaders ? four_groups_ : one_group_;
      KV739_RETURN_IF_FAILED(RestoreDespiteKills(
          point, target.cluster(), target.client(), kills_leaders));
      KV739_RETURN_IF_FAILED(CheckState(point, target));
    }
    if (private_world.ok()) return CheckSmallDisk(source_.created().back().url);
    std::printf("a small disk: skipped: %s\n",
                private_world.ToString().c_str());
    return absl::OkStatus();
  }

  const bool brief_;
  const SourceOptions options_;
  bool failed_ = true;
  const std::function<bool()> has_failed_ = [this] { return failed_; };
  BackupSource source_;
  RestoreTarget four_groups_{4, has_failed_};
  RestoreTarget one_group_{1, has_failed_};
};

}  // namespace

absl::Status RunBackupTest(bool brief) {
  const absl::Status private_world =
      brief ? absl::OkStatus() : EnterPrivateWorld(/*network=*/false);
  return BackupTest(brief).Run(private_world);
}

}  // namespace kv739::test

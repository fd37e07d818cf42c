#include "client/backup/backup.h"

#include <xxhash.h>

#include <algorithm>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/strings/strip.h"
#include "client/backup/backup_run.h"
#include "kv/request/backup_status.h"

namespace kv739::backup {
namespace {

constexpr int kMaxLostChains = 3;  // of one `create`
constexpr uint64_t kFirstRestartPauseMs = 250;
constexpr uint64_t kLongestRestartPauseMs = 30'000;

absl::StatusOr<kv::BackupInfo> InfoFor(const Repository& repository,
                                       const BackupOptions& options,
                                       kv::BackupInfo::Mode mode) {
  kv::BackupInfo info{options.name.empty()
                          ? DefaultName(repository.storage().url())
                          : options.name,
                      options.prefix, mode, options.holder};
  absl::Status status = kv::CheckBackupName(info.name);
  if (!info.prefix.empty())
    status.Update(kv::ValidateSizes(info.prefix.size(), 0));
  if (!status.ok()) return status;
  return info;
}

void LoseChain(const absl::Status& why, BackupJob* job) {
  job->why_new_base = std::string(why.message());
  job->holder->SetChainLost();
}

// A name that has never had a file would only clutter `kv739 status`.
void EndJob(const BackupJob& job, bool done) {
  const bool once = job.holder->info().mode == kv::BackupInfo::Mode::kOnce;
  if (job.has_written || job.name_was_known) {
    job.holder->Release(/*keep_events=*/!once || (!done && job.has_written));
  } else {
    job.holder->Withdraw();
  }
}

}  // namespace

std::string DefaultName(const std::string& url) {
  constexpr size_t kMaxStemBytes = 40;
  const absl::string_view path = absl::StripSuffix(url, "/");
  std::string stem(path.substr(path.find_last_of('/') + 1, kMaxStemBytes));
  for (char& c : stem) {
    if (!absl::ascii_isalnum(c) && c != '.' && c != '_') c = '-';
  }
  // Otherwise it would look like an option.
  if (stem.empty() || stem[0] == '-') stem.insert(0, "backup");
  return absl::StrFormat("%s-%06x", stem,
                         XXH3_64bits(path.data(), path.size()) >> 40);
}

absl::StatusOr<BackupResult> CreateBackup(Environment* environment,
                                          Repository* repository,
                                          Storage* scratch,
                                          const BackupOptions& options) {
  using Mode = kv::BackupInfo::Mode;
  const absl::StatusOr<kv::BackupInfo> info =
      InfoFor(*repository, options,
              options.keep_feed ? Mode::kIncremental : Mode::kOnce);
  if (!info.ok()) return info.status();
  Cluster cluster(environment, options.patience_ms);
  NameHolder holder(&cluster, *info);
  BackupJob job{&cluster, repository, scratch, &options, &holder};
  job.result.name = info->name;
  absl::Status status = BackupRun(&job).Run();
  for (int lost = 1; absl::IsDataLoss(status) && lost < kMaxLostChains;
       ++lost) {
    LoseChain(status, &job);
    status = BackupRun(&job).Run();
  }
  EndJob(job, status.ok());
  if (!status.ok()) return status;
  return job.result;
}

absl::Status FollowBackup(Environment* environment, Repository* repository,
                          Storage* scratch, const BackupOptions& options) {
  const absl::StatusOr<kv::BackupInfo> info =
      InfoFor(*repository, options, kv::BackupInfo::Mode::kContinuous);
  if (!info.ok()) return info.status();
  Cluster cluster(environment, options.patience_ms);
  NameHolder holder(&cluster, *info);
  BackupJob job{&cluster, repository, scratch, &options, &holder};
  absl::Status status;
  for (uint64_t pause_ms = kFirstRestartPauseMs;;
       pause_ms = std::min(2 * pause_ms, kLongestRestartPauseMs)) {
    const uint64_t point = job.result.point.number;
    status = BackupRun(&job).Run();
    const bool lost = absl::IsDataLoss(status);
    if (environment->stop_requested() || holder.rejected() ||
        (!job.has_written && !lost)) {
      break;
    }
    if (lost) LoseChain(status, &job);
    if (!lost) holder.SetDelay(kv::kDelayOfStorage, /*now=*/true);
    environment->OnWarning(absl::StrCat(
        status.message(), lost ? "; there will be no new restore point until "
                                 "all keys are copied again"
                               : "; trying again"));
    if (job.result.point.number != point) pause_ms = kFirstRestartPauseMs;
    if (!cluster.Sleep(pause_ms).ok()) break;
  }
  EndJob(job, /*done=*/false);
  return environment->stop_requested() ? absl::OkStatus() : status;
}

absl::Status ForgetBackup(Environment* environment, const std::string& name,
                          uint64_t patience_ms) {
  absl::Status status = kv::CheckBackupName(name);
  if (!status.ok()) return status;
  Cluster cluster(environment, patience_ms);
  const absl::StatusOr<kv::ClusterFacts> facts = cluster.Describe();
  if (!facts.ok()) return facts.status();
  std::vector<std::string> names;
  for (const kv::BackupInfo& info : facts->backups) {
    if (info.name == name) return NameHolder(&cluster, info).Forget();
    names.push_back(info.name);
  }
  // Other groups may still know it.
  status = NameHolder(&cluster, {name}).Forget();
  if (!status.ok()) return status;
  return absl::NotFoundError(absl::StrCat(
      "no backup is named ", name, names.empty() ? "" : "; the names are ",
      absl::StrJoin(names, ", ")));
}

}  // namespace kv739::backup

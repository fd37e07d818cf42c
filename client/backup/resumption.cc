#include "client/backup/resumption.h"

#include <algorithm>
#include <ranges>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "client/backup/cluster.h"
#include "raft/planted.h"

namespace kv739::backup {
namespace {

using BackupMode = kv::BackupInfo::Mode;

// Below it, a chain's events never call for a new base.
constexpr uint64_t kSmallEventBytes = 256 << 20;

uint64_t TotalBytes(const std::vector<FileRef>& files) {
  uint64_t bytes = 0;
  for (const FileRef& file : files) bytes += file.bytes;
  return bytes;
}

absl::Status CheckForeignFiles(const Repository& repository,
                               const Catalog& catalog, Resumption* plan) {
  if (catalog.foreign.empty()) return absl::OkStatus();
  const std::string what =
      absl::StrCat(repository.storage().url(),
                   " holds files that are not part of a backup, such as \"",
                   absl::Utf8SafeCHexEscape(catalog.foreign.front()), "\"");
  if (catalog.files.empty()) {
    return absl::FailedPreconditionError(
        absl::StrCat(what, "; use an empty or new directory"));
  }
  plan->warnings.push_back(what);
  return absl::OkStatus();
}

// Loads a chain whose files are all there. Only its notices are read: the other
// files are when they are compared with the replicas.
absl::StatusOr<Chain> LoadWholeChain(Repository* repository,
                                     const FileName& last) {
  absl::StatusOr<Chain> chain = repository->LoadChain(last);
  if (!chain.ok()) return chain;
  absl::Status status = repository->CheckPresent(*chain);
  for (const FileRef& notice : chain->notices) {
    if (status.ok()) status = repository->Read(notice).status();
  }
  if (!status.ok()) return status;
  return chain;
}

// Empty if the chain can continue, as far as the files and the facts tell.
std::string WhyChainEnds(const Chain& chain, const kv::BackupInfo& info,
                         const kv::ClusterFacts& facts) {
  if (chain.head.generation != facts.generation) {
    return "the earlier restore points are of another cluster, or from before "
           "its recovery";
  }
  if (chain.head.name != info.name) {
    return absl::StrCat("the last backup had the name ", chain.head.name);
  }
  if (chain.mismatch) return "the last chain does not match the replicas";
  if (!chain.position.has_point) return "";
  const kv::BackupInfo* const known = FindBackup(facts, info.name);
  if (known == nullptr || known->mode == BackupMode::kOnce) {
    return "the cluster has not kept the events since the last backup; "
           "--keep-feed makes it do so";
  }
  if (info.mode != BackupMode::kContinuous &&
      TotalBytes(chain.events) >
          std::max(TotalBytes(chain.base), kSmallEventBytes)) {
    return "the saved events have outgrown the last base";
  }
  return "";
}

}  // namespace

absl::StatusOr<Resumption> PlanResumption(Repository* repository,
                                          const Catalog& catalog,
                                          const kv::BackupInfo& info,
                                          const kv::ClusterFacts& facts) {
  Resumption plan{.next_number = catalog.HighestNumber() + 1};
  const absl::Status status = CheckForeignFiles(*repository, catalog, &plan);
  if (!status.ok()) return status;
  std::vector<FileName> last = catalog.LastManifests();
  if (last.empty()) return plan;
  // Numbers rise even if the date does not.
  absl::c_stable_sort(last, [](const FileName& a, const FileName& b) {
    return a.number > b.number;
  });

  absl::StatusOr<Chain> newest = LoadWholeChain(repository, last[0]);
  if (absl::IsDataLoss(newest.status())) {
    plan.warnings.emplace_back(newest.status().message());
    plan.why_new_base = "the last chain is corrupt";
    return plan;
  }
  if (!newest.ok()) return newest.status();
  if (newest->head.prefix != info.prefix) {
    return absl::FailedPreconditionError(absl::StrCat(
        repository->storage().url(), " holds a backup of ",
        newest->head.prefix.empty()
            ? "all keys"
            : absl::StrCat("the prefix \"",
                           absl::Utf8SafeCHexEscape(newest->head.prefix), "\""),
        "; use another directory for other keys"));
  }
  plan.why_new_base = WhyChainEnds(*newest, info, facts);
  if (!plan.why_new_base.empty()) return plan;
  if (last[0].chain != catalog.LastManifests().front().chain) {
    const auto later =
        repository->ReadHead(catalog.LastManifests().front().chain);
    if (!later.ok() && !IsFileProblem(later.status())) return later.status();
    if (later.ok() && later->generation != facts.generation) {
      plan.why_new_base = "another cluster has begun a chain meanwhile";
      return plan;
    }
  }

  // Chains that were written together have saved the same events.
  if (info.mode == BackupMode::kContinuous && !newest->position.has_point &&
      last.size() > 1 && last[1].number + 1 == last[0].number) {
    absl::StatusOr<Chain> older = LoadWholeChain(repository, last[1]);
    if (older.ok() && older->position.has_point &&
        older->position.saved == newest->position.saved &&
        WhyChainEnds(*older, info, facts).empty()) {
      plan.chains.push_back({last[1].chain, *std::move(older)});
    }
  }
  plan.chains.push_back({last[0].chain, *std::move(newest)});
  return plan;
}

absl::StatusOr<bool> BelongsToAnother(Cluster* cluster, Repository* repository,
                                      uint64_t generation) {
  if (KV739_PLANTED(B3_empty_cluster_is_saved)) return false;
  const absl::StatusOr<std::vector<ChainStart>> starts =
      repository->ListStarts();
  if (!starts.ok()) return starts.status();
  const auto has_points = [repository]() -> absl::StatusOr<bool> {
    const absl::StatusOr<Catalog> catalog = repository->ListRecent();
    if (!catalog.ok()) return catalog.status();
    return !catalog->Points().empty();
  };
  bool has_lost_head = false;
  for (const ChainStart& start : std::views::reverse(*starts)) {
    const absl::StatusOr<ChainHead> head = repository->ReadHead(start.folder);
    has_lost_head = has_lost_head || absl::IsDataLoss(head.status());
    if (IsFileProblem(head.status())) continue;
    if (!head.ok()) return head.status();
    if (head->generation == generation ||
        std::ranges::contains(
            cluster->environment().SurveyServers().earlier_generations,
            head->generation)) {
      return false;
    }
    return has_points();
  }
  if (!has_lost_head) return false;
  // No file names the owner. It is no cluster that has never saved a point.
  const absl::StatusOr<kv::ClusterFacts> facts = cluster->Describe();
  if (!facts.ok()) return facts.status();
  if (std::ranges::any_of(facts->backups, &kv::BackupInfo::point_unix_ms))
    return false;
  return has_points();
}

}  // namespace kv739::backup

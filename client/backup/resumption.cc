#include "client/backup/resumption.h"

#include <xxhash.h>

#include <algorithm>
#include <set>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "client/backup/cluster.h"
#include "client/backup/files/chain_list.h"
#include "raft/planted.h"

namespace kv739::backup {
namespace {

using BackupMode = kv::BackupInfo::Mode;

// Below it, a chain's events never call for a new base.
constexpr uint64_t kSmallEventBytes = 256 << 20;

// It changes with each restore point. So a cluster that was restored from the
// backup stays related only while the original saves nothing there.
uint64_t BackupId(uint64_t generation, const std::string& prefix,
                  const Catalog& catalog) {
  uint64_t last_point = 0;
  for (const FileName& point : catalog.Points()) {
    last_point = std::max(last_point, point.number);
  }
  if (KV739_PLANTED(B3_clone_takes_over_a_live_backup)) last_point = 0;
  const std::string name = absl::StrCat(last_point, ":", prefix);
  return XXH3_64bits_withSeed(name.data(), name.size(), generation);
}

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

// Whether a cluster that was in the backup before this one, whose generations
// are `own`, has saved a point since this one began its newest chain.
bool OriginalHasContinued(const std::vector<ChainInfo>& chains,
                          const std::set<uint64_t>& own) {
  uint64_t first = UINT64_MAX;
  uint64_t newest = 0;
  for (const ChainInfo& chain : chains) {
    if (!own.contains(chain.generation)) continue;
    first = std::min(first, chain.first_number);
    newest = std::max(newest, chain.first_number);
  }
  std::set<uint64_t> before;
  for (const ChainInfo& chain : chains) {
    if (chain.points == 0 || chain.generation == 0 || newest == 0) continue;
    if (chain.first_number < first) before.insert(chain.generation);
    if (before.contains(chain.generation) && chain.last_point->number >= newest)
      return true;
  }
  return false;
}

}  // namespace

absl::StatusOr<Resumption> PlanResumption(Repository* repository,
                                          const kv::BackupInfo& info,
                                          const kv::ClusterFacts& facts) {
  const absl::StatusOr<Catalog> catalog = repository->List();
  if (!catalog.ok()) return catalog.status();
  Resumption plan{.next_number = catalog->HighestNumber() + 1};
  absl::Status status = CheckForeignFiles(*repository, *catalog, &plan);
  if (!status.ok()) return status;
  std::vector<FileName> last = catalog->LastManifests();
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
  status = CheckNotACopy(repository, *catalog, facts.generation);
  if (absl::IsFailedPrecondition(status)) {
    plan.why_new_base = "another cluster has saved restore points meanwhile";
    return plan;
  }
  if (!status.ok()) return status;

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

absl::Status CheckNotACopy(Repository* repository, const Catalog& catalog,
                           uint64_t generation) {
  const auto chains = ListChains(repository, catalog);
  if (!chains.ok() || !OriginalHasContinued(*chains, {generation})) {
    return chains.status();
  }
  return absl::FailedPreconditionError(absl::StrCat(
      repository->storage().url(),
      " holds the backup of another cluster, which still saves restore points "
      "there; use another URL for this cluster"));
}

absl::Status NoteRestoredFrom(Cluster* cluster, const ChainHead& head,
                              const Catalog& catalog) {
  const absl::Status status =
      cluster
          ->Ask(kMetadataGroup,
                kv::RestoredFrom{
                    {BackupId(head.generation, head.prefix, catalog)},
                    /*add=*/true,
                    /*replaces_all_keys=*/head.prefix.empty()})
          .status();
  return absl::IsInvalidArgument(status) ? absl::OkStatus() : status;
}

absl::StatusOr<bool> IsUnrelated(Cluster* cluster, Repository* repository,
                                 const kv::ClusterFacts& facts) {
  if (KV739_PLANTED(B3_empty_cluster_is_saved)) return false;
  const absl::StatusOr<Catalog> catalog = repository->List();
  if (!catalog.ok()) return catalog.status();
  const auto chains = ListChains(repository, *catalog);
  if (!chains.ok()) return chains.status();
  std::set<uint64_t> saved;
  std::set<uint64_t> ids;
  for (const ChainInfo& chain : *chains) {
    if (chain.points == 0 || chain.generation == 0) continue;
    saved.insert(chain.generation);
    ids.insert(BackupId(chain.generation, chain.prefix, *catalog));
  }
  if (saved.empty() || saved == std::set{facts.generation}) return false;
  const auto earlier =
      cluster->environment().SurveyServers().earlier_generations;
  std::set<uint64_t> own(earlier.begin(), earlier.end());
  own.insert(facts.generation);
  const bool is_copy = OriginalHasContinued(*chains, own);
  if (!is_copy &&
      absl::c_any_of(own, [&](uint64_t one) { return saved.contains(one); })) {
    return false;
  }
  if (facts.restore.begun == 0) return true;
  const absl::StatusOr<kv::BackupAnswer> answer =
      cluster->Ask(kMetadataGroup, kv::RestoredFrom{{ids.begin(), ids.end()}});
  if (!answer.ok() && !absl::IsInvalidArgument(answer.status())) {
    return answer.status();
  }
  if (answer.ok() ? !answer->rejection.empty() : is_copy) return true;
  cluster->environment().OnWarning(absl::StrCat(
      "this cluster takes over ", repository->storage().url(),
      " from the cluster that it was restored from; if that cluster still "
      "runs, stop this command and use another URL"));
  return false;
}

}  // namespace kv739::backup

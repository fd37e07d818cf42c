#include "client/backup/files/prune.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "client/backup/files/chain_list.h"
#include "raft/planted.h"

namespace kv739::backup {
namespace {

// No program takes this long from a file to its manifest.
constexpr uint64_t kLeftoverMs = 86'400'000;

class Pruner {
 public:
  Pruner(Repository* repository, const PruneOptions& options, Catalog catalog)
      : repository_(*repository),
        options_(options),
        catalog_(std::move(catalog)) {
    for (const Catalog::File& file : catalog_.files) {
      folders_[file.name.chain].files.push_back(file);
    }
    for (const std::string& name : catalog_.temporary) {
      const std::string chain(FolderOf(name));
      if (ChainDate(chain)) folders_[chain].temporary.push_back(name);
    }
  }

  absl::StatusOr<PruneResult> Run() {
    absl::Status status = ChooseChains();
    if (status.ok()) FinishEarlierPrunes();
    for (const auto& [chain, folder] : folders_) {
      if (!status.ok()) break;
      if (folder.obsolete || IsAbandoned(chain, folder)) {
        status = RemoveChain(chain, folder);
      } else if (folder.has_manifest) {
        ++result_.kept_chains;
        status = RemoveLeftovers(folder);
      }
    }
    if (!status.ok()) return status;
    return std::move(result_);
  }

 private:
  struct Folder {
    std::vector<Catalog::File> files;  // by number
    std::vector<std::string> temporary;
    bool has_manifest = false;
    bool obsolete = false;
  };

  uint64_t Ago(uint64_t ms) const {
    return options_.now_unix_ms - std::min(ms, options_.now_unix_ms);
  }

  absl::Status ChooseChains() {
    const absl::StatusOr<std::vector<ChainInfo>> chains =
        ListChains(&repository_, catalog_);
    if (!chains.ok()) return chains.status();
    // A chain cannot stand in for one with other keys.
    std::map<std::pair<std::string, std::string>, std::vector<ChainInfo>>
        series;
    for (const ChainInfo& chain : *chains) {
      folders_[chain.folder].has_manifest = true;
      if (chain.error.ok()) {
        series[{chain.name, chain.prefix}].push_back(chain);
      } else {
        NoteUnreadable(chain.folder, chain.error);
      }
    }
    if (series.empty() && !chains->empty()) return chains->back().error;
    for (const auto& [name, members] : series) {
      absl::Status status = ChooseInSeries(members);
      if (!status.ok()) return status;
    }
    return absl::OkStatus();
  }

  // Nothing shows whether a cluster still runs, so a chain is replaced only by
  // those that directly follow it and are of the same cluster. The chains that
  // stay also show which cluster was first.
  absl::Status ChooseInSeries(const std::vector<ChainInfo>& oldest_first) {
    std::vector<ChainInfo> of_cluster;
    for (const ChainInfo& chain : oldest_first) {
      if (!of_cluster.empty() &&
          of_cluster.back().generation != chain.generation) {
        NoteOtherCluster(of_cluster.back());
        absl::Status status = ChooseAmong(std::exchange(of_cluster, {}));
        if (!status.ok()) return status;
      }
      of_cluster.push_back(chain);
    }
    return ChooseAmong(std::move(of_cluster));
  }

  void NoteOtherCluster(const ChainInfo& last) {
    if (last.last_point && last.last_point->unix_ms >= Ago(options_.keep_ms)) {
      return;
    }
    result_.warnings.push_back(absl::StrCat(
        "chain ", last.folder,
        " is kept, because the next chain is of another cluster or from after "
        "a recovery; delete its directory when you no longer need it"));
  }

  // A chain becomes obsolete only by a newer one that is seen to be complete.
  absl::Status ChooseAmong(std::vector<ChainInfo> oldest_first) {
    while (true) {
      while (!oldest_first.empty() && !oldest_first.back().verified_unix_ms) {
        oldest_first.pop_back();
      }
      const std::vector<std::string> obsolete = FindObsolete(oldest_first);
      if (obsolete.empty()) return absl::OkStatus();
      absl::Status status = CheckComplete(oldest_first.back());
      if (status.ok()) {
        for (const std::string& chain : obsolete) {
          folders_[chain].obsolete = true;
        }
      }
      if (!IsFileProblem(status)) return status;
      NoteUnreadable(oldest_first.back().folder, status);
      oldest_first.pop_back();
    }
  }

  // The last of `chains` stays in any case.
  std::vector<std::string> FindObsolete(const std::vector<ChainInfo>& chains) {
    // The oldest moment that must stay restorable needs the point before it.
    const uint64_t horizon = Ago(options_.keep_ms);
    uint64_t needed = 0;
    for (const ChainInfo& chain : chains) {
      if (!chain.verified_unix_ms) continue;
      for (const Catalog::File& file : folders_[chain.folder].files) {
        if (file.name.kind == FileName::Kind::kPoint &&
            file.name.unix_ms <= horizon) {
          needed = std::max(needed, file.name.unix_ms);
        }
      }
    }
    std::vector<std::string> obsolete;
    for (size_t n = 0; n + 1 < chains.size(); ++n) {
      const std::optional<FileName>& point =
          KV739_PLANTED(B2_prune_takes_a_needed_base) ? chains[n].first_point
                                                      : chains[n].last_point;
      if (!point || point->unix_ms < needed) {
        obsolete.push_back(chains[n].folder);
      }
    }
    return obsolete;
  }

  // Reads every file: a changed one has the same size in the listing.
  absl::Status CheckComplete(const ChainInfo& info) {
    if (info.folder == options_.intact_chain) return absl::OkStatus();
    if (!info.last_point) {
      return absl::DataLossError("it has no restore point");
    }
    const absl::StatusOr<Chain> chain = repository_.LoadChain(*info.last_point);
    if (!chain.ok()) return chain.status();
    for (const std::vector<FileRef>* files :
         {&chain->base, &chain->events, &chain->notices}) {
      for (const FileRef& file : *files) {
        absl::Status status = repository_.Read(file).status();
        if (!status.ok()) return status;
      }
    }
    return absl::OkStatus();
  }

  void NoteUnreadable(const std::string& chain, const absl::Status& why) {
    result_.warnings.push_back(
        absl::StrCat("chain ", chain,
                     " is kept, and replaces no older chain: ", why.message()));
  }

  // A run crashed before its first manifest, or the manifests were lost.
  bool IsAbandoned(const std::string& chain, const Folder& folder) const {
    if (folder.has_manifest) return false;
    uint64_t last_written = ChainDate(chain).value_or(0);
    uint64_t keep_ms = kLeftoverMs;
    for (const Catalog::File& file : folder.files) {
      last_written = std::max(last_written, file.name.unix_ms);
      if (file.name.kind == FileName::Kind::kNotice) {
        keep_ms = std::max(keep_ms, options_.keep_ms);
      }
    }
    return last_written < Ago(keep_ms);
  }

  void FinishEarlierPrunes() {
    std::set<std::string> chains;
    for (const StoredFile& file : catalog_.pruned) {
      const std::string chain(FolderOf(file.name));
      chains.insert(chain);
      if (file.name != PruneMarker(chain)) Remove(file.name, file.bytes);
    }
    for (const std::string& chain : chains) {
      Queue(PruneMarker(chain), /*alone=*/true);
      result_.chains.push_back(chain);
    }
  }

  absl::Status RemoveChain(const std::string& chain, const Folder& folder) {
    absl::Status marked =
        options_.dry_run ? absl::OkStatus()
                         : repository_.storage().Put(PruneMarker(chain), "");
    // Pruning is the way out of a full storage. Without a marker, order counts.
    if (!marked.ok() && !absl::IsResourceExhausted(marked)) return marked;
    for (const bool manifests : {true, false}) {
      for (auto file = folder.files.rbegin(); file != folder.files.rend();
           ++file) {
        if (file->name.IsManifest() != manifests) continue;
        Remove(file->name.ToString(), file->bytes, /*alone=*/!marked.ok());
      }
    }
    for (const std::string& name : folder.temporary) Remove(name, 0);
    if (folder.has_manifest) result_.chains.push_back(chain);
    Queue(PruneMarker(chain), /*alone=*/true);
    return absl::OkStatus();
  }

  // Files that no manifest names, from before a point that is a day old.
  absl::Status RemoveLeftovers(const Folder& folder) {
    std::map<std::string, uint64_t> unnamed = SuspectLeftovers(folder);
    for (const Catalog::File& file : folder.files) {
      if (unnamed.empty()) break;
      if (!file.name.IsManifest()) continue;
      const absl::StatusOr<StoredManifest> stored =
          repository_.ReadManifest(file.name);
      if (IsFileProblem(stored.status())) return absl::OkStatus();
      if (!stored.ok()) return stored.status();
      const Manifest& manifest = stored->manifest;
      // A manifest that is missing may be put back, and then needs its files.
      if (manifest.previous && !Has(folder, manifest.previous->name)) {
        return absl::OkStatus();
      }
      for (const FileRef& named : manifest.base) unnamed.erase(named.name);
      for (const FileRef& named : manifest.events) unnamed.erase(named.name);
      if (manifest.notice) unnamed.erase(manifest.notice->name);
    }
    for (const auto& [name, bytes] : unnamed) Remove(name, bytes);
    return absl::OkStatus();
  }

  // By names, so that the manifests of most chains need not be read.
  std::map<std::string, uint64_t> SuspectLeftovers(const Folder& folder) const {
    uint64_t settled = 0;
    std::set<std::pair<uint64_t, uint32_t>> manifests;
    for (const auto& [name, bytes] : folder.files) {
      if (name.IsManifest()) manifests.emplace(name.number, name.run);
      if (name.kind == FileName::Kind::kPoint &&
          name.unix_ms <= Ago(kLeftoverMs)) {
        settled = name.number;
      }
    }
    std::map<std::string, uint64_t> suspects;
    for (const auto& [name, bytes] : folder.files) {
      if (name.number < settled &&
          !manifests.contains({name.number, name.run})) {
        suspects[name.ToString()] = bytes;
      }
    }
    for (const std::string& name : folder.temporary) {
      const std::optional<FileName> meant =
          FileName::Parse(name.substr(0, name.find('.', name.find('.') + 1)));
      if (meant && meant->number < settled) suspects[name] = 0;
    }
    return suspects;
  }

  static bool Has(const Folder& folder, const std::string& name) {
    const auto found = std::partition_point(
        folder.files.begin(), folder.files.end(),
        [&](const Catalog::File& file) { return file.name.ToString() < name; });
    return found != folder.files.end() && found->name.ToString() == name;
  }

  void Remove(std::string name, uint64_t bytes, bool alone = false) {
    ++result_.files;
    result_.bytes += bytes;
    Queue(std::move(name), alone);
  }
  void Queue(std::string name, bool alone) {
    if (options_.dry_run) return;
    if (alone || batch_is_full_) result_.batches.emplace_back();
    result_.batches.back().push_back(std::move(name));
    batch_is_full_ = alone || result_.batches.back().size() == kMaxBatchFiles;
  }

  Repository& repository_;
  const PruneOptions options_;
  const Catalog catalog_;
  std::map<std::string, Folder> folders_;
  PruneResult result_;
  bool batch_is_full_ = true;
};

}  // namespace

absl::StatusOr<PruneResult> PlanPrune(Repository* repository,
                                      const PruneOptions& options) {
  const uint64_t horizon =
      options.now_unix_ms - std::min(options.keep_ms, options.now_unix_ms);
  absl::StatusOr<Catalog> catalog =
      options.intact_chain.empty()
          ? repository->List()
          : repository->ListOld(horizon, options.intact_chain);
  if (!catalog.ok()) return catalog.status();
  return Pruner(repository, options, *std::move(catalog)).Run();
}

absl::StatusOr<PruneResult> Prune(Repository* repository,
                                  const PruneOptions& options) {
  absl::StatusOr<PruneResult> plan = PlanPrune(repository, options);
  if (!plan.ok()) return plan;
  for (const auto& batch : std::exchange(plan->batches, {})) {
    absl::Status status = repository->storage().DeleteMany(batch);
    if (!status.ok()) return status;
  }
  return plan;
}

}  // namespace kv739::backup

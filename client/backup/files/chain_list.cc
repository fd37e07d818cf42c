#include "client/backup/files/chain_list.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

namespace kv739::backup {
namespace {

struct ListedChain {
  ChainInfo info;
  const FileName* first_manifest = nullptr;
  std::set<std::string> base;
};

std::map<std::string, ListedChain> CountFiles(const Catalog& catalog) {
  std::map<std::string, ListedChain> chains;
  for (const Catalog::File& file : catalog.files) {
    ListedChain& chain = chains[file.name.chain];
    ++chain.info.files;
    chain.info.bytes += file.bytes;
    if (file.name.kind == FileName::Kind::kBase)
      chain.base.insert(file.name.ToString());
    if (file.name.IsManifest() && chain.first_manifest == nullptr) {
      chain.first_manifest = &file.name;
      chain.info.first_number = file.name.number;
    }
    if (file.name.kind != FileName::Kind::kPoint) continue;
    if (chain.info.points++ == 0) chain.info.first_point = file.name;
    chain.info.last_point = file.name;
  }
  return chains;
}

absl::Status ReadEnds(Repository* repository, const ListedChain& chain,
                      const FileName& last, ChainInfo* info) {
  // It goes beyond the first manifest only to name one that is missing.
  absl::Status status =
      repository->WalkBack(*chain.first_manifest, [&](StoredManifest stored) {
        for (const FileRef& file : stored.manifest.base) {
          if (!chain.base.contains(file.name)) info->missing_file = file.name;
        }
        if (std::optional<ChainHead>& head = stored.manifest.head) {
          info->name = std::move(head->name);
          info->prefix = std::move(head->prefix);
          info->generation = head->generation;
          info->function = head->function;
        }
        return true;
      });
  if (!status.ok()) return status;
  const absl::StatusOr<StoredManifest> stored = repository->ReadManifest(last);
  if (stored.ok()) info->verified_unix_ms = stored->verified_unix_ms;
  return stored.status();
}

}  // namespace

absl::StatusOr<std::vector<ChainInfo>> ListChains(
    Repository* repository, const Catalog& catalog,
    const ReadProgress& progress) {
  std::map<std::string, ListedChain> listed = CountFiles(catalog);
  const std::vector<FileName> last_manifests = catalog.LastManifests();
  std::vector<ChainInfo> chains;
  for (const FileName& last : last_manifests) {
    if (progress && !progress(chains.size(), last_manifests.size())) {
      return absl::CancelledError("cancelled");
    }
    ListedChain& chain = listed[last.chain];
    ChainInfo& info = chains.emplace_back(std::move(chain.info));
    info.folder = last.chain;
    info.error = ReadEnds(repository, chain, last, &info);
    if (!info.error.ok() && !IsFileProblem(info.error)) return info.error;
  }
  std::reverse(chains.begin(), chains.end());
  return chains;
}

}  // namespace kv739::backup

#include "client/backup/files/verify.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "client/backup/files/chain_verifier.h"
#include "kv/base/plural.h"
#include "raft/planted.h"

namespace kv739::backup {
namespace {

using ManifestsByChain = std::map<std::string, std::vector<FileName>>;

ManifestsByChain GroupManifests(const Catalog& catalog) {
  ManifestsByChain chains;
  for (const Catalog::File& file : catalog.files) {
    std::vector<FileName>& manifests = chains[file.name.chain];
    if (file.name.IsManifest()) manifests.push_back(file.name);
  }
  return chains;
}

void NoteFiles(absl::string_view what, const std::vector<std::string>& names,
               VerifyResult* result) {
  constexpr size_t kShown = 3;
  if (names.empty()) return;
  std::string note = absl::StrCat(what, ": ");
  for (size_t n = 0; n < std::min(names.size(), kShown); ++n) {
    absl::StrAppend(&note, n > 0 ? ", " : "", absl::CHexEscape(names[n]));
  }
  if (names.size() > kShown) {
    absl::StrAppend(&note, " and ", names.size() - kShown, " more");
  }
  result->notes.push_back(std::move(note));
}

void WarnOfGap(const FileName& point, const PointChoice& choice,
               const Warn& warn) {
  constexpr uint64_t kMuchOlderMs = 60'000;
  const uint64_t wanted = choice.at_unix_ms.value_or(0);
  if (wanted <= point.unix_ms + kMuchOlderMs) return;
  warn(absl::StrCat(DescribePoint(point), " is ",
                    (wanted - point.unix_ms) / 1000, " s before ",
                    FormatDate(wanted),
                    "; the backup has no restore point in between"));
}

// A failed comparison ends its chain, and puts the points after the last good
// one in doubt.
absl::Status CheckMismatch(Repository* repository, const Catalog& catalog,
                           const FileName& point, bool named,
                           const Warn& warn) {
  bool failed = false;
  uint64_t matched_unix_ms = 0;
  const auto visit = [&](const StoredManifest& stored) {
    matched_unix_ms = stored.verified_unix_ms.value_or(0);
    if (!stored.verified_unix_ms && stored.manifest.counted) failed = true;
    return !stored.verified_unix_ms;
  };
  for (const FileName& last : catalog.LastManifests()) {
    if (last.chain != point.chain) continue;
    // The point may not need the manifests that are corrupt.
    absl::Status status = repository->WalkBack(last, visit);
    if (absl::IsUnavailable(status)) return status;
  }
  if (!failed || point.unix_ms <= matched_unix_ms) return absl::OkStatus();
  const std::string doubt = absl::StrCat(
      DescribePoint(point),
      " may be wrong: its chain failed the next comparison with the replicas; "
      "`kv739 backup verify` names the newest intact point");
  if (!named) return absl::DataLossError(doubt + "; choose a point with --cut");
  warn(doubt);
  return absl::OkStatus();
}

class Verifier {
 public:
  Verifier(Repository* repository, Storage* scratch,
           const VerifyOptions* options, Catalog catalog)
      : repository_(*repository),
        scratch_(*scratch),
        options_(*options),
        catalog_(std::move(catalog)) {
    for (const FileName& notice : catalog_.LoneNotices()) {
      chains_[notice.chain].lone_notices.push_back(notice);
    }
    // Keys are read twice: file by file, and merged.
    for (const Catalog::File& file : catalog_.files) {
      total_ += file.bytes * (file.name.IsManifest() ? 1 : 2);
    }
  }

  absl::StatusOr<VerifyResult> Run() {
    for (const auto& [chain, manifests] : GroupManifests(catalog_)) {
      absl::Status status = Check(manifests, &chains_[chain]);
      if (!status.ok()) return status;
    }
    if (absl::Status status = CheckKey(); !status.ok()) return status;
    if (absl::Status status = LookAgain(); !status.ok()) return status;
    if (options_.progress) options_.progress(total_, total_);
    Summarize();
    NoteOtherFiles();
    return std::move(result_);
  }

 private:
  struct CheckedChain {
    ChainFindings findings;
    std::vector<FileName> lone_notices;
    std::vector<FileName> whole_points;
    uint64_t manifests = 0;
    uint64_t points = 0;
  };

  absl::Status Check(const std::vector<FileName>& manifests,
                     CheckedChain* chain) {
    ChainVerifier check(&repository_, [this](uint64_t bytes) {
      done_ = std::min(done_ + bytes, total_);
      return !options_.progress || options_.progress(done_, total_);
    });
    absl::Status status = check.ReadFiles(manifests);
    if (status.ok()) status = check.Compare(&scratch_, options_.limits);
    chain->whole_points = check.WholePoints();
    chain->findings = check.TakeFindings();
    chain->manifests = manifests.size();
    for (const FileName& name : manifests) {
      if (name.kind == FileName::Kind::kPoint) ++chain->points;
    }
    chain->points =
        std::max<uint64_t>(chain->points, chain->whole_points.size());
    return status;
  }

  // A wrong key says nothing about the backup.
  absl::Status CheckKey() const {
    absl::Status denied;
    for (const auto& [name, chain] : chains_) {
      if (chain.findings.readable_manifests > 0) return absl::OkStatus();
      for (const auto& [file, error] : chain.findings.problems) {
        if (absl::IsPermissionDenied(error)) denied = error;
      }
    }
    return denied;
  }

  // Meanwhile a notice may have got its manifest, or a chain been pruned.
  absl::Status LookAgain() {
    bool has_problem = false;
    bool has_lone_notice = false;
    for (const auto& [name, chain] : chains_) {
      has_problem = has_problem || !chain.findings.problems.empty();
      has_lone_notice = has_lone_notice || !chain.lone_notices.empty();
    }
    if (!has_problem && !has_lone_notice) return absl::OkStatus();
    if (has_lone_notice && options_.wait_for_writer) options_.wait_for_writer();
    const absl::StatusOr<Catalog> later = repository_.List();
    if (!later.ok()) return later.status();
    const ManifestsByChain remaining = GroupManifests(*later);
    std::erase_if(chains_, [&](const auto& chain) {
      if (remaining.contains(chain.first)) return false;
      result_.notes.push_back(absl::StrCat(
          "chain ", chain.first, " was removed during the verification"));
      return true;
    });
    std::set<std::string> still_lone;
    for (const FileName& notice : later->LoneNotices()) {
      still_lone.insert(notice.ToString());
    }
    for (auto& [name, chain] : chains_) {
      for (FileName notice : chain.lone_notices) {
        chain.findings.named.insert(notice.ToString());
        if (!still_lone.contains(notice.ToString())) continue;
        absl::Status error = MissingManifest(notice);
        notice.kind = FileName::Kind::kPoint;
        chain.findings.problems[notice.ToString()] = std::move(error);
      }
    }
    return absl::OkStatus();
  }

  void Summarize() {
    std::vector<FileName> whole;
    uint64_t compared_unix_ms = 0;
    for (const auto& [name, chain] : chains_) {
      const ChainFindings& findings = chain.findings;
      for (const auto& [file, error] : findings.problems) {
        result_.problems.push_back({file, error});
      }
      whole.insert(whole.end(), chain.whole_points.begin(),
                   chain.whole_points.end());
      if (chain.manifests > 0) ++result_.chains;
      result_.points += chain.points;
      result_.files += findings.files;
      result_.bytes += findings.bytes;
      result_.comparisons += findings.comparisons;
      if (findings.comparisons > 0 &&
          findings.compared_unix_ms >= compared_unix_ms) {
        compared_unix_ms = findings.compared_unix_ms;
        result_.keys = findings.keys;
      }
      if (findings.restoring_points > 0) {
        result_.notes.push_back(
            absl::StrCat("chain ", name, " has ",
                         kv::Counted(findings.restoring_points, "point"),
                         " saved during a restore; these are not intact, and "
                         "only --cut chooses them"));
      }
      if (chain.points == 0 && findings.problems.empty()) {
        result_.notes.push_back(absl::StrCat(
            "chain ", name,
            " has no restore point: its base is being copied, or its program "
            "ended early"));
      }
    }
    result_.whole_points = whole.size();
    result_.newest_whole_point = catalog_.Newest(whole);
    if (result_.points > 0) return;
    result_.problems.push_back(
        {"", absl::NotFoundError(absl::StrCat(repository_.storage().url(),
                                              " has no restore point"))});
  }

  void NoteOtherFiles() {
    std::vector<std::string> unnamed = catalog_.temporary;
    for (const Catalog::File& file : catalog_.files) {
      const auto chain = chains_.find(file.name.chain);
      // A manifest that cannot be read may well name the file.
      if (chain == chains_.end() || !chain->second.findings.problems.empty()) {
        continue;
      }
      std::string name = file.name.ToString();
      if (!chain->second.findings.named.contains(name)) {
        unnamed.push_back(std::move(name));
      }
    }
    NoteFiles("named by no manifest (being written, or left by a crash)",
              unnamed, &result_);
    NoteFiles("not part of any backup", catalog_.foreign, &result_);
    if (catalog_.pruned.empty()) return;
    result_.notes.emplace_back(
        "a chain is partly removed; the next prune removes the rest");
  }

  Repository& repository_;
  Storage& scratch_;
  const VerifyOptions& options_;
  const Catalog catalog_;
  std::map<std::string, CheckedChain> chains_;
  uint64_t done_ = 0;
  uint64_t total_ = 0;
  VerifyResult result_;
};

}  // namespace

absl::StatusOr<VerifyResult> VerifyBackup(Repository* repository,
                                          Storage* scratch,
                                          const VerifyOptions& options) {
  absl::StatusOr<Catalog> catalog = repository->List();
  if (!catalog.ok()) return catalog.status();
  return Verifier(repository, scratch, &options, *std::move(catalog)).Run();
}

absl::StatusOr<IntactPoint> FindIntactPoint(
    Repository* repository, const Catalog& catalog,
    std::vector<FileName> candidates,
    absl::FunctionRef<absl::Status(const FileName& point)> read) {
  IntactPoint found;
  while ((found.point = catalog.Newest(candidates))) {
    const FileName& point = *found.point;
    repository->ForgetLostFile();
    const absl::Status status = read(point);
    if (status.ok()) break;
    if (!absl::IsDataLoss(status)) return status;
    found.passed_over.Update(absl::DataLossError(absl::StrCat(
        DescribePoint(point), " is not intact: ", status.message())));
    if (KV739_PLANTED(B9_only_the_newest_point_is_tried)) candidates.clear();
    const FileName lost = repository->lost_file().value_or(point);
    const uint64_t first = lost.chain == point.chain
                               ? std::min(lost.number, point.number)
                               : point.number;
    // The points of another run may be on a fork that does without the file.
    std::erase_if(candidates, [&](const FileName& other) {
      return other.chain == point.chain && other.run == point.run &&
             other.number >= first;
    });
  }
  return found;
}

std::optional<FileName> NewestWholePoint(Repository* repository,
                                         const Catalog& catalog) {
  std::set<std::string> intact;
  const auto read = [&](const FileName& point) {
    const absl::StatusOr<Chain> chain = repository->LoadChain(point);
    if (!chain.ok()) return chain.status();
    if (chain->newest_point->restoring())
      return absl::DataLossError("it was saved during a restore");
    for (const auto* files : {&chain->base, &chain->events, &chain->notices}) {
      for (const FileRef& file : *files) {
        if (intact.contains(file.name)) continue;
        absl::Status status = repository->Read(file).status();
        if (!status.ok()) return status;
        intact.insert(file.name);
      }
    }
    absl::Status status =
        CheckMismatch(repository, catalog, point, /*named=*/false, nullptr);
    repository->ForgetLostFile();  // that was a later manifest
    return status;
  };
  const auto found = FindIntactPoint(
      repository, catalog, catalog.Points(), [&read](const FileName& point) {
        const absl::Status status = read(point);
        return IsFileProblem(status) ? absl::DataLossError("") : status;
      });
  return found.ok() ? found->point : std::nullopt;
}

absl::StatusOr<FileName> ChooseSoundPoint(Repository* repository,
                                          Catalog catalog,
                                          const PointChoice& choice,
                                          const Warn& warn) {
  for (bool first = true;; first = false) {
    absl::StatusOr<FileName> name = ChoosePoint(catalog, choice);
    if (!name.ok()) return name;
    const absl::StatusOr<StoredManifest> stored =
        repository->ReadManifest(*name);
    if (!stored.ok()) return stored.status();
    const std::optional<Cut>& cut = stored->manifest.point;
    const bool restoring = cut && cut->restoring();
    const bool skips = restoring && !choice.number && !choice.loose;
    if (restoring && first) {
      warn(absl::StrCat(
          DescribePoint(*name),
          " was saved during a restore, so it may mix two states or lack keys",
          skips ? "; using an earlier point" : ""));
    }
    if (!skips) {
      WarnOfGap(*name, choice, warn);
      const absl::Status status = CheckMismatch(
          repository, catalog, *name, choice.number || choice.loose, warn);
      return status.ok() ? name : status;
    }
    for (Catalog::File& file : catalog.files) {
      if (file.name.number == name->number && file.name.IsManifest())
        file.name.kind = FileName::Kind::kManifest;
    }
  }
}

}  // namespace kv739::backup

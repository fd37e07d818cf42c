// What the names of a backup's files say.
#include <algorithm>
#include <map>
#include <set>
#include <tuple>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/strip.h"
#include "client/backup/files/repository.h"

namespace kv739::backup {
namespace {

constexpr absl::string_view kPruneMarker = "/pruned";
constexpr uint64_t kGapMs = 60'000;
constexpr size_t kGapsShown = 5;

bool IsEarlier(const FileName& a, const FileName& b) {
  return std::tie(a.unix_ms, a.number, a.chain, a.run) <
         std::tie(b.unix_ms, b.number, b.chain, b.run);
}

// The lowest number in each folder. Unlike dates, these never go back.
std::map<std::string, uint64_t> ChainStarts(const Catalog& catalog) {
  std::map<std::string, uint64_t> starts;
  for (const Catalog::File& file : catalog.files) {
    uint64_t& start =
        starts.try_emplace(file.name.chain, file.name.number).first->second;
    start = std::min(start, file.name.number);
  }
  return starts;
}

std::string DescribePoints(const std::vector<FileName>& points) {
  if (points.empty()) return "the backup has no restore point";
  if (points.size() == 1) {
    return absl::StrCat("the backup has only ", DescribePoint(points[0]));
  }
  std::string text = absl::StrCat(
      "the backup has ", points.size(), " restore points, from ",
      DescribePoint(points.front()), " to ", DescribePoint(points.back()));
  std::vector<std::string> shown;
  size_t gaps = 0;
  for (size_t n = points.size() - 1; n > 0; --n) {
    const uint64_t from = points[n - 1].unix_ms;
    if (points[n].unix_ms - from <= kGapMs || ++gaps > kGapsShown) continue;
    shown.insert(shown.begin(), absl::StrCat(FormatDate(from), " and ",
                                             FormatDate(points[n].unix_ms)));
  }
  if (gaps > 0) {
    absl::StrAppend(&text, "; it has none between ",
                    absl::StrJoin(shown, ", or between "));
  }
  if (gaps > kGapsShown) {
    absl::StrAppend(&text, " (the last ", kGapsShown, " of ", gaps, " gaps)");
  }
  return text;
}

// `candidates` are sorted by date.
std::optional<FileName> Choose(const Catalog& catalog,
                               const std::vector<FileName>& candidates,
                               const PointChoice& choice) {
  if (choice.is_newest()) return catalog.Newest(candidates);
  for (auto point = candidates.rbegin(); point != candidates.rend(); ++point) {
    if (choice.number ? point->number == *choice.number
                      : point->unix_ms <= *choice.at_unix_ms) {
      return *point;
    }
  }
  return std::nullopt;
}

absl::Status NoSuchPoint(const std::vector<FileName>& points,
                         const PointChoice& choice) {
  if (points.empty()) {
    return absl::NotFoundError(
        "the backup has no restore point; check the URL, and that a `kv739 "
        "backup create` or `follow` has finished its base");
  }
  return absl::NotFoundError(absl::StrCat(
      "there is no restore point ",
      choice.number
          ? absl::StrCat(*choice.number)
          : absl::StrCat("for ", FormatDate(choice.at_unix_ms.value_or(0))),
      ": ", DescribePoints(points)));
}

}  // namespace

Catalog Catalog::FromListing(const std::vector<StoredFile>& listing) {
  std::set<absl::string_view> marked;
  for (const StoredFile& file : listing) {
    absl::string_view chain = file.name;
    if (absl::ConsumeSuffix(&chain, kPruneMarker) && ChainDate(chain)) {
      marked.insert(chain);
    }
  }
  Catalog catalog;
  for (const StoredFile& file : listing) {
    const absl::string_view chain = FolderOf(file.name);
    std::optional<FileName> name = FileName::Parse(file.name);
    const bool is_temporary = absl::EndsWith(file.name, ".tmp");
    if (marked.contains(chain) &&
        (name || is_temporary || file.name == PruneMarker(chain))) {
      catalog.pruned.push_back(file);
    } else if (name) {
      catalog.files.push_back({*std::move(name), file.bytes});
    } else {
      (is_temporary ? catalog.temporary : catalog.foreign).push_back(file.name);
    }
  }
  return catalog;
}

uint64_t Catalog::HighestNumber() const {
  uint64_t highest = 0;
  for (const File& file : files) highest = std::max(highest, file.name.number);
  return highest;
}

std::vector<FileName> Catalog::LastManifests() const {
  const std::map<std::string, uint64_t> starts = ChainStarts(*this);
  std::map<std::pair<uint64_t, absl::string_view>, const FileName*> last;
  for (const File& file : files) {
    if (!file.name.IsManifest()) continue;
    const FileName*& known =
        last[{starts.at(file.name.chain), file.name.chain}];
    if (known == nullptr || known->number <= file.name.number) {
      known = &file.name;
    }
  }
  std::vector<FileName> names;
  for (auto chain = last.rbegin(); chain != last.rend(); ++chain) {
    names.push_back(*chain->second);
  }
  return names;
}

std::vector<FileName> Catalog::Points() const {
  std::vector<FileName> points;
  for (const File& file : files) {
    if (file.name.kind == FileName::Kind::kPoint) points.push_back(file.name);
  }
  std::sort(points.begin(), points.end(), IsEarlier);
  return points;
}

std::vector<FileName> Catalog::LoneNotices() const {
  std::map<std::string, uint64_t> last;
  for (const FileName& name : LastManifests()) last[name.chain] = name.number;
  std::vector<FileName> notices;
  for (const File& file : files) {
    if (file.name.kind != FileName::Kind::kNotice) continue;
    const auto manifest = last.find(file.name.chain);
    if (manifest == last.end() || manifest->second < file.name.number) {
      notices.push_back(file.name);
    }
  }
  return notices;
}

std::optional<FileName> Catalog::Newest(
    const std::vector<FileName>& points) const {
  std::map<std::string, uint64_t> starts = ChainStarts(*this);
  std::map<absl::string_view, const FileName*> last;
  uint64_t latest_start = 0;
  for (const FileName& point : points) {
    const FileName*& known = last[point.chain];
    if (known == nullptr || known->number <= point.number) known = &point;
    latest_start =
        std::max(latest_start, std::min(starts[point.chain], point.number));
  }
  std::optional<FileName> newest;
  for (const auto& [chain, point] : last) {
    if (point->number < latest_start) continue;
    if (!newest || IsEarlier(*newest, *point)) newest = *point;
  }
  return newest;
}

absl::string_view FolderOf(absl::string_view name) {
  const size_t slash = name.find('/');
  return name.substr(0, slash == name.npos ? 0 : slash);
}

std::string PruneMarker(absl::string_view chain) {
  return absl::StrCat(chain, kPruneMarker);
}

std::string DescribePoint(const FileName& point) {
  return absl::StrCat("point ", point.number, " (", FormatDate(point.unix_ms),
                      ")");
}

absl::Status MissingManifest(const FileName& notice) {
  FileName manifest = notice;
  manifest.kind = FileName::Kind::kPoint;
  return absl::DataLossError(absl::StrCat(
      "backup file ", manifest.ToString(), " is missing: the notice ",
      notice.ToString(),
      " announces a manifest that was removed, or that a backup program ended "
      "without writing (in that case, delete the notice)"));
}

absl::StatusOr<FileName> ChoosePoint(const Catalog& catalog,
                                     const PointChoice& choice) {
  const std::vector<FileName> points = catalog.Points();
  std::vector<FileName> candidates = catalog.LoneNotices();
  candidates.insert(candidates.end(), points.begin(), points.end());
  std::sort(candidates.begin(), candidates.end(), IsEarlier);
  const std::optional<FileName> chosen = Choose(catalog, candidates, choice);
  if (!chosen) return NoSuchPoint(points, choice);
  if (chosen->kind == FileName::Kind::kNotice) {
    const std::optional<FileName> newest = catalog.Newest(points);
    return absl::DataLossError(absl::StrCat(
        MissingManifest(*chosen).message(),
        newest ? absl::StrCat("; the newest point that has a manifest is ",
                              DescribePoint(*newest))
               : "; the backup has no other restore point"));
  }
  if (!choice.loose) return *chosen;
  std::set<absl::string_view> with_point;
  for (const FileName& point : points) with_point.insert(point.chain);
  for (const FileName& last : catalog.LastManifests()) {
    if (with_point.contains(last.chain)) return last;
  }
  return *chosen;
}

}  // namespace kv739::backup

#include "client/backup/standby_planner.h"

#include <algorithm>
#include <utility>

#include "raft/planted.h"

namespace kv739::backup {
namespace {

// A file can have events from after the cut of its manifest. But a cut is taken
// only after the chain's previous point is saved, so the files up to that point
// have none. The end of a run repeats a point, with the same date.
void DropFinishedEvents(const FileName& reached, Chain* chain) {
  const auto name_of = [](const FileRef& file) {
    return FileName::Parse(file.name).value_or(FileName());
  };
  const auto end = chain->manifests.rend();
  auto at = std::ranges::find(chain->manifests.rbegin(), end,
                              reached.ToString(), &FileRef::name);
  at = std::find_if(at, end, [&](const FileRef& file) {
    return KV739_PLANTED(B8_only_files_after_the_manifest) ||
           (file.name.ends_with(".point") &&
            name_of(file).unix_ms != reached.unix_ms);
  });
  if (at == end) return;
  std::erase_if(chain->events,
                [&](const FileRef& file) { return file.name < at->name; });
}

}  // namespace

bool IsBehindInAnySlot(const Cut& cut, const Cut& other) {
  return !std::ranges::equal(cut.SlotSerials(), other.SlotSerials(),
                             std::greater_equal());
}

bool IsCounted(const Cut& cut) {
  return cut.groups.begin()->second.counted_at != raft::LogPosition();
}

absl::Status StandbyPlanner::Take(absl::StatusOr<Catalog> catalog) {
  if (!catalog.ok()) return catalog.status();
  catalog_ = *std::move(catalog);
  points_ = catalog_.Points();
  if (points_.empty()) return ChoosePoint(catalog_, {}).status();
  newest_ = catalog_.Newest(points_).value_or(points_.back());
  return absl::OkStatus();
}

absl::Status StandbyPlanner::List(const std::string& since) {
  if (const std::optional<FileName> last = FileName::Parse(since)) {
    const std::string number =
        since.substr(0, since.find('-', last->chain.size()));
    absl::Status status = Take(repository_->ListRecent(number));
    // A later chain may continue from an earlier point.
    if (status.ok() && std::ranges::any_of(points_, [&](const FileName& x) {
          return x.chain != last->chain;
        })) {
      status = Take(repository_->ListRecent(last->chain + "/"));
    }
    if (status.ok() ? Find(since).has_value()
                    : !absl::IsNotFound(status) && !absl::IsDataLoss(status)) {
      return status;
    }
  }
  return Take(repository_->List());
}

absl::Status StandbyPlanner::ListNewest() {
  return Take(repository_->ListRecent());
}

std::optional<FileName> StandbyPlanner::Find(const std::string& point) const {
  const auto at = std::ranges::find(points_.rbegin(), points_.rend(), point,
                                    &FileName::ToString);
  return at == points_.rend() ? std::nullopt : std::optional(*at);
}

absl::StatusOr<Cut> StandbyPlanner::CutOf(const FileName& point) {
  absl::StatusOr<StoredManifest> stored = repository_->ReadManifest(point);
  if (!stored.ok()) return stored.status();
  return *std::move(stored->manifest.point);
}

absl::StatusOr<const Chain*> StandbyPlanner::LoadUpTo(const FileName& point) {
  if (known_.last.name == point.ToString()) return &known_;
  // Only listed files are fetched many at a time.
  if (FolderOf(known_.last.name) != point.chain) {
    const absl::Status listed =
        repository_->ListRecent(point.chain + "/").status();
    if (!listed.ok()) return listed;
  }
  absl::StatusOr<Chain> chain = repository_->LoadChain(point, known_);
  if (!chain.ok()) return chain.status();
  known_ = *std::move(chain);
  return &known_;
}

// It stops where DropFinishedEvents() does. That manifest is near, unless
// `reached` is the chain's first point.
absl::Status StandbyPlanner::SkipUpTo(const FileName& reached, Chain settings) {
  constexpr size_t kNear = 8;
  size_t visited = 0;
  absl::Status status =
      repository_->WalkBack(reached, [&](const StoredManifest& stored) {
        const std::optional<Cut>& cut = stored.manifest.point;
        if (cut && cut->unix_ms != reached.unix_ms) settings.last = stored.file;
        return settings.last.name.empty() && ++visited < kNear;
      });
  if (settings.last.name.empty())
    return visited == kNear ? absl::OkStatus() : status;
  absl::StatusOr<ChainHead> head = repository_->ReadHead(reached.chain);
  if (!head.ok()) return head.status();
  settings.head = *std::move(head);
  settings.manifests = {settings.last};
  known_ = std::move(settings);
  return absl::OkStatus();
}

// Serials do not tell: after the primary's directories were replaced with older
// copies, a new chain starts below `reached`, in another history.
absl::StatusOr<std::optional<FileName>> StandbyPlanner::FindLink(
    const FileName& reached, const FileName& aim) {
  if (aim.chain == reached.chain) return reached;
  const absl::StatusOr<ChainHead> head = repository_->ReadHead(aim.chain);
  if (!head.ok()) return head.status();
  for (const FileName& point : points_) {
    if (point.chain != reached.chain || point.unix_ms != head->start.unix_ms)
      continue;
    const absl::StatusOr<Cut> cut = CutOf(point);
    if (!cut.ok()) return cut.status();
    if (*cut == head->start) return point;
  }
  if (KV739_PLANTED(B8_chain_entered_by_serials)) return reached;
  return std::nullopt;
}

absl::StatusOr<std::optional<StandbyStep>> StandbyPlanner::StepTo(
    const FileName& point, const std::optional<FileName>& from) {
  const absl::StatusOr<const Chain*> before = from ? LoadUpTo(*from) : nullptr;
  if (!before.ok()) return before.status();
  absl::StatusOr<Chain> chain =
      repository_->LoadChain(point, from ? **before : Chain());
  if (!chain.ok()) return chain.status();
  if (!from)
    return StandbyStep{point, *std::move(chain), std::nullopt, catalog_};
  DropFinishedEvents(*from, &*chain);
  return StandbyStep{point, *std::move(chain), (*before)->newest_point, {}};
}

absl::StatusOr<std::optional<StandbyStep>> StandbyPlanner::Plan(
    const kv::RestoreState& state, const FileName& aim, bool stops) {
  constexpr uint64_t kRecentMs = 30'000;
  const bool complete = state.standby.complete();
  const std::optional<FileName> target = Find(state.standby.target);
  // The unfinished step cannot be completed, and has changed unknown keys.
  if (target && !complete && aim.number < target->number) return StepTo(aim);
  if (target && state.standby.reached.empty()) {
    const bool resumes =
        state.running->next_slot > 0 && target->chain == aim.chain;
    return StepTo(resumes ? *target : aim);
  }
  const auto reached = target ? Find(state.standby.reached) : std::nullopt;
  if (!reached) return StepTo(aim);
  if (complete && aim.number <= reached->number) return std::nullopt;
  for (const FileName& point : points_) {
    if (!stops || !complete || point.chain != reached->chain ||
        point.chain != aim.chain || point.number <= reached->number ||
        point.number >= aim.number || aim.unix_ms - point.unix_ms > kRecentMs) {
      continue;
    }
    const absl::StatusOr<Cut> cut = CutOf(point);
    if (cut.ok() && IsCounted(*cut)) return StepTo(point, reached);
  }
  const absl::StatusOr<std::optional<FileName>> link = FindLink(*reached, aim);
  if (!link.ok()) return link.status();
  if (!link->has_value()) return StepTo(aim);
  if ((*link)->number > reached->number) {
    return StepTo(target->number > (*link)->number ? *target : **link, reached);
  }
  const absl::StatusOr<Cut> cut = CutOf(aim);
  const absl::StatusOr<Cut> written = cut.ok() ? CutOf(*target) : cut;
  if (!written.ok()) return written.status();
  if (!IsBehindInAnySlot(*cut, *written)) return StepTo(aim, reached);
  if (complete) return std::nullopt;
  return StepTo(*target, reached);
}

}  // namespace kv739::backup

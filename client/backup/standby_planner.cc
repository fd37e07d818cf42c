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

absl::Status StandbyPlanner::List(const std::string& after) {
  const std::optional<FileName> last = FileName::Parse(after);
  if (last) {
    const auto listing = repository_->storage().ListAfter(after);
    if (!listing.ok()) return listing.status();
    catalog_ = Catalog::FromListing(*listing);
    points_ = catalog_.Points();
    std::erase_if(points_, [&](auto& x) { return x.number <= last->number; });
    points_.push_back(*last);
  }
  if (!last || std::ranges::any_of(
                   points_, [&](auto& x) { return x.chain != last->chain; })) {
    absl::StatusOr<Catalog> whole = repository_->List();
    if (!whole.ok()) return whole.status();
    catalog_ = *std::move(whole);
    points_ = catalog_.Points();
  }
  if (points_.empty()) return ChoosePoint(catalog_, {}).status();
  newest_ = catalog_.Newest(points_).value_or(points_.back());
  return absl::OkStatus();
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

absl::StatusOr<ChainHead> StandbyPlanner::NewestHead() {
  absl::StatusOr<Chain> chain = repository_->LoadChain(newest_, chain_);
  if (!chain.ok()) return chain.status();
  chain_ = *std::move(chain);
  return chain_.head;
}

// Serials do not tell: after the primary's directories were replaced with older
// copies, a new chain starts below `reached`, in another history.
absl::StatusOr<std::optional<FileName>> StandbyPlanner::FindLink(
    const FileName& reached) {
  if (newest_.chain == reached.chain) return reached;
  const absl::StatusOr<ChainHead> head = NewestHead();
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
  absl::StatusOr<Chain> chain = repository_->LoadChain(point, chain_);
  if (!chain.ok()) return chain.status();
  chain_ = *chain;
  if (!from) return StandbyStep{point, chain_, std::nullopt, catalog_};
  absl::StatusOr<Cut> since = CutOf(*from);
  if (!since.ok()) return since.status();
  DropFinishedEvents(*from, &*chain);
  return StandbyStep{point, *std::move(chain), *std::move(since), {}};
}

absl::StatusOr<std::optional<StandbyStep>> StandbyPlanner::Plan(
    const kv::RestoreState& state, bool stops) {
  constexpr uint64_t kRecentMs = 30'000;
  const bool complete = state.standby.complete();
  const std::optional<FileName> target = Find(state.standby.target);
  if (target && state.standby.reached.empty()) {
    const bool resumes =
        state.running->next_slot > 0 && target->chain == newest_.chain;
    return StepTo(resumes ? *target : newest_);
  }
  const auto reached = target ? Find(state.standby.reached) : std::nullopt;
  if (!reached) return StepTo(newest_);
  if (complete && newest_.number <= reached->number) return std::nullopt;
  for (const FileName& point : points_) {
    if (!stops || !complete || point.chain != reached->chain ||
        point.number <= reached->number ||
        newest_.unix_ms - point.unix_ms > kRecentMs) {
      continue;
    }
    const absl::StatusOr<Cut> cut = CutOf(point);
    if (cut.ok() && IsCounted(*cut)) return StepTo(point, reached);
  }
  const absl::StatusOr<std::optional<FileName>> link = FindLink(*reached);
  if (!link.ok()) return link.status();
  if (!link->has_value()) return StepTo(newest_);
  if ((*link)->number > reached->number) {
    // Only once, because the old chain may be corrupt.
    if (link_ == (*link)->number) return StepTo(newest_);
    link_ = (*link)->number;
    return StepTo(target->number > link_ ? *target : **link, reached);
  }
  const absl::StatusOr<Cut> cut = CutOf(newest_);
  const absl::StatusOr<Cut> written = cut.ok() ? CutOf(*target) : cut;
  if (!written.ok()) return written.status();
  if (!IsBehindInAnySlot(*cut, *written)) return StepTo(newest_, reached);
  if (complete) return std::nullopt;
  return StepTo(*target, reached);
}

}  // namespace kv739::backup

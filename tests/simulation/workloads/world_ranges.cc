#include "tests/simulation/workloads/world_ranges.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>
#include <variant>

#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "kv/base/page_key.h"
#include "kv/collection/root.h"
#include "kv/format/control.h"
#include "kv/request/hash_value.h"
#include "kv/request/range.h"
#include "tests/simulation/checks/sim_index_checks.h"
#include "tests/simulation/machine/sim_clients.h"
#include "tests/simulation/workloads/world_applications.h"
#include "tests/simulation/workloads/world_requests.h"
#include "tests/simulation/world.h"

namespace kv739::world {
namespace {

constexpr int kRangeReaders = 2;

std::vector<std::string> NamespacePrefixes(const std::string& untagged_key) {
  const std::string untagged = untagged_key.substr(0, untagged_key.find('.'));
  const std::string all(kApplicationPrefix);
  return {all,  all, untagged, untagged + ".1", std::string(kTaggedPrefix),
          "put"};
}

bool IsWithin(const kv::ScanRequest& range, const std::string& key) {
  return key >= range.from && (range.to.empty() || key < range.to);
}

// The part of the range for which the page speaks.
kv::ScanRequest CoveredBy(kv::ScanRequest range, const kv::ScanPage& page) {
  if (page.more) (range.reverse ? range.from : range.to) = page.next_from;
  return range;
}

std::string WrongShape(const kv::ScanRequest& range, const kv::ScanPage& page) {
  if (!page.method) return "names no method";
  if (page.more && (page.entries.empty() || !IsWithin(range, page.next_from)))
    return "does not advance";
  const kv::ScanRequest covered = CoveredBy(range, page);
  uint64_t bytes = 0;
  for (size_t n = 0; n < page.entries.size(); ++n) {
    const std::string& key = page.entries[n].key;
    bytes += page.entries[n].bytes();
    if (!IsWithin(covered, key))
      return absl::StrCat("has ", key, " outside its bounds");
    if (n == 0) continue;
    const std::string& before = page.entries[n - 1].key;
    if (range.reverse ? key >= before : key <= before)
      return absl::StrCat("has ", key, " after ", before);
  }
  if (page.entries.size() > range.key_limit() ||
      (page.entries.size() > 1 && bytes > range.byte_limit())) {
    return "exceeds its limits";
  }
  const bool is_short = page.more && range.max_bytes == 0 &&
                        page.entries.size() < range.key_limit();
  return is_short ? "is not filled" : "";
}

uint64_t& PagesBy(kv::RangeMethod method, Result* result) {
  switch (method) {
    case kv::RangeMethod::kTag:
      return result->tag_pages;
    case kv::RangeMethod::kIndex:
      return result->index_pages;
    case kv::RangeMethod::kIndexIncomplete:
      return result->filling_pages;
    case kv::RangeMethod::kAllSlots:
      break;
  }
  return result->slow_pages;
}

std::string DescribeRange(const kv::Request& request) {
  const kv::ScanRequest& range = *request.scan;
  return absl::StrCat(request.stale ? "stale " : "",
                      range.reverse ? "reverse " : "", "page of [",
                      absl::CHexEscape(range.from), ", ",
                      absl::CHexEscape(range.to), ") ");
}

}  // namespace

Ranges::Ranges(World* world, uint64_t seed)
    : world_(world),
      model_(world->applications()->model()),
      keys_(world->applications()->keys()),
      random_(seed),
      prefixes_(NamespacePrefixes(keys_.front())),
      sessions_(world, &model_, random_.Next()),
      quota_(world, random_.Next()) {}

// ---- its course ----

void Ranges::Start() {
  OperateLater();
  for (int n = 0; n < kRangeReaders; ++n) ReadLater();
  quota_.Start();
}

void Ranges::Stop() {
  stopping_ = true;
  sessions_.Stop();
  quota_.Stop();
}

std::string Ranges::Settle() {
  const auto map = world_->NewestMap();
  if (map == nullptr) return "no server runs";
  std::string what = WrongIndex(world_, *map);
  if (what.empty()) what = WrongUsage(world_, *map);
  if (!what.empty()) return what;
  // Groups that have become quiescent must notice a change too.
  if (!std::exchange(changed_last_, true)) ChangeNamespace(*map);
  return quota_.Settle() ? "" : "the requests under a quota do not end";
}

void Ranges::OnCommitted(const kv::StateMachine& state,
                         const kv::Command& command) {
  if (command.op == kv::Op::kSlots && random_.Chance(1, 8)) ReadNow();
  if (command.op != kv::Op::kControl) return;
  const kv::Control control = kv::DecodeControl(command.value).value();
  if (std::holds_alternative<kv::Finish>(control) ||
      std::holds_alternative<kv::Expire>(control)) {
    for (const std::string& key : keys_) {
      if (model_.HistoryOf(key).back().stored == model_.step())
        sessions_.OnStored(key);
    }
  }
  if (const auto* sweep = std::get_if<kv::SweepIndex>(&control))
    world_->result().swept += sweep->keys.size();
  if (!std::holds_alternative<kv::FillIndex>(control)) return;
  if (random_.Chance(1, 3)) ReadNow();
  const auto table = state.slots();
  if (table != nullptr &&
      (!table->exports.empty() || !table->imports.empty())) {
    ++world_->result().moving_fills;
  }
}

// ---- the operator ----

void Ranges::OperateLater() {
  const uint64_t delay = random_.Between(20, 1'800) * kMillisecond;
  world_->queue().Add(world_->now() + delay, [this] {
    if (stopping_) return;
    if (const auto map = world_->NewestMap()) {
      if (world_->profile().has(Fault::kMoves) && !world_->calm() &&
          random_.Chance(1, 2)) {
        MoveSomeKeys(*map);
      }
      ChangeNamespace(*map);
    }
    OperateLater();
  });
}

void Ranges::ChangeNamespace(const kv::ClusterMap& map) {
  const uint64_t lot = random_.Below(prefixes_.size());
  world_->journal().Note("operator changes a namespace", lot);
  for (const kv::Namespace& one : map.namespaces) {
    if (!kv::PrefixesOverlap(one.prefix, prefixes_[lot])) continue;
    if (!one.sorted)
      return ProposeChange(world_, kv::ChangeNamespace{one.name, true});
    if (random_.Chance(1, 3)) return;
    if (random_.Chance(1, 3))
      return ProposeChange(world_, kv::RemoveNamespace{one.name});
    ProposeChange(world_, kv::ChangeNamespace{one.name, false});
    if (stopping_ || random_.Chance(1, 3)) return;
    // Some groups may miss that it was off, and steps of the old fill be late.
    return world_->queue().Add(
        world_->now() + random_.Below(200) * kMillisecond,
        [this, name = one.name] {
          ProposeChange(world_, kv::ChangeNamespace{name, true});
        });
  }
  ProposeChange(world_,
                kv::AddNamespace{{absl::StrCat("n", lot), prefixes_[lot],
                                  /*sorted=*/random_.Chance(5, 6)}});
}

void Ranges::MoveSomeKeys(const kv::ClusterMap& map) {
  std::set<kv::Slot> slots;
  for (uint64_t left = random_.Between(1, 6); left > 0; --left)
    slots.insert(world_->SlotOf(keys_[random_.Below(keys_.size())]));
  kv::StartMove start;
  start.slots.assign(slots.begin(), slots.end());
  start.to = map.groups[random_.Below(map.groups.size())].id;
  ProposeChange(world_, std::move(start));
}

// ---- readers ----

void Ranges::ReadLater() {
  world_->queue().Add(world_->now() + random_.Below(600) * kMillisecond,
                      [this] {
                        if (!stopping_)
                          ReadPages(DrawRange(), /*repeats=*/true);
                      });
}

// But not within the step of a server.
void Ranges::ReadNow() {
  world_->queue().Add(world_->now(), [this] {
    if (!stopping_) ReadPages(DrawRange(), /*repeats=*/false);
  });
}

// A key with the prefix, the bound just after one, or `outermost`.
std::string Ranges::DrawBound(const std::string& prefix,
                              std::string outermost) {
  const std::string& key = keys_[random_.Below(keys_.size())];
  if (!absl::StartsWith(key, prefix) || random_.Chance(1, 2)) return outermost;
  return random_.Chance(1, 2) ? key : key + '\0';
}

kv::Request Ranges::DrawRange() {
  std::string prefix =
      random_.Chance(1, 10) ? "" : prefixes_[random_.Below(prefixes_.size())];
  if (const auto map = world_->NewestMap()) {
    for (const kv::Namespace& one : map->namespaces) {
      if (one.sorted && absl::StartsWith(one.prefix, kApplicationPrefix) &&
          random_.Chance(3, 4)) {
        prefix = one.prefix;
      }
    }
  }
  kv::ScanRequest range;
  range.from = DrawBound(prefix, prefix);
  range.to = DrawBound(prefix, kv::PrefixEnd(prefix));
  if (!range.to.empty() && range.to < range.from)
    std::swap(range.from, range.to);
  range.reverse = random_.Chance(1, 2);
  range.keys_only = random_.Chance(1, 5);
  range.max_keys = static_cast<uint32_t>(random_.Between(0, 9));
  if (random_.Chance(1, 5))
    range.max_bytes = static_cast<uint32_t>(random_.Between(1, 300));
  return kv::RangeRequest(std::move(range), /*stale=*/random_.Chance(1, 8));
}

void Ranges::Read(
    const kv::Request& request,
    std::function<std::string(const Model::Call&, const kv::ScanPage&)> then) {
  world_->clients()[random_.Below(world_->clients().size())]->Execute(
      request, nullptr,
      [this, then = std::move(then),
       call = model_.Begin(request)](const kv::Result& result) {
        std::string wrong = IsUnexpected(result.code) ? result.message : "";
        if (result.ok()) wrong = then(*call, *result.page);
        if (wrong.empty()) return;
        world_->checks().Fail(absl::StrCat(
            "P28 a ", call->request.IsScan() ? "scan of " : "count: ",
            call->request.scan->prefix, DescribeRange(call->request), wrong));
      });
}

void Ranges::CountPages(kv::ScanRequest range, bool stale) {
  range.reverse = false;
  range.counts = range.keys_only = true;
  Read(kv::RangeRequest(range, stale),
       [=, this](const Model::Call& call, const kv::ScanPage& page) mutable {
         range.ContinueAt(page.next_from);
         if (page.more && !stopping_) CountPages(range, stale);
         world_->result().counted_pages += page.count ? 1 : 0;
         return page.count ? CheckCount(call, page) : CheckKeys(call, page);
       });
}

void Ranges::ScanPages(kv::ScanRequest scan, bool stale) {
  Read(kv::ScanPageRequest(scan, stale),
       [=, this](const Model::Call& call, const kv::ScanPage& page) mutable {
         scan.slot = page.next_slot;
         scan.from = page.next_from;
         // Several groups would need thousands of pages.
         if (page.more && !stopping_ && random_.Chance(3, 4))
           ScanPages(scan, stale);
         return CheckScan(call, page);
       });
}

std::string Ranges::CheckCount(const Model::Call& call,
                               const kv::ScanPage& page) const {
  const kv::ScanRequest& range = *call.request.scan;
  if (page.more &&
      (page.next_from <= range.from || !IsWithin(range, page.next_from))) {
    return "does not advance";
  }
  const kv::ScanRequest covered = CoveredBy(range, page);
  uint64_t least = 0;
  uint64_t most = 0;
  for (const std::string& key : model_.Keys()) {
    if (kv::IsPageKey(key) || !IsWithin(covered, key)) continue;
    least += CheckKey(call, key, nullptr).empty() ? 0 : 1;
    const auto is_possible = [&](const auto& change) {
      const ModelValue& value = change.after;
      const kv::ScanPage::Entry entry{{.version = value.version,
                                       .expiry = value.expiry,
                                       .type = value.type}};
      return value.version != 0 && CheckKey(call, key, &entry).empty();
    };
    most += std::ranges::any_of(model_.HistoryOf(key), is_possible) ? 1 : 0;
  }
  if (*page.count >= least && *page.count <= most) return "";
  return absl::StrCat("counts ", *page.count, " instead of ", least, " to ",
                      most);
}

std::string Ranges::CheckScan(const Model::Call& call,
                              const kv::ScanPage& page) const {
  using Place = std::pair<uint32_t, std::string>;
  const kv::ScanRequest& scan = *call.request.scan;
  std::map<Place, const kv::ScanPage::Entry*> shown;
  for (const std::string& key : model_.Keys()) {
    const Place place(world_->SlotOf(key), key);
    if (absl::StartsWith(key, scan.prefix) &&
        place >= Place(scan.slot, scan.from) &&
        place < Place(page.next_slot, page.next_from)) {
      shown[place] = nullptr;
    }
  }
  Place last;
  for (const kv::ScanPage::Entry& entry : page.entries) {
    const Place place(world_->SlotOf(entry.key), entry.key);
    if (!shown.contains(place) || place <= std::exchange(last, place))
      return absl::StrCat("has ", entry.key, " out of place");
    shown[place] = &entry;
  }
  for (const auto& [place, entry] : shown) {
    std::string wrong = CheckKey(call, place.second, entry);
    if (!wrong.empty()) return wrong;
  }
  return "";
}

void Ranges::ReadPages(const kv::Request& request, bool repeats) {
  const kv::ScanRequest& asked = *request.scan;
  const std::string prefix(asked.range_prefix());
  // The model knows only the applications' keys.
  if (!world_->profile().has(Fault::kNoKeyIndex) &&
      absl::StartsWith(prefix, kApplicationPrefix) && random_.Chance(1, 2)) {
    CountPages(asked, request.stale);
    ScanPages({.prefix = prefix, .max_keys = random_.Chance(1, 2) ? 0U : 3U},
              request.stale);
  }
  world_->clients()[random_.Below(world_->clients().size())]->Execute(
      request, nullptr,
      [this, repeats, call = model_.Begin(request)](const kv::Result& result) {
        world_->journal().Note("range", static_cast<uint64_t>(result.code),
                               result.ok() ? result.page->entries.size() : 0);
        const auto fail = [&](const std::string& what) {
          world_->checks().Fail(
              absl::StrCat("P28 a ", DescribeRange(call->request), what));
        };
        if (IsUnexpected(result.code)) return fail("fails: " + result.message);
        const bool more = result.ok() && result.page->more && !stopping_;
        if (!more && repeats) ReadLater();
        if (!result.ok()) return;
        const kv::ScanPage& page = *result.page;
        kv::ScanRequest range = *call->request.scan;
        std::string wrong = WrongShape(range, page);
        if (wrong.empty()) wrong = CheckKeys(*call, page);
        if (!wrong.empty()) return fail(wrong);
        ++PagesBy(*page.method, &world_->result());
        if (!more) return;
        range.ContinueAt(page.next_from);
        ReadPages(kv::RangeRequest(std::move(range), call->request.stale),
                  repeats);
      });
}

std::string Ranges::CheckKeys(const Model::Call& call,
                              const kv::ScanPage& page) const {
  const kv::ScanRequest covered = CoveredBy(*call.request.scan, page);
  std::map<std::string, const kv::ScanPage::Entry*> shown;
  for (const std::string& key : model_.Keys()) {
    if (kv::IsPageKey(key)) continue;
    if (IsWithin(covered, key)) shown[key] = nullptr;
  }
  for (const kv::ScanPage::Entry& entry : page.entries) {
    if (shown.contains(entry.key)) {
      shown[entry.key] = &entry;
    } else if (absl::StartsWith(entry.key, kApplicationPrefix)) {
      return absl::StrCat("has ", entry.key, ", which nobody wrote");
    }
  }
  for (const auto& [key, entry] : shown) {
    std::string wrong = CheckKey(call, key, entry);
    if (!wrong.empty()) return wrong;
  }
  return "";
}

std::string Ranges::CheckKey(const Model::Call& call, const std::string& key,
                             const kv::ScanPage::Entry* entry) const {
  const bool stale = call.request.stale;
  const ModelValue got = entry == nullptr
                             ? ModelValue()
                             : ModelValue{entry->version, entry->value,
                                          entry->expiry, entry->type};
  if (!stale && model_.WasDue(key, got.expiry, call.start))
    return absl::StrCat("has ", key, " after its time");
  const KeyHistory& history = model_.HistoryOf(key);
  for (auto change = history.rbegin(); change != history.rend(); ++change) {
    ModelValue value = change->after;
    // A hash with pages is shown as one value (kv/read/joined_hash.h).
    if (value.type == kv::ValueType::kLargeHash &&
        got.type == kv::ValueType::kHash) {
      const auto fields = kv::DecodeHash(got.bytes);
      if (fields && fields->size() == kv::ReadRootHeader(value.bytes)->size)
        value.bytes = got.bytes;
      value.type = got.type;
    }
    if (call.request.scan->keys_only) value.bytes.clear();
    if (value == got) return "";
    if (!stale && change->step <= call.start_step) break;
  }
  return absl::StrCat("shows ", got.Describe(), " for ", key, " instead of ",
                      history.back().after.Describe());
}

}  // namespace kv739::world

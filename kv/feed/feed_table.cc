#include "kv/feed/feed_table.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "kv/base/layout.h"
#include "raft/planted.h"

namespace kv739::kv {
namespace {

constexpr uint8_t kFeedTableFormat = 1;
constexpr uint8_t kNamedFeedTableFormat = 2;  // begins with the names
constexpr size_t kMaxFeedMarks = 256;
constexpr size_t kCrowdedSubscriptions = kMaxSubscriptions * 3 / 4;
// At most 48 disjoint prefixes have this many when the table becomes crowded.
constexpr size_t kSubscriptionsOfSharedPrefix = 16;

auto SizeLayout(auto& size) { return Seq(Fixed(size.last_event), size.bytes); }

auto TableLayout(auto& named, auto& trimmed, auto& marks, auto& subscriptions) {
  return [&](auto io) {
    uint8_t format = named.empty() ? kFeedTableFormat : kNamedFeedTableFormat;
    const auto mark = [](auto& m) { return Seq(SizeLayout(m.size), m.at); };
    const auto one = [](auto& s) {
      return Seq(s.prefix, Fixed(s.since), s.until);
    };
    return io(Byte(format)) &&
           io(If(format == kNamedFeedTableFormat, named), SizeLayout(trimmed),
              List(marks, mark), UntilEnd(subscriptions, one)) &&
           format == (named.empty() ? kFeedTableFormat : kNamedFeedTableFormat);
  };
}

}  // namespace

size_t FeedTable::LowerBound(absl::string_view prefix) const {
  return std::partition_point(
             subscriptions_.begin(), subscriptions_.end(),
             [prefix](const Subscription& s) { return s.prefix < prefix; }) -
         subscriptions_.begin();
}

void FeedTable::FindOutermost() {
  outermost_.clear();
  for (uint32_t n = 0; n < subscriptions_.size(); ++n) {
    if (outermost_.empty() ||
        !absl::StartsWith(subscriptions_[n].prefix,
                          subscriptions_[outermost_.back()].prefix)) {
      outermost_.push_back(n);
    }
  }
}

bool FeedTable::Covers(absl::string_view key) const {
  const auto after = std::partition_point(
      outermost_.begin(), outermost_.end(),
      [&](uint32_t n) { return subscriptions_[n].prefix <= key; });
  return after != outermost_.begin() &&
         absl::StartsWith(key, subscriptions_[*std::prev(after)].prefix);
}

std::optional<Subscription> FeedTable::Covering(
    absl::string_view prefix) const {
  std::optional<Subscription> all;
  for (size_t length = 0; length <= prefix.size(); ++length) {
    const absl::string_view start = prefix.substr(0, length);
    const size_t n = LowerBound(start);
    if (n == subscriptions_.size() ||
        !absl::StartsWith(subscriptions_[n].prefix, start)) {
      break;
    }
    const Subscription& one = subscriptions_[n];
    if (one.prefix.size() != length) continue;
    if (!all) all = {"", one.since, one.until};
    all->since = std::min(all->since, one.since);
    all->until = std::max(all->until, one.until);
  }
  return all;
}

absl::string_view FeedTable::PrefixToSubscribe(absl::string_view prefix) const {
  if (subscriptions_.size() < kCrowdedSubscriptions ||
      KV739_PLANTED(W7_many_watches_record_all_keys)) {
    return prefix;
  }
  for (absl::string_view start = prefix; !start.empty();
       start.remove_suffix(1)) {
    const size_t first = LowerBound(start);
    const size_t last = first + kSubscriptionsOfSharedPrefix - 1;
    if ((first < subscriptions_.size() &&
         subscriptions_[first].prefix == start) ||
        (last < subscriptions_.size() &&
         absl::StartsWith(subscriptions_[last].prefix, start))) {
      return start;
    }
  }
  return prefix;
}

void FeedTable::Add(Subscription subscription) {
  const size_t n = LowerBound(subscription.prefix);
  if (subscriptions_.size() >= kMaxSubscriptions &&
      (n == subscriptions_.size() ||
       subscriptions_[n].prefix != subscription.prefix)) {
    subscription.prefix.clear();
  }
  Insert(std::move(subscription));
}

void FeedTable::Insert(Subscription subscription) {
  const size_t n = LowerBound(subscription.prefix);
  if (n < subscriptions_.size() &&
      subscriptions_[n].prefix == subscription.prefix) {
    subscriptions_[n].until =
        std::max(subscriptions_[n].until, subscription.until);
    return;
  }
  // Its events have been written for as long as a wider one has held.
  if (const auto wider = Covering(subscription.prefix)) {
    subscription.since = wider->since;
  }
  subscriptions_.insert(subscriptions_.begin() + static_cast<ptrdiff_t>(n),
                        std::move(subscription));
  FindOutermost();
}

const NamedSubscription* FeedTable::FindNamed(absl::string_view name) const {
  const auto found = absl::c_find_if(
      named_, [name](const auto& one) { return one.info.name == name; });
  return found == named_.end() ? nullptr : &*found;
}

bool FeedTable::MakeRoomForName() {
  if (named_.size() < kMaxBackupNames) return true;
  const auto oldest = absl::c_find_if(
      named_, [](const NamedSubscription& one) { return !one.keeps_events; });
  if (oldest == named_.end()) return false;
  named_.erase(oldest);
  return true;
}

absl::Status FeedTable::Apply(const HoldFeed& hold, Millis now, Version last) {
  NamedSubscription before{.info = hold.info};
  if (const NamedSubscription* const known = FindNamed(hold.info.name)) {
    const bool own = known->holder_id == hold.holder_id;
    if (own && hold.sequence <= known->sequence) return absl::OkStatus();
    if (!own && hold.exclusive && known->lease_until > now) {
      return absl::FailedPreconditionError(absl::StrCat(
          "the name ", hold.info.name, " is held by ", known->info.holder));
    }
    if (known->info.prefix == hold.info.prefix) before = *known;
    named_.erase(named_.begin() + (known - named_.data()));
  }
  if (!hold.forget) {
    if (!MakeRoomForName()) {
      return absl::FailedPreconditionError(absl::StrCat(
          kMaxBackupNames,
          " backups keep events already; end one with `kv739 backup forget`"));
    }
    NamedSubscription& named = named_.emplace_back(NamedSubscription{
        hold.info, hold.holder_id, hold.sequence, now + hold.lease_ms,
        /*keeps_events=*/hold.lifetime_ms != 0,
        hold.saved.value_or(before.keeps_events ? before.saved : last),
        now + hold.lifetime_ms});
    named.info.began_unix_ms = before.info.began_unix_ms;
    if (hold.info.point_unix_ms <= before.info.point_unix_ms) {
      named.info.point_unix_ms = before.info.point_unix_ms;
      named.info.chain_lost = hold.info.chain_lost || before.info.chain_lost;
    }
    // It has no time of its own, which watchers would rely on.
    if (named.keeps_events) Insert({hold.info.prefix, last, 0});
  }
  DropExpiredSubscriptions(now);
  return absl::OkStatus();
}

void FeedTable::DropExpiredSubscriptions(Millis now) {
  std::erase_if(subscriptions_, [&](const Subscription& subscription) {
    return subscription.until < now &&
           absl::c_none_of(named_, [&](const NamedSubscription& one) {
             return one.keeps_events && one.info.prefix == subscription.prefix;
           });
  });
  FindOutermost();
}

Version FeedTable::ExpireNamed(const Trim& trim, Millis now,
                               const FeedSize& size) {
  Version lowest = UINT64_MAX;
  for (NamedSubscription& one : named_) {
    if (!one.keeps_events) continue;
    const auto unsaved = absl::c_partition_point(marks_, [&](const Mark& mark) {
      return mark.size.last_event <= one.saved;
    });
    const FeedSize& saved =
        unsaved == marks_.begin() ? trimmed_ : std::prev(unsaved)->size;
    const bool too_large = trim.named_bytes != 0 &&
                           size.bytes - saved.bytes > trim.named_bytes &&
                           !KV739_PLANTED(B4_feed_has_no_bound);
    if (too_large || one.until < now) {
      one.keeps_events = false;
      one.info.chain_lost = one.info.mode != BackupInfo::Mode::kOnce;
    } else {
      lowest = std::min(lowest, one.saved);
    }
  }
  return lowest;
}

// Drops the older mark with the fewest bytes between its neighbours.
void FeedTable::ThinOutMarks() {
  if (marks_.size() <= kMaxFeedMarks || named_.empty()) return;
  const auto span = [this](size_t n) {
    return marks_[n + 1].size.bytes - marks_[n - 1].size.bytes;
  };
  size_t least = 1;
  for (size_t n = 2; n < kMaxFeedMarks * 3 / 4; ++n) {
    if (span(n) < span(least)) least = n;
  }
  marks_.erase(marks_.begin() + static_cast<ptrdiff_t>(least));
}

bool FeedTable::Apply(const Trim& trim, Millis now, const FeedSize& size) {
  if (BytesSinceTrim(size) > 0) marks_.push_back({size, now});
  ThinOutMarks();
  const Version saved = ExpireNamed(trim, now, size);
  DropExpiredSubscriptions(now);
  const auto kept =
      std::find_if(marks_.begin(), marks_.end(), [&](const Mark& mark) {
        return mark.size.last_event > saved ||
               (now - mark.at < trim.keep_ms &&
                size.bytes - mark.size.bytes < trim.keep_bytes);
      });
  if (kept == marks_.begin()) return false;
  trimmed_ = std::prev(kept)->size;
  marks_.erase(marks_.begin(), kept);
  return true;
}

std::string FeedTable::Encode() const {
  std::string out;
  Append(&out, TableLayout(named_, trimmed_, marks_, subscriptions_));
  return out;
}

std::optional<FeedTable> FeedTable::Decode(absl::string_view bytes) {
  Reader in(bytes);
  FeedTable table;
  std::vector<Subscription>& all = table.subscriptions_;
  if (!Read(&in,
            TableLayout(table.named_, table.trimmed_, table.marks_, all)) ||
      std::ranges::adjacent_find(all, std::greater_equal(),
                                 &Subscription::prefix) != all.end()) {
    return std::nullopt;
  }
  table.FindOutermost();
  return table;
}

}  // namespace kv739::kv

#include "kv/feed/feed_table.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "absl/strings/match.h"
#include "kv/base/coding.h"

namespace kv739::kv {
namespace {

constexpr uint8_t kFeedTableFormat = 1;

void AppendFeedSize(const FeedSize& size, std::string* out) {
  AppendFixed64(out, size.last_event);
  AppendVarint(out, size.bytes);
}

bool ReadFeedSize(Reader* in, FeedSize* out) {
  return in->Fixed64(&out->last_event) && in->Varint(&out->bytes);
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

void FeedTable::Add(Subscription subscription) {
  size_t n = LowerBound(subscription.prefix);
  const auto is_known = [&] {
    return n < subscriptions_.size() &&
           subscriptions_[n].prefix == subscription.prefix;
  };
  if (!is_known() && subscriptions_.size() >= kMaxSubscriptions) {
    subscription.prefix.clear();
    n = 0;
  }
  if (is_known()) {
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

bool FeedTable::Apply(const Trim& trim, Millis now, const FeedSize& size) {
  std::erase_if(subscriptions_,
                [now](const Subscription& s) { return s.until < now; });
  FindOutermost();
  if (BytesSinceTrim(size) > 0) marks_.push_back({size, now});
  const auto kept =
      std::find_if(marks_.begin(), marks_.end(), [&](const Mark& mark) {
        return now - mark.at < trim.keep_ms &&
               size.bytes - mark.size.bytes < trim.keep_bytes;
      });
  if (kept == marks_.begin()) return false;
  trimmed_ = std::prev(kept)->size;
  marks_.erase(marks_.begin(), kept);
  return true;
}

std::string FeedTable::Encode() const {
  std::string out(1, static_cast<char>(kFeedTableFormat));
  AppendFeedSize(trimmed_, &out);
  AppendVarint(&out, marks_.size());
  for (const Mark& mark : marks_) {
    AppendFeedSize(mark.size, &out);
    AppendVarint(&out, mark.at);
  }
  for (const Subscription& subscription : subscriptions_) {
    AppendBytes(&out, subscription.prefix);
    AppendFixed64(&out, subscription.since);
    AppendVarint(&out, subscription.until);
  }
  return out;
}

std::optional<FeedTable> FeedTable::Decode(absl::string_view bytes) {
  Reader in(bytes);
  FeedTable table;
  uint8_t format = 0;
  uint64_t marks = 0;
  if (!in.Byte(&format) || format != kFeedTableFormat ||
      !ReadFeedSize(&in, &table.trimmed_) || !in.Varint(&marks) ||
      marks > in.rest().size()) {
    return std::nullopt;
  }
  table.marks_.resize(marks);
  for (Mark& mark : table.marks_) {
    if (!ReadFeedSize(&in, &mark.size) || !in.Varint(&mark.at)) {
      return std::nullopt;
    }
  }
  std::vector<Subscription>& all = table.subscriptions_;
  while (!in.done()) {
    Subscription one;
    if (!in.Bytes(&one.prefix) || !in.Fixed64(&one.since) ||
        !in.Varint(&one.until) ||
        (!all.empty() && one.prefix <= all.back().prefix)) {
      return std::nullopt;
    }
    all.push_back(std::move(one));
  }
  table.FindOutermost();
  return table;
}

}  // namespace kv739::kv

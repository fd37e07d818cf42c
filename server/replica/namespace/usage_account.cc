#include "server/replica/namespace/usage_account.h"

#include <algorithm>

#include "absl/strings/str_cat.h"

namespace kv739::server {
namespace {

// All groups together may leave 1/50 of a quota unreported.
constexpr uint64_t kUnreportedDivisor = 50;
// What a group knows of the others can be two commits old, so together they may
// add only a part of what is left before they hear of each other again.
constexpr uint64_t kLeftDivisor = 4;

// An estimate that has lost more keys than it knew of is negative.
uint64_t AtLeastZero(uint64_t number) { return number >> 63 == 0 ? number : 0; }

bool ChangedNoticeably(uint64_t quota, uint64_t now, uint64_t before,
                       uint64_t groups) {
  return quota != 0 && std::max(now, before) - std::min(now, before) >
                           quota / kUnreportedDivisor / groups;
}

bool FillsShare(uint64_t quota, uint64_t used, uint64_t unknown_to_others,
                uint64_t groups) {
  const uint64_t left = quota - std::min(quota, used);
  const uint64_t share = groups == 1 ? left : left / kLeftDivisor / groups;
  return quota != 0 &&
         unknown_to_others > share + quota / kUnreportedDivisor / groups;
}

}  // namespace

void UsageAccount::Update(const kv::Namespace& of) {
  // A new mark may be more recent than the last reply.
  if (of.full && !of_.full) others_settled_ = false;
  of_ = of;
}

kv::Usage UsageAccount::Own() const {
  const kv::Usage sum = base_.value_or(kv::Usage()) + changes_;
  return {AtLeastZero(sum.keys), AtLeastZero(sum.bytes)};
}

void UsageAccount::BeginCount() {
  needs_count_ = false;
  counting_ = true;
  changes_before_count_ = changes_;
}

void UsageAccount::EndCount(const kv::Usage& found) {
  base_ = found - changes_before_count_;
  counted_ = true;
  counting_ = false;
}

UsageReport::Item UsageAccount::Report(bool indexed, bool moving) {
  reported_ = Own();
  return {prefix, base_ ? std::optional(reported_) : std::nullopt, counted_,
          IsSettled() && !moving, indexed};
}

void UsageAccount::OnReply(const UsageReply::Item& reply) {
  if (!base_) base_ = reply.own;
  acknowledged_ = reply.own;
  others_ = reply.others;
  others_settled_ = reply.settled;
}

bool UsageAccount::IsUrgent(uint64_t groups) const {
  const kv::Usage own = Own();
  return ChangedNoticeably(of_.max_keys, own.keys, reported_.keys, groups) ||
         ChangedNoticeably(of_.max_bytes, own.bytes, reported_.bytes, groups);
}

std::optional<kv::Result> UsageAccount::Check(const Circumstances& now) {
  while (!in_flight_.empty() &&
         in_flight_.front().first <= now.applied_writes) {
    in_flight_sum_ = in_flight_sum_ - in_flight_.front().second;
    in_flight_.pop_front();
  }
  // Old figures of other groups could reject a write after keys were deleted.
  const kv::Usage total = Own() + others_;
  const kv::Usage certain = now.others_current ? total : Own();
  const bool knows_all =
      now.others_current && others_settled_ && IsSettled() && !now.moving;
  if (of_.IsFull(certain)) {
    return kv::Failure(kv::Code::kOverQuota, kv::DescribeFull(of_, certain));
  }
  if (of_.full && !knows_all) {
    return kv::Failure(kv::Code::kOverQuota, kv::DescribeFull(of_, *of_.full));
  }
  kv::Usage unknown = in_flight_sum_;
  if (now.groups > 1 && now.others_current) {
    const kv::Usage growth = Own() - acknowledged_;
    unknown = unknown +
              kv::Usage{AtLeastZero(growth.keys), AtLeastZero(growth.bytes)};
  }
  if (FillsShare(of_.max_keys, total.keys, unknown.keys, now.groups) ||
      FillsShare(of_.max_bytes, total.bytes, unknown.bytes, now.groups)) {
    return kv::Failure(kv::Code::kOverloaded,
                       absl::StrCat("the writes in flight may fill namespace ",
                                    of_.name, "; retry when they have ended"));
  }
  return std::nullopt;
}

void UsageAccount::Admit(uint64_t number, const kv::Usage& growth) {
  in_flight_.emplace_back(number, growth);
  in_flight_sum_ = in_flight_sum_ + growth;
}

}  // namespace kv739::server

#include "client/admin/report/stuck_transactions.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "client/admin/report/outages.h"
#include "kv/text/text.h"

namespace kv739::admin {
namespace {

// An election in the home group takes less.
constexpr double kStuckTransactionSeconds = 3;

}  // namespace

std::vector<StuckTransaction> FindStuckTransactions(
    const ClusterAnswers& answers, const ClusterView& view) {
  std::vector<StuckTransaction> all;
  for (const auto& [group, leader] : LeadersOf(answers)) {
    const v1::OpenTransaction& open = leader.replica->oldest_transaction();
    if (open.seconds() < kStuckTransactionSeconds) continue;
    StuckTransaction stuck{.group = group,
                           .home = open.home(),
                           .seconds = open.seconds(),
                           .keys = open.keys(),
                           .key = open.key(),
                           .others = open.others(),
                           .reason = WhyLeaderless(view, open.home())};
    if (stuck.reason.empty()) {
      stuck.reason =
          absl::StrCat("group ", stuck.home, " has not reported the outcome");
      stuck.advice = NetworkAdvice(group, stuck.home);
    } else {
      stuck.advice = RestoreAdvice(stuck.home);
    }
    all.push_back(std::move(stuck));
  }
  return all;
}

std::string StuckSummary(const StuckTransaction& stuck) {
  return absl::StrCat(Count(stuck.keys, "key"), " of group ", stuck.group,
                      stuck.keys == 1 ? " waits" : " wait",
                      " for a transaction of group ", stuck.home);
}

std::string StuckText(const StuckTransaction& stuck) {
  std::string details = absl::StrFormat("for %.0f s", stuck.seconds);
  if (!stuck.key.empty()) {
    absl::StrAppend(&details, stuck.keys == 1 ? "; key \"" : "; first key \"",
                    Escape(stuck.key), "\"");
  }
  if (stuck.others > 0) {
    absl::StrAppend(&details, "; ",
                    Count(stuck.others, "more open transaction"));
  }
  return absl::StrCat(StuckSummary(stuck), " (", details, "): ", stuck.reason,
                      "; ", stuck.advice);
}

}  // namespace kv739::admin

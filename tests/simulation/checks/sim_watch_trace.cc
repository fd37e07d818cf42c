#include "tests/simulation/checks/sim_watch_trace.h"

#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"

namespace kv739::world {
namespace {

ModelValue ValueOfEvent(const kv::WatchEvent& event) {
  using Kind = kv::WatchEvent::Kind;
  if (event.kind == Kind::kDelete || event.kind == Kind::kExpired) return {};
  return {event.version, event.value, event.expiry, event.type};
}

}  // namespace

void WatchTrace::OnStarted() {
  if (!lists_ && !began_) began_ = model_->step();
}

WatchTrace::Positions WatchTrace::AfterListing(const KeyHistory& history,
                                               const ModelValue& listed) const {
  Positions positions;
  for (size_t n = 0;
       n < history.size() && history[n].step <= began_.value_or(model_->step());
       ++n) {
    if (history[n].after != listed ||
        (n + 1 < history.size() && history[n + 1].step <= opened_))
      continue;
    positions.push_back(n + 1);
    // Pages hide an expired key before the entry that removes it.
    if (history[n].kind == kv::WatchEvent::Kind::kExpired &&
        history[n].stored > opened_)
      positions.push_back(n);
  }
  return positions;
}

WatchTrace::Positions& WatchTrace::PositionsOf(const std::string& key) {
  const auto [found, is_new] = next_.try_emplace(key);
  Positions& positions = found->second;
  if (!is_new) return positions;
  const KeyHistory& history = model_->HistoryOf(key);
  if (lists_) return positions = AfterListing(history, {});
  for (size_t n = 1;
       n <= history.size() && history[n - 1].step <= began_.value_or(0); ++n) {
    if (n == history.size() || history[n].stored > opened_)
      positions.push_back(n);
  }
  return positions;
}

std::string WatchTrace::OnListed(const kv::WatchEvent& event) {
  if (!lists_ || began_ || next_.contains(event.key))
    return absl::StrCat("lists ", event.key, " out of turn");
  const ModelValue listed = ValueOfEvent(event);
  next_[event.key] = AfterListing(model_->HistoryOf(event.key), listed);
  return next_[event.key].empty()
             ? absl::StrCat("lists ", listed.Describe(), " for ", event.key)
             : "";
}

std::string WatchTrace::OnEvent(const kv::WatchEvent& event) {
  const bool syncs = event.kind == kv::WatchEvent::Kind::kSynced;
  if (!syncs && !absl::c_linear_search(keys_, event.key))
    return absl::StrCat("gets an event of ", event.key);
  if (event.listed) return OnListed(event);
  if (!began_) began_ = model_->step();
  if (syncs) {
    for (const std::string& key : keys_) {
      if (PositionsOf(key).empty()) return absl::StrCat("does not list ", key);
    }
    return !lists_ || std::exchange(synced_, true)
               ? "is synced without a listing"
               : "";
  }
  const KeyHistory& history = model_->HistoryOf(event.key);
  const ModelValue value = ValueOfEvent(event);
  const Positions before = std::exchange(PositionsOf(event.key), {});
  Positions& after = PositionsOf(event.key);
  for (const size_t n : before) {
    if (n < history.size() && history[n].kind == event.kind &&
        history[n].after == value)
      after.push_back(n + 1);
  }
  if (!after.empty()) return "";
  std::string wrong = absl::StrCat("gets ", kv::NameOf(event.kind), " of ",
                                   event.key, " with ", value.Describe());
  for (const size_t n : before) {
    if (n == history.size()) continue;
    absl::StrAppend(&wrong, "; next is ", kv::NameOf(history[n].kind), " with ",
                    history[n].after.Describe());
  }
  return wrong;
}

std::string WatchTrace::Missing() {
  if (lists_ ? !synced_ : !began_) return "does not start";
  for (const std::string& key : keys_) {
    if (!absl::c_linear_search(PositionsOf(key),
                               model_->HistoryOf(key).size())) {
      return absl::StrCat("lacks an event of ", key);
    }
  }
  return "";
}

}  // namespace kv739::world

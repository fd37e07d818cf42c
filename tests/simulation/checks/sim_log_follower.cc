#include "tests/simulation/checks/sim_log_follower.h"

#include <algorithm>
#include <vector>

#include "absl/strings/str_cat.h"

namespace kv739::world {

LogFollower::LogFollower(raft::GroupId group, const kv::StateMachine& first,
                         uint64_t fastest_rate)
    : group_(group), fastest_rate_(fastest_rate) {
  kv::StateMachine::Create(engine_.get(), group, first.configuration(),
                           first.slots().get())
      .IgnoreError();
  machine_ = kv::StateMachine::Open(engine_.get(), group).value();
}

kv::Millis LogFollower::Reading::At(uint64_t later, uint64_t rate) const {
  const auto passed = static_cast<int64_t>(later - time) *
                      static_cast<int64_t>(rate) / 1'000'000'000;
  return static_cast<kv::Millis>(
      std::max<int64_t>(0, static_cast<int64_t>(clock) + passed));
}

std::optional<kv::Millis> LogFollower::LeaderClock(uint64_t time) const {
  if (!reading_ || reading_->term != term_) return std::nullopt;
  return reading_->At(time, leaders_.at(term_).rate);
}

void LogFollower::OnWritten(const raft::Entry& entry, uint64_t now) {
  if (entry.index > machine_->applied().index)
    written_.try_emplace({entry.index, entry.term},
                         Committed{entry, std::nullopt, now});
}

void LogFollower::OnProposed(raft::LogPosition last, uint64_t now,
                             uint64_t clock_rate) {
  Leader& leader = leaders_[last.term];
  leader.rate = clock_rate;
  leader.proposed_at.try_emplace(last.index, now);
}

std::optional<LogFollower::Committed> LogFollower::Take(raft::Term term,
                                                        uint64_t now) {
  const raft::Index index = machine_->applied().index + 1;
  auto node = written_.extract({index, term});
  const auto& proposed = leaders_[term].proposed_at;
  const auto turn = proposed.lower_bound(index);
  if (node.empty()) return std::nullopt;
  if (std::exchange(term_, term) != term) term_since_ = now;
  Committed next = std::move(node.mapped());
  // A leader that steps down in the same turn is seen only by its write.
  if (turn != proposed.end()) next.proposed_at = turn->second;
  if (next.entry.kind == raft::EntryKind::kCommand)
    next.command = kv::DecodeCommand(*next.entry.data).value();
  return next;
}

std::string LogFollower::CheckClock(const Committed& next) {
  if (!next.command || !kv::IsTimed(next.command->op)) return "";
  const kv::Millis stamped = next.command->now;
  const auto wrong = [stamped](const char* how, kv::Millis expected) {
    return absl::StrCat(how, ": it shows ", stamped, " instead of ", expected);
  };
  if (const std::optional<kv::Millis> expected =
          LeaderClock(next.proposed_at)) {
    if (stamped + kClockSlackMs < *expected)
      return wrong("loses time", *expected);
    return stamped > *expected + kClockSlackMs ? wrong("gains time", *expected)
                                               : "";
  }
  if (stamped < machine_->clock().now)
    return wrong("goes back at an election", machine_->clock().now);
  const kv::Millis most =
      reading_ ? reading_->At(next.proposed_at, fastest_rate_) : stamped;
  reading_ = {term_, stamped, next.proposed_at};
  return stamped > most + kClockSlackMs
             ? wrong("gains time at an election", most)
             : "";
}

absl::StatusOr<kv::ApplyResult> LogFollower::Apply(const Committed& next) {
  std::vector<kv::ApplyResult> results;
  const absl::Status status = machine_->Apply({&next.entry, 1}, &results);
  if (!status.ok()) return status;
  machine_->TakeNewExpiries();
  return std::move(results.front());
}

}  // namespace kv739::world

#include "client/backup/checksum_collector.h"

#include <algorithm>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "raft/planted.h"

namespace kv739::backup {
namespace {

using ReplicaState = kv::ReplicaChecksum::State;

constexpr uint64_t kLongestAskIntervalMs = 200;
// About 3 s. Answers are counted, since the program may be busy in between.
constexpr uint32_t kMaxIdleAnswers = 22;
constexpr uint32_t kIdleAnswersOfFailure = 4;

// What most of the replicas have counted.
struct Tally {
  kv::StateChecksum checksum;
  size_t votes = 0;
  bool tied = false;
  std::string others;  // servers that differ
};

Tally CountVotes(const std::vector<kv::ReplicaChecksum>& done) {
  Tally tally;
  for (const kv::ReplicaChecksum& one : done) {
    const auto votes = static_cast<size_t>(absl::c_count_if(
        done, [&one](const auto& x) { return x.checksum == one.checksum; }));
    if (votes > tally.votes) tally = {one.checksum, votes};
    if (votes == tally.votes && one.checksum != tally.checksum)
      tally.tied = true;
  }
  for (const kv::ReplicaChecksum& one : done) {
    if (one.checksum == tally.checksum) continue;
    absl::StrAppend(&tally.others, tally.others.empty() ? "" : ", ",
                    one.server);
  }
  return tally;
}

}  // namespace

ChecksumCollector::ChecksumCollector(Cluster* cluster, const Cut& cut,
                                     bool all_replicas)
    : cluster_(*cluster), all_replicas_(all_replicas) {
  for (const auto& [id, group] : cut.groups) {
    if (!group.served.empty()) open_[id] = {group.counted_at, group.serial};
  }
}

uint64_t ChecksumCollector::wake_at() const {
  uint64_t at = kNever;
  for (const auto& [id, group] : open_) {
    at = std::min(at, group.call.WakeAt(group.ask_at));
  }
  return at;
}

absl::StatusOr<bool> ChecksumCollector::Advance() {
  for (auto next = open_.begin(); next != open_.end();) {
    auto& [id, group] = *next;
    if (group.call.done()) {
      const auto judged = Judge(id, &group, group.call.Take());
      if (!judged.ok()) return judged.status();
      if (judged->has_value()) {
        total_.Add(**judged);
        next = open_.erase(next);
        continue;
      }
      group.ask_at = cluster_.After(group.interval_ms);
      group.interval_ms =
          std::min(2 * group.interval_ms, kLongestAskIntervalMs);
    }
    if (!group.call.active() && cluster_.now() >= group.ask_at) {
      group.call =
          cluster_.Send(kv::BackupRequestFor(id, kv::AskChecksums{group.at}));
    }
    ++next;
  }
  return open_.empty();
}

absl::StatusOr<std::optional<kv::StateChecksum>> ChecksumCollector::Judge(
    raft::GroupId id, Group* group, const kv::Result& result) {
  const std::string name = absl::StrCat("group ", id.value());
  absl::StatusOr<kv::BackupAnswer> answer = AnswerOf(result);
  if (!answer.ok()) {
    group->idle_answers += kIdleAnswersOfFailure;
    if (absl::IsUnavailable(answer.status()) &&
        group->idle_answers < kMaxIdleAnswers) {
      return std::nullopt;
    }
    return Annotate(name, answer.status());
  }
  std::vector<kv::ReplicaChecksum>& replicas = answer->checksums;
  if (absl::c_any_of(replicas, [group](const kv::ReplicaChecksum& one) {
        return one.serial != group->serial;
      })) {
    return absl::UnavailableError(
        absl::StrCat(name, ": a slot moved while its keys were counted"));
  }
  const bool counting = absl::c_any_of(replicas, [](const auto& one) {
    return one.state == ReplicaState::kCounting;
  });
  group->idle_answers = counting ? 0 : group->idle_answers + 1;
  std::erase_if(replicas, [](const auto& one) {
    return one.state != ReplicaState::kDone;
  });
  const Tally tally = CountVotes(replicas);
  const size_t needed = KV739_PLANTED(B3_one_member_believed)
                            ? 1
                            : std::clamp<size_t>(answer->voters, 1, 2);
  const bool is_final = !all_replicas_ ? replicas.size() >= needed
                                       : 2 * tally.votes > answer->voters;
  if (!is_final && group->idle_answers < kMaxIdleAnswers) return std::nullopt;
  if (!tally.others.empty()) {
    cluster_.environment().OnWarning(
        absl::StrCat("the replicas of ", name, " hold different keys (",
                     tally.others, "); run `kv739 check` to repair them"));
  }
  if (tally.votes >= needed && !tally.tied) return tally.checksum;
  return absl::UnavailableError(
      absl::StrCat("no two replicas of ", name, " report the same checksum"));
}

}  // namespace kv739::backup

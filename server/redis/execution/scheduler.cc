#include "server/redis/execution/scheduler.h"

#include <algorithm>
#include <iterator>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "raft/probe.h"
#include "server/redis/commands/command.h"

namespace kv739::redis {
namespace {

// Then the next batch of a lane goes too, so that a slow job holds up no
// others.
constexpr absl::Duration kLongestGathering = absl::Milliseconds(100);
// A client nearby sends its next command this soon after a reply.
constexpr absl::Duration kNextCommandTime = absl::Milliseconds(1);

}  // namespace

bool Scheduler::Admit(Batch* batch, const Lane& lane,
                      const std::vector<std::string>& keys) {
  if (lane.kind == Lane::Kind::kNone) {
    return TakeTurn(batch, &batch->turn, lane, keys);
  }
  if (!TakeTurn(batch, &batch->turn, lane, {""})) return false;
  backend_->After(kLongestGathering, [this, weak = std::weak_ptr(batch->turn)] {
    if (const std::shared_ptr<Turn> turn = weak.lock()) End(turn.get());
  });
  // Scripts on the same keys wait here and not in the lock queue. So their
  // clocks can stop, and another write waits for only one of them.
  if (lane.kind != Lane::Kind::kAtLeader || !HasScript(batch->current()) ||
      TakeTurn(batch, &batch->script_turn, lane, keys)) {
    return true;
  }
  End(batch->turn.get());
  return false;
}

void Scheduler::GatherReads(Batch* batch, const std::string& key) {
  absl::string_view first;
  AnyCall(batch->jobs, [&first](const Call& call) {
    if (call.command != nullptr) first = call.command->name;
    return !first.empty();
  });
  const std::string name = absl::StrCat(first, " ", key);
  if (!TakeTurn(batch, &batch->turn, {Lane::Kind::kReads}, {name})) return;
  batch->turn->waiting.push_back(std::move(batch->jobs));
  backend_->AtEndOfTurn([this, turn = batch->turn] { End(turn.get()); });
}

bool Scheduler::TakeTurn(Batch* batch, std::shared_ptr<Turn>* held,
                         const Lane& lane, absl::Span<const std::string> keys) {
  QueueKey wanted{lane, CredentialsOf(*batch->identity())};
  if (*held == nullptr) {
    for (const std::string& key : keys) {
      wanted.key = key;
      const auto other = turns_.find(wanted);
      if (other == turns_.end()) continue;
      KV739_PROBE(redis_batch_queues_for_a_key);
      Turn& turn = *other->second;
      turn.waiting.push_back(std::move(batch->jobs));
      if (turn.waiting.size() == turn.expected) {
        backend_->Post(
            [this, turn = turn.shared_from_this()] { End(turn.get()); });
      }
      return false;
    }
    *held = std::make_shared<Turn>();
  }
  for (const std::string& key : keys) {
    wanted.key = key;
    if (turns_.emplace(wanted, held->get()).second) {
      (*held)->keys.push_back(wanted);
    }
  }
  return true;
}

void Scheduler::StartAlone(BatchPtr batch) {
  batch->turn = std::make_shared<Turn>();
  batch->script_turn = std::make_shared<Turn>();
  start_(std::move(batch));
}

void Scheduler::Continue(const Batch& ended, BatchPtr rest) {
  if (ended.script_turn == nullptr) {
    if (rest != nullptr) start_(std::move(rest));
    return;
  }
  if (rest != nullptr) {
    ended.script_turn->waiting.push_front(std::move(rest->jobs));
  }
  End(ended.script_turn.get());
}

void Scheduler::EndTurn(const Batch& ended, size_t expected) {
  if (ended.turn == nullptr) return;
  if (!ended.has_connections || expected <= 1 ||
      ended.turn->waiting.size() >= expected) {
    return End(ended.turn.get());
  }
  // Otherwise the connections would form two halves that wait for each other.
  ended.turn->expected = expected;
  backend_->After(kNextCommandTime,
                  [this, turn = ended.turn] { End(turn.get()); });
}

void Scheduler::End(Turn* turn) {
  for (const QueueKey& key : std::exchange(turn->keys, {})) turns_.erase(key);
  std::deque<std::vector<Job>> waiting = std::exchange(turn->waiting, {});
  if (waiting.empty()) return;
  auto end = waiting.begin();
  for (size_t count = 0; end != waiting.end(); ++end) {
    count += end->size();
    if (count > kMaxBatchJobs && end != waiting.begin()) break;
  }
  // A batch ends after a slow script, so other commands go first.
  std::stable_partition(waiting.begin(), end, [](const std::vector<Job>& some) {
    return !HasScript({some.data(), 1});
  });
  std::vector<Job> jobs;
  for (auto some = waiting.begin(); some != end; ++some) {
    absl::c_move(*some, std::back_inserter(jobs));
  }
  waiting.erase(waiting.begin(), end);
  auto batch = std::make_unique<Batch>(std::move(jobs));
  batch->turn = std::make_shared<Turn>();
  batch->turn->waiting = std::move(waiting);
  start_(std::move(batch));
}

}  // namespace kv739::redis

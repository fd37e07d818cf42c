#include "server/replica/backup/key_counter.h"

#include <utility>

#include "absl/algorithm/container.h"

namespace kv739::server {
namespace {

using CountState = kv::ReplicaChecksum::State;

constexpr size_t kMaxCounts = 4;  // each holds a view of the store
// The program may be uploading a file in between its questions.
constexpr uint64_t kForgetCountNanos = 60'000'000'000;
// A replica that was counting and has not said so again has stopped.
constexpr uint64_t kReplyValidNanos = 5'000'000'000;

}  // namespace

void KeyCounter::OnApplied(const kv::CountKeys& entry) {
  const kv::StateMachine& machine = context_.machine();
  if (machine.slots() == nullptr ||
      !absl::c_linear_search(entry.replicas, context_.options().self)) {
    return;
  }
  if (counts_.size() >= kMaxCounts) counts_.erase(counts_.begin());
  const auto [added, is_new] =
      counts_.try_emplace(machine.applied().index, context_);
  if (!is_new) return;
  Count& count = added->second;
  count.at = machine.applied();
  count.result.serial = machine.last_version();
  count.asked_nanos = context_.turn().now_nanos;
  count.unstarted = kv::SumChecksum(machine.NewView(), context_.group(),
                                    machine.slots(), entry);
}

bool KeyCounter::busy() const {
  return absl::c_any_of(counts_, [](const auto& entry) {
    return entry.second.result.state == CountState::kCounting;
  });
}

void KeyCounter::Tick() {
  const auto is_forgotten = [this](const auto& entry) {
    return context_.turn().now_nanos >
           entry.second.asked_nanos + kForgetCountNanos;
  };
  std::erase_if(counts_, is_forgotten);
  std::erase_if(collected_, is_forgotten);
  for (auto& [index, count] : counts_) count.scan.Continue();
}

void KeyCounter::OnMessage(raft::NodeId from, const ChecksumMessage& message) {
  const uint64_t now = context_.turn().now_nanos;
  if (message.reply) {
    const auto collected = collected_.find(message.at.index);
    if (collected == collected_.end()) return;
    collected->second.replies[from] = {*message.reply, now};
    return;
  }
  const auto found = counts_.find(message.at.index);
  if (found == counts_.end() || found->second.at != message.at) return;
  Count& count = found->second;
  count.asked_nanos = now;
  count.scan.set_pace(message.clients_busy ? BackgroundScan::Pace::kSlow
                                           : BackgroundScan::Pace::kNormal);
  if (count.unstarted) {
    count.scan.Read<kv::StateChecksum>(
        [sum = std::exchange(count.unstarted, nullptr)](
            BackgroundScan::Step step) mutable { return sum(step.budget); },
        [result = &count.result](const auto& sum) {
          result->state = sum.ok() ? CountState::kDone : CountState::kFailed;
          if (sum.ok()) result->checksum = *sum;
        });
  }
  Send(from, {.at = message.at, .reply = count.result});
}

std::vector<kv::ReplicaChecksum> KeyCounter::Collect(raft::LogPosition at) {
  const uint64_t now = context_.turn().now_nanos;
  const MapHolder::Map map = context_.map();
  if (!collected_.contains(at.index) && collected_.size() >= kMaxCounts) {
    collected_.erase(collected_.begin());
  }
  Collected& collected = collected_[at.index];
  collected.asked_nanos = now;
  const ChecksumMessage question{at, context_.turn().clients_busy};
  Send(context_.options().self, question);
  for (const raft::PeerProgress& peer : context_.core().Status().peers) {
    if (peer.id != context_.options().self) Send(peer.id, question);
  }
  std::vector<kv::ReplicaChecksum> results;
  for (const auto& [id, reply] : collected.replies) {
    const kv::NodeInfo* const node = map->FindNode(id);
    if (node == nullptr || (reply.result.state == CountState::kCounting &&
                            now > reply.nanos + kReplyValidNanos)) {
      continue;
    }
    results.emplace_back(reply.result).server = node->address.ToString();
  }
  return results;
}

void KeyCounter::Send(raft::NodeId to, const ChecksumMessage& message) {
  context_.Send(to, {NodeMessage::Kind::kBackup,
                     EncodeChecksumMessage(context_.group(), message)});
}

}  // namespace kv739::server

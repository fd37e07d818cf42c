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
// While clients are busy there is one small step in each tick.
constexpr uint64_t kSmallCountStep = 1 << 20;
constexpr uint64_t kLargeCountStep = 16 << 20;

}  // namespace

void KeyCounter::OnApplied(kv::CountKeys entry) {
  const kv::StateMachine& machine = context_.machine();
  if (machine.slots() == nullptr ||
      !absl::c_linear_search(entry.replicas, context_.options().self)) {
    return;
  }
  if (counts_.size() >= kMaxCounts) counts_.erase(counts_.begin());
  Count& count = counts_[machine.applied().index];
  count.at = machine.applied();
  count.result.serial = machine.last_version();
  count.asked_nanos = context_.turn().now_nanos;
  count.idle = std::make_unique<kv::KeyCount>(
      machine.NewView(), context_.group(), machine.slots(), std::move(entry));
}

bool KeyCounter::YieldsToClients(const Count& count) const {
  return count.clients_busy || context_.turn().clients_busy;
}

void KeyCounter::StartStep(Count* count) {
  context_.Run(TaskPort::Priority::kBackground,
               [this, index = count->at.index, job = std::move(count->idle),
                bytes = YieldsToClients(*count)
                            ? kSmallCountStep
                            : kLargeCountStep](const TaskPort& port) mutable {
                 absl::StatusOr<bool> done = job->Step(bytes);
                 port.Post([this, index, job = std::move(job),
                            done = std::move(done)]() mutable {
                   OnStep(index, std::move(job), done);
                 });
               });
}

void KeyCounter::OnStep(raft::Index index, std::unique_ptr<kv::KeyCount> job,
                        const absl::StatusOr<bool>& done) {
  if (absl::IsDataLoss(done.status())) {
    context_.OnDamage(done.status().message());
  }
  const auto found = counts_.find(index);
  if (found == counts_.end()) return;
  Count& count = found->second;
  if (!done.ok() || *done) {
    count.result.state = done.ok() ? CountState::kDone : CountState::kFailed;
    count.result.checksum = job->checksum();
    return;
  }
  count.idle = std::move(job);
  if (!YieldsToClients(count)) StartStep(&count);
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
  for (auto& [index, count] : counts_) {
    if (count.idle != nullptr && count.wanted) StartStep(&count);
  }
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
  count.clients_busy = message.clients_busy;
  if (!std::exchange(count.wanted, true)) StartStep(&count);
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

#include "server/membership/directory_client.h"

#include <algorithm>
#include <memory>
#include <utility>
#include <variant>

#include "server/log/logging.h"

namespace kv739::server {
namespace {

constexpr uint64_t kObserveTicks = 10;
// Outside of group 0, longer lists of servers are observed less often.
constexpr size_t kObservedServers = 64;
constexpr uint64_t kAskForWaitsTicks = 5 * kObserveTicks;

// The directory's own code travels as the version.
absl::Status RefusalOf(const kv::Result& reply) {
  const auto code = static_cast<absl::StatusCode>(reply.version);
  switch (code) {
    case absl::StatusCode::kAborted:
    case absl::StatusCode::kNotFound:
    case absl::StatusCode::kInvalidArgument:
    case absl::StatusCode::kUnavailable:
      return absl::Status(code, reply.message);
    default:
      return absl::FailedPreconditionError(reply.message);
  }
}

DirectoryAnswer ToAnswer(kv::Result reply) {
  DirectoryAnswer answer;
  answer.leader = std::move(reply.leader);
  answer.epoch = reply.version;
  switch (reply.code) {
    case kv::Code::kOk:
      break;
    case kv::Code::kRefused:
      answer.status = RefusalOf(reply);
      break;
    case kv::Code::kUnknown:
      answer.status = absl::UnknownError(reply.message);
      break;
    default:
      answer.status = absl::UnavailableError(reply.message);
      break;
  }
  return answer;
}

class Sink : public ReplySink {
 public:
  explicit Sink(DirectoryDone done) : done_(std::move(done)) {}
  void Deliver(kv::Result reply) override { done_(ToAnswer(std::move(reply))); }
  void Flush() override {}

 private:
  DirectoryDone done_;
};

}  // namespace

void DirectoryClient::ProposeEncoded(std::string encoded, DirectoryDone done) {
  Operation operation;
  operation.action = kv::Action::kDirectory;
  operation.group = kv::kDirectoryGroup;
  operation.value = std::move(encoded);
  operation.start_nanos = clock_->MonotonicNanos();
  operation.sink = std::make_shared<Sink>(std::move(done));
  std::vector<Operation> operations;
  operations.push_back(std::move(operation));
  submit_(std::move(operations));
}

void DirectoryClient::Propose(const kv::DirectoryChange& change,
                              DirectoryDone done) {
  ProposeEncoded(kv::EncodeDirectoryChange(change), std::move(done));
}

void DirectoryClient::Send(const kv::DirectoryChange& change) {
  const MapHolder::Map map = maps_->Get();
  const kv::GroupInfo* group = map->FindGroup(kv::kDirectoryGroup);
  if (group == nullptr) return;
  const std::string encoded = kv::EncodeDirectoryChange(change);
  std::vector<raft::NodeId> members = group->members;
  members.insert(members.end(), group->target.begin(), group->target.end());
  // This node may lead group 0 before its map has it there.
  members.push_back(self_);
  std::sort(members.begin(), members.end());
  members.erase(std::unique(members.begin(), members.end()), members.end());
  for (raft::NodeId member : members) {
    // All but its leader ignore it.
    if (member == self_) {
      OnReceived(encoded);
    } else {
      transport_->SendToNode(member,
                             {NodeMessage::Kind::kDirectoryChange, encoded});
    }
  }
}

void DirectoryClient::Tick() {
  const uint64_t now = ticks_.fetch_add(1, std::memory_order_relaxed);
  if (now % kObserveTicks != 0) return;
  neighbors_.Tick(now);
  const MapHolder::Map map = maps_->Get();
  const kv::GroupInfo* group = map->FindGroup(kv::kDirectoryGroup);
  const size_t rounds = group == nullptr || group->Concerns(self_)
                            ? 1
                            : 1 + map->nodes.size() / kObservedServers;
  if (now % (rounds * kObserveTicks) == 0) {
    waits_.Observe(
        *map, [this](raft::NodeId node) { return IsThere(node); }, now);
  }
  if (now % kAskForWaitsTicks != 0 || group == nullptr || !waits_.Inherits()) {
    return;
  }
  for (raft::NodeId member : group->members) {
    if (member == self_ || !transport_->Connected(member)) continue;
    transport_->SendToNode(member, {NodeMessage::Kind::kWaits, std::string()});
  }
}

void DirectoryClient::OnWaits(raft::NodeId from, const std::string& payload) {
  if (payload.empty()) {
    transport_->SendToNode(from, {NodeMessage::Kind::kWaits, waits_.Encode()});
  } else {
    waits_.Inherit(payload);
  }
}

void DirectoryClient::OnReceived(const std::string& encoded) {
  // Peers are trusted to mean well, not to make no mistakes.
  if (!kv::DecodeDirectoryChange(encoded).ok()) return;
  ProposeEncoded(encoded, [](DirectoryAnswer answer) {
    if (absl::IsFailedPrecondition(answer.status)) {
      LogInfo(EventType::kMembership, "the metadata group rejected a change: ",
              answer.status.message());
    }
  });
}

}  // namespace kv739::server

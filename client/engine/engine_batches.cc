// Batches in the engine (kv/request/batch.h). A batch is an operation of its
// own, with one identity and one timer. Its members only wait for it. They are
// sent alone if it is certain that the batch has not executed them.
#include <algorithm>
#include <cstdlib>
#include <map>
#include <memory>
#include <tuple>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "client/engine/engine.h"
#include "kv/request/batch.h"
#include "kv/request/frames.h"
#include "raft/planted.h"
#include "raft/probe.h"

namespace kv739::client {
namespace {

// Of keys and values. Small writes of others wait for a whole batch.
constexpr size_t kBytesOfBatch = 128 << 10;
// The members of a batch end together, so their deadlines must be this close.
constexpr Instant kDeadlinesApart = 10 * kMillisecond;

struct Gathering {
  std::vector<std::shared_ptr<Operation>> members;
  size_t bytes = 0;

  bool Takes(const Operation& next) const {
    if (members.empty()) return true;
    const Operation& first = *members.front();
    const bool same_caller =
        first.requester == nullptr || next.requester == nullptr
            ? first.requester == next.requester
            : *first.requester == *next.requester;
    return same_caller && members.size() < kv::kMaxTransactionSteps &&
           bytes < kBytesOfBatch &&
           std::abs(next.deadline - first.deadline) <= kDeadlinesApart;
  }
};

}  // namespace

// A large value gains nothing, and would be copied more often.
bool Engine::MayGather(const Operation& operation) const {
  const kv::Request& request = operation.request;
  return request.HasKey() && !request.at_least &&
         request.extension == nullptr && !operation.IsCallersSession() &&
         request.value.size() < kv::kLargeValueBytes && router_.map().opened();
}

void Engine::SendGathered() {
  using Kind =
      std::tuple<raft::GroupId, /*writes=*/bool, /*stale=*/bool, kv::Takes>;
  std::map<Kind, Gathering> gatherings;
  for (OperationPtr& operation : std::exchange(gathered_, {})) {
    const kv::Request& request = operation->request;
    operation->group = router_.GroupOf(operation->slot);
    // The gets of a slow group are paced one by one.
    if (!request.IsWrite() &&
        get_queues_.contains({operation->group, request.stale})) {
      Begin(operation);
      continue;
    }
    Gathering& gathering = gatherings[{operation->group, request.IsWrite(),
                                       request.stale, request.takes}];
    if (!gathering.Takes(*operation)) {
      BeginBatch(std::exchange(gathering, {}).members);
    }
    gathering.bytes += request.bytes();
    gathering.members.push_back(std::move(operation));
  }
  for (auto& [kind, gathering] : gatherings) {
    BeginBatch(std::move(gathering.members));
  }
}

void Engine::BeginBatch(std::vector<OperationPtr> members) {
  const OperationPtr first = members.front();
  if (members.size() == 1) return Begin(first);
  std::vector<const kv::Request*> requests;
  requests.reserve(members.size());
  Instant deadline = first->deadline;
  for (const OperationPtr& member : members) {
    requests.push_back(&member->request);
    deadline = std::max(deadline, member->deadline);
  }
  const auto batch = std::make_shared<Operation>(kv::BatchRequest(requests));
  batch->requester = first->requester;
  batch->deadline = deadline;
  batch->connect_by = first->connect_by;
  batch->function = first->function;
  batch->slot = first->slot;
  batch->parts = std::move(members);
  Begin(batch);
}

// Any other rejection may be about only some of the members.
bool Engine::Splits(const Operation& batch, const kv::Result& rejection) const {
  return rejection.code != kv::Code::kNotLeader &&
         rejection.code != kv::Code::kSessionUnknown &&
         rejection.code != kv::Code::kSequenceRefused &&
         rejection.subcode != kv::Subcode::kBacklog &&
         (!InDoubt(batch) || KV739_PLANTED(K1_batch_in_doubt_is_split));
}

void Engine::EndBatch(const OperationPtr& batch) {
  const bool is_split = batch->result.ok() && batch->server == nullptr;
  if (const WriteIdentity identity = batch->identity; identity.session != 0) {
    if (!is_split) Measure(*batch);
    ReleaseIdentity(batch);
    PumpWaiting(identity.key());
  }
  if (is_split) KV739_PROBE(client_batch_is_split);
  if (batch->result.ok() && !FinishMembers(*batch)) {
    batch->result = kv::Failure(
        batch->request.IsWrite() ? kv::Code::kUnknown : kv::Code::kInternal,
        "the server's result of the batch is malformed");
  }
  for (const OperationPtr& member : std::exchange(batch->parts, {})) {
    if (member->phase == Phase::kDone) continue;
    batch->result.ok() ? Begin(member)
                       : Finish(member, kv::Result(batch->result));
  }
}

bool Engine::FinishMembers(const Operation& batch) {
  for (kv::Reader in(batch.result.value); !in.done();) {
    kv::Result result;
    if (!kv::ReadResult(&in, &result) || result.tag >= batch.parts.size()) {
      return false;
    }
    const OperationPtr& member = batch.parts[result.tag];
    if (member->phase == Phase::kDone) return false;
    if (result.ok()) {
      member->server = batch.server;
      stats_.bytes_received += result.data_bytes();
    } else {
      result.cause = result.code;
      result.message = absl::StrCat(*batch.server, ": ", result.message);
    }
    member->tried_at = batch.tried_at;
    Finish(member, std::move(result));
  }
  return true;
}

}  // namespace kv739::client

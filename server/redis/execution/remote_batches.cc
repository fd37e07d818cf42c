#include "server/redis/execution/remote_batches.h"

#include <string>
#include <vector>

#include "kv/base/fields.h"
#include "raft/probe.h"
#include "server/redis/execution/executor.h"
#include "server/redis/execution/remote_owner.h"

namespace kv739::redis {
namespace {

constexpr size_t kLargestRemoteBatch = 4 << 20;
constexpr size_t kRemoteBatchOverhead = 4096;

}  // namespace

void RemoteBatches::Take(server::Operation batch) {
  auto owner = std::make_shared<RemoteOwner>(
      std::move(batch), [this](server::Operation ended) {
        const auto run = running_.find(Id(ended.session, ended.sequence));
        if (run != running_.end() && run->second.tag == ended.tag) {
          bytes_ -= run->second.bytes;
          running_.erase(run);
        }
        if (ended.sink != nullptr) submit_(std::move(ended));
      });
  services_.backend->Post([this, owner = std::move(owner)] { Start(owner); });
}

void RemoteBatches::Start(const std::shared_ptr<RemoteOwner>& owner) {
  server::Operation& request = owner->request();
  const Id id(request.session, request.sequence);
  if (running_.contains(id)) {
    KV739_PROBE(redis_retry_meets_its_running_batch);
    return owner->Reject(kv::Code::kOverloaded,
                         "the commands are still running",
                         kv::Subcode::kBatchIsRunning);
  }
  services_.backend->NoteLeadership(request.group);
  const std::string value = std::exchange(request.value, {});
  if (value.empty()) return owner->Settle();
  if (bytes_ >= services_.options.read_memory) {
    return owner->Reject(kv::Code::kOverloaded,
                         "too many Redis commands are queued at the leader");
  }
  Backend& backend = *services_.backend;
  kv::Reader in(value);
  BatchHeader header;
  std::vector<Job> jobs;
  if (value.size() <= kLargestRemoteBatch && kv::ReadFields(&in, &header)) {
    jobs = ReadJobs(&in, [&backend](server::Sender* sender) {
      backend.dispatcher().Authenticate(sender);
    });
  }
  if (jobs.empty() || jobs.size() > kMaxBatchJobs ||
      !(in.done() || (in.Varint(&owner->age_seconds) && in.done())) ||
      jobs.front().first_key != request.key) {
    return owner->Reject(kv::Code::kInvalidArgument, "malformed Redis batch");
  }
  if (header.settings != services_.options.settings) {
    return owner->Answer({BatchOutcome::End::kOtherSettings});
  }
  owner->server_id = header.server_id;
  absl::Duration time = services_.options.timeout;
  if (request.deadline_nanos != UINT64_MAX) {
    time = absl::Nanoseconds(request.Elapsed(request.deadline_nanos));
  }
  const size_t bytes = value.size() + kRemoteBatchOverhead;
  running_[id] = {request.tag, bytes};
  bytes_ += bytes;
  // If one job waits for a lost group, the other connections of the sender have
  // time left to run alone.
  services_.executor->Submit(owner, std::move(jobs),
                             header.is_shared ? time / 2 : time);
}

}  // namespace kv739::redis

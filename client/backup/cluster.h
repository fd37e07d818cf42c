// Requests to the cluster through an Environment: single ones that the caller
// polls, and blocking ones that are repeated until its patience ends.
#ifndef KV739_CLIENT_BACKUP_CLUSTER_H_
#define KV739_CLIENT_BACKUP_CLUSTER_H_

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "client/backup/environment.h"
#include "kv/request/backup.h"

namespace kv739::backup {

inline constexpr raft::GroupId kMetadataGroup{0};
inline constexpr uint64_t kNever = UINT64_MAX;
inline constexpr uint64_t kMicrosPerMilli = 1000;

// A request in flight. Dropping it ignores the result.
class Call {
 public:
  bool active() const { return result_ != nullptr; }
  bool done() const { return active() && result_->has_value(); }
  // When its owner has something to do, which sends the next one at `send_at`.
  uint64_t WakeAt(uint64_t send_at) const {
    return done() ? 0 : active() ? kNever : send_at;
  }
  kv::Result Take() { return *std::move(*std::exchange(result_, nullptr)); }

 private:
  friend class Cluster;
  std::shared_ptr<std::optional<kv::Result>> result_;
};

// UNAVAILABLE for every failure that may pass.
absl::Status StatusOf(const kv::Result& result);
absl::StatusOr<kv::BackupAnswer> AnswerOf(const kv::Result& result);
// From the answer to kv::AskTraits.
absl::StatusOr<kv::ClusterTraits> TraitsOf(
    const absl::StatusOr<kv::BackupAnswer>& answer);
absl::Status Stopped();
// The same code, with `context` in front of the message.
absl::Status Annotate(absl::string_view context, const absl::Status& status);
bool OwnsSlots(const kv::ClusterFacts& facts, raft::GroupId group);
// Returns the skew between this host's date and the servers', and warns of it.
uint64_t CheckDate(Environment* environment);
// Null if the cluster does not know the name.
const kv::BackupInfo* FindBackup(const kv::ClusterFacts& facts,
                                 absl::string_view name);

class Cluster {
 public:
  using Answers = std::map<raft::GroupId, absl::StatusOr<kv::BackupAnswer>>;
  using RequestOf = absl::FunctionRef<kv::BackupRequest(raft::GroupId)>;
  static constexpr uint32_t kTimeoutMs = 2000;

  Cluster(Environment* environment, uint64_t patience_ms)
      : environment_(*environment), patience_ms_(patience_ms) {}

  Environment& environment() const { return environment_; }
  uint64_t now() const { return environment_.NowMicros(); }
  uint64_t After(uint64_t ms) const { return now() + ms * kMicrosPerMilli; }
  // When to give up if nothing succeeds from now on.
  uint64_t Deadline() const { return After(patience_ms_); }

  Call Send(kv::Request request, uint32_t timeout_ms = kTimeoutMs);
  // Until any call is done, or `until`. Those that block return CANCELLED after
  // a stop request.
  absl::Status Wait(uint64_t until);
  absl::Status Sleep(uint64_t ms);
  absl::Status Await(const Call& call);
  absl::StatusOr<kv::Result> Execute(const kv::Request& request);

  // One attempt in each group, all at the same time.
  absl::StatusOr<Answers> AskOnce(const std::vector<raft::GroupId>& groups,
                                  RequestOf request_of);
  absl::StatusOr<kv::BackupAnswer> Ask(raft::GroupId group,
                                       const kv::BackupRequest& request);
  // Asks until every group has accepted, also those that are formed meanwhile.
  // One without slots is asked only once. Returns the highest serial.
  absl::StatusOr<kv::Version> AskAll(RequestOf request_of);
  // Waits a moment for the answers, even after a stop request.
  void TellAll(const std::vector<raft::GroupId>& groups, RequestOf request_of);

  absl::StatusOr<kv::ClusterFacts> Describe();

 private:
  void Receive(uint64_t until);

  Environment& environment_;
  const uint64_t patience_ms_;
  std::map<uint64_t, std::shared_ptr<std::optional<kv::Result>>> calls_;
};

}  // namespace kv739::backup

#endif  // KV739_CLIENT_BACKUP_CLUSTER_H_

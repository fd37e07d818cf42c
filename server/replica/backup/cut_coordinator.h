// Group 0's leader makes the cuts that views and backups ask for, and has all
// groups hold the views. It sends one round at a time. Not thread-safe.
#ifndef KV739_SERVER_REPLICA_BACKUP_CUT_COORDINATOR_H_
#define KV739_SERVER_REPLICA_BACKUP_CUT_COORDINATOR_H_

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "kv/request/cut_run.h"
#include "server/replica/backup/cut_message.h"

namespace kv739::server {

class CutCoordinator {
 public:
  CutCoordinator(TaskContext context, std::function<kv::ClusterFacts()> facts)
      : context_(context), facts_(std::move(facts)) {}

  // A kv::MakeCut or a kv::ViewHold. Advance() follows each of these two.
  void OnRequest(Operation request);
  void OnReply(raft::NodeId from, const CutReply& reply);
  // Another caller sends rounds itself, and may pause in `ms`. None: its pause
  // has ended.
  void GiveWay(std::optional<uint32_t> ms);
  void Advance();
  // The term has ended, or the replica stops.
  void Reset();

  bool busy() const {
    return !waiters_.empty() || !sent_.empty() || !unconfirmed_.empty();
  }

 private:
  struct Waiter {
    enum Wants : uint8_t { kCut, kView, kHold };
    Wants wants = kCut;
    Operation request;         // without a sink if nobody waits for the hold
    uint64_t until_nanos = 0;  // it does not wait for a later attempt
    HoldViews::Hold hold = {};
    std::optional<kv::ChecksumScope> checksum = {};
    bool joined = false;   // the current rounds are for it
    uint64_t round = 0;    // that has sent its hold
    bool renewed = false;  // by a follower
  };

  uint64_t now() const { return context_.turn().now_nanos; }
  void Begin();
  std::optional<kv::Result> RejectionOf(const Waiter& waiter,
                                        uint64_t next_nanos) const;
  void SendCutRound();
  void EndCut();
  void SendHolds(uint64_t new_id);
  std::optional<kv::Result> ResultOfHold(Waiter& waiter);
  void AnswerUnconfirmed();
  // Answers and removes the waiters for which there is a result.
  void AnswerIf(
      absl::FunctionRef<std::optional<kv::Result>(Waiter&)> result_of);
  void Send(bool to_all);

  TaskContext context_;
  const std::function<kv::ClusterFacts()> facts_;
  std::vector<Waiter> waiters_;
  // Renewals of views that no leader has. A follower may still confirm them.
  std::vector<Waiter> unconfirmed_;
  kv::CutRun run_;
  std::optional<kv::ChecksumScope> checksum_;  // of the current cut
  uint64_t next_cut_nanos_ = 0;
  uint64_t gives_way_nanos_ = 0;
  std::string why_not_;  // of the last attempt

  // The current round.
  uint64_t round_ = 0;
  std::map<raft::GroupId, NodeMessage> sent_;
  std::map<raft::GroupId, CutReply> replies_;
  uint64_t ends_nanos_ = 0;
  uint64_t repeat_nanos_ = 0;
  std::map<raft::GroupId, raft::NodeId> leaders_;  // that replied last
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_BACKUP_CUT_COORDINATOR_H_

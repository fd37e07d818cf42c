// Snapshots of one replica: cutting its log, sending its state to followers
// that are too far behind, and being such a follower. The parts are in files
// of their own; here is what they have to do with the replica.
//
// Owned by the replica, with the loop.
#ifndef KV739_SERVER_SNAPSHOT_REPLICA_H_
#define KV739_SERVER_SNAPSHOT_REPLICA_H_

#include <cstdint>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "kv/apply/renewal.h"
#include "raft/ready.h"
#include "server/replica/retreat.h"
#include "server/replica/snapshot/slow_members.h"
#include "server/replica/snapshot/snapshot_compaction.h"
#include "server/replica/snapshot/snapshot_context.h"
#include "server/replica/snapshot/snapshot_offers.h"
#include "server/replica/snapshot/snapshot_receiver.h"
#include "server/replica/stats.h"

namespace kv739::server {

class ReplicaSnapshots {
 public:
  // Both outlive it.
  ReplicaSnapshots(const SnapshotContext* context, Replica* replica);
  ~ReplicaSnapshots();

  // At every tick; Advance() follows in the same turn.
  void Tick() { ticked_ = true; }
  // Once a turn, before the core's Ready is taken: what time and what other
  // threads have brought.
  absl::Status Advance(Turn& turn);
  // What the core asks for.
  void OnReady(const raft::Ready& ready, Turn& turn);
  void OnPersisted() { ++persisted_; }
  // This node has the replica no more, or stops: nothing is fetched or sent.
  void Stop();

  // ---- the seed of a recovery: snapshot_renewal.cc ----

  // Call it again until it returns true.
  bool ApplyWholeLog(raft::Term term);
  // Right after that. It ends in the background, and may fail.
  void Renew(kv::Renewal renewal);

  // ---- what may be wrong with the state: snapshot_rebuild.cc ----

  // It is not what it should be: from now on nothing is served, applied or
  // sent, this replica does not lead, and the leader's newest snapshot takes
  // the state's place although the log would do. Its log and votes are good and
  // go on.
  void Rebuild(std::string why, Turn& turn);
  // The same for one that has less than its present leader, where others may
  // have less still: when another one leads it goes on with what it has.
  void RebuildFromLeader(std::string why, Turn& turn);
  // Something failed its checksum. A leader hands over; a follower is rebuilt.
  // While nobody can take over it serves what can be read.
  void OnDamage(absl::string_view what, Turn& turn);
  // What is committed here contradicts the log of the present leader.
  void GoAstray(Turn& turn);
  // What is committed cannot be applied, for the store takes nothing; "": it
  // can. A leader hands over to one that can. A follower with a full disk
  // asks for a snapshot, which may be smaller than the entries that it lacks.
  void OnStalled(std::string why);
  // What is wrong; empty: nothing.
  const std::string& fault() const { return fault_.what; }
  // For that reason it serves nothing.
  bool out_of_service() const { return fault_.out; }
  // So is the log: nothing is to reach the core.
  bool log_is_replaced() const {
    return fault_.kind == Fault::Kind::kAstray && state_ != State::kNormal;
  }
  // The replica is about to be deleted, to make space for its snapshot: nothing
  // is to reach the core.
  bool discarding() const { return discarding_; }
  // The state is being replaced: nothing may be applied to it.
  bool applying_stopped() const {
    return state_ != State::kNormal || fault_.out;
  }

  // True once for each audit that a snapshot offer has asked for.
  bool TakeAuditRequest() { return std::exchange(audit_wanted_, false); }

  Compaction& compaction() { return compaction_; }
  const HeldLog& held_log() const { return held_log_; }
  const SlowMembers& slow_members() const { return slow_; }
  SnapshotOffers& offers() { return offers_; }
  SnapshotReceiver& receiver() { return receiver_; }
  SnapshotStore& store() { return *context_->store; }
  // Nothing is sent, fetched or put in place.
  bool HasNoDuties() const {
    return state_ == State::kNormal && fault_.what.empty() && offers_.empty() &&
           !held_log_.index() && slow_.empty() &&
           receiver_.state() == SnapshotReceiver::State::kIdle;
  }
  void AddStats(ReplicaStats* stats) const;
  // Of a leader: whether a voter that has disk space could take over.
  bool SuccessorHasRoom() const;

 private:
  // Putting a snapshot in place:
  enum class State : uint8_t {
    kNormal,
    kWaiting,     // for the log writes that are under way
    kCommitting,  // in the background
  };
  struct Fault {
    enum class Kind : uint8_t {
      kNone,
      kWrong,       // not what it should be: never served again
      kPoorer,      // than the state of `leader` in `term`
      kUnreadable,  // in parts
      kAstray,      // contradicts the log of `leader` in `term`
      kStalled,     // whole, but it does not move
    };
    Kind kind = Kind::kNone;
    std::string what;  // for people
    bool out = false;  // of service
    raft::NodeId leader;
    raft::Term term;
    raft::Index commit;  // of one astray, when that was found
    uint64_t since_tick = 0;
  };

  void Tick(Turn& turn);
  bool StillWanted() const;
  void StartCommit();
  void OnCommitted(absl::Status status, Turn& turn);
  absl::Status Switch(raft::LogPosition position, Turn& turn);

  // Whether what has arrived takes this replica on.
  bool IsUseful() const;
  absl::Status BeginAnew(raft::LogPosition position, Turn& turn);

  void DiscardOldCopy();
  void TickFault(Turn& turn);
  void LookForContradiction(Turn& turn);
  void LeaveService(Fault fault, Turn& turn);
  void ReturnToService();
  void AskSomebodyToLead();
  bool HasRoom(raft::NodeId other) const;
  // Whether enough other voters for a majority have disk space.
  bool OthersHaveRoom() const;

  const SnapshotContext* const context_;
  Replica* const replica_;
  Compaction compaction_;
  SlowMembers slow_;
  SnapshotOffers offers_;
  HeldLog held_log_;
  SnapshotReceiver receiver_;
  bool ticked_ = false;
  bool audit_wanted_ = false;
  uint64_t expired_at_ = 0;
  raft::SoftState soft_;  // as the offers know it

  State state_ = State::kNormal;
  uint64_t submitted_ = 0;  // Readys that were handed to the log
  uint64_t persisted_ = 0;  // of them
  uint64_t barrier_ = 0;
  uint64_t commit_ = 0;  // number of the commit under way
  absl::Status failure_;
  Fault fault_;
  bool discarding_ = false;
  Retreat retreat_;
  uint64_t leaderless_ticks_ = 0;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_SNAPSHOT_REPLICA_H_

// The model of the applications' keys. A write takes effect at the instant at
// which its entry commits; a transaction across groups, with all its keys, when
// its decision does.
//
//   P17 every answer agrees with the model, a read at one instant of its call;
//       a write is done at most once; the groups store what the model holds
//   P18 no key expires early, or is seen after its time by the leader's clock;
//       the clock follows true time; each expiry has its index record
//   P40 only pages that no root refers to are collected
#ifndef KV739_TESTS_SIMULATION_CHECKS_SIM_MODEL_H_
#define KV739_TESTS_SIMULATION_CHECKS_SIM_MODEL_H_

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "server/replica/replica.h"
#include "server/wal/wal.h"
#include "tests/simulation/checks/sim_keys.h"
#include "tests/simulation/checks/sim_log_follower.h"

namespace kv739::world {

class World;

// No fault explains this answer to a request for the model's keys.
bool IsUnexpected(kv::Code code);

class Model {
 public:
  // One request of an application.
  struct Call {
    kv::Request request;
    uint64_t start = 0;  // true time
    uint64_t start_step = 0;
    std::optional<kv::Result> answer;  // of a write that took effect
    uint64_t step = 0;                 // at which it did
    bool refused = false;              // the client was told that it never will
    std::vector<kv::StepResult> piece_results = {};  // of a large transaction
  };
  using CallPointer = std::shared_ptr<Call>;

  Model(World* world, const std::vector<std::string>& keys);

  // Before the first entry. For the keys of restores and workloads.
  void AddKey(const std::string& name);
  // Before the request is sent. Their owners are known.
  void AddPagesOf(const kv::Request& request);
  std::vector<std::string> Keys() const;
  // Whether its root, as the model has it now, refers to its collection.
  bool IsPageInUse(const std::string& page) const;

  uint64_t step() const { return step_; }
  const KeyHistory& HistoryOf(const std::string& key) const {
    return keys_.at(key).history;
  }
  const ModelValue& ValueOf(const std::string& key) const {
    return HistoryOf(key).back().after;
  }
  // Whether a linearizable read that began at `time` must not see this expiry.
  bool WasDue(const std::string& key, kv::Millis expiry, uint64_t time) const {
    return WasDue(keys_.at(key), expiry, time);
  }
  // Null for a group that was never created.
  const kv::StateMachine* StateOf(raft::GroupId group) const;
  // Whether a subscription that covers `prefix` has ended at or after `time`.
  bool SubscriptionEnded(absl::string_view prefix, uint64_t time) const;
  // Whether such a subscription has ended in `group`, and left only wider ones
  // that began after `serial`.
  bool SubscriptionReplaced(raft::GroupId group, absl::string_view prefix,
                            kv::Version serial) const;

  // ---- from servers ----

  void OnWrite(const wal::GroupWrite& write);
  // After Checks::Look(), which finds out what is committed.
  void Look(const server::Replica& replica, uint64_t clock_rate);

  // ---- from clients ----

  CallPointer Begin(kv::Request request) const;
  void OnSent(const CallPointer& call, kv::SessionId session,
              kv::Sequence sequence) {
    calls_[{session, sequence}] = call;
  }
  void End(Call* call, const kv::Result& result, bool unknown);

  // ---- after the faults ----

  // Nothing has failed since `calm_since`, so due keys must go soon.
  void CheckOverdue(uint64_t calm_since);
  // An intent, a decision or a key that will expire soon; empty: none is left.
  std::string Unfinished() const;

 private:
  struct Key {
    kv::Slot slot = 0;
    raft::GroupId first_group;
    KeyHistory history{KeyChange{.stored = 0}};
    // A time to live counts from the entry that stores the value.
    kv::Millis pending_ttl = 0;
    uint64_t lives_until = 0;  // at least; true time
    bool is_lease = false;
    bool met_wrong_dates = false;  // of a majority, so it may expire early

    raft::GroupId group = raft::kNoGroup;  // that serves it, or did last
    std::optional<kv::Millis> fenced_at;   // on its slot's clock
    uint64_t served_since = 0;
    uint64_t held_at = 0;  // when it was last seen to have an intent
    kv::Millis stored_expiry = 0;
  };
  using Committed = LogFollower::Committed;

  void Fail(const std::string& what);
  bool Serves(const LogFollower& log, const Key& key) const;
  void Follow(LogFollower* log, const Committed& next);
  void NoteEndedSubscriptions(raft::GroupId group,
                              const std::vector<kv::Subscription>& before,
                              const kv::FeedTable& after);
  // Removes the group's keys that are due at its `clock` and have no intent.
  void Expire(const LogFollower& log, kv::Millis clock);
  void FollowSlot(const LogFollower& log, const std::string& name, Key* key);
  void FollowCollection(const LogFollower& log, const kv::Command& command);
  void FollowDowntime(const LogFollower& log, const kv::Command& command);
  void CompareStored(const LogFollower& log, const std::string& name, Key* key);

  void Execute(const LogFollower& log, const Committed& next,
               const kv::ApplyResult& applied);
  void ExecuteBatch(const LogFollower& log, const Committed& next,
                    const kv::ApplyResult& applied);
  kv::Result ExecuteTransaction(const Call& call,
                                const kv::ApplyResult& applied, kv::Op op);
  kv::Result ExecuteWrite(const kv::Step& write, kv::Version version);
  ModelOutcome EvaluateAt(const kv::Transaction& transaction,
                          uint64_t step) const;
  void Change(const kv::Step& write, const kv::StepResult& result);

  void EndWrite(Call* call, const kv::Result& result);
  void EndRead(const Call& call, const kv::Result& result);
  // The reads that a get or a page amounts to, and their results.
  std::pair<kv::Transaction, kv::Result> AsReads(const kv::Request& request,
                                                 const kv::Result& result);
  // Whether the leader's clock was certainly past the expiry at `time`.
  bool WasDue(const Key& key, kv::Millis expiry, uint64_t time) const;

  World* const world_;
  const uint64_t fastest_rate_;
  uint64_t step_ = 0;
  std::map<std::string, Key> keys_;
  std::set<raft::GroupId> misdated_;  // a majority has had wrong dates
  std::map<raft::GroupId, LogFollower> logs_;
  std::map<std::pair<kv::SessionId, kv::Sequence>, CallPointer> calls_;
  std::map<std::string, uint64_t> subscription_ended_at_;  // by prefix
  // By group and prefix: the serial since which the wider subscriptions hold.
  std::map<std::pair<raft::GroupId, std::string>, kv::Version> replaced_since_;
};

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_CHECKS_SIM_MODEL_H_

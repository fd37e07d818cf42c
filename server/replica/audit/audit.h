// Do the replicas of a group hold the same? Every now and then the leader
// proposes an entry that changes nothing (kv::Op::kAudit). Each replica hashes
// its state as it is right behind that entry and reports to its leader, which
// compares: who is found wrong, or cannot read what it holds, gets a verdict,
// stops serving and is rebuilt from a snapshot.
//
//   leader    AuditLeader: when to begin, who has reported, what it means
//   replica   hashes one state at a time, the newest
//   between   AuditMessage, the payload of NodeMessage::Kind::kAudit
//
// Who is wrong where hashes differ? A store loses files and blocks and hands
// what is left on in snapshots, so many may be equal and lack the same keys.
// What a replica has more than others, with right checksums, is evidence
// against them. So nobody is convicted by replicas that lack a key of its own
// (kv::StateMachine::StateHash::shares tells, as far as counts can):
//   1. The majority's state has as many keys as any other, everywhere: all who
//      differ are rebuilt, from any leader.
//   2. One other state of voters has all that any has, and more: it counts.
//      Leadership goes to who has it. That leader has the others rebuilt from
//      its own state alone, fewer than half of the voters at once; soon it has
//      a majority, and rule 1 does the rest.
//   3. Each lacks something, and most voters are alike and have as many keys as
//      any: they count. Disks were put back, and histories have parted.
//   4. Anything else: nobody is rebuilt. It is reported and left to people.
// By rule 2 a replica that kept deleted keys brings them back. They can be
// deleted again; keys that are thrown away with their last copy are gone.
//
// A change of leaders ends an audit without a result; the new leader saw the
// entry too and begins the next one in its time.
//
// Values and small state machines without threads. Time: ticks of the caller.
#ifndef KV739_SERVER_AUDIT_H_
#define KV739_SERVER_AUDIT_H_

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "kv/apply/state_machine.h"
#include "raft/configuration.h"
#include "raft/types.h"

namespace kv739::server {

// ---- what replicas and leaders say ----

inline constexpr size_t kMaxAuditText = 256;  // longer ones are cut

// Of the sender's state behind the audit entry at `at`.
struct AuditReport {
  raft::GroupId group;
  raft::LogPosition at;
  uint64_t hash = 0;
  uint64_t keys = 0;
  // kv::kCountedShares counts, if there is a hash.
  std::vector<uint64_t> shares;
  // Not OK: there is no hash. DATA_LOSS: the state cannot be read; everything
  // else says nothing about the state.
  absl::StatusCode code = absl::StatusCode::kOk;
  std::string error;
  bool operator==(const AuditReport&) const = default;
};

AuditReport MakeAuditReport(
    raft::GroupId group, raft::LogPosition at,
    const absl::StatusOr<kv::StateMachine::StateHash>& hash);

// To the replica that differs.
struct AuditVerdict {
  raft::GroupId group;
  raft::LogPosition at;
  std::string finding;  // for people
  uint64_t keys = 0;    // that the right state had
  // Only the sender's state is known to be right.
  bool from_sender = false;
  bool operator==(const AuditVerdict&) const = default;
};

// Whoever gets it is to begin an audit as soon as it leads.
struct AuditCall {
  raft::GroupId group;
  raft::LogPosition at;
  bool operator==(const AuditCall&) const = default;
};

// A follower tells its leader how far its state is. A leader that never had
// that entry, though it is of its own term, says it back: two histories have
// used the same term, after disks were put back to older copies.
struct AuditPosition {
  raft::GroupId group;
  raft::LogPosition at;
  bool operator==(const AuditPosition&) const = default;
};

using AuditMessage =
    std::variant<AuditReport, AuditVerdict, AuditCall, AuditPosition>;

// Begins with a version byte. Decode is INVALID_ARGUMENT for anything that
// Encode does not make.
std::string EncodeAuditMessage(const AuditMessage& message);
absl::StatusOr<AuditMessage> DecodeAuditMessage(absl::string_view bytes);

// ---- leader ----

struct AuditOptions {
  uint64_t interval_ticks = 0;  // 0: only when asked
  // Who has not reported by then is not waited for. The time that the leader
  // hashes its own state does not count.
  uint64_t collect_ticks = 3000;
  // Once most have reported, the rest get three times as long again and this:
  // a replica may have gone, or have got a snapshot from behind the audit.
  uint64_t linger_ticks = 250;
  // So much of a state is hashed before other work in the background is done.
  uint64_t step_bytes = 4 << 20;
};

struct AuditedReplica {
  enum class Finding : uint8_t {
    kEqual,       // to the state that counts
    kDiffers,     // from it
    kUnreadable,  // DATA_LOSS
    kUnclear,     // it has a hash, but none counts
    kNotTold,     // no report, or one without a result
  };
  raft::NodeId node;
  bool voter = false;
  Finding finding = Finding::kNotTold;
  uint64_t hash = 0;
  uint64_t keys = 0;
  std::vector<uint64_t> shares;
  std::string error;  // of a report without a hash
  bool operator==(const AuditedReplica&) const = default;
};

// What a leader does about a result.
struct AuditSteps {
  std::vector<raft::NodeId> rebuild;
  bool from_me_alone = false;  // by what this leader has, as long as it leads
  raft::NodeId successor;      // is to lead, and to begin an audit
  bool again = false;          // there is more to do
  bool operator==(const AuditSteps&) const = default;
};

struct AuditResult {
  raft::GroupId group;
  raft::LogPosition at;
  // The state that counts, by rule 1 or 2 (at most one of them); `hash` and
  // `keys` are its own. Rule 1 takes more than half of the voters that
  // reported, and not one alone in a group of several.
  bool majority = false;
  bool richest = false;
  uint64_t hash = 0;
  uint64_t keys = 0;
  bool differ = false;                   // not all hashes are equal
  std::vector<AuditedReplica> replicas;  // by node

  // Replicas that have to be rebuilt, sooner or later.
  std::vector<raft::NodeId> Convicted() const;
  AuditSteps Steps(raft::NodeId leader) const;
  // Nothing is wrong as far as is known.
  bool Clean() const;
  // This replica's state is known to be wrong.
  bool IsWrong(raft::NodeId node) const;
  // For people, what is wrong with one replica; "" when it is equal.
  std::string Finding(const AuditedReplica& replica) const;
  // One line for the log.
  std::string Describe() const;
};

// The audits of one group, on each of its replicas: any may come to lead.
class AuditLeader {
 public:
  // The audits of different groups are spread over the interval.
  AuditLeader(const AuditOptions& options, raft::GroupId group, uint64_t now);

  // ---- every replica ----
  // An audit entry was applied: the interval begins anew.
  void Applied(uint64_t now);
  // This replica has hashed its state. One that took long is read less often.
  void Hashed(uint64_t now);
  // This replica does not lead, or no longer in the term in which it began.
  // Whoever waits for an audit is to be told.
  void StepDown();

  // ---- the leader ----
  // Somebody wants one now. One that is under way is not what they want, for
  // their writes may be behind it: another one follows it.
  void Ask() { asked_ = true; }
  // There is more to do than one could: another one in a while, a longer one
  // where audits take long.
  void AskLater(uint64_t now);
  // Whoever asked waits until then: the audit that is to begin, and one under
  // way before it, end with what has been reported.
  void Hurry(uint64_t now, uint64_t until);
  // Time to propose an audit entry. True until Begin(), so a proposal that was
  // refused comes again.
  bool Due(uint64_t now) const;
  // The entry was proposed. Known from now on are its members as of now.
  void Begin(raft::LogPosition at, const raft::Configuration& members,
             uint64_t now);
  // False, and nothing happens, for a report that is late, repeated, of another
  // position or of a node that is no member. One may come without shares and
  // then with them.
  bool Report(raft::NodeId from, const AuditReport& report);
  // Is not waited for, whether it reports or not.
  void Waive(raft::NodeId node, bool for_good = true);
  // Takes that back unless it was for good: in an audit of minutes anybody may
  // be silent for a moment.
  void Await(raft::NodeId node);
  // The result, once, when all have reported or the time is up.
  std::optional<AuditResult> Poll(uint64_t now);
  bool open() const { return open_.has_value(); }
  // The last result of this replica's time as leader.
  const std::optional<AuditResult>& last() const { return last_; }

 private:
  struct Open {
    AuditResult result;
    uint64_t begun = 0;
    uint64_t deadline = 0;
    uint64_t collect_by = 0;
    size_t missing = 0;
    std::map<raft::NodeId, bool> waived;  // whether for good
    uint64_t linger_until = UINT64_MAX;   // once most have reported
  };
  static void Judge(AuditResult* result);

  const AuditOptions options_;
  const raft::GroupId group_;
  uint64_t next_ = 0;
  std::optional<uint64_t> hashing_since_;
  uint64_t later_ = 0;  // when another one was asked for; 0: none
  uint64_t took_ = 0;   // the last one
  bool asked_ = false;
  uint64_t until_ = UINT64_MAX;  // when the next one has to end
  std::optional<Open> open_;
  std::optional<AuditResult> last_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_AUDIT_H_

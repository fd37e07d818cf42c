// Sessions of one group: which writes were done, and what was answered.
//
// All of it is replicated state: it depends on the commands applied and on
// nothing else, neither on how they were batched nor on when. In memory are
// all sessions with their answers, except large old values, which are read
// from the engine when a repetition asks for them.
//
// Records are written once per batch for what the batch has touched:
// a session's record holds its newest block of answers (a block: those whose
// sequence / kBlockSequences is the same), older blocks have records of their
// own. So a client with one write in flight costs one record per batch, and
// one with thousands does not have them all written again for every batch.
// The records are a function of the state alone: equal states, equal bytes.
//
// A session serves only its owner: the caller that opened it, or the first
// authenticated caller that writes in a session without one. A retry must name
// the first attempt's key and kind. An owner that holds more than half of a
// limit loses its own sessions first, so that it cannot evict those of the
// others.
//
// Changes since Begin() are kept or undone together. Not thread-safe.
#ifndef KV739_KV_APPLY_SESSION_TABLE_H_
#define KV739_KV_APPLY_SESSION_TABLE_H_

#include <cstdint>
#include <deque>
#include <list>
#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/container/inlined_vector.h"
#include "absl/status/status.h"
#include "kv/base/types.h"
#include "kv/format/command.h"
#include "kv/format/records.h"
#include "kv/request/transaction.h"
#include "kv/store/engine.h"
#include "raft/types.h"

namespace kv739::kv {

// Rules that all replicas share: changing one changes what a log means.
struct SessionLimits {
  uint32_t sessions;
  uint64_t bytes;              // of all sessions, in memory
  uint64_t bytes_per_session;  // no new write above it; bytes must be more
  uint32_t window;             // sequences from the floor on
};
inline constexpr uint64_t kBlockSequences = 16;
// What a session and an answer count for, beside the bytes of old values.
inline constexpr uint64_t kSessionCost = 256;
inline constexpr uint64_t kAnswerCost = 96;

// Sessions that a state from elsewhere may have opened; of the ids that are
// left nobody can use up all.
inline constexpr uint64_t kMaxSessionsOpened = uint64_t{1} << 39;
// The highest Command::sessions_from that counts.
inline constexpr uint64_t kMaxSessionsFrom = kMaxSessionsOpened / 4 * 3;
// Whether the group may have given this id, as one of the first `opened`.
bool IsSessionOf(raft::GroupId group, SessionId id, uint64_t opened);

// The records of a session, see kv/format/records.h. False for bytes that are
// none.
struct SessionHeader {
  Sequence floor = 0;
  raft::Index last_active;
  SessionOwner owner = 0;
};
bool DecodeSessionRecord(absl::string_view record, SessionHeader* header,
                         std::vector<Answer>* newest);
bool DecodeBlockRecord(absl::string_view record, std::vector<Answer>* answers);

class SessionTable {
 public:
  SessionTable(raft::GroupId group, const SessionLimits& limits)
      : group_(group), limits_(limits) {}
  SessionTable(const SessionTable&) = delete;
  SessionTable& operator=(const SessionTable&) = delete;

  // Reads all sessions of the group. DATA_LOSS for a record that is none.
  absl::Status Restore(const View& view, uint64_t opened);

  // Starts a batch; ends with Commit() or Rollback().
  void Begin();
  // Adds the records of what the batch has changed.
  void WriteTo(Batch* batch) const;
  void Commit();
  void Rollback();

  struct Admission {
    // kOk: do the write and Remember() it, or answer `duplicate`.
    ApplyCode code = ApplyCode::kOk;
    // The first answer, when this is a repetition. Valid until the next call.
    const Answer* duplicate = nullptr;
  };
  // Says whether the command's write is to be done. The session counts as
  // active at `index` and gets the command's floor whatever the answer is,
  // unless it is unknown or another caller's, or the sequence is reused.
  Admission Admit(const Command& command, raft::Index index);
  // The answer of the write that was admitted last.
  void Remember(Answer answer);
  // Whether Admit() would let the receipt's batch take effect.
  bool Accepts(const Receipt& receipt) const;
  // After Accepts(). Answers that were stored since then may have filled the
  // session, which takes this one too.
  void Record(const Receipt& receipt, raft::Index index);

  // `owner`, `from`: see Command::caller and Command::sessions_from.
  SessionId Open(raft::Index index, SessionOwner owner = 0, uint64_t from = 0);
  bool Close(SessionId session);
  // The idlest sessions that hold half of the large answers, or `bytes` if that
  // is more. None if all large answers together are less than `bytes`.
  std::vector<SessionId> Idlest(uint64_t bytes) const;

  // Over the limit of bytes, drop old answers rather than whole sessions.
  void set_drops_answers(bool drops) { drops_answers_ = drops; }

  uint64_t size() const { return by_id_.size(); }
  uint64_t bytes() const { return bytes_; }
  uint64_t opened() const { return opened_; }

 private:
  struct Session {
    SessionId id = 0;
    SessionOwner owner = 0;
    Sequence floor = 1;
    raft::Index last_active;
    std::deque<Answer> answers;  // sorted by sequence, none below floor
    uint64_t bytes = kSessionCost;

    // Since Begin().
    bool changed = false;
    bool removed = false;
    absl::InlinedVector<uint64_t, 2> blocks;  // whose records may change
    std::vector<Sequence> new_large;          // large old values to write
    std::vector<Sequence> dropped_large;      // and to delete
  };
  using List = std::list<Session>;

  // One step back.
  struct Undo {
    enum class Kind { kTouch, kRemember, kOpen, kRemove, kClaim } kind;
    List::iterator session;
    List::iterator next;  // kTouch, kRemove: what it stood before
    raft::Index last_active;
    Sequence floor = 0;
    uint64_t bytes = 0;           // of the session
    std::vector<Answer> dropped;  // by the new floor
    Sequence sequence = 0;        // kRemember
  };

  // What the sessions of one owner hold of the limits.
  struct Share {
    int64_t sessions = 0;
    int64_t bytes = 0;
  };

  void Charge(SessionOwner owner, int64_t sessions, int64_t bytes);
  void CountShares();
  void Claim(List::iterator session, SessionOwner owner);
  List::iterator NextToEvict(uint64_t least_bytes);
  void DropOldestAnswers(List::iterator session);
  void Touch(List::iterator session, raft::Index index, Sequence floor);
  void RaiseFloor(Session* session, Sequence floor, Undo* undo);
  void MarkChanged(List::iterator session);
  void MarkBlock(Session* session, uint64_t block);
  void Remove(List::iterator session);
  void EvictOverLimits();
  void UndoStep(Undo* undo);
  void EndBatch();
  absl::Status RestoreRecord(absl::string_view key, absl::string_view value);
  absl::Status CheckRestored() const;

  void WriteSession(const Session& session, Batch* batch) const;
  void WriteBlock(const Session& session, uint64_t block, Batch* batch) const;
  void DeleteSession(const Session& session, Batch* batch) const;

  const raft::GroupId group_;
  const SessionLimits limits_;
  List sessions_;  // the one idle for the longest first
  absl::flat_hash_map<SessionId, List::iterator> by_id_;
  absl::flat_hash_map<SessionOwner, Share> shares_;
  uint64_t bytes_ = 0;
  uint64_t opened_ = 0;
  bool drops_answers_ = false;

  // The batch under way.
  std::vector<Undo> journal_;
  std::vector<List::iterator> changed_;
  List removed_;
  uint64_t bytes_before_ = 0;
  uint64_t opened_before_ = 0;
  List::iterator admitted_;
};

}  // namespace kv739::kv

#endif  // KV739_KV_APPLY_SESSION_TABLE_H_

// The replicated state of one group: its keys and values, its client
// sessions, its applied index, in one Engine under keys group | slot | key.
//
// Exactly once: a session remembers the answers of its writes from its floor
// on; a repeated (session, sequence) gets the first answer again. Sessions
// are bounded by kMaxSessions and kMaxSessionBytes a group; the one that has
// been idle for the longest (by applied index) is forgotten first, by the
// same rule on all replicas. A write of a forgotten session is refused, never
// applied.
//
// Versions: version = max(stamp of the leader, last version + 1), so they
// rise strictly with the log whatever the clocks do.
//
// Slots: a write to a slot that the group does not serve changes nothing
// (kNotOwned), and a read says so. See kv/slots/slots.h.
//
// Threads: Apply by one thread at a time, and applied(), configuration(),
// last_version() and session_count() by that one; StateReader and Hash() by any
// thread beside it.
#ifndef KV739_KV_APPLY_STATE_MACHINE_H_
#define KV739_KV_APPLY_STATE_MACHINE_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "kv/apply/key_writer.h"
#include "kv/cluster/cluster_map.h"
#include "kv/format/command.h"
#include "kv/read/scan.h"
#include "kv/read/state_reader.h"
#include "kv/slots/slots.h"
#include "kv/store/engine.h"
#include "kv/transaction/open_transactions.h"
#include "kv/transaction/part_read.h"
#include "raft/configuration.h"
#include "raft/types.h"

namespace kv739::kv {

inline constexpr uint32_t kMaxSessions = 8192;          // of one group
inline constexpr uint64_t kMaxSessionBytes = 64 << 20;  // their answers
inline constexpr uint32_t kSessionWindow = 8192;  // sequences above the floor
// What one session may hold before its new writes are refused with
// kSessionWindow until its floor rises.
inline constexpr uint64_t kMaxBytesOfSession = 16 << 20;
// Equal shares of the slots whose keys a state's hash counts one by one.
inline constexpr size_t kCountedShares = 64;

// A new group begins as if entry 1 had been applied and compacted away: whoever
// joins it later has less and needs a snapshot, and so the configuration too.
inline constexpr raft::LogPosition kFirstPosition{raft::Term(1),
                                                  raft::Index(1)};

class StateMachine : public StateReader {
 public:
  // Makes the state of a new group with this initial configuration, applied up
  // to kFirstPosition. Durable after Engine::Flush(). ALREADY_EXISTS when it is
  // there, INVALID_ARGUMENT for an id of 2^24 or more or an invalid
  // configuration. `slots`: the table that the group begins with; null: none,
  // and keys are found by SlotFunction::kHash.
  static absl::Status Create(Engine* engine, raft::GroupId group,
                             const raft::Configuration& configuration,
                             const SlotTable* slots = nullptr);
  // The groups that the engine holds.
  static absl::StatusOr<std::vector<raft::GroupId>> List(const Engine& engine);
  // NOT_FOUND when the group was never created. `engine` must outlive it.
  static absl::StatusOr<std::unique_ptr<StateMachine>> Open(
      Engine* engine, raft::GroupId group);
  // The same for a group that the engine does not hold: applied() is {0, 0}
  // and nothing can be applied until a snapshot was put in and Reload() called.
  // The engine is not touched.
  static std::unique_ptr<StateMachine> Vacant(Engine* engine,
                                              raft::GroupId group);
  // Removes all that the engine holds of the group; durable on return. Nobody
  // uses the group meanwhile. `dir` as of Engine::NewIngestion.
  static absl::Status Remove(Engine* engine, raft::GroupId group,
                             const std::string& dir);
  virtual ~StateMachine() = default;

  // Takes up what the engine holds now, after a snapshot was put in the place
  // of the old state. By the thread that applies. After an error all is as it
  // was.
  virtual absl::Status Reload() = 0;
  // A snapshot is about to be put in the place of the state, beside reads: up
  // to Reload(), or the next Apply() where nothing came of it, Get() asks the
  // engine which slots are served. By the thread that applies.
  void ExpectReload() {
    ++reloads_;
    served_.Unsettle();
  }

  // Applies entries that follow applied(), all in one batch together with the
  // applied index, and adds one result per entry to `results` (no-ops and
  // configurations get an empty one; null: nobody asks). RESOURCE_EXHAUSTED,
  // with nothing done, when the engine cannot take more now. An entry that does
  // not decode is a broken invariant and ends the process; so is a change of
  // slots (Op::kSlots) that does not come alone.
  absl::Status Apply(absl::Span<const raft::Entry> entries,
                     std::vector<ApplyResult>* results) {
    return ApplyWithin(SIZE_MAX, entries, results).status();
  }
  // The same, but the batch ends with the entry by which it has read more than
  // `max_read_bytes` of values; applied() tells which. Returns the bytes read.
  virtual absl::StatusOr<size_t> ApplyWithin(
      size_t max_read_bytes, absl::Span<const raft::Entry> entries,
      std::vector<ApplyResult>* results) = 0;

  // From now on, a batch fails instead of reading keys from the disk one by
  // one. The caller takes these keys, fetches them, and tries again.
  virtual void DeferColdKeys() = 0;
  virtual ColdKeys TakeColdKeys() = 0;
  // Whether later batches wait until the disk has room for them.
  void set_needs_room(bool needs) { needs_room_ = needs; }
  uint64_t written_bytes() const { return written_bytes_; }  // of all batches
  // Makes every batch check MostBytes(). Debug builds start with it on.
  static bool checks_most_bytes;

  virtual raft::LogPosition applied() const = 0;
  virtual const raft::Configuration& configuration() const = 0;
  virtual Version last_version() const = 0;
  // The highest RaiseFloor::map_epoch; 0: none.
  virtual uint64_t map_floor() const = 0;
  // The store at applied(). By the thread that applies.
  virtual std::unique_ptr<View> NewView() const = 0;
  virtual uint64_t session_count() const = 0;
  virtual uint64_t session_bytes() const = 0;
  // See SessionTable::Idlest().
  virtual std::vector<SessionId> IdlestSessions(uint64_t bytes) const = 0;
  virtual uint64_t level() const = 0;  // see RaiseGroupLevel
  // 0: the group has never opened one. By the thread that applies.
  virtual uint64_t last_session_number() const = 0;
  // The cluster map as the directory has it at applied(); null when there is
  // none, as in every group but 0 and in group 0 before its first change. By
  // the thread that applies. Another pointer means another map.
  virtual std::shared_ptr<const ClusterMap> directory() const = 0;

  // The group's slots at applied(); null when it has no table, and serves what
  // it is asked for. By the thread that applies. Another pointer means another
  // table.
  virtual std::shared_ptr<const SlotTable> slots() const = 0;

  // The state at applied(); by the thread that applies.
  virtual const ClockState& clock() const = 0;
  virtual const OpenTransactions& transactions() const = 0;
  virtual const FeedWriter& feed() const = 0;
  virtual uint64_t expired_keys() const = 0;  // since the process started
  virtual absl::StatusOr<PartRead> Read(const Transaction& part,
                                        const ReadTime& time) const = 0;
  // What was applied since the last call. See FeedWriter::KeepEvents().
  virtual NewExpiries TakeNewExpiries() = 0;
  virtual void NoteCollectionsIn(
      std::shared_ptr<CollectionChanges> changes) = 0;
  virtual void KeepEvents(bool keep) = 0;
  virtual std::vector<StoredEvent> TakeEvents() = 0;

  // The state of the key index; by the thread that applies.
  virtual const IndexState& index() const = 0;
  virtual UsageTracker& usage() = 0;

  // XXH3 of everything replicated (data, sessions, versions) in key order,
  // with the index it is for: equal on replicas at equal indexes.
  struct StateHash {
    raft::Index index;
    uint64_t hash = 0;
    uint64_t keys = 0;
    uint64_t records = 0;  // with those of sessions and of the group itself
    // Of the keys, those in each of kCountedShares: where two states differ, it
    // tells whether one has all that the other has.
    std::vector<uint64_t> shares;
  };
  virtual absl::StatusOr<StateHash> Hash() const = 0;
  // The same of the state as it is now, in two steps: this one is quick, by the
  // thread that applies; Run() reads everything, on any thread, and only needs
  // the engine to live. A view is held until the job is gone.
  class HashJob {
   public:
    virtual ~HashJob() = default;
    // Reads about so much of what Run() would. True when more is left.
    virtual bool Step(uint64_t bytes) = 0;
    virtual absl::StatusOr<StateHash> Run() = 0;
  };
  virtual std::unique_ptr<HashJob> BeginHash() const = 0;

 protected:
  using StateReader::StateReader;

  bool needs_room_ = false;
  uint64_t written_bytes_ = 0;
};

// Of the group as the view has it, which must live longer.
std::unique_ptr<StateMachine::HashJob> BeginHashOf(const View& view,
                                                   raft::GroupId group);
// The job owns the view.
std::unique_ptr<StateMachine::HashJob> BeginHashOf(std::unique_ptr<View> view,
                                                   raft::GroupId group);

}  // namespace kv739::kv

#endif  // KV739_KV_APPLY_STATE_MACHINE_H_

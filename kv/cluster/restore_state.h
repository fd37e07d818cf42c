// What the cluster map says about restores: which keys are closed to clients,
// and how far the restore has come (docs/internals/backup.md).
#ifndef KV739_KV_CLUSTER_RESTORE_STATE_H_
#define KV739_KV_CLUSTER_RESTORE_STATE_H_

#include <cstdint>
#include <optional>
#include <string>
#include <tuple>
#include <vector>

#include "absl/status/status.h"
#include "kv/base/types.h"
#include "kv/cluster/namespaces.h"

namespace kv739::kv {

inline constexpr size_t kMaxRestoreSourceBytes = 1024;
// The Standby::delay that makes the next step write all keys.
inline constexpr char kKeysMismatch[] = "checksum mismatch";

// A restore that has begun. Only requests that name its id reach its keys.
struct Restore {
  uint64_t id = 0;  // rises with every restore
  std::string prefix;
  std::vector<Slot> slots;  // sorted; empty: all
  std::string source;       // for people: the backup's URL
  uint64_t point = 0;       // the number of the restore point
  uint64_t arguments = 0;   // a hash; only the same command may resume it
  bool replaces = false;    // the keys that were there are to be deleted
  // The restore's writes have higher versions, and all earlier writes have not.
  // 0: it has written nothing yet.
  Version floor = 0;
  uint32_t next_slot = 0;  // of the backup; the earlier ones are written

  bool operator==(const Restore&) const = default;
  static auto Fields(auto& self) {
    return std::tie(self.id, self.prefix, self.slots, self.source, self.point,
                    self.arguments, self.replaces, self.floor, self.next_slot);
  }
};

// A cluster that follows a backup, or has changed its role.
struct Standby {
  uint64_t term = 0;   // rises when changes in flight must no longer apply
  std::string target;  // the manifest of the last step, until the cluster opens
  // The last point that was written completely; empty and 0: none.
  std::string reached;
  uint64_t number = 0;
  uint64_t unix_ms = 0;
  uint64_t verified_unix_ms = 0;  // the date of the last point that matched
  std::string delay;              // why it is late (kv/request/backup_status.h)
  bool promoted = false;  // set when a promotion begins, and kept afterwards
  bool demoted = false;   // all keys are closed, but complete
  // The generation of the cluster whose backup it follows or has followed; 0
  // below feature level 15. Only the map stores it, apart from Fields().
  uint64_t primary = 0;

  bool follows() const { return !target.empty(); }
  bool complete() const { return follows() && target == reached; }
  // The generation whose clients it serves now, or 0.
  uint64_t PromotedFrom() const {
    return promoted && !follows() && !demoted ? primary : 0;
  }
  void ClearReached() {
    reached.clear();
    number = unix_ms = 0;
  }
  bool operator==(const Standby&) const = default;
  static auto Fields(auto& self) {
    return std::tie(self.term, self.target, self.reached, self.number,
                    self.unix_ms, self.verified_unix_ms, self.delay,
                    self.promoted, self.demoted);
  }
};

struct RestoreState {
  uint64_t begun = 0;  // the id of the newest restore
  std::optional<Restore> running;
  // `kv739d --await-restore`: all keys are closed until a restore finishes.
  bool awaited = false;
  // Their data was lost with a group. Closed until they are restored or opened;
  // sorted.
  std::vector<Slot> lost_slots;
  Standby standby = {};  // encoded apart, because Fields() is released

  bool ClosesKeys() const { return running || awaited || !lost_slots.empty(); }
  bool RejectsClients() const { return ClosesKeys() || standby.demoted; }
  bool operator==(const RestoreState&) const = default;
  static auto Fields(auto& self) {
    return std::tie(self.begun, self.running, self.awaited, self.lost_slots);
  }
};

// A change of the cluster metadata. Each step may be repeated, and a late copy
// of one does nothing.
struct ChangeRestore {
  enum class Step : uint8_t {
    kBegin,  // `restore.id` is the next one
    // Takes `floor` and `next_slot`, unless the floor is lower than before.
    kProgress,
    kFinish,   // also ends `awaited`, and opens the lost slots that it covers
    kAbandon,  // with id 0: ends `awaited`
    kLast = kAbandon,
  };
  Step step = Step::kBegin;
  Restore restore;

  static auto Fields(auto& self) { return std::tie(self.step, self.restore); }
};

// Also a change of the cluster metadata that may be repeated.
struct ChangeStandby {
  enum class Step : uint8_t {
    kDescribe,  // changes nothing
    kBegin,  // `restore` replaces the last one; with `all`, it writes all keys
    kProgress,
    kReach,    // the target is written, and has `unix_ms` and `namespaces`
    kReport,   // `delay`; the keys matched at `unix_ms`, unless that is 0
    kPromote,  // from now on, only a change with `promotes` begins a step
    kOpen,     // with `all`, even if the last step is unfinished
    kDemote,
    kUndoDemotion,
    kLast = kUndoDemotion,
  };
  Step step = Step::kDescribe;
  uint64_t term = 0;  // as the program has seen it
  Restore restore = {};
  std::string target = {};
  bool all = false;
  bool promotes = false;
  uint64_t unix_ms = 0;
  std::vector<NamespaceSettings> namespaces = {};
  std::string delay = {};

  // kBegin names Standby::primary in `delay`.
  ChangeStandby WithPrimary(uint64_t generation) const;
  uint64_t primary() const;

  static auto Fields(auto& self) {
    return std::tie(self.step, self.term, self.restore, self.target, self.all,
                    self.promotes, self.unix_ms, self.namespaces, self.delay);
  }
};

// After an error, both outputs must be discarded.
absl::Status ApplyStandbyChange(const ChangeStandby& change,
                                RestoreState* state, Namespaces* namespaces);
absl::Status CheckRestoreState(const RestoreState& state);
// FAILED_PRECONDITION if another restore runs, or this one no longer does.
absl::Status ApplyRestoreChange(const ChangeRestore& change,
                                RestoreState* state);

}  // namespace kv739::kv

#endif  // KV739_KV_CLUSTER_RESTORE_STATE_H_

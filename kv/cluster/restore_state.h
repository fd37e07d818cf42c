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

namespace kv739::kv {

inline constexpr size_t kMaxRestoreSourceBytes = 1024;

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

struct RestoreState {
  uint64_t begun = 0;  // the id of the newest restore
  std::optional<Restore> running;
  // `kv739d --await-restore`: all keys are closed until a restore finishes.
  bool awaited = false;
  // Their data was lost with a group. Closed until they are restored or opened;
  // sorted.
  std::vector<Slot> lost_slots;

  bool ClosesKeys() const { return running || awaited || !lost_slots.empty(); }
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

absl::Status CheckRestoreState(const RestoreState& state);
// FAILED_PRECONDITION if another restore runs, or this one no longer does.
absl::Status ApplyRestoreChange(const ChangeRestore& change,
                                RestoreState* state);

}  // namespace kv739::kv

#endif  // KV739_KV_CLUSTER_RESTORE_STATE_H_

// What must hold while slots move between groups. Looks at the tables of slots
// that replicas have applied; the newest one of each group is what its log has
// decided.
//
//   P11 a slot is served by one group at most, and a group gives it up only to
//       a move
//   P12 the group that takes slots over has what the other had behind its
//       fence, and goes on above its versions
//   P13 of take-over and Abandon one counts: the other group serves the slots
//       again, and the map leaves them there, only when they were not taken
//   P14 nothing begins to move while a server does not know how
// When faults end, every slot is served soon (Unserved), and no group keeps
// anything of slots that are not its own (Rest).
#ifndef KV739_TESTS_SIMULATION_CHECKS_SIM_SLOTS_H_
#define KV739_TESTS_SIMULATION_CHECKS_SIM_SLOTS_H_

#include <bitset>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "kv/apply/state_machine.h"
#include "kv/cluster/cluster_map.h"
#include "kv/slots/slots.h"
#include "kv/store/engine.h"
#include "raft/types.h"
#include "server/wal/wal.h"

namespace kv739::world {

class SimServer;

// What a group's log does with a move.
enum class MoveStep : uint8_t {
  kExport,   // the one that has the slots begins to note changes
  kImport,   // the one that gets them is ready for pages
  kCopied,   // has all keys; changes follow
  kFence,    // the first one serves them no more
  kTaken,    // the other one does
  kAborted,  // or never will
  kEnded,    // the first one has forgotten the move
};

class SlotChecks {
 public:
  struct Parts {
    std::function<void(std::string)> fail;
    // A group has come so far, for the first time.
    std::function<void(raft::GroupId group, MoveStep step, uint64_t move)> step;
  };
  explicit SlotChecks(Parts parts) : parts_(std::move(parts)) {}

  void OnWrite(const wal::GroupWrite& write);
  // A replica has applied more than before.
  void OnApplied(raft::GroupId group, const kv::StateMachine& machine,
                 const kv::Engine& engine);
  // `outdated`: a server that does not know the map's feature level, or none.
  void OnMap(const kv::ClusterMap& map, const SimServer* outdated,
             bool moves_observed);

  // The group will never commit again, so it takes no slots over.
  void OnGroupLost(raft::GroupId group) { groups_[group].lost = true; }

  // Whether any log of the group has ever had a cutover, committed or not.
  bool MayHaveTakenOver(raft::GroupId group) const;
  // Whether the source has ever fenced the slots of the move.
  bool IsFenced(uint64_t move) const;
  // A slot that nobody serves; none: there is no such slot.
  std::optional<kv::Slot> Unserved(const kv::ClusterMap& map) const;
  // Why a group is not at rest yet; empty: it is.
  std::string Busy(const kv::ClusterMap& map, raft::GroupId group) const;
  // What a server holds of the group and should not; empty: nothing.
  static std::string Leftovers(const kv::ClusterMap& map, raft::GroupId group,
                               const kv::Engine& engine);

  uint64_t taken() const { return taken_; }
  uint64_t given_up() const { return given_up_; }
  uint64_t compared() const { return compared_; }

 private:
  using SlotSet = std::bitset<kv::kSlotCount>;
  struct Group {
    raft::Index at;
    std::shared_ptr<const kv::SlotTable> table;  // null: it has none
    // Others that are equal, of other replicas.
    std::vector<std::shared_ptr<const kv::SlotTable>> equal;
    SlotSet served;
    bool lost = false;
    bool Has(const std::shared_ptr<const kv::SlotTable>& other);
    // Entries about slots that decide, as they are in the logs: the newest
    // write of an index counts, and is told by its term.
    struct Entry {
      raft::Term term;
      uint64_t move = 0;
      bool fence = false;  // or the take-over
    };
    std::multimap<raft::Index, Entry> entries;
  };
  // What the slots of a move hold.
  struct Content {
    uint64_t hash = 0;
    uint64_t keys = 0;
    kv::Version newest = 0;
    bool operator==(const Content&) const = default;
  };
  struct Move {
    std::vector<kv::Slot> slots;
    std::optional<Content> fenced;
    kv::Version last_version = 0;  // of the group that had them, at its fence
    std::optional<bool> taken;     // none: not decided
    bool compared = false;
  };

  const Group::Entry* EntryAt(const Group& group, raft::LogPosition at) const;
  static bool IsFirstFence(const Group& group, raft::Index index,
                           uint64_t move);
  void Follow(raft::GroupId id, Group* group,
              const std::shared_ptr<const kv::SlotTable>& now,
              const kv::Engine& engine);
  void FollowExports(raft::GroupId id, const kv::SlotTable& before,
                     const kv::SlotTable& now, const kv::Engine& engine);
  void FollowImports(raft::GroupId id, const kv::SlotTable& before,
                     const kv::SlotTable& now);
  void CompareTaken(raft::GroupId id, const Group::Entry& entry,
                    const kv::StateMachine& machine, const kv::Engine& engine);
  Content ContentOf(raft::GroupId group, const std::vector<kv::Slot>& slots,
                    const kv::Engine& engine) const;

  const Parts parts_;
  std::map<raft::GroupId, Group> groups_;
  std::map<uint64_t, Move> moves_;
  std::map<uint64_t, kv::SlotMove> in_maps_;  // that a map has ever had
  uint64_t epoch_ = 0;
  uint64_t taken_ = 0;
  uint64_t given_up_ = 0;
  uint64_t compared_ = 0;
};

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_CHECKS_SIM_SLOTS_H_

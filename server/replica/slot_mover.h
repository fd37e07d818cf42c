// What the leaders of two groups do next so that slots get from one to the
// other (docs/internals/migration.md, "Moving slots"; the entries are in
// kv/slots.h).
//
// The map says which moves are open, the group's slot table what has been done.
// The next step follows from these two; what a mover remembers (whom it has
// asked, what came, since when it waits) may be lost at any time, and is with
// every change of leaders.
//
//   the map and the table show               | the leader
//   -----------------------------------------+----------------------------------
//   no table, feature level 1                | proposes one: the map's slots
//   a move from here, the next one of `to`   | BeginExport
//   `to` is ready                            | Fence, then gives the last page
//   an export whose move the map has no more | EndExport
//   a move to here, the next one             | BeginImport, then asks for pages
//                                            | and proposes them
//   all came, and members of `from` agree on | the last page, which decides
//   what they had                            |
//   a cancelled move to here                 | Abandon, begun or not
//   a last page that nobody confirms         | Abandon
//   a move that cannot go on                 | aborts it, see move_aborts.h
//   a move that has ended here, and was to   | tells the directory, until the
//   here or was aborted                      | map shows it
//
// A move that is cancelled before it has begun is given up all the same: then
// the log has the decision, and a leader with an older map cannot begin it.
//
// One belongs to one replica. It decides and does nothing itself.
// Threads: one caller at a time. Time: ticks of the core.
#ifndef KV739_SERVER_REPLICA_SLOT_MOVER_H_
#define KV739_SERVER_REPLICA_SLOT_MOVER_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "kv/cluster/cluster_map.h"
#include "kv/directory.h"
#include "kv/slots.h"
#include "raft/types.h"
#include "server/replica/move_aborts.h"
#include "server/replica/slot_message.h"

namespace kv739::server {

struct MoverOptions {
  static constexpr uint64_t kSlowest = 16;

  // Of keys and values that come to a group; 0: no limit. Down to one part in
  // kSlowest of it while the processors are busy. Changes are taken as they
  // come: were they slower than the writes, no move would end.
  uint64_t bytes_per_second = 32 << 20;
  uint64_t page_bytes = 256 << 10;
  uint64_t tick_ms = 20;
  // Who has not answered by then is not waited for.
  uint64_t answer_ticks = 25;
  // After an answer without a page.
  uint64_t retry_ticks = 2;
  // What was refused, or was said to the directory, comes again.
  uint64_t repeat_ticks = 25;
  // Between two counts of a member of the source.
  uint64_t count_ticks = 5;
  // That the last page waits for two members who have counted the same. Nobody
  // has the slots meanwhile.
  uint64_t confirm_ticks = 250;
};

// A move to here, as its leader sees it.
struct MoveProgress {
  uint64_t id = 0;
  uint64_t keys = 0;        // that are there
  uint64_t bytes = 0;       // about, if another node has led before
  uint64_t left_bytes = 0;  // about, until `changes`
  bool changes = false;     // all keys are there
  bool given_up = false;    // it has ended: the copy was not equal
  uint64_t stalled_ms = 0;  // without data, the rate limit aside
  std::string problem;      // for people; empty: none
};

class SlotMover {
 public:
  struct View {
    const kv::ClusterMap& map;   // the newest
    const kv::SlotTable* table;  // as applied; null: none
    uint64_t now = 0;            // ticks; never falls
    bool full = false;           // the disk: nothing is to come here now
    bool busy = false;           // the processors: clients need them
    AbsentPartners absent = {};
  };
  struct Question {
    raft::NodeId node;  // who is asked, or who has asked
    SlotPull pull;
  };
  // All of it is to be done at once.
  struct Steps {
    // In the group; then Proposed(), unless it was refused.
    std::optional<kv::SlotChange> propose;
    std::vector<Question> ask;
    std::vector<std::pair<raft::NodeId, TallyPull>> count;
    std::vector<Question> answer;  // that had to wait; see Answer::kAtOnce
    std::vector<kv::DirectoryChange> tell;
  };

  SlotMover(const MoverOptions& options, raft::GroupId group)
      : options_(options), group_(group), pace_(options.bytes_per_second) {}

  // ---- the leader, when it has applied an entry of its term ----

  // To be asked at every tick while busy(), and whenever anything of the view
  // has changed or something has come.
  Steps Decide(const View& view);
  // Slots are on their way, or will be: there is something to decide soon.
  bool busy() const { return busy_; }
  void Proposed(raft::Index at) { proposed_ = at; }
  // An entry with a change of the slots; `outcome` says why it did nothing, and
  // is DATA_LOSS when the move was given up since the keys are not all there.
  // True when it was the one that was proposed last.
  bool Applied(raft::Index at, const absl::Status& outcome);
  void OnPush(raft::NodeId from, SlotPush push);
  void OnCount(raft::NodeId from, const TallyPush& push);
  // It leads no more, or in another term.
  void StepDown();
  std::optional<MoveProgress> progress() const;
  // Since the process began: moves that brought slots here, and their bytes.
  uint64_t moves() const { return moves_; }
  uint64_t bytes() const { return bytes_; }
  // That were given up since what came was not what the other group had.
  uint64_t differed() const { return differed_; }

  // ---- every replica ----

  enum class Answer : uint8_t {
    kPage,     // a page, when there is time
    kAtOnce,   // a page; clients wait for it
    kRefusal,  // without a page
    kLater,    // Steps::answer has it one day
    kNone,
  };
  Answer OnPull(raft::NodeId from, const SlotPull& pull,
                const kv::SlotTable* table, bool leads);

 private:
  // A member of the source, and what it has counted.
  struct Witness {
    raft::NodeId node;
    uint64_t ask_at = 0;
    std::optional<kv::SlotCount> count;
  };
  // Since this node leads.
  struct Import {
    uint64_t move = 0;
    uint64_t keys = 0;
    uint64_t bytes = 0;
    uint64_t left_bytes = 0;
    uint64_t there = 0;  // keys, those that came under other leaders too
    bool ready = false;  // all but the last changes were here once
    std::optional<kv::ImportPage> page;  // that came, to be proposed
    // The question under way, until then.
    std::optional<SlotPull> asked;
    uint64_t ask_again = 0;
    raft::NodeId giver;  // has answered last
    size_t next_member = 0;
    uint64_t came_at = 0;    // when anything last did
    uint64_t active_at = 0;  // the same, or the last wait for the rate limit
    bool throttled = false;  // the next request waits for the rate limit
    bool changes = false;
    size_t refusals = 0;  // without a page between them
    std::vector<Witness> witnesses;
    uint64_t confirm_until = 0;  // the last page is here; 0: it is not
  };
  // What was said to somebody, and when it may be said again.
  struct Repeat {
    size_t kind = 0;
    uint64_t move = 0;
    uint64_t at = 0;
  };

  bool MayPropose(const kv::SlotChange& change, uint64_t now) const;
  std::optional<kv::SlotChange> NextChange(const View& view) const;
  std::optional<kv::SlotChange> NextOfMap(const View& view) const;
  // The import that pages are asked for, if there is one.
  const kv::SlotImport* Follow(const View& view);
  void Ask(const View& view, const kv::SlotImport& import, Steps* steps);
  void AnswerWaiting(const kv::SlotTable& table, Steps* steps);
  void AskForCounts(const View& view, const kv::SlotImport& import,
                    Steps* steps);
  // Enough members know, but for the last changes, what the slots hold.
  bool HasWitnesses() const;
  // What two of them have counted behind the fence; none: they have not.
  std::optional<kv::SlotSum> Confirmed() const;
  void Tell(const View& view, Steps* steps);
  void Refill(uint64_t now, bool busy);

  const MoverOptions options_;
  const raft::GroupId group_;
  bool busy_ = false;
  uint64_t now_ = 0;
  bool full_ = false;
  uint64_t filled_at_ = 0;
  uint64_t pace_;                   // bytes a second
  int64_t allowance_ = 0;           // bytes
  raft::Index proposed_;            // not applied yet; 0: none
  std::optional<Repeat> proposal_;  // the last one
  std::optional<Repeat> refused_;
  std::string refusal_;
  std::vector<Repeat> told_;
  std::vector<Question> waiting_;  // who is ready, and waits for the fence
  uint64_t announce_ = 0;          // the move of a fence that followers lack
  Import import_;
  uint64_t moves_ = 0;
  uint64_t bytes_ = 0;
  uint64_t differed_ = 0;
  std::optional<MoveProgress> given_up_;  // the last one that differed
};

// For people: "takes over the slots of move 12".
std::string Describe(const kv::SlotChange& change);

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_SLOT_MOVER_H_

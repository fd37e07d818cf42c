// What the leaders of two groups do next so that slots get from one to the
// other (docs/internals/migration.md, "Moving slots"; the entries are in
// kv/slots/slots.h).
//
// The map says which moves are open, the group's slot table what has been done.
// The next step follows from these two; what a mover remembers (whom it has
// asked, what came, since when it waits) may be lost at any time, and is with
// every change of leaders.
//
//   the map and the table show               | the leader
//   -----------------------------------------+----------------------------------
//   no table                                 | proposes one: the map's slots
//   a move from here, the next one of `to`   | BeginExport
//   `to` is ready                            | Fence, then gives the last page
//   an export whose move the map has no more | EndExport
//   a move to here, the next one             | BeginImport, then the pages, see
//                                            | slot_importer.h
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
// Only pages are pipelined. Any other change, and the last page, is proposed
// when no such change is unapplied, and nothing follows it until it is applied.
//
// One belongs to one replica. It decides and does nothing itself.
// Threads: one caller at a time. Time: ticks of the core.
#ifndef KV739_SERVER_REPLICA_SLOT_MOVER_H_
#define KV739_SERVER_REPLICA_SLOT_MOVER_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "kv/cluster/cluster_map.h"
#include "kv/directory/directory.h"
#include "kv/slots/slots.h"
#include "raft/types.h"
#include "server/replica/move/move_aborts.h"
#include "server/replica/move/move_options.h"
#include "server/replica/move/move_pace.h"
#include "server/replica/move/move_peers.h"
#include "server/replica/move/slot_importer.h"
#include "server/replica/move/slot_message.h"

namespace kv739::server {

class SlotMover {
 public:
  struct View {
    const kv::ClusterMap& map;   // the newest
    const kv::SlotTable* table;  // as applied; null: none
    uint64_t now = 0;            // ticks; never falls
    bool full = false;           // the disk: nothing is to come here now
    bool busy = false;           // with clients, see ClientLoad
    AbsentPartners absent = {};
    uint64_t now_nanos = 0;  // monotonic; for the pace
    // Asked when the destination is ready; null: always.
    std::function<bool(const kv::SlotExport&)> may_fence = nullptr;
  };
  using Question = SlotImporter::Question;
  // All of it is to be done at once.
  struct Steps : SlotImporter::Requests {
    // In the group. Unless that fails, call Proposed() and Decide() again.
    std::optional<kv::SlotChange> propose;
    std::vector<Question> answer;  // that had to wait; see Answer::kAtOnce
    std::vector<kv::DirectoryChange> tell;
  };

  SlotMover(const MoverOptions& options, raft::GroupId group)
      : options_(options), group_(group), pace_(options), peers_(options) {}
  SlotMover(const SlotMover&) = delete;
  SlotMover& operator=(const SlotMover&) = delete;

  // ---- the leader, when it has applied an entry of its term ----

  // To be asked at every tick while busy(), and whenever anything of the view
  // has changed or something has come.
  Steps Decide(const View& view);
  // Slots are on their way, or will be: there is something to decide soon.
  bool busy() const { return busy_; }
  void Proposed(raft::Index at);
  // An entry with a change of the slots; `outcome` says why it did nothing, and
  // is DATA_LOSS when the move was given up since the keys are not all there.
  // True when it was this leader's proposal, and not a pipelined page.
  bool Applied(raft::Index at, const absl::Status& outcome);
  void OnPush(raft::NodeId from, SlotPush push);
  void OnCount(raft::NodeId from, const ChecksumPush& push);
  void OnPace(raft::NodeId from, const PaceReport& report) {
    peers_.OnReport(from, report, now_);
  }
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
  // What was said to somebody, and when it may be said again.
  struct Repeat {
    size_t kind = 0;
    uint64_t move = 0;
    uint64_t at = 0;
  };

  bool MayPropose(const kv::SlotChange& change, uint64_t now) const;
  std::optional<kv::SlotChange> NextChange(const View& view) const;
  std::optional<kv::SlotChange> NextOfMap(const View& view) const;
  // Advances the import that pages are requested for, if there is one.
  void Import(const View& view, Steps* steps);
  void AnswerWaiting(const kv::SlotTable& table, Steps* steps);
  void Tell(const View& view, Steps* steps);

  const MoverOptions options_;
  const raft::GroupId group_;
  bool busy_ = false;
  uint64_t now_ = 0;
  MovePace pace_;
  MovePeers peers_;
  raft::Index proposed_;            // not applied yet; 0: none
  raft::Index last_page_;           // the same of pipelined pages
  std::optional<Repeat> proposal_;  // the last one; none: a pipelined page
  std::optional<Repeat> refused_;
  std::string refusal_;
  std::vector<Repeat> told_;
  std::vector<Question> waiting_;  // who is ready, and waits for the fence
  // A BeginExport or Fence, to be proposed a second time once it is applied.
  std::optional<kv::SlotChange> announce_;
  std::optional<SlotImporter> importer_;
  uint64_t moves_ = 0;
  uint64_t bytes_ = 0;
  uint64_t differed_ = 0;
  std::optional<MoveProgress> aborted_;  // the last one that differed
};

// A BeginExport or Fence that the table already shows.
bool IsRepetition(const kv::SlotTable& table, const kv::SlotChange& change);

// For people: "takes over the slots of move 12".
std::string Describe(const kv::SlotChange& change);

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_SLOT_MOVER_H_

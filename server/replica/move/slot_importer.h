// Copies the slots of one move, on the leader of its destination: requests
// pages from the source and hands them out for proposal.
//
// The next page is requested as soon as the previous one arrives, so reading,
// replicating and applying overlap, up to MoverOptions::window_pages. If a page
// is rejected or cannot be proposed, the ones after it are dropped. The copy
// resumes from the slot table once no proposal is outstanding.
//
// It requests the fence when no changes are left, at most two pages are
// unapplied, and two members of the source have computed their checksums.
//
// Threads: one caller at a time. Time: ticks.
#ifndef KV739_SERVER_REPLICA_SLOT_IMPORTER_H_
#define KV739_SERVER_REPLICA_SLOT_IMPORTER_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "kv/cluster/cluster_map.h"
#include "kv/slots/slots.h"
#include "raft/types.h"
#include "server/replica/move/move_catch_up.h"
#include "server/replica/move/move_checksums.h"
#include "server/replica/move/move_options.h"
#include "server/replica/move/move_pace.h"
#include "server/replica/move/move_peers.h"
#include "server/replica/move/slot_message.h"

namespace kv739::server {

class SlotImporter {
 public:
  struct Question {
    raft::NodeId node;  // the receiver of the request, or its sender
    SlotPull pull;
  };
  struct Requests {
    std::vector<Question> ask;
    std::vector<std::pair<raft::NodeId, ChecksumPull>> count;
    MovePeers::Requests pace;
  };
  struct View {
    const kv::ClusterMap& map;
    const kv::SlotImport& import;  // as applied
    uint64_t now = 0;
    bool full = false;       // the disk
    bool may_fence = false;  // the map has no earlier move to this group
  };

  // No page of the move may be proposed and unapplied. `options`, `pace` and
  // `peers` must outlive it.
  SlotImporter(const MoverOptions& options, raft::GroupId group,
               const kv::SlotImport& import, uint64_t now, MovePace* pace,
               MovePeers* peers);

  uint64_t move() const { return move_; }

  // Call at every tick and after every input.
  void Advance(const View& view, Requests* requests);
  // Returns the bytes of keys and values that it accepted.
  uint64_t OnPush(raft::NodeId from, SlotPush push);
  void OnCount(raft::NodeId from, const ChecksumPush& push);

  // The next page, except the last one. It counts as lost unless Proposed() is
  // called before the next Advance().
  std::optional<kv::ImportPage> TakePage();
  void Proposed(raft::Index at);
  // After all other pages are proposed: the last one if its checksum is
  // confirmed, or Abandon if that has taken too long.
  std::optional<kv::SlotChange> Decision() const;
  // True when the entry was a page from TakePage() and was rejected.
  bool Applied(raft::Index at, bool accepted);
  // Drops all pages that are not proposed, and pauses for `ticks`.
  void Rewind(uint64_t ticks);

  MoveProgress progress() const;

 private:
  // Where the next requested page begins.
  struct Position {
    uint64_t number = 0;
    bool changes = false;
    std::string cursor;
    raft::Index least;
  };
  struct Page {
    kv::ImportPage page;  // moved out by TakePage()
    uint64_t bytes = 0;
    bool taken = false;
    raft::Index at;  // 0: not proposed
  };

  void Resume(const kv::SlotImport& import);
  void RequestFenceIfReady(const View& view);
  bool WindowIsFull() const;
  void RequestPage(const kv::GroupInfo& source, Requests* requests);
  std::vector<raft::NodeId> ChooseSenders(const kv::GroupInfo& source);
  void RequestChecksums(const kv::GroupInfo& source, Requests* requests);
  void OnRejection(raft::NodeId from);
  void CountPage(const kv::SlotPage& page, uint64_t bytes);
  std::string Problem() const;

  const MoverOptions& options_;
  const raft::GroupId group_;
  const uint64_t move_;
  MovePace* const pace_;
  MovePeers* const peers_;
  MoveChecksums checksums_;
  MoveCatchUp catch_up_;
  uint64_t now_;
  bool full_ = false;

  Position next_;
  std::deque<Page> window_;  // received, not applied
  std::optional<kv::ImportPage> last_page_;
  uint64_t last_page_at_ = 0;
  bool rewinding_ = false;

  std::optional<uint64_t> requested_;  // SlotPull::number of the open request
  uint64_t request_at_ = 0;            // the next one, or the timeout
  raft::NodeId sender_;                // asked last, or responded last
  size_t failures_ = 0;                // requests without a page, in all
  size_t rejections_ = 0;              // since the last page
  bool paused_ = false;                // by the pace
  // The last page of keys was mostly empty: the source skips changed keys.
  bool skipping_ = false;
  bool source_done_ = false;  // the last page had all remaining changes
  bool caught_up_ = false;    // and it found the window almost empty
  bool ready_ = false;        // the fence is requested

  MoveProgress received_;      // since this server leads
  uint64_t applied_keys_ = 0;  // under earlier leaders too
  uint64_t received_at_;       // of the last page
  uint64_t active_at_;         // the same, or the last pause
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_SLOT_IMPORTER_H_

// What group 0's leader and the other leaders exchange for cuts and views, in
// NodeMessage::Kind::kBackup, and the values of kv::Op::kView.
#ifndef KV739_SERVER_REPLICA_BACKUP_CUT_MESSAGE_H_
#define KV739_SERVER_REPLICA_BACKUP_CUT_MESSAGE_H_

#include <string>
#include <tuple>
#include <variant>
#include <vector>

#include "kv/request/backup.h"
#include "kv/request/view.h"
#include "server/replica/replica_task.h"

namespace kv739::server {

// Each replica keeps a view of the state directly after this entry.
struct OpenView {
  uint64_t id = 0;

  static auto Fields(auto& self) { return std::tie(self.id); }
};

// Begins, renews and ends holds. It never creates a view.
struct HoldViews {
  struct Hold : kv::ViewHold {
    kv::SessionOwner caller = 0;
    static auto Fields(auto& self) {
      return std::tie(self.token, self.ttl_ms, self.caller);
    }
  };
  std::vector<Hold> holds;
  // Of a view's first holds: its id, and this group's cut. Group 0 gets all.
  uint64_t id = 0;
  kv::GroupCuts cuts;
  uint64_t map_epoch = 0;
  // A leader that applies the entry replies to this server. So does a follower
  // that renews a hold, with the round's bits inverted.
  raft::NodeId sender;
  uint64_t round = 0;

  static auto Fields(auto& self) {
    return std::tie(self.holds, self.id, self.cuts, self.map_epoch, self.sender,
                    self.round);
  }
};
using ViewEntry = std::variant<OpenView, HoldViews>;

struct CutCall {
  uint64_t round = 0;  // random; the replies have it too
  kv::CutRound cut;

  static auto Fields(auto& self) {
    return std::tie(self.round, self.cut, self.cut.opens_view);
  }
};

struct CutReply {
  uint64_t round = 0;
  raft::GroupId group;
  kv::BackupAnswer answer;     // of HoldViews: only the limit that was reached
  std::vector<uint64_t> held;  // of HoldViews: tokens whose view it has

  static auto Fields(auto& self) {
    return std::tie(self.round, self.group, self.answer, self.held);
  }
};
using CutMessage = std::variant<CutCall, HoldViews, CutReply>;

inline constexpr absl::string_view kCutMessageFormat("\2\0", 2);

inline NodeMessage EncodeCutMessage(raft::GroupId to,
                                    const CutMessage& message) {
  std::string out(kCutMessageFormat);
  kv::AppendFixed64(&out, to.value());
  kv::AppendFields(message, &out);
  return {NodeMessage::Kind::kBackup, std::move(out)};
}

inline std::optional<CutMessage> DecodeCutMessage(absl::string_view bytes) {
  if (bytes.substr(0, 2) != kCutMessageFormat) return std::nullopt;
  return kv::DecodeFields<CutMessage>(absl::ClippedSubstr(bytes, 2 + 8));
}

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_BACKUP_CUT_MESSAGE_H_

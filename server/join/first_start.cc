#include "server/join/first_start.h"

#include <algorithm>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "kv/base/plural.h"
#include "raft/planted.h"
#include "server/base/identity_file.h"

namespace kv739::server {
namespace {

using Map = std::shared_ptr<const kv::ClusterMap>;

constexpr size_t kMostNames = 8;

std::string Names(std::vector<std::string> names) {
  if (names.size() > kMostNames) {
    const size_t others = names.size() - kMostNames + 1;
    names.resize(kMostNames - 1);
    names.push_back(absl::StrCat(others, " others"));
  }
  if (names.size() < 2) return absl::StrJoin(names, "");
  const std::string last = std::move(names.back());
  names.pop_back();
  return absl::StrCat(absl::StrJoin(names, ", "), " and ", last);
}

// Of those that have not left.
std::vector<std::string> Addresses(const kv::ClusterMap& map) {
  std::vector<std::string> addresses;
  for (const kv::NodeInfo& node : map.nodes) {
    if (node.state != kv::NodeState::kLeft) {
      addresses.push_back(node.address.ToString());
    }
  }
  std::sort(addresses.begin(), addresses.end());
  return addresses;
}

std::string Members(const kv::ClusterMap& map, const kv::GroupInfo& group) {
  std::vector<std::string> names;
  for (raft::NodeId id : group.members) {
    names.push_back(map.FindNode(id)->address.ToString());
  }
  std::sort(names.begin(), names.end());
  return Names(std::move(names));
}

// Each group that has the node has a majority among those that run, so it has
// decided nothing with the help of one that none of them has met.
bool GoesOnWithout(const kv::ClusterMap& map, raft::NodeId id,
                   absl::Span<const Asked> asked) {
  return absl::c_all_of(map.groups, [&](const kv::GroupInfo& group) {
    if (!group.Concerns(id)) return true;
    const auto running = absl::c_count_if(asked, [&](const Asked& other) {
      const kv::NodeInfo* node = map.FindNode(other.server);
      return IsRunning(other) && node != nullptr &&
             absl::c_binary_search(group.members, node->id);
    });
    return 2 * static_cast<size_t>(running) > group.members.size();
  });
}

// The map may have several former servers with this address.
bool WasDeclaredLost(const kv::ClusterMap& map, const kv::Address& address) {
  return absl::c_any_of(map.nodes, [&](const kv::NodeInfo& node) {
    return node.address == address && map.recovery.order.IsLost(node.id);
  });
}

// What an empty server knows when it has found its address in a running
// cluster.
struct Evidence {
  const kv::ClusterMap& own;
  const kv::ClusterMap& map;  // the newest of the running servers
  const kv::NodeInfo& known;  // this server in `map`
  absl::Span<const Asked> asked;
  MayLack may_lack;
  uint64_t reserved;
  size_t full_mesh_servers;
};

struct NewIdRule {
  const char* reason;  // for the server log
  bool (*applies)(const Evidence&);
};

// An empty server takes a new id if any of these applies. Under the id of its
// line, it might vote again on what an earlier disk has voted on. A rule may
// assume that those before it do not apply.
constexpr NewIdRule kNewIdRules[] = {
    {"a recovery has declared it lost",
     [](const Evidence& e) { return WasDeclaredLost(e.map, e.known.address); }},
    {"another server has met it",
     [](const Evidence& e) {
       return absl::c_any_of(e.asked, [](const Asked& other) {
         return IsRunning(other) && other.reply->met;
       });
     }},
    {"it had another data directory at the cluster's first start",
     [](const Evidence& e) {
       if (KV739_PLANTED(M9_any_disk_passes_as_the_vouched_one)) return false;
       return absl::c_any_of(e.asked, [&](const Asked& other) {
         if (!IsRunning(other)) return false;
         const auto vouched = other.reply->vouched.find(e.known.id);
         return vouched != other.reply->vouched.end() &&
                vouched->second != e.reserved;
       });
     }},
    // In a large cluster only its neighbors have met it, and they may be lost.
    {"the cluster map shows that all servers have run",
     [](const Evidence& e) {
       return e.map.nodes.size() > e.full_mesh_servers &&
              e.map.AllServersHaveRun() &&
              !KV739_PLANTED(M9_distant_servers_are_believed);
     }},
    {"the cluster map has its address, but the cluster file does not",
     [](const Evidence& e) {
       return e.own.FindNode(e.known.address) == nullptr;
     }},
    {"a server that joined later had its address",
     [](const Evidence& e) {
       return e.own.FindNode(e.known.address)->id != e.known.id;
     }},
    // Those servers are not asked, and may be the only ones that have met it.
    {"the cluster has servers that the cluster file does not list",
     [](const Evidence& e) {
       if (KV739_PLANTED(M9_later_servers_are_overlooked)) return false;
       return absl::c_any_of(e.map.nodes, [&](const kv::NodeInfo& node) {
         return node.state != kv::NodeState::kLeft &&
                e.own.FindNode(node.id) == nullptr &&
                e.own.FindNode(node.address) == nullptr;
       });
     }},
    // A spare has no data that matters, so it need not wait. But a server that
    // has met it would reject it for ever under the id of its line.
    {"it is a spare, and a server that does not respond may have met it",
     [](const Evidence& e) {
       return e.may_lack != MayLack::kNobody &&
              IsSpare(e.map, e.known.address) &&
              absl::c_any_of(e.asked, [](const Asked& other) {
                return !other.reply.ok();
              });
     }},
};

absl::Status Stranger(const kv::Address& listen, const kv::ClusterMap& map) {
  absl::Status status = absl::InvalidArgumentError(absl::StrCat(
      listen.ToString(), " is not a member of the cluster (",
      kv::Counted(Addresses(map).size(), "server"), ", map epoch ", map.epoch,
      "); to add it, run `kv739 member add ", listen.ToString(),
      "` if it has a supervisor (kv739d -c, or the service), or else start it "
      "with --join. If it is a member under another name, use the name in the "
      "cluster map: ",
      Names(Addresses(map))));
  status.SetPayload(kNoMemberPayload, {});
  return status;
}

}  // namespace

std::string WhyWaitFor(std::vector<std::string> silent,
                       absl::string_view error) {
  const bool one = silent.size() == 1;
  return absl::StrCat(
      "waiting for ", Names(std::move(silent)), ", which ", one ? "is" : "are",
      " not responding and may hold data of this cluster. Start ",
      one ? "it" : "them",
      ", list servers that joined later in the cluster file, or use "
      "--new-cluster to start without ",
      one ? "it if it is" : "them if they are", " permanently lost (", error,
      ")");
}

InquiryReply ReplyWhileWaiting(Map map, uint64_t incarnation) {
  const bool is_member = map->opened();
  return {.map = std::move(map),
          .met = is_member,
          .is_new = !is_member,
          .incarnation = incarnation};
}

bool IsRunning(const Asked& asked) {
  return asked.reply.ok() && !asked.reply->is_new;
}

bool IsSpare(const kv::ClusterMap& map, const kv::Address& server) {
  const kv::NodeInfo* node = map.FindNode(server);
  return node != nullptr &&
         absl::c_none_of(map.groups, [&](const kv::GroupInfo& group) {
           return group.Concerns(node->id);
         });
}

std::string DescribeDifference(const kv::ClusterMap& own,
                               const kv::ClusterMap& theirs,
                               const std::string& whose) {
  const std::string begin =
      absl::StrCat("the cluster file of ", whose, " is different: ");
  const bool same = own.nodes == theirs.nodes;  // much cheaper than sorting
  const auto here = same ? std::vector<std::string>() : Addresses(own);
  const auto there = same ? here : Addresses(theirs);
  if (here != there) {
    const auto only = [](const std::vector<std::string>& a,
                         const std::vector<std::string>& b) {
      std::vector<std::string> rest;
      std::set_difference(a.begin(), a.end(), b.begin(), b.end(),
                          std::back_inserter(rest));
      return rest.empty() ? std::string("none") : Names(std::move(rest));
    };
    return absl::StrCat(
        begin, "only there: ", only(there, here),
        "; only here: ", only(here, there),
        ". Use the same server names and the same cluster file on all servers");
  }
  for (const auto& [line, field] :
       {std::pair("group_size", &kv::ClusterMap::group_size),
        {"groups_per_five", &kv::ClusterMap::groups_per_five}}) {
    if (own.*field == theirs.*field) continue;
    return absl::StrCat(begin, line, " is ", theirs.*field, " there and ",
                        own.*field, " here");
  }
  if (own.slot_function != theirs.slot_function) {
    return absl::StrCat(begin, "hash_tags is ",
                        own.slot_function == kv::SlotFunction::kTag
                            ? "off there and on here"
                            : "on there and off here");
  }
  if (own.groups.size() != theirs.groups.size()) {
    return absl::StrCat(begin, "keep_spares differs");
  }
  for (size_t i = 0; i < own.groups.size(); ++i) {
    if (own.groups[i].members == theirs.groups[i].members) continue;
    return absl::StrCat(
        begin, "the order of its lines gives group ", own.groups[i].id.value(),
        " the servers ", Members(theirs, theirs.groups[i]),
        ", but here the group has ", Members(own, own.groups[i]));
  }
  return "";
}

absl::StatusOr<Map> NewestMap(absl::Span<const Asked> asked) {
  Map newest;
  for (const Asked& other : asked) {
    if (!IsRunning(other)) continue;
    const kv::ClusterMap& map = *other.reply->map;
    if (newest != nullptr && newest->cluster_id != map.cluster_id) {
      return absl::InvalidArgumentError(absl::StrCat(
          "the servers of the cluster file belong to different clusters, ",
          FormatId(newest->cluster_id), " and ", FormatId(map.cluster_id)));
    }
    if (newest == nullptr || map.epoch > newest->epoch)
      newest = other.reply->map;
  }
  return newest;
}

absl::StatusOr<FirstStart> DecideFirstStart(const kv::ClusterMap& own,
                                            const kv::Address& listen,
                                            absl::Span<const Asked> asked,
                                            MayLack may_lack, uint64_t reserved,
                                            size_t full_mesh_servers) {
  const kv::NodeInfo* in_file = own.FindNode(listen);
  absl::StatusOr<Map> running = NewestMap(asked);
  if (!running.ok()) return running.status();
  FirstStart start;
  start.map = *running;
  if (start.map != nullptr) {
    const kv::NodeInfo* known = start.map->FindNode(listen);
    if (known == nullptr || (known->state == kv::NodeState::kLeft &&
                             !WasDeclaredLost(*start.map, listen))) {
      return Stranger(listen, *start.map);
    }
    for (const NewIdRule& rule : kNewIdRules) {
      if (rule.applies({own, *start.map, *known, asked, may_lack, reserved,
                        full_mesh_servers})) {
        return FirstStart{FirstStart::Kind::kJoin, start.map, rule.reason};
      }
    }
  }
  if (in_file == nullptr) {
    return absl::InvalidArgumentError(
        absl::StrCat(listen.ToString(), " is not in the cluster file"));
  }
  std::vector<std::string> silent;
  absl::string_view error;
  std::vector<std::string> reasons;
  const kv::ClusterMap* smallest = &own;
  for (const Asked& other : asked) {
    const std::string name = other.server.ToString();
    if (!other.reply.ok()) {
      if (may_lack == MayLack::kNobody || !IsSpare(own, other.server)) {
        if (silent.empty()) error = other.reply.status().message();
        silent.push_back(name);
      }
    } else if (other.reply->is_new && start.map == nullptr) {
      const kv::ClusterMap& map = *other.reply->map;
      std::string difference = DescribeDifference(own, map, name);
      if (!difference.empty()) reasons.push_back(std::move(difference));
      if (map.cluster_id < smallest->cluster_id) smallest = &map;
    }
  }
  const bool heard_enough =
      silent.empty() || may_lack == MayLack::kAnybody ||
      KV739_PLANTED(M9_begun_without_those_that_have_the_data) ||
      (start.map != nullptr && GoesOnWithout(*start.map, in_file->id, asked));
  if (!heard_enough) {
    reasons.insert(reasons.begin(), WhyWaitFor(silent, error));
  } else if (start.map != nullptr && IsSpare(*start.map, listen) &&
             !silent.empty()) {
    reasons.push_back(
        absl::StrCat("waiting briefly for ", Names(silent),
                     " to check whether this server has lost its data"));
  }
  start.reason = absl::StrJoin(reasons, "; ");
  if (!start.reason.empty()) return start;
  if (start.map == nullptr) {
    start.map = std::make_shared<const kv::ClusterMap>(*smallest);
  }
  start.kind = FirstStart::Kind::kBegin;
  return start;
}

}  // namespace kv739::server

#include "server/join/first_start.h"

#include <algorithm>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "kv/base/plural.h"
#include "raft/planted.h"
#include "server/base/first_level.h"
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

// Servers that joined later are not asked, and may be the only ones that have
// met this one.
bool HasUnlistedServers(const kv::ClusterMap& map, const kv::ClusterMap& own) {
  if (KV739_PLANTED(M9_later_servers_are_overlooked)) return false;
  return absl::c_any_of(map.nodes, [&own](const kv::NodeInfo& node) {
    return node.state != kv::NodeState::kLeft &&
           own.FindNode(node.id) == nullptr &&
           own.FindNode(node.address) == nullptr;
  });
}

// Whether a server may have run without meeting those outside its groups and
// group 0 (server/membership/neighbors.h).
bool IsSparse(const kv::ClusterMap& map) {
  return map.nodes.size() > kv::kMostServersOfFullMesh &&
         !KV739_PLANTED(M9_distant_servers_are_believed);
}

bool KnowsEarlierDisk(const InquiryReply& reply, raft::NodeId id,
                      uint64_t reserved) {
  const auto vouched = reply.vouched.find(id);
  return reply.met ||
         (vouched != reply.vouched.end() && vouched->second != reserved);
}

// The map may have several former servers with this address.
bool WasDeclaredLost(const kv::ClusterMap& map, const kv::Address& address) {
  return absl::c_any_of(map.nodes, [&](const kv::NodeInfo& node) {
    return node.address == address && map.recovery.order.IsLost(node.id);
  });
}

std::vector<std::string> Silent(absl::Span<const Asked> asked) {
  std::vector<std::string> names;
  for (const Asked& other : asked) {
    if (!other.reply.ok()) names.push_back(other.server.ToString());
  }
  return names;
}

absl::Status Stranger(const kv::Address& listen, const kv::ClusterMap& map) {
  return absl::InvalidArgumentError(absl::StrCat(
      listen.ToString(), " is not a member of the cluster (",
      kv::Counted(Addresses(map).size(), "server"), ", map epoch ", map.epoch,
      "); to add it, start it with --join. If it is a member "
      "under another name, use the name in the cluster map: ",
      Names(Addresses(map))));
}

// `error` is that of one silent server, which may run with other certificates.
FirstStart Wait(std::vector<std::string> silent, absl::string_view error,
                std::vector<std::string> differences) {
  FirstStart wait;
  if (!silent.empty()) {
    const bool one = silent.size() == 1;
    differences.insert(
        differences.begin(),
        absl::StrCat(
            "waiting for ", Names(std::move(silent)), ", which ",
            one ? "is" : "are",
            " not responding and may hold data of this cluster. Start ",
            one ? "it" : "them",
            ", list servers that joined later in the cluster file, or use "
            "--new-cluster to start without ",
            one ? "it if it is" : "them if they are", " permanently lost (",
            error, ")"));
  }
  wait.reason = absl::StrJoin(differences, "; ");
  return wait;
}

}  // namespace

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
  if (own.groups_per_five != theirs.groups_per_five) {
    return absl::StrCat(begin, "groups_per_five is ", theirs.groups_per_five,
                        " there and ", own.groups_per_five, " here");
  }
  if (own.slot_function != theirs.slot_function) {
    return absl::StrCat(begin, "hash_tags is ",
                        own.slot_function == kv::SlotFunction::kTag
                            ? "off there and on here"
                            : "on there and off here");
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
                                            MayLack may_lack,
                                            uint64_t reserved) {
  const kv::NodeInfo* in_file = own.FindNode(listen);
  absl::StatusOr<Map> running = NewestMap(asked);
  if (!running.ok()) return running.status();
  FirstStart start;
  start.map = *running;
  if (start.map != nullptr) {
    const kv::NodeInfo* known = start.map->FindNode(listen);
    if (WasDeclaredLost(*start.map, listen)) {
      start.kind = FirstStart::Kind::kJoin;
      return start;
    }
    if (known == nullptr || known->state == kv::NodeState::kLeft) {
      return Stranger(listen, *start.map);
    }
    const bool met = absl::c_any_of(asked, [&](const Asked& other) {
      return IsRunning(other) &&
             KnowsEarlierDisk(*other.reply, known->id, reserved);
    });
    const bool all_have_run =
        IsSparse(*start.map) && AllServersHaveRun(start.map->feature_level);
    if (met || all_have_run || in_file == nullptr || known->id != in_file->id ||
        HasUnlistedServers(*start.map, own)) {
      start.kind = FirstStart::Kind::kJoin;
      return start;
    }
  }
  if (in_file == nullptr) {
    return absl::InvalidArgumentError(
        absl::StrCat(listen.ToString(), " is not in the cluster file"));
  }
  std::vector<std::string> silent;
  absl::string_view error;
  std::vector<std::string> differences;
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
      if (!difference.empty()) differences.push_back(std::move(difference));
      if (map.cluster_id < smallest->cluster_id) smallest = &map;
    }
  }
  const bool heard_enough =
      silent.empty() || may_lack == MayLack::kAnybody ||
      KV739_PLANTED(M9_begun_without_those_that_have_the_data) ||
      (start.map != nullptr && GoesOnWithout(*start.map, in_file->id, asked));
  if (!heard_enough || !differences.empty()) {
    if (heard_enough) silent.clear();
    return Wait(std::move(silent), error, std::move(differences));
  }
  if (start.map == nullptr) {
    start.map = std::make_shared<const kv::ClusterMap>(*smallest);
  } else if (IsSpare(*start.map, listen)) {
    // It has no data that could matter. But who has met it would refuse it for
    // ever under the id of its line, and may be among those that are silent.
    std::vector<std::string> unknown = Silent(asked);
    if (!unknown.empty() && may_lack != MayLack::kNobody) {
      start.kind = FirstStart::Kind::kJoin;
      return start;
    }
    if (!unknown.empty()) {
      FirstStart wait;
      wait.reason =
          absl::StrCat("waiting briefly for ", Names(std::move(unknown)),
                       " to check whether this server has lost its data");
      return wait;
    }
  }
  start.kind = FirstStart::Kind::kBegin;
  return start;
}

}  // namespace kv739::server

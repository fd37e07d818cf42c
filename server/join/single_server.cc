#include "server/join/single_server.h"

#include <memory>
#include <string>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "kv/cluster/single_server.h"
#include "server/base/device_random.h"
#include "server/base/identity_file.h"
#include "server/os/exit_code.h"

namespace kv739::server {
namespace {

// Random, so that it differs from every earlier cluster at this address, whose
// other servers may still run.
absl::Status MakeSingleIdentity(const kv::Address& address,
                                DataDirectory* directory) {
  uint64_t id = 0;
  while (id == 0) id = DeviceRandom().Next();
  return directory->MakeIdentity(id, raft::NodeId(id), address.ToString());
}

// `saved` may be null.
kv::ClusterMap FirstSingleMap(kv::ClusterFile file, const Identity& identity,
                              const kv::ClusterMap* saved) {
  if (saved != nullptr) {
    file.hash_tags = saved->slot_function == kv::SlotFunction::kTag;
  }
  kv::ClusterMap map = kv::InitialClusterMap(file);
  map.cluster_id = identity.cluster_id;
  kv::NodeInfo& node = map.nodes.front();
  node.id = identity.node;
  node.address = kv::Address::Parse(identity.address).value_or(node.address);
  for (kv::GroupInfo& group : map.groups) {
    group.members = {identity.node};
    group.target = group.members;
  }
  return map;
}

absl::Status NeedsItsPeers(const MembershipConfig& config,
                           const Identity& identity) {
  return WithExit(
      absl::FailedPreconditionError(absl::StrCat(
          "the data directory ", config.data_dir, " belongs to ",
          identity.address, ", a member of cluster ",
          FormatId(identity.cluster_id),
          ", but no other servers are configured; list them with --cluster, "
          "--peers or 'peers:', or use an empty directory for a single "
          "server")),
      kExitDirectory);
}

absl::Status AddressIsFixed(const kv::Address& address,
                            const kv::Address& wanted) {
  return WithExit(
      absl::FailedPreconditionError(absl::StrCat(
          "the data directory belongs to ", address.ToString(), ", not to ",
          wanted.ToString(),
          ", and the cluster has other servers; start this server with "
          "--listen ",
          address.ToString(),
          ", or move it with a cluster file in place of --single")),
      kExitDirectory);
}

// Sets `self` from `map`.
absl::Status FindSingleSelf(const MembershipConfig& config,
                            Membership* membership) {
  const kv::NodeInfo* node =
      membership->map->FindNode(membership->directory->identity().node);
  if (node == nullptr || node->state == kv::NodeState::kLeft) {
    return WithExit(
        absl::FailedPreconditionError(absl::StrCat(
            "the server of the data directory ", config.data_dir,
            " has left its cluster, and its data is outdated; to add it "
            "again, start it with an empty data directory and --join")),
        kExitUsage);
  }
  membership->self = *node;
  if (IsAlone(*membership->map, node->id)) {
    const kv::ServerLine& wanted = config.cluster.servers.front();
    membership->self.address = wanted.address;
    membership->self.metrics_port = wanted.metrics_port;
    membership->self.http_port = wanted.http_port;
  }
  return membership->self.address == config.listen
             ? absl::OkStatus()
             : AddressIsFixed(node->address, config.listen);
}

}  // namespace

absl::StatusOr<Membership> BeginSingle(const MembershipConfig& config) {
  auto opened = DataDirectory::Open(config.data_dir, config.keys);
  if (!opened.ok()) return opened.status();
  Membership result;
  result.directory = *std::move(opened);
  DataDirectory& directory = *result.directory;
  if (!directory.has_identity()) {
    const absl::Status made = MakeSingleIdentity(config.listen, &directory);
    if (!made.ok()) return WithExit(made, kExitDirectory);
  }
  const Identity& identity = directory.identity();
  const auto saved = ReadOwnMap(directory);
  if (!saved.ok()) return saved.status();
  result.map = *saved;
  if (kv::BeganAsSingle(identity.cluster_id, identity.node)) {
    result.first = FirstSingleMap(config.cluster, identity, saved->get());
    // If the file was lost, the store has the newer map.
    if (result.map == nullptr) {
      result.map = std::make_shared<const kv::ClusterMap>(result.first);
    }
  } else if (!config.may_be_member || result.map == nullptr ||
             !directory.initialized()) {
    return NeedsItsPeers(config, identity);
  }
  if (absl::Status s = FindSingleSelf(config, &result); !s.ok()) return s;
  return result;
}

bool IsAlone(const kv::ClusterMap& map, raft::NodeId self) {
  return absl::c_all_of(map.nodes, [self](const kv::NodeInfo& node) {
    return node.id == self || node.state == kv::NodeState::kLeft;
  });
}

bool IsOnlyVoter(const kv::ClusterMap& map, raft::NodeId self) {
  return absl::c_all_of(map.groups, [self](const kv::GroupInfo& group) {
    return group.members.size() == 1 && group.members.front() == self;
  });
}

}  // namespace kv739::server

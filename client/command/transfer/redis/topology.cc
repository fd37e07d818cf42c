#include "client/command/transfer/redis/topology.h"

#include <algorithm>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "client/command/transfer/record.h"
#include "kv/text/text.h"

namespace kv739::command::transfer::redis {
namespace {

constexpr int64_t kClusterSlots = 16384;
constexpr size_t kMaxNodeIdBytes = 64;

// HELLO needs no permission, unlike INFO and CLUSTER.
absl::StatusOr<bool> IsClusterNode(Connection* connection) {
  const absl::StatusOr<Reply> reply = connection->Call({"HELLO", "2"});
  if (!reply.ok()) return reply.status();
  const auto fields = ElementsOf(**reply);
  for (size_t i = 0; i + 1 < fields.size(); i += 2) {
    if (TextOf(*fields[i]) == "mode") {
      return TextOf(*fields[i + 1]) == "cluster";
    }
  }
  return false;
}

// A range is [first slot, last slot, [host, port, ID], replicas...].
absl::Status AddSlotRange(const redisReply& range, const std::string& own_host,
                          Topology* topology) {
  const auto fields = ElementsOf(range);
  if (fields.size() < 3 || fields[2]->elements < 3 || fields[0]->integer < 0 ||
      fields[0]->integer > fields[1]->integer ||
      fields[1]->integer >= kClusterSlots) {
    return Unexpected("CLUSTER SLOTS", range);
  }
  const auto primary = ElementsOf(*fields[2]);
  std::string host(TextOf(*primary[0]));
  if (host.empty()) host = own_host;
  if (absl::StrContains(host, ':')) host = absl::StrCat("[", host, "]");
  const auto address =
      kv::Address::Parse(absl::StrCat(host, ":", primary[1]->integer));
  if (!address.ok()) {
    return absl::FailedPreconditionError(
        absl::StrCat("the cluster announces a primary at the invalid address ",
                     Excerpt(absl::StrCat(host, ":", primary[1]->integer))));
  }
  std::vector<kv::Address>& primaries = topology->primaries;
  if (std::count(primaries.begin(), primaries.end(), *address) == 0) {
    primaries.push_back(*address);
  }
  std::fill(topology->owners.begin() + fields[0]->integer,
            topology->owners.begin() + fields[1]->integer + 1,
            std::string(TextOf(*primary[2]).substr(0, kMaxNodeIdBytes)));
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<Topology> ReadTopology(Connection* connection,
                                      const std::string& host) {
  const absl::StatusOr<Reply> reply = connection->Call({"CLUSTER", "SLOTS"});
  if (!reply.ok()) return reply.status();
  Topology topology;
  if ((*reply)->type != REDIS_REPLY_ARRAY) {
    const absl::StatusOr<bool> in_cluster = IsClusterNode(connection);
    if (!in_cluster.ok()) return in_cluster.status();
    if (*in_cluster) return Unexpected("CLUSTER SLOTS", **reply);
    return topology;
  }
  topology.owners.resize(kClusterSlots);
  for (const redisReply* range : ElementsOf(**reply)) {
    const absl::Status status = AddSlotRange(*range, host, &topology);
    if (!status.ok()) return status;
  }
  const auto unserved =
      std::count(topology.owners.begin(), topology.owners.end(), "");
  if (unserved == 0) return topology;
  return absl::UnavailableError(absl::StrCat(
      unserved, " of ", kClusterSlots,
      " slots of the Redis Cluster have no primary, so keys would be missing; "
      "see `redis-cli --cluster check`"));
}

absl::Status CheckNoSlotMoved(Connection* primary, const Topology& before) {
  // Open migrations first: one that ends between the two calls is still seen.
  const absl::StatusOr<Reply> nodes = primary->Call({"CLUSTER", "NODES"});
  if (!nodes.ok()) return nodes.status();
  if ((*nodes)->type != REDIS_REPLY_STRING) {
    return Unexpected("CLUSTER NODES", **nodes);
  }
  const absl::StatusOr<Topology> now =
      ReadTopology(primary, before.primaries.front().host);
  if (!now.ok()) return now.status();
  if (now->owners == before.owners &&
      !absl::StrContains(TextOf(**nodes), "->-")) {
    return absl::OkStatus();
  }
  return absl::FailedPreconditionError(
      "slots of the Redis Cluster moved during the scan, so keys may be "
      "missing; import again when the cluster has finished moving slots");
}

absl::StatusOr<std::vector<std::string>> CheckMissedKeys(
    Connection* connection, const Endpoint& endpoint) {
  const absl::StatusOr<Reply> reply = connection->Call({"INFO"});
  if (!reply.ok()) return reply.status();
  std::vector<std::string> notes;
  if (IsError(**reply, "NOPERM")) {
    notes.emplace_back(
        "cannot tell whether other databases hold keys, or whether this is a "
        "disconnected replica: INFO is not allowed");
  }
  if (absl::StrContains(TextOf(**reply), "\nmaster_link_status:down")) {
    return absl::UnavailableError(
        "this replica is not connected to its primary, so it may lack keys; "
        "import from the primary, or run REPLICAOF NO ONE");
  }
  if (endpoint.names_database) return notes;
  std::vector<std::string> others;
  // db1:keys=3,expires=0,avg_ttl=0
  for (absl::string_view line : absl::StrSplit(TextOf(**reply), '\n')) {
    if (!absl::ConsumePrefix(&line, "db")) continue;
    const std::vector<absl::string_view> parts =
        absl::StrSplit(line, absl::MaxSplits(absl::ByAnyChar(":=,"), 3));
    uint32_t number = 0;
    uint64_t keys = 0;
    if (parts.size() >= 3 && absl::SimpleAtoi(parts[0], &number) &&
        absl::SimpleAtoi(parts[2], &keys) && number != 0 && keys > 0) {
      others.push_back(
          absl::StrCat("database ", number, " has ", Count(keys, "key")));
    }
  }
  if (others.empty()) return notes;
  return absl::InvalidArgumentError(absl::StrCat(
      JoinSome(others, 15),
      "; import each database with a URL that ends in /NUMBER, such as /0"));
}

}  // namespace kv739::command::transfer::redis

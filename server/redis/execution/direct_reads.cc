#include "server/redis/execution/direct_reads.h"

#include <utility>

#include "kv/base/page_key.h"
#include "raft/planted.h"
#include "raft/probe.h"

namespace kv739::redis {

// Pages change in place, but only together with their root. So a page belongs
// to the version that its root has both before and after the read.
DirectRead ReadPageDirectly(const EngineOptions& options,
                            const KeyStates& fetched, const std::string& key,
                            bool may_wait) {
  const auto root = fetched.find(kv::RootOfPage(key).value_or(""));
  if (!options.read_replica || root == fetched.end()) return {};
  const server::ReplicaKey version{root->first, /*only_version=*/true};
  server::ReplicaValues values =
      options.read_replica({version, {key}, version}, may_wait);
  if (!values) return {};
  for (size_t n = 0; n < values->size(); n += 2) {
    if ((*values)[n].version != root->second.version &&
        !KV739_PLANTED(Y7_page_of_another_root)) {
      KV739_PROBE(redis_replica_has_another_root);
      return {};
    }
  }
  if (values->size() < 3) return {.needs_disk = !may_wait};
  // Only the leader may say that a collection is damaged.
  if (!(*values)[1].found) return {};
  return {KeyState::Of(std::move((*values)[1]))};
}

DirectRead ReadKeyDirectly(const EngineOptions& options,
                           const Identity& identity, const std::string& key) {
  const bool may_read =
      identity.sender.known.ok() &&
      IsGranted(identity, kv::OwnerOfKey(key), /*writes=*/false);
  if (!options.read_replica ||
      (!may_read && !KV739_PLANTED(Y7_forbidden_key_reaches_a_script)))
    return {};
  server::ReplicaValues values =
      options.read_replica({server::ReplicaKey{key}}, /*may_wait=*/true);
  // Only the replica's loop knows the time that a key has left.
  if (!values || values->empty() || values->front().expiry != 0) return {};
  return {KeyState::Of(std::move(values->front()))};
}

}  // namespace kv739::redis

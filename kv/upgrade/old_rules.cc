#include "kv/upgrade/old_rules.h"

#include <cstdint>
#include <variant>

#include "raft/planted.h"

namespace kv739::kv {
namespace {

template <typename... Kinds>
bool IsOneOf(const DirectoryChange& change) {
  return (std::holds_alternative<Kinds>(change) || ...);
}

bool NamesLimit(const DirectoryChange& change) {
  if (const auto* addition = std::get_if<AddNamespace>(&change)) {
    return addition->settings.HasLimit();
  }
  if (const auto* standby = std::get_if<ChangeStandby>(&change)) {
    return AnyHasLimit(standby->namespaces);
  }
  const auto* const settings = std::get_if<ChangeNamespace>(&change);
  return settings != nullptr && settings->NamesLimit();
}

uint32_t LowestLevelOf(const ClusterMap& map, const DirectoryChange& change) {
  if (NamesLimit(change)) return 15;
  if (const auto* removal = std::get_if<RemoveNode>(&change)) {
    return removal->drained.empty() ? 0 : 1;
  }
  if (const auto* resize = std::get_if<SetGroupSize>(&change)) {
    return resize->size == map.group_size ? 0 : 14;
  }
  if (const auto* move = std::get_if<SetAddress>(&change)) {
    return move->from == Address() ? 7 : 15;
  }
  if (IsOneOf<StartMove, FormGroup, AddSiblings, DrainGroup, SetBalancing,
              SetToken>(change)) {
    return 1;
  }
  if (IsOneOf<RemoveNodes>(change)) return 3;
  if (IsOneOf<ChangeRestore, ChangeRecovery>(change)) return 6;
  if (IsOneOf<SetZone, SetLeaderZone, ExchangeNodes>(change)) return 7;
  if (IsOneOf<AddNamespace, ChangeNamespace, RemoveNamespace, MarkNamespace>(
          change)) {
    return 8;
  }
  if (IsOneOf<SetRespPort, SetKeptSpares, AddRevocations, SetMachine,
              SetRedisPrefix, SetStandbyTokens>(change)) {
    return 15;
  }
  return IsOneOf<ChangeStandby, SpreadOverHosts>(change) ? 14 : 0;
}

}  // namespace

bool LacksLevelFor(const ClusterMap& map, const DirectoryChange& change) {
  return map.feature_level < LowestLevelOf(map, change);
}

LaterRules RulesOf(const ClusterMap& map) {
  return {.keeps_extra_places = map.feature_level >= 3,
          .allows_small_group = map.feature_level >= 7,
          .marks_unused = map.feature_level >= 10};
}

void ApplyFirstRaise(const RaiseLevel& raise, ClusterMap* map) {
  if (raise.level >= 2 && map->generation == 0) {
    map->generation = raise.generation;
  }
  if (map->feature_level >= 2) return;
  if (raise.level >= 6) map->restore.awaited = raise.await_restore;
  if (raise.level >= 14) map->spread_over_hosts = true;
  if (raise.is_new) map->redis_prefix = RedisPrefix::kLong;
  map->has_unseen_servers =
      raise.some_absent && !KV739_PLANTED(M12_opening_hides_late_servers);
}

}  // namespace kv739::kv

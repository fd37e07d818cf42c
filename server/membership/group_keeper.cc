#include "server/membership/group_keeper.h"

#include <xxhash.h>

#include <algorithm>
#include <tuple>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "kv/cluster/zone_layout.h"
#include "raft/planted.h"
#include "server/base/identity_file.h"

namespace kv739::server {
namespace {

using raft::NodeId;
using NodeIds = std::vector<NodeId>;

constexpr uint64_t kGivenUpFactor = 10;

bool Has(const NodeIds& sorted, NodeId node) {
  return std::binary_search(sorted.begin(), sorted.end(), node);
}

// Of two sorted lists: what only the first has.
NodeIds Minus(const NodeIds& from, const NodeIds& what) {
  NodeIds rest;
  std::set_difference(from.begin(), from.end(), what.begin(), what.end(),
                      std::back_inserter(rest));
  return rest;
}

NodeIds With(NodeIds nodes, NodeId out, NodeId in) {
  std::erase(nodes, out);
  nodes.insert(std::lower_bound(nodes.begin(), nodes.end(), in), in);
  return nodes;
}

const raft::PeerProgress* Find(const raft::CoreStatus& core, NodeId node) {
  for (const raft::PeerProgress& peer : core.peers) {
    if (peer.id == node) return &peer;
  }
  return nullptr;
}

// Has answered this leader, and not long ago. (A new leader takes everybody for
// active at first.) One that is too slow to catch up does not count.
bool Alive(const GroupKeeper::View& view, NodeId node) {
  if (node == view.self) return true;
  if (absl::c_linear_search(view.too_slow, node)) return false;
  const raft::PeerProgress* peer = Find(view.core, node);
  return peer != nullptr && peer->recently_active && bool(peer->match);
}

// Groups that lose a node at the same time shall not all want the same spare,
// but siblings shall: `group` is the first of them.
uint64_t Preference(raft::GroupId group, NodeId node) {
  const uint64_t pair[] = {group.value(), node.value()};
  return XXH3_64bits(pair, sizeof pair);
}

// Siblings have the same target.
raft::GroupId FirstSibling(const GroupKeeper::View& view) {
  for (const kv::GroupInfo& group : view.groups) {
    if (group.target == view.group.target) return group.id;
  }
  return view.group.id;
}

// May have places; one that has left or is to leave may not.
bool IsActive(const GroupKeeper::View& view, NodeId node) {
  for (const kv::NodeInfo& info : view.nodes) {
    if (info.id == node) return info.state == kv::NodeState::kActive;
  }
  return true;
}

// Sorted: who is in siblings that have all of our target but `out`, and not
// that one.
NodeIds TakenBySiblings(const GroupKeeper::View& view, NodeId out) {
  NodeIds kept = view.group.target;
  std::erase(kept, out);
  NodeIds taken;
  for (const kv::GroupInfo& group : view.groups) {
    if (group.id == view.group.id || Has(group.target, out) ||
        !std::includes(group.target.begin(), group.target.end(), kept.begin(),
                       kept.end())) {
      continue;
    }
    const NodeIds further = Minus(group.target, kept);
    taken.insert(taken.end(), further.begin(), further.end());
  }
  std::sort(taken.begin(), taken.end());
  return taken;
}

}  // namespace

std::string KeeperStatus::Describe() const {
  const std::string who =
      name.empty() ? absl::StrCat("node ", FormatId(node.value())) : name;
  const std::string silence =
      too_slow
          ? absl::StrCat(who, " is too slow to catch up")
          : absl::StrCat(who, " has not responded for ", silent_seconds, " s");
  const std::string no_spare = absl::StrCat(
      "there is no spare ", small_spare ? "with enough disk space " : "",
      "to replace it");
  switch (state) {
    case KeeperState::kSettled:
      return "";
    case KeeperState::kNoSpare:
      return passed_over && !too_slow
                 ? absl::StrCat(who, " is joining but is not making progress",
                                silent ? absl::StrCat(" (no response for ",
                                                      silent_seconds, " s)")
                                       : "",
                                "; ", no_spare)
                 : absl::StrCat(silence, ", and ", no_spare);
    case KeeperState::kReporting:
      return "reporting the voters to the metadata group";
    case KeeperState::kAskingForTarget:
      return absl::StrCat("requesting a replacement for ", who);
    case KeeperState::kChangingLearners:
      return absl::StrCat("adding and removing learners",
                          silent ? "; " + silence : "");
    case KeeperState::kCatchingUp:
      if (silent) return absl::StrCat("waiting for ", who, ": ", silence);
      return absl::StrCat("waiting for ", who, " to catch up: ",
                          snapshot ? std::string("receiving a snapshot")
                                   : absl::StrCat(percent, " %"));
    case KeeperState::kWaitingForMajority:
      return absl::StrCat("waiting for a majority of the new voters: ",
                          silence);
    case KeeperState::kChangingVoters:
      return absl::StrCat("changing the voters", silent ? "; " + silence : "");
    case KeeperState::kHeldUp:
      return "waiting for a stable leader";
  }
  return "";
}

KeeperAction GroupKeeper::Decide(const View& view) {
  const raft::CoreStatus& core = view.core;
  if (core.soft.term != term_) {
    // What was known of others was another leader's.
    term_ = core.soft.term;
    watch_.Clear();
    sent_ = {};
  }
  std::erase_if(given_up_,
                [&](const auto& entry) { return entry.second <= view.now; });
  constexpr uint64_t kSlowCopyBytesPerMs = 32 << 10;
  watch_.Look(core, view.snapshots, view.now,
              view.other_bytes / kSlowCopyBytesPerMs / options_.tick_ms);
  if (core.changing) {
    // Whoever may be missing for it.
    const auto away =
        absl::c_max_element(core.peers, [](const auto& a, const auto& b) {
          return std::pair(!a.learner, a.silent_ticks) <
                 std::pair(!b.learner, b.silent_ticks);
        });
    const KeeperState state = core.configuration.joint()
                                  ? KeeperState::kChangingVoters
                                  : KeeperState::kChangingLearners;
    if (away != core.peers.end() && !away->recently_active) {
      SayOf(state, view, away->id);
    } else {
      Say(state);
    }
    return {};
  }
  // The map knows more than our log yet: nothing that we could say is news.
  if (core.commit < view.group.settled || core.transferring || !core.fit) {
    Say(KeeperState::kHeldUp);
    return {};
  }
  if (MustReport(view)) return Report(view);
  // A change to the same, so that there is something new to report: whoever
  // leads next then sees by its log that the map it has may be old.
  if (!view.group.withdrawn.empty() && WithoutWithdrawn(view)) {
    Say(KeeperState::kChangingLearners);
    return core.configuration;
  }
  return TowardsTarget(view);
}

bool GroupKeeper::MustReport(const View& view) {
  const raft::CoreStatus& core = view.core;
  if (core.configuration.voters != view.group.members) return true;
  const bool at_rest =
      !view.group.changing() && core.configuration.learners.empty();
  if (at_rest || (KV739_PLANTED(M8_an_old_map_is_acted_on) &&
                  view.group.withdrawn.empty())) {
    return false;
  }
  return core.configuration_index > view.group.settled;
}

KeeperAction GroupKeeper::Report(const View& view) {
  const raft::CoreStatus& core = view.core;
  Say(KeeperState::kReporting);
  kv::GroupSettled report{view.group.id, core.commit, core.configuration.voters,
                          0};
  // Where the log begins behind it, it is not known whether the configuration
  // is newer than the last report.
  if (core.configuration_index > view.group.settled &&
      core.configuration_index >= core.first_index && WithoutWithdrawn(view)) {
    report.released = view.group.withdrawn_at;
  }
  if (!MaySend(view, {core.configuration.voters, core.configuration_index,
                      report.released})) {
    return {};
  }
  return report;
}

bool GroupKeeper::WithoutWithdrawn(const View& view) {
  return absl::c_none_of(view.group.withdrawn, [&](NodeId id) {
    return view.core.configuration.Contains(id);
  });
}

KeeperAction GroupKeeper::TowardsTarget(const View& view) {
  const raft::Configuration& now = view.core.configuration;
  const NodeIds& target = view.group.target;
  NodeId no_spare;
  if (auto back = TakeBack(view)) return *std::move(back);
  if (auto other = GiveUp(view)) return *std::move(other);
  if (auto other = ReplaceSilent(view, &no_spare)) return *std::move(other);

  const NodeIds joining = Minus(target, now.voters);
  if (now.learners != joining) {
    Say(KeeperState::kChangingLearners);
    return raft::Configuration{now.voters, {}, joining};
  }
  for (NodeId node : joining) {
    if (watch_.CaughtUp(view.core, node) || watch_.Stuck(view.core, node))
      continue;
    SayOf(KeeperState::kCatchingUp, view, node);
    return {};
  }
  NodeIds next = WithoutStuck(view);
  if (next != now.voters) return ChangeVoters(view, std::move(next));
  if (no_spare) {
    SayOf(KeeperState::kNoSpare, view, no_spare);
  } else if (!joining.empty()) {
    const auto stuck = absl::c_find_if(
        joining, [&](NodeId node) { return watch_.Stuck(view.core, node); });
    SayOf(KeeperState::kNoSpare, view, *stuck);
    status_.passed_over = true;
  } else {
    Say(KeeperState::kSettled);
    return {};
  }
  status_.small_spare =
      view.has_space &&
      absl::c_any_of(view.spares, [&view](const SpareNode& spare) {
        return spare.connected && !view.group.Concerns(spare.id) &&
               !view.has_space(spare.id);
      });
  return {};
}

NodeIds GroupKeeper::WithoutStuck(const View& view) const {
  const NodeIds& voters = view.core.configuration.voters;
  const NodeIds& target = view.group.target;
  NodeIds next = target;
  std::erase_if(next, [&](NodeId node) {
    return !Has(voters, node) && watch_.Stuck(view.core, node);
  });
  if (next.size() == target.size()) return next;
  // Old voters for those that are missing: who may stay first, and of these who
  // was heard of last.
  NodeIds leaving = Minus(voters, target);
  const auto rank = [&](NodeId node) {
    const raft::PeerProgress* peer = Find(view.core, node);
    return std::pair(!IsActive(view, node),
                     peer == nullptr ? 0 : peer->silent_ticks);
  };
  absl::c_stable_sort(leaving,
                      [&](NodeId a, NodeId b) { return rank(a) < rank(b); });
  // If the removal cannot finish anyway, the group keeps its redundancy.
  const bool can_finish =
      next.size() +
          static_cast<size_t>(absl::c_count_if(
              leaving, [&](NodeId node) { return IsActive(view, node); })) >=
      kv::kSmallestGroup;
  for (NodeId node : leaving) {
    const size_t enough = IsActive(view, node) || !can_finish
                              ? target.size()
                              : kv::kSmallestGroup;
    if (next.size() >= enough) continue;
    next.insert(std::lower_bound(next.begin(), next.end(), node), node);
  }
  return next;
}

KeeperAction GroupKeeper::ChangeVoters(const View& view, NodeIds next) {
  // The change must not stop the group.
  size_t alive = 0;
  NodeId missing;
  for (NodeId node : next) {
    if (Alive(view, node)) {
      ++alive;
    } else {
      missing = node;
    }
  }
  if (alive * 2 <= next.size()) {
    SayOf(KeeperState::kWaitingForMajority, view, missing);
    return {};
  }
  Say(KeeperState::kChangingVoters);
  // Who was not waited for stays a learner.
  NodeIds learners = Minus(view.core.configuration.learners, next);
  return raft::Configuration{std::move(next), {}, std::move(learners)};
}

std::optional<KeeperAction> GroupKeeper::TakeBack(const View& view) {
  if (!view.group.automatic) return std::nullopt;
  const NodeIds& voters = view.core.configuration.voters;
  const NodeIds& target = view.group.target;
  const NodeIds joining = Minus(target, voters);
  const NodeIds leaving = Minus(voters, target);
  // Ours are one for one; more than that is somebody else's as well.
  if (joining.size() != leaving.size()) return std::nullopt;
  const auto back = absl::c_find_if(leaving, [&](NodeId node) {
    return Alive(view, node) && IsActive(view, node);
  });
  if (back == leaving.end()) return std::nullopt;
  // In the place of the one that would take longest.
  const auto has = [&](NodeId node) {
    const raft::PeerProgress* peer = Find(view.core, node);
    return peer == nullptr || watch_.Stuck(view.core, node) ? raft::Index()
                                                            : peer->match;
  };
  const NodeId out = *absl::c_min_element(
      joining, [&](NodeId a, NodeId b) { return has(a) < has(b); });
  SayOf(KeeperState::kAskingForTarget, view, out);
  return AskForTarget(view, With(target, out, *back),
                      /*automatic=*/joining.size() > 1);
}

std::optional<KeeperAction> GroupKeeper::GiveUp(const View& view) {
  for (NodeId node : Minus(view.group.target, view.core.configuration.voters)) {
    if (!watch_.Stuck(view.core, node)) continue;
    const NodeId spare = ChooseSpare(view, node);
    if (!spare) continue;
    given_up_.try_emplace(
        node, view.now + kGivenUpFactor * options_.candidate_timeout_ticks);
    SayOf(KeeperState::kAskingForTarget, view, node);
    return AskForTarget(view, With(view.group.target, node, spare),
                        view.group.automatic);
  }
  return std::nullopt;
}

std::optional<KeeperAction> GroupKeeper::ReplaceSilent(const View& view,
                                                       NodeId* no_spare) {
  if (options_.replace_after_ticks == 0) return std::nullopt;
  const NodeIds& voters = view.core.configuration.voters;
  const NodeIds& target = view.group.target;
  // One at a time, the one first that is away for longest.
  const raft::PeerProgress* away = nullptr;
  for (const raft::PeerProgress& peer : view.core.peers) {
    if (peer.silent_ticks >= options_.replace_after_ticks &&
        Has(target, peer.id) && Has(voters, peer.id) &&
        (away == nullptr || peer.silent_ticks > away->silent_ticks)) {
      away = &peer;
    }
  }
  if (away == nullptr) return std::nullopt;
  const NodeId spare = ChooseSpare(view, away->id);
  if (!spare) {
    *no_spare = away->id;
    return std::nullopt;
  }
  SayOf(KeeperState::kAskingForTarget, view, away->id);
  // What an operator asked for is not taken back, nor what comes on top of it.
  const bool automatic = target == voters || view.group.automatic;
  return AskForTarget(view, With(target, away->id, spare), automatic);
}

NodeId GroupKeeper::ChooseSpare(const View& view, NodeId out) const {
  std::vector<SpareNode> open;
  // One that was given up is still better than one that is silent.
  const raft::PeerProgress* present = Find(view.core, out);
  const bool silent = present != nullptr && !present->recently_active;
  for (const SpareNode& spare : view.spares) {
    if (spare.connected && !view.group.Concerns(spare.id) &&
        (silent || !given_up_.contains(spare.id)) &&
        (!view.has_space || view.has_space(spare.id))) {
      open.push_back(spare);
    }
  }
  if (open.empty()) return {};
  const NodeIds taken = TakenBySiblings(view, out);
  const raft::GroupId first = FirstSibling(view);
  const NodeIds staying = Minus(view.group.target, {out});
  const auto rank = [&](const SpareNode& spare) {
    return std::tuple(given_up_.contains(spare.id), !Has(taken, spare.id),
                      kv::VotersInSameZone(view.nodes, staying, spare.id),
                      spare.places, Preference(first, spare.id));
  };
  return absl::c_min_element(open,
                             [&](const SpareNode& a, const SpareNode& b) {
                               return rank(a) < rank(b);
                             })
      ->id;
}

KeeperAction GroupKeeper::AskForTarget(const View& view, NodeIds target,
                                       bool automatic) {
  if (!MaySend(view, {target, {}, 0})) return {};
  return kv::SetTarget{{view.group.id, view.group.target, std::move(target)},
                       automatic};
}

bool GroupKeeper::MaySend(const View& view, Sent what) {
  if (sent_ == what && view.now - sent_at_ < options_.repeat_ticks) {
    return false;
  }
  sent_ = std::move(what);
  sent_at_ = view.now;
  return true;
}

void GroupKeeper::SayOf(KeeperState state, const View& view, NodeId node) {
  Say(state);
  status_.node = node;
  for (const kv::NodeInfo& info : view.nodes) {
    if (info.id == node) status_.name = info.address.ToString();
  }
  const raft::PeerProgress* peer = Find(view.core, node);
  if (peer == nullptr) return;
  status_.silent = !peer->recently_active;
  status_.too_slow = absl::c_linear_search(view.too_slow, node);
  status_.silent_ticks = peer->silent_ticks;
  status_.silent_seconds = peer->silent_ticks * options_.tick_ms / 1000;
  status_.snapshot = peer->needs_snapshot;
  // 100 % is for those who are there.
  const double last =
      std::max(1.0, static_cast<double>(view.core.last_index.value()));
  const double part = static_cast<double>(peer->match.value()) / last;
  status_.percent = std::min(99u, static_cast<uint32_t>(100 * part));
}

}  // namespace kv739::server

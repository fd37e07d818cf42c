#include "tests/simulation/world.h"

#include <algorithm>
#include <map>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "server/replica/replica.h"
#include "tests/simulation/checks/world_endings.h"
#include "tests/simulation/faults/world_addresses.h"
#include "tests/simulation/faults/world_catch_up.h"
#include "tests/simulation/faults/world_faults.h"
#include "tests/simulation/faults/world_losses.h"
#include "tests/simulation/faults/world_put_back.h"
#include "tests/simulation/faults/world_strains.h"
#include "tests/simulation/faults/world_tight_disks.h"
#include "tests/simulation/machine/sim_clients.h"
#include "tests/simulation/machine/sim_net.h"
#include "tests/simulation/machine/sim_server.h"
#include "tests/simulation/machine/sim_streams.h"
#include "tests/simulation/workloads/world_applications.h"
#include "tests/simulation/workloads/world_backups.h"
#include "tests/simulation/workloads/world_batches.h"
#include "tests/simulation/workloads/world_cold_keys.h"
#include "tests/simulation/workloads/world_large_values.h"
#include "tests/simulation/workloads/world_limits.h"
#include "tests/simulation/workloads/world_locks.h"
#include "tests/simulation/workloads/world_new_cluster.h"
#include "tests/simulation/workloads/world_outages.h"
#include "tests/simulation/workloads/world_overload.h"
#include "tests/simulation/workloads/world_queues.h"
#include "tests/simulation/workloads/world_range_deletes.h"
#include "tests/simulation/workloads/world_ranges.h"
#include "tests/simulation/workloads/world_redis.h"
#include "tests/simulation/workloads/world_views.h"
#include "tests/simulation/workloads/world_workload.h"
#include "tests/support/history/history.h"
#include "tests/support/raft/raft_describe.h"
#include "tests/support/security/nonce_watch.h"

namespace kv739::world {
namespace {

constexpr uint64_t kElectionNanos = 500 * kMillisecond;
// Processes that were down start, and connections come up again.
constexpr uint64_t kRecoveryNanos = 2 * kSecond;
constexpr uint64_t kAnswerNanos = 30 * kSecond;
constexpr uint64_t kEqualNanos = 180 * kSecond;
// An operator notices a fenced move to a lost group, and forces its end.
constexpr uint64_t kOperatorNanos = 20 * kSecond;
constexpr uint64_t kEndingNanos = 180 * kSecond;
constexpr uint64_t kMaxEvents = 40'000'000;

// The key of an operation that came after a newer version than its own; empty:
// there is none. Versions of a key rise, also when it moves between groups.
std::string FallingVersion(
    const std::vector<std::unique_ptr<SimClient>>& clients) {
  std::map<std::string, std::vector<const test::Operation*>> keys;
  for (const auto& client : clients) {
    for (const test::Operation& operation : client->history()) {
      if (operation.outcome != test::Outcome::kDone || operation.version == 0) {
        continue;
      }
      keys[operation.key].push_back(&operation);
    }
  }
  for (auto& [key, by_start] : keys) {
    std::vector<const test::Operation*> by_end = by_start;
    std::stable_sort(
        by_start.begin(), by_start.end(),
        [](const auto* a, const auto* b) { return a->start < b->start; });
    std::stable_sort(
        by_end.begin(), by_end.end(),
        [](const auto* a, const auto* b) { return a->end < b->end; });
    uint64_t newest = 0;  // of what had ended before
    auto ended = by_end.begin();
    for (const test::Operation* operation : by_start) {
      for (; ended != by_end.end() && (*ended)->end < operation->start;
           ++ended) {
        newest = std::max(newest, (*ended)->version);
      }
      if (operation->version < newest) return key;
    }
  }
  return "";
}

}  // namespace

World::World(const Options& options) : World(options, DrawProfile(options)) {}

World::World(const Options& options, Profile profile)
    : options_(options),
      profile_(std::move(profile)),
      journal_(&queue_, options.trace),
      random_(SeedOf("world")),
      checks_([this](raft::NodeId id, raft::GroupId group) -> const ShadowLog* {
        const SimServer* server = FindServer(id);
        return server == nullptr ? nullptr : server->DurableLog(group);
      }),
      slots_({[this](std::string what) { checks_.Fail(std::move(what)); },
              [this](raft::GroupId group, MoveStep step, uint64_t move) {
                meetings_.Note(Meetings::Event::kMove);
                faults_->OnStep(group, step, move);
              }}) {
  kv::StateMachine::checks_most_bytes = true;
  if (profile_.encrypt && options.earlier == nullptr)
    test::SeedSalts(options.seed);
  const int all = profile_.servers + profile_.later;
  file_.groups_per_five = static_cast<uint32_t>(profile_.groups_per_five);
  file_.hash_tags = profile_.hash_tags;
  file_.group_size = profile_.first_group_size();
  net_ = std::make_unique<SimNet>(this, all, profile_.clients);
  streams_ = std::make_unique<SnapshotStreams>(this);
  for (int i = 0; i < all; ++i) {
    const kv::Address address{"sim", static_cast<uint16_t>(5000 + i)};
    if (i < profile_.servers) {
      kv::ServerLine line;
      line.address = address;
      line.metrics_port = static_cast<uint16_t>(9090 + i);
      line.http_port = static_cast<uint16_t>(8080 + i);
      if (profile_.zones_in_file) line.zone = profile_.zones[i];
      file_.servers.push_back(line);
    }
    servers_.push_back(
        std::make_unique<SimServer>(this, i, address, i >= profile_.servers));
  }
  first_map_ = kv::InitialClusterMap(file_);
  for (int i = 0; i < profile_.clients; ++i) {
    clients_.push_back(std::make_unique<SimClient>(this, i));
  }
  faults_ = std::make_unique<FaultMaker>(this);
  AddWorkloads();
}

void World::AddWorkloads() {
  using enum Fault;
  if (profile_.has(kApplications)) {
    applications_ =
        std::make_unique<Applications>(this, SeedOf("applications"));
  }
  if (profile_.has(kBackups)) {
    backups_ = std::make_unique<Backups>(this, SeedOf("backups"));
  }
  if (profile_.has(kRanges)) {
    ranges_ = std::make_unique<Ranges>(this, SeedOf("ranges"));
  }
  for (const auto& [kind, make] :
       {std::pair(kLargeValues, &NewLargeValues),
        {kRedis, &NewRedisClients},
        {kLocks, &NewLockUsers},
        {kRangeDeletes, &NewRangeDeletes},
        {kQueues, &NewQueueUsers},
        {kColdKeys,
         profile_.is_timed(kColdKeys) ? &NewColdKeys : &NewColdCaches},
        {kTightDisks, &NewTightDisks},
        {kCatchUp, profile_.is_timed(kCatchUp) ? &NewCatchUp : &NewAbsences},
        {kOverload, profile_.is_timed(kOverload) ? &NewOverload : &NewFloods},
        {kOutages, &NewOutages},
        {kAddresses, &NewAddressChanges},
        {kViews, &NewViewReaders},
        {kBatches, &NewBatchUsers},
        {kLimits, &NewRateLimits}}) {
    if (!profile_.has(kind)) continue;
    workloads_.push_back(make(this, SeedOf(FaultName(kind))));
  }
  if (profile_.has(kLargeValues)) {
    workloads_.push_back(NewPressure(this, SeedOf("pressure")));
  }
}

World::~World() {
  faults_.reset();
  for (const auto& workload : workloads_) workload->Close();
  queue_.Clear();
  clients_.clear();
  servers_.clear();
}

Health& World::health() { return faults_->health(); }

SimServer* World::FindServer(raft::NodeId id) {
  for (const auto& server : servers_) {
    if (server->has_identity() && server->id() == id) return server.get();
  }
  return nullptr;
}

SimServer* World::FindServer(const kv::Address& address) {
  const auto number = static_cast<size_t>(address.port - 5000);
  if (number >= servers_.size()) return nullptr;
  return servers_[number].get();
}

SimServer* World::ServerAt(const kv::Address& address) {
  SimServer* const server = FindServer(address);
  return server != nullptr && server->address() == address ? server : nullptr;
}

void World::Rename(SimServer* server, std::string host) {
  file_.servers[server->index()].address.host = host;
  server->set_host(std::move(host));
}

std::shared_ptr<const kv::ClusterMap> World::NewestMap() {
  std::shared_ptr<const kv::ClusterMap> newest;
  for (const auto& server : servers_) {
    if (!server->running()) continue;
    auto map = server->maps()->Get();
    if (newest == nullptr || map->epoch > newest->epoch) newest = map;
  }
  return newest;
}

SimServer* World::LeaderOf(raft::GroupId group) {
  SimServer* leader = nullptr;
  raft::Term term;
  for (const auto& server : servers_) {
    const SeenReplica* seen = server->Seen(group);
    if (seen != nullptr && seen->leader && seen->term > term) {
      leader = server.get();
      term = seen->term;
    }
  }
  return leader;
}

SimServer* World::Outdated(const kv::ClusterMap& map) {
  for (const auto& server : servers_) {
    if (!server->has_identity() ||
        server->feature_level() >= map.feature_level) {
      continue;
    }
    const kv::NodeInfo* node = map.FindNode(server->id());
    if (node != nullptr && node->state != kv::NodeState::kLeft) {
      return server.get();
    }
  }
  return nullptr;
}

bool World::CanLoseDisk(const SimServer& server, bool keeps_votes) {
  for (const auto& other : servers_) {
    if (other->suspect()) return false;
    if (!other->later() && !other->has_identity()) return false;
  }
  const auto map = NewestMap();
  if (map == nullptr || !server.has_identity()) return false;
  for (const kv::GroupInfo& group : map->groups) {
    const raft::Configuration* now = checks_.configuration(group.id);
    if (group.changing() || now == nullptr || now->joint()) return false;
    size_t others = 0;
    size_t able = 0;  // to vote for whoever has the most of them
    for (raft::NodeId voter : now->voters) {
      const SimServer* holder = FindServer(voter);
      if (holder == nullptr || holder == &server ||
          faults_->lost().IsDead(voter)) {
        continue;
      }
      const ShadowLog* log = holder->DurableLog(group.id);
      able += log != nullptr && holder->directory().lost_logs().empty();
      others +=
          log != nullptr && log->Covers(checks_.committed_position(group.id));
    }
    // Who keeps its votes lets nobody lead who lacks what it had.
    if (others == 0) return false;
    if ((keeps_votes ? able : others) * 2 <= now->voters.size()) return false;
  }
  return true;
}

// ---- the run ----

void World::Step() {
  Task task = queue_.Take();
  task();
}

void World::RunUntil(uint64_t time) {
  while (!checks_.failed() && !queue_.empty() && queue_.next_time() <= time) {
    if (queue_.events() > kMaxEvents) {
      return checks_.Fail("P9 events without end");
    }
    Step();
  }
  if (!checks_.failed()) queue_.PassTo(time);
}

template <typename F>
bool World::RunUntilTrue(uint64_t nanos, F&& done) {
  const uint64_t end = now() + nanos;
  while (!checks_.failed()) {
    if (done()) return true;
    if (now() >= end) return false;
    RunUntil(now() + 100 * kMillisecond);
  }
  return true;  // another failure is told of
}

Result World::Run(const std::function<void()>& interlude) {
  for (const auto& server : servers_) {
    if (!server->later()) server->Start();
  }
  for (const auto& client : clients_) client->Start();
  if (applications_ != nullptr) applications_->Start();
  if (backups_ != nullptr) backups_->Start();
  if (ranges_ != nullptr) ranges_->Start();
  for (const auto& workload : workloads_) workload->Start();
  // So that the cluster forms as a new one.
  RunUntil(3 * kSecond);
  CheckIdentities();
  faults_->Start();
  if (interlude) interlude();
  RunUntil(uint64_t{options_.seconds} * kSecond * 3 / 4);
  if (!checks_.failed()) Calm();
  Finish();
  return result_;
}

void World::CheckIdentities() {
  for (const auto& server : servers_) {
    if (!server->running() || server->gone()) continue;
    const bool refused =
        std::any_of(servers_.begin(), servers_.end(), [&](const auto& other) {
          return other != server && other->directory().HasMet(server->id()) &&
                 !other->directory()
                      .CheckPeer(server->id(),
                                 server->directory().identity().incarnation)
                      .ok();
        });
    if (refused) {
      return checks_.Fail(
          absl::StrCat("P10 server ", server->index(),
                       " lost its disk and says that it is what it was"));
    }
  }
  queue_.Add(now() + 2 * kSecond, [this] { CheckIdentities(); });
}

bool World::CanDoWithout(const SimServer& server) {
  const auto map = NewestMap();
  if (map == nullptr || server.suspect()) return false;
  size_t spares = 0;
  for (const auto& other : servers_) {
    if (other->suspect()) return false;
    const kv::NodeInfo* node =
        other->has_identity() ? map->FindNode(other->id()) : nullptr;
    if (other.get() == &server || other->gone() || node == nullptr ||
        node->state != kv::NodeState::kActive ||
        may_leave_.contains(node->id)) {
      continue;
    }
    spares += std::none_of(
        map->groups.begin(), map->groups.end(),
        [&](const kv::GroupInfo& group) { return group.Concerns(node->id); });
  }
  size_t buried = 1;
  for (const auto& other : servers_) buried += other->gone() ? 1 : 0;
  if (spares < buried) return false;
  for (const kv::GroupInfo& group : map->groups) {
    const raft::Configuration* now = checks_.configuration(group.id);
    if (now == nullptr) return false;
    for (const std::vector<raft::NodeId>* half :
         {&now->voters, &now->outgoing, &group.target, &group.members}) {
      size_t there = 0;
      for (raft::NodeId voter : *half) {
        const SimServer* holder = FindServer(voter);
        if (holder == nullptr || holder == &server || holder->gone()) continue;
        const ShadowLog* log = holder->DurableLog(group.id);
        there +=
            log != nullptr && log->Covers(checks_.committed_position(group.id));
      }
      if (!half->empty() && there * 2 <= half->size()) return false;
    }
  }
  return true;
}

void World::BurySome() {
  if (!profile_.has(Fault::kReplace)) return;
  for (const auto& server : servers_) {
    if (!server->has_identity() || server->gone() || random_.Chance(1, 2) ||
        !CanDoWithout(*server)) {
      continue;
    }
    Bury(server.get());
  }
}

void World::Bury(SimServer* server) {
  journal_.Note("buried", server->index());
  server->Bury();
  ++result_.buried;
}

std::string World::DescribeMap() {
  const auto map = NewestMap();
  if (map == nullptr) return "";
  const auto names = [this](const std::vector<raft::NodeId>& nodes) {
    return absl::StrJoin(nodes, ",", [this](std::string* out, raft::NodeId id) {
      const SimServer* server = FindServer(id);
      absl::StrAppend(out, server == nullptr ? -1 : server->index(),
                      server != nullptr && server->running() ? "" : "(down)");
    });
  };
  constexpr const char* kStates[] = {"serving", "forming", "draining"};
  std::string text;
  for (const kv::GroupInfo& group : map->groups) {
    absl::StrAppend(&text, "\n  group ", group.id.value(), ": ",
                    kStates[static_cast<size_t>(group.state)], ", ",
                    std::count(map->slots.begin(), map->slots.end(), group.id),
                    " slots, members ", names(group.members), ", target ",
                    names(group.target), ", planned ", names(group.planned));
  }
  absl::StrAppend(&text, "\n  spares: ", names(map->Spares()));
  if (SimServer* leader = LeaderOf(kv::kDirectoryGroup)) {
    leader->host()->ForEachReplica([&](const server::Replica& replica) {
      if (replica.group() != kv::kDirectoryGroup) return;
      absl::StrAppend(&text, "\n  planner: ", replica.Stats().planner.text);
    });
  }
  return text;
}

std::string World::DescribeReplicas() {
  std::string text;
  for (const auto& server : servers_) {
    if (server->host() == nullptr) {
      absl::StrAppend(&text, "\n  server ", server->index(), " does not run");
      continue;
    }
    absl::StrAppend(&text, "\n  server ", server->index(), ", node ",
                    server->id().value(), ", map ", server->maps()->epoch());
    server->host()->ForEachReplica([&](const server::Replica& replica) {
      absl::StrAppend(&text, "\n    group ", replica.group().value(), ": ",
                      raft::Describe(replica.core().Status()), "      ",
                      raft::Describe(replica.core().Status().configuration));
    });
  }
  return text;
}

void World::Calm() {
  journal_.Note("calm");
  calm_ = true;
  faults_->Stop();
  net_->EndFaults();
  // A group may have no leader until its servers have reached their addresses.
  const bool relocates = profile_.has(Fault::kAddresses);
  if (applications_ != nullptr && !relocates) applications_->BeginCalm();
  BurySome();
  for (const auto& server : servers_) {
    server->EndFaults();
    if (!server->later() || server->has_identity()) server->Start();
  }
  for (const auto& workload : workloads_) {
    std::string what;
    if (!RunUntilTrue(kEndingNanos,
                      [&] { return (what = workload->Recover()).empty(); })) {
      return workload->Fail(what + DescribeReplicas());
    }
  }
  if (applications_ != nullptr && relocates) applications_->BeginCalm();
  if (!RunUntilTrue(kRecoveryNanos + 10 * kElectionNanos,
                    [this] { return AllLed(); })) {
    return checks_.Fail(
        absl::StrCat("P9 no leader within ten election timeouts", DescribeMap(),
                     DescribeReplicas()));
  }
  if (!RunUntilTrue(
          10 * kElectionNanos + (result_.lost_groups > 0 ? kOperatorNanos : 0),
          [this] { return !slots_.Unserved(*NewestMap()); })) {
    return checks_.Fail(
        absl::StrCat("P9 nobody serves slot ", *slots_.Unserved(*NewestMap()),
                     " within ten election timeouts", DescribeReplicas()));
  }
  RunUntil(uint64_t{options_.seconds} * kSecond);
  for (const auto& client : clients_) client->Stop();
  if (applications_ != nullptr) applications_->Stop();
  if (backups_ != nullptr) backups_->Stop();
  if (ranges_ != nullptr) ranges_->Stop();
  for (const auto& workload : workloads_) workload->Stop();
  auto all = [this](auto&& is) {
    return std::all_of(clients_.begin(), clients_.end(), is);
  };
  if (!RunUntilTrue(kAnswerNanos, [&] {
        return all([](const auto& client) { return client->idle(); });
      })) {
    return checks_.Fail("P9 an operation has no answer");
  }
  for (const auto& client : clients_) client->ReadAll();
  if (!RunUntilTrue(kAnswerNanos, [&] {
        return all([](const auto& client) { return client->has_read_all(); });
      })) {
    return checks_.Fail(absl::StrCat("P9 a read has no answer in the calm",
                                     DescribeReplicas()));
  }
  AwaitEndings();
  AwaitWorkloads();
  if (applications_ != nullptr) AwaitApplications();
  if (backups_ != nullptr) AwaitBackups();
  if (ranges_ != nullptr) AwaitRanges();
  std::string why;
  // Only a consistency check finds silent damage, and after one that took
  // seconds, the next may be a hundred times as long away.
  const bool damaged = std::ranges::any_of(
      servers(), [](const auto& server) { return server->damaged(); });
  if (!RunUntilTrue(damaged ? 10 * kEqualNanos : kEqualNanos,
                    [&] { return AllEqual(&why); })) {
    return checks_.Fail(
        absl::StrCat("P9 not all are equal: ", why, DescribeMap()));
  }
  if (expects_key_ && !WhoLacksTheKey(this).empty()) {
    return checks_.Fail(
        absl::StrCat("P5 a key is gone from", WhoLacksTheKey(this)));
  }
  if (!checks_.failed() && !checks_.past_is_lost()) CheckHistories();
}

void World::AwaitEndings() {
  std::string what;
  const bool ended = RunUntilTrue(kEndingNanos, [&] {
    const auto map = NewestMap();
    what = map == nullptr ? "no server runs" : faults_->Unfinished(*map);
    return what.empty();
  });
  if (!ended) checks_.Fail(absl::StrCat("P15 ", what, DescribeMap()));
  if (!RunUntilTrue(kEndingNanos, [&] {
        return (what = faults_->sizes().Unfinished(*NewestMap())).empty();
      })) {
    checks_.Fail(absl::StrCat("P47 ", what, DescribeMap()));
  }
  faults_->elections().Stop();
}

void World::AwaitWorkloads() {
  for (const auto& workload : workloads_) {
    if (!RunUntilTrue(kEndingNanos, [&] { return workload->finished(); })) {
      workload->Fail("the last round does not succeed" + DescribeMap());
    }
  }
}

void World::AwaitApplications() {
  std::string what;
  const bool ended = RunUntilTrue(2 * kEndingNanos, [&] {
    what = applications_->Unfinished();
    return what.empty();
  });
  if (!ended) checks_.Fail(absl::StrCat("P21 ", what, DescribeMap()));
  applications_->CloseWatches();
}

void World::AwaitBackups() {
  std::string what;
  const bool ended = RunUntilTrue(kEndingNanos, [&] {
    what = backups_->Unfinished();
    return what.empty();
  });
  if (!ended) checks_.Fail(absl::StrCat("P27 ", what, DescribeMap()));
}

void World::AwaitRanges() {
  std::string what;
  const bool ended = RunUntilTrue(kEndingNanos, [&] {
    what = ranges_->Settle();
    return what.empty();
  });
  if (!ended) checks_.Fail(absl::StrCat("P30 ", what, DescribeMap()));
}

bool World::AllLed() {
  const auto map = NewestMap();
  // A group that was formed a moment ago may not have been made yet; one that
  // is dissolved before it was never is.
  return map != nullptr &&
         std::all_of(map->groups.begin(), map->groups.end(),
                     [this](const kv::GroupInfo& group) {
                       const bool made =
                           group.state == kv::GroupState::kServing ||
                           group.settled;
                       return !made || faults_->lost().IsLost(group) ||
                              LeaderOf(group.id) != nullptr;
                     });
}

bool World::AllEqual(std::string* why) {
  const auto map = NewestMap();
  if (map == nullptr) return false;
  for (const auto& server : servers_) {
    if (!server->running() || map->FindNode(server->id()) == nullptr) continue;
    if (server->maps()->epoch() == map->epoch) continue;
    *why = absl::StrCat("server ", server->index(), " has map ",
                        server->maps()->epoch(), ", newest is ", map->epoch);
    return false;
  }
  *why = faults_->Unfinished(*map);
  for (const auto& server : servers_) {
    if (why->empty() && server->running() && !checks_.past_is_lost()) {
      *why = ForeignData(*map, *server);
    }
  }
  if (!why->empty()) return false;
  for (const kv::GroupInfo& group : map->groups) {
    const std::string name = absl::StrCat("group ", group.id.value(), " ");
    const SimServer* leader = LeaderOf(group.id);
    if (leader == nullptr) {
      *why = absl::StrCat(name, "has no leader");
      return false;
    }
    const std::string busy = slots_.Busy(*map, group.id);
    if (!busy.empty()) {
      *why = absl::StrCat(name, busy);
      return false;
    }
    const raft::Index end = leader->Seen(group.id)->last;
    std::vector<uint64_t> hashes;
    for (raft::NodeId member : group.members) {
      if (faults_->lost().IsDead(member)) continue;
      SimServer* server = FindServer(member);
      const SeenReplica* seen =
          server == nullptr ? nullptr : server->Seen(group.id);
      if (seen == nullptr || seen->applied != end) {
        *why = absl::StrCat(name, "member ",
                            server == nullptr ? -1 : server->index(), " is at ",
                            seen == nullptr ? 0 : seen->applied.value(), " of ",
                            end.value());
        return false;
      }
      bool fault = false;
      const auto hash_it = [&](const server::Replica& replica) {
        if (replica.group() != group.id) return;
        const auto hash = replica.machine().Hash();
        hashes.push_back(hash.ok() ? hash->hash : 0);
        fault = !replica.Stats().fault.empty();
      };
      server->Inspect([&] { server->host()->ForEachReplica(hash_it); });
      if (server->host() != nullptr && !checks_.past_is_lost()) {
        const std::string left =
            SlotChecks::Leftovers(*map, group.id, server->store());
        if (!left.empty()) {
          *why = absl::StrCat(name, "server ", server->index(), " ", left);
          return false;
        }
      }
      if (fault || server->damaged()) {
        *why =
            absl::StrCat(name, "is to be rebuilt on server ", server->index());
        return false;
      }
    }
    if (expects_key_ && !WhoLacksTheKey(this).empty()) {
      *why = absl::StrCat(name, "lacks a key on", WhoLacksTheKey(this));
      return false;
    }
    if (!checks_.past_is_lost() &&
        std::adjacent_find(hashes.begin(), hashes.end(),
                           std::not_equal_to<>()) != hashes.end()) {
      checks_.Fail(absl::StrCat("P5 ", name, "ends in different states"));
    }
  }
  return true;
}

void World::CheckHistories() {
  std::vector<test::Operation> puts;
  std::map<std::string, std::vector<test::Operation>> appends;
  for (const auto& client : clients_) {
    for (const test::Operation& operation : client->history()) {
      if (operation.key.starts_with("put")) {
        puts.push_back(operation);
      } else {
        appends[operation.key].push_back(operation);
      }
    }
  }
  const std::string falls = FallingVersion(clients_);
  if (!falls.empty()) {
    return checks_.Fail(absl::StrCat("P7 versions of ", falls, " fall"));
  }
  // The one is exact without a search; the other knows all operations.
  const bool mixed = profile_.delete_percent + profile_.cas_percent > 0;
  auto violation = mixed ? test::CheckMixed(puts, &result_.undecided)
                         : test::CheckPuts(puts);
  if (!violation && !mixed) violation = test::CheckVersions(puts);
  if (violation) return checks_.Fail(absl::StrCat("P7 ", violation->text));
  const auto map = NewestMap();
  for (const auto& [key, operations] : appends) {
    const SimServer* leader = LeaderOf(map->OwnerOf(SlotOf(key)));
    test::Stored final_value;
    const_cast<SimServer*>(leader)->host()->ForEachReplica(
        [&, &wanted = key](const server::Replica& replica) {
          if (replica.group() != map->OwnerOf(SlotOf(wanted))) return;
          const auto value = replica.machine().Get(wanted);
          if (value.ok() && value->found) final_value = value->value;
        });
    violation = test::CheckAppends(operations, key, final_value);
    if (violation) return checks_.Fail(absl::StrCat("P7 ", violation->text));
  }
}

void World::Finish() {
  result_.failure = checks_.failure();
  result_.profile = profile_.Describe();
  result_.digest = journal_.digest();
  result_.nanos = now();
  result_.events = queue_.events();
  result_.pairs = meetings_.pairs();
  result_.leaders = checks_.leaders();
  result_.hashes = checks_.hashes();
  result_.moves_taken = slots_.taken();
  result_.moves_given_up = slots_.given_up();
  result_.moves_compared = slots_.compared();
  if (const auto map = NewestMap()) {
    result_.epochs = map->epoch;
    result_.moves = map->moves_started;
  }
  if (!result_.failure.empty()) result_.last = journal_.Last();
}

Result Simulate(const Options& options) {
  World world(options);
  Result result = world.Run();
  if (result.failure.empty() && world.profile().has(Fault::kNewCluster)) {
    RestoreIntoNewCluster(&world, options, &result);
  }
  if (result.failure.empty() && world.profile().has(Fault::kPutBack)) {
    PutCopiesBack(&world, options, &result);
  } else {
    FollowInNewCluster(&world, options, &result);
  }
  return result;
}

void AddLaterWorld(const Result& later, absl::string_view what,
                   Result* result) {
  result->digest ^= later.digest;
  result->events += later.events;
  result->pairs |= later.pairs;
  for (const auto count :
       {&Result::program_crashes, &Result::steps, &Result::chains_entered,
        &Result::rebuilds, &Result::mismatches, &Result::promotions}) {
    result->*count += later.*count;
  }
  if (later.failure.empty()) return;
  result->failure = absl::StrCat(later.failure, " (", what, ")");
  result->last = later.last;
  result->nanos = later.nanos;
  absl::StrAppend(&result->profile, "; then ", later.profile);
}

}  // namespace kv739::world

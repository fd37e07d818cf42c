#include "tests/simulation/disaster/disaster.h"

#include <algorithm>
#include <memory>
#include <tuple>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "kv/apply/session_table.h"
#include "kv/directory/recovery_change.h"
#include "kv/format/records.h"
#include "kv/slots/slots.h"
#include "tests/simulation/checks/world_endings.h"
#include "tests/simulation/machine/sim_clients.h"
#include "tests/simulation/machine/sim_net.h"
#include "tests/simulation/machine/sim_server.h"

namespace kv739::world {
namespace {

Options DisasterOptions(uint64_t seed, bool trace) {
  Options options;
  options.seed = seed;
  options.trace = trace;
  options.without.set();
  for (const Fault fault : {Fault::kDuplicate, Fault::kReorder,
                            Fault::kSnapshots, Fault::kClockRate}) {
    options.without.reset(static_cast<size_t>(fault));
  }
  return options;
}

Profile DisasterProfile(uint64_t seed, const DisasterShape& shape) {
  Profile profile = DrawProfile(DisasterOptions(seed, false));
  profile.servers = shape.servers;
  profile.groups_per_five = shape.groups_per_five;
  profile.faults.set(static_cast<size_t>(Fault::kGroupsOfThree),
                     shape.group_size == 3);
  profile.clients = 3;
  profile.workers = 1;
  profile.think_ms = 300;
  profile.value_bytes = 16;
  profile.move_page_bytes = 1;
  return profile;
}

}  // namespace

DisasterShape DrawDisaster(uint64_t seed) {
  const std::vector<DisasterShape> shapes = {
      {5, 1, {0, 2, 4}},        {10, 1, {0, 1, 2, 3, 4}},
      {10, 1, {5, 6, 7, 8, 9}}, {10, 1, {5, 6, 7}},
      {10, 1, {0, 1, 2, 9}},    {10, 1, {0, 1, 2, 5, 6, 7}},
      {7, 1, {1, 2, 3, 4}},     {7, 1, {0, 1, 2, 3, 4}},
      {3, 1, {0, 1}},           {10, 1, {0, 1, 2, 3, 4, 5, 6, 7}}};
  DisasterShape shape = shapes[seed % shapes.size()];
  shape.lagging = seed % 7 == 3;
  shape.groups_per_five =
      static_cast<int>(1 + seed / shapes.size() % (shape.servers < 10 ? 3 : 2));
  return shape;
}

Disaster::Disaster(uint64_t seed, DisasterShape shape, bool trace)
    : shape_(std::move(shape)),
      world_(DisasterOptions(seed, trace), DisasterProfile(seed, shape_)),
      random_(world_.SeedOf("disaster")),
      operator_(&world_,
                [this](uint64_t nanos) {
                  Pass(nanos);
                  CompareReplicas(/*only_renewed=*/true);
                }),
      workload_(&world_) {}

void Disaster::Fail(const std::string& what) {
  world_.checks().Fail(absl::StrCat("P32 ", what, world_.DescribeMap()));
}

bool Disaster::IsLost(int server) const {
  return absl::c_linear_search(shape_.lost, server);
}

std::vector<std::string> Disaster::Addresses(bool lost) const {
  std::vector<std::string> addresses;
  for (const auto& server : world_.servers_) {
    if (IsLost(server->index()) == lost) {
      addresses.push_back(server->address().ToString());
    }
  }
  return addresses;
}

void Disaster::ForEachReplica(
    const std::function<void(SimServer&, const server::Replica&)>& visit) {
  for (const auto& server : world_.servers()) {
    if (!server->running()) continue;
    server->host()->ForEachReplica([&](const server::Replica& replica) {
      if (!replica.vacant()) visit(*server, replica);
    });
  }
}

void Disaster::Await(uint64_t nanos,
                     const std::function<std::string()>& missing) {
  const uint64_t end = world_.now() + nanos;
  while (!world_.checks().failed()) {
    const std::string what = missing();
    if (what.empty()) return;
    if (world_.now() >= end) return Fail(what + world_.DescribeReplicas());
    Pass(50 * kMillisecond);
  }
}

kv::Result Disaster::Put(SimClient* client, const std::string& key) {
  kv::Request request;
  request.action = kv::Action::kPut;
  request.key = key;
  const auto result = std::make_shared<std::optional<kv::Result>>();
  client->Execute(std::move(request), nullptr,
                  [result](kv::Result one) { *result = std::move(one); });
  Await(60 * kSecond, [&] { return *result ? "" : "a put has no response"; });
  return result->value_or(kv::Failure(kv::Code::kUnknown, ""));
}

std::string Disaster::Run() {
  RunUntilLoss();
  wiped_early_ = random_.Chance(1, 5);
  for (const auto& server : world_.servers()) {
    if (IsLost(server->index()) && wiped_early_) {
      server->Wipe();
      server->Start();
    } else if (!IsLost(server->index()) && random_.Chance(1, 4)) {
      server->Crash(random_.Chance(1, 2), 200 * kMillisecond);
    }
  }
  Pass(2 * kSecond);
  // During a recovery, all groups begin to count from the same floor.
  const kv::Version earlier = workload_.highest_acknowledged();
  Recover();
  workload_.ExpectVersionsAbove(earlier);
  for (const auto step :
       {&Disaster::CheckOwners, &Disaster::CheckKeys, &Disaster::OpenLostSlots,
        &Disaster::CheckLostAreIgnored, &Disaster::BringBackLost}) {
    if (!world_.checks().failed()) (this->*step)();
  }
  workload_.Stop();
  for (const auto& client : world_.clients()) client->Stop();
  Await(180 * kSecond, [this] { return Unfinished(); });
  if (!world_.checks().failed()) CheckKeys();
  return world_.checks().failure();
}

// ---- the loss ----

void Disaster::Isolate(int server, bool blocked) {
  for (int other = 0; other < shape_.servers; ++other) {
    if (other == server) continue;
    world_.net().Block(server, other, blocked);
    world_.net().Block(other, server, blocked);
  }
}

void Disaster::RunUntilLoss() {
  for (const auto& server : world_.servers()) server->Start();
  for (const auto& client : world_.clients()) client->Start();
  Await(20 * kSecond, [this] {
    return absl::c_all_of(world_.servers(),
                          [](const auto& server) {
                            return server->running() &&
                                   server->maps()->Get()->opened();
                          })
               ? ""
               : "the cluster does not start";
  });
  workload_.Start();
  Pass(random_.Between(800, 2'000) * kMillisecond);
  // Some survivors fall behind, and miss writes with versions from the future.
  std::vector<int> isolated;
  const uint64_t lag_ms = random_.Chance(1, 3) ? 20 : 900;
  const uint64_t least_ms = shape_.lagging ? 700 : 0;
  for (int server = 0; server < shape_.servers; ++server) {
    if (IsLost(server) || (random_.Chance(1, 4) && !shape_.lagging)) continue;
    const int first = server / shape_.group_size * shape_.group_size;
    if (absl::c_none_of(shape_.lost, [&](int lost) {
          return lost >= first && lost < first + shape_.group_size;
        })) {
      continue;
    }
    Isolate(isolated.emplace_back(server), true);
    Pass((least_ms + random_.Below(lag_ms)) * kMillisecond);
  }
  for (const int lost : shape_.lost) {
    world_.servers()[lost]->clock().StepWall(3'600'000);
  }
  if (!isolated.empty() && random_.Chance(1, 2)) world_.clients()[0]->Crash();
  Pass(random_.Below(lag_ms * 1'000) * kMicrosecond);
  world_.journal().Note("disaster");
  workload_.StopMoves();
  for (const kv::GroupInfo& group : world_.NewestMap()->groups) {
    last_sessions_[group.id] = workload_.LastSession(group.id);
  }
  for (const int lost : shape_.lost) {
    SimServer& server = *world_.servers()[lost];
    lost_ids_.push_back(server.id());
    server.Crash(true, 0);
    server.clock().StepWall(-3'600'000);
  }
  for (const int server : isolated) Isolate(server, false);
  world_.checks().GiveUpOnThePast();
  Pass(2 * kSecond);
}

// ---- the recovery ----

absl::StatusOr<recovery::Plan> Disaster::MakePlan() {
  return recovery::MakePlan(&operator_, Addresses(false), Addresses(true));
}

void Disaster::NoteWhatSurvives() {
  std::map<raft::GroupId, const server::Replica*> best;
  const auto end = [](const server::Replica* replica) {
    const raft::LogPosition last = replica->core().log_end();
    return std::tuple(last.term, last.index, replica->core().commit());
  };
  ForEachReplica([&](SimServer& /*server*/, const server::Replica& replica) {
    const server::Replica*& known = best[replica.group()];
    if (known == nullptr || end(known) < end(&replica)) known = &replica;
  });
  expected_.clear();
  for (const auto& [group, replica] : best) {
    const auto table = replica->machine().slots();
    const std::vector<bool> held = table != nullptr
                                       ? kv::HeldSlots(*table)
                                       : std::vector(kv::kSlotCount, true);
    const auto view = replica->machine().NewView();
    for (const std::string& key : workload_.keys()) {
      std::string data_key;
      std::string record;
      kv::SetDataKey(group, world_.slot_function(), key, &data_key);
      kv::StoredValue value;
      const kv::Slot slot = world_.SlotOf(key);
      if (!held[slot] || !view->Get(data_key, &record).value_or(false) ||
          !kv::DecodeValueRecord(data_key, record, &value)) {
        continue;
      }
      Expected& expected = expected_[key];
      const bool fenced = table != nullptr && !table->served[slot];
      const bool behind = replica->applied() < replica->core().last_index();
      if (!(fenced && behind))
        expected.kept = std::max(expected.kept, value.version);
      if (value.version <= expected.version) continue;
      expected.version = value.version;
      expected.may_be_released = fenced || behind;
    }
  }
}

void Disaster::LoseTheSeedToo(const recovery::Plan& plan) {
  const raft::NodeId seed = plan.order.groups.front().seed;
  SimServer* const server = seed ? world_.FindServer(seed) : nullptr;
  if (server == nullptr || Addresses(false).size() < 2 ||
      IsLost(server->index())) {
    return;
  }
  world_.journal().Note("the seed is lost", server->index());
  server->EndFaults();
  server->Start();  // cancels a pending restart
  server->Crash(true, 0);
  shape_.lost.push_back(server->index());
  lost_ids_.push_back(seed);
  expected_.clear();
  last_sessions_.clear();
  Pass(2 * kSecond);
}

void Disaster::Recover() {
  bool loses_seed = !wiped_early_ && random_.Chance(1, 5);
  operator_.Disturb(random_.Chance(1, 3) ? 0 : random_.Between(1, 6));
  absl::Status problem;
  bool first = true;
  for (int run = 0; run < 20 && !world_.checks().failed(); ++run) {
    const absl::StatusOr<recovery::Plan> made = MakePlan();
    problem = made.status();
    if (!first && absl::IsFailedPrecondition(problem) &&
        !world_.NewestMap()->recovery.running() &&
        world_.NewestMap()->recovery.order.number != 0) {
      problem = absl::OkStatus();  // the interrupted run had finished
      report_.lost_slots = world_.NewestMap()->restore.lost_slots;
      break;
    }
    if (made.ok()) {
      if (std::exchange(first, false)) NoteWhatSurvives();
      const recovery::Plan plan =
          recovery::DecodePlan(EncodePlan(*made)).value();
      if (loses_seed) operator_.InterruptAfter(random_.Between(2, 12));
      const auto report = recovery::ApplyPlan(&operator_, plan);
      operator_.InterruptAfter(UINT64_MAX);
      problem = report.status();
      if (report.ok()) {
        report_ = *report;
        CheckSessions(plan);
        break;
      }
      if (std::exchange(loses_seed, false)) LoseTheSeedToo(plan);
    }
    if (absl::IsFailedPrecondition(problem)) break;
    Pass(kSecond);
  }
  operator_.Calm();
  if (!problem.ok()) return Fail(problem.ToString());
  for (const auto& server : world_.servers()) server->EndFaults();
}

// ---- afterwards ----

void Disaster::CheckSessions(const recovery::Plan& plan) {
  ForEachReplica([&](SimServer& /*server*/, const server::Replica& replica) {
    const uint64_t opened = replica.machine().last_session_number();
    const kv::SessionId last = last_sessions_[replica.group()];
    const kv::BrokenGroup* const broken = plan.order.Find(replica.group());
    // A group without sessions begins at a random number, far from the old
    // ones.
    constexpr uint64_t kNear = uint64_t{1} << 28;
    if (broken != nullptr && replica.applied() >= plan.order.start.index &&
        !kv::IsSessionOf(replica.group(), last, opened) &&
        kv::IsSessionOf(replica.group(), last, opened + kNear)) {
      Fail("a lost session id can be given again");
    }
  });
}

void Disaster::CompareReplicas(bool only_renewed) {
  const auto map = world_.NewestMap();
  if (map == nullptr || map->recovery.order.number == 0) return;
  const raft::Index start = map->recovery.order.start.index;
  ForEachReplica([&](SimServer& server, const server::Replica& replica) {
    if (only_renewed ? replica.applied() != start : replica.applied() < start) {
      return;
    }
    const auto hash = replica.machine().Hash();
    if (!hash.ok() || hash->index != replica.applied()) return;
    const auto [known, first] =
        hashes_.try_emplace({replica.group(), hash->index}, hash->hash);
    if (known->second == hash->hash) return;
    Fail(absl::StrCat("server ", server.index(), " has another state of group ",
                      replica.group().value()));
  });
}

void Disaster::CheckOwners() {
  Await(10 * kSecond, [this] {
    CompareReplicas();
    const auto map = world_.NewestMap();
    if (map == nullptr) return "no server runs";
    std::vector<int> owners(kv::kSlotCount);
    ForEachReplica([&](SimServer& /*server*/, const server::Replica& replica) {
      const auto table = replica.machine().slots();
      if (!replica.IsLeader() || table == nullptr) return;
      for (kv::Slot slot = 0; slot < kv::kSlotCount; ++slot) {
        if (!table->served[slot]) continue;
        owners[slot] += map->OwnerOf(slot) == replica.group() ? 1 : 2;
      }
    });
    if (*absl::c_max_element(owners) > 1) {
      Fail("a group serves a slot of another one");
    }
    return absl::c_linear_search(owners, 0) ? "a slot has no owner" : "";
  });
}

void Disaster::CheckKeys() {
  Await(10 * kSecond, [this]() -> std::string {
    std::map<std::string, kv::Version> found;
    ForEachReplica([&](SimServer& /*server*/, const server::Replica& replica) {
      for (const std::string& key : workload_.keys()) {
        const auto value = replica.machine().Get(key);
        if (replica.IsLeader() && value.ok() && value->served) {
          found[key] = value->version;
        }
      }
    });
    for (const auto& [key, expected] : expected_) {
      if (!found.contains(key)) return "nobody serves " + key;
      if (found[key] < expected.version &&
          (expected.kept == 0 || found[key] < expected.kept) &&
          !(expected.may_be_released &&
            absl::c_binary_search(report_.lost_slots, world_.SlotOf(key)))) {
        Fail(absl::StrCat(
            "a survivor had a later version of ", key, " in slot ",
            world_.SlotOf(key), ": ", expected.version, " and not ", found[key],
            absl::c_binary_search(report_.lost_slots, world_.SlotOf(key))
                ? "; the slot is lost"
                : ""));
      }
    }
    return "";
  });
}

void Disaster::OpenLostSlots() {
  SimClient* const client = world_.clients()[1].get();
  for (const std::string& key : workload_.keys()) {
    if (!absl::c_binary_search(report_.lost_slots, world_.SlotOf(key)))
      continue;
    if (Put(client, key).ok()) Fail("a lost slot is open");
    break;
  }
  const auto opened = recovery::OpenLostSlots(&operator_, Addresses(false));
  if (!opened.ok()) return Fail(opened.status().ToString());
  if (*opened != report_.lost_slots) return Fail("other slots were opened");
  // Every client has lived through it, and must find the new generation.
  for (const auto& one : world_.clients()) {
    const std::string& key = workload_.keys()[random_.Below(32)];
    Await(20 * kSecond, [&] {
      CompareReplicas();
      const kv::Result result = Put(one.get(), key);
      return result.ok() ? "" : "a client cannot write: " + result.message;
    });
  }
}

// What lost servers would send, if they formed their old group again.
void Disaster::CheckLostAreIgnored() {
  SimServer* leader = nullptr;
  Await(10 * kSecond, [&] {
    leader = world_.LeaderOf(kv::kDirectoryGroup);
    return leader != nullptr ? "" : "group 0 has no leader";
  });
  if (leader == nullptr) return;
  leader->Deliver([leader, from = lost_ids_.front()] {
    leader->host()->OnNodeMessage(
        from,
        {server::NodeMessage::Kind::kDirectoryChange,
         kv::EncodeDirectoryChange(kv::SetBalancing{kv::Balancing::kPaused})});
  });
  Pass(300 * kMillisecond);
  if (world_.NewestMap()->balancing == kv::Balancing::kPaused) {
    Fail("a lost server has changed the cluster map");
  }
}

void Disaster::BringBackLost() {
  if (wiped_early_) return;
  for (const int lost : shape_.lost) world_.servers()[lost]->Start();
  Await(30 * kSecond, [this] {
    CompareReplicas();
    return absl::c_all_of(shape_.lost,
                          [this](int lost) {
                            const SimServer& server = *world_.servers()[lost];
                            return server.gone() &&
                                   server.state() == SimServer::State::kDown;
                          })
               ? ""
               : "a lost server runs with its old disk";
  });
  for (const int lost : shape_.lost) {
    world_.servers()[lost]->Wipe();
    world_.servers()[lost]->Start();
  }
}

std::string Disaster::Unfinished() {
  const auto map = world_.NewestMap();
  for (const auto& server : world_.servers()) {
    if (!server->running()) return "a server has not joined";
  }
  std::string what = OpenOperation(*map);
  if (what.empty() && kv::FindBorrowedServer(*map)) {
    what = "group 0 keeps a borrowed server";
  }
  for (const kv::GroupInfo& group : map->groups) {
    if (what.empty() &&
        group.members.size() <
            std::min<size_t>(shape_.servers, shape_.group_size)) {
      what = absl::StrCat("group ", group.id.value(), " has too few voters");
    }
    if (what.empty() && group.members.size() > map->group_size) {
      what = absl::StrCat("group ", group.id.value(), " has too many voters");
    }
  }
  // This also finds intents, decisions, and keys of other groups' slots.
  std::map<raft::GroupId, uint64_t> hashes;
  ForEachReplica([&](SimServer& server, const server::Replica& replica) {
    if (what.empty()) {
      what = SlotChecks::Leftovers(*map, replica.group(), server.store());
    }
    if (!what.empty()) return;
    const uint64_t hash = replica.machine().Hash()->hash;
    if (hashes.try_emplace(replica.group(), hash).first->second != hash) {
      what = absl::StrCat("group ", replica.group().value(), " differs");
    }
  });
  return what;
}

}  // namespace kv739::world

// Slots move between the groups of real hosts while clients read and write;
// leaders die, moves are cancelled, answers are lost.
#include <gtest/gtest.h>

#include <algorithm>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "kv/directory/directory.h"
#include "kv/format/records.h"
#include "server/replica/move/slot_message.h"
#include "tests/support/host_cluster.h"
#include "tests/support/requests.h"

namespace kv739::server {
namespace {

using raft::GroupId;
using testing::HostCluster;

constexpr GroupId kSource{0};
constexpr GroupId kDestination{1};
constexpr int kKeys = 12;

// A key or two a page and a page every few ticks, so that much can happen on
// the way.
HostOptions SlowMoves() {
  HostOptions options;
  options.mover.page_bytes = 64;
  options.mover.bytes_per_second = 800;
  return options;
}

// Appends to keys and reads them, as a client does: every append has an
// identity in the group that it was sent to, and keeps it until that group has
// said what became of it.
class Client {
 public:
  explicit Client(HostCluster* cluster) : cluster_(cluster) {}

  struct Append {
    std::string key;
    std::string what;
    GroupId group = raft::kNoGroup;  // whose session it has
    kv::SessionId session = 0;
    kv::Sequence sequence = 0;
  };
  // Sends it once more. True when it is done, and not before `answered`.
  bool Try(Append* append, bool answered = true) {
    if (append->session == 0) Identify(append);
    Operation operation;
    label::Set(&operation, label::kAppend);
    operation.key = append->key;
    operation.value = append->what;
    operation.session = append->session;
    operation.sequence = append->sequence;
    operation.floor = 1;
    const kv::Result reply = Send(append->group, std::move(operation));
    if (!answered) return false;
    if (reply.code == kv::Code::kOk) {
      Saw(append->key, reply.version);
      return true;
    }
    if (reply.code == kv::Code::kWrongGroup && reply.settled) {
      append->session = 0;
      ++settled_;
    }
    cluster_->Tick();
    return false;
  }
  void Do(Append append) {
    for (int i = 0; i < 2000; ++i) {
      if (Try(&append)) return;
    }
    ADD_FAILURE() << "append to " << append.key << " does not end";
  }
  std::string Read(const std::string& key) {
    for (int i = 0; i < 2000; ++i) {
      Operation operation;
      label::Set(&operation, label::kGet);
      operation.key = key;
      kv::Result reply = Send(Owner(key), std::move(operation));
      if (reply.code == kv::Code::kOk) {
        Saw(key, reply.version);
        return reply.value;
      }
      cluster_->Tick();
    }
    ADD_FAILURE() << "read of " << key << " does not end";
    return "";
  }
  GroupId Owner(const std::string& key) const {
    return cluster_->newest_map()->OwnerOf(kv::HashSlotOf(key));
  }
  // Appends that a group has refused for good.
  int settled() const { return settled_; }

 private:
  void Identify(Append* append) {
    append->group = Owner(append->key);
    kv::SessionId& session = sessions_[append->group];
    for (int i = 0; i < 2000 && session == 0; ++i) {
      Operation operation;
      label::Set(&operation, label::kOpenSession);
      operation.group = append->group;
      session = Send(append->group, std::move(operation)).session;
      if (session == 0) cluster_->Tick();
    }
    append->session = session;
    append->sequence = ++sequences_[append->group];
  }
  kv::Result Send(GroupId group, Operation operation) {
    operation.tag = ++tag_;
    cluster_->Submit(cluster_->ElectLeader(group), std::move(operation));
    for (int i = 0; i < 200 && !cluster_->answers()->Has(tag_); ++i) {
      cluster_->Tick();
    }
    if (!cluster_->answers()->Has(tag_)) {  // it has died with its server
      kv::Result lost;
      lost.code = kv::Code::kUnknown;
      return lost;
    }
    return cluster_->answers()->Of(tag_);
  }
  // One client's reads and writes come one after the other.
  void Saw(const std::string& key, kv::Version version) {
    kv::Version& newest = versions_[key];
    EXPECT_GE(version, newest) << key << " went back";
    newest = std::max(newest, version);
  }

  HostCluster* const cluster_;
  std::map<GroupId, kv::SessionId> sessions_;
  std::map<GroupId, kv::Sequence> sequences_;
  std::map<std::string, kv::Version> versions_;
  uint64_t tag_ = 0;
  int settled_ = 0;
};

class SlotsHostTest : public ::testing::Test {
 protected:
  // Two groups on the same five nodes, each key of group 0 with a slot of its
  // own and a value.
  void Start(const HostOptions& options = SlowMoves(), int nodes = 5) {
    cluster_ =
        std::make_unique<HostCluster>(nodes, options, nodes == 5 ? 2 : 1);
    client_ = std::make_unique<Client>(cluster_.get());
    ASSERT_EQ(cluster_->map().groups.size(), 2u);
    std::set<kv::Slot> slots;
    for (int i = 0; keys_.size() < kKeys; ++i) {
      std::string key = absl::StrCat("k", i);
      if (cluster_->map().OwnerOf(kv::HashSlotOf(key)) != kSource) continue;
      if (!slots.insert(kv::HashSlotOf(key)).second) continue;
      keys_.push_back(std::move(key));
    }
    slots_.assign(slots.begin(), slots.end());
    for (const std::string& key : keys_) Append(key);
  }
  void Move(GroupId to) {
    const absl::Status status = cluster_->Change(kv::StartMove{slots_, to});
    ASSERT_TRUE(status.ok()) << status;
  }
  bool Moving() const { return !cluster_->newest_map()->moves.empty(); }
  void Append(const std::string& key) { client_->Do({key, Next(key)}); }
  // What the next append to the key has to say.
  std::string Next(const std::string& key) {
    std::string what = absl::StrCat("<append ", ++appended_, ">");
    expected_[key] += what;
    return what;
  }
  // Appends and reads until nothing moves, and `then` each time.
  void WorkWhileMoving(const std::function<void(int)>& then = {}) {
    int rounds = 0;
    for (; Moving(); ++rounds) {
      ASSERT_LT(rounds, 400) << "the move does not end";
      const std::string& key = keys_[rounds % keys_.size()];
      Append(key);
      const std::string& other = keys_[(rounds * 5 + 3) % keys_.size()];
      EXPECT_EQ(client_->Read(other), expected_[other]);
      cluster_->Tick();
      if (then) then(rounds);
    }
    EXPECT_GT(rounds, 3) << "too fast to see anything";
  }
  // Every key is there, once, in the group that has its slot, and nothing of a
  // move is left.
  void ExpectAllIn(GroupId owner) {
    if (HasFatalFailure()) return;
    for (const std::string& key : keys_) {
      EXPECT_EQ(client_->Owner(key), owner);
      EXPECT_EQ(client_->Read(key), expected_[key]) << key;
    }
    cluster_->Tick(100);
    for (const kv::GroupInfo& group : cluster_->map().groups) {
      ExpectClean(group, group.id == owner);
    }
  }
  void ExpectClean(const kv::GroupInfo& group, bool owner) {
    std::set<uint64_t> hashes;
    for (raft::NodeId id : group.members) {
      const int node = cluster_->NodeOf(id);
      SCOPED_TRACE(absl::StrCat("group ", group.id.value(), " on ", node));
      kv::Engine* engine = cluster_->engine(node);
      auto machine = kv::StateMachine::Open(engine, group.id);
      ASSERT_TRUE(machine.ok()) << machine.status();
      const auto table = (*machine)->slots();
      ASSERT_NE(table, nullptr);
      EXPECT_TRUE(table->exports.empty());
      EXPECT_TRUE(table->imports.empty());
      for (kv::Slot slot : slots_) EXPECT_EQ(table->served[slot], owner);
      // Behind the values are change records, if any.
      size_t values = 0;
      const auto view = engine->NewView();
      EXPECT_TRUE(view->Scan(kv::SpaceBegin(group.id, kv::Space::kData),
                             kv::GroupBegin(group.id + 1),
                             [&](absl::string_view, absl::string_view) {
                               ++values;
                               return true;
                             })
                      .ok());
      EXPECT_EQ(values, owner ? keys_.size() : 0);
      hashes.insert(cluster_->Hash(node, group.id).hash);
    }
    EXPECT_EQ(hashes.size(), 1u);
  }
  ReplicaStats StatsOfLeader(GroupId group) {
    const HostStats all = cluster_->Stats(cluster_->ElectLeader(group));
    for (const ReplicaStats& replica : all.replicas) {
      if (replica.group == group) return replica;
    }
    return {};
  }
  void KillLeader(GroupId group) {
    const int leader = cluster_->ElectLeader(group);
    cluster_->Crash(leader);
    cluster_->ElectLeader(group);
    cluster_->Restart(leader);
  }

  std::unique_ptr<HostCluster> cluster_;
  std::unique_ptr<Client> client_;
  std::vector<std::string> keys_;
  std::vector<kv::Slot> slots_;
  std::map<std::string, std::string> expected_;
  int appended_ = 0;
};

TEST_F(SlotsHostTest, AChecksumRequestWaitsForTheMoveToBegin) {
  Start();
  int counts = 0;
  cluster_->SetArrivalHook([&](const NodeMessage& message) {
    if (message.kind != NodeMessage::Kind::kSlots) return true;
    const SlotMessage decoded = DecodeSlotMessage(message.payload).value();
    if (std::holds_alternative<ChecksumPush>(decoded)) ++counts;
    return !std::holds_alternative<ChecksumPull>(decoded);
  });
  const int leader = cluster_->ElectLeader(kSource);
  const int late = (leader + 1) % 5;
  cluster_->Isolate(late, true);
  Move(kDestination);
  const ChecksumPull pull{kSource, cluster_->newest_map()->moves.at(0).id,
                          kDestination};
  cluster_->host(late)->OnNodeMessage(
      cluster_->map().nodes[leader].id,
      {NodeMessage::Kind::kSlots, EncodeSlotMessage(pull)});
  cluster_->Tick(3);
  cluster_->Isolate(late, false);
  cluster_->Tick(50);
  EXPECT_EQ(counts, 1);
}

TEST_F(SlotsHostTest, SlotsMoveWhileClientsWrite) {
  Start();
  const uint64_t slots = StatsOfLeader(kDestination).slots;
  Move(kDestination);
  uint64_t seen = 0;
  WorkWhileMoving([&](int) {
    const auto move = StatsOfLeader(kDestination).move;
    if (move) seen = std::max(seen, move->keys);
  });
  EXPECT_GT(seen, 0u);
  ExpectAllIn(kDestination);
  const ReplicaStats stats = StatsOfLeader(kDestination);
  EXPECT_EQ(stats.slots, slots + slots_.size());
  EXPECT_EQ(stats.moves, 1u);
  EXPECT_GT(stats.move_bytes, 0u);
  EXPECT_FALSE(stats.move);
}

TEST_F(SlotsHostTest, SlotsMoveBetweenServersAndBack) {
  Start(SlowMoves(), 10);
  Move(kDestination);
  WorkWhileMoving();
  ExpectAllIn(kDestination);
  Move(kSource);
  WorkWhileMoving();
  ExpectAllIn(kSource);
}

// The destination requests a limit of one write per second, and falls silent.
TEST_F(SlotsHostTest, OnlyWritesToMovingSlotsAreDelayedAndOnlyForAWhile) {
  Start();
  slots_.erase(
      std::find(slots_.begin(), slots_.end(), kv::HashSlotOf(keys_[0])));
  const int destination = cluster_->ElectLeader(kDestination);
  for (int node = 0; node < cluster_->size(); ++node) {
    cluster_->StallBackground(node, true);  // no page is read
  }
  cluster_->SetArrivalHook([](const NodeMessage& message) {
    return message.kind != NodeMessage::Kind::kSlots;
  });
  if (destination == cluster_->ElectLeader(kSource)) KillLeader(kSource);
  const int leader = cluster_->ElectLeader(kSource);
  ASSERT_NE(leader, cluster_->ElectLeader(kDestination));
  Move(kDestination);
  cluster_->Tick();
  const PaceRequest limit{
      kSource, cluster_->newest_map()->moves.at(0).id, kDestination, {1, 0}};
  cluster_->host(leader)->OnNodeMessage(
      cluster_->map().nodes[destination].id,
      {NodeMessage::Kind::kSlots, EncodeSlotMessage(limit)});

  const std::shared_ptr<testing::Answers> answers = cluster_->answers();
  uint64_t tag = 1'000'000;
  const auto put = [&](const std::string& key) {
    Operation operation;
    label::Set(&operation, label::kPut);
    operation.key = key;
    operation.tag = ++tag;
    cluster_->Submit(leader, std::move(operation));
    return tag;
  };
  const auto await = [&](uint64_t of) {
    for (int i = 0; i < 200 && !answers->Has(of); ++i) cluster_->Tick();
    return answers->Has(of) ? answers->Of(of).code : kv::Code::kUnknown;
  };
  EXPECT_TRUE(answers->Has(put(keys_[1])));
  const uint64_t delayed = put(keys_[1]);
  EXPECT_TRUE(answers->Has(put(keys_[0])));
  EXPECT_FALSE(answers->Has(delayed));
  EXPECT_EQ(await(delayed), kv::Code::kOverloaded);
  EXPECT_EQ(await(put(keys_[1])), kv::Code::kOk);  // when the limit expires
  EXPECT_TRUE(answers->Has(put(keys_[1])));
}

// Wherever a move is, the next leaders go on with it.
TEST_F(SlotsHostTest, BothLeadersDieBehindEachMessageBetweenTheGroups) {
  HostOptions options;
  options.mover.page_bytes = 512;
  Start(options, 10);
  int next = 0;
  for (bool lost = true; lost; ++next) {
    ASSERT_LT(next, 100);
    SCOPED_TRACE(absl::StrCat("message ", next));
    int left = next;
    lost = false;
    cluster_->SetArrivalHook([&](const NodeMessage& message) {
      if (message.kind != NodeMessage::Kind::kSlots) return true;
      lost = lost || left-- == 0;
      return !lost;
    });
    const GroupId to = next % 2 == 0 ? kDestination : kSource;
    Move(to);
    for (int i = 0; i < 200 && Moving() && !lost; ++i) cluster_->Tick();
    const std::string& key = keys_[next % keys_.size()];
    Client::Append unanswered{key, Next(key)};
    client_->Try(&unanswered, /*answered=*/false);
    KillLeader(kSource);
    KillLeader(kDestination);
    cluster_->SetArrivalHook({});
    for (int i = 0; i < 1000 && Moving(); ++i) cluster_->Tick();
    client_->Do(unanswered);
    ASSERT_FALSE(Moving());
    ExpectAllIn(to);
  }
  EXPECT_GT(next, 8);
}

TEST_F(SlotsHostTest, ACancelledMoveLeavesNothing) {
  Start();
  for (int round : {0, 3, 6, 9}) {
    Move(kDestination);
    const uint64_t move = cluster_->newest_map()->moves.at(0).id;
    for (int i = 0; i < round; ++i) {
      Append(keys_[i]);
      cluster_->Tick();
    }
    // It may have ended.
    cluster_->Change(kv::CancelMove{move}).IgnoreError();
    for (int i = 0; i < 500 && Moving(); ++i) cluster_->Tick();
    ASSERT_FALSE(Moving());
    const GroupId owner = client_->Owner(keys_[0]);
    ExpectAllIn(owner);
    if (owner == kSource) continue;
    Move(kSource);
    WorkWhileMoving();
  }
}

// The two groups share five servers, or have five each.
class CutoverWithoutTheMapTest : public SlotsHostTest,
                                 public ::testing::WithParamInterface<int> {
 protected:
  kv::Result AskLeader(GroupId group, Operation operation) {
    operation.tag = ++tag_;
    cluster_->Submit(cluster_->ElectLeader(group), std::move(operation));
    for (int i = 0; i < 200 && !cluster_->answers()->Has(tag_); ++i) {
      cluster_->Tick();
    }
    return cluster_->answers()->Of(tag_);
  }
  uint64_t tag_ = 500'000;  // above those of the client
};

TEST_P(CutoverWithoutTheMapTest, GetsAndScansReachTheDestination) {
  Start(SlowMoves(), GetParam());
  // A leader's report to itself cannot be dropped.
  const int source = cluster_->ElectLeader(kSource);
  while (cluster_->ElectLeader(kDestination) == source) {
    cluster_->host(source)->TransferLeadership(kDestination, raft::NodeId(),
                                               [](auto) {});
    cluster_->Tick(5);
  }
  Move(kDestination);
  const uint64_t move = cluster_->newest_map()->moves.at(0).id;
  cluster_->SetArrivalHook([](const NodeMessage& message) {
    return message.kind != NodeMessage::Kind::kDirectoryChange;
  });
  for (int i = 0; i < 1000 && StatsOfLeader(kDestination).moves == 0; ++i) {
    cluster_->Tick();
  }
  cluster_->Tick(10);
  ASSERT_TRUE(Moving());
  EXPECT_EQ(StatsOfLeader(kDestination).taken_moves, std::vector{move});
  const std::vector<FenceStats> fenced = StatsOfLeader(kSource).fenced;
  ASSERT_EQ(fenced.size(), 1u);
  EXPECT_EQ(fenced[0].move, move);
  EXPECT_GT(fenced[0].nanos, 0u);

  for (const std::string& key : keys_) {
    EXPECT_EQ(AskLeader(kDestination, testing::Get(key)).value, expected_[key]);
    Operation scan;
    label::Set(&scan, label::kScan);
    scan.scan = std::make_shared<kv::ScanRequest>();
    scan.scan->slot = kv::HashSlotOf(key);
    const kv::Result reply = AskLeader(kDestination, std::move(scan));
    ASSERT_EQ(reply.code, kv::Code::kOk) << reply.message;
    ASSERT_FALSE(reply.page->entries.empty());
    EXPECT_EQ(reply.page->entries[0].key, key);
  }

  cluster_->SetArrivalHook({});
  for (int i = 0; i < 1000 && Moving(); ++i) cluster_->Tick();
  ExpectAllIn(kDestination);
  EXPECT_TRUE(StatsOfLeader(kSource).fenced.empty());
  EXPECT_TRUE(StatsOfLeader(kDestination).taken_moves.empty());
}

INSTANTIATE_TEST_SUITE_P(Servers, CutoverWithoutTheMapTest,
                         ::testing::Values(5, 10));

TEST_F(SlotsHostTest, TheBalancingStatusFollowsAPauseAtOnce) {
  Start();
  ASSERT_TRUE(cluster_->Change(kv::SetBalancing{kv::Balancing::kPaused}).ok());
  EXPECT_EQ(StatsOfLeader(kSource).planner.state, PlannerState::kPaused);
  ASSERT_TRUE(cluster_->Change(kv::SetBalancing{kv::Balancing::kOn}).ok());
  EXPECT_NE(StatsOfLeader(kSource).planner.state, PlannerState::kPaused);
}

// Its answer was lost, the slot has moved, and perhaps has come back: whoever
// asks again learns what became of it, and it is not done twice.
TEST_F(SlotsHostTest, AppendsWhoseAnswersWereLostAreDoneOnce) {
  Start();
  std::vector<Client::Append> lost;
  auto lose = [&] {
    for (int i = 0; i < 3; ++i) {
      const std::string& key = keys_[(lost.size() * 5) % keys_.size()];
      lost.push_back({key, Next(key)});
      client_->Try(&lost.back(), /*answered=*/false);
    }
  };
  lose();
  Move(kDestination);
  for (int i = 0; i < 6; ++i) cluster_->Tick();
  lose();
  for (int i = 0; i < 1000 && Moving(); ++i) cluster_->Tick();
  ASSERT_FALSE(Moving());
  for (int i = 0; i < 3; ++i) client_->Do(lost[i]);
  Move(kSource);
  for (int i = 0; i < 1000 && Moving(); ++i) cluster_->Tick();
  ASSERT_FALSE(Moving());
  for (size_t i = 3; i < lost.size(); ++i) client_->Do(lost[i]);
  ExpectAllIn(kSource);
}

// One that a group has refused for the lack of the slot stays refused when the
// slot has come back.
TEST_F(SlotsHostTest, ARefusalIsForGood) {
  Start();
  Client::Append late{keys_[0], "never"};
  client_->Try(&late, /*answered=*/false);
  expected_[keys_[0]] += "never";  // it was done, once
  Client::Append refused = late;
  refused.what = "refused";
  refused.sequence += 100;
  Move(kDestination);
  for (int i = 0; i < 1000 && Moving(); ++i) cluster_->Tick();
  const kv::SessionId session = refused.session;
  EXPECT_FALSE(client_->Try(&refused));
  EXPECT_EQ(client_->settled(), 1);
  Move(kSource);
  for (int i = 0; i < 1000 && Moving(); ++i) cluster_->Tick();
  refused.session = session;
  EXPECT_FALSE(client_->Try(&refused));
  EXPECT_EQ(client_->settled(), 2);
  ExpectAllIn(kSource);
}

}  // namespace
}  // namespace kv739::server

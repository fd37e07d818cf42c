// The first call of a client whose file lists servers that do not run.
#include <gtest/gtest.h>

#include <map>
#include <memory>
#include <set>
#include <utility>
#include <vector>

#include "client/engine/engine.h"
#include "tests/unit/client/engine/maps.h"

namespace kv739::client {
namespace {

// The servers of one group respond after a millisecond, and the first of them
// leads. All other addresses are silent, or refuse connections.
class FirstCall {
 public:
  FirstCall(int listed, const std::vector<int>& running, uint64_t seed)
      : engine_(MapOf(listed), {.seed = seed, .connect_timeout = kSecond}) {
    kv::ClusterFile file;
    for (const int n : running)
      file.servers.push_back(FileOf(listed).servers[n]);
    map_ = kv::InitialClusterMap(file);
    for (const kv::ServerLine& line : file.servers)
      running_.push_back(*engine_.router().Find(line.address.ToString()));
  }

  // Whether a put succeeds.
  bool Put(Instant timeout) {
    auto put =
        std::make_shared<Operation>(kv::Request{{kv::Action::kPut, "k"}});
    put->deadline = timeout;
    EXPECT_EQ(engine_.Submit(put, 0), KV739_OK);
    for (now_ = 0; engine_.pending() > 0; now_ += kMillisecond) {
      engine_.Tick(now_);
      Step();
    }
    return put->result.code == kv::Code::kOk;
  }

  bool refuses = false;
  std::set<size_t> hung;  // positions among the running servers
  int stranger = -1;      // a line of the file

 private:
  bool Runs(NodeIndex node) const {
    for (size_t n = 0; n < running_.size(); ++n) {
      if (running_[n] == node) return !hung.contains(n);
    }
    return false;
  }
  bool IsStranger(NodeIndex node) const {
    return engine_.router().AddressOf(node) ==
           "10.0.0.1:" + std::to_string(5000 + stranger);
  }

  void Connect(NodeIndex node) {
    const bool first = called_.insert(node).second;
    if (!Runs(node) && !IsStranger(node)) {
      fails_at_.try_emplace(node, now_ + (refuses ? 0 : kSecond));
    } else if (first) {
      engine_.OnHello(
          node, Runs(node) ? kv::IdentityOf(map_) : kv::ClusterIdentity{7, 7},
          now_);
      engine_.OnConnected(node);
    }
  }

  void Serve(NodeIndex node) {
    std::vector<kv::Result> answers;
    for (const Outgoing& out : engine_.TakeBatch(node)) {
      EXPECT_FALSE(IsStranger(node));
      kv::Result& answer = answers.emplace_back();
      answer.tag = out.tag;
      answer.session = 1;
      const bool opens = out.identity.session == 0;
      if ((opens ? out.operation->request.group : out.identity.group) !=
          raft::GroupId(0)) {
        answer.code = kv::Code::kWrongGroup;
      } else if (node != running_[0]) {
        answer.code = kv::Code::kNotLeader;
        answer.leader = engine_.router().AddressOf(running_[0]);
      }
    }
    if (!answers.empty()) engine_.OnAnswers(node, answers, map_.epoch, now_);
  }

  void Step() {
    const Effects effects = engine_.TakeEffects();
    for (const NodeIndex node : effects.connect) Connect(node);
    for (const NodeIndex node : effects.send) {
      Connect(node);
      if (Runs(node) || IsStranger(node)) Serve(node);
    }
    if (effects.fetch_map) {
      Connect(*effects.fetch_map);
      map_at_ = now_ + (Runs(*effects.fetch_map) || refuses ? 0 : kMapTimeout);
      gets_map_ = Runs(*effects.fetch_map);
    }
    if (now_ >= map_at_) {
      map_at_ = kNever;
      engine_.OnMap(
          gets_map_ ? std::make_unique<kv::ClusterMap>(map_) : nullptr, now_);
    }
    for (const auto& [node, at] : std::map(fails_at_)) {
      if (at > now_) continue;
      fails_at_.erase(node);
      engine_.OnBroken(node, "no connection", now_, LinkFailure::kUnreachable);
    }
  }

  Engine engine_;
  kv::ClusterMap map_;
  std::vector<NodeIndex> running_;
  std::set<NodeIndex> called_;
  std::map<NodeIndex, Instant> fails_at_;
  Instant now_ = 0;
  Instant map_at_ = kNever;
  bool gets_map_ = false;
};

TEST(FirstCallTest, FindsFiveServersAmongAHundred) {
  for (uint64_t seed = 0; seed < 20; ++seed) {
    const auto first = static_cast<int>(5 * seed);
    for (const bool refuses : {false, true}) {
      FirstCall call(100, {first, first + 1, first + 2, first + 3, first + 4},
                     seed);
      call.refuses = refuses;
      EXPECT_TRUE(call.Put(900 * kMillisecond)) << seed << " " << refuses;
    }
  }
}

TEST(FirstCallTest, WritesToNoStrangerThatRespondsFirst) {
  for (int stranger = 0; stranger < 95; stranger += 3) {
    FirstCall call(100, {95, 96, 97, 98, 99}, stranger);
    call.stranger = stranger;
    EXPECT_TRUE(call.Put(5 * kSecond)) << stranger;
  }
}

TEST(FirstCallTest, HungServersCostHalfOfTheTimeout) {
  for (uint64_t seed = 0; seed < 4; ++seed) {
    FirstCall call(3, {0, 1, 2}, seed);
    call.hung = {1, 2};
    EXPECT_TRUE(call.Put(300 * kMillisecond)) << seed;
  }
}

}  // namespace
}  // namespace kv739::client

// The engine against two groups of five on virtual time, with messages that are
// lost, late or repeated, streams that break, leaders that change, sessions
// that are forgotten and slots that move, all from a seed. What callers are
// told is compared with what the groups did, to the very end: also after
// everything that was late has arrived.
#include <gtest/gtest.h>

#include <algorithm>
#include <climits>
#include <deque>
#include <map>
#include <memory>
#include <random>
#include <string>
#include <utility>
#include <vector>

#include "client/engine/engine.h"
#include "tests/support/requests.h"
#include "tests/unit/client/engine/maps.h"

namespace kv739::client {
namespace {

constexpr NodeIndex kServers = 10;

// The replicated state: how often each write was done.
class Group {
 public:
  kv::Result Do(const Outgoing& out) {
    kv::Result answer;
    answer.tag = out.tag;
    const kv::Request& request = out.operation->request;
    if (kv::Label::Of(request) == label::kOpenSession) {
      answer.session = next_session_++;
      sessions_[answer.session];
      return answer;
    }
    const bool served = served_[kv::HashSlotOf(request.key)];
    if (kv::Label::Of(request) == label::kGet) {
      return served ? answer : Refused(answer, kv::Code::kWrongGroup);
    }
    auto it = sessions_.find(out.identity.session);
    if (it == sessions_.end())
      return Refused(answer, kv::Code::kSessionUnknown);
    Session& session = it->second;
    session.floor = std::max(session.floor, out.floor);
    if (out.identity.sequence < session.floor ||
        out.identity.sequence > session.floor + 8192) {
      return Refused(answer, kv::Code::kSequenceRefused);
    }
    if (!session.done.contains(out.identity.sequence) &&
        std::distance(session.done.lower_bound(session.floor),
                      session.done.end()) >= max_answers_) {
      answer.subcode = kv::Subcode::kSessionFull;
      return Refused(answer, kv::Code::kSequenceRefused);
    }
    // A repeated write must be the same write, and gets the same answer.
    const auto [first, fresh] = session.done.emplace(
        out.identity.sequence, std::pair(request.key, served));
    EXPECT_EQ(first->second.first, request.key);
    if (!first->second.second) {
      answer.settled = true;
      return Refused(answer, kv::Code::kWrongGroup);
    }
    if (fresh) ++done_[request.key];
    return answer;
  }

  void LimitAnswers(int per_session) { max_answers_ = per_session; }
  void ForgetSessions() { sessions_.clear(); }
  void Serve(const std::vector<kv::Slot>& slots, bool served) {
    for (const kv::Slot slot : slots) served_[slot] = served;
  }
  int done(const std::string& key) const {
    auto it = done_.find(key);
    return it == done_.end() ? 0 : it->second;
  }

 private:
  struct Session {
    kv::Sequence floor = 1;
    std::map<kv::Sequence, std::pair<std::string, bool>> done;
  };

  static kv::Result Refused(kv::Result answer, kv::Code code) {
    answer.code = code;
    return answer;
  }

  int max_answers_ = INT_MAX;
  kv::SessionId next_session_ = 1;
  std::map<kv::SessionId, Session> sessions_;
  std::map<std::string, int> done_;
  std::vector<bool> served_ = std::vector<bool>(kv::kSlotCount);
};

class Told : public Operation {
 public:
  using Operation::Operation;
  void Finished() override { ++times; }
  int times = 0;
  Instant begun = 0;
  Instant ended = 0;
};

class World {
 public:
  // Without faults only slots move.
  World(uint64_t seed, bool faults)
      : faults_(faults),
        random_(seed),
        map_(MapOf(kServers)),
        engine_(map_, {.seed = seed}) {
    engine_.LearnMap(map_);
    for (size_t g = 0; g < 2; ++g) {
      std::vector<kv::Slot> slots;
      for (size_t slot = 0; slot < kv::kSlotCount; ++slot) {
        if (map_.slots[slot] == map_.groups[g].id) {
          slots.push_back(static_cast<kv::Slot>(slot));
        }
      }
      groups_[g].Serve(slots, true);
    }
  }

  void LimitAnswers(int per_session) {
    for (Group& group : groups_) group.LimitAnswers(per_session);
  }

  void Run(int writes) {
    for (int i = 0; i < writes || engine_.pending() > 0; ++i) {
      if (i < writes) Submit(i);
      if (faults_) Faults();
      Step();
    }
    // Whatever is still on its way arrives now, to nobody's harm.
    for (int i = 0; i < 20'000; ++i) Step();
  }

  void Check(int* unknown, int* failed) const {
    for (const auto& op : operations_) {
      ASSERT_EQ(op->times, 1) << op->request.key;
      const int done =
          groups_[0].done(op->request.key) + groups_[1].done(op->request.key);
      const int code = op->code();
      if (code >= 0) {
        EXPECT_EQ(done, 1) << op->request.key;
      } else if (code == KV739_E_UNKNOWN) {
        EXPECT_LE(done, 1) << op->request.key;
        ++*unknown;
      } else {
        EXPECT_EQ(done, 0) << op->request.key << ": told " << code << " "
                           << op->result.message;
        ++*failed;
      }
    }
  }

  const std::vector<std::shared_ptr<Told>>& operations() const {
    return operations_;
  }
  int moved() const { return moved_; }
  uint64_t map_fetches() const { return map_fetches_; }
  uint64_t sent() const { return sent_; }

 private:
  struct Message {
    Instant at;
    NodeIndex node;
    uint64_t stream;  // of which an answer goes back
    Outgoing out;
  };
  struct Reply {
    Instant at;
    NodeIndex node;
    uint64_t stream;
    kv::Result answer;
  };

  bool Chance(int percent) {
    return static_cast<int>(random_() % 100) < percent;
  }
  Instant Up(int milliseconds) {
    return static_cast<Instant>(random_() % milliseconds + 1) * kMillisecond;
  }

  void Submit(int i) {
    kv::Request request;
    label::Set(&request, label::kPut);
    request.key = "write" + std::to_string(i);
    auto op = std::make_shared<Told>(std::move(request));
    op->deadline = now_ + Up(4000);
    op->begun = now_;
    ASSERT_EQ(engine_.Submit(op, now_), KV739_OK);
    operations_.push_back(std::move(op));
  }

  void Faults() {
    if (random_() % 200 == 0) {
      leaders_[random_() % 2] = static_cast<NodeIndex>(random_() % 6);
    }
    if (random_() % 1000 == 0) groups_[random_() % 2].ForgetSessions();
    if (random_() % 50 == 0)
      Break(static_cast<NodeIndex>(random_() % kServers));
  }

  void Break(NodeIndex node) {
    ++streams_[node];
    engine_.OnBroken(node, "broken", now_);
  }

  // One move after the other, each in the steps that servers take.
  void Move() {
    if (now_ < next_step_) return;
    switch (step_++) {
      case 0: {  // the map has the move
        const size_t from = random_() % 2;
        kv::SlotMove move{++map_.moves_started,
                          map_.groups[from].id,
                          map_.groups[1 - from].id,
                          {}};
        const size_t some = random_() % 4;
        for (size_t slot = 0; slot < kv::kSlotCount; ++slot) {
          if (map_.slots[slot] == move.from && slot / 8 % 4 == some) {
            move.slots.push_back(static_cast<kv::Slot>(slot));
          }
        }
        map_.moves = {move};
        ++map_.epoch;
        next_step_ = now_ + Up(100);
        return;
      }
      case 1:  // the old owner stops
        GroupOf(map_.moves[0].from).Serve(map_.moves[0].slots, false);
        next_step_ = now_ + (faults_ ? Up(30) : Up(6));
        return;
      case 2:  // the new one decides
        taken_ = Chance(80);
        if (taken_) GroupOf(map_.moves[0].to).Serve(map_.moves[0].slots, true);
        next_step_ = now_ + (faults_ ? Up(30) : Up(6));
        return;
      default: {  // the map has the outcome
        const kv::SlotMove move = map_.moves[0];
        map_.moves.clear();
        ++map_.epoch;
        if (taken_) {
          for (const kv::Slot slot : move.slots) map_.slots[slot] = move.to;
        } else {
          GroupOf(move.from).Serve(move.slots, true);
        }
        moved_ += taken_;
        step_ = 0;
        next_step_ = now_ + Up(100);
      }
    }
  }
  Group& GroupOf(raft::GroupId id) {
    return groups_[map_.groups[0].id == id ? 0 : 1];
  }

  void Step() {
    now_ += kMillisecond;
    Move();
    engine_.Tick(now_);
    Effects effects = engine_.TakeEffects();
    for (const auto& done : effects.done) {
      static_cast<Told&>(*done).ended = now_;
      done->Finished();
    }
    if (effects.fetch_map) {
      ++map_fetches_;
      map_at_ = now_ + (faults_ ? Delay() : kMillisecond);
    }
    if (map_at_ <= now_) {
      map_at_ = kNever;
      const bool lost = faults_ && Chance(10);
      engine_.OnMap(lost ? nullptr : std::make_unique<kv::ClusterMap>(map_),
                    now_);
    }
    for (NodeIndex node : effects.send) Collect(node);
    for (size_t i = 0; i < messages_.size();) {
      if (messages_[i].at > now_) {
        ++i;
        continue;
      }
      const Message message = std::move(messages_[i]);
      messages_.erase(messages_.begin() + static_cast<ptrdiff_t>(i));
      Arrive(message);
    }
    for (size_t i = 0; i < replies_.size();) {
      if (replies_[i].at > now_) {
        ++i;
        continue;
      }
      const Reply reply = std::move(replies_[i]);
      replies_.erase(replies_.begin() + static_cast<ptrdiff_t>(i));
      // An answer on a stream that has broken goes nowhere.
      if (reply.stream != streams_[reply.node]) continue;
      engine_.OnAnswers(reply.node, {reply.answer}, map_.epoch, now_);
    }
  }

  void Collect(NodeIndex node) {
    if (faults_ && Chance(5)) {
      Break(node);  // the connection could not be made
      return;
    }
    while (true) {
      std::vector<Outgoing> batch = engine_.TakeBatch(node);
      if (batch.empty()) return;
      for (Outgoing& out : batch) {
        ++sent_;
        if (faults_ && Chance(3)) continue;  // lost: the server hangs
        messages_.push_back({now_ + Delay(), node, streams_[node], out});
      }
    }
  }

  Instant Delay() {
    if (!faults_) return 0;
    return (Chance(3) ? static_cast<Instant>(random_() % 6000)
                      : static_cast<Instant>(random_() % 5)) *
           kMillisecond;
  }

  void Arrive(const Message& message) {
    const NodeIndex group = message.node / 5;
    const NodeIndex leader = leaders_[group];
    kv::Result answer;
    answer.tag = message.out.tag;
    if (faults_ && random_() % 300 == 0) {
      // Has other limits than the rest; the next one may do the same write.
      answer.code = kv::Code::kInvalidArgument;
    } else if (message.node % 5 == leader) {
      answer = groups_[group].Do(message.out);
      if (faults_ && Chance(2)) answer.code = kv::Code::kUnknown;
    } else {
      answer.code = !faults_ || Chance(90) ? kv::Code::kNotLeader
                                           : kv::Code::kUnavailable;
      if (leader < 5 && (!faults_ || Chance(80))) {
        answer.leader = engine_.router().AddressOf(group * 5 + leader);
      }
    }
    if (faults_ && Chance(3)) return;  // the answer is lost
    replies_.push_back({now_ + Delay(), message.node, message.stream, answer});
    // Some say it twice.
    if (faults_ && Chance(2)) replies_.push_back(replies_.back());
  }

  const bool faults_;
  std::mt19937_64 random_;
  Instant now_ = 100 * kSecond;
  kv::ClusterMap map_;  // that all servers have
  Engine engine_;
  Group groups_[2];
  NodeIndex leaders_[2] = {2, 3};  // place in the group; 5: nobody
  uint64_t streams_[kServers] = {};
  std::deque<Message> messages_;
  std::deque<Reply> replies_;
  std::vector<std::shared_ptr<Told>> operations_;
  Instant map_at_ = kNever;  // a fetch ends then
  int step_ = 0;             // of the move under way
  Instant next_step_ = 0;
  bool taken_ = false;
  int moved_ = 0;
  uint64_t map_fetches_ = 0;
  uint64_t sent_ = 0;
};

TEST(EngineRandomTest, CallersAreToldTheTruth) {
  int unknown = 0;
  int failed = 0;
  int moved = 0;
  for (uint64_t seed = 1; seed <= 40; ++seed) {
    SCOPED_TRACE(seed);
    World world(seed, /*faults=*/true);
    world.Run(3000);
    world.Check(&unknown, &failed);
    moved += world.moved();
    if (HasFailure()) return;
  }
  // The faults were hard enough to make both.
  EXPECT_GT(unknown, 100);
  EXPECT_GT(failed, 100);
  EXPECT_GT(moved, 400);
}

TEST(EngineRandomTest, NoWriteIsAppliedTwiceWhenSessionsFillUp) {
  int unknown = 0;
  int failed = 0;
  for (uint64_t seed = 1; seed <= 20; ++seed) {
    SCOPED_TRACE(seed);
    World world(seed, /*faults=*/true);
    world.LimitAnswers(8 + static_cast<int>(seed));
    world.Run(1000);
    world.Check(&unknown, &failed);
    if (HasFailure()) return;
  }
}

// Old and new owner both refuse for 1 to 6 ms, the map follows 1 to 6 ms later.
TEST(EngineRandomTest, WithoutFaultsMovesOnlyCostMilliseconds) {
  std::vector<Instant> held_up;
  for (uint64_t seed = 1; seed <= 20; ++seed) {
    SCOPED_TRACE(seed);
    World world(seed, /*faults=*/false);
    world.Run(3000);
    int unknown = 0;
    int failed = 0;
    world.Check(&unknown, &failed);
    EXPECT_EQ(unknown, 0);
    EXPECT_LT(failed, 10) << "those that had hardly any time";
    for (const auto& op : world.operations()) {
      const Instant took = op->ended - op->begun;
      if (took > 2 * kMillisecond) held_up.push_back(took);
    }
    EXPECT_LT(world.sent(), 3500u);
    EXPECT_LT(world.map_fetches(), 8u * world.moved());
    if (HasFailure()) return;
  }
  std::sort(held_up.begin(), held_up.end());
  ASSERT_GT(held_up.size(), 100u);
  const Instant median = held_up[held_up.size() / 2];
  EXPECT_LE(median, 10 * kMillisecond);
  EXPECT_LE(held_up.back(), 50 * kMillisecond);
  RecordProperty("median_ms", static_cast<int>(median / kMillisecond));
  RecordProperty("worst_ms", static_cast<int>(held_up.back() / kMillisecond));
}

}  // namespace
}  // namespace kv739::client

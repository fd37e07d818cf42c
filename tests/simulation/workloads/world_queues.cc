#include "tests/simulation/workloads/world_queues.h"

#include <algorithm>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "server/redis/execution/remote_batches.h"
#include "tests/simulation/machine/sim_redis_listener.h"
#include "tests/simulation/machine/sim_server.h"
#include "tests/simulation/world.h"

namespace kv739::world {
namespace {

using Commands = std::vector<redis::Arguments>;

// Each element is unique, and begins with "<".
std::vector<std::string> ElementsIn(absl::string_view reply) {
  std::vector<std::string> elements;
  for (const absl::string_view line : absl::StrSplit(reply, "\r\n")) {
    if (absl::StartsWith(line, "<")) elements.emplace_back(line);
  }
  return elements;
}

enum class Fate : uint8_t { kOpen, kDone, kRejected, kUnknown };

Fate FateOf(absl::string_view reply) {
  if (absl::StartsWith(reply, "-UNKNOWN")) return Fate::kUnknown;
  return reply[0] == '-' ? Fate::kRejected : Fate::kDone;
}

// Answers through the process that took the batch, if that still runs.
struct LeaderSink : server::ReplySink {
  void InProcess(Task task) const {
    if (!*closed && server->life() == life) server->Deliver(std::move(task));
  }
  void Deliver(kv::Result reply) override {
    InProcess([sink = inner, reply = std::move(reply)] {
      sink->Deliver(reply);
      sink->Flush();
    });
  }
  void Flush() override {}

  SimServer* server = nullptr;
  uint64_t life = 0;
  std::shared_ptr<server::ReplySink> inner;
  std::shared_ptr<const bool> closed;
};

void ReturnToReplica(server::Operation batch) {
  const auto sink = std::static_pointer_cast<LeaderSink>(batch.sink);
  batch.sink = sink->inner;
  sink->InProcess([server = sink->server, batch = std::move(batch)] {
    server->host()->Submit({batch});
  });
}

class QueueUsers : public Workload {
 public:
  QueueUsers(World* world, uint64_t seed) : Workload(world, seed, "P39") {}

  void Start() override {
    const std::string prefix =
        absl::StrCat(kWorkloadPrefix, "queues", random_.Below(1000), ".");
    for (std::string* key :
         {&ready_, &active_, &scores_, &fields_, &brief_, &counter_}) {
      *key = absl::StrCat(prefix, next_number_++);
      model().AddKey(*key);
    }
    model().AddKey(std::string(kv::kMessagesOwner));
    map_ = std::make_shared<kv::ClusterMap>(world_->first_map());
    redis::EngineOptions options{.map = [this] { return NewestMap(); },
                                 .page_bytes = random_.Between(64, 200)};
    // So most commits of several pages are large transactions.
    if (options.page_bytes % 2 == 0)
      options.piece_bytes = 3 * options.page_bytes;
    for (int n = 0; n < kListeners; ++n) {
      if (n + 1 == kListeners && random_.Chance(1, 4))
        options.settings = "other";
      options.read_replica = std::bind_front(&QueueUsers::ReadReplica, this);
      options.leads = std::bind_front(&QueueUsers::Leads, this, n);
      SimRedisListener& listener = listeners_.emplace_back(this, options);
      leaders_.emplace_back(&listener.services(), ReturnToReplica);
      for (int m = 0; m < 2; ++m) Next(&workers_.emplace_back(this, &listener));
      if (n > 0) Subscribe(&listener);
    }
    busy_ = workers_.size();
  }

  // A listener outlives the server that it runs batches for.
  bool TakeRedisBatch(SimServer* server, server::Operation* batch) override {
    if (server->index() == kListeners) return false;
    const auto sink = std::make_shared<LeaderSink>();
    sink->server = server;
    sink->life = server->life();
    sink->inner = std::exchange(batch->sink, sink);
    sink->closed = closed_;
    leaders_[server->index() % kListeners].Take(std::move(*batch));
    return true;
  }
  void Close() override {
    *closed_ = true;
    for (SimRedisListener& listener : listeners_) listener.Close();
  }

 private:
  static constexpr int kListeners = 3;
  static constexpr int kMostLastRounds = 400;

  struct Worker : SimRedisConnection {
    Worker(QueueUsers* users, SimRedisListener* listener)
        : SimRedisConnection(listener),
          owner(*users),
          services(listener->services()) {}

    // `done` gets the reply to the last one.
    void Send(const Commands& commands, std::function<void(std::string)> done) {
      waiting.resize(waiting.size() + commands.size());
      waiting.back() = std::move(done);
      for (const redis::Arguments& command : commands) session->Add({command});
    }
    void Add(std::string reply) override {
      if (absl::StrContains(reply, "DATA_LOSS") ||
          absl::StrContains(reply, "malformed")) {
        owner.Fail(reply);
      }
      const auto done = std::move(waiting.front());
      waiting.pop_front();
      if (done) done(std::move(reply));
      if (waiting.empty() && !checks) owner.Next(this);
    }
    void Abort(absl::string_view why) override { owner.Fail(std::string(why)); }

    QueueUsers& owner;
    redis::Services& services;
    std::deque<std::function<void(std::string)>> waiting;
    bool checks = false;
  };

  struct Subscriber : SimRedisConnection {
    Subscriber(QueueUsers* users, SimRedisListener* of)
        : SimRedisConnection(of), owner(*users), listener(of) {}

    void Add(std::string reply) override {
      if (reply[0] == '-') return Abort("");
      if (!since) since = owner.next_number_;
      for (std::string& message : ElementsIn(reply)) {
        ++owner.world_->result().messages;
        messages.push_back(std::move(message));
      }
    }
    void Abort(absl::string_view /*why*/) override {
      if (std::exchange(ended, true)) return;
      owner.After(200 * kMillisecond, [this] {
        session->Detach();
        if (!owner.stopping_) owner.Subscribe(listener);
      });
    }

    QueueUsers& owner;
    SimRedisListener* const listener;
    std::optional<uint64_t> since;  // the first message that it must get
    std::vector<std::string> messages;
    bool ended = false;
  };

  struct ScriptCaller : redis::LocalOwner {
    explicit ScriptCaller(QueueUsers* users) : owner(*users) {}
    void OnReply(const redis::Job& /*job*/, std::string reply,
                 bool /*gave_up*/) override {
      owner.OnCount(reply);
    }
    bool IsFull() const override { return false; }
    void TakeBack(redis::Job /*job*/) override {}

    QueueUsers& owner;
  };

  struct Element {
    uint64_t number = 0;
    Fate added = Fate::kOpen;
    int seen = 0;
    bool was_held = false;  // by a blocking pop, so it may come again
  };
  using Elements = std::map<std::string, Element>;

  std::shared_ptr<const kv::ClusterMap> NewestMap() {
    if (auto newest = world_->NewestMap()) map_ = std::move(newest);
    return map_;
  }

  // Of any server, since a replica may be in any state.
  server::ReplicaValues ReadReplica(absl::Span<const server::ReplicaKey> keys,
                                    bool may_wait) {
    SimServer& server =
        *world_->servers()[random_.Below(world_->servers().size())];
    if (!server.running() || server.host() == nullptr) return std::nullopt;
    return server.host()->ReadReplica(keys, may_wait || random_.Chance(7, 8));
  }

  bool Leads(int listener, raft::GroupId group) {
    return std::ranges::any_of(world_->servers(), [&](const auto& server) {
      return server->index() % kListeners == listener && server->running() &&
             server->host() != nullptr &&
             server->host()->LeaderOf(group) == server->id();
    });
  }

  void Subscribe(SimRedisListener* listener) {
    const auto& session = subscribers_.emplace_back(this, listener).session;
    session->Add({{"SUBSCRIBE", "news"}});
    session->Advance();
  }

  // Some get a page of their own.
  std::string NewElement(Elements* all) {
    std::string element =
        absl::StrCat("<", next_number_, ">",
                     std::string(random_.Chance(1, 6) ? 60 : 0, 'x'));
    if (all != nullptr) (*all)[element].number = next_number_;
    ++next_number_;
    return element;
  }

  void Next(Worker* worker) {
    Think(900, [this, worker] {
      if (stopping_) {
        if (--busy_ == 0) CheckEnd(worker);
        return;
      }
      for (uint64_t left = random_.Between(1, 2); left > 0; --left)
        Draw(worker);
      worker->session->Advance();
    });
  }

  void Draw(Worker* worker) {
    const uint64_t lot = random_.Below(15);
    const uint64_t count = random_.Between(1, 6);
    if (lot < 3) return Push(worker, count + 1);
    if (lot < 5) return Pop(worker, lot == 3 ? ready_ : active_, count);
    if (lot < 7) return BlockingPop(worker);
    if (lot < 8) {
      return worker->Send({{"LMOVE", ready_, active_, "LEFT", "RIGHT"}}, {});
    }
    if (lot < 11) return AddMember(worker);
    if (lot < 12) return ReadMembers(worker);
    if (lot < 14) return Increment(worker);
    // Its pages become unused.
    redis::Arguments push = {"RPUSH", brief_};
    for (int n = 0; n < 12; ++n) push.push_back(NewElement(nullptr));
    worker->Send({count < 4 ? redis::Arguments{"DEL", brief_}
                            : redis::Arguments{"PEXPIRE", brief_, "300"},
                  push},
                 {});
  }

  // The script does not declare the key that it increments.
  void Increment(Worker* worker) {
    worker->Send({{"INCR", counter_}},
                 std::bind_front(&QueueUsers::OnCount, this));
    redis::Call call = redis::FindCommand("EVAL")->CallWith(
        {"EVAL", "", "1", ready_, counter_}, {}, random_.Next());
    call.script =
        std::make_shared<const redis::Script>(redis::Script{"sha", "body"});
    worker->services.executor->Submit(
        std::make_shared<ScriptCaller>(this),
        {{.calls = {std::move(call)},
          .identity = worker->session->client().identity}});
  }

  void OnCount(const std::string& reply) {
    if (absl::StrContains(reply, "DATA_LOSS") ||
        (reply[0] == ':' && !counts_.insert(reply).second)) {
      Fail(absl::StrCat("an increment returns ", reply));
    }
  }

  void Push(Worker* worker, uint64_t count) {
    redis::Arguments push = {random_.Chance(1, 4) ? "LPUSH" : "RPUSH", ready_};
    for (; count > 0; --count) push.push_back(NewElement(&jobs_));
    worker->Send({push}, [this, push](const std::string& reply) {
      for (size_t n = 2; n < push.size(); ++n)
        jobs_[push[n]].added = FateOf(reply);
    });
  }

  void Pop(Worker* worker, const std::string& list, uint64_t count) {
    worker->Send({{"LPOP", list, absl::StrCat(count)}},
                 [this, count](const std::string& reply) {
                   if (FateOf(reply) == Fate::kUnknown) may_be_lost_ += count;
                   OnPopped(reply, /*held=*/false);
                 });
  }

  void BlockingPop(Worker* worker) {
    worker->Send(
        {{"BLPOP", random_.Chance(1, 2) ? ready_ : active_, "0.5"}},
        [this](const std::string& reply) { OnPopped(reply, /*held=*/true); });
  }

  void OnPopped(const std::string& reply, bool held) {
    for (const std::string& name : ElementsIn(reply)) {
      ++world_->result().popped_elements;
      Element& job = jobs_.at(name);
      ++job.seen;
      job.was_held = job.was_held || held;
    }
  }

  void AddMember(Worker* worker) {
    const std::string member = NewElement(&members_);
    worker->Send({{"MULTI"},
                  {"ZADD", scores_, absl::StrCat(random_.Below(50)), member},
                  {"HSET", fields_, member, "1"},
                  {"PUBLISH", "news", member},
                  {"EXEC"}},
                 [this, member](const std::string& reply) {
                   members_[member].added = FateOf(reply);
                   if (reply[0] != '-' &&
                       !absl::StartsWith(reply, "*3\r\n:1\r\n:1\r\n")) {
                     Fail(absl::StrCat("a new member existed: ", member));
                   }
                 });
  }

  // `done` is told whether the read has succeeded.
  void ReadMembers(Worker* worker, const std::function<void(bool)>& done = {}) {
    std::set<std::string> due;
    for (const auto& [name, member] : members_) {
      if (member.added == Fate::kDone) due.insert(name);
    }
    worker->Send({{"MULTI"},
                  {"ZRANGE", scores_, "0", "-1"},
                  {"HKEYS", fields_},
                  {"EXEC"}},
                 [this, due, done](const std::string& reply) {
                   if (reply[0] != '-') CheckMembers(reply, due);
                   if (done) done(reply[0] != '-');
                 });
  }

  void CheckMembers(const std::string& reply,
                    const std::set<std::string>& due) {
    std::map<std::string, int> counts;
    for (const std::string& name : due) counts[name] = 0;
    for (const std::string& name : ElementsIn(reply)) ++counts[name];
    for (const auto& [name, count] : counts) {
      if (count != 2 || members_.at(name).added == Fate::kRejected) {
        return Fail(
            absl::StrCat(name, " is in ", count, " of two collections"));
      }
    }
  }

  // ---- at the end ----

  void CheckEnd(Worker* worker) {
    worker->checks = true;
    const auto again = [this, worker] {
      After(300 * kMillisecond, [this, worker] { CheckEnd(worker); });
    };
    if (const std::string what = Unfinished(); !what.empty()) {
      if (++last_rounds_ == kMostLastRounds) Fail(what);
      return again();
    }
    ReadMembers(worker, [this, worker, again](bool was_read) {
      if (!was_read) return again();
      worker->Send({{"MULTI"},
                    {"LRANGE", ready_, "0", "-1"},
                    {"LRANGE", active_, "0", "-1"},
                    {"EXEC"}},
                   [this, again](const std::string& reply) {
                     if (reply[0] == '-') return again();
                     for (const auto& name : ElementsIn(reply))
                       ++jobs_.at(name).seen;
                     CheckJobs();
                     CheckMessages();
                     running_ = 0;
                   });
    });
    worker->session->Advance();
  }

  std::string Unfinished() const {
    for (const Subscriber& one : subscribers_) {
      if (one.ended) continue;
      if (!one.since) return "SUBSCRIBE has no reply";
      for (const auto& [name, member] : members_) {
        if (member.added == Fate::kDone && member.number >= *one.since &&
            std::ranges::count(one.messages, name) == 0) {
          return absl::StrCat("a subscriber lacks the message ", name);
        }
      }
    }
    for (const std::string& key : model().Keys()) {
      if (kv::RootOfPage(key) && model().ValueOf(key).exists() &&
          !model().IsPageInUse(key)) {
        return absl::StrCat("an unused page of ", kv::OwnerOfKey(key),
                            " stays");
      }
    }
    return "";
  }

  bool IsHeld(const std::string& element) const {
    return std::ranges::any_of(model().Keys(), [&](const std::string& key) {
      return kv::IsPageKey(kv::RootOfPage(key).value_or(key)) &&
             absl::StrContains(model().ValueOf(key).bytes, element);
    });
  }

  void CheckJobs() {
    uint64_t lost = 0;
    for (const auto& [name, job] : jobs_) {
      if (job.seen > 0 && job.added == Fate::kRejected) {
        Fail(absl::StrCat("the rejected element ", name, " was added"));
      } else if (job.seen > 1 && !job.was_held) {
        Fail(absl::StrCat("the element ", name, " was added or popped twice"));
      } else if (job.seen == 0 && job.added == Fate::kDone && !IsHeld(name) &&
                 ++lost > may_be_lost_) {
        Fail(absl::StrCat("the element ", name, " is lost"));
      }
    }
  }

  void CheckMessages() {
    std::map<std::string, std::string> successors;
    for (Subscriber& one : subscribers_) {
      one.Abort("");
      std::set<std::string> seen;
      for (size_t n = 0; n < one.messages.size(); ++n) {
        const std::string& name = one.messages[n];
        if (!seen.insert(name).second ||
            members_.at(name).added == Fate::kRejected ||
            (n > 0 &&
             successors.emplace(one.messages[n - 1], name).first->second !=
                 name)) {
          Fail(absl::StrCat("the message ", name, " is out of place"));
        }
      }
    }
  }

  std::string ready_, active_;   // lists
  std::string scores_, fields_;  // a sorted set and a hash with equal members
  std::string counter_;
  std::set<std::string> counts_;  // that its increments have returned
  std::string brief_;             // a list that is deleted or expires
  std::shared_ptr<const kv::ClusterMap> map_;
  const std::shared_ptr<bool> closed_ = std::make_shared<bool>(false);
  std::deque<SimRedisListener> listeners_;
  std::deque<redis::RemoteBatches> leaders_;  // of each listener
  std::deque<Worker> workers_;
  std::deque<Subscriber> subscribers_;
  size_t busy_ = 0;  // workers
  int last_rounds_ = 0;
  uint64_t next_number_ = 0;
  Elements jobs_;
  Elements members_;
  uint64_t may_be_lost_ = 0;  // by pops whose outcome is unknown
};

}  // namespace

std::unique_ptr<Workload> NewQueueUsers(World* world, uint64_t seed) {
  return std::make_unique<QueueUsers>(world, seed);
}

}  // namespace kv739::world

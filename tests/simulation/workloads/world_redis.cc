#include "tests/simulation/workloads/world_redis.h"

#include <algorithm>
#include <deque>
#include <functional>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/strings/substitute.h"
#include "tests/simulation/checks/sim_redis_keys.h"
#include "tests/simulation/machine/sim_redis_listener.h"
#include "tests/simulation/world.h"

namespace kv739::world {
namespace {

// $0 is a key, $1 a new number, $2 a time to live, and $3 a field.
constexpr const char* kRedisCommands[] = {"GET $0",
                                          "SET $0 $1",
                                          "SET $0 $1 NX",
                                          "SET $0 $1 PX $2",
                                          "SET $0 $1 KEEPTTL",
                                          "INCR $0",
                                          "APPEND $0 x",
                                          "DEL $0",
                                          "PEXPIRE $0 $2",
                                          "PERSIST $0",
                                          "HSET $0 $3 $1",
                                          "HINCRBY $0 $3 1",
                                          "HDEL $0 $3",
                                          "HGETALL $0"};
constexpr size_t kStringCommands = 7;  // the first ones

std::string WithoutErrorMessages(absl::string_view reply) {
  std::vector<absl::string_view> lines = absl::StrSplit(reply, "\r\n");
  for (absl::string_view& line : lines) {
    if (absl::StartsWith(line, "-")) line = line.substr(0, line.find(' '));
  }
  return absl::StrJoin(lines, "\r\n");
}

class RedisClients : public Workload {
 public:
  RedisClients(World* world, uint64_t seed) : Workload(world, seed, "P35") {}

  void Start() override {
    const uint64_t salt = random_.Below(1000);
    for (int n = 0; n < 3; ++n) {
      model().AddKey(
          keys_.emplace_back(absl::StrCat(kWorkloadPrefix, salt, ".", n)));
    }
    for (int n = 0; n < 4; ++n) {
      if (n % 2 == 0) {
        listeners_.emplace_back(this, redis::EngineOptions()).after_callback =
            std::bind_front(&RedisClients::AfterCallback, this);
      }
      Next(&connections_.emplace_back(this, &listeners_.back()));
    }
    running_ = connections_.size();
  }

  void Close() override {
    for (SimRedisListener& listener : listeners_) listener.Close();
  }

 private:
  // What one reply answers.
  struct Job {
    std::vector<redis::Arguments> commands;  // none: WATCH, MULTI, or queued
    bool exec = false;
    std::string watched;
    uint64_t sent_step = 0;
    uint64_t watched_step = 0;  // when WATCH was answered
    std::string reply;
  };

  struct Connection : SimRedisConnection {
    Connection(RedisClients* clients, SimRedisListener* listener)
        : SimRedisConnection(listener), owner(*clients) {}

    void Send(redis::Arguments command, Job job) {
      job.sent_step = owner.model().step();
      waiting.push_back(std::move(job));
      session->Add({std::move(command)});
    }
    void Add(std::string reply) override { owner.OnReply(this, reply); }
    void Abort(absl::string_view why) override { owner.Fail(std::string(why)); }

    RedisClients& owner;
    std::deque<Job> waiting;
    bool last = false;  // this round, unless it fails
  };

  // The first key is mostly a hash.
  redis::Arguments DrawCommand() {
    const uint64_t key = random_.Below(keys_.size());
    const size_t first = key == 0 && random_.Chance(7, 8) ? kStringCommands : 0;
    const uint64_t lot = random_.Between(first, std::size(kRedisCommands) - 1);
    const uint64_t ttl_ms = random_.Between(1, 3'000);
    return absl::StrSplit(
        absl::Substitute(kRedisCommands[lot], keys_[key], ++next_number_ * 100,
                         ttl_ms, random_.Below(3)),
        ' ');
  }

  void Next(Connection* connection) {
    Think(600, [this, connection] {
      connection->last = stopping_;
      Job multi{.exec = random_.Chance(1, 3)};
      if (multi.exec && random_.Chance(2, 3)) {
        multi.watched = keys_[random_.Below(keys_.size())];
        connection->Send({"WATCH", multi.watched}, {.watched = multi.watched});
      }
      if (multi.exec) connection->Send({"MULTI"}, {});
      for (uint64_t left = random_.Between(1, 5); left > 0; --left) {
        const redis::Arguments& command =
            multi.commands.emplace_back(DrawCommand());
        Job job;
        if (!multi.exec) job.commands.push_back(command);
        connection->Send(command, std::move(job));
      }
      if (multi.exec) connection->Send({"EXEC"}, multi);
      connection->session->Advance();
    });
  }

  void OnReply(Connection* connection, const std::string& reply) {
    if (connection->waiting.empty()) return Fail("a reply without a command");
    Job job = std::move(connection->waiting.front());
    connection->waiting.pop_front();
    job.reply = WithoutErrorMessages(reply);
    const bool unknown = absl::StartsWith(reply, "-UNKNOWN");
    told_unknown_ = told_unknown_ || unknown;
    if (unknown || absl::StartsWith(reply, "-UNAVAILABLE") ||
        absl::StartsWith(reply, "-OOM") ||
        absl::StartsWith(reply, "-EXECABORT")) {
      connection->last = false;
    } else if (!job.commands.empty()) {
      world_->result().redis_commands += job.commands.size();
      batch_.push_back(std::move(job));
    } else if (!job.watched.empty()) {
      connection->waiting.back().watched_step = model().step();
    }
    if (!connection->waiting.empty()) return;
    if (!connection->last) return Next(connection);
    --running_;
  }

  void AfterCallback(const Model::Call* call, const kv::Result& result) {
    if (!std::exchange(told_unknown_, false) && call != nullptr &&
        result.code == kv::Code::kUnknown && call->request.IsWrite()) {
      Fail("an unknown outcome is not reported");
    }
    CheckBatch(call != nullptr && result.ok() ? call->step : 0);
  }

  // The executor answers a batch in one callback, in the order of its jobs.
  // `commit_step` is 0 unless the callback is for a successful write.
  void CheckBatch(uint64_t commit_step) {
    const std::vector<Job> jobs = std::exchange(batch_, {});
    if (commit_step != 0) {
      if (Explains(jobs, commit_step - 1, commit_step)) return;
    } else {
      uint64_t first = 0;
      for (const Job& job : jobs) first = std::max(first, job.sent_step);
      for (uint64_t step = model().step() + 1; step-- > first;) {
        if (Explains(jobs, step, step)) return;
      }
    }
    std::string text = "Redis would not reply and write so:";
    for (const Job& job : jobs) {
      for (const redis::Arguments& command : job.commands) {
        absl::StrAppend(&text, "\n  ", absl::StrJoin(command, " "));
      }
      absl::StrAppend(&text, " -> ", absl::CHexEscape(job.reply));
    }
    Fail(text);
  }

  // Whether the jobs give their replies, and turn the keys at the one step into
  // those at the other.
  bool Explains(const std::vector<Job>& jobs, uint64_t before,
                uint64_t after) const {
    std::map<std::string, RedisKey> keys;
    for (const std::string& key : keys_) {
      keys[key] = RedisKey::Of(ValueAt(model().HistoryOf(key), before));
    }
    for (const Job& job : jobs) {
      if (!job.watched.empty()) {
        const KeyHistory& history = model().HistoryOf(job.watched);
        if (job.reply == "*-1\r\n") {
          // An earlier job of the batch may have changed the key, and changed
          // it back.
          if (history.back().step > job.sent_step || &job != &jobs.front()) {
            continue;
          }
          return false;
        }
        const ModelValue& value = ValueAt(history, before);
        uint64_t step = job.sent_step;
        while (step <= job.watched_step && ValueAt(history, step) != value)
          ++step;
        if (step > job.watched_step ||
            keys[job.watched] != RedisKey::Of(value)) {
          return false;
        }
      }
      std::string reply =
          job.exec ? absl::StrCat("*", job.commands.size(), "\r\n") : "";
      for (const redis::Arguments& command : job.commands) {
        reply += keys[command[1]].Run(command);
      }
      if (reply != job.reply) return false;
    }
    return std::ranges::all_of(keys_, [&](const std::string& key) {
      const KeyChange& change = ChangeAt(model().HistoryOf(key), after);
      return keys[key] ==
             RedisKey::Of(change.after, change.step > before ? change.ttl : 0);
    });
  }

  std::vector<std::string> keys_;
  std::deque<SimRedisListener> listeners_;
  std::deque<Connection> connections_;
  uint64_t next_number_ = 0;
  // Of the current callback.
  std::vector<Job> batch_;
  bool told_unknown_ = false;
};

}  // namespace

std::unique_ptr<Workload> NewRedisClients(World* world, uint64_t seed) {
  return std::make_unique<RedisClients>(world, seed);
}

}  // namespace kv739::world

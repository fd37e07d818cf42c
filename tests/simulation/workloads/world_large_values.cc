#include "tests/simulation/workloads/world_large_values.h"

#include <algorithm>
#include <cstring>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "client/engine/session.h"
#include "kv/format/command.h"
#include "tests/simulation/machine/sim_clients.h"
#include "tests/simulation/workloads/world_requests.h"
#include "tests/simulation/world.h"
#include "tests/support/history/history.h"

namespace kv739::world {
namespace {

// Begins with `number`. No two of its words are equal.
std::string LargeValue(uint64_t number, size_t size) {
  std::string value(size, '.');
  for (size_t at = 0; at + sizeof number <= size; at += sizeof number) {
    const uint64_t word = number + (uint64_t{at} << 32);
    std::memcpy(value.data() + at, &word, sizeof word);
  }
  return value;
}

// What stands for the value in the history.
std::string NameOfLargeValue(const std::string& value) {
  uint64_t number = 0;
  std::memcpy(&number, value.data(), std::min(sizeof number, value.size()));
  return absl::StrCat(
      value == LargeValue(number, value.size()) ? "" : "corrupt ", number,
      " of ", value.size(), " bytes");
}

class LargeValues : public Workload {
 public:
  LargeValues(World* world, uint64_t seed)
      : Workload(world, seed, "P33"),
        rounds_to_flood_(random_.Between(2, 30)) {}

  void Start() override {
    Think(2'000, [this] { Burst(); });
  }

  void OnWrite(const SimServer& server, const wal::GroupWrite& write) override {
    for (const raft::Entry& entry : write.entries) {
      if (entry.data->size() < kv::kLargeValueBytes) continue;
      const auto command = kv::DecodeCommand(*entry.data);
      if (!command.ok() || !kv::IsWrite(command->op) ||
          command->value.size() < kv::kLargeValueBytes) {
        continue;
      }
      proposed_[{write.group, entry.term}][entry.index] = command->value.size();
      // The checks learn of this step's commits at its end.
      After(0, [this, &server, group = write.group,
                at = raft::LogPosition{entry.term, entry.index}] {
        CheckLeader(server, group, at);
      });
    }
  }

 private:
  struct Flight {
    kv::SessionId session = 0;
    size_t bytes = 0;
  };

  // One burst overflows the window of its session, and of a leader with a low
  // limit.
  void Burst() {
    SimClient* const client = DrawClient();
    const std::string key =
        absl::StrCat(kFillerPrefix, "large/", random_.Below(2));
    last_ = stopping_;
    if (--rounds_to_flood_ == 0) {
      for (int n = 0; n < 9; ++n) Submit(client, key, kv::kMaxValueBytes);
    }
    for (uint64_t left = random_.Between(1, 3); left > 0; --left) {
      const size_t least = kv::kLargeValueBytes
                           << random_.Below(random_.Chance(1, 8) ? 6 : 2);
      Submit(client, key,
             least + (random_.Chance(1, 4) ? 0 : random_.Below(least)));
    }
    Submit(DrawClient(), key, 0);
  }

  // A put, or without `bytes` a get.
  void Submit(SimClient* client, const std::string& key, size_t bytes) {
    const size_t n = history_.size();
    kv::Request request{{bytes > 0 ? kv::Action::kPut : kv::Action::kGet, key,
                         LargeValue(n, bytes)}};
    history_.push_back({.kind = bytes > 0 ? test::Kind::kPut : test::Kind::kGet,
                        .key = key,
                        .value = NameOfLargeValue(request.value),
                        .start = static_cast<test::Nanos>(world_->now())});
    in_flight_[n].bytes = bytes;
    client->Execute(
        std::move(request),
        [this, n](const client::WriteIdentity& identity) {
          in_flight_.at(n).session = identity.session;
          // The results that made room for it come first.
          After(1, [this, identity] { CheckSession(identity.session); });
        },
        [this, n](const kv::Result& result) { OnResult(n, result); });
  }

  void OnResult(size_t n, const kv::Result& result) {
    world_->journal().Note("large value", n, static_cast<uint64_t>(result.code),
                           result.value.size());
    if (IsUnexpected(result.code)) return Fail(result.message);
    test::Operation& operation = history_[n];
    operation.end = static_cast<test::Nanos>(world_->now());
    if (result.ok()) {
      operation.seen =
          result.found ? NameOfLargeValue(result.value) : test::Stored();
      world_->result().large_values += result.found ? 1 : 0;
    } else {
      operation.outcome = result.code == kv::Code::kUnknown
                              ? test::Outcome::kUnknown
                              : test::Outcome::kRefused;
      last_ = false;
    }
    in_flight_.erase(n);
    if (!in_flight_.empty()) return;
    if (!last_) return Start();
    --running_;
    if (const auto violation = test::CheckPuts(history_)) Fail(violation->text);
  }

  void CheckSession(kv::SessionId session) {
    // A write that follows its slot leaves its session unnoticed.
    if (world_->profile().has(Fault::kMoves) ||
        world_->profile().changes_groups()) {
      return;
    }
    size_t bytes = 0;
    for (const auto& [n, flight] : in_flight_) {
      if (flight.session == session) bytes += flight.bytes;
    }
    if (bytes <= client::kSessionLargeBytes) return;
    Fail(absl::StrCat("a session has ", bytes, " bytes in flight"));
  }

  void CheckLeader(const SimServer& server, raft::GroupId group,
                   raft::LogPosition at) {
    const SeenReplica* const seen = server.Seen(group);
    if (seen == nullptr || !seen->leader || seen->term != at.term) return;
    size_t ahead = 0;
    for (const auto& [index, bytes] : proposed_[{group, at.term}]) {
      if (index > seen->commit && index < at.index) ahead += bytes;
    }
    const uint64_t limit = std::min(raft::Options().max_inflight_bytes,
                                    world_->profile().max_uncommitted_bytes);
    if (ahead < limit / 4) return;
    Fail(absl::StrCat("a leader proposes a large value behind ", ahead,
                      " uncommitted bytes"));
  }

  uint64_t rounds_to_flood_;
  bool last_ = false;  // this round, unless a request fails
  std::vector<test::Operation> history_;
  std::map<size_t, Flight> in_flight_;  // by position in the history
  std::map<std::pair<raft::GroupId, raft::Term>, std::map<raft::Index, size_t>>
      proposed_;
};

}  // namespace

std::unique_ptr<Workload> NewLargeValues(World* world, uint64_t seed) {
  return std::make_unique<LargeValues>(world, seed);
}

}  // namespace kv739::world

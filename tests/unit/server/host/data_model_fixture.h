// Five real hosts with three groups, and the requests of the data model.
#ifndef KV739_TESTS_UNIT_SERVER_HOST_DATA_MODEL_FIXTURE_H_
#define KV739_TESTS_UNIT_SERVER_HOST_DATA_MODEL_FIXTURE_H_

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "absl/strings/str_cat.h"
#include "kv/directory/directory.h"
#include "kv/request/transaction.h"
#include "kv/watch/watcher.h"
#include "server/replica/transaction/transaction_message.h"
#include "tests/support/host_cluster.h"
#include "tests/support/requests.h"

namespace kv739::server {

class DataModelHostTest : public ::testing::Test {
 protected:
  using Action = kv::Action;
  using Group = raft::GroupId;
  static constexpr uint64_t kTickMs = 20;

  void Start(const HostOptions& options = {}) {
    cluster_ = std::make_unique<testing::HostCluster>(5, options, 3);
    for (uint64_t group = 0; group < 3; ++group)
      cluster_->ElectLeader(Group(group));
    cluster_->Tick(20);
  }
  // A key that the group owns at the start.
  std::string KeyIn(uint64_t group, absl::string_view prefix = "k") const {
    for (int n = 0;; ++n) {
      std::string key = absl::StrCat(prefix, n);
      if (cluster_->map().OwnerOf(kv::HashSlotOf(key)) == Group(group))
        return key;
    }
  }

  uint64_t Send(kv::Request request) {
    const kv::Slot slot =
        request.IsScan() ? request.scan->slot : kv::HashSlotOf(request.key);
    const bool named =
        request.to_group || request.action == Action::kOpenSession;
    const Group group =
        named ? request.group : cluster_->newest_map()->OwnerOf(slot);
    Operation operation{std::move(request)};
    operation.tag = ++tag_;
    if (group == unreachable_) return tag_;
    cluster_->Submit(cluster_->ElectLeader(group), std::move(operation));
    return tag_;
  }
  bool Answered(uint64_t tag) { return cluster_->answers()->Has(tag); }
  kv::Result Await(uint64_t tag) {
    for (int n = 0; n < 1000 && !Answered(tag); ++n) cluster_->Tick();
    return Answered(tag) ? cluster_->answers()->Of(tag)
                         : kv::Failure(kv::Code::kTimeout, "");
  }
  kv::Result Do(kv::Request request) { return Await(Send(std::move(request))); }

  static kv::Step Write(Action action, std::string key, std::string value = "",
                        kv::Millis ttl = 0) {
    kv::Step step{action, std::move(key), std::move(value)};
    if (ttl != 0) step.options.Set(kv::Option::kTtl, ttl);
    return step;
  }
  kv::Result Put(const std::string& key, std::string value,
                 kv::Millis ttl = 0) {
    return Do({Write(Action::kPut, key, std::move(value), ttl)});
  }
  kv::Result Get(const std::string& key) { return Do({{Action::kGet, key}}); }
  static kv::Request Steps(std::vector<kv::Step> then,
                           std::vector<kv::Comparison> comparisons = {},
                           std::vector<kv::Step> otherwise = {}) {
    return *kv::TransactionRequest(
        {std::move(comparisons), {std::move(then), std::move(otherwise)}});
  }

  void Move(const std::string& key, uint64_t to) {
    ASSERT_TRUE(
        cluster_->Change(kv::StartMove{{kv::HashSlotOf(key)}, Group(to)}).ok());
  }
  void AwaitMoves() {
    for (int n = 0; n < 500 && !cluster_->newest_map()->moves.empty(); ++n)
      cluster_->Tick();
    ASSERT_TRUE(cluster_->newest_map()->moves.empty());
    cluster_->Tick(5);
  }
  void ReplaceLeader(uint64_t group) {
    const int leader = cluster_->ElectLeader(Group(group));
    cluster_->Crash(leader);
    for (uint64_t each = 0; each < 3; ++each)
      cluster_->ElectLeader(Group(each));
    cluster_->Restart(leader);
    cluster_->Tick(3);
  }
  DataModelStats StatsOf(uint64_t group) {
    return cluster_->Stats(cluster_->ElectLeader(Group(group)))
        .replicas.at(group)
        .data_model;
  }
  void ExpectNothingOpen() {
    cluster_->Tick(50);
    for (uint64_t group = 0; group < 3; ++group) {
      EXPECT_EQ(StatsOf(group).prepared + StatsOf(group).decisions, 0u)
          << group;
    }
  }
  // Loses the messages that have such an item. Only those between servers are
  // seen, so the first two groups get different leaders.
  template <typename Item>
  void Lose() {
    const int first = cluster_->ElectLeader(Group(0));
    if (cluster_->ElectLeader(Group(1)) == first) {
      cluster_->host(first)->TransferLeadership(Group(1), {},
                                                [](auto /*leader*/) {});
      cluster_->Tick(5);
    }
    // Home learns who leads the other group.
    Do(Steps({{Action::kGet, KeyIn(0)}, {Action::kGet, KeyIn(1)}}));
    cluster_->SetArrivalHook([](const NodeMessage& message) {
      if (message.kind != NodeMessage::Kind::kTransaction) return true;
      return std::ranges::none_of(
          DecodeTransactionMessage(message.payload)->items,
          [](const auto& item) { return std::holds_alternative<Item>(item); });
    });
  }
  void LoseNothing() { cluster_->SetArrivalHook(nullptr); }

  // A watcher whose events are collected as text.
  struct Watching {
    std::unique_ptr<kv::Watcher> watcher;
    std::map<uint64_t, uint64_t> calls;  // by tag
    std::optional<kv::Result> error;
  };
  Watching Watch(kv::WatchOptions options) {
    Watching watching{*kv::Watcher::Create(std::move(options))};
    for (int n = 0;
         n < 50 && !watching.watcher->started() && !watching.watcher->ended();
         ++n) {
      Exchange(&watching);
    }
    return watching;
  }
  void Exchange(Watching* watching) {
    for (kv::Watcher::Call& call : watching->watcher->TakeCalls()) {
      watching->calls[Send(std::move(call.request))] = call.id;
    }
    std::erase_if(watching->calls, [&](const auto& call) {
      if (!Answered(call.first)) return false;
      watching->watcher->OnResult(call.second,
                                  cluster_->answers()->Of(call.first));
      return true;
    });
  }
  std::vector<std::string> Events(Watching* watching) {
    std::vector<std::string> events;
    for (uint64_t sent = 0; std::exchange(sent, tag_) != tag_;) {
      Exchange(watching);
      while (const auto event = watching->watcher->Next()) {
        events.push_back(absl::StrCat(kv::NameOf(event->kind), " ", event->key,
                                      "=", event->value));
      }
      Exchange(watching);
      if (watching->watcher->HasError())
        watching->error = watching->watcher->TakeError();
    }
    return events;
  }

  std::unique_ptr<testing::HostCluster> cluster_;
  std::optional<Group> unreachable_;  // its requests are lost
  uint64_t tag_ = 1'000'000;
};

}  // namespace kv739::server

#endif  // KV739_TESTS_UNIT_SERVER_HOST_DATA_MODEL_FIXTURE_H_

// Calls the handlers of commands directly, on a backend that has slots, pages
// and roles, and that answers requests out of order.
#ifndef KV739_TESTS_UNIT_SERVER_REDIS_SLOT_FIXTURE_H_
#define KV739_TESTS_UNIT_SERVER_REDIS_SLOT_FIXTURE_H_

#include <gtest/gtest.h>

#include <algorithm>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <random>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "kv/request/transaction.h"
#include "server/redis/commands/command.h"
#include "server/redis/commands/services.h"
#include "server/redis/service.h"

namespace kv739::redis {

class SlotBackend : public Backend {
 public:
  using Place = std::pair<uint32_t, std::string>;  // slot and key

  const server::Dispatcher& dispatcher() const override { return *dispatcher_; }
  void Execute(const server::Sender& sender, kv::Request request,
               absl::Duration /*time_left*/, Done done) override {
    ++requests;
    EXPECT_TRUE(kv::Validate(request).ok());
    std::optional<kv::Result> result = dispatcher_->Authorize(sender, request);
    if (!result && fails) result = fails(request);
    if (!result) result = Answer(request);
    Post([done = std::move(done), answer = *std::move(result)]() mutable {
      done(std::move(answer));
    });
  }
  void Post(Task task) override { tasks_.push_back(std::move(task)); }
  void After(absl::Duration /*delay*/, Task task) override {
    Post(std::move(task));
  }
  absl::Duration MonotonicTime() const override { return now_; }
  absl::Time WallTime() const override { return absl::UnixEpoch() + now_; }

  void RunAll() {
    while (!tasks_.empty()) {
      std::swap(tasks_[random_() % tasks_.size()], tasks_.back());
      Task task = std::move(tasks_.back());
      tasks_.pop_back();
      now_ += request_time;
      task();
    }
  }
  void SetAccess(std::shared_ptr<const server::Access> access) {
    dispatcher_ = std::make_unique<server::Dispatcher>(std::move(access));
  }
  Place PlaceOf(const std::string& key) const {
    return {kv::SlotOf(function, key), key};
  }
  void Put(const std::string& key, kv::ValueType type = kv::ValueType::kBytes) {
    keys[PlaceOf(key)] = type;
  }

  kv::SlotFunction function = kv::SlotFunction::kHash;
  std::map<Place, kv::ValueType> keys;
  std::function<std::optional<kv::Result>(const kv::Request&)> fails;
  absl::Duration request_time;
  size_t requests = 0;
  size_t keys_read = 0;  // by scans

 private:
  kv::Result Answer(const kv::Request& request) {
    kv::Result result;
    if (request.IsPaged()) {
      result.page = std::make_shared<kv::ScanPage>(
          request.IsScan() ? Scan(*request.scan) : Range(*request.scan));
      return result;
    }
    const kv::Transaction deletion =
        kv::DecodeTransaction(request.payload()).value_or(kv::Transaction());
    kv::BranchOutcome outcome;
    for (const kv::Step& step : deletion.branches[kv::kThen]) {
      outcome.results.emplace_back().found = keys.erase(PlaceOf(step.key)) > 0;
    }
    return kv::ResultOfTransaction(kv::kThen, outcome);
  }

  kv::ScanPage Scan(const kv::ScanRequest& scan) {
    const uint32_t slot =
        function == kv::SlotFunction::kHash || scan.from.empty()
            ? scan.slot
            : PlaceOf(scan.from).first;
    kv::ScanPage page;
    page.next_slot = slot + 1;
    for (auto at = keys.lower_bound({slot, std::max(scan.from, scan.prefix)});
         at != keys.end() && at->first.first == slot &&
         absl::StartsWith(at->first.second, scan.prefix);
         ++at) {
      if (page.entries.size() == scan.key_limit()) {
        page.next_slot = slot;
        page.next_from = at->first.second;
        break;
      }
      page.entries.push_back({{.type = at->second}, at->first.second});
    }
    page.more = page.next_slot < kv::kSlotCount;
    keys_read += page.entries.size();
    return page;
  }

  // Not in key order, which the commands do not need.
  kv::ScanPage Range(const kv::ScanRequest& range) const {
    kv::ScanPage page;
    for (const auto& [place, type] : keys) {
      const std::string& key = place.second;
      if (key < range.from || (!range.to.empty() && key >= range.to)) continue;
      page.more = page.entries.size() == range.key_limit();
      if (page.more) break;
      page.entries.push_back({{.type = type}, key});
    }
    return page;
  }

  std::unique_ptr<server::Dispatcher> dispatcher_ =
      std::make_unique<server::Dispatcher>(std::make_shared<server::Access>());
  std::vector<Task> tasks_;
  std::mt19937 random_;
  absl::Duration now_;
};

class SlotFixture : public ::testing::Test {
 protected:
  SlotFixture() { Connect(1, nullptr, &client_); }

  void Connect(uint64_t id, server::Caller caller, ClientState* client) {
    auto identity = std::make_shared<Identity>();
    identity->sender.requester = {std::move(caller), "10.0.0.1:5"};
    backend_.dispatcher().Authenticate(&identity->sender);
    client->id = id;
    client->identity = client->initial_identity = identity;
    services_.clients[id] = client;
  }

  static server::Caller CallerWith(Role role, const std::string& prefix = "") {
    return std::make_shared<const Principal>(
        Principal{.name = RoleName(role), .grants = {{role, prefix}}});
  }

  // Returns the encoded reply.
  std::string Call(const Arguments& arguments) {
    const Command& command = *FindCommand(arguments[0]);
    if (command.local != nullptr) {
      Reply reply(client_.protocol);
      command.local({arguments, client_, services_, reply});
      return reply.Take();
    }
    std::vector<std::string> replies;
    command.in_cluster(
        {arguments, &client_, &services_, [&replies](std::string reply) {
           replies.push_back(std::move(reply));
         }});
    backend_.RunAll();
    EXPECT_EQ(replies.size(), 1u);
    return replies.empty() ? "" : replies.front();
  }

  SlotBackend backend_;
  Service services_{&backend_, /*pool=*/nullptr, {}};
  ScanPositions& positions_ = *services_.scan_positions;
  ClientState client_;
};

}  // namespace kv739::redis

#endif  // KV739_TESTS_UNIT_SERVER_REDIS_SLOT_FIXTURE_H_

#include "tests/simulation/workloads/world_views.h"

#include <algorithm>
#include <deque>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "kv/base/key_prefix.h"
#include "kv/request/key_walk.h"
#include "kv/request/range.h"
#include "kv/request/view.h"
#include "server/replica/replica.h"
#include "tests/simulation/machine/sim_clients.h"
#include "tests/simulation/machine/sim_server.h"
#include "tests/simulation/workloads/world_applications.h"
#include "tests/simulation/world.h"

namespace kv739::world {
namespace {

class ViewReaders final : public Workload {
 public:
  ViewReaders(World* world, uint64_t seed) : Workload(world, seed, "P50") {}

  void Start() override {
    running_ = readers_ = random_.Between(1, 3);
    for (size_t n = 0; n < readers_; ++n) Next();
  }

 private:
  enum class Method : uint8_t { kGets, kScan, kRange, kReverse };
  struct Round {
    kv::ViewHold hold;
    uint64_t first_step = 0;
    uint64_t last_step = 0;
    uint64_t renewed = 0;
    bool is_last = false;
    int passes = 0;
    std::map<std::string, kv::Item> seen;  // version 0: it is missing
    std::deque<std::string> unread;        // in this pass
    std::optional<kv::KeyWalk> walk;       // unless it uses gets
  };
  using RoundPointer = std::shared_ptr<Round>;

  void Next() {
    Think(random_.Chance(1, 3) ? 20 : 1500, [this] { Open(); });
  }

  // Calls `then` if the request succeeds. Otherwise the round ends, and its
  // view is left to expire.
  void Send(kv::Request request, std::function<void(kv::Result)> then) {
    DrawClient()->Execute(std::move(request), nullptr,
                          [this, then = std::move(then)](kv::Result result) {
                            world_->journal().Note(
                                "view", static_cast<uint64_t>(result.code),
                                result.version);
                            if (IsUnexpected(result.code))
                              Fail("fails: " + result.message);
                            result.ok() ? then(std::move(result)) : Next();
                          });
  }

  void Open() {
    const auto round = std::make_shared<Round>();
    round->is_last = stopping_;
    round->hold.ttl_ms = stopping_ ? 10'000 : random_.Between(2'000, 10'000);
    round->first_step = model().step();
    Send(kv::ViewRequest(round->hold), [this, round](const kv::Result& opened) {
      round->hold.token = opened.version;
      round->last_step = model().step();
      round->renewed = world_->now();
      ++world_->result().views;
      BeginPass(round);
    });
  }

  void BeginPass(const RoundPointer& round) {
    if (++round->passes > 2) return CloseView(round);
    const std::vector<std::string>& keys = world_->applications()->keys();
    round->unread.assign(keys.begin(), keys.end());
    round->walk.reset();
    const auto method = static_cast<Method>(random_.Below(4));
    const std::string prefix(kApplicationPrefix);
    kv::ScanRequest page;
    page.max_keys = static_cast<uint32_t>(random_.Between(1, 8));
    // With several groups, a scan takes hundreds of pages.
    if (method == Method::kScan && !round->is_last && random_.Chance(1, 3)) {
      page.prefix = prefix;
      round->walk.emplace(kv::KeyWalk::Kind::kList, kv::ScanPageRequest(page));
    } else if (method != Method::kGets) {
      page.from = prefix;
      page.to = kv::PrefixEnd(prefix);
      page.reverse = method == Method::kReverse;
      round->walk.emplace(kv::KeyWalk::Kind::kList, kv::RangeRequest(page));
    }
    Continue(round);
  }

  void Continue(const RoundPointer& round) {
    if (world_->now() >
        round->renewed + round->hold.ttl_ms * kMillisecond / 3) {
      round->renewed = world_->now();
      DrawClient()->Execute(kv::ViewRequest(round->hold), nullptr,
                            [](const kv::Result& /*any*/) {});
    }
    if (round->walk ? round->walk->done() : round->unread.empty()) {
      for (const std::string& key : round->unread) See(round.get(), key, {});
      Check(*round);
      return Think(2000, [this, round] { BeginPass(round); });
    }
    kv::Request read = round->walk
                           ? round->walk->Next()
                           : kv::Request{{kv::Action::kGet, round->unread[0]}};
    const bool is_scan = read.IsScan();
    read.options.Set(kv::Option::kView, round->hold.token);
    Send(std::move(read), [this, round, is_scan](const kv::Result& result) {
      if (!round->walk) {
        See(round.get(), round->unread[0], result.item());
        round->unread.pop_front();
      } else if (round->walk->Add(result)) {
        for (const kv::ScanPage::Entry& entry : result.page->entries) {
          if (std::erase(round->unread, entry.key) == 0)
            Fail(absl::StrCat("a view lists ", entry.key, " once too often"));
          See(round.get(), entry.key, entry);
        }
      }
      if (is_scan || random_.Chance(1, 2)) return Continue(round);
      After(random_.Below(100) * kMillisecond,
            [this, round] { Continue(round); });
    });
  }

  static ModelValue ValueOf(const kv::Item& item) {
    return {item.version, item.value, item.expiry, item.type};
  }

  void See(Round* round, const std::string& key, const kv::Item& item) {
    const kv::Item& first = round->seen.emplace(key, item).first->second;
    if (ValueOf(first) == ValueOf(item) && first.ttl_ms == item.ttl_ms) return;
    Fail(absl::StrCat("a view has ", key, " as ", ValueOf(first).Describe(),
                      " with ", first.ttl_ms, " ms left, and then as ",
                      ValueOf(item).Describe(), " with ", item.ttl_ms));
  }

  // The model removes a key with the group's entry for the view, and other
  // groups may commit later writes before that.
  bool Shows(const Round& round, const std::string& key, uint64_t step) const {
    const KeyHistory& history = model().HistoryOf(key);
    const ModelValue seen = ValueOf(round.seen.at(key));
    const auto next = std::ranges::find_if(
        history, [step](const KeyChange& one) { return one.step > step; });
    return seen == ValueAt(history, step) ||
           (!seen.exists() && next != history.end() &&
            next->step <= round.last_step &&
            next->kind == kv::WatchEvent::Kind::kExpired);
  }

  void Check(const Round& round) {
    std::string difference;
    for (uint64_t step = round.first_step; step <= round.last_step; ++step) {
      const auto other = std::ranges::find_if(round.seen, [&](const auto& one) {
        return !Shows(round, one.first, step);
      });
      if (other == round.seen.end()) return;
      difference = absl::StrCat(
          other->first, " is ", ValueOf(other->second).Describe(),
          " instead of ",
          ValueAt(model().HistoryOf(other->first), step).Describe());
    }
    Fail("a view is the state of no instant of its call: " + difference);
  }

  void CloseView(const RoundPointer& round) {
    ++world_->result().views_read;
    const auto end = [this, round](const kv::Result& /*closed*/) {
      if (!round->is_last) return Next();
      if (--readers_ == 0) AwaitNoViews();
    };
    if (random_.Chance(1, 4)) return end({});
    Send(kv::ViewRequest({round->hold.token}), end);
  }

  void AwaitNoViews() {
    uint64_t open = 0;
    for (const auto& server : world_->servers()) {
      if (!server->running()) continue;
      server->host()->ForEachReplica([&open](const server::Replica& replica) {
        open += replica.Stats().views.open;
      });
    }
    if (open > 0) return After(500 * kMillisecond, [this] { AwaitNoViews(); });
    running_ = 0;
  }

  size_t readers_ = 0;  // that have not ended
};

}  // namespace

std::unique_ptr<Workload> NewViewReaders(World* world, uint64_t seed) {
  return std::make_unique<ViewReaders>(world, seed);
}

}  // namespace kv739::world

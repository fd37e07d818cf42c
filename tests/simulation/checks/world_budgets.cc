#include "tests/simulation/checks/world_budgets.h"

#include <array>

#include "absl/strings/str_cat.h"
#include "tests/simulation/machine/sim_clients.h"
#include "tests/simulation/workloads/world_requests.h"
#include "tests/simulation/world.h"

namespace kv739::world {
namespace {

class Pressure : public Workload {
 public:
  Pressure(World* world, uint64_t seed) : Workload(world, seed, "P38") {}

  void Start() override {
    Think(3'000, [this] { Begin(); });
  }

 private:
  void Begin() {
    if (stopping_) {
      running_ = 0;
      watchers_ = {};
      return;
    }
    for (auto& watcher : watchers_) {
      watcher = *kv::Watcher::Create(
          {.prefix = prefix_, .pages = world_->budgets().pool()});
      Fetch(watcher);
    }
    WriteAll(kv::Action::kPut, 4);
  }

  void Fetch(const std::shared_ptr<kv::Watcher>& watcher) {
    for (kv::Watcher::Call& call : watcher->TakeCalls()) {
      Send(std::move(call.request),
           [this, id = call.id,
            weak = std::weak_ptr(watcher)](kv::Result result) {
             const auto open = weak.lock();
             if (open == nullptr) return;
             open->OnResult(id, std::move(result));
             world_->budgets().CheckPages(*open);
             Fetch(open);
           });
    }
  }

  void WriteAll(kv::Action action, int renewals) {
    constexpr int kKeys = 8;
    pending_ = kKeys;
    for (int n = 0; n < kKeys; ++n) {
      kv::Request write{{action, absl::StrCat(prefix_, n)}};
      if (action == kv::Action::kPut)
        write.value.assign(kv::kLargeValueBytes, 'p');
      write.options.Set(kv::Option::kTtl, renewals > 0 ? 3'000 : 100);
      Send(std::move(write), [this, renewals](const kv::Result& result) {
        if (IsUnexpected(result.code)) Fail(result.message);
        if (--pending_ > 0) return;
        if (renewals == 0 || stopping_) return Start();
        if (renewals == 2) FillDisks();
        Think(1'000,
              [this, renewals] { WriteAll(kv::Action::kTouch, renewals - 1); });
      });
    }
  }

  void FillDisks() {
    if (!world_->profile().has(Fault::kFullDisk) || world_->calm() ||
        random_.Chance(1, 2))
      return;
    for (const auto& server : world_->servers())
      server->FillDisk(5 * kSecond, /*really=*/false);
  }

  void Send(kv::Request request, std::function<void(kv::Result)> done) {
    DrawClient()->Execute(
        std::move(request), [](const client::WriteIdentity&) {},
        std::move(done));
  }

  const std::string prefix_ = absl::StrCat(kFillerPrefix, "{pressure}/");
  std::array<std::shared_ptr<kv::Watcher>, 3> watchers_;
  int pending_ = 0;
};

}  // namespace

void Budgets::CheckLentBytes(size_t bytes) {
  constexpr size_t kRecordHeaders = 256;
  if (bytes <= kBatchBytes + kRecordHeaders) return;
  checks_->Fail(absl::StrCat("P38 a batch reads on while it holds ", bytes,
                             " bytes of values"));
}

void Budgets::CheckPages(const kv::Watcher& watcher) {
  for (const auto& page : watcher.Pages()) {
    if (page->size() >= kv::PagePool::kMinPooledBytes) pages_.emplace(page);
  }
  std::erase_if(pages_, [](const auto& page) { return page.expired(); });
  size_t bytes = 0;
  for (const auto& page : pages_) bytes += page.lock()->size();
  if (bytes <= kPoolBytes || pages_.size() == 1) return;
  checks_->Fail(absl::StrCat("P38 watchers hold ", bytes, " bytes of events"));
}

void Budgets::CheckFeed(const server::Replica& replica,
                        const kv::SpaceLedger& disk) {
  constexpr int kTicksOfRound = 25;
  constexpr int kMaxRounds = 6;
  const raft::Core& core = replica.core();
  if (!core.IsLeader()) return;
  const kv::FeedWriter& feed = replica.machine().feed();
  const uint64_t bytes = feed.table().StoredBytes(feed.size());
  Excess& excess = excesses_[{replica.group(), core.term()}];
  if (!disk.full() || bytes <= disk.reserve_bytes() / 16) {
    excess = {};
  } else if (++excess.ticks >= kTicksOfRound && core.applied() >= excess.last) {
    excess = {excess.rounds + 1, 0, core.last_index()};
  }
  if (excess.rounds < kMaxRounds) return;
  checks_->Fail(absl::StrCat("P38 group ", replica.group().value(), " keeps ",
                             bytes, " bytes of events on a full disk"));
}

std::unique_ptr<Workload> NewPressure(World* world, uint64_t seed) {
  return std::make_unique<Pressure>(world, seed);
}

}  // namespace kv739::world

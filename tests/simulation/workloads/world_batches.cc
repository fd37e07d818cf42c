#include "tests/simulation/workloads/world_batches.h"

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "kv/request/update.h"
#include "tests/simulation/machine/sim_clients.h"
#include "tests/simulation/workloads/world_applications.h"
#include "tests/simulation/world.h"

namespace kv739::world {
namespace {

class BatchUsers : public Workload {
 public:
  BatchUsers(World* world, uint64_t seed)
      : Workload(world, seed, "P17"), applications_(*world->applications()) {}

  void Start() override {
    constexpr size_t kUpdaters = 3;
    running_ = 1 + kUpdaters;
    NextBatch();
    for (size_t n = 0; n < kUpdaters; ++n) NextUpdate();
  }

 private:
  struct Updater {
    SimClient* client = nullptr;
    std::vector<std::string> keys;
    kv::Update::Micros deadline = 0;
    kv::Update update;
  };
  using UpdaterPointer = std::shared_ptr<Updater>;

  kv::Update::Micros Micros() const {
    return static_cast<kv::Update::Micros>(world_->now() / kMicrosecond);
  }

  // ---- batches ----

  void NextBatch() {
    if (stopping_) {
      --running_;
      return;
    }
    Think(200, [this] {
      SimClient* const client = DrawClient();
      client->Together([&] { SendBatch(client); });
    });
  }

  void SendBatch(SimClient* client) {
    const uint64_t writes_of_four = random_.Below(5);
    const bool stale = random_.Chance(1, 6);
    for (const std::string& key : applications_.DrawKeys(12)) {
      kv::Request item{random_.Chance(writes_of_four, 4)
                           ? DrawItemWrite(key)
                           : kv::Step{kv::Action::kGet, key}};
      item.stale = stale && !item.IsWrite();
      item.of_batch = true;
      ++open_items_;
      Execute(client, std::move(item), 0,
              [this](const Model::Call&, const kv::Result&) {
                if (--open_items_ == 0) NextBatch();
              });
    }
  }

  kv::Step DrawItemWrite(const std::string& key) {
    kv::Step write = applications_.DrawWrite(key);
    const kv::Version version = model().ValueOf(key).version;
    if ((write.row().options & kv::MaskOf(kv::Option::kIfVersion)) != 0 &&
        !write.IsBlind() && version != 0 && random_.Chance(1, 3)) {
      write.options.Set(kv::Option::kIfVersion, version - random_.Below(2));
    }
    return write;
  }

  // ---- updates ----

  void NextUpdate() {
    if (stopping_) {
      --running_;
      return;
    }
    Think(600, [this] {
      constexpr kv::Update::Micros kTime = 3'000'000;
      Read(std::make_shared<Updater>(
          Updater{DrawClient(), applications_.DrawKeys(3), Micros() + kTime}));
    });
  }

  void Read(const UpdaterPointer& updater) {
    kv::Transaction gets;
    for (const std::string& key : updater->keys) {
      gets.branches[kv::kThen].push_back({kv::Action::kGet, key});
    }
    kv::Request read = kv::TransactionRequest(gets).value();
    updater->update.Reserve(&read);
    Execute(updater->client, std::move(read), 0,
            [this, updater](const Model::Call&, const kv::Result& result) {
              // Some programs give up, and some die with their reservation.
              if (random_.Chance(1, 20)) return NextUpdate();
              if (!result.ok() || random_.Chance(1, 10)) return GiveUp(updater);
              Commit(updater, result.transaction->results);
            });
  }

  void Commit(const UpdaterPointer& updater,
              const std::vector<kv::StepResult>& values) {
    std::vector<kv::Update::Read> reads;
    kv::Transaction writes;
    for (size_t n = 0; n < values.size(); ++n) {
      const std::string& key = updater->keys[n];
      reads.push_back({key, values[n].version, values[n].expiry});
      writes.branches[kv::kThen].push_back(applications_.DrawWrite(key));
    }
    kv::Update& update = updater->update;
    update.SetReads(std::move(reads), Micros());
    update.Guard(kv::Update::Expiries::kAll, Micros(), &writes);
    kv::Request commit = kv::TransactionRequest(writes).value();
    kv::Update::EndTurn(update.holder(), &commit);
    Execute(updater->client, std::move(commit), 0,
            [this, updater](const Model::Call& call, const kv::Result& result) {
              if (!result.ok()) return GiveUp(updater);
              if (!result.swapped) return Retry(updater);
              if (call.request.TakesTurn()) ++world_->result().turns;
              NextUpdate();
            });
  }

  void Retry(const UpdaterPointer& updater) {
    kv::Update& update = updater->update;
    const kv::Update::Micros pause = update.Pause(
        Micros(), updater->deadline, random_.Next(), 1 + Micros() / 1000);
    if (!update.CheckTime(Micros() + pause, updater->deadline).ok()) {
      return GiveUp(updater);
    }
    After(pause * kMicrosecond, [this, updater] { Read(updater); });
  }

  void GiveUp(const UpdaterPointer& updater) {
    std::optional<kv::Request> release = updater->update.Release();
    if (!release) return NextUpdate();
    Execute(updater->client, *std::move(release), 0,
            [this](const Model::Call&, const kv::Result&) { NextUpdate(); });
  }

  Applications& applications_;
  size_t open_items_ = 0;
};

}  // namespace

std::unique_ptr<Workload> NewBatchUsers(World* world, uint64_t seed) {
  return std::make_unique<BatchUsers>(world, seed);
}

}  // namespace kv739::world

#include "tests/simulation/machine/sim_space.h"

#include <algorithm>
#include <string>
#include <utility>

namespace kv739::world {
namespace {

absl::Status NoSpace() { return absl::ResourceExhaustedError("no space"); }

}  // namespace

class SimSpace::MeteredIngestion : public kv::Ingestion {
 public:
  MeteredIngestion(SimSpace* space, kv::Engine* engine,
                   std::unique_ptr<kv::Ingestion> below)
      : space_(space), engine_(engine), below_(std::move(below)) {}
  ~MeteredIngestion() override {
    if (space_->ledger() == ledger_)
      space_->Return(bytes_, &space_->temporary_);
  }

  absl::Status Put(absl::string_view key, absl::string_view value) override {
    if (!space_->Take(key.size() + value.size(), &space_->temporary_)) {
      return NoSpace();
    }
    bytes_ += key.size() + value.size();
    return below_->Put(key, value);
  }
  absl::Status Commit() override {
    absl::Status status = space_->limited() ? engine_->Flush() : absl::Status();
    if (status.ok()) status = below_->Commit();
    if (!status.ok()) return status;
    space_->temporary_ -= bytes_;
    space_->tables_ += std::exchange(bytes_, 0);
    return status;
  }

 private:
  SimSpace* const space_;
  const kv::SpaceLedger* const ledger_ = space_->ledger();
  kv::Engine* const engine_;
  const std::unique_ptr<kv::Ingestion> below_;
  uint64_t bytes_ = 0;
};

// A flush cannot wait here, so it fails and is tried again.
class SimSpace::MeteredEngine : public kv::Engine {
 public:
  MeteredEngine(SimSpace* space, std::unique_ptr<kv::Engine> below)
      : space_(space), below_(std::move(below)) {}

  std::unique_ptr<kv::Batch> NewBatch() override { return below_->NewBatch(); }
  absl::Status Apply(kv::Batch* batch) override {
    unflushed_ += batch->bytes();
    space_->written_ += batch->bytes();
    return below_->Apply(batch);
  }
  absl::StatusOr<bool> Get(absl::string_view key,
                           std::string* value) const override {
    return below_->Get(key, value);
  }
  std::unique_ptr<kv::View> NewView() const override {
    return below_->NewView();
  }
  absl::Status Flush() override {
    if (space_->ledger() != ledger_ ||
        !space_->Take(unflushed_, &space_->tables_)) {
      return NoSpace();
    }
    unflushed_ = 0;
    return below_->Flush();
  }
  absl::StatusOr<bool> GetDurable(absl::string_view key,
                                  std::string* value) const override {
    return below_->GetDurable(key, value);
  }
  absl::StatusOr<std::unique_ptr<kv::Ingestion>> NewIngestion(
      absl::string_view begin, absl::string_view end,
      const std::string& dir) override {
    auto below = below_->NewIngestion(begin, end, dir);
    if (!below.ok()) return below;
    return std::make_unique<MeteredIngestion>(space_, this, *std::move(below));
  }
  absl::Status background_error() const override { return absl::OkStatus(); }

 private:
  SimSpace* const space_;
  const kv::SpaceLedger* const ledger_ = space_->ledger();
  const std::unique_ptr<kv::Engine> below_;
  uint64_t unflushed_ = 0;
};

SimSpace::SimSpace(wal::FakeFileSystem* files, uint64_t reserve,
                   std::optional<uint64_t> capacity,
                   kv::SpaceLedger::Probe probe)
    : files_(files),
      reserve_(reserve),
      capacity_(capacity),
      probe_(std::move(probe)) {
  Reopen();
}

void SimSpace::Reopen() {
  temporary_ = written_ = 0;
  compacting_ = false;
  policy_.reset();
  LimitFiles();
  ledgers_.push_back(std::make_unique<kv::SpaceLedger>(
      [this, number = ledgers_.size() + 1]() -> std::optional<uint64_t> {
        if (number != ledgers_.size()) return std::nullopt;
        return limited() ? Free() : probe_();
      },
      reserve_,
      limited() ? std::bind_front(&SimSpace::ResizeBallast, this)
                : kv::SpaceLedger::ResizeBallast()));
}

std::unique_ptr<kv::Engine> SimSpace::Meter(
    std::unique_ptr<kv::Engine> engine) {
  if (!limited()) return engine;
  return std::make_unique<MeteredEngine>(this, std::move(engine));
}

bool SimSpace::Reclaim(kv::Engine* store, uint64_t now_nanos,
                       const std::function<void(uint64_t, Task)>& after) {
  const auto state = [this](uint64_t nanos) {
    return server::ReclaimPolicy::State{
        absl::FromUnixNanos(static_cast<int64_t>(nanos)), written_, tables_,
        ledger()->full(), ledger()->Credit()};
  };
  if (!policy_) policy_.emplace(state(now_nanos));
  policy_->Observe(state(now_nanos));
  const bool trims = policy_->ShouldTrimWal();
  if (compacting_ || !policy_->EstimateIsDue()) return trims;
  const uint64_t live = store->NewView()->Estimate("", "\xff").bytes;
  const auto garbage = [&] { return tables_ - std::min(tables_, live); };
  if (!policy_->OnEstimate(
          {static_cast<double>(garbage()) / static_cast<double>(tables_)})) {
    return trims;
  }
  // A step writes its output before it frees anything.
  const uint64_t step = std::min(live, reserve_ / 4);
  if (!store->Flush().ok() ||
      ledger()->Writable(kv::SpaceLedger::Line::kLast) <
          static_cast<int64_t>(step) ||
      !Take(step, &temporary_)) {
    policy_->OnCompacted(/*complete=*/false);
    return trims;
  }
  ledger()->Borrow(step);
  ledger()->Measure();
  compacting_ = true;
  constexpr uint64_t kCompactionNanos = 300 * kMillisecond;
  after(kCompactionNanos, [this, step, state, now_nanos, freed = garbage()] {
    Return(step, &temporary_);
    Return(freed, &tables_);
    ledger()->Repay();
    compacting_ = false;
    policy_->Observe(state(now_nanos + kCompactionNanos));
    policy_->OnCompacted(/*complete=*/true);
  });
  return trims;
}

uint64_t SimSpace::Free() const {
  const uint64_t used =
      files_->UsedBytes() + tables_ + temporary_ + ballast_ + other_;
  return *capacity_ - std::min(*capacity_, used);
}

void SimSpace::EnlargeTo(uint64_t capacity) {
  capacity_ = std::max(*capacity_, capacity);
  LimitFiles();
}

void SimSpace::LeaveFree(uint64_t left) {
  other_ = 0;
  other_ = Free() - std::min(Free(), left);
  LimitFiles();
}

void SimSpace::Deny(int error, uint64_t percent, uint64_t seed) {
  error_ = error;
  percent_ = percent;
  random_ = sim::SimRandom(seed);
}

wal::DiskFault SimSpace::Denial(wal::DiskOp op) {
  using enum wal::DiskOp;
  wal::DiskFault fault;
  // A failed sync of the directory restarts the server, as other errors do.
  if (op == kRead || op == kSyncDir || !random_.Chance(percent_, 100)) {
    return fault;
  }
  denied_ = true;
  fault.error = error_;
  fault.kind = wal::DiskFault::kError;
  fault.survives = [this] { return random_.Chance(1, 2); };
  return fault;
}

void SimSpace::LimitFiles() {
  if (limited()) files_->SetCapacity(files_->UsedBytes() + Free());
}

bool SimSpace::Take(uint64_t bytes, uint64_t* account) {
  if (bytes > Free() ||
      (bytes > 0 && Denial(wal::DiskOp::kCreate).error != 0)) {
    NoteFailure();
    return false;
  }
  *account += bytes;
  LimitFiles();
  return true;
}

void SimSpace::Return(uint64_t bytes, uint64_t* account) {
  *account -= bytes;
  LimitFiles();
}

int64_t SimSpace::ResizeBallast(int64_t by_bytes) {
  if (by_bytes >= 0) {
    Take(by_bytes, &ballast_);
  } else {
    NoteFailure();
    Return(std::min<uint64_t>(-by_bytes, ballast_), &ballast_);
  }
  return static_cast<int64_t>(ballast_);
}

}  // namespace kv739::world

#include "tests/simulation/machine/sim_store.h"

#include <algorithm>

#include "absl/strings/match.h"
#include "kv/format/records.h"

namespace kv739::world {
namespace {

uint64_t BallastOf(absl::string_view key) {
  return absl::StrContains(key, kBallastMark) ? kBallastBytes : 0;
}

uint64_t BallastIn(const kv::View& view, absl::string_view begin,
                   absl::string_view end) {
  uint64_t bytes = 0;
  view.Scan(begin, end,
            [&](absl::string_view key, absl::string_view) {
              bytes += BallastOf(key);
              return true;
            })
      .IgnoreError();
  return bytes;
}

class BallastView : public kv::View {
 public:
  explicit BallastView(std::unique_ptr<kv::View> view)
      : view_(std::move(view)) {}

  absl::StatusOr<bool> Get(absl::string_view key,
                           std::string* value) const override {
    return view_->Get(key, value);
  }
  std::unique_ptr<kv::Cursor> NewCursor(absl::string_view begin,
                                        absl::string_view end,
                                        kv::CacheUse cache) const override {
    return view_->NewCursor(begin, end, cache);
  }
  std::unique_ptr<kv::Cursor> NewReverseCursor(
      absl::string_view begin, absl::string_view end,
      kv::CacheUse cache) const override {
    return view_->NewReverseCursor(begin, end, cache);
  }
  kv::RangeEstimate Estimate(absl::string_view begin,
                             absl::string_view end) const override {
    kv::RangeEstimate estimate = view_->Estimate(begin, end);
    if (estimate.keys > 0) estimate.bytes += BallastIn(*view_, begin, end);
    return estimate;
  }

 private:
  const std::unique_ptr<kv::View> view_;
};

}  // namespace

class SimStore::SimIngestion : public kv::Ingestion {
 public:
  SimIngestion(SimStore* store, std::unique_ptr<kv::Ingestion> ingestion)
      : store_(store), ingestion_(std::move(ingestion)) {}
  ~SimIngestion() override { store_->incoming_bytes_ -= bytes_; }

  absl::Status Put(absl::string_view key, absl::string_view value) override {
    bytes_ += BallastOf(key);
    store_->incoming_bytes_ += BallastOf(key);
    return ingestion_->Put(key, value);
  }
  absl::Status Commit() override {
    if (bytes_ > 0) {
      store_->peak_bytes_ =
          std::max(store_->peak_bytes_,
                   store_->BallastBytes() + store_->incoming_bytes_);
    }
    if (store_->die_after_ingestion_) store_->die_in_ = 1;
    absl::Status status = store_->Step([this] { return ingestion_->Commit(); });
    if (status.ok()) store_->incoming_bytes_ -= std::exchange(bytes_, 0);
    return status;
  }

 private:
  SimStore* const store_;
  const std::unique_ptr<kv::Ingestion> ingestion_;
  uint64_t bytes_ = 0;  // of ballast that is not in the store yet
};

std::unique_ptr<kv::View> SimStore::NewView() const {
  return std::make_unique<BallastView>(engine_->NewView());
}

uint64_t SimStore::BallastBytes() const {
  return BallastIn(*engine_->NewView(), "", kv::GroupBegin(raft::kNoGroup));
}

absl::StatusOr<std::unique_ptr<kv::Ingestion>> SimStore::NewIngestion(
    absl::string_view begin, absl::string_view end, const std::string& dir) {
  auto ingestion = engine_->NewIngestion(begin, end, dir);
  if (!ingestion.ok()) return ingestion.status();
  return std::make_unique<SimIngestion>(this, *std::move(ingestion));
}

}  // namespace kv739::world

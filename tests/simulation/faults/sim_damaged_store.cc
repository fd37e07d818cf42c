#include "tests/simulation/faults/sim_damaged_store.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "kv/format/records.h"
#include "tests/simulation/faults/sim_hiding_view.h"

namespace kv739::world {
namespace {

constexpr size_t kMostKeys = 4;  // that one damage takes

absl::Status Corrupt() {
  return absl::DataLossError("block checksum mismatch");
}

class DamagedCursor : public kv::Cursor {
 public:
  DamagedCursor(std::unique_ptr<kv::Cursor> cursor, DamagedStore::Hole hole,
                kv::CacheUse cache)
      : cursor_(std::move(cursor)),
        hole_(std::move(hole)),
        passes_(hole_.silent && cache == kv::CacheUse::kFill) {}

  void Seek(absl::string_view key) override {
    cursor_->Seek(key);
    Look();
  }
  void Next() override {
    cursor_->Next();
    Look();
  }
  bool Valid() const override { return !ended_ && cursor_->Valid(); }
  absl::string_view key() const override { return cursor_->key(); }
  absl::string_view value() const override { return cursor_->value(); }
  absl::Status status() const override {
    return ended_ && !hole_.silent ? Corrupt() : cursor_->status();
  }

 private:
  void Look() {
    ended_ = !passes_ && cursor_->Valid() && hole_.Has(cursor_->key());
  }

  const std::unique_ptr<kv::Cursor> cursor_;
  const DamagedStore::Hole hole_;
  const bool passes_;
  bool ended_ = false;
};

class DamagedView : public kv::View {
 public:
  DamagedView(std::unique_ptr<kv::View> view, DamagedStore::Hole hole)
      : view_(std::move(view)), hole_(std::move(hole)) {}

  absl::StatusOr<bool> Get(absl::string_view key,
                           std::string* value) const override {
    if (!hole_.silent && hole_.Has(key)) return Corrupt();
    return view_->Get(key, value);
  }
  std::unique_ptr<kv::Cursor> NewCursor(absl::string_view begin,
                                        absl::string_view end,
                                        kv::CacheUse cache) const override {
    return std::make_unique<DamagedCursor>(view_->NewCursor(begin, end, cache),
                                           hole_, cache);
  }
  std::unique_ptr<kv::Cursor> NewReverseCursor(
      absl::string_view begin, absl::string_view end,
      kv::CacheUse cache) const override {
    return view_->NewReverseCursor(begin, end, cache);
  }
  kv::RangeEstimate Estimate(absl::string_view begin,
                             absl::string_view end) const override {
    return view_->Estimate(begin, end);
  }

 private:
  const std::unique_ptr<kv::View> view_;
  const DamagedStore::Hole hole_;
};

}  // namespace

class DamagedStore::Ingestion : public kv::Ingestion {
 public:
  Ingestion(DamagedStore* store, std::unique_ptr<kv::Ingestion> ingestion,
            absl::string_view begin, absl::string_view end)
      : store_(store),
        ingestion_(std::move(ingestion)),
        begin_(begin),
        end_(end) {}

  absl::Status Put(absl::string_view key, absl::string_view value) override {
    return ingestion_->Put(key, value);
  }
  absl::Status Commit() override {
    absl::Status status = ingestion_->Commit();
    if (status.ok() && store_->hole_ && store_->hole_->begin >= begin_ &&
        store_->hole_->begin < end_) {
      store_->hole_.reset();
    }
    return status;
  }

 private:
  DamagedStore* const store_;
  const std::unique_ptr<kv::Ingestion> ingestion_;
  const std::string begin_;
  const std::string end_;
};

bool DamagedStore::Damage(sim::SimRandom* random, bool silent) {
  if (damaged()) return false;
  std::vector<std::string> keys;
  const absl::Status status =
      store_->NewView()->Scan("", kv::GroupBegin(raft::kNoGroup),
                              [&](absl::string_view key, absl::string_view) {
                                uint32_t slot = 0;
                                absl::string_view name;
                                if (kv::ParseDataKey(key, &slot, &name))
                                  keys.emplace_back(key);
                                return true;
                              });
  if (!status.ok() || keys.empty()) return false;
  const size_t first = random->Below(keys.size());
  size_t last = std::min(first + random->Below(kMostKeys), keys.size() - 1);
  // Of one group: one install puts all of it right.
  const size_t prefix = kv::GroupBegin(raft::GroupId(0)).size();
  while (keys[last].compare(0, prefix, keys[first], 0, prefix) != 0) --last;
  hole_ = Hole{keys[first], keys[last] + '\0', silent};
  return true;
}

bool DamagedStore::damaged() const {
  if (!hole_) return false;
  bool any = false;
  const absl::Status status = store_->NewView()->Scan(
      hole_->begin, hole_->end, [&](absl::string_view, absl::string_view) {
        any = true;
        return false;
      });
  return any || !status.ok();
}

absl::StatusOr<bool> DamagedStore::Get(absl::string_view key,
                                       std::string* value) const {
  if (hole_ && !inspected_ && !hole_->silent && hole_->Has(key)) {
    return Corrupt();
  }
  return store_->Get(key, value);
}

absl::StatusOr<bool> DamagedStore::Read(const kv::HashedKey& key,
                                        kv::PinnableValue* value) const {
  struct Loan : kv::PinnableValue::Pinned {
    ~Loan() override { *total -= record.size(); }
    std::string record;
    size_t* total = nullptr;
  };
  absl::StatusOr<bool> found = Get(key.bytes, value->copy());
  if (!found.value_or(false) || value->bytes().size() < kv::kLargeValueBytes)
    return found;
  auto loan = std::make_unique<Loan>();
  loan->bytes = loan->record = std::exchange(*value->copy(), {});
  loan->total = &lent_bytes_;
  most_lent_bytes_ = std::max(most_lent_bytes_, lent_bytes_);
  lent_bytes_ += loan->record.size();
  value->Pin(std::move(loan));
  return found;
}

std::unique_ptr<kv::View> DamagedStore::NewView() const {
  std::unique_ptr<kv::View> view = store_->NewView();
  if (!hidden_.empty() && !inspected_) {
    view = NewHidingView(std::move(view), hidden_);
  }
  if (!hole_ || inspected_) return view;
  return std::make_unique<DamagedView>(std::move(view), *hole_);
}

absl::StatusOr<std::unique_ptr<kv::Ingestion>> DamagedStore::NewIngestion(
    absl::string_view begin, absl::string_view end, const std::string& dir) {
  auto ingestion = store_->NewIngestion(begin, end, dir);
  if (!ingestion.ok()) return ingestion.status();
  return std::make_unique<Ingestion>(this, *std::move(ingestion), begin, end);
}

}  // namespace kv739::world

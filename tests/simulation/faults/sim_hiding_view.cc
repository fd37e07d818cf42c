#include "tests/simulation/faults/sim_hiding_view.h"

#include <utility>

#include "absl/strings/match.h"
#include "kv/format/records.h"

namespace kv739::world {
namespace {

class HidingCursor : public kv::Cursor {
 public:
  HidingCursor(std::unique_ptr<kv::Cursor> cursor, std::string prefix)
      : cursor_(std::move(cursor)), prefix_(std::move(prefix)) {}

  void Seek(absl::string_view key) override {
    cursor_->Seek(key);
    Skip();
  }
  void Next() override {
    cursor_->Next();
    Skip();
  }
  bool Valid() const override { return cursor_->Valid(); }
  absl::string_view key() const override { return cursor_->key(); }
  absl::string_view value() const override { return cursor_->value(); }
  absl::Status status() const override { return cursor_->status(); }

 private:
  void Skip() {
    uint32_t slot = 0;
    absl::string_view name;
    while (cursor_->Valid() && kv::ParseDataKey(cursor_->key(), &slot, &name) &&
           absl::StartsWith(name, prefix_)) {
      cursor_->Next();
    }
  }

  const std::unique_ptr<kv::Cursor> cursor_;
  const std::string prefix_;
};

class HidingView : public kv::View {
 public:
  HidingView(std::unique_ptr<kv::View> view, std::string prefix)
      : view_(std::move(view)), prefix_(std::move(prefix)) {}

  absl::StatusOr<bool> Get(absl::string_view key,
                           std::string* value) const override {
    return view_->Get(key, value);
  }
  std::unique_ptr<kv::Cursor> NewCursor(absl::string_view begin,
                                        absl::string_view end,
                                        kv::CacheUse cache) const override {
    std::unique_ptr<kv::Cursor> cursor = view_->NewCursor(begin, end, cache);
    if (end.size() <= kv::GroupBegin(raft::GroupId(0)).size()) return cursor;
    return std::make_unique<HidingCursor>(std::move(cursor), prefix_);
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
  const std::string prefix_;
};

}  // namespace

std::unique_ptr<kv::View> NewHidingView(std::unique_ptr<kv::View> view,
                                        std::string prefix) {
  return std::make_unique<HidingView>(std::move(view), std::move(prefix));
}

}  // namespace kv739::world

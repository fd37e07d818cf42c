#include "tests/simulation/workloads/world_range_deletes.h"

#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "kv/base/key_prefix.h"
#include "kv/request/key_walk.h"
#include "tests/simulation/workloads/world_applications.h"
#include "tests/simulation/world.h"

namespace kv739::world {
namespace {

class RangeDeletes : public Workload {
 public:
  RangeDeletes(World* world, uint64_t seed)
      : Workload(world, seed, "P37"), keys_(world->applications()->keys()) {}

  void Start() override {
    Think(3'000, [this] {
      from_ = DrawBound(std::string(kApplicationPrefix));
      to_ = DrawBound(kv::PrefixEnd(kApplicationPrefix));
      if (to_ < from_) std::swap(from_, to_);
      job_ = std::make_unique<kv::KeyWalk>(
          kv::KeyWalk::Kind::kDelete,
          kv::RangeRequest({.from = from_, .to = to_}));
      first_step_ = model().step();
      deleted_ = 0;
      Continue();
    });
  }

 private:
  std::string DrawBound(const std::string& outermost) {
    return random_.Chance(1, 2) ? outermost
                                : keys_[random_.Below(keys_.size())];
  }

  bool Covers(const std::string& key) const {
    return key >= from_ && key < to_;
  }

  void Continue() {
    kv::Request request = job_->Next();
    if (request.IsRange()) {
      request.scan->max_keys = static_cast<uint32_t>(random_.Between(1, 6));
    }
    Execute(DrawClient(), std::move(request), 0,
            [this](const Model::Call& call, const kv::Result& result) {
              if (IsUnexpected(result.code)) return Fail(result.message);
              if (call.answer) CountDeleted(call.step);
              if (!job_->Add(result)) return Start();
              job_->done() ? Finish() : Continue();
            });
  }

  void CountDeleted(uint64_t step) {
    for (const std::string& key : keys_) {
      const KeyHistory& history = model().HistoryOf(key);
      if (ValueAt(history, step - 1) == ValueAt(history, step)) continue;
      if (!Covers(key))
        Fail(absl::StrCat(key, " is deleted, but not in the range"));
      ++deleted_;
    }
  }

  void Finish() {
    for (const std::string& key : keys_) {
      auto change = model().HistoryOf(key).rbegin();
      while (change->after.exists() && change->step > first_step_) ++change;
      if (Covers(key) && change->after.exists()) {
        Fail(absl::StrCat(key, " survives the deletion of its range"));
      }
    }
    if (job_->keys() != deleted_) {
      Fail(absl::StrCat("a deletion of ", deleted_, " keys reports ",
                        job_->keys()));
    }
    world_->result().range_deleted += deleted_;
    if (!stopping_) return Start();
    --running_;
  }

  const std::vector<std::string>& keys_;
  std::string from_;
  std::string to_;
  std::unique_ptr<kv::KeyWalk> job_;
  uint64_t first_step_ = 0;
  uint64_t deleted_ = 0;
};

}  // namespace

std::unique_ptr<Workload> NewRangeDeletes(World* world, uint64_t seed) {
  return std::make_unique<RangeDeletes>(world, seed);
}

}  // namespace kv739::world

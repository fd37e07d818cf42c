#include "server/replica/namespace/index_task.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "kv/index/index_search.h"

namespace kv739::server {
namespace {

// One step at a time: a search in the background, then one entry.
class IndexTask final : public ReplicaTask {
 public:
  explicit IndexTask(TaskContext context) : context_(context) {}

  void Tick() override { StartStep(); }
  void Advance() override { StartStep(); }
  void OnRoleChanged(bool /*leads*/) override { checked_epoch_ = 0; }
  void Stop() override { stopped_ = true; }
  bool Busy() const override {
    return context_.core().IsLeader() &&
           (in_step_ || NextToFill() != nullptr || MaySweep());
  }

 private:
  const kv::IndexState& state() const { return context_.machine().index(); }

  const kv::SortedPrefix* NextToFill() const {
    const auto next = std::ranges::find_if(
        state().prefixes, [](const auto& one) { return one.fill.has_value(); });
    return next == state().prefixes.end() ? nullptr : &*next;
  }
  // The next move would start the sweep again.
  bool MaySweep() const {
    if (!state().sweep_from) return false;
    const auto table = context_.machine().slots();
    return table != nullptr && table->exports.empty();
  }

  void StartStep() {
    if (in_step_ || stopped_ || !context_.ready()) return;
    if (std::optional<kv::SetSortedPrefixes> wanted = ChangeOfPrefixes()) {
      return Propose(*std::move(wanted), 1);
    }
    const raft::GroupId group = context_.group();
    const size_t keys = context_.options().index_step_keys;
    if (const kv::SortedPrefix* sorted = NextToFill();
        sorted != nullptr && !context_.turn().disk_low) {
      Search([group, keys, sorted = *sorted](const kv::View& view) {
        return kv::FindKeysToIndex(view, group, sorted, keys);
      });
    } else if (MaySweep()) {
      Search([group, keys, table = context_.machine().slots(),
              sweep = state().sweeps,
              from = *state().sweep_from](const kv::View& view) {
        return kv::FindKeysToSweep(view, group, *table, sweep, from, keys);
      });
    }
  }

  std::optional<kv::SetSortedPrefixes> ChangeOfPrefixes() {
    const MapHolder::Map map = context_.map();
    if (map->epoch <= std::max(checked_epoch_, state().map_epoch)) {
      return std::nullopt;
    }
    kv::SetSortedPrefixes wanted{map->epoch};
    for (const kv::Namespace& one : map->namespaces) {
      if (one.sorted) wanted.prefixes.push_back(one.prefix);
    }
    if (!std::ranges::equal(wanted.prefixes, state().prefixes, {}, {},
                            &kv::SortedPrefix::prefix)) {
      return wanted;
    }
    checked_epoch_ = map->epoch;
    return std::nullopt;
  }

  template <typename Find>
  void Search(Find find) {
    in_step_ = true;
    context_.Run(TaskPort::Priority::kBackground,
                 [this, find = std::move(find)](const TaskPort& port) {
                   port.Post([this, entry = find(*port.NewView())]() mutable {
                     OnFound(std::move(entry));
                   });
                 });
  }

  template <typename Entry>
  void OnFound(absl::StatusOr<Entry> entry) {
    in_step_ = false;
    if (absl::IsDataLoss(entry.status())) {
      context_.OnDamage(entry.status().message());
    }
    if (!entry.ok() || stopped_ || !context_.ready()) return;
    const auto weight = static_cast<uint32_t>(entry->keys.size() + 1);
    Propose(*std::move(entry), weight);
  }

  // While clients are busy there is one step in each tick.
  void Propose(const kv::Control& entry, uint32_t weight) {
    in_step_ = true;
    context_.Propose(entry, weight, [this](const kv::Result& result) {
      in_step_ = false;
      if (result.ok() && !context_.turn().clients_busy) StartStep();
    });
  }

  TaskContext context_;
  bool in_step_ = false;
  bool stopped_ = false;
  uint64_t checked_epoch_ = 0;  // of a map that the state agrees with
};

}  // namespace

const TaskType kIndexTask{NewTask<IndexTask>, std::nullopt, std::nullopt};

}  // namespace kv739::server

#include "server/replica/namespace/index_task.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <utility>

#include "kv/index/index_search.h"
#include "server/membership/directory_client.h"
#include "server/replica/background_scan.h"

namespace kv739::server {
namespace {

class IndexTask final : public ReplicaTask {
 public:
  explicit IndexTask(TaskContext context) : context_(context) {}

  void Tick() override { scan_.Continue(); }
  void Advance() override { scan_.Continue(); }
  void OnRoleChanged(bool /*leads*/) override {
    checked_epoch_ = 0;
    swept_ = nullptr;
  }
  void Stop() override { scan_.Stop(); }
  bool Busy() const override {
    return context_.core().IsLeader() &&
           (scan_.busy() || NextToFill() != nullptr || MaySweep());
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

  // The index must not take the space that clients' writes need.
  bool HasSpaceToFill() const {
    if (context_.turn().disk_low) return false;
    if (context_.machine().last_version() == 0) return true;
    const MapHolder::Map map = context_.map();
    const kv::GroupInfo* const group = map->FindGroup(context_.group());
    return group != nullptr &&
           !context_.directory().rooms().ShortMember(*group);
  }

  void Step() {
    if (!state().sweep_from && !state().prefixes.empty())
      swept_ = context_.machine().slots();
    if (std::optional<kv::SetSortedPrefixes> wanted = ChangeOfPrefixes()) {
      return scan_.Propose(*std::move(wanted), 1);
    }
    const raft::GroupId group = context_.group();
    const size_t keys = context_.options().index_step_keys;
    if (const kv::SortedPrefix* sorted = NextToFill();
        sorted != nullptr && HasSpaceToFill()) {
      Search<kv::FillIndex>(
          [group, keys, sorted = *sorted](const kv::View& view) {
            return kv::FindKeysToIndex(view, group, sorted, keys);
          });
    } else if (MaySweep()) {
      Search<kv::SweepIndex>(
          [group, keys, table = context_.machine().slots(), swept = swept_,
           sweep = state().sweeps,
           from = *state().sweep_from](const kv::View& view) {
            return kv::FindKeysToSweep(view, group, *table, swept.get(), sweep,
                                       from, keys);
          });
    }
  }

  std::optional<kv::SetSortedPrefixes> ChangeOfPrefixes() {
    const MapHolder::Map map = context_.map();
    if (map->epoch <= checked_epoch_ || map->epoch < state().map_epoch)
      return std::nullopt;
    if (context_.options().key_index) {
      if (state().covers_all_keys()) return std::nullopt;
      return kv::SetSortedPrefixes{map->epoch, {""}};
    }
    if (map->epoch == state().map_epoch && !state().covers_all_keys())
      return std::nullopt;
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

  template <typename Entry, typename Find>
  void Search(const Find& find) {
    scan_.Read<Entry>(
        [find](BackgroundScan::Step step) {
          return find(*step.port.NewView());
        },
        [this](const auto& entry) {
          if (entry.ok()) scan_.Propose(*entry, entry->keys.size() + 1);
        });
  }

  TaskContext context_;
  BackgroundScan scan_{context_, BackgroundScan::Role::kLeader,
                       [this] { Step(); }};
  uint64_t checked_epoch_ = 0;  // of a map that the state agrees with
  // The last one under which the index had no key of a deleted slot.
  std::shared_ptr<const kv::SlotTable> swept_;
};

}  // namespace

const TaskType kIndexTask{NewTask<IndexTask>, std::nullopt, std::nullopt};

}  // namespace kv739::server

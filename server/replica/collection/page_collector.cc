#include "server/replica/collection/page_collector.h"

#include <memory>
#include <utility>

#include "raft/planted.h"

namespace kv739::server {
namespace {

constexpr size_t kMaxPageSearches = 16384;  // the sweep finds the others

}  // namespace

void PageCollector::Add(const std::string& start) {
  const std::shared_ptr<const kv::SlotTable> table = context_.machine().slots();
  if (table == nullptr || searches_.size() >= kMaxPageSearches) return;
  searches_.push_back(kv::PageSearch::OfCollection(table->function, start));
}

void PageCollector::Reset(bool leads) {
  leads_ = leads;
  searches_.clear();
  next_sweep_nanos_ = swept_version_ = 0;
}

bool PageCollector::MayCollect() const {
  const MapHolder::Map map = context_.map();
  const kv::StateMachine& machine = context_.machine();
  return leads_ && context_.ready() && machine.slots() != nullptr &&
         (!map->restore.running ||
          (KV739_PLANTED(B8_pages_collected_between_steps) &&
           map->restore.standby.complete()) ||
          KV739_PLANTED(Y4_collection_during_a_restore)) &&
         map->epoch >= machine.map_floor();
}

void PageCollector::Tick() {
  const uint64_t now = context_.turn().now_nanos;
  const uint64_t pause = context_.options().expiry_sweep_ms * 1'000'000;
  // A new leader does not know what its predecessor has left.
  if (next_sweep_nanos_ == 0) next_sweep_nanos_ = now + pause / 10;
  const kv::Version version = context_.machine().last_version();
  if (now >= next_sweep_nanos_ && version != swept_version_ && MayCollect()) {
    next_sweep_nanos_ = now + pause / 2;
    swept_version_ = version;
    searches_.emplace_back();
  }
  scan_.Continue();
}

void PageCollector::Step() {
  if (searches_.empty()) return;
  if (!MayCollect()) return Reset(leads_);
  auto search = std::make_shared<kv::PageSearch>(std::move(searches_.front()));
  searches_.pop_front();
  // Clients must not drop collections faster than their pages are deleted.
  scan_.set_pace(!searches_.empty() || context_.turn().disk_low
                     ? BackgroundScan::Pace::kUrgent
                     : BackgroundScan::Pace::kNormal);
  scan_.Read<kv::CollectPages>(
      [search, group = context_.group(),
       table = context_.machine().slots()](BackgroundScan::Step step) {
        return kv::FindUnusedPages(*step.port.NewView(), group, *table,
                                   search.get());
      },
      [this, search](const absl::StatusOr<kv::CollectPages>& found) {
        if (!found.ok() || !MayCollect()) return Reset(leads_);
        if (!search->done) searches_.push_back(std::move(*search));
        if (found->keys.empty()) return;
        scan_.Propose(*found, found->keys.size(), [this] { Reset(leads_); });
      });
}

}  // namespace kv739::server

#include "server/replica/collection/page_collector.h"

#include <utility>

#include "raft/planted.h"

namespace kv739::server {
namespace {

constexpr size_t kMaxPageSearches = 16384;  // the sweep finds the others

}  // namespace

void PageCollector::Add(const std::string& start) {
  const std::shared_ptr<const kv::SlotTable> table = context_.machine().slots();
  if (table == nullptr || searches_.size() >= kMaxPageSearches) return;
  searches_.push_back(
      kv::PageSearch::OfCollection(context_.group(), table->function, start));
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
         map->feature_level >= kv::kCollectionLevel &&
         (!map->restore.running ||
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
    searches_.push_back(kv::PageSearch::OfGroup(context_.group()));
  }
  Step();
}

void PageCollector::Step() {
  if (in_step_ || searches_.empty()) return;
  if (!MayCollect()) return Reset(leads_);
  in_step_ = true;
  context_.Run(
      TaskPort::Priority::kBackground,
      [this, group = context_.group(), table = context_.machine().slots(),
       search = std::move(searches_.front())](const TaskPort& port) mutable {
        auto found =
            kv::FindUnusedPages(*port.NewView(), group, *table, &search);
        port.Post([this, search = std::move(search), found = std::move(found)] {
          OnFound(search, found);
        });
      });
  searches_.pop_front();
}

void PageCollector::OnFound(kv::PageSearch rest,
                            const absl::StatusOr<kv::CollectPages>& found) {
  in_step_ = false;
  if (absl::IsDataLoss(found.status())) {
    context_.OnDamage(found.status().message());
  }
  if (!found.ok() || !MayCollect()) return Reset(leads_);
  if (!rest.done()) searches_.push_back(std::move(rest));
  if (found->keys.empty()) return;
  in_step_ = true;
  context_.Propose(*found, static_cast<uint32_t>(found->keys.size()),
                   [this](const kv::Result& result) {
                     in_step_ = false;
                     result.ok() ? Step() : Reset(leads_);
                   });
}

}  // namespace kv739::server

#include "server/replica/feed/feed_trimmer.h"

#include <algorithm>
#include <utility>

#include "raft/planted.h"
#include "server/membership/directory_client.h"

namespace kv739::server {
namespace {

constexpr uint64_t kFeedBudgetNanos = 200'000'000;
// On a full disk, the feeds of a server share this fraction of its reserve.
constexpr uint64_t kReservePerFeedByte = 32;
constexpr uint64_t kLeastFeedBytes = 4 << 10;

}  // namespace

void FeedTrimmer::Tick() {
  const kv::FeedWriter& feed = context_.machine().feed();
  const uint64_t stored = feed.table().StoredBytes(feed.size());
  if (trimming_ || (!feed.subscribed() && stored == 0)) return;
  bool excessive = false;
  if (context_.turn().now_nanos >= next_budget_nanos_) {
    next_budget_nanos_ = context_.turn().now_nanos + kFeedBudgetNanos;
    disk_budget_ = DiskBudget(stored);
    excessive = stored / 2 > disk_budget_;
  }
  FeedOptions options = context_.options().feed;
  options.keep_bytes = std::min(options.keep_bytes, disk_budget_);
  options.backup_bytes = std::min(options.backup_bytes, disk_budget_);
  // A trim cannot split the events between two earlier ones.
  if (excessive && std::exchange(excess_after_, feed.table().trimmed()) ==
                       feed.table().trimmed()) {
    options.keep_bytes = 0;
  }
  if (!excessive && context_.now() < trimmed_at_ + options.trim_every_ms() &&
      feed.table().BytesSinceTrim(feed.size()) < options.trim_every_bytes()) {
    return;
  }
  trimming_ = true;
  trimmed_at_ = context_.now();
  const uint64_t named_bytes =
      feed.table().named().empty() ? 0 : options.backup_bytes;
  context_.Propose(kv::Trim{options.keep_ms, options.keep_bytes, named_bytes},
                   1, [this](const kv::Result& /*any*/) { trimming_ = false; });
}

uint64_t FeedTrimmer::DiskBudget(uint64_t stored_bytes) const {
  const MapHolder::Map map = context_.map();
  const kv::GroupInfo* const group = map->FindGroup(context_.group());
  uint64_t budget = UINT64_MAX;
  if (group == nullptr || KV739_PLANTED(D7_feed_ignores_the_disk))
    return budget;
  for (const raft::NodeId member : group->members) {
    const ClusterSpace::Server server =
        context_.directory().rooms().ServerOf(member);
    if (server.disk.reserve == 0 && server.disk.free == 0) continue;  // unknown
    const uint64_t of_free =
        (static_cast<uint64_t>(std::max<int64_t>(server.disk.free, 0)) +
         stored_bytes) /
        4;
    const uint64_t of_reserve = static_cast<uint64_t>(server.disk.reserve) /
                                kReservePerFeedByte /
                                std::max<size_t>(server.replicas.size(), 1);
    budget = std::min(budget, std::max({of_free, of_reserve, kLeastFeedBytes}));
  }
  return budget;
}

}  // namespace kv739::server

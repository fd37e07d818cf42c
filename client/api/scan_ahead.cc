#include "client/api/scan_ahead.h"

#include <algorithm>
#include <utility>

#include "client/api/handle.h"
#include "client/runtime/now.h"
#include "kv/request/range.h"

namespace kv739::client {
namespace {

constexpr uint32_t kPageAheadBytes = 256 << 10;
// The times to live in an older page would be too long.
constexpr Instant kPageAheadLifetime = 1000 * kMillisecond;

}  // namespace

std::shared_ptr<Operation> ScanAhead::Run(Client* client,
                                          const kv::Request& request,
                                          int timeout_ms) {
  if (request.IsRange()) return RunRange(client, request, timeout_ms);
  std::shared_ptr<Operation> done = Take(*request.scan);
  if (done == nullptr) done = RunSync(client, kv::Request(request), timeout_ms);
  const kv::ScanPage* const page = done->result.page.get();
  if (done->LastSubcode() == kv::Subcode::kOverLimit) has_met_limit_ = true;
  if (!has_met_limit_ && done->result.ok() && page->more &&
      page->next_from.empty() && request.scan->from.empty() &&
      pages_.size() <= window_ / 2) {
    RequestAhead(client, request, page->next_slot, timeout_ms);
  }
  return done;
}

std::shared_ptr<Operation> ScanAhead::RunRange(Client* client,
                                               kv::Request request,
                                               int timeout_ms) {
  if (!request.scan->counts) {
    request.scan = std::make_shared<kv::ScanRequest>(*request.scan);
    request.scan->max_keys = std::min(request.scan->key_limit(), range_keys_);
  }
  std::shared_ptr<Operation> done =
      RunSync(client, std::move(request), timeout_ms);
  if (!done->result.ok()) return done;
  if (!kv::IsFast(*done->result.page)) {
    range_keys_ = kv::kMaxScanKeys;  // a small page would cost as much
  } else if (done->LastSubcode() == kv::Subcode::kOverLimit) {
    has_met_limit_ = true;
  } else if (!has_met_limit_) {
    range_keys_ = std::min(2 * range_keys_, kv::kMaxScanKeys);
  }
  return done;
}

std::shared_ptr<Operation> ScanAhead::Take(const kv::ScanRequest& scan) {
  pages_.erase(pages_.begin(), pages_.lower_bound(scan.slot));
  const auto entry = pages_.extract(scan.slot);
  if (entry.empty() || !scan.from.empty()) return nullptr;
  const auto& [operation, outdated_at] = entry.mapped();
  if (operation->finished() &&
      (Now() > outdated_at || !operation->result.ok())) {
    // The others are as old, and rereading them one by one would be slow.
    pages_.clear();
    window_ = kFirstWindow;
    return nullptr;
  }
  window_ = std::min(window_ + 1, kLastWindow);
  operation->Wait();
  const kv::Result& result = operation->result;
  if (result.ok() && result.page->entries.size() > scan.key_limit()) {
    return nullptr;
  }
  return operation;
}

// With an outdated map, some of the pages are never needed.
void ScanAhead::RequestAhead(Client* client, kv::Request request,
                             uint32_t next_slot, int timeout_ms) {
  const kv::ClusterMap map = client->KnownMap();
  for (uint32_t slot = next_slot;
       slot < map.slots.size() && pages_.size() < window_; ++slot) {
    const bool begins_run = slot > 0 && map.slots[slot] != map.slots[slot - 1];
    if (!begins_run || pages_.contains(slot)) continue;
    request.scan = std::make_shared<kv::ScanRequest>(*request.scan);
    request.scan->slot = slot;
    request.scan->max_bytes = kPageAheadBytes;
    auto operation = std::make_shared<SyncOperation>(kv::Request(request));
    operation->deadline = client->DeadlineIn(timeout_ms);
    if (client->Submit(operation) != KV739_OK) return;
    pages_[slot] = {std::move(operation), Now() + kPageAheadLifetime};
  }
}

}  // namespace kv739::client

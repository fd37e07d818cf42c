// Pages of keys: /v1/scan, and the keys that one server has.
#ifndef KV739_SERVER_FRONTEND_HTTP_KEYS_SCAN_H_
#define KV739_SERVER_FRONTEND_HTTP_KEYS_SCAN_H_

#include <memory>
#include <vector>

#include "kv/base/types.h"
#include "server/frontend/http/key_client.h"
#include "server/frontend/http/request.h"
#include "server/http/message.h"

namespace kv739::http_frontend {

inline constexpr size_t kDefaultPage = 100;
inline constexpr size_t kLargestPage = 1000;

struct PageRequest {
  kv::ScanRequest scan;
  size_t limit = kDefaultPage;
  bool stale = false;
  std::vector<bool> slots;  // only keys of these; empty: of all
  kv::SlotFunction function = kv::SlotFunction::kHash;  // with `slots`
  Json begin = Json::object();                          // of the answer
};

Json EntryJson(const kv::ScanPage::Entry& entry, bool keys_only);

// Answers {"entries": [{"key", "value", "version", "version_string"}],
// "cursor": ...}. The cursor is where the next page begins, null at the end. A
// page ends at the limit, at about 1 MiB, when looking for more would take
// long, or when `memory` is exhausted.
void GivePage(const KeyClient& client, PageRequest request,
              std::shared_ptr<http::MemoryBudget> memory, http::Reply reply);

void Scan(const KeyClient& client, const RouteRequest& request,
          http::Reply reply);

}  // namespace kv739::http_frontend

#endif  // KV739_SERVER_FRONTEND_HTTP_KEYS_SCAN_H_

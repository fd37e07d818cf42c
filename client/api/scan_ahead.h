// Reads ahead for one scan. A page ends at the first slot of another group, so
// a large cluster has thousands, however few keys it holds. Once a whole run of
// slots fits into a page, the first pages of the next runs are requested
// concurrently.
//
// Under a rate limit, reading too much at once causes a debt that outlasts the
// next page's timeout. So the pages of a range begin small and double, and a
// rejection ends both that growth and the reading ahead.
//
// A page can have been read up to a second before its turn. Not thread-safe.
#ifndef KV739_CLIENT_API_SCAN_AHEAD_H_
#define KV739_CLIENT_API_SCAN_AHEAD_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>

#include "kv/request/request.h"

namespace kv739::client {

class Client;
class Operation;
class SyncOperation;

class ScanAhead {
 public:
  // Returns the finished operation for a page. The requests of one scan may
  // differ only in their position and their limit of keys.
  std::shared_ptr<Operation> Run(Client* client, const kv::Request& request,
                                 int timeout_ms);

 private:
  static constexpr size_t kFirstWindow = 8;
  static constexpr size_t kLastWindow = 64;
  static constexpr uint32_t kFirstRangeKeys = 64;

  struct Page {
    std::shared_ptr<SyncOperation> operation;
    int64_t outdated_at = 0;  // an Instant
  };

  std::shared_ptr<Operation> RunRange(Client* client, kv::Request request,
                                      int timeout_ms);
  // Null if the page has to be requested now.
  std::shared_ptr<Operation> Take(const kv::ScanRequest& scan);
  void RequestAhead(Client* client, kv::Request request, uint32_t next_slot,
                    int timeout_ms);

  std::map<uint32_t, Page> pages_;  // by first slot
  size_t window_ = kFirstWindow;    // grows while pages are used in time
  uint32_t range_keys_ = kFirstRangeKeys;
  bool has_met_limit_ = false;
};

}  // namespace kv739::client

#endif  // KV739_CLIENT_API_SCAN_AHEAD_H_

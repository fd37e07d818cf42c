// What the scans and the ranges of lib739kv.h share.
#ifndef KV739_CLIENT_API_PAGES_H_
#define KV739_CLIENT_API_PAGES_H_

#include <algorithm>
#include <cstddef>
#include <utility>

#include "client/api/errors.h"
#include "client/api/handle.h"

namespace kv739::client {

// Like Collect(), but also fails if the program's buffers are too small for the
// page.
inline int CollectPage(Operation* operation, size_t max_listed_key) {
  if (const int code = Collect(operation, nullptr)) return code;
  const kv::ScanPage& page = *operation->result.page;
  // A range continues at a bound, which is a key and at most one more byte.
  size_t longest = page.next_from.empty() ? 0 : page.next_from.size() - 1;
  for (const kv::ScanPage::Entry& entry : page.entries) {
    longest = std::max(longest, entry.key.size());
  }
  return CheckListedKey(longest, max_listed_key);
}

class AsyncPage : public Operation {
 public:
  AsyncPage(kv::Request r, size_t max_listed_key, kv739_scan_callback done,
            void* context)
      : Operation(std::move(r)),
        max_listed_key_(max_listed_key),
        done_(done),
        context_(context) {}

  void Finished() noexcept override {
    const int code =
        Guarded([this] { return CollectPage(this, max_listed_key_); });
    if (code != KV739_OK) return done_(context_, code, nullptr);
    const kv739_scan_result page{std::move(result.page)};
    done_(context_, KV739_OK, &page);
  }

 private:
  const size_t max_listed_key_;
  const kv739_scan_callback done_;
  void* const context_;
};

}  // namespace kv739::client

#endif  // KV739_CLIENT_API_PAGES_H_

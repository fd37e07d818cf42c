// What the scans and the ranges of lib739kv.h share.
#ifndef KV739_CLIENT_API_PAGES_H_
#define KV739_CLIENT_API_PAGES_H_

#include <utility>

#include "client/api/handle.h"

namespace kv739::client {

class AsyncPage : public Operation {
 public:
  AsyncPage(kv::Request r, kv739_scan_callback done, void* context)
      : Operation(std::move(r)), done_(done), context_(context) {}

  void Finished() noexcept override {
    if (!result.ok()) return done_(context_, Collect(this, nullptr), nullptr);
    const kv739_scan_result page{std::move(result.page)};
    done_(context_, KV739_OK, &page);
  }

 private:
  const kv739_scan_callback done_;
  void* const context_;
};

}  // namespace kv739::client

#endif  // KV739_CLIENT_API_PAGES_H_

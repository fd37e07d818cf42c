// Reads single keys from a client's view. Any thread.
#ifndef KV739_KV_READ_VIEW_READ_H_
#define KV739_KV_READ_VIEW_READ_H_

#include "absl/status/statusor.h"
#include "kv/request/request.h"
#include "kv/slots/slots.h"
#include "kv/store/engine.h"

namespace kv739::kv {

// `request` is a get or a transaction that only reads. `slots` is the table of
// its group in the view. Errors are those of the store.
absl::StatusOr<Result> ReadKeysOfView(const View& view, const SlotTable& slots,
                                      const Request& request);

}  // namespace kv739::kv

#endif  // KV739_KV_READ_VIEW_READ_H_

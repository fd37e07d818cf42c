// Many gets, or many writes, of one group in one request. They are independent:
// each has the effect and the result that it would have alone.
//
// The body is a Transaction that has only `then` steps. The value of the result
// has a result of a frame for each step that was executed, with the step's
// position as its tag. A group leaves out whatever it cannot do at once. Those
// steps have had no effect and never will, so the client sends them alone.
#ifndef KV739_KV_REQUEST_BATCH_H_
#define KV739_KV_REQUEST_BATCH_H_

#include <vector>

#include "absl/status/status.h"
#include "absl/types/span.h"
#include "kv/request/request.h"
#include "kv/request/transaction.h"

namespace kv739::kv {

// There are 1 to kMaxTransactionSteps requests. All are gets or all are writes,
// and they agree in `stale` and `takes`.
Request BatchRequest(absl::Span<const Request* const> requests);

// INVALID_ARGUMENT with the reason.
absl::Status ValidateBatch(const Request& batch, const RequestLimits& limits);

// Of a valid batch.
inline const std::vector<Step>& StepsOf(const Request& batch) {
  return batch.As<Transaction>()->branches[kThen];
}

}  // namespace kv739::kv

#endif  // KV739_KV_REQUEST_BATCH_H_

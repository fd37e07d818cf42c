// /v1/batch: many operations in one request, in parallel and each on its own: a
// batch is not atomic.
#ifndef KV739_SERVER_GATEWAY_BATCH_H_
#define KV739_SERVER_GATEWAY_BATCH_H_

#include <vector>

#include "absl/status/statusor.h"
#include "server/gateway/key_client.h"
#include "server/gateway/request.h"
#include "server/http/message.h"

namespace kv739::gateway {

inline constexpr size_t kMaxBatch = 1000;

enum class BatchOp { kGet, kPut, kSet, kCas, kDelete, kDeleteIf, kAppend };

struct BatchItem {
  BatchOp op = BatchOp::kGet;
  std::string key;
  std::string value;
  uint64_t expected = 0;  // kCas, kDeleteIf
};

// {"operations": [{"op": "get" | "put" | "delete" | "append", "key": ...,
// "value": ..., "if_version": ...}]}
absl::StatusOr<std::vector<BatchItem>> ParseBatch(absl::string_view body);

// Answers {"results": [...]}, in the order of `items`.
void RunBatch(const KeyClient& client, std::vector<BatchItem> items,
              http::Reply reply);

}  // namespace kv739::gateway

#endif  // KV739_SERVER_GATEWAY_BATCH_H_

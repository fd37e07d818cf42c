// The request of /v1/batch. batch_run.h runs it.
#ifndef KV739_SERVER_GATEWAY_BATCH_H_
#define KV739_SERVER_GATEWAY_BATCH_H_

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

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

}  // namespace kv739::gateway

#endif  // KV739_SERVER_GATEWAY_BATCH_H_

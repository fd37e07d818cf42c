// The writes in an entry of Op::kWriteBatch, and the answer that its session
// stores (docs/internals/requests.md).
#ifndef KV739_KV_FORMAT_WRITE_BATCH_H_
#define KV739_KV_FORMAT_WRITE_BATCH_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "kv/base/coding.h"
#include "kv/format/command.h"

namespace kv739::kv {

// A batch ends with the write that brings the old values to this size. All
// replicas must agree on it, so it cannot change.
inline constexpr size_t kBatchOldValueBytes = 512 << 10;

// Each write as the command that it would be alone, with views into the
// batch's value. None if that is malformed.
std::optional<std::vector<Command>> WritesOfBatch(const Command& batch);

// Of one write that was executed. The batch's answer is a sequence of them.
struct BatchAnswer {
  uint64_t position = 0;
  Label label;
  ApplyResult result;
};
void AppendBatchAnswer(const BatchAnswer& answer, std::string* out);
bool ReadBatchAnswer(Reader* in, BatchAnswer* out);

}  // namespace kv739::kv

#endif  // KV739_KV_FORMAT_WRITE_BATCH_H_

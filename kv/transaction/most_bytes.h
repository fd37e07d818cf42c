// The most disk space that a log entry can take: in the WAL, and for its
// records, events and stored answer. An entry that names no key counts as
// nothing. So do the deletions of older answers, which free more than they
// take.
#ifndef KV739_KV_APPLY_MOST_BYTES_H_
#define KV739_KV_APPLY_MOST_BYTES_H_

#include <cstdint>
#include <functional>

#include "kv/format/command.h"
#include "kv/request/transaction.h"
#include "raft/types.h"

namespace kv739::kv {

using ValueSizes = std::function<uint64_t(absl::string_view key)>;

// Every stored value counts as the largest possible, unless `stored` is given
// to read its size from. `decoded` may be the command's transaction. A Prepare
// includes its Finish.
uint64_t MostBytes(const Command& command, const ValueSizes& stored = nullptr,
                   const Transaction* decoded = nullptr);

// Of the Finish of this part, whose keys hold `value_bytes` in all.
uint64_t MostBytesToFinish(const Transaction& part,
                           uint64_t value_bytes = kMaxTransactionDataBytes);

bool NamesKeys(const raft::Entry& entry);

}  // namespace kv739::kv

#endif  // KV739_KV_APPLY_MOST_BYTES_H_

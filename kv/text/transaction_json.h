// Transactions and watch events in JSON, for HTTP and the kv739 command. Keys
// and values are strings or {"base64": ...}; versions and expiries are strings.
#ifndef KV739_KV_TEXT_TRANSACTION_JSON_H_
#define KV739_KV_TEXT_TRANSACTION_JSON_H_

#include <nlohmann/json.hpp>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "kv/request/transaction.h"
#include "kv/text/operation_json.h"  // IWYU pragma: export
#include "kv/watch/watcher.h"

namespace kv739 {

// Enough for a transaction of the largest size in base64.
inline constexpr size_t kMaxTransactionJsonBytes = 2 * kv::kMaxTransactionBytes;

// {"if": [COMPARISON], "then": [OPERATION], "else": [OPERATION]}; each list is
// optional. A comparison has "key" and one of "version", "value", "expiry" and
// "exists". INVALID_ARGUMENT names the part, such as "then[2]". The limits are
// left to kv::TransactionRequest().
absl::StatusOr<kv::Transaction> ParseTransaction(absl::string_view text);

// {"succeeded": ..., "results": [...]}
nlohmann::ordered_json TransactionResultJson(
    const kv::Transaction& transaction, const kv::TransactionResult& result);

// {"type": "put", "key": ..., "value": ..., "version": ...}, with "ttl_ms" and
// "expiry" if the key expires, "value_type" for a collection, and "listed":
// true in a listing.
nlohmann::ordered_json WatchEventJson(const kv::WatchEvent& event);

}  // namespace kv739

#endif  // KV739_KV_TEXT_TRANSACTION_JSON_H_

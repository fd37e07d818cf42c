// Divides a transaction that is too large for one log entry into pieces
// (docs/internals/data_model.md). Pure functions.
#ifndef KV739_SERVER_REDIS_EXECUTION_PIECES_H_
#define KV739_SERVER_REDIS_EXECUTION_PIECES_H_

#include <cstddef>
#include <vector>

#include "kv/request/transaction.h"

namespace kv739::redis {

// Its keys and values, and kBytesPerKey for each comparison and step.
size_t SizeOf(const kv::Transaction& transaction);

// Each key is in one piece, and a piece has one to four times `piece_bytes`.
// A root follows its pages, and shares its piece with the oldest of them, so
// only a large collection is ever finished in parts. The last piece has only
// the receipts, and a comparison of the first key. With `has_large_values`, a
// piece has so few keys that replicas can load them whatever they hold.
std::vector<kv::Transaction> SplitIntoPieces(kv::Transaction whole,
                                             size_t piece_bytes,
                                             bool has_large_values = false);

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_EXECUTION_PIECES_H_

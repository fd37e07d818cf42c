// Runs the operations of /v1/batch. Operations on one key run in their order,
// those on different keys in parallel; a batch is not atomic.
//
// The memory of a batch does not depend on the number of its operations: only a
// few that may return a value are in flight at a time, and no get is started
// once the response is full.
#ifndef KV739_SERVER_FRONTEND_HTTP_KEYS_BATCH_RUN_H_
#define KV739_SERVER_FRONTEND_HTTP_KEYS_BATCH_RUN_H_

#include <memory>
#include <vector>

#include "server/frontend/http/key_client.h"
#include "server/frontend/http/keys/batch.h"
#include "server/http/memory_budget.h"
#include "server/http/message.h"

namespace kv739::http_frontend {

// Answers {"results": [...]}, in the order of `items`. The results are charged
// to `memory` while they are collected.
void RunBatch(const KeyClient& client, std::vector<kv::Request> items,
              std::shared_ptr<http::MemoryBudget> memory, http::Reply reply);

}  // namespace kv739::http_frontend

#endif  // KV739_SERVER_FRONTEND_HTTP_KEYS_BATCH_RUN_H_

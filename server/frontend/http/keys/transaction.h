// POST /v1/txn.
#ifndef KV739_SERVER_FRONTEND_HTTP_KEYS_TRANSACTION_H_
#define KV739_SERVER_FRONTEND_HTTP_KEYS_TRANSACTION_H_

#include "kv/request/transaction.h"
#include "server/frontend/http/key_client.h"
#include "server/http/message.h"

namespace kv739::http_frontend {

// Answers {"succeeded": ..., "results": [...]}.
void RunTransaction(const KeyClient& client, const kv::Transaction& transaction,
                    http::Reply reply);

}  // namespace kv739::http_frontend

#endif  // KV739_SERVER_FRONTEND_HTTP_KEYS_TRANSACTION_H_

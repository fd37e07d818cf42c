// The response to counting or deleting a range. The work begins with
// Producer::Start(), and stops when the client hangs up.
#ifndef KV739_SERVER_FRONTEND_HTTP_KEYS_RANGE_JOB_H_
#define KV739_SERVER_FRONTEND_HTTP_KEYS_RANGE_JOB_H_

#include <memory>

#include "server/frontend/http/key_client.h"
#include "server/http/producer.h"
#include "server/request/range_run.h"

namespace kv739::http_frontend {

std::shared_ptr<http::Producer> MakeRangeJob(const KeyClient& client,
                                             server::RangeTask task);

}  // namespace kv739::http_frontend

#endif  // KV739_SERVER_FRONTEND_HTTP_KEYS_RANGE_JOB_H_

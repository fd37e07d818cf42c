// Keeps an exception that serving one request throws from ending the process.
//
// Threads: any.
#ifndef KV739_SERVER_HTTP_EXCEPTIONS_H_
#define KV739_SERVER_HTTP_EXCEPTIONS_H_

#include "absl/functional/function_ref.h"

namespace kv739::http {

// Runs `work`. Returns false if it threw; the exception is logged.
//
// std::bad_alloc still ends the process. It can come from any allocation in
// kv739_server, which is built without exceptions and would keep its locks.
// Code that throws anything else (Beast, nlohmann::json) must be called from
// kv739_http or kv739_http_frontend, with no frame of kv739_server between it
// and this function.
bool RunCatching(absl::FunctionRef<void()> work) noexcept;

}  // namespace kv739::http

#endif  // KV739_SERVER_HTTP_EXCEPTIONS_H_

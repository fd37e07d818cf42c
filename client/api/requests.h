// From the structs of lib739kv.h to kv::Request. Errors are noted with Fail().
#ifndef KV739_CLIENT_API_REQUESTS_H_
#define KV739_CLIENT_API_REQUESTS_H_

#include <functional>

#include "client/api/scan_ahead.h"
#include "client/lib739kv.h"
#include "kv/request/request.h"

namespace kv739::client {

// The general form of a call that was released before kv739_request. An unknown
// kind becomes an unknown action.
kv739_request RequestOf(const kv739_operation& operation);
// Copies a program's struct, which may come from an earlier or a later header.
int CopyRequest(const kv739_request* from, kv739_request* to);
// Validates `from`, and copies its key and value.
int MakeRequest(const kv739_request& from, kv::Request* request);
// CopyRequest(), then MakeRequest().
int ReadRequest(const kv739_request* from, kv::Request* request);
// Validates `from`, and moves it.
int ReadRequest(kv::Request* from, kv::Request* request);
// Validates and encodes a transaction (c_api_txn.cc).
int ReadRequest(const kv739_txn* from, kv::Request* request);

// For the kv739 command, which needs no C structs: validates and runs any
// request. Returns what the C call would, and always sets *result (execute.cc).
// The pages of one scan may share `ahead`.
int Execute(kv739_client* handle, kv::Request request, int timeout_ms,
            kv::Result* result, ScanAhead* ahead = nullptr);
// Execute() in two steps. Call the returned function once, to wait for the
// result.
using PendingRequest = std::function<int(kv::Result*)>;
PendingRequest Begin(kv739_client* handle, kv::Request request, int timeout_ms);
// The same as kv739_client_execute_async.
int Submit(kv739_client* handle, kv::Request request, int timeout_ms,
           kv739_callback done, void* context);

}  // namespace kv739::client

#endif  // KV739_CLIENT_API_REQUESTS_H_

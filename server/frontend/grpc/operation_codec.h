// Operations and replies in their form on the wire, kv739.v1. Values, no
// threads; keys and values are moved, never copied.
#ifndef KV739_SERVER_OPERATION_CODEC_H_
#define KV739_SERVER_OPERATION_CODEC_H_

#include <grpcpp/support/status.h>

#include "kv/watch/watcher.h"
#include "kv739/v1/kv.pb.h"
#include "server/base/operation.h"
#include "server/request/range_run.h"

namespace kv739::server {

// `in` loses its key and value. INVALID_ARGUMENT is only for what the request
// cannot express, or for an ExecuteRequest or TxnRequest that is not valid.
absl::Status DecodeRequest(v1::GetRequest* in, kv::Request* out);
absl::Status DecodeRequest(v1::PutRequest* in, kv::Request* out);
absl::Status DecodeRequest(v1::DeleteRequest* in, kv::Request* out);
absl::Status DecodeRequest(v1::AppendRequest* in, kv::Request* out);
absl::Status DecodeRequest(v1::CompareAndSwapRequest* in, kv::Request* out);
absl::Status DecodeRequest(v1::CompareAndDeleteRequest* in, kv::Request* out);
absl::Status DecodeRequest(v1::OpenSessionRequest* in, kv::Request* out);
absl::Status DecodeRequest(v1::ViewRequest* in, kv::Request* out);
absl::Status DecodeRequest(v1::ScanRequest* in, kv::Request* out);
absl::Status DecodeRequest(v1::ExecuteRequest* in, kv::Request* out);
absl::Status DecodeRequest(v1::TxnRequest* in, kv::Request* out);
absl::Status DecodeRequest(v1::Operation* in, kv::Request* out);
absl::Status DecodeRequest(v1::WatchRequest* in, kv::WatchOptions* out);
// These check the whole request.
absl::Status DecodeRequest(const v1::RangeRequest& in, kv::Request* out);
absl::Status DecodeRequest(const v1::CountRangeRequest& in, RangeTask* out);
absl::Status DecodeRequest(const v1::DeleteRangeRequest& in, RangeTask* out);

// Of replies that are kOk; `in` loses its value.
void EncodeResponse(kv::Result* in, v1::GetResponse* out);
void EncodeResponse(kv::Result* in, v1::WriteResponse* out);
void EncodeResponse(kv::Result* in, v1::OpenSessionResponse* out);
void EncodeResponse(kv::Result* in, v1::ViewResponse* out);
void EncodeResponse(kv::Result* in, v1::ScanResponse* out);
void EncodeResponse(kv::Result* in, v1::RangeResponse* out);
void EncodeResponse(const RangeProgress& in, v1::RangeJobResponse* out);
void EncodeResponse(kv::Result* in, v1::ExecuteResponse* out);
// Turns `in` into a failure if its value is malformed.
void EncodeResponse(kv::Result* in, v1::TxnResponse* out);
void EncodeError(const kv::Result& in, v1::Error* out);
// Either of them, with the tag. `out` is empty before.
void EncodeResult(kv::Result* in, v1::OperationResult* out);

// `in` loses its key and value.
void EncodeEvent(kv::WatchEvent* in, v1::WatchEvent* out);

// The status of a call that failed.
grpc::Status ToStatus(const kv::Result& reply);

}  // namespace kv739::server

#endif  // KV739_SERVER_OPERATION_CODEC_H_

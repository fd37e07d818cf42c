// Requests and results in the form of kvstore.KVStore, whose keys and values
// are text. The rules of operation_codec.h apply.
#ifndef KV739_SERVER_FRONTEND_GRPC_KV_STORE_CODEC_H_
#define KV739_SERVER_FRONTEND_GRPC_KV_STORE_CODEC_H_

#include "absl/status/status.h"
#include "kv/request/request.h"
#include "kv739/kvstore/kvstore.pb.h"

namespace kv739::server {

absl::Status DecodeRequest(kvstore::GetRequest* in, kv::Request* out);
absl::Status DecodeRequest(kvstore::PutRequest* in, kv::Request* out);

// Turns `in` into a failure if its value is not UTF-8.
void EncodeResponse(kv::Result* in, kvstore::GetResponse* out);
void EncodeResponse(kv::Result* in, kvstore::PutResponse* out);

}  // namespace kv739::server

#endif  // KV739_SERVER_FRONTEND_GRPC_KV_STORE_CODEC_H_

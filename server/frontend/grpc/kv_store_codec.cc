#include "server/frontend/grpc/kv_store_codec.h"

#include <google/protobuf/stubs/common.h>

#include <utility>

namespace kv739::server {

absl::Status DecodeRequest(kvstore::GetRequest* in, kv::Request* out) {
  out->action = kv::Action::kGet;
  out->key = std::move(*in->mutable_key());
  return absl::OkStatus();
}

absl::Status DecodeRequest(kvstore::PutRequest* in, kv::Request* out) {
  out->action = kv::Action::kPut;
  out->options.Set(kv::Option::kBlind);
  out->key = std::move(*in->mutable_key());
  out->value = std::move(*in->mutable_value());
  return absl::OkStatus();
}

void EncodeResponse(kv::Result* in, kvstore::GetResponse* out) {
  // Protobuf would send it, and the client could not parse the response.
  if (!google::protobuf::internal::IsStructurallyValidUTF8(in->value)) {
    in->code = kv::Code::kInvalidArgument;
    in->message =
        "KVStore cannot return this value, because it is not UTF-8 text; read "
        "it with kv739.v1.KeyValue/Get";
    return;
  }
  out->set_exists(in->found);
  out->set_value(std::move(in->value));
  out->set_version(in->version);
}

void EncodeResponse(kv::Result* in, kvstore::PutResponse* out) {
  out->set_version(in->version);
}

}  // namespace kv739::server

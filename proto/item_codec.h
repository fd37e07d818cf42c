// Between kv::Item and the messages of kv.proto that have all its fields. Both
// directions move the value.
#ifndef KV739_PROTO_ITEM_CODEC_H_
#define KV739_PROTO_ITEM_CODEC_H_

#include <utility>

#include "kv/base/item.h"

namespace kv739 {

template <typename Message>
void EncodeItem(kv::Item* in, Message* out) {
  auto& [value, version, ttl_ms, expiry, type] = *in;
  if (!kv::IsCollection(type)) {
    out->set_value(std::move(value));
  } else if constexpr (requires { out->collection(); }) {
    out->set_collection(kv::NameOf(type));
  }
  out->set_version(version);
  out->set_ttl_ms(ttl_ms);
  out->set_expiry(expiry);
  out->set_hash(type == kv::ValueType::kHash);
}

template <typename Message>
kv::Item DecodeItem(Message* in) {
  return {std::move(*in->mutable_value()), in->version(), in->ttl_ms(),
          in->expiry(),
          in->hash() ? kv::ValueType::kHash : kv::ValueType::kBytes};
}

}  // namespace kv739

#endif  // KV739_PROTO_ITEM_CODEC_H_

// The fields that map_codec.cc and change_codec.cc both encode.
#ifndef KV739_KV_DIRECTORY_FIELD_CODEC_H_
#define KV739_KV_DIRECTORY_FIELD_CODEC_H_

#include <limits>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "kv/base/coding.h"
#include "kv/directory/directory.h"

namespace kv739::kv {

inline constexpr uint64_t kMaxPort = std::numeric_limits<uint16_t>::max();

inline absl::Status Malformed(absl::string_view what) {
  return absl::InvalidArgumentError(absl::StrCat("malformed ", what));
}

inline void AppendNodeIds(std::string* out,
                          const std::vector<raft::NodeId>& ids) {
  AppendVarint(out, ids.size());
  for (raft::NodeId id : ids) AppendFixed64(out, id.value());
}

inline bool ReadNodeIds(Reader* in, std::vector<raft::NodeId>* out) {
  uint64_t count = 0;
  if (!in->Varint(&count) || count > in->rest().size() / 8) return false;
  out->resize(count);
  for (raft::NodeId& id : *out) {
    if (!in->Fixed64(&id)) return false;
  }
  return true;
}

inline void AppendNode(std::string* out, const NodeInfo& node) {
  AppendFixed64(out, node.id.value());
  AppendBytes(out, node.address.host);
  AppendVarint(out, node.address.port);
  AppendVarint(out, node.metrics_port);
  AppendVarint(out, node.http_port);
  out->push_back(static_cast<char>(node.state));
}

inline bool ReadPort(Reader* in, uint16_t* out) {
  uint64_t port = 0;
  if (!in->Varint(&port) || port > kMaxPort) return false;
  *out = static_cast<uint16_t>(port);
  return true;
}

inline bool ReadNode(Reader* in, NodeInfo* out) {
  return in->Fixed64(&out->id) && in->Bytes(&out->address.host) &&
         ReadPort(in, &out->address.port) && ReadPort(in, &out->metrics_port) &&
         ReadPort(in, &out->http_port) &&
         in->Enum(NodeState::kLeft, &out->state);
}

inline void AppendSlotList(std::string* out, const std::vector<Slot>& slots) {
  AppendVarint(out, slots.size());
  for (Slot slot : slots) AppendVarint(out, slot);
}

inline bool ReadSlotList(Reader* in, std::vector<Slot>* out) {
  uint64_t count = 0;
  if (!in->Varint(&count) || count > kSlotCount) return false;
  out->clear();
  out->reserve(count);
  for (uint64_t i = 0; i < count; ++i) {
    uint64_t slot = 0;
    if (!in->Varint(&slot) || slot >= kSlotCount) return false;
    out->push_back(static_cast<Slot>(slot));
  }
  return true;
}

inline void AppendToken(std::string* out, const AccessToken& token) {
  AppendBytes(out, token.name);
  AppendBytes(out, token.hash);
  AppendVarint(out, static_cast<uint64_t>(token.expires_unix));
  AppendVarint(out, token.grants.size());
  for (const Grant& grant : token.grants) {
    out->push_back(static_cast<char>(grant.role));
    AppendBytes(out, grant.prefix);
  }
}

inline bool ReadToken(Reader* in, AccessToken* out) {
  uint64_t expires = 0;
  uint64_t grants = 0;
  if (!in->Bytes(&out->name) || !in->Bytes(&out->hash) ||
      !in->Varint(&expires) || !in->Varint(&grants) ||
      grants > kMaxTokenGrants) {
    return false;
  }
  out->expires_unix = static_cast<int64_t>(expires);
  for (uint64_t i = 0; i < grants; ++i) {
    Grant& grant = out->grants.emplace_back();
    if (!in->Enum(Role::kNode, &grant.role) || !in->Bytes(&grant.prefix)) {
      return false;
    }
  }
  return true;
}

inline bool ReadLevel(Reader* in, uint32_t* out) {
  uint64_t level = 0;
  if (!in->Varint(&level) || level > std::numeric_limits<uint32_t>::max()) {
    return false;
  }
  *out = static_cast<uint32_t>(level);
  return true;
}

}  // namespace kv739::kv

#endif  // KV739_KV_DIRECTORY_FIELD_CODEC_H_

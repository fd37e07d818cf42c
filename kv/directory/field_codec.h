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
  out->clear();
  out->reserve(count);
  for (uint64_t i = 0; i < count; ++i) {
    uint64_t id = 0;
    if (!in->Fixed64(&id)) return false;
    out->emplace_back(id);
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
  uint64_t id = 0;
  absl::string_view host;
  uint8_t state = 0;
  if (!in->Fixed64(&id) || !in->Bytes(&host) ||
      !ReadPort(in, &out->address.port) || !ReadPort(in, &out->metrics_port) ||
      !ReadPort(in, &out->http_port) || !in->Byte(&state) ||
      state > static_cast<uint8_t>(NodeState::kLeft)) {
    return false;
  }
  out->id = raft::NodeId(id);
  out->address.host = std::string(host);
  out->state = static_cast<NodeState>(state);
  return true;
}

inline bool ReadBool(Reader* in, bool* out) {
  uint8_t byte = 0;
  if (!in->Byte(&byte) || byte > 1) return false;
  *out = byte == 1;
  return true;
}

template <typename Enum>
bool ReadEnum(Reader* in, Enum last, Enum* out) {
  uint8_t byte = 0;
  if (!in->Byte(&byte) || byte > static_cast<uint8_t>(last)) return false;
  *out = static_cast<Enum>(byte);
  return true;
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
  absl::string_view name;
  absl::string_view hash;
  uint64_t expires = 0;
  uint64_t grants = 0;
  if (!in->Bytes(&name) || !in->Bytes(&hash) || !in->Varint(&expires) ||
      !in->Varint(&grants) || grants > kMaxTokenGrants) {
    return false;
  }
  out->name = std::string(name);
  out->hash = std::string(hash);
  out->expires_unix = static_cast<int64_t>(expires);
  for (uint64_t i = 0; i < grants; ++i) {
    Grant& grant = out->grants.emplace_back();
    absl::string_view prefix;
    if (!ReadEnum(in, Role::kNode, &grant.role) || !in->Bytes(&prefix)) {
      return false;
    }
    grant.prefix = std::string(prefix);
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

// The fields that map_codec.cc and change_codec.cc both encode.
#ifndef KV739_KV_DIRECTORY_FIELD_CODEC_H_
#define KV739_KV_DIRECTORY_FIELD_CODEC_H_

#include "absl/strings/str_cat.h"
#include "kv/base/layout.h"
#include "kv/directory/directory.h"

namespace kv739::kv {

inline absl::Status Malformed(absl::string_view what) {
  return absl::InvalidArgumentError(absl::StrCat("malformed ", what));
}

auto NodeList(auto& ids) { return List(ids, kFixed); }

auto SlotList(auto& slots) {
  return List(
      slots, [](auto& slot) { return AtMost(slot, kSlotCount - 1); },
      kSlotCount);
}

inline constexpr auto kNodeLayout = [](auto& node) {
  return Seq(Fixed(node.id), node.address.host, node.address.port,
             node.metrics_port, node.http_port,
             AtMost(node.state, NodeState::kLeft));
};

inline constexpr auto kTokenLayout = [](auto& token) {
  const auto grant = [](auto& one) {
    return Seq(AtMost(one.role, Role::kNode), one.prefix);
  };
  return Seq(token.name, token.hash, AtMost(token.expires_unix, UINT64_MAX),
             List(token.grants, grant, kMaxTokenGrants));
};

}  // namespace kv739::kv

#endif  // KV739_KV_DIRECTORY_FIELD_CODEC_H_

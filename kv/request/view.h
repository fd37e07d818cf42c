// Requests for views, which show the whole cluster at one instant
// (docs/internals/backup.md, "Views").
#ifndef KV739_KV_REQUEST_VIEW_H_
#define KV739_KV_REQUEST_VIEW_H_

#include <cstdint>
#include <string>
#include <tuple>
#include <vector>

#include "absl/strings/str_cat.h"
#include "kv/base/fields.h"
#include "kv/request/request.h"

namespace kv739::kv {

inline constexpr Millis kDefaultViewTtl = 30'000;
inline constexpr Millis kMinViewTtl = 1000;
inline constexpr Millis kMaxViewTtl = 600'000;
// How long group 0's leader may take to answer a request for a cut.
inline constexpr uint32_t kCutWaitMs = 2000;

// Callers share a view. A token is its id plus the number of one holder.
inline constexpr uint64_t kMaxViewHolders = 1023;
constexpr uint64_t ViewId(uint64_t token) { return token & ~kMaxViewHolders; }

// The body of Action::kView. The result's version is the token.
struct ViewHold {
  uint64_t token = 0;  // 0 opens a view
  Millis ttl_ms = 0;   // 0 closes it

  static auto Fields(auto& self) { return std::tie(self.token, self.ttl_ms); }
};
inline std::string EncodeBody(const ViewHold& hold) {
  return EncodeFields(hold);
}

// Where the keys of a view are.
struct ViewSlots {
  uint64_t map_epoch = 0;  // a later map lacks an owner only if it is closed
  SlotFunction function = SlotFunction::kHash;
  std::vector<raft::GroupId> owners;  // kSlotCount

  static auto Fields(auto& self) {
    return std::tie(self.map_epoch, self.function, self.owners);
  }
};

inline Request ViewRequest(const ViewHold& hold) {
  Request request{{Action::kView}};
  request.SetBody(hold);
  request.to_group = true;
  request.group = raft::GroupId(0);
  request.wait_ms = kCutWaitMs;
  return request;
}

inline absl::Status ValidateViewRequest(const Request& request) {
  const auto* hold = request.As<ViewHold>();
  if (hold == nullptr || !request.to_group || request.group.value() != 0) {
    return absl::InvalidArgumentError("malformed view request");
  }
  if (request.InView() || (hold->token != 0 && hold->ttl_ms == 0) ||
      (hold->ttl_ms >= kMinViewTtl && hold->ttl_ms <= kMaxViewTtl)) {
    return absl::OkStatus();
  }
  return absl::InvalidArgumentError(
      absl::StrCat("the time to live of a view must be between 1 s and 10 "
                   "minutes, not ",
                   static_cast<int64_t>(hold->ttl_ms), " ms"));
}

}  // namespace kv739::kv

#endif  // KV739_KV_REQUEST_VIEW_H_

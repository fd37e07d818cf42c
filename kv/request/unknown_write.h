// Giving up on a write does not cancel it: an attempt may still be on its way.
// A write that does nothing *settles* it, by using up its sequence.
#ifndef KV739_KV_REQUEST_UNKNOWN_WRITE_H_
#define KV739_KV_REQUEST_UNKNOWN_WRITE_H_

#include <tuple>

#include "kv/base/fields.h"
#include "kv/request/request.h"

namespace kv739::kv {

// A client encodes it as the value of its result with Code::kUnknown.
struct UnknownWrite {
  raft::GroupId group;
  SessionId session = 0;
  Sequence sequence = 0;
  Sequence floor = 0;

  static auto Fields(auto& self) {
    return std::tie(self.group, self.session, self.sequence, self.floor);
  }

  // Any key will do, even one of another group, and none has this version.
  Request Settlement() const {
    Request request{{Action::kDelete, "_"}};
    request.options.Set(Option::kIfVersion, UINT64_MAX);
    request.group = group;
    request.session = session;
    request.sequence = sequence;
    request.floor = floor;
    return request;
  }

  // Given the result of Settlement(): the write has taken effect, or never
  // will. A full session may still get room for it.
  static bool IsSettledBy(const Result& result) {
    using enum Code;
    return result.ok() || result.code == kSessionUnknown ||
           (result.code == kWrongGroup && result.settled) ||
           (result.code == kSequenceRefused &&
            result.subcode != Subcode::kSessionFull);
  }
};

}  // namespace kv739::kv

#endif  // KV739_KV_REQUEST_UNKNOWN_WRITE_H_

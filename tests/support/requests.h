// Short ways for tests to say what kind of request they mean.
#ifndef KV739_TESTS_SUPPORT_REQUESTS_H_
#define KV739_TESTS_SUPPORT_REQUESTS_H_

#include <ostream>

#include "kv/request/request.h"

namespace kv739::kv {

inline void PrintTo(Label label, std::ostream* out) { *out << label.name(); }
inline void PrintTo(Code code, std::ostream* out) {
  *out << Describe(code).name;
}

}  // namespace kv739::kv

namespace kv739::label {

inline constexpr kv::Label kGet{kv::Action::kGet};
inline constexpr kv::Label kGetStale{kv::Action::kGet, true};
inline constexpr kv::Label kPut{kv::Action::kPut};
inline constexpr kv::Label kCompareAndSwap{kv::Action::kPut, true};
inline constexpr kv::Label kDelete{kv::Action::kDelete};
inline constexpr kv::Label kCompareAndDelete{kv::Action::kDelete, true};
inline constexpr kv::Label kAppend{kv::Action::kAppend};
inline constexpr kv::Label kOpenSession{kv::Action::kOpenSession};
inline constexpr kv::Label kScan{kv::Action::kScan};
inline constexpr kv::Label kScanStale{kv::Action::kScan, true};

// A conditional write then expects that the key does not exist.
inline void Set(kv::Request* request, kv::Label label) {
  request->action = label.action;
  request->stale = label.variant && label.IsRead();
  if (label.IsConditional()) request->options.Set(kv::Option::kIfVersion);
}

}  // namespace kv739::label

#endif  // KV739_TESTS_SUPPORT_REQUESTS_H_

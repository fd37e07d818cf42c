// Which sanitizer a test is built with, for those that do less under one.
#ifndef KV739_TESTS_SUPPORT_SANITIZER_H_
#define KV739_TESTS_SUPPORT_SANITIZER_H_

#include "absl/base/config.h"

namespace kv739::testing {

// The thread sanitizer slows code in one thread down forty times and has
// nothing to find there.
#ifdef ABSL_HAVE_THREAD_SANITIZER
inline constexpr bool kThreadSanitizer = true;
#else
inline constexpr bool kThreadSanitizer = false;
#endif

// The address sanitizer slows it down about five times.
#ifdef ABSL_HAVE_ADDRESS_SANITIZER
inline constexpr bool kAddressSanitizer = true;
#else
inline constexpr bool kAddressSanitizer = false;
#endif

}  // namespace kv739::testing

#endif  // KV739_TESTS_SUPPORT_SANITIZER_H_

// For programs whose result is what they print.
#ifndef KV739_TESTS_SUPPORT_PROCESS_PRINTED_H_
#define KV739_TESTS_SUPPORT_PROCESS_PRINTED_H_

#include <cstdio>

namespace kv739::test {

// The exit code of a program that came to `code`: a result that could not be
// written is a failure.
inline int ExitPrinted(int code) {
  if (std::fflush(stdout) == 0 && std::ferror(stdout) == 0) return code;
  std::fputs("the output could not be written\n", stderr);
  return code == 0 ? 1 : code;
}

}  // namespace kv739::test

#endif  // KV739_TESTS_SUPPORT_PROCESS_PRINTED_H_

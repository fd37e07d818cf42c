// Absolute paths for tests. Only paths.cc is compiled with them, so that all
// other objects are the same in every checkout, and come from the compiler
// cache.
#ifndef KV739_TESTS_SUPPORT_PROCESS_PATHS_H_
#define KV739_TESTS_SUPPORT_PROCESS_PATHS_H_

#include <string>

namespace kv739::test {

// A file of the checkout, such as "tests/fixtures".
std::string SourcePath(const std::string& relative);

// A file of this build, such as "server/kv739d".
std::string BuildPath(const std::string& relative);

// A program that tests/CMakeLists.txt looks for, or "" if it is not installed.
std::string ToolPath(const std::string& name);

}  // namespace kv739::test

#endif  // KV739_TESTS_SUPPORT_PROCESS_PATHS_H_

#include "tests/support/process/paths.h"

#include <initializer_list>
#include <string>
#include <string_view>

namespace kv739::test {

std::string SourcePath(const std::string& relative) {
  return KV739_SOURCE_DIR "/" + relative;
}

std::string BuildPath(const std::string& relative) {
  return KV739_BUILD_DIR "/" + relative;
}

std::string ToolPath(const std::string& name) {
  for (const char* path : std::initializer_list<const char*>{KV739_TOOLS}) {
    if (std::string_view(path).ends_with("/" + name)) return path;
  }
  return "";
}

}  // namespace kv739::test

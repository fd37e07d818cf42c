#include "server/http/exceptions.h"

#include <exception>
#include <new>

#include "server/log/logging.h"

namespace kv739::http {

bool RunCatching(absl::FunctionRef<void()> work) noexcept {
  try {
    work();
    return true;
  } catch (const std::bad_alloc&) {
    std::terminate();
  } catch (const std::exception& exception) {
    static server::LogLimit limit(10);
    limit.Log(
        server::LogLevel::kError,
        "an HTTP request failed with an internal error: ", exception.what());
    return false;
  }
}

}  // namespace kv739::http

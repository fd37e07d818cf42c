// Prints keys, one page at a time. Each function returns an exit code.
#ifndef KV739_CLIENT_COMMAND_KEYS_LISTING_H_
#define KV739_CLIENT_COMMAND_KEYS_LISTING_H_

#include <cstdint>
#include <string>

#include "client/command/base/context.h"
#include "client/command/base/view_options.h"

namespace kv739::command {

struct ScanArguments {
  std::string prefix;
  bool keys_only = false;
  uint64_t limit = 0;  // 0: all
  bool nul = false;    // bytes as they are, each followed by NUL
  bool stale = false;
  ViewArguments view = {};
};
// Page by page, in the store's order, or sorted on a terminal; none is no
// failure.
int Scan(Context& context, const ScanArguments& arguments);

// [from, to); an empty bound is no bound.
struct KeyBounds {
  std::string from;
  std::string to;
};
// In key order; `arguments.prefix` is not used.
int ListRange(Context& context, const ScanArguments& arguments,
              const KeyBounds& bounds, bool reverse);

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_KEYS_LISTING_H_

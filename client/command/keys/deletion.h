// del --prefix and range --delete: delete keys, one page at a time.
#ifndef KV739_CLIENT_COMMAND_KEYS_DELETION_H_
#define KV739_CLIENT_COMMAND_KEYS_DELETION_H_

#include <optional>
#include <string>

#include "client/command/base/context.h"
#include "client/command/keys/listing.h"

namespace kv739::command {

struct DeletePrefixArguments {
  std::string prefix;  // empty: all keys
  bool yes = false;    // do not ask
  bool dry_run = false;
  std::optional<KeyBounds> range;  // instead of the prefix
};
// Not atomic. Finding no key is no failure.
int DeletePrefix(Context& context, const DeletePrefixArguments& arguments);

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_KEYS_DELETION_H_

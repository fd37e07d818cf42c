// `kv739 get` of a collection: one page of its elements.
#ifndef KV739_CLIENT_COMMAND_KEYS_ELEMENTS_H_
#define KV739_CLIENT_COMMAND_KEYS_ELEMENTS_H_

#include <cstdint>
#include <string>

#include "client/command/base/context.h"

namespace kv739::command {

struct ElementArguments {
  bool wanted = false;  // also of a key that is no collection
  uint64_t offset = 0;
  uint64_t count = 100;
};

// With `named`, each line begins with the key. Returns the exit status.
int ShowElements(Context& context, const std::string& key,
                 const ElementArguments& arguments, bool named);

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_KEYS_ELEMENTS_H_

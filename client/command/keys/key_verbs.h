// The commands on keys: get, put and so on. key_verbs.cc declares each one
// with its arguments, help, examples and output.
#ifndef KV739_CLIENT_COMMAND_KEYS_KEY_VERBS_H_
#define KV739_CLIENT_COMMAND_KEYS_KEY_VERBS_H_

#include <cstdint>
#include <string>

#include "absl/strings/string_view.h"
#include "client/command/base/command.h"

namespace kv739::command {

bool IsKeyVerb(absl::string_view name);

// Adds the commands to the parser, or `only` one of them.
void AddKeyVerbs(Command* app, absl::string_view only = "");

// "1m29.5s", or "off" for 0.
std::string TtlText(uint64_t ttl_ms);

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_KEYS_KEY_VERBS_H_

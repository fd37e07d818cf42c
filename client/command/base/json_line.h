// JSON that is safe to show on a terminal.
#ifndef KV739_CLIENT_COMMAND_BASE_JSON_LINE_H_
#define KV739_CLIENT_COMMAND_BASE_JSON_LINE_H_

#include <nlohmann/json.hpp>
#include <string>

namespace kv739::command {

// One line with its newline. It also escapes the control characters that JSON
// allows, U+007F to U+009F.
std::string JsonLine(const nlohmann::ordered_json& json);

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_BASE_JSON_LINE_H_

// Files that the program carries in itself: the build makes them of those in
// this folder (cmake/Embed.cmake).
#ifndef KV739_SERVER_GATEWAY_ASSETS_H_
#define KV739_SERVER_GATEWAY_ASSETS_H_

#include "absl/strings/string_view.h"

namespace kv739::gateway {

extern const absl::string_view kOpenApi;        // openapi.json
extern const absl::string_view kConsolePage;    // console/index.html
extern const absl::string_view kConsoleStyle;   // console/console.css
extern const absl::string_view kConsoleScript;  // console/console.js

}  // namespace kv739::gateway

#endif  // KV739_SERVER_GATEWAY_ASSETS_H_

// Files that the program carries in itself: the build makes them of those in
// this folder (cmake/Embed.cmake).
#ifndef KV739_SERVER_GATEWAY_ASSETS_H_
#define KV739_SERVER_GATEWAY_ASSETS_H_

#include "absl/strings/string_view.h"
#include "absl/types/span.h"

namespace kv739::http_frontend {

extern const absl::string_view kSchemas;  // schemas.json

struct ConsoleFile {
  const char* path;  // in URLs: "/" for index.html, "/views/keys.js"
  const char* type;
  absl::string_view text;
};

// The files in console/.
absl::Span<const ConsoleFile> ConsoleFiles();

}  // namespace kv739::http_frontend

#endif  // KV739_SERVER_GATEWAY_ASSETS_H_

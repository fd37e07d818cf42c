#include "server/redis/script/shebang.h"

#include <array>

#include "absl/algorithm/container.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "server/redis/protocol/reply.h"

namespace kv739::redis {
namespace {

// Only the first one has an effect here.
constexpr std::array<absl::string_view, 5> kShebangFlags = {
    "no-writes", "allow-oom", "allow-stale", "no-cluster",
    "allow-cross-slot-keys"};

absl::Status BadShebang(absl::string_view what, absl::string_view word = "") {
  return absl::InvalidArgumentError(absl::StrCat("ERR ", what, Excerpt(word)));
}

}  // namespace

absl::StatusOr<ScriptSource> ParseShebang(absl::string_view body) {
  if (!absl::StartsWith(body, "#!")) return ScriptSource{.code = body};
  const size_t end = body.find('\n');
  if (end == absl::string_view::npos) {
    return BadShebang("Invalid script shebang");
  }
  const size_t engine_end = body.find_first_of(" \t\r\n");
  const absl::string_view engine = body.substr(0, engine_end);
  if (engine != "#!lua") {
    return BadShebang("Unexpected engine in script shebang: ", engine);
  }
  ScriptSource source = {.code = body.substr(end)};
  for (absl::string_view option :
       absl::StrSplit(body.substr(engine_end, end - engine_end),
                      absl::ByAnyChar(" \t\r"), absl::SkipEmpty())) {
    if (!absl::ConsumePrefix(&option, "flags=")) {
      return BadShebang("Unknown lua shebang option: ", option);
    }
    for (const absl::string_view flag :
         absl::StrSplit(option, ',', absl::SkipEmpty())) {
      if (!absl::c_linear_search(kShebangFlags, flag)) {
        return BadShebang("Unexpected flag in script shebang: ", flag);
      }
      if (flag == kShebangFlags[0]) source.read_only = true;
    }
  }
  return source;
}

}  // namespace kv739::redis

// What a request says, taken apart: keys in paths, parameters, versions. Pure;
// errors are INVALID_ARGUMENT and name what is wrong.
#ifndef KV739_SERVER_GATEWAY_REQUEST_H_
#define KV739_SERVER_GATEWAY_REQUEST_H_

#include <cstdint>
#include <map>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "kv/request/request.h"
#include "kv/text/json_fields.h"
#include "server/http/message.h"

namespace kv739::gateway {

using Json = nlohmann::ordered_json;

// "a%2Fb" is "a/b". In a query '+' is a blank, in a path it is itself.
enum class Part { kPath, kQuery };
absl::StatusOr<std::string> PercentDecode(absl::string_view text, Part part);

// What stands behind `beginning` in the path, decoded; it may have slashes.
absl::StatusOr<std::string> KeyInPath(absl::string_view path,
                                      absl::string_view beginning);
kv::Request KeyRequest(kv::Action action, std::string key,
                       std::string value = "");

// The parameters of a query. One that is not among `known`, or stands there
// twice, is an error: nothing that was asked for is left out silently.
class Parameters {
 public:
  static absl::StatusOr<Parameters> Parse(
      absl::string_view query, const std::vector<absl::string_view>& known);

  const std::string* Find(const std::string& name) const;
  absl::string_view Text(const std::string& name) const;  // "" if left out
  // "true", "1" or nothing behind the name; "false", "0" or left out.
  absl::StatusOr<bool> Flag(const std::string& name) const;
  // From 1 to `max`.
  absl::StatusOr<size_t> Count(const std::string& name, size_t left_out,
                               size_t max) const;

 private:
  std::map<std::string, std::string> values_;
};

// Sets the time to live that the parameter `ttl` or `ttl_ms`, or the header
// KV739-TTL, gives to a write.
absl::Status ReadTtl(const http::Request& request, const Parameters& parameters,
                     kv::Step* write);
// For the routes that ignore their query.
absl::Status RejectTtlParameter(absl::string_view query);

// Of If-Match or If-None-Match.
struct VersionMatch {
  bool given = false;
  bool any = false;  // "*"
  // Others than ours match nothing, and are left out.
  std::vector<uint64_t> versions;

  bool Matches(uint64_t version) const;  // 0: the key does not exist
};
struct Conditions {
  VersionMatch match;  // without weak tags, which never match here
  VersionMatch none_match;

  bool given() const { return match.given || none_match.given; }
  // Whether a key that has this version may be written.
  bool Allow(uint64_t version) const {
    return (!match.given || match.Matches(version)) &&
           !none_match.Matches(version);
  }
};
Conditions ConditionsOf(const http::Request& request);
std::string ETag(uint64_t version);

// None unless `digits` is at most a key's length of bytes in hexadecimal.
std::optional<std::string> KeyFromHex(absl::string_view digits);

// Where a page begins, as one word for URLs. "" is the beginning.
std::string CursorWord(const kv::ScanRequest& position);
// Sets only `slot` and `from`.
absl::Status ParseCursor(absl::string_view word, kv::ScanRequest* position);

}  // namespace kv739::gateway

#endif  // KV739_SERVER_GATEWAY_REQUEST_H_

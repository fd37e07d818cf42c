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

namespace kv739::http_frontend {

using Json = nlohmann::ordered_json;

// "a%2Fb" is "a/b". In a query '+' is a blank, in a path it is itself.
enum class Part { kPath, kQuery };
absl::StatusOr<std::string> PercentDecode(absl::string_view text, Part part);

kv::Request KeyRequest(kv::Action action, std::string key,
                       std::string value = "");

// Something that a request may carry outside its body, or a response header.
struct Parameter {
  // Parameters::Parse() checks flags and counts, and handlers the other types.
  enum class Type : uint8_t {
    kText,
    kFlag,   // "true", "1" or nothing after the name; "false" or "0"
    kCount,  // from 1 to `max`
    kUnsigned,
    kSigned,
    kValueType,
  };
  enum class In : uint8_t { kQuery, kHeader, kPath };

  absl::string_view name;
  const char* description = nullptr;
  Type type = Type::kText;
  uint64_t max = 0;
  In in = In::kQuery;
  bool required = false;
};

// The parameters of a query. One that is not among `known`, or stands there
// twice, is an error: nothing that was asked for is left out silently.
class Parameters {
 public:
  static absl::StatusOr<Parameters> Parse(absl::string_view query,
                                          const std::vector<Parameter>& known);

  const std::string* Find(const std::string& name) const;
  absl::string_view Text(const std::string& name) const;  // "" if left out
  bool Flag(const std::string& name) const;               // false if left out
  std::optional<size_t> Count(const std::string& name) const;

 private:
  std::map<std::string, std::string> values_;
};

// A request that has passed the checks of its route.
struct RouteRequest : http::Request {
  // The {parameter} at the end of the route's path, or "".
  absl::string_view Tail() const {
    return absl::string_view(path).substr(tail_at);
  }
  absl::StatusOr<std::string> DecodedTail() const {
    return PercentDecode(Tail(), Part::kPath);
  }

  Parameters parameters;
  size_t tail_at = 0;
};

// Sets each option with a number that is a parameter, and the time to live of
// the parameter `ttl` or the header KV739-TTL.
absl::Status ReadWriteOptions(const RouteRequest& request, kv::Step* write);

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

// None unless `digits` is at most a long key's length of bytes in hexadecimal.
std::optional<std::string> KeyFromHex(absl::string_view digits);

// Where a page begins, as one word for URLs. "" is the beginning.
std::string CursorWord(const kv::ScanRequest& position);
// Sets only `slot` and `from`.
absl::Status ParseCursor(absl::string_view word, kv::ScanRequest* position);

}  // namespace kv739::http_frontend

#endif  // KV739_SERVER_GATEWAY_REQUEST_H_

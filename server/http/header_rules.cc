#include "server/http/header_rules.h"

#include <cstdint>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "server/http/error.h"

namespace kv739::http {
namespace {

enum class Meaning : uint8_t {
  kVersionCondition,
  kDateCondition,
  kOtherCondition,
  kPartialWrite,
  kCompressedBody,
  kOtherMethod,
  kAtMostOnce,
  kTimeToLive,
};

struct HeaderRule {
  absl::string_view name;
  Meaning meaning;
};
constexpr HeaderRule kHeaderRules[] = {
    {"if-match", Meaning::kVersionCondition},
    {"if-none-match", Meaning::kVersionCondition},
    {"if-unmodified-since", Meaning::kDateCondition},
    {"if-range", Meaning::kOtherCondition},
    {"if", Meaning::kOtherCondition},  // WebDAV
    {"content-range", Meaning::kPartialWrite},
    {"range", Meaning::kPartialWrite},
    {"x-update-range", Meaning::kPartialWrite},
    {"upload-offset", Meaning::kPartialWrite},
    {"content-encoding", Meaning::kCompressedBody},
    {"x-http-method-override", Meaning::kOtherMethod},
    {"x-http-method", Meaning::kOtherMethod},
    {"x-method-override", Meaning::kOtherMethod},
    {"idempotency-key", Meaning::kAtMostOnce},
    {"kv739-ttl", Meaning::kTimeToLive},
};

const HeaderRule* RuleFor(absl::string_view name) {
  for (const HeaderRule& rule : kHeaderRules) {
    if (rule.name == name) return &rule;
  }
  return nullptr;
}

bool ListsVersions(absl::string_view list) {
  bool any = false;
  for (absl::string_view tag :
       absl::StrSplit(list, ',', absl::SkipWhitespace())) {
    any = true;
    tag = absl::StripAsciiWhitespace(tag);
    if (tag == "*") continue;
    absl::ConsumePrefix(&tag, "W/");
    if (absl::ConsumePrefix(&tag, "\"") && !absl::ConsumeSuffix(&tag, "\""))
      return false;
    uint64_t version = 0;
    if (!absl::SimpleAtoi(tag, &version)) return false;
  }
  return any;
}

std::optional<Response> Apply(const HeaderRule& rule, absl::string_view value,
                              const Request& request,
                              const PathOptions& options) {
  const auto reject = [&](absl::string_view why, absl::string_view next,
                          int status = 400) {
    return Error(status, "unsupported_header",
                 absl::StrCat("unsupported header ", rule.name, ": ", why),
                 next);
  };
  if (request.IsRead() && rule.meaning != Meaning::kOtherMethod) {
    return std::nullopt;
  }
  constexpr absl::string_view kUseVersions =
      "use If-Match with the key's ETag, or if_version in a batch";
  switch (rule.meaning) {
    case Meaning::kVersionCondition:
      if (!options.obeys_conditions) {
        return reject(
            "this route does not take conditions in headers",
            "remove the header; in a batch, put and delete take if_version");
      }
      // An unset variable or wrong quotes would allow every write, whereas a
      // malformed If-Match allows none.
      if (rule.name == "if-none-match" && !ListsVersions(value)) {
        return reject("it is empty or is not a version",
                      "send * without quotes, or a list of ETags");
      }
      break;
    case Meaning::kDateCondition:
      // If-Match takes its place (RFC 9110, 13.1.4).
      if (request.FindHeader("if-match") != nullptr) break;
      return reject("keys have no modification times", kUseVersions);
    case Meaning::kOtherCondition:
      return reject("this kind of condition is not supported", kUseVersions);
    case Meaning::kPartialWrite:
      return reject("partial writes are not supported", "send the whole value");
    case Meaning::kCompressedBody: {
      if (value.empty() || absl::EqualsIgnoreCase(value, "identity")) break;
      Response response = reject(
          "request bodies are not decompressed",
          "send the body uncompressed, or remove the header to store it as is",
          415);
      response.headers.emplace_back("Accept-Encoding", "identity");
      return response;
    }
    case Meaning::kOtherMethod:
      if (absl::EqualsIgnoreCase(value, request.method)) break;
      return reject("method overrides are not supported",
                    "put the method in the request line");
    case Meaning::kAtMostOnce:
      return reject("a retried request would be applied as a second write",
                    kUseVersions);
    case Meaning::kTimeToLive:
      if (options.obeys_ttl) break;
      return reject("this route does not take a time to live in a header",
                    "use PUT /v1/kv/{key}, or the field ttl of an operation");
  }
  return std::nullopt;
}

}  // namespace

std::optional<Response> RejectHeaders(const Request& request,
                                      const PathOptions& options) {
  for (const auto& [name, value] : request.headers) {
    const HeaderRule* const rule = RuleFor(name);
    if (rule == nullptr) continue;
    if (auto error = Apply(*rule, value, request, options)) return error;
  }
  return std::nullopt;
}

std::optional<Response> RejectTrailer(absl::string_view name) {
  if (RuleFor(name) == nullptr) return std::nullopt;
  return Error(400, "unsupported_header",
               absl::StrCat("unsupported field ", name, " in a trailer"),
               "send it as a header, before the body");
}

}  // namespace kv739::http

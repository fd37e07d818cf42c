#include "client/backup/storages/s3_address.h"

#include <algorithm>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "kv/base/text_encoding.h"

namespace kv739::backup {
namespace {

// S3 allows 1024 bytes for the path and a file's name together.
constexpr size_t kLongestS3Path = 800;

bool IsAlnumOr(char c, absl::string_view others) {
  return absl::ascii_isalnum(c) || absl::StrContains(others, c);
}

bool IsWordOf(absl::string_view text, absl::string_view others) {
  return !text.empty() && std::all_of(text.begin(), text.end(), [&](char c) {
    return IsAlnumOr(c, others);
  });
}

absl::Status CredentialsInUrl() {
  return absl::InvalidArgumentError(
      "a URL must not contain credentials: set AWS_ACCESS_KEY_ID and "
      "AWS_SECRET_ACCESS_KEY, or pass --s3-credentials FILE");
}

absl::Status ParseBucketAndPath(absl::string_view location, S3Address* out) {
  const std::pair<absl::string_view, absl::string_view> parts =
      absl::StrSplit(location, absl::MaxSplits('/', 1));
  if (!IsWordOf(parts.first, "._-") || !absl::ascii_isalnum(parts.first[0])) {
    if (absl::StrContains(location, '@')) return CredentialsInUrl();
    return absl::InvalidArgumentError(
        "the URL has no valid bucket name: write s3://bucket/path, and pass "
        "the server's address with --s3-endpoint");
  }
  const absl::string_view path = parts.second;
  if (path.find_first_of("?#") != absl::string_view::npos) {
    return absl::InvalidArgumentError(
        "an s3:// URL takes no parameters: use --s3-endpoint and --s3-region");
  }
  out->bucket = std::string(parts.first);
  for (const absl::string_view part :
       absl::StrSplit(path, '/', absl::SkipEmpty())) {
    absl::StrAppend(&out->prefix, part, "/");
    if (part == "." || part == ".." || out->prefix.size() > kLongestS3Path ||
        std::any_of(part.begin(), part.end(), absl::ascii_iscntrl)) {
      return absl::InvalidArgumentError(absl::StrCat(
          "the path of an s3:// URL must have at most ", kLongestS3Path,
          " bytes, and no \".\", \"..\" or control characters"));
    }
  }
  return absl::OkStatus();
}

bool IsHostAndPort(absl::string_view text) {
  const size_t colon = text.rfind(':');
  if (colon != absl::string_view::npos && !absl::EndsWith(text, "]")) {
    int port = 0;
    const absl::string_view digits = text.substr(colon + 1);
    if (!IsWordOf(digits, "") || !absl::SimpleAtoi(digits, &port) || port < 1 ||
        port > 65535) {
      return false;
    }
    text = text.substr(0, colon);
  }
  if (!absl::ConsumePrefix(&text, "[")) return IsWordOf(text, "._-");
  return absl::ConsumeSuffix(&text, "]") && IsWordOf(text, ":.");
}

bool IsNumericHost(absl::string_view host) {
  return absl::StartsWith(host, "[") ||
         host.find_first_not_of("0123456789.:") == absl::string_view::npos;
}

absl::Status ParseEndpoint(absl::string_view endpoint, S3Address* out) {
  if (endpoint.empty()) {
    return absl::InvalidArgumentError(
        "an s3:// URL needs the server's address: pass --s3-endpoint, such as "
        "https://s3.eu-west-1.amazonaws.com or http://localhost:8333");
  }
  if (absl::StrContains(endpoint, '@')) return CredentialsInUrl();
  while (absl::EndsWith(endpoint, "/")) endpoint.remove_suffix(1);
  const std::pair<absl::string_view, absl::string_view> parts =
      absl::StrSplit(endpoint, absl::MaxSplits("://", 1));
  const std::string scheme = absl::AsciiStrToLower(parts.first);
  const absl::string_view rest = parts.second;
  const absl::string_view host = rest.substr(0, rest.find('/'));
  const absl::string_view path = rest.substr(host.size());
  if ((scheme != "http" && scheme != "https") || !IsHostAndPort(host) ||
      (!path.empty() && !IsWordOf(path, "/._-"))) {
    return absl::InvalidArgumentError(
        "--s3-endpoint must be https://HOST[:PORT] or http://HOST[:PORT]");
  }
  if (out->virtual_host && IsNumericHost(host)) {
    return absl::InvalidArgumentError(
        "--s3-virtual-host needs a host name in --s3-endpoint, not an IP "
        "address");
  }
  out->endpoint = absl::StrCat(scheme, "://", rest);
  out->bucket_url = out->virtual_host
                        ? absl::StrCat(scheme, "://", out->bucket, ".", rest)
                        : absl::StrCat(out->endpoint, "/", out->bucket);
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<S3Address> S3Address::Parse(absl::string_view location,
                                           const StorageOptions& options) {
  S3Address address;
  address.virtual_host = options.s3_virtual_host;
  address.region = options.s3_region.empty() ? "us-east-1" : options.s3_region;
  absl::Status status = ParseBucketAndPath(location, &address);
  if (status.ok()) status = ParseEndpoint(options.s3_endpoint, &address);
  if (!status.ok()) return status;
  if (!IsWordOf(address.region, "._-") || address.region.size() > 64) {
    return absl::InvalidArgumentError(
        "--s3-region must be the name of a region, such as eu-west-1");
  }
  return address;
}

std::string S3Address::ObjectUrl(absl::string_view name) const {
  return absl::StrCat(
      bucket_url, "/",
      PercentEncode(absl::StrCat(prefix, name), HexCase::kUpper, "/"));
}

std::string S3Address::QueryUrl(
    const std::map<std::string, std::string>& query) const {
  std::string url = absl::StrCat(bucket_url, virtual_host ? "/" : "");
  const char* separator = "?";
  for (const auto& [name, value] : query) {
    absl::StrAppend(&url, separator, name, "=",
                    PercentEncode(value, HexCase::kUpper));
    separator = "&";
  }
  return url;
}

std::string S3Address::Describe(absl::string_view name) const {
  const std::string url = absl::StrCat("s3://", bucket, "/", prefix, name);
  return std::string(absl::StripSuffix(url, "/"));
}

}  // namespace kv739::backup

#include "client/backup/storages/s3_headers.h"

#include <openssl/evp.h>
#include <openssl/hmac.h>

#include <map>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"

namespace kv739::backup {
namespace {

// Empty if OpenSSL lacks the algorithm, as it lacks MD5 in FIPS mode.
std::string BodyDigest(const EVP_MD* algorithm, absl::string_view body) {
  unsigned char digest[EVP_MAX_MD_SIZE];
  unsigned size = 0;
  if (EVP_Digest(body.data(), body.size(), digest, &size, algorithm, nullptr) !=
      1) {
    return "";
  }
  return {reinterpret_cast<const char*>(digest), size};
}

std::string HexSha256(absl::string_view text) {
  return absl::BytesToHexString(BodyDigest(EVP_sha256(), text));
}

std::string HmacSha256(absl::string_view key, absl::string_view text) {
  unsigned char digest[EVP_MAX_MD_SIZE];
  unsigned size = 0;
  HMAC(EVP_sha256(), key.data(), static_cast<int>(key.size()),
       reinterpret_cast<const unsigned char*>(text.data()), text.size(), digest,
       &size);
  return {reinterpret_cast<const char*>(digest), size};
}

std::pair<absl::string_view, absl::string_view> SplitOnce(
    absl::string_view text, absl::string_view separator) {
  return absl::StrSplit(text, absl::MaxSplits(separator, 1));
}

}  // namespace

std::vector<std::string> S3Headers(const S3Request& request,
                                   absl::string_view region,
                                   const S3Credentials& credentials,
                                   absl::Time now) {
  const auto [resource, query] = SplitOnce(request.url, "?");
  const auto [scheme, location] = SplitOnce(resource, "://");
  const auto [host, path] = SplitOnce(location, "/");
  const std::string time =
      absl::FormatTime("%Y%m%dT%H%M%SZ", now, absl::UTCTimeZone());
  const std::string body_digest = HexSha256(request.body);
  std::map<std::string, std::string> values = {
      {"host", std::string(absl::StripSuffix(
                   host, scheme == "https" ? ":443" : ":80"))},
      {"x-amz-content-sha256", body_digest},
      {"x-amz-date", time}};
  if (!credentials.token.empty()) {
    values["x-amz-security-token"] = credentials.token;
  }
  const bool put = request.method == S3Request::Method::kPut;
  if (put) {
    values["content-type"] = "application/octet-stream";
    // Some servers check only this checksum.
    const std::string md5 = BodyDigest(EVP_md5(), request.body);
    if (!md5.empty()) values["content-md5"] = absl::Base64Escape(md5);
  }

  std::vector<std::string> headers;
  std::string names;
  std::string canonical =
      absl::StrCat(put                                         ? "PUT"
                   : request.method == S3Request::Method::kGet ? "GET"
                                                               : "DELETE",
                   "\n/", path, "\n", query, "\n");
  for (const auto& [name, value] : values) {
    headers.push_back(absl::StrCat(name, ": ", value));
    absl::StrAppend(&names, names.empty() ? "" : ";", name);
    absl::StrAppend(&canonical, name, ":", value, "\n");
  }
  absl::StrAppend(&canonical, "\n", names, "\n", body_digest);

  const std::string scope =
      absl::StrCat(time.substr(0, 8), "/", region, "/s3/aws4_request");
  std::string key = "AWS4" + credentials.secret;
  for (const absl::string_view part : absl::StrSplit(scope, '/')) {
    key = HmacSha256(key, part);
  }
  const std::string signature =
      HmacSha256(key, absl::StrCat("AWS4-HMAC-SHA256\n", time, "\n", scope,
                                   "\n", HexSha256(canonical)));
  headers.push_back(absl::StrCat(
      "authorization: AWS4-HMAC-SHA256 Credential=", credentials.key_id, "/",
      scope, ", SignedHeaders=", names,
      ", Signature=", absl::BytesToHexString(signature)));
  return headers;
}

}  // namespace kv739::backup

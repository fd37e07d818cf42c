#include "client/backup/storages/s3_errors.h"

#include <algorithm>
#include <initializer_list>
#include <string>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "client/backup/storages/s3_xml.h"
#include "client/backup/storages/storage_names.h"

namespace kv739::backup {
namespace {

struct S3Advice {
  absl::StatusCode code;
  std::string text;
};

constexpr char kCheckEndpoint[] =
    "check the scheme, host and port of --s3-endpoint";

S3Advice AdviceForTransfer(S3Response::Outcome outcome) {
  using Outcome = S3Response::Outcome;
  switch (outcome) {
    case Outcome::kUnreachable:
      return {absl::StatusCode::kUnavailable, kCheckEndpoint};
    case Outcome::kUntrusted:
      return {absl::StatusCode::kFailedPrecondition,
              "check the host name, or pass the certificate of the server's "
              "CA (PEM) with --s3-ca"};
    case Outcome::kNotHttp:
    case Outcome::kTooLarge:
      return {absl::StatusCode::kFailedPrecondition, kCheckEndpoint};
    case Outcome::kStalled:
      return {absl::StatusCode::kUnavailable,
              "the transfer stalled: check the server and the network"};
    default:
      return {absl::StatusCode::kUnavailable,
              "check the server and the network"};
  }
}

bool HasCode(const S3ErrorBody& error,
             std::initializer_list<absl::string_view> codes) {
  return std::find(codes.begin(), codes.end(), error.code) != codes.end();
}

std::string AdviceForDenial(const S3ErrorBody& error,
                            const std::string& source) {
  if (HasCode(error, {"RequestTimeTooSkewed", "RequestExpired"})) {
    return "the clocks of this host and the server differ: synchronize them";
  }
  if (HasCode(error, {"SignatureDoesNotMatch"})) {
    return absl::StrCat("check the secret access key in ", source);
  }
  if (HasCode(error, {"InvalidAccessKeyId"})) {
    return absl::StrCat("check the access key ID in ", source);
  }
  if (absl::StrContains(error.code, "Token")) {
    return absl::StrCat("renew the session token in ", source);
  }
  return absl::StrCat(
      "check that the credentials in ", source,
      " have s3:ListBucket, s3:GetObject, s3:PutObject and s3:DeleteObject");
}

bool IsTransient(int status, const S3ErrorBody& error) {
  return (status >= 500 && status != 501) || status == 429 || status == 408 ||
         HasCode(error,
                 {"RequestTimeout", "SlowDown", "OperationAborted", "BadDigest",
                  "IncompleteBody", "XAmzContentSHA256Mismatch"});
}

S3Advice AdviceForStatus(int status, const S3ErrorBody& error,
                         const S3Address& address, const std::string& source) {
  using Code = absl::StatusCode;
  if (HasCode(error, {"NoSuchKey"})) return {Code::kNotFound, "it is missing"};
  if (HasCode(error, {"NoSuchBucket"})) {
    return {Code::kFailedPrecondition,
            absl::StrCat("create the bucket ", address.bucket,
                         ", or correct its name")};
  }
  if (status == 507 || absl::StrContains(error.code, "QuotaExceeded") ||
      HasCode(error, {"XMinioStorageFull", "InsufficientStorage"})) {
    return {Code::kResourceExhausted, "free space or raise the quota"};
  }
  if (IsTransient(status, error)) {
    return {Code::kUnavailable, "check the server, or try again later"};
  }
  const bool redirect = status >= 300 && status < 400;
  const bool malformed = HasCode(error, {"AuthorizationHeaderMalformed"});
  if ((redirect || malformed) && !error.region.empty() &&
      error.region != address.region) {
    return {Code::kFailedPrecondition,
            absl::StrCat("pass --s3-region ", PrintableText(error.region),
                         " and the --s3-endpoint of that region")};
  }
  if (redirect) {
    return {Code::kFailedPrecondition,
            "redirects are not followed: pass the bucket's own --s3-endpoint "
            "and --s3-region"};
  }
  if (malformed || HasCode(error, {"InvalidRegion", "InvalidRegionName"})) {
    return {Code::kFailedPrecondition,
            absl::StrCat("check --s3-region, which is ", address.region)};
  }
  if (HasCode(error, {"InvalidObjectState"})) {
    return {Code::kFailedPrecondition,
            "restore the backup's objects from their archive storage class"};
  }
  if (status == 401 || status == 403 ||
      HasCode(error, {"ExpiredToken", "InvalidToken", "TokenRefreshRequired",
                      "RequestExpired"})) {
    return {Code::kPermissionDenied, AdviceForDenial(error, source)};
  }
  return {Code::kFailedPrecondition,
          "check that --s3-endpoint is the address of an S3 API, and whether "
          "it needs --s3-virtual-host"};
}

}  // namespace

absl::Status S3Failure(const S3Response& response, const S3Address& address,
                       const S3CredentialSource& credentials) {
  const auto quote = [&](absl::string_view text) {
    return PrintableText(credentials.current().Redact(text));
  };
  if (response.outcome != S3Response::Outcome::kComplete) {
    const S3Advice advice = AdviceForTransfer(response.outcome);
    const bool large = response.outcome == S3Response::Outcome::kTooLarge;
    return {advice.code, absl::StrCat(address.endpoint, ": ",
                                      large ? "the response is too large"
                                            : quote(response.failure),
                                      "; ", advice.text)};
  }
  S3ErrorBody error = ParseS3ErrorBody(response.body);
  if (error.region.empty()) error.region = response.bucket_region;
  std::string text =
      absl::StrCat(address.endpoint, " returned HTTP ", response.status);
  if (!error.code.empty()) absl::StrAppend(&text, " ", quote(error.code));
  if (!error.message.empty()) {
    absl::StrAppend(&text, " (", quote(error.message), ")");
  }
  const S3Advice advice =
      AdviceForStatus(response.status, error, address, credentials.Describe());
  return {advice.code, absl::StrCat(text, "; ", advice.text)};
}

}  // namespace kv739::backup

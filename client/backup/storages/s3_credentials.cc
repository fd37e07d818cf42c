#include "client/backup/storages/s3_credentials.h"

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <system_error>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "client/backup/storages/storage_names.h"
#include "kv/base/secret_file.h"
#include "kv/base/text_decoder.h"

namespace kv739::backup {
namespace {

std::string TrimmedVariable(const char* name) {
  const char* value = std::getenv(name);
  return std::string(absl::StripAsciiWhitespace(value == nullptr ? "" : value));
}

// They go into HTTP headers.
absl::Status CheckCredentialText(const S3Credentials& credentials) {
  // AWS's tools disagree on whether these are a part of the value.
  for (const std::string& text :
       {credentials.key_id, credentials.secret, credentials.token}) {
    const std::string spaced = absl::StrReplaceAll(text, {{"\t", " "}});
    if (spaced.contains(" #") || spaced.contains(" ;")) {
      return absl::PermissionDeniedError(
          "an S3 credential is followed by a comment; give the comment a line "
          "of its own");
    }
    if (text.size() > 1 && text.front() == text.back() &&
        (text.front() == '"' || text.front() == '\'')) {
      return absl::PermissionDeniedError(
          "an S3 credential is in quotes; remove them");
    }
  }
  const std::string all =
      absl::StrCat(credentials.key_id, credentials.secret, credentials.token);
  if (std::none_of(all.begin(), all.end(), absl::ascii_iscntrl)) {
    return absl::OkStatus();
  }
  return absl::PermissionDeniedError(
      "the S3 credentials contain a line end or another control character");
}

absl::StatusOr<S3Credentials> CredentialsOfEnvironment() {
  S3Credentials credentials{TrimmedVariable("AWS_ACCESS_KEY_ID"),
                            TrimmedVariable("AWS_SECRET_ACCESS_KEY"),
                            TrimmedVariable("AWS_SESSION_TOKEN")};
  if (credentials.key_id.empty() || credentials.secret.empty()) {
    return absl::PermissionDeniedError(
        "no S3 credentials: set both AWS_ACCESS_KEY_ID and "
        "AWS_SECRET_ACCESS_KEY, or pass --s3-credentials FILE");
  }
  if (absl::Status bad = CheckCredentialText(credentials); !bad.ok()) {
    return bad;
  }
  return credentials;
}

// Lines before the first section belong to the profile "default".
S3Credentials ParseProfile(absl::string_view text, absl::string_view profile) {
  S3Credentials credentials;
  absl::string_view section = "default";
  for (absl::string_view line : absl::StrSplit(text, '\n')) {
    line = absl::StripAsciiWhitespace(line);
    if (absl::ConsumePrefix(&line, "[")) {
      section = absl::StripAsciiWhitespace(line.substr(0, line.find(']')));
      continue;
    }
    if (section != profile) continue;
    const std::pair<absl::string_view, absl::string_view> setting =
        absl::StrSplit(line, absl::MaxSplits('=', 1));
    const std::string name =
        absl::AsciiStrToLower(absl::StripAsciiWhitespace(setting.first));
    const std::string value(absl::StripAsciiWhitespace(setting.second));
    if (name == "aws_access_key_id") credentials.key_id = value;
    if (name == "aws_secret_access_key") credentials.secret = value;
    if (name == "aws_session_token") credentials.token = value;
  }
  return credentials;
}

absl::StatusOr<S3Credentials> CredentialsOfFile(const std::string& file,
                                                const std::string& profile) {
  const absl::StatusOr<std::string> text = kv::ReadSecretFile(file);
  if (!text.ok()) {
    return absl::PermissionDeniedError(
        absl::StrCat("cannot read the S3 credentials file ", file, ": ",
                     text.status().message()));
  }
  S3Credentials credentials = ParseProfile(kv::DecodeText(*text), profile);
  if (credentials.key_id.empty() || credentials.secret.empty()) {
    return absl::PermissionDeniedError(absl::StrCat(
        "the S3 credentials file ", file,
        " needs aws_access_key_id and aws_secret_access_key in the section [",
        PrintableText(profile), "]; AWS_PROFILE selects another section"));
  }
  if (absl::Status bad = CheckCredentialText(credentials); !bad.ok()) {
    return bad;
  }
  return credentials;
}

}  // namespace

std::string S3Credentials::Redact(absl::string_view text) const {
  return absl::StrReplaceAll(
      text, {{token, "***"}, {secret, "***"}, {key_id, "***"}});
}

absl::StatusOr<S3CredentialSource> S3CredentialSource::Open(
    const std::string& file) {
  S3CredentialSource source;
  source.file_ = file;
  source.profile_ = TrimmedVariable("AWS_PROFILE");
  if (source.profile_.empty()) source.profile_ = "default";
  absl::StatusOr<S3Credentials> credentials =
      file.empty() ? CredentialsOfEnvironment()
                   : CredentialsOfFile(file, source.profile_);
  if (!credentials.ok()) return credentials.status();
  source.current_ = *std::move(credentials);
  return source;
}

bool S3CredentialSource::Refresh() {
  std::error_code ignored;
  // A pipe can be read only once.
  if (file_.empty() || std::filesystem::is_other(file_, ignored)) return false;
  absl::StatusOr<S3Credentials> credentials =
      CredentialsOfFile(file_, profile_);
  refreshed_ = credentials.status();
  if (!credentials.ok() || *credentials == current_) return false;
  current_ = *std::move(credentials);
  return true;
}

std::string S3CredentialSource::Describe() const {
  if (file_.empty()) return "the AWS_* environment variables";
  if (refreshed_.ok()) return file_;
  return absl::StrCat(
      file_, " (its previous contents are in use: ", refreshed_.message(), ")");
}

}  // namespace kv739::backup

#include "client/command/transfer/redis/endpoint.h"

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <fstream>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "kv/base/text_encoding.h"
#include "kv/text/text.h"

namespace kv739::command::transfer::redis {
namespace {

constexpr char kDefaultPort[] = ":6379";
constexpr size_t kMaxPasswordBytes = 16 << 10;

using TwoParts = std::pair<absl::string_view, absl::string_view>;

TwoParts SplitOnce(absl::string_view text, absl::string_view separator) {
  return absl::StrSplit(text, absl::MaxSplits(separator, 1));
}

absl::Status BadUrl(absl::string_view part) {
  return absl::InvalidArgumentError(
      absl::StrCat("the URL has an invalid ", part,
                   "; expected redis://[USER@]HOST[:PORT][/DATABASE], or "
                   "rediss:// for TLS"));
}

}  // namespace

std::string Endpoint::Name() const {
  return absl::StrCat(tls ? "rediss://" : "redis://", address.ToString(),
                      database == 0 ? "" : absl::StrCat("/", database));
}

bool IsUrl(absl::string_view text) {
  return absl::StrContains(text, "://") &&
         text.find('/') == text.find("://") + 1;
}

absl::StatusOr<Endpoint> ParseUrl(absl::string_view url) {
  Endpoint endpoint;
  auto [given_scheme, rest] = SplitOnce(url, "://");
  const std::string scheme = absl::AsciiStrToLower(given_scheme);
  endpoint.tls = scheme == "rediss" || scheme == "valkeys";
  if (!endpoint.tls && scheme != "redis" && scheme != "valkey") {
    return BadUrl("scheme");
  }
  // The last one: people do not escape '@' and '/' in passwords.
  if (const size_t at = rest.rfind('@'); at != absl::string_view::npos) {
    const auto [user, password] = SplitOnce(rest.substr(0, at), ":");
    if (!AppendPercentDecoded(user, &endpoint.user) ||
        !AppendPercentDecoded(password, &endpoint.password)) {
      return BadUrl("user or password (write % as %25)");
    }
    rest.remove_prefix(at + 1);
  }
  const auto [host, database] = SplitOnce(rest, "/");
  const bool has_port =
      absl::StrContains(host, ':') && !absl::EndsWith(host, "]");
  auto address =
      kv::Address::Parse(absl::StrCat(host, has_port ? "" : kDefaultPort));
  if (!address.ok()) return BadUrl("host or port");
  endpoint.address = *std::move(address);
  endpoint.names_database = !database.empty();
  if (endpoint.names_database &&
      !absl::SimpleAtoi(database, &endpoint.database)) {
    return BadUrl("database number");
  }
  return endpoint;
}

absl::StatusOr<std::string> ReadPassword(const std::string& path) {
  std::ifstream file(path, std::ios::binary);
  std::string text(kMaxPasswordBytes + 1, '\0');
  file.read(text.data(), static_cast<std::streamsize>(text.size()));
  if (!file.is_open() || file.bad()) {
    const char* why = std::strerror(errno);
    return absl::InvalidArgumentError(
        absl::StrCat("cannot read ", Escape(path), ": ", why));
  }
  text.resize(
      std::min(static_cast<size_t>(file.gcount()), text.find_first_of("\r\n")));
  if (text.empty() || text.size() > kMaxPasswordBytes) {
    return absl::InvalidArgumentError(
        absl::StrCat(Escape(path), ": the first line must be the password"));
  }
  return text;
}

}  // namespace kv739::command::transfer::redis

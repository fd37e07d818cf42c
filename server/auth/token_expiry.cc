#include "server/auth/token_expiry.h"

#include <algorithm>
#include <ctime>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/log/logging.h"

namespace kv739::server {
namespace {

std::string ExpiryDate(int64_t unix_seconds) {
  return absl::FormatTime("%Y-%m-%d", absl::FromUnixSeconds(unix_seconds),
                          absl::UTCTimeZone());
}

// "2 tokens expire, the first on 2027-01-31"; of expiry dates in (from, to].
std::string DescribeExpiries(const kv::ClusterMap& map, int64_t from,
                             int64_t to, const char* one, const char* many) {
  int count = 0;
  int64_t first = to;
  for (const kv::AccessToken& token : map.tokens) {
    if (token.expires_unix <= from || token.expires_unix > to) continue;
    ++count;
    first = std::min(first, token.expires_unix);
  }
  if (count == 0) return "";
  return absl::StrCat(count, count == 1 ? one : many, ExpiryDate(first), "; ");
}

}  // namespace

absl::Status CheckTokenValid(const Principal& caller,
                             const kv::ClusterMap& map) {
  if (map.FindToken(caller.token) == nullptr) {
    return absl::UnauthenticatedError(absl::StrCat(
        "the token of \"", caller.name, "\" was removed or replaced"));
  }
  if (caller.expires_unix != 0 && caller.expires_unix <= time(nullptr)) {
    return absl::UnauthenticatedError(
        absl::StrCat("the token of \"", caller.name, "\" has expired (on ",
                     ExpiryDate(caller.expires_unix), ")"));
  }
  return absl::OkStatus();
}

int64_t EarliestTokenExpiry(const kv::ClusterMap& map) {
  int64_t earliest = 0;
  for (const kv::AccessToken& token : map.tokens) {
    if (token.expires_unix > 0 &&
        (earliest == 0 || token.expires_unix < earliest)) {
      earliest = token.expires_unix;
    }
  }
  return earliest;
}

std::string TokenExpiryNotice(const kv::ClusterMap& map, absl::Time now) {
  const int64_t today = absl::ToUnixSeconds(now);
  const std::string tokens =
      DescribeExpiries(map, today, absl::ToUnixSeconds(now + kWarnBeforeExpiry),
                       " token expires on ",
                       " tokens expire soon, the first on ") +
      DescribeExpiries(map, 0, today, " token expired on ",
                       " tokens have expired, the first on ");
  if (tokens.empty()) return "";
  return tokens + "see `kv739 token list`, then replace or remove them";
}

void TokenExpiryLog::Look(const kv::ClusterMap& map, absl::Time now) {
  std::string notice = TokenExpiryNotice(map, now);
  if (notice == logged_ && now - logged_at_ < absl::Hours(24)) return;
  if (!notice.empty()) LogWarn(EventType::kSecurity, notice);
  logged_ = std::move(notice);
  logged_at_ = now;
}

}  // namespace kv739::server

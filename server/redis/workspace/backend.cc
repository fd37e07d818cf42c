#include "server/redis/workspace/backend.h"

#include <optional>

#include "absl/strings/str_cat.h"
#include "raft/planted.h"

namespace kv739::redis {
namespace {

constexpr absl::string_view kOutageError = "UNAVAILABLE";

bool IsFullDisk(const kv::Result& failure) {
  return failure.code == kv::Code::kOverloaded &&
         failure.subcode == kv::Subcode::kDiskFull;
}

// Never LOADING, TRYAGAIN, CLUSTERDOWN or READONLY: clients repeat a command
// after those, or a whole pipeline.
absl::string_view ErrorCodeOf(const kv::Result& failure) {
  switch (failure.code) {
    case kv::Code::kUnknown:
      return "UNKNOWN";
    case kv::Code::kDenied:
      return "NOPERM";
    case kv::Code::kUnauthenticated:
      return "NOAUTH";
    case kv::Code::kOverQuota:
      return "OOM";
    default:
      break;
  }
  if (IsFullDisk(failure)) return "OOM";
  return IsOutage(failure) ? kOutageError : "ERR";
}

}  // namespace

raft::GroupId GroupOf(const kv::ClusterMap* map, absl::string_view key) {
  return map == nullptr || map->groups.size() <= 1
             ? raft::GroupId()
             : map->OwnerOf(map->SlotOf(key));
}

std::string CredentialsOf(const Identity& identity) {
  const server::Caller& caller = identity.sender.requester.caller;
  if (caller == nullptr) return "";
  return caller->token.empty() ? absl::StrCat("c", caller->certificate)
                               : absl::StrCat("t", caller->token);
}

std::string RanTooLong(const EngineOptions& options, absl::Duration limit) {
  return absl::StrCat(
      "ran for more than ", absl::FormatDuration(limit),
      "; nothing was written; see redis.",
      limit == options.timeout ? "timeout_ms" : "script_timeout_ms");
}

bool IsOutage(const kv::Result& failure) {
  using enum kv::Code;
  if (IsFullDisk(failure)) return false;
  const kv::Code code = failure.code;
  return code == kUnknown || code == kTimeout || code == kUnavailable ||
         code == kOverloaded || code == kClosed || code == kNotLeader ||
         code == kWrongGroup;
}

std::string DescribeFailure(const kv::Result& failure) {
  return absl::StrCat(ErrorCodeOf(failure), " ", failure.message);
}

absl::Status StatusOfFailure(const kv::Result& failure) {
  return {ErrorCodeOf(failure) == kOutageError ? absl::StatusCode::kUnavailable
                                               : absl::StatusCode::kAborted,
          DescribeFailure(failure)};
}

bool IsGranted(const Identity& identity, absl::string_view stored_key,
               bool writes) {
  const server::Caller& caller = identity.sender.requester.caller;
  return identity.sender.free ||
         (caller != nullptr &&
          caller->May(writes ? Role::kWriter : Role::kReader, stored_key));
}

std::string CheckPermission(const Backend& backend, const Identity& identity,
                            absl::string_view stored_key, bool writes) {
  if (identity.sender.free) return "";
  kv::Request request;
  request.action = writes ? kv::Action::kPut : kv::Action::kGet;
  request.key = std::string(stored_key.substr(0, kv::kMaxKeyBytes));
  const std::optional<kv::Result> rejection =
      backend.dispatcher().Authorize(identity.sender, request);
  return rejection ? DescribeFailure(*rejection) : "";
}

}  // namespace kv739::redis

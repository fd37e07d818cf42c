#include "server/os/exit_code.h"

#include <string>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"

namespace kv739::server {
namespace {

constexpr char kExitPayload[] = "kv739/exit";
constexpr char kPassingPayload[] = "kv739/passing";

}  // namespace

absl::Status WithExit(absl::Status status, ExitCode code) {
  // With clang 19, the constructor from a std::string does not link.
  status.SetPayload(kExitPayload,
                    absl::Cord(absl::AlphaNum(int{code}).Piece()));
  return status;
}

ExitCode ExitCodeOf(const absl::Status& status) {
  if (status.ok()) return kExitStopped;
  const auto payload = status.GetPayload(kExitPayload);
  int code = 0;
  if (!payload || !absl::SimpleAtoi(std::string(*payload), &code)) {
    return kExitFailure;
  }
  return static_cast<ExitCode>(code);
}

absl::Status AsPassing(absl::Status status) {
  status.SetPayload(kPassingPayload, {});
  return status;
}

bool IsPassing(const absl::Status& status) {
  return status.GetPayload(kPassingPayload).has_value();
}

}  // namespace kv739::server

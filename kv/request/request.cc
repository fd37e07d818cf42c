#include "kv/request/request.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"

namespace kv739::kv {
namespace {

template <typename... Parts>
absl::Status InvalidRequest(const Parts&... parts) {
  return absl::InvalidArgumentError(absl::StrCat(parts...));
}

absl::Status CheckSize(const char* what, size_t bytes, size_t limit) {
  if (bytes <= limit) return absl::OkStatus();
  return InvalidRequest(what, " has ", bytes, " bytes; the limit is ", limit);
}

bool IsPortableByte(char c) {
  return absl::ascii_isalnum(c) || c == '-' || c == '_' || c == '.' || c == '/';
}

absl::Status ValidateScan(const ScanRequest& scan,
                          const RequestLimits& limits) {
  if (scan.slot >= kSlotCount) {
    return InvalidRequest("slot ", scan.slot,
                          " does not exist; the last slot is ", kSlotCount - 1);
  }
  absl::Status status =
      CheckSize("`from`", scan.from.size(), limits.max_key_bytes);
  status.Update(
      CheckSize("the prefix", scan.prefix.size(), limits.max_key_bytes));
  return status;
}

absl::Status ValidateStep(const Step& step, const RequestLimits& limits) {
  absl::Status status = ValidateFields(step);
  if (!status.ok() || !step.HasKey()) return status;
  status = ValidateSizes(step.key.size(), step.value.size(), limits);
  if (!status.ok()) return status;
  if (step.action == Action::kDelete && step.IsConditional() &&
      step.options.Get(Option::kIfVersion) == 0 &&
      !limits.allows_delete_if_absent) {
    return InvalidRequest("the expected version must be greater than 0");
  }
  if (!limits.portable_keys) return status;
  const auto bad =
      std::find_if_not(step.key.begin(), step.key.end(), IsPortableByte);
  if (bad == step.key.end()) return status;
  return InvalidRequest(
      "the key has a byte other than letters, digits and - _ . / at offset ",
      bad - step.key.begin());
}

}  // namespace

absl::Span<const Label> AllLabels() {
  static const auto* const labels = [] {
    auto* all = new std::vector<Label>;
    for (const Action action : kActions) {
      all->push_back({action, false});
      if (RowOf(action).variant_name != nullptr) all->push_back({action, true});
    }
    return all;
  }();
  return *labels;
}

Result Failure(Code code, std::string message) {
  Result result;
  result.code = code;
  result.message = std::move(message);
  return result;
}

Code CodeFromWire(int number) {
  for (const Code code : kCodes) {
    if (Describe(code).wire == number) return code;
  }
  return Code::kUnknown;
}

std::optional<Action> ActionFromWire(uint64_t number) {
  if (number == 0 || number > kActions.size()) return std::nullopt;
  const auto action = static_cast<Action>(number);
  if (RowOf(action).kind == ActionRow::Kind::kInternal) return std::nullopt;
  return action;
}

absl::Status ValidateSizes(size_t key_bytes, size_t value_bytes,
                           const RequestLimits& limits) {
  if (key_bytes == 0) {
    return InvalidRequest("the key is empty; it must have 1 to ",
                          limits.max_key_bytes, " bytes");
  }
  if (key_bytes > limits.max_key_bytes) {
    return CheckSize("the key", key_bytes, limits.max_key_bytes);
  }
  return CheckSize("the value", value_bytes, limits.max_value_bytes);
}

absl::Status ValidateFields(const Step& step) {
  const ActionRow& row = step.row();
  if (!row.takes_value && !step.value.empty()) {
    return InvalidRequest(row.name, " does not take a value");
  }
  if (step.options.mask() == 0) return absl::OkStatus();
  for (const Option option : kOptions) {
    if (step.options.Has(option) && (row.options & MaskOf(option)) == 0) {
      return InvalidRequest(row.name, " does not take ", Describe(option).name);
    }
  }
  if (step.options.GetSigned(Option::kMin, INT64_MIN) >
      step.options.GetSigned(Option::kMax, INT64_MAX)) {
    return InvalidRequest("min is greater than max");
  }
  if (step.IsBlind() && step.IsConditional()) {
    return InvalidRequest("a blind put (set) does not take if_version");
  }
  return absl::OkStatus();
}

absl::Status Validate(const Request& request, const RequestLimits& limits) {
  if (request.stale && !request.IsRead()) {
    return InvalidRequest("only reads can be stale, not ", request.row().name);
  }
  for (const Step& step : request.steps()) {
    absl::Status status = ValidateStep(step, limits);
    if (!status.ok()) return status;
  }
  return request.IsScan() ? ValidateScan(*request.scan, limits)
                          : absl::OkStatus();
}

std::string NeedsLevel(const Request& request) {
  return absl::StrCat(request.IsConditional() ? "conditional " : "",
                      request.row().name, " needs feature level ",
                      request.level());
}

}  // namespace kv739::kv

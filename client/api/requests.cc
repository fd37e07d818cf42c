#include "client/api/requests.h"

#include <algorithm>
#include <cstddef>
#include <cstring>
#include <iterator>
#include <optional>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "client/api/errors.h"
#include "client/api/handle.h"

namespace kv739::client {
namespace {

constexpr bool IsNumber(kv::Option option) {
  return kv::Describe(option).type != kv::OptionRow::Type::kFlag;
}

// kv739_request ends with one 64-bit field for each option that is a number, in
// the order of kv::Option. It has no padding, which programs do not zero.
constexpr size_t kFirstNumber = offsetof(kv739_request, if_version);
static_assert(kFirstNumber == 5 * sizeof(size_t) + 2 * sizeof(int) + 8);
static_assert(sizeof(kv739_request) == kFirstNumber + 8 * kv::kOptionNumbers,
              "kv739_request needs a field for each option with a number");

// By the kinds of kv739_operation, from KV739_GET on.
struct OperationKind {
  int action;
  unsigned options = 0;
  int stale = 0;
};
constexpr OperationKind kOperationKinds[] = {
    {KV739_ACTION_GET},
    {KV739_ACTION_GET, 0, 1},
    {KV739_ACTION_PUT},
    {KV739_ACTION_DELETE},
    {KV739_ACTION_APPEND},
    {KV739_ACTION_PUT, KV739_OPTION_IF_VERSION},
    {KV739_ACTION_DELETE, KV739_OPTION_IF_VERSION},
    {KV739_ACTION_PUT, KV739_OPTION_BLIND},
    {KV739_ACTION_GET, 0, KV739_READ_SESSION},
};

int FailUnlessValid(const absl::Status& status) {
  return status.ok() ? KV739_OK
                     : Fail(KV739_E_INVALID, std::string(status.message()));
}

int CopyOptions(const kv739_request& from, kv::Options* options) {
  if (from.options >> kv::kOptions.size() != 0) {
    return Fail(KV739_E_INVALID,
                absl::StrCat("an option is set that version ", kv739_version(),
                             " of the library does not support"));
  }
  size_t end = kFirstNumber;  // of the fields that were read
#pragma GCC unroll 16
  for (const kv::Option option : kv::kOptions) {
    uint64_t number = 0;
    if (IsNumber(option)) {
      std::memcpy(&number, reinterpret_cast<const char*>(&from) + end,
                  sizeof number);
      end += sizeof number;
    }
    if ((from.options & kv::MaskOf(option)) != 0) {
      if (IsNumber(option) && end > from.struct_size) {
        return Fail(KV739_E_INVALID, absl::StrCat("struct_size does not cover ",
                                                  kv::Describe(option).name));
      }
      options->Set(option, number);
    } else if (number != 0) {
      return Fail(KV739_E_INVALID,
                  absl::StrCat(kv::Describe(option).name,
                               " is not 0, but its KV739_OPTION_ bit is not "
                               "set in `options`"));
    }
  }
  return KV739_OK;
}

}  // namespace

kv739_request RequestOf(const kv739_operation& operation) {
  kv739_request request = {.struct_size = sizeof request, .key = operation.key};
  if (operation.kind < 1 || operation.kind > std::ssize(kOperationKinds)) {
    return request;
  }
  const OperationKind& kind = kOperationKinds[operation.kind - 1];
  request.action = kind.action;
  request.options = kind.options;
  request.stale = kind.stale;
  // Fields that the kind does not take are ignored.
  if (kv::RowOf(static_cast<kv::Action>(kind.action)).takes_value) {
    request.value = operation.value;
  }
  if (kind.options == KV739_OPTION_IF_VERSION) {
    request.if_version = operation.expected;
  }
  return request;
}

int CopyRequest(const kv739_request* from, kv739_request* to) {
  if (from == nullptr) return Fail(KV739_E_INVALID, "the request is NULL");
  const size_t size = from->struct_size;
  if (const int code = CheckStructSize(from, size, kFirstNumber + 8, sizeof *to,
                                       "kv739_request")) {
    return code;
  }
  *to = {};
  std::memcpy(to, from, std::min(size, sizeof *to));
  return KV739_OK;
}

int MakeRequest(const kv739_request& from, kv::Request* request) {
  const std::optional<kv::Action> action = kv::ActionFromWire(from.action);
  if (action) request->action = *action;
  if (!action || !request->HasKey()) {
    return Fail(KV739_E_INVALID, "unknown action or operation kind");
  }
  if (from.key.data == nullptr) return Fail(KV739_E_INVALID, "the key is NULL");
  if (from.value.data == nullptr && from.value.length > 0) {
    return Fail(KV739_E_INVALID, "the value is NULL");
  }
  if (const int code = FailUnlessValid(
          kv::ValidateSizes(from.key.length, from.value.length))) {
    return code;
  }
  if (const int code = CopyOptions(from, &request->options)) return code;
  request->stale = from.stale != 0;
  if (from.stale == KV739_READ_SESSION) request->at_least = 0;
  request->key.assign(static_cast<const char*>(from.key.data), from.key.length);
  if (from.value.length > 0) {
    request->value.assign(static_cast<const char*>(from.value.data),
                          from.value.length);
  }
  return FailUnlessValid(kv::Validate(*request));
}

int ReadRequest(const kv739_request* from, kv::Request* request) {
  kv739_request copy;
  if (const int code = CopyRequest(from, &copy)) return code;
  return MakeRequest(copy, request);
}

int ReadRequest(kv::Request* from, kv::Request* request) {
  *request = std::move(*from);
  return FailUnlessValid(kv::Validate(*request));
}

}  // namespace kv739::client

// One operation on a key and its result, in the JSON of batches and
// transactions, and its options as text. Errors are INVALID_ARGUMENT.
#ifndef KV739_KV_TEXT_OPERATION_JSON_H_
#define KV739_KV_TEXT_OPERATION_JSON_H_

#include <cstdint>
#include <nlohmann/json.hpp>
#include <optional>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "kv/request/request.h"
#include "kv/request/transaction.h"

namespace kv739 {

// A duration from 1 ms to 10 years, rounded up to whole milliseconds.
absl::StatusOr<kv::Millis> ParseTtl(absl::string_view text);
// Sets Option::kTtl, or Option::kPersist for "off" on a touch.
absl::Status SetTtl(absl::string_view text, kv::Step* step);

// The options in `mask` that have a number. Flags are written in other ways.
std::vector<kv::Option> NumberOptions(kv::OptionMask mask);
absl::Status SetOption(kv::Option option, absl::string_view digits,
                       kv::Options* options);
// Sets each option that is a field of `object`, and "ttl".
absl::Status ReadOptions(const nlohmann::ordered_json& object, kv::Step* step);

// {"op": ..., "key": ..., "value": ..., "ttl": ..., OPTION: ...}. `op` is the
// verb of an action on a key, or "set" for a blind put. The size of the value
// is not checked.
absl::Status ParseOperation(const nlohmann::ordered_json& json, kv::Step* step);

// Whether JSON names its type: of a collection, and of a hash that Redis
// commands would store as one. That hash has its value too, if it was read.
bool HasNamedType(const kv::Item& item);
// What the item has beside its value and version.
void AddAttributes(const kv::Item& item, nlohmann::ordered_json* object,
                   const char* type_field = "type");

// {"code": "ok", ...} or {"code": "no_such_key"}, for a step that ran.
nlohmann::ordered_json OperationResultJson(const kv::Step& step,
                                           const kv::StepResult& result);

}  // namespace kv739

#endif  // KV739_KV_TEXT_OPERATION_JSON_H_

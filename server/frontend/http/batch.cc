#include "server/frontend/http/batch.h"

#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/frontend/http/request.h"

namespace kv739::gateway {
namespace {

absl::Status ParseItem(const Json& json, BatchItem* item) {
  if (absl::Status s = CheckFields(json, {"op", "key", "value", "if_version"});
      !s.ok()) {
    return s;
  }
  const std::string op =
      json.contains("op") && json["op"].is_string() ? json["op"] : "";
  auto key = BytesOf(json, "key");
  if (!key.ok()) return key.status();
  if (absl::Status s = CheckKey(*key); !s.ok()) return s;
  item->key = *std::move(key);
  const bool conditional = json.contains("if_version");
  const bool removes = op == "delete";
  if (op == "get" || removes) {
    item->op = removes ? conditional ? BatchOp::kDeleteIf : BatchOp::kDelete
                       : BatchOp::kGet;
    if (json.contains("value") || (conditional && !removes)) {
      return absl::InvalidArgumentError(absl::StrCat(
          op, " accepts only a key", removes ? " and if_version" : ""));
    }
  } else if (op != "put" && ((op != "append" && op != "set") || conditional)) {
    return absl::InvalidArgumentError(
        conditional ? "if_version is valid only with put and delete"
                    : "op must be get, put, set, delete or append");
  } else {
    auto value = BytesOf(json, "value");
    if (!value.ok()) return value.status();
    item->value = *std::move(value);
    item->op = op == "append" ? BatchOp::kAppend
               : op == "set"  ? BatchOp::kSet
               : conditional  ? BatchOp::kCas
                              : BatchOp::kPut;
  }
  if (!conditional) return absl::OkStatus();
  const auto expected = VersionOf(json, "if_version");
  if (!expected.ok()) return expected.status();
  item->expected = *expected;
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<std::vector<BatchItem>> ParseBatch(absl::string_view body) {
  const auto batch = ParseObject(body, {"operations"});
  if (!batch.ok()) return batch.status();
  const auto operations = batch->find("operations");
  if (operations == batch->end() || !operations->is_array() ||
      operations->empty() || operations->size() > kMaxBatch) {
    return absl::InvalidArgumentError(absl::StrCat(
        "'operations' must be a list of 1 to ", kMaxBatch, " operations"));
  }
  std::vector<BatchItem> items(operations->size());
  for (size_t i = 0; i < items.size(); ++i) {
    const absl::Status status = ParseItem((*operations)[i], &items[i]);
    if (status.ok()) continue;
    return absl::InvalidArgumentError(
        absl::StrCat("operation ", i, ": ", status.message()));
  }
  return items;
}

}  // namespace kv739::gateway

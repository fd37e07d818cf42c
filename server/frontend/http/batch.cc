#include "server/frontend/http/batch.h"

#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/frontend/http/request.h"

namespace kv739::gateway {
namespace {

absl::Status ParseVerb(absl::string_view op, kv::Request* item) {
  if (op == "set") {
    item->options.Set(kv::Option::kBlind);
    op = "put";
  }
  std::string verbs;
  for (const kv::Action action : kv::kActions) {
    item->action = action;
    if (item->HasKey() && op == item->row().verb) return absl::OkStatus();
  }
  for (const kv::Action action : kv::kActions) {
    const kv::Step step{action};
    if (step.HasKey()) absl::StrAppend(&verbs, step.row().verb, ", ");
  }
  return absl::InvalidArgumentError(
      absl::StrCat("op must be ", verbs, "or set"));
}

absl::Status ParseItem(const Json& json, kv::Request* item) {
  static const auto* const fields = [] {
    auto* all = new std::vector(NamesOf(NumberOptions(~kv::OptionMask{0})));
    all->insert(all->begin(), {"op", "key", "value"});
    return all;
  }();
  absl::Status status = CheckFields(json, *fields);
  if (!status.ok()) return status;
  const bool named = json.contains("op") && json["op"].is_string();
  status = ParseVerb(named ? json["op"].get<std::string>() : "", item);
  if (!status.ok()) return status;
  auto key = BytesOf(json, "key");
  if (!key.ok()) return key.status();
  item->key = *std::move(key);
  if (item->row().takes_value) {
    auto value = BytesOf(json, "value");
    if (!value.ok()) return value.status();
    item->value = *std::move(value);
  } else if (json.contains("value")) {
    return absl::InvalidArgumentError(
        absl::StrCat(item->row().name, " does not take a value"));
  }
  // A value that is too long fails only its own operation.
  status = kv::ValidateSizes(item->key.size(), 0);
  status.Update(ReadOptions(json, &item->options));
  status.Update(kv::ValidateFields(*item));
  return status;
}

}  // namespace

absl::StatusOr<std::vector<kv::Request>> ParseBatch(absl::string_view body) {
  const auto batch = ParseObject(body, {"operations"});
  if (!batch.ok()) return batch.status();
  const auto operations = batch->find("operations");
  if (operations == batch->end() || !operations->is_array() ||
      operations->empty() || operations->size() > kMaxBatch) {
    return absl::InvalidArgumentError(absl::StrCat(
        "'operations' must be a list of 1 to ", kMaxBatch, " operations"));
  }
  std::vector<kv::Request> items(operations->size());
  for (size_t i = 0; i < items.size(); ++i) {
    const absl::Status status = ParseItem((*operations)[i], &items[i]);
    if (status.ok()) continue;
    return absl::InvalidArgumentError(
        absl::StrCat("operation ", i, ": ", status.message()));
  }
  return items;
}

}  // namespace kv739::gateway

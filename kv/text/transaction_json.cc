#include "kv/text/transaction_json.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "kv/text/json_fields.h"
#include "kv/text/units.h"
#include "kv/text/value_json.h"

namespace kv739 {
namespace {

absl::Status ParseCondition(const nlohmann::ordered_json& json,
                            kv::Comparison* comparison) {
  using Kind = kv::Comparison::Kind;
  if (json.contains("value")) {
    comparison->kind = Kind::kValue;
    auto value = BytesOf(json, "value");
    if (!value.ok()) return value.status();
    comparison->value = *std::move(value);
    return absl::OkStatus();
  }
  if (const auto exists = json.find("exists"); exists != json.end()) {
    if (!exists->is_boolean()) {
      return absl::InvalidArgumentError("'exists' must be true or false");
    }
    comparison->kind = exists->get<bool>() ? Kind::kPresent : Kind::kAbsent;
    return absl::OkStatus();
  }
  const bool is_version = json.contains("version");
  const char* const name = is_version ? "version" : "expiry";
  comparison->kind = is_version ? Kind::kVersion : Kind::kExpiry;
  if (ParseDigits(ScalarText(json[name]), &comparison->number)) {
    return absl::OkStatus();
  }
  return absl::InvalidArgumentError(absl::StrCat(
      "'", name,
      "' must be the string of digits that a read returned, or \"0\" ",
      is_version ? "for a key that does not exist"
                 : "for a key that does not expire"));
}

absl::Status ParseComparison(const nlohmann::ordered_json& json,
                             kv::Comparison* comparison) {
  absl::Status status =
      CheckFields(json, {"key", "version", "value", "expiry", "exists"});
  if (!status.ok()) return status;
  auto key = BytesOf(json, "key");
  if (!key.ok()) return key.status();
  comparison->key = *std::move(key);
  if (json.size() == 2) return ParseCondition(json, comparison);
  return absl::InvalidArgumentError(
      "a comparison needs exactly one of version, value, expiry and exists");
}

template <typename Part>
absl::Status ParseTransactionList(
    const nlohmann::ordered_json& transaction, const char* name,
    absl::Status (*parse)(const nlohmann::ordered_json&, Part*),
    std::vector<Part>* parts) {
  const auto list = transaction.find(name);
  if (list == transaction.end()) return absl::OkStatus();
  if (!list->is_array()) {
    return absl::InvalidArgumentError(
        absl::StrCat("'", name, "' must be a list"));
  }
  for (const nlohmann::ordered_json& item : *list) {
    const absl::Status status = parse(item, &parts->emplace_back());
    if (status.ok()) continue;
    return absl::InvalidArgumentError(
        absl::StrCat(name, "[", parts->size() - 1, "]: ", status.message()));
  }
  return absl::OkStatus();
}

size_t FieldsInText(absl::string_view json) {
  size_t colons = 0;
  bool in_string = false;
  for (size_t at = 0; at < json.size(); ++at) {
    if (json[at] == '\\') {
      ++at;
    } else if (json[at] == '"') {
      in_string = !in_string;
    } else if (json[at] == ':' && !in_string) {
      ++colons;
    }
  }
  return colons;
}

// ParseObject() has bounded the depth.
size_t FieldsKept(const nlohmann::ordered_json& json) {
  if (!json.is_structured()) return 0;
  size_t fields = json.is_object() ? json.size() : 0;
  for (const nlohmann::ordered_json& part : json) fields += FieldsKept(part);
  return fields;
}

}  // namespace

absl::StatusOr<kv::Transaction> ParseTransaction(absl::string_view text) {
  const auto json = ParseObject(text, {"if", "then", "else"});
  if (!json.ok()) return json.status();
  // The parser keeps the last of two, which could drop a condition.
  if (FieldsKept(*json) != FieldsInText(text)) {
    return absl::InvalidArgumentError(
        "an object has the same field twice; give each field once");
  }
  kv::Transaction transaction;
  absl::Status status = ParseTransactionList(*json, "if", ParseComparison,
                                             &transaction.comparisons);
  for (const kv::Branch branch : kv::kBranches) {
    status.Update(ParseTransactionList(*json, kv::NameOf(branch),
                                       ParseOperation,
                                       &transaction.branches[branch]));
  }
  if (!status.ok()) return status;
  return transaction;
}

nlohmann::ordered_json TransactionResultJson(
    const kv::Transaction& transaction, const kv::TransactionResult& result) {
  const std::vector<kv::Step>& steps =
      transaction.branches[result.succeeded ? kv::kThen : kv::kElse];
  nlohmann::ordered_json results = nlohmann::ordered_json::array();
  for (size_t n = 0; n < std::min(steps.size(), result.results.size()); ++n) {
    results.push_back(OperationResultJson(steps[n], result.results[n]));
  }
  return {{"succeeded", result.succeeded}, {"results", std::move(results)}};
}

nlohmann::ordered_json WatchEventJson(const kv::WatchEvent& event) {
  using Kind = kv::WatchEvent::Kind;
  nlohmann::ordered_json json = {{"type", kv::NameOf(event.kind)}};
  if (event.kind == Kind::kSynced || event.kind == Kind::kReset) return json;
  const bool exists = event.kind == Kind::kPut || event.kind == Kind::kTouched;
  json["key"] = ValueJson(event.key);
  if (exists) json["value"] = ValueJson(event.value);
  json["version"] = absl::StrCat(event.version);
  AddAttributes(event, &json, "value_type");
  if (event.listed) json["listed"] = true;
  return json;
}

}  // namespace kv739

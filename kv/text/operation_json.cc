#include "kv/text/operation_json.h"

#include <string>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "kv/collection/collection.h"
#include "kv/text/json_fields.h"
#include "kv/text/units.h"
#include "kv/text/value_json.h"

namespace kv739 {
namespace {

absl::Status ParseVerb(absl::string_view op, kv::Step* item) {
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

absl::Status SetFlagOption(kv::Option option,
                           const nlohmann::ordered_json& value,
                           kv::Options* options) {
  if (!value.is_boolean()) {
    return absl::InvalidArgumentError(absl::StrCat(
        "'", kv::Describe(option).name, "' must be true or false"));
  }
  if (value.get<bool>()) options->Set(option);
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<kv::Millis> ParseTtl(absl::string_view text) {
  constexpr absl::Duration kUnit = absl::Milliseconds(1);
  const std::optional<absl::Duration> ttl = ParseDuration(text);
  if (ttl && absl::ascii_isdigit(text.front()) && *ttl >= kUnit &&
      *ttl <= kUnit * int64_t{kv::kMaxTtl}) {
    return static_cast<kv::Millis>(
        absl::ToInt64Milliseconds(absl::Ceil(*ttl, kUnit)));
  }
  return absl::InvalidArgumentError(absl::StrCat(
      "the time to live is '", absl::CHexEscape(text.substr(0, 40)),
      "'; it must be between 1 ms and 10 years, with a unit, such as 500ms, "
      "30s, 1.5h or 7d"));
}

absl::Status SetTtl(absl::string_view text, kv::Step* step) {
  if (step->options.Has(kv::Option::kTtl) ||
      step->options.Has(kv::Option::kPersist)) {
    return absl::InvalidArgumentError("the time to live is given twice");
  }
  if ((step->row().options & kv::MaskOf(kv::Option::kTtl)) == 0) {
    return absl::InvalidArgumentError(
        absl::StrCat(step->row().name, " does not take a time to live"));
  }
  if (text == "off") {
    if ((step->row().options & kv::MaskOf(kv::Option::kPersist)) == 0) {
      return absl::InvalidArgumentError(
          "only touch takes the time to live 'off'; a put without a time to "
          "live also removes it");
    }
    step->options.Set(kv::Option::kPersist);
    return absl::OkStatus();
  }
  const absl::StatusOr<kv::Millis> ttl = ParseTtl(text);
  if (ttl.ok()) step->options.Set(kv::Option::kTtl, *ttl);
  return ttl.status();
}

std::vector<kv::Option> NumberOptions(kv::OptionMask mask) {
  std::vector<kv::Option> options;
  for (const kv::Option option : kv::kOptions) {
    if ((mask & kv::MaskOf(option)) != 0 &&
        kv::Describe(option).type != kv::OptionRow::Type::kFlag) {
      options.push_back(option);
    }
  }
  return options;
}

absl::Status SetOption(kv::Option option, absl::string_view digits,
                       kv::Options* options) {
  const kv::OptionRow row = kv::Describe(option);
  const bool is_signed = row.type == kv::OptionRow::Type::kSigned;
  const bool negative = is_signed && absl::ConsumePrefix(&digits, "-");
  const uint64_t largest =
      is_signed ? uint64_t{INT64_MAX} + (negative ? 1 : 0) : UINT64_MAX;
  uint64_t number = 0;
  if (!ParseDigits(digits, &number) || number > largest) {
    return absl::InvalidArgumentError(
        absl::StrCat("'", row.name, "' must be ", row.range));
  }
  options->Set(option, negative ? 0 - number : number);
  return absl::OkStatus();
}

absl::Status ReadOptions(const nlohmann::ordered_json& object, kv::Step* step) {
  absl::Status status;
  for (const kv::Option option : kv::kOptions) {
    const auto found = object.find(kv::Describe(option).name);
    if (found == object.end()) continue;
    status.Update(kv::Describe(option).type == kv::OptionRow::Type::kFlag
                      ? SetFlagOption(option, *found, &step->options)
                      : SetOption(option, ScalarText(*found), &step->options));
  }
  if (const auto ttl = object.find("ttl"); ttl != object.end()) {
    status.Update(SetTtl(ScalarText(*ttl), step));
  }
  return status;
}

absl::Status ParseOperation(const nlohmann::ordered_json& json,
                            kv::Step* step) {
  static const auto* const fields = [] {
    auto* all = new std::vector<absl::string_view>{"op", "key", "value"};
    for (const kv::Option option : NumberOptions(~kv::OptionMask{0})) {
      all->emplace_back(kv::Describe(option).name);
    }
    all->insert(all->end(), {"ttl", "hash", "keep_ttl", "renew_ttl"});
    return all;
  }();
  absl::Status status = CheckFields(json, *fields);
  if (!status.ok()) return status;
  status = ParseVerb(json.contains("op") ? ScalarText(json["op"]) : "", step);
  if (!status.ok()) return status;
  auto key = BytesOf(json, "key");
  if (!key.ok()) return key.status();
  step->key = *std::move(key);
  if (step->row().takes_value) {
    auto value = BytesOf(json, "value");
    if (!value.ok()) return value.status();
    step->value = *std::move(value);
  } else if (json.contains("value")) {
    return absl::InvalidArgumentError(
        absl::StrCat(step->row().name, " does not take a value"));
  }
  status = kv::ValidateSizes(step->key.size(), 0);
  status.Update(ReadOptions(json, step));
  if (status.ok() && step->LacksChoice() && !json.contains("ttl") &&
      !json.contains("ttl_ms")) {
    return absl::InvalidArgumentError(absl::StrCat(
        step->row().name, " needs 'ttl': a duration such as 30s, or off"));
  }
  status.Update(kv::ValidateFields(*step));
  return status;
}

bool HasNamedType(const kv::Item& item) {
  return kv::IsCollection(item.type) ||
         (item.is_hash() &&
          (item.value.empty() || item.value.size() > kv::kPageBytes));
}

void AddAttributes(const kv::Item& item, nlohmann::ordered_json* object,
                   const char* type_field) {
  kv::ForEachAttribute(item, [&](kv::Option option, auto value) {
    (*object)[kv::Describe(option).name] = value;
    if (option == kv::Option::kTtl) {
      (*object)["expiry"] = absl::StrCat(item.expiry);
    }
  });
  if (HasNamedType(item)) (*object)[type_field] = kv::NameOf(item.type);
}

nlohmann::ordered_json OperationResultJson(const kv::Step& step,
                                           const kv::StepResult& result) {
  if (!result.found && (step.IsRead() || step.row().needs_existing_key)) {
    return {{"code", "no_such_key"}};
  }
  nlohmann::ordered_json json = {{"code", "ok"}};
  if (step.IsRead() || step.row().returns_new_value) {
    json["value"] = ValueJson(result.value);
  }
  if (step.IsWrite() && !step.IsSet()) json["existed"] = result.found;
  const std::string digits = absl::StrCat(result.version);
  json["version"] = digits;
  json["version_string"] = digits;
  if (step.IsRead()) AddAttributes(result, &json);
  return json;
}

}  // namespace kv739

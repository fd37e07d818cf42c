#include "client/command/base/option_values.h"

#include "absl/algorithm/container.h"
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "client/command/base/line.h"
#include "client/command/base/protected_word.h"
#include "kv/text/operation_json.h"
#include "kv/text/text.h"

namespace kv739::command {
namespace {

// Follows `--name=`, to which the parser would give the next word, and
// `--name=--value`, whose value is not an option.
constexpr absl::string_view kAttachedValue("\0=", 2);

constexpr char kMayBeEmpty[] = "may be empty";

bool IsLongOption(const CLI::App* command, const std::string& word) {
  if (!absl::StartsWith(word, "--")) return false;
  for (; command != nullptr; command = command->get_parent()) {
    if (command->get_option_no_throw(word) != nullptr) return true;
  }
  return false;
}

bool TakesKeyOrValue(const CLI::Option& option) {
  constexpr absl::string_view kNames[] = {"KEY", "VALUE",    "PREFIX",  "FROM",
                                          "TO",  "--prefix", "--after", "--as"};
  return absl::c_linear_search(kNames, option.get_name());
}

// `escaped` may be null.
void AddValueRules(CLI::App* command, const CLI::Option* escaped) {
  for (CLI::Option* option : command->get_options()) {
    option->transform([command, option, escaped](const std::string& word) {
      // An unquoted empty variable leaves no word.
      if (option->nonpositional() && IsLongOption(command, word)) {
        throw CLI::ValidationError(absl::StrCat("its value is missing; if ",
                                                word, " is the value, write ",
                                                option->get_name(), "=", word));
      }
      std::string value = AsTyped(word);
      // The parser reads 010 as octal.
      while (value.size() > 1 && value[0] == '0' &&
             absl::ascii_isdigit(value[1]) &&
             absl::StrContains(option->get_type_name(), "INT")) {
        value.erase(0, 1);
      }
      if (escaped == nullptr || escaped->empty() || !TakesKeyOrValue(*option)) {
        return value;
      }
      const absl::StatusOr<std::string> bytes = Unescape(value);
      if (bytes.ok()) return *bytes;
      throw CLI::ValidationError(std::string(bytes.status().message()));
    });
  }
  for (CLI::App* below : command->get_subcommands({})) {
    AddValueRules(below, escaped);
  }
}

}  // namespace

void PrepareValues(CLI::App* app, std::vector<std::string>* words) {
  for (std::string& word : *words) {
    if (absl::StartsWith(word, "--") &&
        (word.find('=') == word.size() - 1 || absl::StrContains(word, "=--"))) {
      absl::StrAppend(&word, kAttachedValue);
    }
  }
  AddValueRules(app, app->get_option_no_throw("--escaped"));
}

std::string AsTyped(absl::string_view word) {
  return std::string(absl::StripSuffix(word, kAttachedValue));
}

CLI::Validator MayBeEmpty() { return CLI::Validator().name(kMayBeEmpty); }

std::string EmptyValue(CLI::App* app) {
  for (CLI::Option* option : app->get_options()) {
    for (const std::string& word : option->results()) {
      if (!Unprotected(word).empty()) continue;
      try {
        option->get_validator(kMayBeEmpty);
      } catch (const CLI::OptionNotFound&) {
        return option->get_name() + ": must not be empty";
      }
    }
  }
  const std::vector<CLI::App*> chosen = app->get_subcommands();
  return chosen.empty() ? "" : EmptyValue(chosen.front());
}

CLI::Validator WholeNumber() {
  return CLI::Validator(
      [](const std::string& word) {
        uint64_t number = 0;
        return absl::SimpleAtoi(word, &number) && word.front() != '-'
                   ? std::string()
                   : "not a whole number: " + Escape(word);
      },
      "UINT");
}

int64_t TtlArgument(const char* name, const std::string& word) {
  const absl::StatusOr<kv::Millis> ttl = ParseTtl(word);
  if (ttl.ok()) return static_cast<int64_t>(*ttl);
  throw CLI::ValidationError(name, std::string(ttl.status().message()));
}

void AddGroupArgument(CLI::App* verb, uint64_t* group) {
  verb->add_option("GROUP", *group, "Group ID")
      ->required()
      ->check(WholeNumber());
}

}  // namespace kv739::command

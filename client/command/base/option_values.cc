#include "client/command/base/option_values.h"

#include "absl/algorithm/container.h"
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "client/command/base/line.h"
#include "client/command/base/protected_word.h"

namespace kv739::command {
namespace {

// Follows `--name=`, to which the parser would give the next word.
constexpr absl::string_view kEmptyValue("\0=", 2);

bool TakesKeyOrValue(const CLI::Option& option) {
  constexpr absl::string_view kNames[] = {"KEY", "VALUE",    "PREFIX",  "FROM",
                                          "TO",  "--prefix", "--after", "--as"};
  return absl::c_linear_search(kNames, option.get_name());
}

// `escaped` may be null.
void AddValueRules(CLI::App* command, const CLI::Option* escaped) {
  for (CLI::Option* option : command->get_options()) {
    option->transform([option, escaped](const std::string& word) {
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
    if (absl::StartsWith(word, "--") && word.find('=') == word.size() - 1) {
      absl::StrAppend(&word, kEmptyValue);
    }
  }
  AddValueRules(app, app->get_option_no_throw("--escaped"));
}

std::string AsTyped(absl::string_view word) {
  return std::string(absl::StripSuffix(word, kEmptyValue));
}

std::string RejectEmpty(const std::string& word) {
  return Unprotected(word).empty() ? "must not be empty" : "";
}

}  // namespace kv739::command

#include "client/command/help.h"

#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "absl/strings/string_view.h"
#include "client/command/base/command.h"
#include "kv/base/help_layout.h"

namespace kv739::command {
namespace {

using kv::HelpRow;
using kv::WrapAfter;

std::string HelpSection(absl::string_view title, absl::string_view rows) {
  return rows.empty() ? "" : absl::StrCat("\n", title, ":\n", rows);
}

// CLI11 describes a value as TYPE:CHECK, and a choice of words as {a,b}.
std::string ValueName(const CLI::Option& option) {
  const std::string type = option.get_type_name();
  constexpr size_t kLongestChoice = 60;
  if (const size_t open = type.find('{');
      open != std::string::npos && type.size() - open <= kLongestChoice) {
    return absl::StrReplaceAll(type.substr(open + 1, type.find('}') - open - 1),
                               {{",", "|"}});
  }
  const std::string name = type.substr(0, type.find(':'));
  return name == "INT" || name == "UINT" || name == "FLOAT" ? "N" : name;
}

// "-o, --output text|raw"
std::string OptionSynopsis(const CLI::Option& option) {
  std::vector<std::string> names;
  for (const auto& name : option.get_snames()) names.push_back("-" + name);
  for (const auto& name : option.get_lnames()) names.push_back("--" + name);
  std::string text = absl::StrJoin(names, ", ");
  if (option.get_items_expected_max() > 0) {
    absl::StrAppend(&text, " ", ValueName(option));
  }
  return text;
}

// "[SERVER...]"
std::string ArgumentSynopsis(const CLI::Option& option) {
  const std::string word = option.get_name(/*positional=*/true);
  const std::string name =
      absl::StrCat(word == "COMMAND" ? "-- " : "", word,
                   option.get_expected_max() > 1 ? "..." : "");
  return option.get_required() ? name : absl::StrCat("[", name, "]");
}

// The program's commands are listed under the titles of their groups.
std::string CommandSections(const CLI::App& app) {
  std::string text;
  std::string title;
  for (const CLI::App* command : app.get_subcommands({})) {
    const std::string own =
        app.get_parent() == nullptr ? command->get_group() : "Commands";
    if (own != std::exchange(title, own))
      absl::StrAppend(&text, "\n", own, ":\n");
    text += HelpRow(command->get_name(), command->get_description());
  }
  return text;
}

std::string HelpNotes(const CLI::App& app) {
  const std::string footer = app.get_footer();
  const CLI::App* parent = app.get_parent();
  // CLI11 copies a footer to subcommands.
  if (footer.empty() || (parent != nullptr && parent->get_footer() == footer)) {
    return "";
  }
  std::string text = "\n";
  for (absl::string_view line : absl::StrSplit(footer, '\n')) {
    text += absl::StartsWith(line, " ") ? absl::StrCat(line, "\n")
                                        : WrapAfter("", line);
  }
  return text;
}

// `path` is like "kv739 server start".
std::string HelpText(const CLI::App* app, const std::string& path,
                     CLI::AppFormatMode /*mode*/) {
  const bool is_top = app->get_parent() == nullptr;
  std::string usage;
  std::string arguments;
  std::string options;
  for (const CLI::Option* option : app->get_options()) {
    if (option == app->get_help_ptr() && !is_top) continue;
    if (option->get_positional()) {
      absl::StrAppend(&usage, " ", ArgumentSynopsis(*option));
      arguments += HelpRow(option->get_name(/*positional=*/true),
                           option->get_description());
    } else {
      options += HelpRow(OptionSynopsis(*option), option->get_description());
    }
  }
  const std::string commands = CommandSections(*app);
  std::string examples;
  for (absl::string_view example :
       dynamic_cast<const Command&>(*app).examples()) {
    absl::StrAppend(&examples, "  ", example, "\n");
  }
  return absl::StrCat(
      WrapAfter("", app->get_description()), "\nUsage: ", path,
      options.empty() ? "" : " [OPTIONS]", commands.empty() ? "" : " COMMAND",
      usage, "\n", commands, HelpSection("Arguments", arguments),
      HelpSection("Options", options), HelpNotes(*app),
      HelpSection("Examples", examples),
      is_top ? "" : "\nRun `kv739 --help` for the global options.\n");
}

}  // namespace

void UseHelpLayout(CLI::App* app) {
  app->formatter_fn(HelpText);
  app->set_help_flag("-h,--help", "Show this help");
}

}  // namespace kv739::command

// `--help` of every command: it fits a terminal, and its examples are valid.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <sstream>
#include <string>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "client/command/arguments.h"
#include "client/command/base/line.h"
#include "tests/unit/client/command/harness.h"

namespace kv739::command {
namespace {

// `command` begins with "kv739".
std::string HelpOf(const std::string& command) {
  std::vector<std::string> words = absl::StrSplit(command, ' ');
  words.erase(words.begin());
  words.push_back("--help");
  return RunCommand(words).out;
}

// The indented lines below a heading.
std::vector<std::string> RowsBelow(const std::string& help,
                                   const std::string& heading) {
  std::vector<std::string> rows;
  bool inside = false;
  for (absl::string_view line : absl::StrSplit(help, '\n')) {
    if (!absl::ConsumePrefix(&line, "  ")) {
      inside = line == heading;
    } else if (inside && !absl::StartsWith(line, " ")) {
      rows.emplace_back(line);
    }
  }
  return rows;
}

// "kv739", "kv739 server", "kv739 server start" and so on.
std::vector<std::string> AllCommands() {
  std::vector<std::string> commands = {"kv739"};
  for (const std::string& verb : Verbs(/*in_shell=*/false)) {
    const std::string command = "kv739 " + verb;
    commands.push_back(command);
    for (const std::string& row : RowsBelow(HelpOf(command), "Commands:")) {
      commands.push_back(
          absl::StrCat(command, " ", row.substr(0, row.find(' '))));
    }
  }
  return commands;
}

// Parses one command of a pipeline, and does not run it.
void ExpectParses(absl::string_view line) {
  line = line.substr(0, line.find_first_of("<>"));
  ASSERT_TRUE(absl::ConsumePrefix(&line, "kv739 "));
  const auto words = SplitLine(line);
  ASSERT_TRUE(words.ok()) << words.status();
  std::istringstream in;
  std::ostringstream out;
  const Io io{in,    out,   out,
              false, false, [](const char*) -> const char* { return nullptr; }};
  Parsed parsed;
  int exit = kOk;
  EXPECT_TRUE(Parse(*words, Options(), /*in_shell=*/false, io, &parsed, &exit))
      << out.str();
  EXPECT_TRUE(parsed.verb != nullptr);
}

TEST(Help, EveryCommandHasExamplesThatParse) {
  const std::vector<std::string> commands = AllCommands();
  EXPECT_THAT(commands, ::testing::Contains("kv739 server start"));
  for (const std::string& command : commands) {
    const auto examples = RowsBelow(HelpOf(command), "Examples:");
    EXPECT_FALSE(examples.empty()) << command << " has no example";
    for (const std::string& example : examples) {
      SCOPED_TRACE(example);
      EXPECT_THAT(example, ::testing::HasSubstr(std::string(
                               absl::StripPrefix(command, "kv739"))));
      for (absl::string_view part : absl::StrSplit(example, " | ")) {
        ExpectParses(part);
      }
    }
  }
}

TEST(Help, FitsEightyColumnsAndHidesTheParsersTypes) {
  for (const std::string& command : AllCommands()) {
    const std::string help = HelpOf(command);
    for (absl::string_view line : absl::StrSplit(help, '\n')) {
      EXPECT_LE(line.size(), 80u) << command << ": " << line;
      EXPECT_FALSE(absl::StrContains(line, "TEXT")) << command << ": " << line;
    }
  }
}

}  // namespace
}  // namespace kv739::command

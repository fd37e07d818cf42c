// The command lines of backup, restore and export --from.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <optional>
#include <sstream>
#include <string>
#include <utility>
#include <vector>

#include "client/command/backup/backup.h"
#include "client/command/base/line.h"
#include "tests/unit/client/command/harness.h"

namespace kv739::command {
namespace {

struct BackupLine {
  std::optional<BackupArguments> arguments;  // none: it was rejected
  int exit = 0;
  std::string err;
};

BackupLine ParseBackupLine(const std::string& line,
                           const std::string& input = "") {
  BackupLine parsed;
  std::istringstream in(input);
  std::ostringstream out;
  Io io{in,    out,   out,
        false, false, [](const char*) -> const char* { return nullptr; }};
  io.backup = [&parsed](Context&, const BackupArguments& arguments) {
    parsed.arguments = arguments;
    return 0;
  };
  parsed.exit = Run(SplitLine(line).value(), io);
  parsed.err = out.str();
  return parsed;
}

BackupArguments BackupArgumentsOf(const std::string& line) {
  const BackupLine parsed = ParseBackupLine(line);
  EXPECT_TRUE(parsed.arguments) << line << ": " << parsed.err;
  return parsed.arguments.value_or(BackupArguments());
}

TEST(BackupArguments, DatesNameOneInstantInAnyZone) {
  constexpr uint64_t kUnixMs = 1'773'480'600'000;
  for (const std::string date :
       {"2026-03-14T09:30:00Z", "2026-03-14t09:30:00z", "2026-03-14 09:30:00Z",
        "2026-03-14T10:30:00+01:00", "2026-03-14 04:00:00.000 -0530",
        "2026-03-14 09:30:00 UTC", "2026-03-14T09:30+00:00",
        "2026-03-14 09:30 GMT", "2026-03-14T09:30:00,000000001+00:00"}) {
    EXPECT_EQ(BackupArgumentsOf("restore b --at '" + date + "'").at_unix_ms,
              kUnixMs)
        << date;
  }
  EXPECT_EQ(BackupArgumentsOf("export --from b --at 2026-03-14T09:30:00.1239Z")
                .at_unix_ms,
            kUnixMs + 123);
}

TEST(BackupArguments, ReadsSizesTimesNumbersAndSlots) {
  const BackupArguments follow = BackupArgumentsOf(
      "backup follow b --rate 1.5M --base-every 1d12h --keep 7d");
  EXPECT_EQ(follow.bytes_per_second, 3u << 19);
  EXPECT_EQ(follow.base_every_ms, 36u * 3'600'000);
  EXPECT_EQ(follow.keep_ms, 7u * 86'400'000);
  EXPECT_EQ(BackupArgumentsOf("backup create b --rate 2kib").bytes_per_second,
            2048u);
  const BackupArguments restore =
      BackupArgumentsOf("restore b --cut 0010 --slots 7,1-2 --ttl as-then");
  EXPECT_EQ(restore.cut, 10u);
  EXPECT_THAT(restore.slots, ::testing::ElementsAre(1, 2, 7));
  EXPECT_TRUE(restore.ttl_as_then);
  EXPECT_TRUE(BackupArgumentsOf("restore b --slots lost").lost_slots);
  EXPECT_EQ(BackupArgumentsOf("restore b --prefix a/ --as ''").as, "");
  EXPECT_EQ(BackupArgumentsOf("restore --abandon").verb,
            BackupArguments::Verb::kAbandon);
  EXPECT_EQ(BackupArgumentsOf("export --prefix a/ --from b").output.prefix,
            "a/");
}

TEST(BackupArguments, RejectsWhatCouldMeanSomethingElse) {
  const std::vector<std::pair<std::string, std::string>> cases = {
      {"restore b --at 2026-03-14T09:30:00", "such as 2026-03-14T09:30:00Z"},
      {"restore b --at '2026-03-14 09:30 UTC+1'", "time zone"},
      {"restore b --at 2026-03-14", "time zone"},
      {"restore b --at 2026-02-30T09:30:00Z", "not a date"},
      {"restore b --at infinite-future", "not a date"},
      {"restore b --at ''", "not a date"},
      {"restore b --cut ''", "--cut"},
      {"restore b --cut=-1", "not a positive number"},
      {"restore b --cut 1 --at 2026-03-14T09:30:00Z", "excludes"},
      {"restore b --cut 1 --loose", "excludes"},
      {"restore b --as old/", "requires --prefix"},
      {"restore b --slots 4096", "no such slot"},
      {"restore b --slots ''", "invalid slots"},
      {"restore b --prefix '' --replace", "would replace all keys"},
      {"restore b --prefix a/ --as '' --replace", "would replace all keys"},
      {"restore --abandon --dry-run", "excludes"},
      {"restore", "URL is required"},
      {"backup create ''", "must not be empty"},
      {"backup create b --key-file ''", "must not be empty"},
      {"backup create b --rate 50", "such as 500K"},
      {"backup create b --rate nan", "such as 500K"},
      {"backup follow b --keep 7", "with the unit"},
      {"backup follow b --point-every 1h", "from 1s to 5m"},
      {"backup prune b", "--keep is required"},
      {"backup", "needs a subcommand"},
      {"export --cut 1", "requires --from"},
      {"export --from ''", "must not be empty"},
      {"export --from b --loose", "excludes"},
      {"export --from b --stale --server a:1", "excludes"},
  };
  for (const auto& [line, error] : cases) {
    const BackupLine parsed = ParseBackupLine(line);
    EXPECT_FALSE(parsed.arguments) << line;
    EXPECT_EQ(parsed.exit, kUsage) << line;
    EXPECT_THAT(parsed.err, ::testing::HasSubstr(error)) << line;
  }
}

TEST(BackupArguments, TheShellSaysHowToRunThem) {
  for (const char* line : {"backup list b", "restore b", "export --from b"}) {
    const BackupLine parsed = ParseBackupLine("shell", line);
    EXPECT_FALSE(parsed.arguments) << line;
    EXPECT_EQ(parsed.exit, kUsage) << line;
    EXPECT_THAT(parsed.err, ::testing::HasSubstr("not available in the shell"));
  }
}

}  // namespace
}  // namespace kv739::command

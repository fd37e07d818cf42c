// The command line: what is accepted, what is refused and how, exit codes.
#include "client/command/arguments.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <sstream>

#include "client/command/base/line.h"
#include "kv739/version.h"
#include "tests/unit/client/command/harness.h"

namespace kv739::command {
namespace {

using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::Not;
using ::testing::StartsWith;

// The cluster file is the last thing a verb of data looks at before it asks
// servers; "no cluster file" says that the words before it were accepted.
constexpr char kAccepted[] = "no cluster file";

void ExpectUsage(std::vector<std::string> words, const std::string& why) {
  SCOPED_TRACE(why);
  const Ran ran = RunCommand(std::move(words));
  EXPECT_EQ(ran.exit, kUsage);
  EXPECT_THAT(ran.out, IsEmpty());
  EXPECT_THAT(ran.err, HasSubstr(why));
}

TEST(Arguments, VersionAndHelp) {
  const Ran version = RunCommand({"--version"});
  EXPECT_EQ(version.exit, kOk);
  EXPECT_EQ(version.out, std::string("kv739 ") + kFullVersion + "\n");
  EXPECT_EQ(version.out, std::string("kv739 ") + kv739_version() + "\n");
  for (const auto& words :
       {std::vector<std::string>{"--help"}, {"help"}, {"-h"}}) {
    const Ran help = RunCommand(words);
    EXPECT_EQ(help.exit, kOk);
    EXPECT_THAT(help.out, HasSubstr("0  Success"));
    EXPECT_THAT(help.out, HasSubstr("5  The write or change may"));
    for (const std::string& verb : Verbs(false)) {
      EXPECT_THAT(help.out, HasSubstr("\n  " + verb + " "));
    }
  }
  for (const auto& words : {std::vector<std::string>{"help", "cas"},
                            {"-c", "help", "help", "cas"},
                            {"--json", "--timeout", "5", "help", "cas"}}) {
    EXPECT_THAT(RunCommand(words).out, HasSubstr("EXPECTED_VERSION"));
  }
  EXPECT_THAT(RunCommand({"-c", "help", "get", "help"}).err,
              Not(HasSubstr("EXPECTED")));
}

TEST(Arguments, Refused) {
  ExpectUsage({}, "no command given");
  ExpectUsage({"statsu"}, "unknown command: statsu; did you mean status?");
  ExpectUsage({"frobnicate"}, "unknown command: frobnicate\n");
  ExpectUsage({"server", "di"},
              "unknown command: server di; did you mean die?");
  ExpectUsage({"leader"}, "leader needs a subcommand: move");
  ExpectUsage({"get"}, "KEY is required");
  ExpectUsage({"put", "k", "a", "b"}, "unexpected argument: b");
  ExpectUsage({"put", "k"}, "VALUE is required");
  ExpectUsage({"--nope", "get", "k"}, "unknown option --nope");
  ExpectUsage({"get", "k", "--nope"}, "unknown option --nope");
  ExpectUsage({"put", "k", "-x"}, "put -- before a key or value");
  ExpectUsage({"cas", "k", "-1", "v"}, "not a whole number: -1");
  ExpectUsage({"cas", "k", "one", "v"}, "not a whole number: one");
  ExpectUsage({"leader", "move", "x"}, "not a whole number: x");
  ExpectUsage({"--timeout", "0", "get", "k"}, "--timeout");
  ExpectUsage({"--color", "pink", "get", "k"}, "--color");
  ExpectUsage({"get", "-o", "xml", "k"}, "--output");
  ExpectUsage({"ping", "--mode", "often"}, "--mode");
  ExpectUsage({"ping", "--delay", "soon"}, "--delay soon is not a duration");
  ExpectUsage({"ping", "--requests", "-3"}, "--requests");
}

TEST(Arguments, KeysAndValuesAreTakenAsTheyAre) {
  const std::vector<std::vector<std::string>> accepted = {
      {"get", "status"},
      {"get", "get"},
      {"put", "k", "[1,2]"},
      {"put", "k", "{}"},
      {"put", "k", ""},
      {"put", "k", "%%"},
      {"put", "--", "-k", "-x"},
      {"put", "k", "-5"},
      {"get", "k", "--json"},
      {"--json", "get", "k"},
      {"get", "--timeout", "5", "k"},
      {"del", "a=b"},
      {"get", "k", "-o", "raw"},
  };
  for (const auto& words : accepted) {
    const Ran ran = RunCommand(words);
    EXPECT_EQ(ran.exit, kUsage);
    EXPECT_THAT(ran.err, HasSubstr(kAccepted)) << words.back();
  }
}

TEST(Arguments, AnEmptyValueSelectsNothingElse) {
  ExpectUsage({"-c", "", "del", "--all", "--yes"}, "must not be empty");
  ExpectUsage({"--config=", "del", "--all"}, "--config: must not be empty");
  ExpectUsage({"--namespace=", "get", "k"}, "the name of a namespace");
  ExpectUsage({"del", "--prefix=", "--yes"}, "use --all");
  ExpectUsage({"del", "--all", "--yes="}, "--yes");
  ExpectUsage({"import", "-", "--skip-bad=", "--dry-run"}, "must not be empty");
  ExpectUsage({"cert", "show", "a.crt", "--dir="}, "must not be empty");
  ExpectUsage({"leader", "prefer", ""}, "must not be empty");
  ExpectUsage({"bench", "--target-file="}, "must not be empty");
  ExpectUsage({"get", "k", "--nope="}, "unknown option --nope=;");
  ExpectUsage({"get", "--prefix="}, kAccepted);
  ExpectUsage({"del", "--prefix", "--yes"}, "write --prefix=--yes");
  ExpectUsage({"get", "--prefix", "--json"}, "its value is missing");
  ExpectUsage({"get", "--prefix=--json"}, kAccepted);
  ExpectUsage({"get", "--prefix", "--no-option"}, kAccepted);
  ExpectUsage({"--token=", "get", "k"}, kAccepted);
  EXPECT_THAT(
      RunCommand({"--token=", "get", "k"}, "", {{"KV739_TOKEN", "admin"}}).err,
      HasSubstr("--token is empty, but $KV739_TOKEN is set"));
}

TEST(Arguments, OnlyHarmlessValuesMayBeEmpty) {
  const auto error = [](absl::string_view line) {
    std::istringstream in;
    std::ostringstream out;
    const Io io{in,    out,
                out,   false,
                false, [](const char*) -> const char* { return nullptr; }};
    Parsed parsed;
    int exit = kOk;
    Parse(*SplitLine(line), Options(), /*in_shell=*/false, io, &parsed, &exit);
    return out.str();
  };
  for (const char* line :
       {"--ca '' --cert '' --key '' --token '' --session-file '' get k",
        "put k ''", "get '' --prefix", "scan ''", "keys *",
        "range '' '' --prefix '' --after ''", "watch '' --prefix",
        "watch k --prefix", "watch --prefix=", "export --prefix ''",
        "backup create b --prefix ''", "backup follow b --prefix ''",
        "restore b --prefix '' --as ''", "lock k -- echo ''",
        "elect k n -- echo ''", "leader move 0 ''", "ping '' --id ''",
        "bench --workload '' --seed '' --json="}) {
    EXPECT_THAT(error(line), IsEmpty()) << line;
  }
  for (const char* line :
       {"del k ''", "--json= get k", "--session-file '' get k --session",
        "get k --session --session-file=", "export --stale --server ''",
        "token add t --namespace a --namespace ''", "member remove db1 ''",
        "elect -- -k ''", "encryption key-id ''"}) {
    EXPECT_THAT(error(line), HasSubstr("must not be empty")) << line;
  }
  EXPECT_THAT(error("encryption status --key-id="),
              HasSubstr("16 hexadecimal"));
}

TEST(Arguments, NumbersWithLeadingZerosAreDecimal) {
  ExpectUsage({"range", "--limit", "09", "--timeout", "0900"}, kAccepted);
  ExpectUsage({"bench", "--mix", "0101"}, "Value 101 not in range");
}

TEST(Arguments, TimeToLive) {
  for (const char* time : {"0s", "-1s", "30", "soon", "", "inf", "4000d"}) {
    ExpectUsage({"put", "k", "v", "--ttl", time}, "between 1 ms and 10 years");
    ExpectUsage({"ttl", "k", "--", time}, "between 1 ms and 10 years");
  }
  ExpectUsage({"incr", "k", "--ttl", "1h30m"}, kAccepted);
  ExpectUsage({"ttl", "k", "off", "--if-version", "7"}, kAccepted);
  ExpectUsage({"ttl", "k", "--if-version", "7"}, "--if-version requires TIME");
  ExpectUsage({"get", "k", "--ttl", "1s"}, "unknown option --ttl");
}

TEST(Arguments, DeleteByPrefix) {
  ExpectUsage({"del"}, "KEY is required");
  ExpectUsage({"del", "--yes"}, "KEY is required");
  ExpectUsage({"del", "--prefix", "", "--yes"}, "use --all");
  ExpectUsage({"del", "k", "--prefix", "p"}, "excludes");
  ExpectUsage({"del", "k", "--all"}, "excludes");
  ExpectUsage({"del", "k", "--dry-run"}, "excludes");
  ExpectUsage({"del", "--prefix", "p", "--if-version", "7"}, "excludes");
  ExpectUsage({"del", "--", "--all"}, kAccepted);
}

TEST(Arguments, Watch) {
  ExpectUsage({"watch"}, "KEY or --prefix is required");
  ExpectUsage({"watch", "k", "--prefix", "p"}, "either KEY or --prefix");
  ExpectUsage({"watch", "k", "-n", "0"}, "not a positive number: 0");
  ExpectUsage({"watch", "k", "--cursor-file", ""}, "must not be empty");
  ExpectUsage({"watch", "k", "--cursor-file", "/"}, "not a regular file");
  ExpectUsage({"watch", "--prefix", ""}, kAccepted);
  ExpectUsage({"watch", "--prefix", "status"}, kAccepted);
  ExpectUsage({"watch", "p", "--prefix", "--list"}, kAccepted);
}

TEST(Arguments, LockAndElect) {
  ExpectUsage({"lock", "k"}, "COMMAND is required");
  ExpectUsage({"lock", "k", "--"}, "COMMAND is required");
  ExpectUsage({"lock", "k", "ls", "--json"}, "put -- before the command");
  ExpectUsage({"lock", "k", "--wait", "1d", "--", "ls"}, kAccepted);
  ExpectUsage({"lock", "k", "--wait", "5", "--", "ls"}, "such as 30s");
  ExpectUsage({"lock", "k", "--wait", "5s", "--no-wait", "--", "ls"},
              "excludes");
  ExpectUsage({"lock", "--", "ls", "-l"}, "give the KEY before --");
  ExpectUsage({"lock", "k", "--", "ls", "--help"}, kAccepted);
  ExpectUsage({"lock", "--", "-k", "--", "ls"}, kAccepted);
  ExpectUsage({"elect", "k"}, "give a NAME");
  ExpectUsage({"elect", "k", "--", "ls", "-l"}, "give a NAME");
  ExpectUsage({"elect", "k", "me", "--observe"}, "excludes");
  ExpectUsage({"elect", "k", "me"}, kAccepted);
  ExpectUsage({"elect", "k", "--observe", "-n", "1"}, kAccepted);
}

TEST(Arguments, TransactionsAreCheckedBeforeConnecting) {
  const TempDir dir;
  const auto expect = [&dir](const std::string& text, const std::string& why) {
    ExpectUsage({"txn", dir.Write("txn.json", text)}, why);
    EXPECT_THAT(RunCommand({"txn"}, text).err, HasSubstr(why));
  };
  const std::string get = R"({"then": [{"op": "get", "key": "a"}]})";
  std::string utf16 = "\xff\xfe";
  for (const char c : get) utf16 += {c, '\0'};
  expect("\ufeff\r\n" + get + "\r\n", kAccepted);
  expect(utf16, kAccepted);
  expect("", "the input is empty");
  expect("\ufeff\r\n", "the input is empty");
  expect(get + std::string(8 << 20, ' '), "larger than 8.0 MiB");
  expect(get.substr(0, 20), "the JSON is incomplete");
  expect("{\r\n\"then\": [,]}", "line 2: invalid JSON at ',]}'");
  expect(R"({"then": [{"op": "get", "key": ""}]})", "then[0]");
  ExpectUsage({"txn", dir.path() + "/none"}, "/none: No such file");
  ExpectUsage({"txn", dir.path()}, "Is a directory");
  EXPECT_THAT(RunCommand({"shell"}, "txn\n").err, HasSubstr("name a file"));
}

TEST(Arguments, BadClusterFileIsAUsageError) {
  const TempDir dir;
  const std::string bad = dir.Write("bad.conf", "localhost:50051\nlocalhost\n");
  for (const std::string verb : {"status", "ring"}) {
    const Ran ran = RunCommand({"-c", bad, verb});
    EXPECT_EQ(ran.exit, kUsage);
    EXPECT_THAT(ran.err, HasSubstr("bad.conf:2:")) << ran.err;
    EXPECT_EQ(RunCommand({"-c", dir.path() + "/none", verb}).exit, kUsage);
  }
}

TEST(Arguments, ColourByTerminalAndEnvironment) {
  const auto env = [](const char* name, const char* value) {
    return [name, value](const char* asked) {
      return std::string(asked) == name ? value : nullptr;
    };
  };
  EXPECT_TRUE(UseColor("auto", true, env("TERM", "xterm")));
  EXPECT_FALSE(UseColor("auto", false, env("TERM", "xterm")));
  EXPECT_FALSE(UseColor("auto", true, env("NO_COLOR", "1")));
  EXPECT_FALSE(UseColor("auto", true, env("TERM", "dumb")));
  EXPECT_TRUE(UseColor("always", false, env("NO_COLOR", "1")));
  EXPECT_FALSE(UseColor("never", true, env("TERM", "xterm")));
}

TEST(Arguments, ExitCodesOfTheLibrarysErrors) {
  EXPECT_EQ(ExitOf(KV739_E_UNKNOWN), kUnknown);
  EXPECT_EQ(ExitOf(KV739_E_INVALID), kUsage);
  EXPECT_EQ(ExitOf(KV739_E_CONFIG), kUsage);
  EXPECT_EQ(ExitOf(KV739_E_DENIED), kNo);
  EXPECT_EQ(ExitOf(KV739_E_GONE), kGone);
  EXPECT_EQ(ExitOf(KV739_E_TIMEOUT), kUnreachable);
  EXPECT_EQ(ExitOf(KV739_E_UNAVAILABLE), kUnreachable);
  EXPECT_EQ(ExitOf(KV739_E_OVERLOADED), kUnreachable);
}

TEST(Batch, RunsEveryLineAndKeepsTheLastFailure) {
  const Ran ran = RunCommand({"shell"},
                             "# comment\n"
                             "\n"
                             "help put\n"
                             "bogus\n"
                             "put 'open\n"
                             "help\n"
                             "exit\n"
                             "never reached\n");
  EXPECT_EQ(ran.exit, kUsage);
  EXPECT_THAT(ran.out, StartsWith("Store a value"));
  EXPECT_THAT(ran.out, HasSubstr(".timing"));
  EXPECT_THAT(ran.err, HasSubstr("unknown command: bogus"));
  EXPECT_THAT(ran.err, HasSubstr("column 5: this quote is never closed"));
  EXPECT_THAT(ran.err, ::testing::Not(HasSubstr("never reached")));
  EXPECT_EQ(RunCommand({"shell"}, "help get\n").exit, kOk);
}

TEST(Batch, ShellInTheShellIsNoVerb) {
  EXPECT_EQ(RunCommand({"shell"}, "shell\n").exit, kUsage);
  EXPECT_EQ(RunCommand({"shell"}, "-c other get k\n").exit, kUsage);
}

}  // namespace
}  // namespace kv739::command

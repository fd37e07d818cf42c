// get, put, del, append, cas, scan: what goes to stdout, what to stderr, exit
// codes, and that keys and values arrive byte for byte. One batch is one
// client.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <nlohmann/json.hpp>

#include "absl/strings/str_cat.h"
#include "tests/unit/client/command/harness.h"

namespace kv739::command {
namespace {

using nlohmann::json;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

Ran Batch(const std::string& lines) {
  return RunCommand({"-c", "any", "shell"}, lines);
}

TEST(Data, GetPrintsTheValueAlone) {
  const Ran ran = Batch("put k 'a b'\nget k\nget -o raw k\n");
  EXPECT_EQ(ran.exit, kOk);
  EXPECT_EQ(ran.out, "a b\na b");
  EXPECT_THAT(ran.err, HasSubstr("new key"));
}

TEST(Data, MissingKeyIsOne) {
  for (const std::string verb : {"get k", "del k"}) {
    const Ran ran = Batch(verb + "\n");
    EXPECT_EQ(ran.exit, kNo);
    EXPECT_THAT(ran.out, IsEmpty());
    EXPECT_EQ(ran.err, "kv739: no such key: k\n");
  }
  EXPECT_EQ(Batch("get --json k\n").out, "{\"key\":\"k\",\"found\":false}\n");
  EXPECT_EQ(Batch("del --json k\n").exit, kNo);
}

TEST(Data, SeveralKeys) {
  const Ran ran = Batch(
      "put a 1\nput [b,c] 'x y'\nput '-d' \\n\n"
      "get a none [b,c] '-d'\nget [b,c]\ndel a [b,c] none\nscan\n");
  EXPECT_EQ(ran.exit, kNo);
  EXPECT_EQ(ran.out, "a\t1\n[b,c]\tx y\n-d\t\\n\nx y\n-d\t\\n\n");
  EXPECT_THAT(ran.err, HasSubstr("no such key: none"));
  EXPECT_THAT(ran.err, HasSubstr("[b,c]: deleted"));
  EXPECT_EQ(Batch("get a b --json\n").out,
            "{\"key\":\"a\",\"found\":false}\n"
            "{\"key\":\"b\",\"found\":false}\n");
  for (const std::string line : {"get -o raw a b", "del a b --if-version 7"}) {
    EXPECT_THAT(Batch(line).err, HasSubstr("only to one key"));
  }
}

TEST(Data, SeveralKeysStopAtTheFirstError) {
  const Ran ran = Batch("put a 1\nput b 2\ndel a error-4 b\nscan\n");
  EXPECT_EQ(ran.exit, kUnknown);
  EXPECT_EQ(ran.out, "b\t2\n");
  EXPECT_THAT(ran.err, HasSubstr("error-4: the library says why"));
}

TEST(Data, PrefixBeforeOrAfterTheKey) {
  const std::string keys = "put u/1 a\nput u/2 b\nput v c\n";
  for (const std::string line : {"get --prefix u/", "get u/ --prefix"}) {
    EXPECT_EQ(Batch(keys + line).out, "u/1\ta\nu/2\tb\n");
  }
  EXPECT_EQ(Batch(keys + "get --prefix -k u/ --limit 1").out, "u/1\n");
  EXPECT_EQ(Batch(keys + "del u/ --prefix --yes\nscan").out, "v\tc\n");
  EXPECT_THAT(Batch("del '' --prefix --yes").err, HasSubstr("use --all"));
  EXPECT_THAT(Batch("del u/ v --prefix --yes").err, HasSubstr("is missing"));
}

TEST(Data, WordsOfOtherClients) {
  const Ran ran = Batch(
      "SET Key Value\nSETNX Key other\nsetnx Kite 2\nMGET Key Kite\n"
      "DELETE Kite\nKEYS K*\nEXIT\nget Key\n");
  EXPECT_EQ(ran.out, "Key\tValue\nKite\t2\nKey\n");
  for (const std::string line :
       {"SET k v EX 90", "set k v px 90000", "SETEX k 90 v"}) {
    EXPECT_EQ(Batch(line + "\nget k").out, "v\n");
  }
  EXPECT_THAT(Batch("SET k v EX 0").err, HasSubstr("--ttl"));
  EXPECT_THAT(Batch("put k v\nEXPIRE k 90").err, HasSubstr("expires in 1m30s"));
  EXPECT_THAT(Batch("KEYS a*b*").err, HasSubstr("use `scan --keys-only"));
  EXPECT_THAT(Batch("FLUSHALL").err, HasSubstr("use `del --all`"));
  EXPECT_THAT(Batch("HELP MEMBER LIST").out, HasSubstr("their roles"));
  EXPECT_EQ(Batch("version").out, RunCommand({"--version"}).out);
}

TEST(Data, ValuesArriveByteForByte) {
  for (const std::string word :
       {"[1,2]", "{}", "''", "%%", "\"a b\"", "'-5'", "'--'", "'-'", "-",
        "'--json'", "\\xff\\x00", "get", "a=b", "'[a'"}) {
    const Ran ran = Batch("put k " + word + "\nget --json k\n");
    EXPECT_EQ(ran.exit, kOk) << ran.err;
    const Ran again = Batch("put k 'x'\nappend k " + word + "\nget k -o raw\n");
    EXPECT_EQ(again.exit, kOk) << again.err;
    EXPECT_EQ(again.out.substr(0, 1), "x");
    const json value = json::parse(ran.out)["value"];
    if (value.is_string()) {
      EXPECT_EQ("x" + value.get<std::string>(), again.out);
    } else {
      EXPECT_EQ(value["base64"], "/wA=");
      EXPECT_EQ(again.out, std::string("x\xff\x00", 3));
    }
  }
}

TEST(Data, ValuesThatLookLikeSyntaxOnTheCommandLine) {
  for (const std::string value :
       {"[1,2]", "{}", "", "%%", "-5", "--", "--json", "\"q\"", "\xff\x01"}) {
    // Each run has a client of its own: what was stored shows as the answer.
    const Ran ran =
        RunCommand({"-c", "any", "put", "--json", "--", value, "v"});
    if (value.empty()) continue;  // the library judges keys, this one is fake
    EXPECT_EQ(ran.exit, kOk) << ran.err;
    const json key = json::parse(ran.out)["key"];
    if (key.is_string()) {
      EXPECT_EQ(key, value);
    } else {
      EXPECT_EQ(key["base64"], "/wE=");
    }
  }
}

TEST(Data, DashReadsStandardInput) {
  const std::string input("line\nwith \0 and \xff", 16);
  const Ran ran =
      RunCommand({"-c", "any", "--json", "append", "k", "-"}, input);
  EXPECT_EQ(ran.exit, kOk) << ran.err;
  EXPECT_EQ(json::parse(ran.out)["existed"], false);
}

TEST(Data, PutKeepsTheOldValueOutOfLogs) {
  const Ran ran = Batch("put k old\nput k new\nget k\n");
  EXPECT_EQ(ran.out, "new\n");
  EXPECT_THAT(ran.err, HasSubstr("stored, version 116911111111111113, old "
                                 "value of 3 bytes\n"));
  const Ran as_json = Batch("put k \\xff\nput --json k new\n");
  const json answer = json::parse(as_json.out);
  EXPECT_EQ(answer["existed"], true);
  EXPECT_EQ(answer["old_value"]["base64"], "/w==");
  // A string: above 2^53 readers of JSON round numbers.
  EXPECT_EQ(answer["version"], "116911111111111113");
}

TEST(Data, CompareAndSwap) {
  const Ran ran = Batch(
      "cas k 0 a\n"
      "get -v k\n"
      "cas k 116911111111111112 b\n"
      "cas k 116911111111111112 c\n"
      "get k\n");
  EXPECT_EQ(ran.exit, kNo);
  EXPECT_EQ(ran.out, "a\nb\n");
  EXPECT_THAT(ran.err, HasSubstr("version 116911111111111112\n"));
  EXPECT_THAT(ran.err,
              HasSubstr("not stored: the key has version 116911111111111113"));
  EXPECT_THAT(Batch("cas k 1 a\n").err,
              HasSubstr("not stored: no such key: k"));
  EXPECT_EQ(json::parse(Batch("cas --json k 1 a\n").out)["swapped"], false);
}

TEST(Data, DeleteAndAppend) {
  const Ran ran = Batch("append k a\nappend k b\nget k\ndel k\nget k\n");
  EXPECT_EQ(ran.out, "ab\n");
  EXPECT_EQ(ran.exit, kNo);
  EXPECT_THAT(ran.err, HasSubstr("deleted, version"));
}

TEST(Data, LibraryErrorsBecomeExitCodes) {
  const std::map<int, int> codes = {{KV739_E_UNKNOWN, kUnknown},
                                    {KV739_E_INVALID, kUsage},
                                    {KV739_E_UNAVAILABLE, kUnreachable},
                                    {KV739_E_TIMEOUT, kUnreachable},
                                    {KV739_E_DENIED, kNo},
                                    {KV739_E_REFUSED, kNo}};
  for (const auto& [code, exit] : codes) {
    const Ran ran =
        RunCommand({"-c", "any", "put", "error" + std::to_string(code), "v"});
    EXPECT_EQ(ran.exit, exit) << code;
    EXPECT_THAT(ran.out, IsEmpty());
    EXPECT_EQ(ran.err, "kv739: the library says why\n");
  }
  EXPECT_EQ(Batch("get error-5\nput k v\n").exit, kUnreachable);
}

constexpr char kFill[] = "put a1 1\nput a2 'x y'\nput a3 \\x00\\n\nput b 4\n";

TEST(Data, ScanPrintsAllPages) {
  EXPECT_EQ(Batch(std::string(kFill) + "scan\n").out,
            "a1\t1\na2\tx y\na3\t\\x00\\n\nb\t4\n");
  EXPECT_EQ(Batch(std::string(kFill) + "scan a\n").out,
            "a1\t1\na2\tx y\na3\t\\x00\\n\n");
  EXPECT_EQ(Batch(std::string(kFill) + "scan -k a\n").out, "a1\na2\na3\n");
  const Ran none = Batch(std::string(kFill) + "scan none\n");
  EXPECT_EQ(none.exit, kOk);
  EXPECT_EQ(none.out, "");
}

TEST(Data, ScanEndsAtItsLimit) {
  EXPECT_EQ(Batch(std::string(kFill) + "scan -k --limit 1\n").out, "a1\n");
  EXPECT_EQ(Batch(std::string(kFill) + "scan -k --limit 3\n").out,
            "a1\na2\na3\n");
  EXPECT_EQ(Batch(std::string(kFill) + "scan -k --limit 9\n").out,
            "a1\na2\na3\nb\n");
  EXPECT_EQ(Batch("scan --limit x\n").exit, kUsage);
}

TEST(Data, ScanForScripts) {
  EXPECT_EQ(Batch(std::string(kFill) + "scan -0 a1\n").out,
            std::string("a1\0001\0", 5));
  const Ran ambiguous = Batch(std::string(kFill) + "scan -0 a3\n");
  EXPECT_EQ(ambiguous.exit, kUsage);
  EXPECT_EQ(ambiguous.out, "");
  EXPECT_EQ(Batch(std::string(kFill) + "scan -0 -k\n").exit, kOk);
  const Ran lines = Batch(std::string(kFill) + "scan --json --limit 1\n");
  const json entry = json::parse(lines.out);
  EXPECT_EQ(entry["key"], "a1");
  EXPECT_EQ(entry["value"], "1");
  EXPECT_TRUE(entry["version"].is_string());
  const Ran keys = Batch(std::string(kFill) + "scan --json -k b\n");
  EXPECT_FALSE(json::parse(keys.out).contains("value"));
}

TEST(Data, AListingNeedsAViewUnlessItIsLooseOrStale) {
  for (const std::string verb :
       {"scan", "range", "range --count", "get --prefix n"}) {
    const std::string line = "put no-view 1\n" + verb;
    const Ran ran = Batch(line + "\n");
    EXPECT_EQ(ran.exit, kUnreachable) << verb;
    EXPECT_THAT(ran.err, HasSubstr("--loose")) << verb;
    EXPECT_EQ(Batch(line + " --loose\n").exit, kOk) << verb;
    EXPECT_EQ(Batch(line + " --stale\n").exit, kOk) << verb;
  }
  EXPECT_EQ(Batch("put no-view 1\nget no-view\ndel --all --yes\n").exit, kOk);
}

TEST(Data, AScanThatFailsSaysWhy) {
  const Ran ran = Batch("scan error-3\n");
  EXPECT_EQ(ran.exit, kUnreachable);
  EXPECT_EQ(ran.err, "kv739: the library says why\n");
}

TEST(Data, ARangeThatTimesOutNamesAFasterCommand) {
  const std::string prefix = absl::StrCat("--prefix error", KV739_E_TIMEOUT);
  for (const char* verb : {"range --count ", "range --delete --yes "}) {
    const Ran ran = Batch(verb + prefix + "\n");
    EXPECT_EQ(ran.exit, kUnreachable);
    EXPECT_THAT(ran.err, HasSubstr("`kv739 del --prefix PREFIX`")) << verb;
  }
  EXPECT_EQ(Batch("del " + prefix + "\n").err, "kv739: the library says why\n");
}

TEST(Data, DeleteByPrefixNeedsYesWithoutATerminal) {
  const auto run = [](const std::string& line) {
    return Batch(kFill + line + "\nscan -k\n");
  };
  const Ran refused = run("del --prefix a");
  EXPECT_EQ(refused.exit, kUsage);
  EXPECT_THAT(refused.err, HasSubstr("add --yes to delete 3 keys"));
  EXPECT_EQ(refused.out, "a1\na2\na3\nb\n");
  const Ran dry = run("del --prefix a --yes --dry-run");
  EXPECT_THAT(dry.err, HasSubstr("would delete 3 keys"));
  EXPECT_EQ(dry.out, refused.out);
  const Ran done = run("del --prefix a --yes");
  EXPECT_EQ(done.exit, kOk);
  EXPECT_THAT(done.err, HasSubstr("deleted 3 keys with the prefix 'a'\n"));
  EXPECT_EQ(done.out, "b\n");
  EXPECT_EQ(run("del --all -y --json").out,
            "{\"complete\":true,\"deleted\":4,\"unknown\":0}\n");
  EXPECT_EQ(run("del --prefix none -y").exit, kOk);
}

// Each page of two keys is one transaction. When the second fails, the third is
// in flight.
TEST(Data, DeleteByPrefixReportsHowFarItCame) {
  const Ran ran = Batch(
      "put k/a 1\nput k/b 1\nput k/c 1\nput k/unknown 1\n"
      "put k/x 1\nput k/y 1\nput k/z 1\n"
      "del --prefix k/ -y\nscan -k\n");
  EXPECT_EQ(ran.exit, kUnknown);
  EXPECT_THAT(ran.err, HasSubstr("deleted 4 keys with the prefix 'k/', and "
                                 "possibly 2 more; run the command again"));
  EXPECT_THAT(ran.err, HasSubstr("one request failed: the library says"));
  EXPECT_EQ(ran.out, "k/z\n");
}

// Stores two keys, runs `del` on a terminal, and returns the keys that remain.
std::string KeysAfterAnswer(const std::string& option,
                            const std::string& answer) {
  std::istringstream in(answer);
  std::ostringstream out;
  std::ostringstream err;
  const Io io{in,   out,   err,
              true, false, [](const char*) -> const char* { return nullptr; }};
  Context context({.config = "any"}, io);
  for (const auto& words : {std::vector<std::string>{"put", "a", "1"},
                            {"put", "b", "1"},
                            {"del", option},
                            {"scan", "-k"}}) {
    Parsed parsed;
    int exit = kOk;
    if (Parse(words, Options(), false, io, &parsed, &exit))
      parsed.verb(context);
  }
  EXPECT_THAT(err.str(), HasSubstr("Delete "));
  return out.str();
}

TEST(Data, DeleteByPrefixAsksOnATerminal) {
  EXPECT_EQ(KeysAfterAnswer("--prefix=a", "Y\n"), "b\n");
  for (const char* answer : {"", "\n", "n\n", "yellow\n"}) {
    EXPECT_EQ(KeysAfterAnswer("--prefix=a", answer), "a\nb\n");
  }
  EXPECT_EQ(KeysAfterAnswer("--all", "y\n"), "a\nb\n");
  EXPECT_EQ(KeysAfterAnswer("--all", "all\n"), "");
}

}  // namespace
}  // namespace kv739::command

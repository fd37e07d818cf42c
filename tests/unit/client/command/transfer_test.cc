// export and import, against servers in this process that fail on request.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <fstream>
#include <nlohmann/json.hpp>
#include <sstream>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "client/admin/steady_time.h"
#include "tests/support/fake_kv_server.h"
#include "tests/unit/client/command/harness.h"

namespace kv739::command {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;

class TransferVerbTest : public ::testing::Test {
 protected:
  using Reaction = kv739::testing::Reaction;
  using Seen = kv739::testing::Seen;

  std::vector<std::string> Line(std::vector<std::string> words) const {
    words.insert(words.begin(),
                 {"-c", cluster_.config_file(), "--connect-timeout", "60000"});
    return words;
  }
  Ran ImportFile(const std::string& text, std::vector<std::string> words = {}) {
    words.insert(words.begin(), {"import", dir_.Write("in", text)});
    return RunCommand(Line(std::move(words)));
  }
  // From an input that cannot be rewound.
  Ran ImportPipe(std::string text) {
    struct Pipe : std::streambuf {
      using std::streambuf::setg;
    } pipe;
    pipe.setg(text.data(), text.data(), text.data() + text.size());
    std::istream in(&pipe);
    std::ostringstream out;
    std::ostringstream err;
    const Io io{in,    out,
                err,   false,
                false, [](const char*) -> const char* { return nullptr; }};
    const int exit = command::Run(Line({"import", "-"}), io);
    return {exit, out.str(), err.str()};
  }
  void ReactTo(const std::string& key, const Reaction& reaction) {
    cluster_.SetScript([key, reaction](const Seen& seen) {
      return seen.key == key ? reaction : Reaction{};
    });
  }

  kv739::testing::FakeCluster cluster_{3};
  TempDir dir_;
};

constexpr char kBadThirdLine[] = "key,value\na,1\nbad\nb,2\n";

TEST_F(TransferVerbTest, AFileIsCheckedBeforeTheFirstWrite) {
  const Ran ran = ImportFile(kBadThirdLine);
  EXPECT_EQ(ran.exit, kUsage);
  EXPECT_THAT(ran.err, HasSubstr("/in: line 3: expected 2 fields"));
  EXPECT_THAT(ran.err, HasSubstr("0 keys written"));
  EXPECT_EQ(cluster_.operations(), 0u);
}

TEST_F(TransferVerbTest, APipeIsImportedUpToItsFirstBadLine) {
  const Ran ran = ImportPipe(kBadThirdLine);
  EXPECT_EQ(ran.exit, kUsage);
  EXPECT_THAT(ran.err, HasSubstr("standard input: line 3: "));
  EXPECT_THAT(ran.err, HasSubstr("1 key written"));
  EXPECT_EQ(cluster_.value("a"), "1");
  EXPECT_EQ(cluster_.writes("b"), 0);
}

TEST_F(TransferVerbTest, BadLinesAreCollectedOnce) {
  const std::string path = dir_.path() + "/bad";
  const Ran ran = ImportFile(kBadThirdLine, {"--skip-bad", path});
  EXPECT_EQ(ran.exit, kOk);
  EXPECT_THAT(ran.err, HasSubstr("imported 2 keys, 1 bad line skipped"));
  const auto bad = nlohmann::json::parse(std::ifstream(path));
  EXPECT_EQ(bad["line"], 3);
  EXPECT_EQ(bad["text"], "bad");

  EXPECT_THAT(
      ImportFile(kBadThirdLine, {"--skip-bad", dir_.path() + "/in"}).err,
      HasSubstr("would overwrite"));
  EXPECT_EQ(ImportFile(kBadThirdLine, {"--skip-bad", "/dev/full"}).exit,
            kUsage);
  EXPECT_EQ(cluster_.writes("a"), 1);
}

TEST_F(TransferVerbTest, AnInputWithTooFewGoodKeysFails) {
  const Ran bad =
      ImportFile("key,value\nbad\n", {"--skip-bad", dir_.path() + "/bad"});
  EXPECT_EQ(bad.exit, kUsage);
  EXPECT_THAT(bad.err, HasSubstr("1 bad line skipped"));
  EXPECT_EQ(ImportFile("").exit, kUsage);
  EXPECT_EQ(ImportFile("", {"--min-keys", "0"}).exit, kOk);
  EXPECT_EQ(ImportFile("key,value\na,1\n", {"--min-keys", "2"}).exit, kUsage);
  EXPECT_EQ(cluster_.operations(), 0u);
  EXPECT_EQ(ImportFile("key,value\na,1\n", {"--min-keys", "1"}).exit, kOk);
}

TEST_F(TransferVerbTest, ExpiredKeysAreLeftOut) {
  constexpr char kLines[] = R"({"key":"a","value":"1"}
{"key":"b","value":"2","ttl_ms":5000,"expires_unix_ms":1500000000000}
{"key":"c","type":"list","elements":[["x"]],"more":true,"ttl_ms":5000,"expires_unix_ms":1500000000000}
{"key":"c","type":"list","elements":[["y"]],"offset":1})";
  EXPECT_EQ(ImportFile(kLines).err, "imported 1 key, 2 expired or deleted\n");
  EXPECT_EQ(cluster_.writes("b") + cluster_.writes("c"), 0);
  EXPECT_EQ(ImportFile(kLines, {"--ttl", "as-then", "--dry-run"}).err,
            "dry run: 3 keys to import\n");
}

TEST_F(TransferVerbTest, ACollectionThatEndsEarlyStopsTheImport) {
  const Ran ran =
      ImportFile(R"({"key":"c","type":"list","elements":[["x"]],"more":true}
{"key":"a","value":"1"})");
  EXPECT_EQ(ran.exit, kUsage);
  EXPECT_THAT(ran.err, HasSubstr("the collection 'c' ends early"));
  EXPECT_EQ(cluster_.operations(), 0u);
}

TEST_F(TransferVerbTest, NoImportAcceptsAFailedExport) {
  const Ran failed = RunCommand(Line({"export"}));  // these servers lack views
  ASSERT_NE(failed.exit, kOk);
  EXPECT_THAT(failed.err, HasSubstr("--loose"));
  for (const char* start :
       {"", "key,value\na,1\n", "{\"key\":\"a\",\"value\":\"1\"}\n"}) {
    const Ran ran =
        ImportFile(start + failed.out,
                   {"--min-keys", "0", "--skip-bad", dir_.path() + "/bad"});
    EXPECT_EQ(ran.exit, kUsage);
    EXPECT_THAT(ran.err, HasSubstr("the export that wrote this input is inc"));
  }
}

TEST_F(TransferVerbTest, ADryRunNeedsNoCluster) {
  const Ran ran = RunCommand({"import", "-", "--dry-run"}, "key,value\na,1\n");
  EXPECT_EQ(ran.exit, kOk);
  EXPECT_EQ(ran.err, "dry run: 1 key to import\n");
  EXPECT_THAT(RunCommand({"import", dir_.path(), "--dry-run"}).err,
              HasSubstr("read failed: Is a directory"));
}

TEST_F(TransferVerbTest, PrefixAndIfAbsent) {
  cluster_.SetValue("p/old", "kept");
  const Ran ran = ImportFile("key,value\np/old,1\np/new,2\np/new,3\nq,4\n",
                             {"--prefix", "p/", "--if-absent", "--json"});
  EXPECT_EQ(ran.exit, kOk) << ran.err;
  EXPECT_EQ(
      ran.out,
      R"({"complete":true,"dry_run":false,"valid":3,"filtered":1,"bad":0,)"
      R"("written":1,"existing":2,"failed":0,"unknown":0,)"
      R"("expired":0,"repeated":1})"
      "\n");
  EXPECT_EQ(cluster_.value("p/old"), "kept");
  EXPECT_EQ(cluster_.value("p/new"), "2");
  EXPECT_EQ(cluster_.writes("q"), 0);
}

TEST_F(TransferVerbTest, ARetryDoesNotReorderTheLinesOfAKey) {
  cluster_.SetScript([first = true](const Seen& seen) mutable {
    return seen.key == "k" && std::exchange(first, false)
               ? kv739::testing::ErrorReaction(v1::OVERLOADED)
               : Reaction{};
  });
  std::string text = "key,value\nk,first\nk,second\n";
  for (int i = 0; i < 3000; ++i) absl::StrAppend(&text, i % 1000, ",", i, "\n");
  EXPECT_EQ(ImportFile(text).err,
            "imported 1001 keys, 2001 more lines with the same keys\n");
  EXPECT_EQ(cluster_.value("k"), "second");
  for (int i = 0; i < 1000; ++i) {
    ASSERT_EQ(cluster_.value(absl::StrCat(i)), absl::StrCat(i + 2000));
  }
}

TEST_F(TransferVerbTest, AFailedWriteIsNotCounted) {
  ReactTo("k", kv739::testing::ErrorReaction(v1::PERMISSION_DENIED));
  const Ran ran = ImportFile("key,value\na,1\nk,2\nk,3\n");
  EXPECT_EQ(ran.exit, kNo);
  EXPECT_THAT(ran.err, HasSubstr("line 3: the write failed"));
  EXPECT_THAT(ran.err, HasSubstr("stopped: 1 key written, 1 failed\n"));
}

TEST_F(TransferVerbTest, AnUnknownWriteIsNotCountedAndNotOvertaken) {
  // The retry is rejected, so the outcome of the first attempt stays unknown.
  cluster_.SetScript([first = true](const Seen& seen) mutable {
    if (seen.key != "k") return Reaction{};
    return kv739::testing::ErrorReaction(
        std::exchange(first, false) ? v1::UNKNOWN : v1::SESSION_UNKNOWN);
  });
  const Ran ran = ImportFile("key,value\nk,1\nk,2\n");
  EXPECT_EQ(ran.exit, kUnknown);
  EXPECT_THAT(ran.err,
              HasSubstr("0 keys written, 1 with an unknown outcome\n"));
}

TEST_F(TransferVerbTest, OptionsOfOtherInputsAreRejected) {
  EXPECT_THAT(ImportFile("key,value\na,1\n", {"--lease-ttl", "1h"}).err,
              HasSubstr("only to the output of etcdctl"));
  EXPECT_THAT(ImportFile("key,value\na,1\n", {"--redis-ca", "ca.crt"}).err,
              HasSubstr("need a URL"));
  EXPECT_EQ(cluster_.operations(), 0u);
}

TEST_F(TransferVerbTest, TheRateIsALimit) {
  const absl::Time start = SteadyNow();
  EXPECT_EQ(ImportFile("key,value\na,\nb,\nc,\nd,\n", {"--rate", "10"}).exit,
            kOk);
  EXPECT_GE(SteadyNow() - start, absl::Milliseconds(300));
}

TEST_F(TransferVerbTest, AnExportThatFailsReportsNoCount) {
  cluster_.SetValue("k", "\xff");
  EXPECT_THAT(RunCommand(Line({"export", "--loose"})).err,
              HasSubstr("exported 1 key"));
  const Ran full = RunUnwritable(Line({"export", "--loose"}));
  EXPECT_EQ(full.exit, kUnwritten);
  EXPECT_THAT(full.err, HasSubstr("could not be written"));
  const Ran binary = RunCommand(Line({"export", "--loose", "--format", "csv"}));
  EXPECT_EQ(binary.exit, kUsage);
  EXPECT_THAT(binary.err, HasSubstr("the value of key 'k' is not UTF-8"));
  ReactTo("", kv739::testing::ErrorReaction(v1::PERMISSION_DENIED));
  const Ran denied = RunCommand(Line({"export", "--loose"}));
  EXPECT_EQ(denied.exit, kNo);
  EXPECT_THAT(full.err + binary.err + denied.err, Not(HasSubstr("exported")));
}

}  // namespace
}  // namespace kv739::command

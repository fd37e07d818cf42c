// The file formats of export and import.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <nlohmann/json.hpp>
#include <sstream>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "client/command/transfer/encoder.h"
#include "client/command/transfer/record_reader.h"
#include "client/lib739kv.h"

namespace kv739::command::transfer {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using namespace std::string_literals;  // NOLINT: texts with NUL

using KeyValues = std::vector<std::pair<std::string, std::string>>;

struct Contents {
  KeyValues pairs;
  std::vector<std::string> problems;  // of records, then of the file
  std::string notes;
};

Contents ReadAll(const std::string& text, const ReadOptions& options = {}) {
  std::istringstream in(text);
  RecordReader reader(&in, options);
  Contents contents;
  for (Record record; reader.Next(&record);) {
    if (record.bad()) {
      contents.problems.push_back(
          absl::StrCat("line ", record.line, ": ", record.problem));
    } else {
      contents.pairs.emplace_back(record.key, record.value);
    }
  }
  if (!reader.status().ok()) {
    contents.problems.emplace_back(reader.status().message());
  }
  contents.notes = absl::StrJoin(reader.notes(), "\n");
  return contents;
}

void ExpectRead(const std::string& text, const KeyValues& pairs,
                const ReadOptions& options = {}) {
  const Contents contents = ReadAll(text, options);
  EXPECT_THAT(contents.problems, IsEmpty()) << Excerpt(text);
  EXPECT_TRUE(contents.pairs == pairs) << Excerpt(text);
}

void ExpectProblem(const std::string& text, const std::string& problem,
                   const ReadOptions& options = {}) {
  EXPECT_THAT(ReadAll(text, options).problems, ElementsAre(HasSubstr(problem)))
      << Excerpt(text);
}

std::string Encoded(const Encoder& encoder, const KeyValues& pairs) {
  std::string text(encoder.Header());
  for (const auto& [key, value] : pairs) {
    EXPECT_TRUE(encoder.Append(key, {value, 7}, &text).ok()) << Excerpt(key);
  }
  return text;
}

std::string Utf16(const std::u16string& text, bool big_endian) {
  std::string bytes;
  for (const char16_t unit : u"\ufeff" + text) {
    bytes += static_cast<char>(big_endian ? unit >> 8 : unit);
    bytes += static_cast<char>(big_endian ? unit : unit >> 8);
  }
  return bytes;
}

const ReadOptions kNoHeader = {Format::kCsv, {.header = false}};

TEST(ImportInput, ALineThatWasCutOffSinceTheCheckIsNotReturned) {
  const std::string whole = "key,value\na,123456\n";
  EXPECT_EQ(ReadAll(whole, {.bytes = whole.size()}).pairs.size(), 1U);
  for (const std::string& changed : {whole.substr(0, 14), whole + "b,1"}) {
    const Contents contents = ReadAll(changed, {.bytes = whole.size()});
    EXPECT_THAT(contents.pairs, IsEmpty());
    EXPECT_THAT(contents.problems, ElementsAre(HasSubstr("has changed")));
  }
}

TEST(ImportInput, EntriesOfAnHttpScanAreRead) {
  EXPECT_THAT(
      ReadAll(R"({"key":"a","value":"1","version":5,"version_string":"5"})")
          .pairs,
      ElementsAre(::testing::Pair("a", "1")));
}

// A line that begins with a tab is left to nlohmann::json.
TEST(ImportInput, TheFastParserAgreesWithTheLibrary) {
  const std::vector<std::string> lines = {
      R"({"key":"a\"\\","value":"\/\b\f\n\r\té","ttl_ms":10,"version":70})",
      R"({ "key": {"base64": "YQ=="}, "value": "", "version": 18446744073709551615})"};
  const auto read = [](const std::string& line) {
    std::istringstream in(line);
    RecordReader reader(&in, {Format::kJsonLines});
    Record record;
    EXPECT_TRUE(reader.Next(&record)) << line;
    return std::tuple(record.line, record.bad(), record.key, record.value,
                      record.ttl_ms);
  };
  for (const std::string& line : lines) {
    EXPECT_FALSE(std::get<1>(read(line))) << line;
    for (size_t at = 0; at <= line.size(); ++at) {
      for (const char* piece :
           {"",     "\"",           "\\",    "\\u0041", "0", "9",
            "-",    ".5",           "e1",    ",",       ":", " ",
            "\t",   "\f",           "{",     "}",       "[", "\x7f",
            "\xc3", "\xed\xa0\x80", "\ufeff"}) {
        for (const size_t removed : {0, 1}) {
          const std::string changed =
              std::string(line).replace(at, removed, piece);
          ASSERT_EQ(read(" " + changed), read("\t" + changed)) << changed;
        }
      }
    }
  }
}

TEST(Records, WhatIsEncodedIsReadBack) {
  KeyValues pairs = {{"key", "value"},    {" ", ""},        {"\"", "\"\""},
                     {"a,b", "\r\n\n\r"}, {"sep=;", " x "}, {"\ufeff", "\\n"}};
  ExpectRead(Encoded({Format::kCsv}, pairs), pairs);
  for (int byte = 0; byte < 256; ++byte) {
    pairs.emplace_back(std::string(1, static_cast<char>(byte)),
                       "12345678" + std::string(1, static_cast<char>(byte)));
  }
  pairs.emplace_back(std::string(KV739_MAX_KEY, '\1'),
                     std::string(KV739_MAX_VALUE, '\1'));
  for (const Encoder encoder :
       {Encoder{Format::kJsonLines, false}, Encoder{Format::kJsonLines, true},
        Encoder{Format::kCsv, true}}) {
    ExpectRead(Encoded(encoder, pairs), pairs);
  }
}

TEST(Records, TheEncodingIsStable) {
  EXPECT_EQ(Encoded({}, {{"é\n", "\xff"}}),
            R"({"key":"é\n","value":{"base64":"/w=="},"version":"7"})"
            "\n");
  EXPECT_EQ(Encoded({Format::kCsv}, {{"a", "\""}}),
            "key,value,ttl_ms,expires_unix_ms\r\n"
            R"("a","""","","")"
            "\r\n");
  for (const std::string& binary : {"\xff"s, "a\0"s}) {
    std::string text;
    EXPECT_THAT(
        Encoder{Format::kCsv}.Append("k", {binary, 1}, &text).ToString(),
        HasSubstr("--base64"));
    EXPECT_EQ(text, "");
  }
}

TEST(Records, OnlyJsonLinesHoldAHash) {
  const std::string hash = "\1\1f\1v";
  std::string text;
  EXPECT_FALSE((Encoder{Format::kCsv, true})
                   .Append("k", {hash, 1, 0, 0, kv::ValueType::kHash}, &text)
                   .ok());
  ASSERT_TRUE(
      Encoder().Append("k", {hash, 1, 0, 0, kv::ValueType::kHash}, &text).ok());
  std::istringstream in(text);
  Record record;
  ASSERT_TRUE(RecordReader(&in, {}).Next(&record));
  EXPECT_TRUE(record.is_hash() && !record.bad() && record.value == hash);
  ExpectProblem(R"({"hash":true,"key":"k","value":"v"})",
                "not an encoded hash");
  ExpectProblem(R"({"key":"k","value":"v","hash":1})", "true or false");
}

TEST(Records, ATruncatedExportGivesNoWrongValue) {
  const KeyValues pairs = {{"key", "some,\nvalue"}};
  for (const Format format : {Format::kJsonLines, Format::kCsv}) {
    const std::string text = Encoded({format}, pairs);
    for (size_t size = 0; size < text.size(); ++size) {
      const KeyValues read = ReadAll(text.substr(0, size)).pairs;
      EXPECT_TRUE(read.empty() || read == pairs) << text.substr(0, size);
    }
  }
}

TEST(Records, FilesAsPeopleSaveThem) {
  const KeyValues pairs = {{"a", "1"}, {"b", "é😀"}};
  const std::string json_lines =
      "\ufeff\r\n { \"value\": \"1\", \"key\": \"a\", \"version\": 3 "
      "}\r\n\n"
      R"({"key":"b","value":"\u00e9\ud83d\ude00","ttl_ms":null})";
  for (const std::string& text : std::vector<std::string>{
           "key,value\na,1\nb,é😀",
           "\ufeffKey,VALUE\r\na,1\r\n\r\n,\r\n  \r\nb,é😀\r\n\r\n",
           "key;value\ra;1\rb;é😀\r", "value\tversion\tkey\n1\t5\ta\né😀\t6\tb\n",
           "sep=:\nkey:value\na:1\nb:é😀\n",
           "\"key\", \"value\"\n\"a\", \"1\"\n\"b\", \"é😀\"\n",
           "key,value,ttl_ms,\na,1,,\nb,é😀,,\n",
           Utf16(u"key\tvalue\r\na\t1\r\nb\té😀\r\n", false),
           Utf16(u"key,value\na,1\nb,é😀", true), json_lines}) {
    ExpectRead(text, pairs);
    EXPECT_EQ(ReadAll(text).notes, "");
  }
  ExpectRead("a;1\nb;é😀\n", pairs, kNoHeader);
  ExpectRead("key,value\n{a}1, 5\" disk \n", {{"{a}1", " 5\" disk "}});
  for (const char* empty : {"", "\n\n", "key,value\n"}) ExpectRead(empty, {});
}

TEST(Records, WhatIsIgnoredIsNoted) {
  const std::string text = "My keys,,\n\nkey, value, note\na, 1, x\n";
  ExpectRead(text, {{"a", "1"}});
  const std::string notes = ReadAll(text).notes;
  EXPECT_THAT(notes, HasSubstr("line 1: ignoring the title 'My keys,,'"));
  EXPECT_THAT(notes, HasSubstr("line 3: ignoring the column ' note'"));
  EXPECT_THAT(notes, HasSubstr("line 3: ignoring spaces"));
}

TEST(Records, LineEndsAndSurrogatesSpanReads) {
  // The input is read in pieces of 64 KiB.
  for (size_t size = 32740; size < 32770; ++size) {
    std::u16string text = u"key,value\r\na,";
    text.append(size, u'x').append(u"😀\r\nb\r\n");
    const Contents contents = ReadAll(Utf16(text, false));
    EXPECT_TRUE(contents.pairs ==
                KeyValues({{"a", std::string(size, 'x') + "😀"}}));
    EXPECT_THAT(contents.problems, ElementsAre(HasSubstr("line 3: expected")));
  }
}

TEST(Records, BadCsvNamesLineAndCause) {
  const std::string head = "key,value\n\"two\nlines\",1\n";
  for (const auto& [row, problem] : KeyValues{
           {"a\n", "expected 2 fields"},
           {"a,1,5\n", "expected 2 fields"},
           {",1\n", "the key is empty"},
           {std::string(257, 'k') + ",1\n", "the key has 257 bytes"},
           {"a," + std::string(KV739_MAX_VALUE + 1, 'v'), "the value has"},
           {"a,caf\xe9\n", "found bytes that are not valid Unicode"},
           {"a,\0\n"s, "found a NUL"},
           {"a,\"1\nb,2\n", "a quote is never closed"},
           {"a,\"1\"2\nb,\n", "field 2 has text after its closing quote"},
           {"key,value\n", "the row repeats the header"},
           {"\ufeffkey,value\n", "the row begins with a byte order mark"},
           {std::string(5000, ','), "the row has more than 1024 fields"},
           {"a,\"" + std::string(kMaxLineBytes, 'v'), "the row is longer"}}) {
    ExpectProblem(head + row, "line 4: " + problem);
  }
  ExpectProblem("key,value,ttl\na,1,5\n", "line 2: the key has a time to");
  ExpectProblem("key,value,ttl_ms\na,1,5s\n", "line 2: 'ttl_ms' must be");
  ExpectProblem("key,value,expires_unix_ms\na,1,1800000000\n", "milliseconds");
  ExpectProblem("key,value,\na,1,5\n", "line 2: field 3 has no name");
  ExpectProblem("key,value_base64\na,?\n", "line 2: field 2 is not valid");
  ExpectProblem(Utf16(u"key,value\na,"s + char16_t{0xd800}, false),
                "line 2: found bytes");
}

TEST(Records, AnAmbiguousFileIsRejected) {
  ExpectProblem("name,city\nAda,London\n", "--no-header");
  ExpectProblem("a,1\nkey,value\n", "line 1: 'a,1' looks like data");
  ExpectProblem("key,value,value\n", "line 1: the header has more than one");
  ExpectProblem("k\0v\0"s, "line 1: found a NUL");
  ExpectProblem("\x1f\x8b\x08", "compressed");
  ExpectProblem("a;1,5\n", "line 1: cannot tell", kNoHeader);
  ExpectProblem("key,value\n", "line 1: this is a header", kNoHeader);
  ExpectProblem("a, 1\n", "line 1: field 2 has spaces", kNoHeader);
  ExpectProblem("a\tx\\ny\n", "line 1: a backslash", kNoHeader);
  ExpectRead("a;1,5\n", {{"a", "1,5"}}, {Format::kCsv, {';', false}});
}

TEST(Records, ABackslashThatBeginsNoEscapeShowsThatNoneDoes) {
  for (const std::string value : {"C:\\Users\\ann", "D:\\", "\\xyz"}) {
    ExpectRead("key\tvalue\na\t" + value + "\n", {{"a", value}});
    const std::string far(200'000, 'v');
    ExpectRead(
        absl::StrCat("key\tvalue\ra\tC:\\temp\rb\t", far, "\rc\t", value, "\r"),
        {{"a", "C:\\temp"}, {"b", far}, {"c", value}});
  }
  ExpectProblem("key\tvalue\na\tC:\\\\Users\\t\\xff\n", "line 2: a backslash");
}

TEST(Records, TablesOfOtherProgramsAreNotChangedSilently) {
  const std::string escaped = "key\tvalue\na\tC:\\\\tmp\n";
  ExpectProblem(escaped, "line 2: a backslash");
  ExpectRead(escaped, {{"a", "C:\\\\tmp"}}, {Format::kCsv, {'\t'}});
  for (const char* text :
       {"key|value\na|\"dark\"\n", "key\tvalue\na\t\"dark\"\n"}) {
    ExpectProblem(text, "line 2: the quotes around field 2 may be data");
    ExpectRead(text, {{"a", "dark"}}, {Format::kCsv, {.quoted = true}});
  }
  ExpectRead("| key | value |\n|:----|------:|\n| a | 1 |\n| - | - |\n",
             {{"a", "1"}, {"-", "-"}});
}

TEST(Records, ABadJsonLineDoesNotHideTheNext) {
  const std::string good = R"({"key":"a","value":"1"})"
                           "\n";
  for (const auto& [line, problem] : KeyValues{
           {R"({"key":"a"})", "the field 'value' is missing"},
           {R"({"key":"a","value":1})", "'value' must be a string"},
           {R"({"key":"a","value":null})", "'value' must be a string"},
           {R"({"key":"a","value":{}})", "'value' must be a string"},
           {R"({"key":{"base64":"?"},"value":""})",
            "'key' is not valid base64"},
           {R"({"key":"a","key":"b","value":""})", "the field 'key' appears"},
           {R"({"key":"a","value":"","ttl_ms":0})", "'ttl_ms' must be"},
           {R"({"key":"a","value":"","ttl_ms":-1})", "'ttl_ms' must be"},
           {R"({"key":"a","value":"","ttl_ms":1.5})", "'ttl_ms' must be"},
           {R"({"key":"a","value":"","ttl_ms":999999999999})",
            "'ttl_ms' must be"},
           {R"({"key":"a","value":"","ttl_ms":"5s"})", "'ttl_ms' must be"},
           {R"({"key":"a","value":"","ttl":5})", "unknown field 'ttl'"},
           {R"({"key":"a","value":"x)", "the JSON object is incomplete"},
           {R"({"key":"a","value":""},)", "invalid JSON at byte 23"},
           {"{\"key\":\"a\",\"value\":\"\"}\0x"s, "found a NUL"},
           {std::string(100'000, '['), "expected one JSON object"},
           {std::string(kMaxLineBytes + 9, 'x'), "the line is longer"}}) {
    const Contents contents = ReadAll(absl::StrCat(good, line, "\n", good));
    EXPECT_THAT(contents.problems,
                ElementsAre(HasSubstr("line 2: " + problem)));
    EXPECT_EQ(contents.pairs.size(), 2u) << problem;
  }
}

TEST(Records, JsonLinesCarryTheTimeToLive) {
  std::string text;
  ASSERT_TRUE(Encoder().Append("a", {"1", 7, 1500}, &text).ok());
  ASSERT_TRUE(Encoder().Append("b", {"2", 8}, &text).ok());
  EXPECT_EQ(text, R"({"key":"a","value":"1","version":"7","ttl_ms":1500}
{"key":"b","value":"2","version":"8"}
)");
  std::istringstream in(text + R"({"ttl_ms":"9","key":"c","value":"3"})");
  RecordReader reader(&in, {});
  std::vector<uint64_t> ttls;
  for (Record record; reader.Next(&record);) ttls.push_back(record.ttl_ms);
  EXPECT_THAT(ttls, ElementsAre(1500, 0, 9));
}

TEST(Records, EveryFormatCarriesTheDateWholeOrNotAtAll) {
  constexpr uint64_t kNow = 1'800'000'000'000;
  for (const Format format : {Format::kJsonLines, Format::kCsv}) {
    const Encoder encoder{.format = format, .unix_ms = kNow};
    std::string text(encoder.Header());
    ASSERT_TRUE(encoder.Append("a", {"1", 7, 1500}, &text).ok());
    for (size_t size = 0; size <= text.size(); ++size) {
      std::istringstream in(text.substr(0, size));
      Record record;
      const bool good = RecordReader(&in, {}).Next(&record) && !record.bad();
      if (!good && size < text.size()) continue;
      EXPECT_EQ(record.ttl_ms, 1500u) << in.str();
      EXPECT_EQ(record.expires_unix_ms, kNow + 1500) << in.str();
    }
  }
}

constexpr char kEtcdOutput[] =
    R"({"header":{"revision":4},"kvs":[{"key":"ZQ==","version":1},)"
    R"({"key":"YQ==","value":"MQ=="}],"count":2})";

TEST(EtcdRecords, AreRecognizedInAnyLayout) {
  const KeyValues pairs = {{"e", ""}, {"a", "1"}};
  ExpectRead(kEtcdOutput, pairs);
  // Indented, and with the fields in alphabetical order.
  const std::string indented = nlohmann::json::parse(kEtcdOutput).dump(2);
  ExpectRead("\n" + indented + "\r\n", pairs);
  ExpectRead(Utf16({indented.begin(), indented.end()}, false), pairs);
  ExpectRead(R"({"header":{"revision":1}})", {});
  ExpectRead(absl::StrCat(R"({"header":{},"kvs":null})", kEtcdOutput), pairs);
}

TEST(EtcdRecords, EveryTruncationIsAnError) {
  const std::string whole = kEtcdOutput;
  for (size_t size = 1; size < whole.size(); ++size) {
    ExpectProblem(whole.substr(0, size), "truncated", {Format::kEtcd});
  }
  ExpectProblem("", "expected the output of", {Format::kEtcd});
}

TEST(EtcdRecords, OtherJsonIsRejected) {
  ExpectProblem(R"({"key":"a","value":"1"})", "expected the output of",
                {Format::kEtcd});
  ExpectProblem(R"({"kvs":[{"key":"a/b!"}]})", "entry 1 must have a key");
  ExpectProblem(R"({"kvs":[{"key":"YQ==","value":"MQ=="},]})", "invalid JSON");
  ExpectProblem(R"({"header":{},"count":7})", "only 0 of 7 keys");
  ExpectProblem(R"({"kvs":[)" + std::string(100'000, '['), "too large");
}

TEST(EtcdRecords, KeysWithoutAnyValueAreNotReturned) {
  const std::string keys = R"({"kvs":[{"key":"YQ=="},{"key":"Yg=="}]})";
  ExpectProblem(keys, "--keys-only");
  EXPECT_THAT(ReadAll(keys).pairs, IsEmpty());
  ExpectRead(keys, {{"a", ""}, {"b", ""}}, {.etcd = {.allow_empty = true}});
}

TEST(EtcdRecords, AnOutputMayHaveOnlyLocksAndNoHeader) {
  const std::string locks = R"({"count":1,"kvs":[{"key":"bA==","lease":7}]})";
  ExpectProblem(locks + kEtcdOutput, "--lease-ttl");
  EXPECT_EQ(ReadAll(locks + kEtcdOutput).pairs.size(), 2u);
  ExpectProblem(locks, "--keys-only", {.etcd = {.lease_ttl_ms = 1000}});
}

constexpr char kConsulOutput[] =
    R"([{"key":"port","flags":0,"value":"ODA4MA=="},)"
    R"({"key":"dir/","flags":7,"value":""}])";

TEST(ConsulRecords, ValuesAreDecoded) {
  const KeyValues pairs = {{"port", "8080"}, {"dir/", ""}};
  ExpectRead(kConsulOutput, pairs);
  ExpectRead(nlohmann::json::parse(kConsulOutput).dump(1, '\t'), pairs);
  ExpectRead(absl::StrCat("[]\n", kConsulOutput, "\n[]\n"), pairs);
  ExpectRead("[]\n", {});
  EXPECT_EQ(ReadAll(kConsulOutput).notes,
            "ignoring the flags of keys such as 'dir/'");
}

TEST(ConsulRecords, AChangedOrTruncatedExportIsRejected) {
  const std::string whole = kConsulOutput;
  for (size_t size = 1; size < whole.size(); ++size) {
    ExpectProblem(whole.substr(0, size), "truncated", {Format::kConsul});
  }
  ExpectProblem(R"({"key":"a","flags":0,"value":"MQ=="})", "unchanged output");
  ExpectProblem(R"([{"key":"a","flags":0,"value":"?"}])", "entry 1 must have");
  ExpectProblem(whole + R"([{"key":"a","value":"","namespace":"b"}])",
                "several Consul namespaces");
}

TEST(EtcdRecords, AHugeValueDoesNotHideTheNextKey) {
  const Contents contents = ReadAll(absl::StrCat(
      R"({"kvs":[{"key":"YQ==","value":")", std::string(size_t{16} << 20, 'A'),
      R"("},{"key":"Yg==","value":"MQ=="}]})"));
  EXPECT_THAT(contents.problems, ElementsAre(HasSubstr("value has more than")));
  EXPECT_THAT(contents.pairs, ElementsAre(::testing::Pair("b", "1")));
}

}  // namespace
}  // namespace kv739::command::transfer

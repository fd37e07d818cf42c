// Keys, parameters, versions and cursors, as clients write them.
#include "server/frontend/http/request.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

#include "absl/strings/str_cat.h"
#include "kv/text/operation_json.h"

namespace kv739::http_frontend {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

std::string ProblemOf(const absl::Status& status) {
  EXPECT_EQ(status.code(), absl::StatusCode::kInvalidArgument);
  return std::string(status.message());
}

TEST(KeyInPath, TakesAnyBytes) {
  const auto key = [](const std::string& path) {
    return PercentDecode(path, Part::kPath).value_or("no key");
  };
  EXPECT_EQ(key("a"), "a");
  EXPECT_EQ(key("a/b/"), "a/b/");
  EXPECT_EQ(key("a%2Fb%2f"), "a/b/");
  EXPECT_EQ(key("%00%ff"), std::string("\0\xff", 2));
  EXPECT_EQ(key("a+b%2B%25"), "a+b+%");
  EXPECT_EQ(key("../.."), "../..");
  EXPECT_EQ(key(std::string(256, 'k')), std::string(256, 'k'));
}

TEST(KeyInPath, SaysWhatIsWrong) {
  const auto problem = [](const std::string& path) {
    return ProblemOf(PercentDecode(path, Part::kPath).status());
  };
  for (const char* path : {"%", "a%2", "%zz", "%2"}) {
    EXPECT_THAT(problem(path), HasSubstr("%25")) << path;
  }
}

absl::StatusOr<Parameters> ParseTestQuery(absl::string_view query) {
  return Parameters::Parse(
      query, {{.name = "key", .required = true},
              {.name = "old", .type = Parameter::Type::kFlag},
              {.name = "limit", .type = Parameter::Type::kCount, .max = 7},
              {.name = "id", .in = Parameter::In::kPath, .required = true},
              {.name = "Prefer", .in = Parameter::In::kHeader}});
}

TEST(Parameters, AreDecoded) {
  const auto parsed = ParseTestQuery("key=a+b%2Bc%3D=&old&limit=7");
  ASSERT_TRUE(parsed.ok()) << parsed.status();
  EXPECT_EQ(parsed->Text("key"), "a b+c==");
  EXPECT_TRUE(parsed->Flag("old"));
  EXPECT_EQ(parsed->Count("limit"), 7u);

  const auto fewest = ParseTestQuery("key");
  ASSERT_TRUE(fewest.ok()) << fewest.status();
  EXPECT_FALSE(fewest->Flag("old"));
  EXPECT_EQ(fewest->Count("limit"), std::nullopt);
  EXPECT_FALSE(ParseTestQuery("key&old=0").value().Flag("old"));
}

TEST(Parameters, NothingIsLeftOutSilently) {
  for (const auto& [query, problem] :
       {std::pair("key&limits=3",
                  "'limits'; valid parameters: key, old, limit"),
        {"key&id=1", "unknown parameter 'id'"},
        {"key&Prefer=1", "unknown parameter 'Prefer'"},
        {"key=1&key=2", "twice"},
        {"key=%", "%25"},
        {"old", "'key' is missing"},
        {"key&old=yes", "true or false"},
        {"key&limit", "between 1 and 7"},
        {"key&limit=0", "between 1 and 7"},
        {"key&limit=8", "between 1 and 7"}}) {
    EXPECT_THAT(ProblemOf(ParseTestQuery(query).status()), HasSubstr(problem));
  }
}

TEST(Conditions, ReadETags) {
  const auto of = [](const char* name, const std::string& value) {
    http::Request request;
    request.headers = {{name, value}};
    return ConditionsOf(request);
  };
  EXPECT_FALSE(of("accept", "*").given());
  const std::string list = "\"12\", W/\"13\",14";
  EXPECT_THAT(of("if-match", list).match.versions, ElementsAre(12, 14));
  EXPECT_THAT(of("if-none-match", list).none_match.versions,
              ElementsAre(12, 13, 14));
  EXPECT_TRUE(of("if-match", "*").Allow(1));
  EXPECT_FALSE(of("if-match", "*").Allow(0)) << "there is no such key";
  EXPECT_TRUE(of("if-match", ETag(~uint64_t{0})).Allow(~uint64_t{0}));
  for (const char* foreign : {"\"abc\", \"-1\"", ""}) {
    EXPECT_THAT(of("if-match", foreign).match.versions, IsEmpty());
    EXPECT_FALSE(of("if-match", foreign).Allow(1));
  }
}

TEST(Cursor, ComesBackAsItWas) {
  const kv::ScanRequest cursor{4095, std::string("\0/\xff", 3)};
  kv::ScanRequest parsed;
  ASSERT_TRUE(ParseCursor("", &parsed).ok());
  EXPECT_EQ(parsed.slot, 0u);
  ASSERT_TRUE(ParseCursor(CursorWord(cursor), &parsed).ok());
  EXPECT_EQ(parsed.slot, cursor.slot);
  EXPECT_EQ(parsed.from, cursor.from);
  for (const std::string& word :
       {std::string("x"), std::string("4096-"), std::string("1"),
        std::string("1-a"), std::string("1-zz"), std::string("-"),
        "1-" + std::string(2 * kv::kMaxLongKeyBytes + 2, 'a')}) {
    EXPECT_FALSE(ParseCursor(word, &parsed).ok()) << word;
  }
}

TEST(Body, IsAnObjectWithKnownFields) {
  const auto body =
      ParseObject(R"({"key":"\u00e9","value":{"base64":"AP8="},"version":"7"})",
                  {"key", "value", "version"});
  ASSERT_TRUE(body.ok()) << body.status();
  EXPECT_EQ(BytesOf(*body, "key").value(), "\xc3\xa9");
  EXPECT_EQ(BytesOf(*body, "value").value(), std::string("\0\xff", 2));
  kv::Step step;
  EXPECT_TRUE(ReadOptions({{"if_version", "7"}}, &step).ok());
  EXPECT_EQ(step.options.Get(kv::Option::kIfVersion), 7u);
  EXPECT_THAT(ProblemOf(BytesOf(*body, "other").status()),
              HasSubstr("'other' is missing"));
  for (const Json& bad : {Json("x"), Json(-1), Json(1.5), Json(nullptr)}) {
    EXPECT_FALSE(ReadOptions({{"if_version", bad}}, &step).ok()) << bad;
  }
  EXPECT_THAT(ProblemOf(ParseObject("{\"ttl\":1}", {"key"}).status()),
              HasSubstr("unknown field 'ttl'"));
  for (const std::string& text :
       {std::string(), std::string("{"), std::string("[]"), std::string("1"),
        std::string("{\"key\":\"\xff\"}"), std::string(100'000, '[')}) {
    EXPECT_FALSE(ParseObject(text, {"key"}).ok()) << text.substr(0, 20);
  }
  EXPECT_THAT(ProblemOf(ParseObject(std::string(17, '['), {"key"}).status()),
              HasSubstr("too deeply"));
  EXPECT_TRUE(
      ParseObject(R"({"key":"\"[[[[[[[[[[[[[[[[[[[[["})", {"key"}).ok());
  std::string wide = "{";
  std::string long_list = "{\"key\":[";
  for (int i = 0; i < 20'000; ++i) {
    absl::StrAppend(&wide, "\"", i, "\":{},");
    long_list += "0,";
  }
  EXPECT_THAT(ProblemOf(ParseObject(wide, {"key"}).status()),
              HasSubstr("more than 16 fields"));
  EXPECT_THAT(ProblemOf(ParseObject(long_list, {"key"}).status()),
              HasSubstr("more than 16384 JSON values"));
  const auto odd =
      ParseObject(R"({"value":{"base64":"?"},"key":5})", {"key", "value"});
  EXPECT_FALSE(BytesOf(*odd, "value").ok());
  EXPECT_FALSE(BytesOf(*odd, "key").ok());
}

}  // namespace
}  // namespace kv739::http_frontend

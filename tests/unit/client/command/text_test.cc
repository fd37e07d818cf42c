// Characters, tables, JSON of values, percentiles.
#include "kv/text/text.h"

#include <gtest/gtest.h>

#include "client/command/base/admin_names.h"
#include "client/command/cluster/ping_stats.h"
#include "client/command/report/table.h"
#include "kv/text/units.h"
#include "kv/text/value_json.h"

namespace kv739::command {
namespace {

const bool kLocale = (InitLocale(), true);

TEST(Units, OnlyTheSuffixWithoutIIsDecimal) {
  EXPECT_EQ(ParseByteSize("10GB"), 10'000'000'000U);
  for (const char* size : {"1536", "1536 B", "1.5K", "1.5 kib", "1.536kb"}) {
    EXPECT_EQ(ParseByteSize(size), 1536U) << size;
  }
  EXPECT_EQ(ParseByteSize("18446744073709551615"), UINT64_MAX);
  for (const char* size : {"", "K", "-1K", "1X", "nan", "17179869184GiB"}) {
    EXPECT_EQ(ParseByteSize(size), std::nullopt) << size;
  }
}

TEST(Units, Durations) {
  EXPECT_EQ(ParseDuration("0"), absl::ZeroDuration());
  EXPECT_EQ(ParseDuration("+.5s"), absl::Milliseconds(500));
  EXPECT_EQ(ParseDuration("1.5d30m"), absl::Minutes(36 * 60 + 30));
  for (const char* time : {"", "5", "-1s", "d", "1d5", "1d-1h", "1h1d"}) {
    EXPECT_EQ(ParseDuration(time), std::nullopt) << time;
  }
}

TEST(Text, Utf8) {
  EXPECT_TRUE(IsUtf8(""));
  EXPECT_TRUE(IsUtf8("plain"));
  EXPECT_TRUE(IsUtf8("zażółć 漢字 \xf0\x9f\x9a\x80"));
  EXPECT_FALSE(IsUtf8("\xff"));
  EXPECT_FALSE(IsUtf8("\xc3"));              // cut
  EXPECT_FALSE(IsUtf8("\xc0\xaf"));          // overlong
  EXPECT_FALSE(IsUtf8("\xe0\x80\x80"));      // overlong
  EXPECT_FALSE(IsUtf8("\xed\xa0\x80"));      // surrogate
  EXPECT_FALSE(IsUtf8("\xf4\x90\x80\x80"));  // above U+10FFFF
  EXPECT_FALSE(IsUtf8("a\x80"));             // continuation alone
  EXPECT_FALSE(IsUtf8("12345678\xff"));
  EXPECT_FALSE(IsUtf8("1234567\xff"));
  EXPECT_TRUE(IsUtf8("1234567ż"));
}

TEST(Text, EscapeShowsWhatATerminalWouldObey) {
  EXPECT_EQ(Escape("a\n\t\\\x1b[31m"), "a\\n\\t\\\\\\x1b[31m");
  EXPECT_EQ(Escape("\xff\xc3"), "\\xff\\xc3");
  EXPECT_EQ(Escape("ż漢"), "ż漢");
  EXPECT_EQ(Escape("ab\rż\x80漢z"), "ab\\rż\\x80漢z");
  EXPECT_EQ(Escape(absl::string_view()), "");
  EXPECT_EQ(Escape("\xc2\x9b"), "\\xc2\\x9b");  // C1 control
  EXPECT_EQ(Escape(absl::string_view("\0", 1)), "\\x00");
}

TEST(Text, Width) {
  EXPECT_EQ(DisplayWidth("abc"), 3);
  EXPECT_EQ(DisplayWidth("żół"), 3);
  EXPECT_EQ(DisplayWidth("漢字"), 4);
  EXPECT_EQ(DisplayWidth("e\xcc\x81"), 1);  // combining accent
  EXPECT_EQ(DisplayWidth("\xff"), 1);
}

TEST(Text, Units) {
  EXPECT_EQ(Count(1, "byte"), "1 byte");
  EXPECT_EQ(Count(0, "byte"), "0 bytes");
  EXPECT_EQ(Bytes(1023), "1023 B");
  EXPECT_EQ(Bytes(1536), "1.5 KiB");
  EXPECT_EQ(Bytes(64.0 * 1024 * 1024), "64.0 MiB");
}

TEST(Table, AlignsByWidthAndTrimsLineEnds) {
  Table table({{"NAME"}, {"N", Table::Align::kRight}, {"NOTE"}});
  table.Add({"漢字", "5", ""});
  table.Add({"żółw", "123", "a\nb"});
  EXPECT_EQ(table.Format(false),
            "NAME    N  NOTE\n"
            "漢字    5\n"
            "żółw  123  a\\nb\n");
}

TEST(Table, ColourOnlyWhenAsked) {
  Table table({{"A"}});
  table.Add({"x"}, Color::kRed);
  EXPECT_EQ(table.Format(false).find('\x1b'), std::string::npos);
  EXPECT_EQ(table.Format(true),
            "\x1b[1mA\x1b[0m\n"
            "\x1b[31mx\x1b[0m\n");
}

TEST(ValueJson, TextOrBase64) {
  EXPECT_EQ(ValueJson("a\"ż").dump(), "\"a\\\"ż\"");
  EXPECT_EQ(ValueJson("").dump(), "\"\"");
  EXPECT_EQ(ValueJson("\xff\x01").dump(), R"({"base64":"/wE="})");
  EXPECT_EQ(ValueJson(absl::string_view("a\0b", 3)).dump(), R"("a\u0000b")");
}

TEST(PingStats, CountsAndPercentiles) {
  PingStats stats;
  EXPECT_EQ(stats.Percentile(99), absl::ZeroDuration());
  EXPECT_EQ(stats.mean(), absl::ZeroDuration());
  for (int i = 100; i >= 1; --i) stats.Answered(absl::Milliseconds(i));
  stats.Lost();
  EXPECT_EQ(stats.sent(), 101u);
  EXPECT_EQ(stats.answered(), 100u);
  EXPECT_EQ(stats.mean(), absl::Milliseconds(50.5));
  EXPECT_EQ(stats.Percentile(50), absl::Milliseconds(50));
  EXPECT_EQ(stats.Percentile(99), absl::Milliseconds(99));
  EXPECT_EQ(stats.Percentile(100), absl::Milliseconds(100));
  EXPECT_EQ(stats.Percentile(0), absl::Milliseconds(1));
  EXPECT_EQ(stats.max(), absl::Milliseconds(100));
}

TEST(PingStats, LongRunsStayNearTheTruth) {
  PingStats stats;
  constexpr int kRun = 300'000;
  for (int i = 0; i < kRun; ++i) stats.Answered(absl::Microseconds(i));
  EXPECT_EQ(stats.answered(), uint64_t{kRun});
  EXPECT_NEAR(absl::ToDoubleMicroseconds(stats.Percentile(50)), kRun / 2,
              kRun / 100);
  EXPECT_EQ(stats.max(), absl::Microseconds(kRun - 1));
}

}  // namespace
}  // namespace kv739::command

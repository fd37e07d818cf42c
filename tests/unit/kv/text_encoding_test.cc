#include "kv/base/text_encoding.h"

#include <gtest/gtest.h>

#include <optional>
#include <string>

namespace kv739 {
namespace {

TEST(TextEncoding, HexNeedsPairsOfDigits) {
  EXPECT_EQ(DecodeHex(""), "");
  EXPECT_EQ(DecodeHex("00fF4a"), std::string("\0\xffJ", 3));
  for (const char* digits : {"4", "4g", "0x4a", " 4a ", "\xff\xff"}) {
    EXPECT_EQ(DecodeHex(digits), std::nullopt) << digits;
  }
  EXPECT_EQ(LeadingHexByte("4ag"), 'J');
  EXPECT_EQ(LeadingHexByte("00"), '\0');
  for (const char* text : {"", "4", "g4a"}) {
    EXPECT_EQ(LeadingHexByte(text), std::nullopt) << text;
  }
}

TEST(TextEncoding, PercentEncodingKeepsEveryByte) {
  EXPECT_EQ(PercentEncode("aZ9-._~/\xfe", HexCase::kLower), "aZ9-._~%2f%fe");
  EXPECT_EQ(PercentEncode("a/b:", HexCase::kUpper, "/"), "a/b%3A");
  std::string bytes;
  for (int byte = 0; byte < 256; ++byte) bytes += static_cast<char>(byte);
  for (const HexCase hex_case : {HexCase::kLower, HexCase::kUpper}) {
    std::string decoded;
    EXPECT_TRUE(AppendPercentDecoded(PercentEncode(bytes, hex_case), &decoded));
    EXPECT_EQ(decoded, bytes);
  }
}

TEST(TextEncoding, APercentSignWithoutDigitsStays) {
  std::string decoded;
  EXPECT_FALSE(AppendPercentDecoded("%%41%4g%4%", &decoded));
  EXPECT_EQ(decoded, "%A%4g%4%");
}

TEST(TextEncoding, Utf8HasOneToFourBytes) {
  std::string text;
  for (const uint32_t code : {0x7f, 0x80, 0x7ff, 0x800, 0xffff, 0x10000}) {
    AppendUtf8(code, &text);
  }
  EXPECT_EQ(text,
            "\x7f\xc2\x80\xdf\xbf\xe0\xa0\x80\xef\xbf\xbf\xf0\x90\x80\x80");
}

}  // namespace
}  // namespace kv739

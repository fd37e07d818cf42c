#include "kv/base/text_encoding.h"

#include <gtest/gtest.h>

#include <optional>
#include <string>

#include "kv/base/text_decoder.h"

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

TEST(TextEncoding, ACharacterMayContinueInTheNextBytes) {
  const std::string bytes = *DecodeHex("fffe6100e9003dd800deac20");
  for (size_t first = 4; first <= bytes.size(); ++first) {
    kv::TextDecoder decoder;
    std::string text;
    decoder.Append(bytes.substr(0, first), /*is_last=*/false, &text);
    decoder.Append(bytes.substr(first), /*is_last=*/true, &text);
    EXPECT_EQ(text, "aé😀€") << first;
  }
}

TEST(TextEncoding, MalformedUtf16BecomesMalformedUtf8) {
  EXPECT_EQ(kv::DecodeText(*DecodeHex("feffdc00007ad800007a")), "\xffz\xffz");
  EXPECT_EQ(kv::DecodeText(*DecodeHex("feff007ad800")), "z\xff");
  EXPECT_EQ(kv::DecodeText(*DecodeHex("feff007a00")), "z\xff");
}

}  // namespace
}  // namespace kv739

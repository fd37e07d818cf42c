#include "kv/cluster/plain_text.h"

#include <algorithm>
#include <cstddef>
#include <cstdint>

#include "absl/strings/match.h"
#include "absl/strings/str_replace.h"
#include "kv/base/text_encoding.h"

namespace kv739::kv {
namespace {

constexpr uint32_t kNoCharacter = 0xfffd;

struct Encoding {
  size_t unit = 1;  // bytes
  bool big_endian = false;
  size_t mark = 0;  // bytes of the byte order mark
};

// Without a mark UTF-16 shows by its zero bytes: text for us is nearly all
// ASCII, and has no zero of its own.
Encoding GuessEncoding(absl::string_view bytes) {
  const absl::string_view begin = bytes.substr(0, 4096);
  const size_t pairs = begin.size() / 2;
  size_t zeros[2] = {0, 0};
  for (size_t i = 0; i < 2 * pairs; ++i) zeros[i % 2] += begin[i] == '\0';
  for (const bool big_endian : {false, true}) {
    if (pairs > 2 && zeros[big_endian ? 1 : 0] == 0 &&
        5 * zeros[big_endian ? 0 : 1] >= 4 * pairs) {
      return {2, big_endian, 0};
    }
  }
  return {};
}

Encoding FindEncoding(absl::string_view bytes) {
  if (absl::StartsWith(bytes, "\xef\xbb\xbf")) return {1, false, 3};
  // Before UTF-16, whose mark it begins with.
  if (absl::StartsWith(bytes, absl::string_view("\xff\xfe\0\0", 4))) {
    return {4, false, 4};
  }
  if (absl::StartsWith(bytes, absl::string_view("\0\0\xfe\xff", 4))) {
    return {4, true, 4};
  }
  if (absl::StartsWith(bytes, "\xff\xfe")) return {2, false, 2};
  if (absl::StartsWith(bytes, "\xfe\xff")) return {2, true, 2};
  return GuessEncoding(bytes);
}

// From units of two or four bytes. What is cut off at the end is no character.
std::string Decode(absl::string_view bytes, const Encoding& encoding) {
  std::string text;
  const auto unit_at = [&](size_t at) {
    uint32_t unit = 0;
    for (size_t i = 0; i < encoding.unit; ++i) {
      const size_t from = encoding.big_endian ? i : encoding.unit - 1 - i;
      unit = unit << 8 | static_cast<uint8_t>(bytes[at + from]);
    }
    return unit;
  };
  size_t at = 0;
  for (; at + encoding.unit <= bytes.size(); at += encoding.unit) {
    uint32_t character = unit_at(at);
    // The first half of a character beyond U+FFFF.
    if (encoding.unit == 2 && character >= 0xd800 && character < 0xdc00 &&
        at + 4 <= bytes.size()) {
      const uint32_t low = unit_at(at + 2);
      if (low >= 0xdc00 && low < 0xe000) {
        character = 0x10000 + ((character - 0xd800) << 10) + (low - 0xdc00);
        at += 2;
      }
    }
    const bool is_surrogate = character >= 0xd800 && character < 0xe000;
    if (is_surrogate || character > 0x10ffff) character = kNoCharacter;
    AppendUtf8(character, &text);
  }
  if (at < bytes.size()) AppendUtf8(kNoCharacter, &text);
  return text;
}

// In UTF-8 these bytes never follow ASCII; in the code pages of Windows they
// are a blank and quotes.
void ReplaceWindowsBytes(std::string* text) {
  char before = ' ';
  for (char& c : *text) {
    if (static_cast<uint8_t>(before) < 0x80) {
      if (c == '\xa0') c = ' ';
      if (c == '\x84' || c == '\x93' || c == '\x94') c = '"';
      if (c == '\x82' || c == '\x91' || c == '\x92') c = '\'';
    }
    before = c;
  }
}

}  // namespace

std::string PlainText(absl::string_view bytes) {
  const Encoding encoding = FindEncoding(bytes);
  bytes.remove_prefix(encoding.mark);
  std::string text =
      encoding.unit == 1 ? std::string(bytes) : Decode(bytes, encoding);
  if (std::all_of(text.begin(), text.end(), [](char c) {
        return static_cast<uint8_t>(c) < 0x80 && c != '\r';
      })) {
    return text;
  }
  ReplaceWindowsBytes(&text);
  return absl::StrReplaceAll(
      text,
      {
          {"\r\n", "\n"},
          {"\r", "\n"},
          {"\u0085", "\n"},
          {"\u2028", "\n"},
          {"\u2029", "\n"},
          // Blanks: those that do not break, and those of a certain width.
          {"\u00a0", " "},
          {"\u2000", " "},
          {"\u2001", " "},
          {"\u2002", " "},
          {"\u2003", " "},
          {"\u2004", " "},
          {"\u2005", " "},
          {"\u2006", " "},
          {"\u2007", " "},
          {"\u2008", " "},
          {"\u2009", " "},
          {"\u200a", " "},
          {"\u202f", " "},
          {"\u205f", " "},
          {"\u3000", " "},
          // Not to be seen: soft hyphen, zero width, direction, byte order.
          {"\u00ad", ""},
          {"\u200b", ""},
          {"\u200c", ""},
          {"\u200d", ""},
          {"\u200e", ""},
          {"\u200f", ""},
          {"\u202a", ""},
          {"\u202b", ""},
          {"\u202c", ""},
          {"\u202d", ""},
          {"\u202e", ""},
          {"\u2060", ""},
          {"\u2066", ""},
          {"\u2067", ""},
          {"\u2068", ""},
          {"\u2069", ""},
          {"\ufeff", ""},
          // Quotes as word processors set them.
          {"\u00ab", "\""},
          {"\u00bb", "\""},
          {"\u201c", "\""},
          {"\u201d", "\""},
          {"\u201e", "\""},
          {"\u201f", "\""},
          {"\u2018", "'"},
          {"\u2019", "'"},
          {"\u201a", "'"},
          {"\u201b", "'"},
          {"\u2039", "'"},
          {"\u203a", "'"},
          // Hyphens; a dash may have been two.
          {"\u2010", "-"},
          {"\u2011", "-"},
      });
}

}  // namespace kv739::kv

#include "kv/cluster/plain_text.h"

#include <algorithm>
#include <cstdint>

#include "absl/strings/str_replace.h"
#include "kv/base/text_decoder.h"

namespace kv739::kv {
namespace {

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
  std::string text = DecodeText(bytes);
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

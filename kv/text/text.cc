#include "kv/text/text.h"

#include <langinfo.h>
#include <wchar.h>

#include <algorithm>
#include <array>
#include <boost/locale/utf.hpp>
#include <clocale>
#include <cstdint>
#include <cstring>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/time/time.h"
#include "kv/base/plural.h"

namespace kv739 {
namespace {

constexpr uint32_t kBad = 0xffffffff;

// The character at the front of `text`, which loses it; kBad takes one byte.
uint32_t NextCharacter(absl::string_view* text) {
  namespace utf = boost::locale::utf;
  const char* end = text->begin();
  const uint32_t character = utf::utf_traits<char>::decode(end, text->end());
  const bool good = utf::is_valid_codepoint(character);
  text->remove_prefix(good ? end - text->begin() : 1);
  return good ? character : kBad;
}

bool IsControl(uint32_t character) {
  return character < 0x20 || (character >= 0x7f && character < 0xa0);
}

}  // namespace

void InitLocale() {
  std::setlocale(LC_CTYPE, "");
  if (std::strcmp(nl_langinfo(CODESET), "UTF-8") != 0) {
    std::setlocale(LC_CTYPE, "C.UTF-8");
  }
}

bool IsUtf8(absl::string_view text) {
  // Skips leading ASCII eight bytes at a time.
  for (uint64_t word = 0; text.size() >= sizeof word;) {
    std::memcpy(&word, text.data(), sizeof word);
    if ((word & 0x8080808080808080) != 0) break;
    text.remove_prefix(sizeof word);
  }
  while (!text.empty()) {
    if (NextCharacter(&text) == kBad) return false;
  }
  return true;
}

std::string Escape(absl::string_view text) {
  std::string escaped;
  const char* plain = text.data();  // the first byte that is not copied yet
  while (!text.empty()) {
    const char* at = text.data();
    const uint32_t character = NextCharacter(&text);
    if (character != '\\' && character != kBad && !IsControl(character))
      continue;
    escaped.append(plain, at);
    plain = text.data();
    if (character == '\\') {
      escaped += "\\\\";
    } else if (character == '\n') {
      escaped += "\\n";
    } else if (character == '\r') {
      escaped += "\\r";
    } else if (character == '\t') {
      escaped += "\\t";
    } else {
      constexpr char kHex[] = "0123456789abcdef";
      for (; at != plain; ++at) {
        escaped += {'\\', 'x', kHex[(*at >> 4) & 15], kHex[*at & 15]};
      }
    }
  }
  escaped.append(plain, text.data());
  return escaped;
}

std::string TypePlaceholder(kv::ValueType type) {
  return absl::StrCat("(a ", kv::NameOf(type), ")");
}

int DisplayWidth(absl::string_view text) {
  int width = 0;
  while (!text.empty()) {
    const uint32_t character = NextCharacter(&text);
    const int columns =
        character == kBad ? 1 : wcwidth(static_cast<wchar_t>(character));
    width += std::max(columns, 0);
  }
  return width;
}

std::string Count(size_t n, absl::string_view noun) {
  return kv::Counted(n, noun);
}

std::string Bytes(double n) {
  static constexpr std::array kUnits = {"B", "KiB", "MiB", "GiB", "TiB"};
  size_t unit = 0;
  while (n >= 1024 && unit + 1 < kUnits.size()) {
    n /= 1024;
    ++unit;
  }
  return absl::StrFormat("%.*f %s", unit == 0 ? 0 : 1, n, kUnits[unit]);
}

std::string HexId(uint64_t id) { return absl::StrFormat("%016x", id); }

std::string JoinSome(const std::vector<std::string>& sentences, size_t most) {
  if (sentences.size() <= most) return absl::StrJoin(sentences, "; ");
  return absl::StrCat(
      absl::StrJoin(sentences.begin(), sentences.begin() + most, "; "),
      "; and ", sentences.size() - most, " more");
}

std::string DayOf(int64_t unix_seconds) {
  return unix_seconds == 0
             ? "for ever"
             : absl::FormatTime("%Y-%m-%d", absl::FromUnixSeconds(unix_seconds),
                                absl::UTCTimeZone());
}

}  // namespace kv739

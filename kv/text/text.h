// Small questions about text: is it UTF-8, how wide is it, how does it look
// escaped, which word did they mean. Pure functions.
#ifndef KV739_KV_TEXT_TEXT_H_
#define KV739_KV_TEXT_TEXT_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"
#include "kv/base/types.h"

namespace kv739 {

// Makes wcwidth() know all characters whatever the user's locale. Once, before
// other threads start.
void InitLocale();

// Well-formed UTF-8: no overlong forms, no surrogates, at most U+10FFFF.
bool IsUtf8(absl::string_view text);

// The text as it may be shown in a line: control characters and bytes that are
// not UTF-8 become \xNN, \n, \r, \t; a backslash is doubled.
std::string Escape(absl::string_view text);

// What a line shows in place of a value of this type: "(a list)".
std::string TypePlaceholder(kv::ValueType type);

// Columns on a terminal. Bytes that are not UTF-8 count one each.
int DisplayWidth(absl::string_view text);

// "1 byte", "5 bytes".
std::string Count(size_t n, absl::string_view noun);
// 512 B, 1.5 KiB, 64.0 MiB.
std::string Bytes(double n);

// 16 hexadecimal digits.
std::string HexId(uint64_t id);
// "a; b; and 3 more": the first `most` of the sentences.
std::string JoinSome(const std::vector<std::string>& sentences, size_t most);

// "2027-12-21" in UTC; 0: "for ever".
std::string DayOf(int64_t unix_seconds);

}  // namespace kv739

#endif  // KV739_KV_TEXT_TEXT_H_

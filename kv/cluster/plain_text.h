// Files that people write, as their editors and office programs save them.
#ifndef KV739_KV_PLAIN_TEXT_H_
#define KV739_KV_PLAIN_TEXT_H_

#include <string>

#include "absl/strings/string_view.h"

namespace kv739::kv {

// The text as plain UTF-8, without a byte order mark and with \n at the end of
// each line: from all that DecodeText() takes, with CRLF or CR alone. What only
// looks like a blank, a quote or a hyphen becomes one, and what cannot be seen
// goes, so that a column of the result is that of an editor. What is no
// character stays malformed; nothing is refused.
std::string PlainText(absl::string_view bytes);

}  // namespace kv739::kv

#endif  // KV739_KV_PLAIN_TEXT_H_

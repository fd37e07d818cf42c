// The layout of --help, shared by kv739 and kv739d.

#ifndef KV739_KV_BASE_HELP_LAYOUT_H_
#define KV739_KV_BASE_HELP_LAYOUT_H_

#include <cstddef>
#include <string>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/string_view.h"

namespace kv739::kv {

inline constexpr size_t kHelpWidth = 80;
// cmake/man.sh splits rows at this column.
inline constexpr size_t kDescriptionColumn = 30;

// Continues `line` with `text`. Further lines are indented as far as `line` is
// long.
inline std::string WrapAfter(std::string line, absl::string_view text) {
  const size_t indent = line.size();
  std::string wrapped;
  for (absl::string_view word : absl::StrSplit(text, ' ', absl::SkipEmpty())) {
    if (line.size() > indent && line.size() + 1 + word.size() > kHelpWidth) {
      absl::StrAppend(&wrapped, line, "\n");
      line.assign(indent, ' ');
    }
    absl::StrAppend(&line, line.size() > indent ? " " : "", word);
  }
  return absl::StrCat(wrapped, line, "\n");
}

inline std::string HelpRow(absl::string_view name,
                           absl::string_view description) {
  std::string line = absl::StrCat("  ", name);
  std::string own_line;
  if (line.size() + 2 > kDescriptionColumn) {
    own_line = line + "\n";
    line.clear();
  }
  line.resize(kDescriptionColumn, ' ');
  return own_line + WrapAfter(line, description);
}

}  // namespace kv739::kv

#endif  // KV739_KV_BASE_HELP_LAYOUT_H_

#include "client/command/transfer/record.h"

#include "absl/strings/str_cat.h"
#include "client/admin/report/text.h"

namespace kv739::command::transfer {

std::string Excerpt(absl::string_view bytes) {
  constexpr size_t kShown = 60;
  return absl::StrCat("'", admin::Escape(bytes.substr(0, kShown)),
                      bytes.size() > kShown ? "...'" : "'");
}

}  // namespace kv739::command::transfer

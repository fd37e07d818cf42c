#include "client/command/transfer/record.h"

#include "absl/strings/str_cat.h"
#include "client/lib739kv.h"
#include "kv/text/text.h"

namespace kv739::command::transfer {

std::string Record::Place() const {
  return line > 0 ? absl::StrCat("line ", line) : "key " + Excerpt(key);
}

std::string SizeProblem(size_t key_size, size_t value_size) {
  if (key_size == 0) return "the key is empty";
  if (key_size > KV739_MAX_KEY) {
    return absl::StrCat("the key has ", key_size, " bytes; the limit is ",
                        KV739_MAX_KEY);
  }
  if (value_size > KV739_MAX_VALUE) {
    return absl::StrCat("the value has ", value_size, " bytes; the limit is ",
                        KV739_MAX_VALUE);
  }
  return "";
}

std::string Excerpt(absl::string_view bytes) {
  constexpr size_t kShown = 60;
  return absl::StrCat("'", Escape(bytes.substr(0, kShown)),
                      bytes.size() > kShown ? "...'" : "'");
}

}  // namespace kv739::command::transfer

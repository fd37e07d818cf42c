#include "client/command/transfer/record.h"

#include "absl/strings/str_cat.h"
#include "client/lib739kv.h"
#include "kv/request/redis_key_names.h"
#include "kv/text/text.h"

namespace kv739::command::transfer {

std::string Record::Place() const {
  return line > 0 ? absl::StrCat("line ", line) : "key " + Excerpt(key);
}

std::string SizeProblem(const Record& record, size_t value_size) {
  const size_t key_size = record.key.size();
  const size_t limit = record.long_key
                           ? kv739::redis::MaxStoredBytes(record.key)
                           : KV739_MAX_KEY;
  if (key_size == 0) return "the key is empty";
  if (key_size > limit) {
    return absl::StrCat("the key has ", key_size, " bytes; the limit is ",
                        limit);
  }
  if (!kv::IsOfKinds(record.key, kv::KeyKinds::kLong)) {
    return "the key is reserved for pages";
  }
  for (const kv::Element& element : record.elements) {
    std::string problem = kv::ElementProblem(record.type, element);
    if (!problem.empty()) return problem;
  }
  if (value_size > KV739_MAX_VALUE) {
    return absl::StrCat("the value has ", value_size, " bytes; the limit is ",
                        KV739_MAX_VALUE);
  }
  return "";
}

std::string SetTime(bool is_date, uint64_t ms, Record* record) {
  // In 2001. A smaller number is in seconds, and would count as expired.
  constexpr uint64_t kEarliestUnixMs = 1'000'000'000'000;
  (is_date ? record->expires_unix_ms : record->ttl_ms) = ms;
  if (is_date) {
    return ms >= kEarliestUnixMs
               ? ""
               : "'expires_unix_ms' must be a date in milliseconds since 1970";
  }
  if (ms > 0 && ms <= kv::kMaxTtl) return "";
  return absl::StrCat("'ttl_ms' must be a whole number from 1 to ", kv::kMaxTtl,
                      " (10 years)");
}

std::string Excerpt(absl::string_view bytes) {
  constexpr size_t kShown = 60;
  return absl::StrCat("'", Escape(bytes.substr(0, kShown)),
                      bytes.size() > kShown ? "...'" : "'");
}

}  // namespace kv739::command::transfer

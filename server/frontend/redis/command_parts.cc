#include "server/frontend/redis/command_parts.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "kv/request/transaction.h"
#include "server/redis/protocol/reply.h"

namespace kv739::redis {

std::vector<Arguments> SplitKeys(Arguments arguments) {
  std::vector<Arguments> parts;
  for (size_t n = 1; n < arguments.size(); ++n) {
    if ((n - 1) % kv::kMaxTransactionSteps == 0)
      parts.push_back({arguments[0]});
    parts.back().push_back(std::move(arguments[n]));
  }
  return parts;
}

void PartReplies::Add(absl::string_view reply, bool writes, size_t limit) {
  const size_t line_end = reply.find("\r\n");
  const absl::string_view line = reply.substr(1, line_end - 1);
  if (reply[0] != '-') {
    type_ = reply[0];
    count_ += ParseInteger(line).value_or(0);
    if (elements_.size() <= limit) {
      absl::StrAppend(&elements_, reply.substr(line_end + 2));
    }
    partly_written_ |= writes;
  } else if (error_.empty()) {
    error_ = std::string(line);
  }
}

std::string PartReplies::Take(size_t limit) {
  const PartReplies all = std::exchange(*this, {});
  if (!all.error_.empty()) {
    return EncodeError(
        all.partly_written_
            ? absl::StrCat("UNKNOWN only some of the keys were deleted, the "
                           "others failed with: ",
                           all.error_)
            : all.error_);
  }
  Reply reply(Protocol::kResp2, limit);  // the same in both protocols
  all.type_ == '*' ? reply.Array(all.count_) : reply.Integer(all.count_);
  reply.Encoded(all.elements_);
  return reply.Take();
}

}  // namespace kv739::redis

// MGET, EXISTS and DEL with more keys than a transaction takes run in parts.
#ifndef KV739_SERVER_FRONTEND_REDIS_COMMAND_PARTS_H_
#define KV739_SERVER_FRONTEND_REDIS_COMMAND_PARTS_H_

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"
#include "server/redis/protocol/arguments.h"

namespace kv739::redis {

// Commands of the same name, each with the keys of one transaction.
std::vector<Arguments> SplitKeys(Arguments arguments);

// Adds up the counts, or joins the arrays, with which the parts reply.
class PartReplies {
 public:
  void Add(absl::string_view reply, bool writes, size_t limit);
  std::string Take(size_t limit);
  bool failed() const { return !error_.empty(); }

 private:
  bool partly_written_ = false;
  char type_ = ':';
  int64_t count_ = 0;
  std::string elements_;
  std::string error_;
};

}  // namespace kv739::redis

#endif  // KV739_SERVER_FRONTEND_REDIS_COMMAND_PARTS_H_

// What the commands on several types of collections share. Functions that
// return false or none have replied with an error.
#ifndef KV739_SERVER_REDIS_COMMANDS_COLLECTION_COMMANDS_H_
#define KV739_SERVER_REDIS_COMMANDS_COLLECTION_COMMANDS_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/strings/string_view.h"
#include "kv/collection/members.h"
#include "server/redis/protocol/pattern.h"
#include "server/redis/workspace/key_context.h"

namespace kv739::redis {

using kv::Collection;
using kv::ValueType;

inline constexpr absl::string_view kMustBePositive =
    "ERR value is out of range, must be positive";

// The elements from `start` to `stop`, which count from the end if negative.
Collection::Span SpanOfIndexes(int64_t start, int64_t stop, uint64_t size);
// Of each argument from `first` on, with `extra` bytes.
bool CheckElementSizes(const KeyContext& c, size_t first, size_t extra = 0);
void ReplyWithSize(KeyContext& c, ValueType type);

// Replaces the key of argument 1 by a set or a sorted set, and replies.
using Combined = std::map<std::string, double>;
void StoreCombined(KeyContext& c, ValueType type, const Combined& result);

// An array whose length is known only at its end.
class ArrayReply : public Reply {
 public:
  explicit ArrayReply(const KeyContext& c)
      : Reply(c.reply().protocol(), SIZE_MAX / 2), c_(c) {}
  // After each member. False if the reply is too large.
  bool Added(size_t members = 1) {
    count_ += members;
    return size() <= c_.reply().limit();
  }
  size_t count() const { return count_; }
  void Finish();

 private:
  const KeyContext& c_;
  size_t count_ = 0;
};

// HSCAN, SSCAN and ZSCAN. `visit` passes on about `count` members from the
// cursor on, and returns the next cursor.
using ScanPart = absl::FunctionRef<uint64_t(uint64_t cursor, uint64_t count,
                                            kv::MemberVisitor)>;
bool ReadCursor(const KeyContext& c, uint64_t* cursor);
void ReplyToScan(const KeyContext& c, uint64_t cursor, uint64_t size,
                 bool with_values, ScanPart visit);
void ScanCollection(KeyContext& c, ValueType type);

// HRANDFIELD, SRANDMEMBER and ZRANDMEMBER.
struct Sample {
  std::optional<int64_t> count;  // negative: members may repeat
  bool with_values = false;
};
std::optional<Sample> ReadSample(const KeyContext& c, absl::string_view option);
// In ascending order, unless they may repeat.
std::vector<uint64_t> DrawRanks(KeyContext& c, uint64_t size, int64_t count);
void ReplyWithSample(
    KeyContext& c, const Sample& sample, ValueType type, uint64_t size,
    absl::FunctionRef<void(uint64_t, kv::MemberVisitor)> visit);
void SampleCollection(KeyContext& c, ValueType type, absl::string_view option);

// ---- blocking ----

// Argument `n` is in seconds. Starts the attempt, if the command may block.
bool ReadTimeout(const KeyContext& c, size_t n);
void BeginAttempt(const KeyContext& c, absl::Duration timeout);
// Calls `take` for the keys in the arguments [first, end) until it returns
// true. Otherwise the command awaits them, and has the reply for a timeout; it
// has no reply yet if it cannot block, and then this returns false.
bool TakeOrAwait(KeyContext& c, size_t first, size_t end, ValueType type,
                 absl::FunctionRef<bool(size_t n, Collection&)> take);

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_COMMANDS_COLLECTION_COMMANDS_H_

// What the commands of consumer groups use of the others on streams. Functions
// that return false have replied with an error.
#ifndef KV739_SERVER_REDIS_COMMANDS_STREAM_COMMANDS_H_
#define KV739_SERVER_REDIS_COMMANDS_STREAM_COMMANDS_H_

#include <cstddef>
#include <cstdint>

#include "absl/functional/function_ref.h"
#include "absl/strings/string_view.h"
#include "server/redis/commands/collection_commands.h"

namespace kv739::redis {

using kv::StreamId;

inline constexpr StreamId kLastStreamId = {UINT64_MAX, UINT64_MAX};

bool ReadStreamId(const KeyContext& c, absl::string_view text, StreamId* id,
                  uint64_t if_no_sequence = 0);
// Also "-", "+", and "(ID" for its neighbor inside the interval.
bool ReadIntervalEnd(const KeyContext& c, absl::string_view text, bool is_end,
                     StreamId* id);

void AddStreamEntry(Reply& reply, absl::string_view order,
                    absl::string_view entry);
void AddStreamEntries(Reply& reply, Collection& stream, Collection::Span span,
                      size_t max_bytes);

// The arguments of XREAD and XREADGROUP.
struct StreamRead {
  bool Read(const KeyContext& c, bool of_group);
  size_t end() const { return first + streams; }
  // The entries after this id.
  Collection::Span After(Collection& stream, StreamId id) const;
  // Adds an array of the first entries that fit, and returns their number.
  uint64_t AddEntries(const KeyContext& c, Reply& reply, Collection& stream,
                      Collection::Span span) const;
  // Calls add(n, reply) for each key while there is room. That adds an array
  // and returns true if it has one. If none has, the command awaits them all.
  void Answer(KeyContext& c, absl::FunctionRef<bool(size_t, Reply&)> add);

  uint64_t count = UINT64_MAX;
  Attempt* attempt = nullptr;  // if it may block
  size_t group = 0;  // the argument with its name, before the consumer's
  bool acknowledges = true;
  size_t first = 1;  // the argument with the first key
  size_t streams = 0;
  size_t reply_bytes = 0;  // for the earlier keys
};

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_COMMANDS_STREAM_COMMANDS_H_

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
void AddStreamEntries(Reply& reply, Collection& stream, Collection::Span span);

// The arguments of XREAD and XREADGROUP.
struct StreamRead {
  bool Read(const KeyContext& c, bool of_group);
  size_t end() const { return first + streams; }
  // Adds the entries after `id` that fit into this turn, and returns their ids.
  std::vector<StreamId> AddEntries(const KeyContext& c, ArrayReply& entries,
                                   Collection& stream, StreamId id) const;
  // The keys take turns while there is room. add(n, entries) adds the next
  // entries of one, and returns false if it has nothing to report. If none has
  // anything, the command awaits them all.
  void Answer(KeyContext& c, absl::FunctionRef<bool(size_t, ArrayReply&)> add);

  uint64_t count = UINT64_MAX;
  Attempt* attempt = nullptr;  // if it may block
  size_t group = 0;  // the argument with its name, before the consumer's
  bool acknowledges = true;
  size_t first = 1;  // the argument with the first key
  size_t streams = 0;
  uint64_t turn = 0;       // the most entries that the current one may add
  size_t reply_bytes = 0;  // of the other keys
};

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_COMMANDS_STREAM_COMMANDS_H_

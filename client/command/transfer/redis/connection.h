// Pipelined commands to one Redis server. hiredis encodes and parses them.
#ifndef KV739_CLIENT_COMMAND_TRANSFER_REDIS_CONNECTION_H_
#define KV739_CLIENT_COMMAND_TRANSFER_REDIS_CONNECTION_H_

#include <hiredis/hiredis.h>

#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "absl/types/span.h"
#include "client/command/transfer/redis/channel.h"
#include "client/command/transfer/redis/endpoint.h"

namespace kv739::command::transfer::redis {

struct FreeReply {
  void operator()(redisReply* reply) const { freeReplyObject(reply); }
};
using Reply = std::unique_ptr<redisReply, FreeReply>;

// Both are empty for replies of other types.
absl::string_view TextOf(const redisReply& reply);
absl::Span<redisReply* const> ElementsOf(const redisReply& reply);
// Whether it is an error that begins with `code`.
bool IsError(const redisReply& reply, absl::string_view code);
// The error for a reply that is an error, or does not have the right form.
absl::Status Unexpected(absl::string_view command, const redisReply& reply);

class Connection {
 public:
  using Command = absl::Span<const absl::string_view>;

  // Connects, authenticates and selects the database.
  static absl::StatusOr<std::unique_ptr<Connection>> Open(
      const Endpoint& endpoint);
  explicit Connection(absl::Duration timeout);

  // The next Receive() sends it.
  void Queue(Command command);
  // The reply to the oldest open command, which may be an error reply. After a
  // failure the connection is unusable. Replies have a size limit.
  absl::StatusOr<Reply> Receive();
  absl::StatusOr<Reply> Call(Command command) {
    Queue(command);
    return Receive();
  }

 private:
  absl::Status Authenticate(const Endpoint& endpoint);
  absl::Status Prepare(const Endpoint& endpoint);

  const absl::Duration timeout_;
  Channel channel_;
  std::unique_ptr<redisReader, decltype(&redisReaderFree)> reader_;
  std::string queued_;
};

}  // namespace kv739::command::transfer::redis

#endif  // KV739_CLIENT_COMMAND_TRANSFER_REDIS_CONNECTION_H_

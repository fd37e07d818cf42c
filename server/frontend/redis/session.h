// The commands of one connection, without its socket. They take effect in their
// order, and each gets exactly one reply, in that order. The commands on keys
// that have arrived run together; the next ones wait until those are answered.
//
// Threads: the listener's.
#ifndef KV739_SERVER_FRONTEND_REDIS_SESSION_H_
#define KV739_SERVER_FRONTEND_REDIS_SESSION_H_

#include <cstddef>
#include <deque>
#include <memory>
#include <string>

#include "server/frontend/redis/commands/services.h"
#include "server/frontend/redis/protocol/arguments.h"

namespace kv739::redis {

class Session : public std::enable_shared_from_this<Session> {
 public:
  class Output {
   public:
    virtual ~Output() = default;
    // Only buffers the reply.
    virtual void Add(std::string reply) = 0;
    // While true, no further commands start. Call Advance() when it ends.
    virtual bool IsFull() const = 0;
    // Replies that waited for the cluster were added: send them, and read more.
    // Never called inside a method of the session.
    virtual void OnProgress() = 0;
  };

  // The caller sets the local address and the initial identity of `client`.
  // `services` outlives the session, which must be owned by a shared_ptr.
  Session(Services* services, ClientState client, Output* output);
  ~Session();

  // Queues a command.
  void Add(ParsedCommand command);
  // Starts the queued commands, and adds the replies that need no waiting.
  void Advance();
  // The connection has ended. Queued commands are dropped, and the output is
  // not used again.
  void Detach();

  const ClientState& client() const;
  // Every command has been answered.
  bool idle() const;
  // Of the commands that have no reply yet.
  size_t pending_commands() const;
  // The same, including those that MULTI has queued.
  size_t pending_bytes() const;
};

}  // namespace kv739::redis

#endif  // KV739_SERVER_FRONTEND_REDIS_SESSION_H_

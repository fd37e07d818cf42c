// The socket of one Redis client: TLS, parsing, and the bounds on what waits in
// either direction. Its Session runs the commands.
//
// A connection that cannot keep up is not read. But many clients write a whole
// pipeline before they read a reply, so it reads ahead while it is the client
// that holds things up.
//
// Threads: the listener's.
#ifndef KV739_SERVER_FRONTEND_REDIS_CONNECTION_H_
#define KV739_SERVER_FRONTEND_REDIS_CONNECTION_H_

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "absl/container/flat_hash_map.h"
#include "absl/container/flat_hash_set.h"
#include "absl/time/time.h"
#include "absl/types/span.h"
#include "kv/net/stream.h"
#include "server/frontend/redis/byte_queue.h"
#include "server/frontend/redis/session.h"
#include "server/net/poller.h"
#include "server/net/shared_pool.h"
#include "server/redis/protocol/parser.h"

namespace kv739::redis {

struct ConnectionOptions {
  ParserLimits parser;
  // Of one connection.
  size_t pending_commands = 4096;
  size_t pending_bytes = 8 << 20;
  size_t unread_bytes = 64 << 20;  // of replies; further commands wait
  size_t read_ahead_bytes = 64 << 20;
  size_t unread_message_bytes = 32 << 20;  // a subscriber is then closed
  // Of all connections. Above these, those that hold more than a little wait.
  size_t request_memory = 256 << 20;
  size_t reply_memory = 256 << 20;

  absl::Duration handshake_time = absl::Seconds(10);
  // How long a connection may hold memory that others need, without progress.
  absl::Duration stall_time = absl::Seconds(5);
};

class Connection final : public server::Poller::Watcher,
                         public Session::Output,
                         public std::enable_shared_from_this<Connection> {
 public:
  // Client libraries compare the whole text.
  static constexpr char kTooManyClients[] = "ERR max number of clients reached";
  // Among the Redis connections, and among all clients' descriptors.
  using Places = std::array<server::SharedPool::Place, 2>;

  class Owner {
   public:
    virtual ~Owner() = default;
    // Asks for Advance() and then Send() at the end of the turn.
    virtual void Schedule(std::shared_ptr<Connection> connection) = 0;
    virtual void OnRejected() = 0;  // for lack of a place
    virtual void OnClosed(uint64_t id) = 0;
  };

  // What the connections of a listener share. It outlives them.
  struct Shared {
    bool requests_full() const {
      return request_bytes > options.request_memory;
    }
    bool replies_full() const { return reply_bytes > options.reply_memory; }
    // Tells the executor whether there is room for a large reply.
    void ReportReplies() const;

    ConnectionOptions options;
    Owner* owner = nullptr;
    server::Poller* poller = nullptr;
    Services* services = nullptr;
    absl::Span<char> buffer;  // for one read
    size_t request_bytes = 0;
    size_t reply_bytes = 0;
    // The owner wakes these connections when there is room again.
    absl::flat_hash_set<uint64_t> await_request_memory = {};
    absl::flat_hash_set<uint64_t> await_reply_memory = {};
    // The open connections that have received a message, by their ids.
    absl::flat_hash_map<uint64_t, Connection*> subscribers = {};
  };

  Connection(Shared* shared, uint64_t id, Socket socket, bool asks_sentinel);

  void Start(Places places);
  // Parses what has arrived, and starts the commands.
  void Advance();
  // Sends the replies, and closes the connection if it has finished.
  void Send();
  void Wake();
  // Enforces the time limits. Called periodically.
  void CheckTime(absl::Duration now);
  // Answers the commands that have arrived, and then closes.
  void EndInput();
  // The same, but the connection stays open if its client is settling a write,
  // including one whose outcome turns out to be unknown in the meantime.
  void SendAway();
  Session* session() const { return session_.get(); }  // may be null
  void Close();
  // The client has the credentials that the server requires, if any.
  bool IsAuthenticated() const;

  void OnReady(uint32_t events) override;
  void Add(std::string reply) override;
  bool IsFull() const override;
  void OnProgress() override { Wake(); }
  void Push(std::string message) override;
  void Abort(absl::string_view why) override;
  uint64_t added_bytes() const override { return added_bytes_; }
  uint64_t AcknowledgedBytes() override;
  void GiveUp(absl::string_view why) override;

 private:
  enum class State : uint8_t {
    kNew,  // until the first byte, or the end of the TLS handshake
    kOpen,
    kLeaving,  // everything has been sent
    kClosed,
  };

  const server::Access& access() const;
  absl::Duration Now() const;

  void Greet();
  void Open();
  void ClaimPlaces();

  void Read();
  void OnGone(int error);
  void NoteEnd(int error);
  void Parse();
  void Write();
  void DiscardOutput();
  bool MayRead() const;
  bool WatchesForEnd() const;
  bool MayParse() const;
  bool LacksRequestMemory() const;
  bool LacksReplyMemory() const;
  void CountRequestBytes();
  // Takes no more commands. `error`, if any, follows the replies that are due.
  void Refuse(std::string error);
  void OnStall();
  void Drop(absl::string_view why);
  void Leave();
  void WaitFor(uint32_t events);

  Shared* const shared_;
  const uint64_t id_;
  const bool asks_sentinel_;
  const std::string address_;
  Stream stream_;
  Places places_;
  State state_ = State::kNew;
  server::Poller::WatchId watch_ = 0;
  uint32_t events_ = 0;
  bool scheduled_ = false;
  absl::Duration progress_at_;

  ByteQueue input_;
  Parser parser_;
  size_t request_bytes_ = 0;  // its part of Shared::request_bytes
  bool has_read_ = false;
  bool input_ended_ = false;  // further bytes are discarded
  bool sent_away_ = false;    // further bytes wait for the last reply
  bool hung_up_ = false;      // there are no further bytes
  bool gone_ = false;  // and no replies can be sent; the socket is not watched
  std::string last_error_;
  std::shared_ptr<Session> session_;  // null until it is open, and if refused
  ByteQueue output_;
  uint64_t added_bytes_ = 0;
  uint64_t written_bytes_ = 0;
  uint64_t acknowledged_bytes_ = 0;
  std::optional<int>
      end_error_;  // what first showed its end; 0: the client's FIN
  std::string abort_reason_;
  bool full_ = false;  // the session may have stopped because of IsFull()
};

}  // namespace kv739::redis

#endif  // KV739_SERVER_FRONTEND_REDIS_CONNECTION_H_

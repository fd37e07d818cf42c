// The commands of one connection, without its socket. They take effect in their
// order, and each gets exactly one reply, in that order. The commands on keys
// that have arrived run together; the next ones wait until those are answered.
// A write with an unknown outcome is settled before the next one runs.
//
// Threads: the listener's.
#ifndef KV739_SERVER_FRONTEND_REDIS_SESSION_H_
#define KV739_SERVER_FRONTEND_REDIS_SESSION_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "kv/request/unknown_write.h"
#include "server/frontend/redis/multi_state.h"
#include "server/redis/commands/command.h"
#include "server/redis/commands/script_store.h"
#include "server/redis/commands/services.h"
#include "server/redis/failover/failover.h"
#include "server/redis/messages/subscriptions.h"
#include "server/redis/protocol/arguments.h"
#include "server/redis/queues/blocked_clients.h"
#include "server/redis/queues/limited_clients.h"
#include "server/redis/workspace/job_owner.h"

namespace kv739::redis {

class Session final : public LocalOwner,
                      private Subscriber,
                      public std::enable_shared_from_this<Session> {
 public:
  // How long after an unknown outcome its client may still be settling it.
  static constexpr absl::Duration kSettleTime = absl::Minutes(1);
  // No limit may cost a holder its lock. So if one of the next `kLookahead`
  // commands may keep a lock, and none up to it is larger than `kSmallBytes`,
  // the first one waits at most `kBriefWait` for a rate limit. It still pays.
  static constexpr size_t kLookahead = 8;
  static constexpr size_t kSmallBytes = 4 << 10;
  static constexpr absl::Duration kBriefWait = absl::Milliseconds(200);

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
    // A message for a subscriber. If it has too much unread, as Abort().
    virtual void Push(std::string message) { Add(std::move(message)); }
    // Closes the connection, but not within this call.
    virtual void Abort(absl::string_view why) = 0;
    // The bytes that were added so far, and those that the client's host has.
    // Once the connection has ended, these include all that it may have.
    virtual uint64_t added_bytes() const = 0;
    virtual uint64_t AcknowledgedBytes() = 0;
    // As Abort(). What has not been acknowledged counts as lost.
    virtual void GiveUp(absl::string_view why) { Abort(why); }
  };

  // The caller sets the local address and the initial identity of `client`.
  // `services` outlives the session, which must be owned by a shared_ptr.
  Session(Services* services, ClientState client, Output* output);
  ~Session() override;

  // Queues a command.
  void Add(ParsedCommand command);
  // Starts the queued commands, and adds the replies that need no waiting.
  void Advance();
  // No further commands will come, so one that blocks, or waits for a rate
  // limit, ends the connection.
  void EndInput();
  // The connection has ended. Queued commands are dropped, and the output is
  // not used again. True if what the kernel has yet to send must be dropped.
  bool Detach();

  // Sends its events, if this is a subscriber of the sentinel.
  void Announce(raft::NodeId lost);

  const ClientState& client() const { return client_; }
  // The client may need this connection to learn the outcome of a write. One
  // that has sent another write since is not waiting for that outcome.
  bool IsSettling() const;
  // Every command has been answered.
  bool idle() const { return pending_commands() == 0; }
  // A rate limit holds up its commands, so only the next `kLookahead` should
  // be read.
  bool is_limited() const { return is_limited_ && !queue_.empty(); }
  // Of the commands that have no reply yet.
  size_t pending_commands() const {
    return queue_.size() + jobs_.size() + submitted_ + (waiting_ ? 1 : 0);
  }
  // The same, including those that MULTI has queued.
  size_t pending_bytes() const {
    return queued_bytes_ + started_bytes_ + multi_.bytes;
  }

 private:
  struct Pending : ParsedCommand {
    const Command* command = nullptr;  // null: unknown
    size_t bytes = 0;
    std::optional<ScriptStore::Found> script;
    server::NamespaceAccount* account = nullptr;  // once it has paid
    bool is_overdue = false;  // its brief wait for a rate limit is over
  };

  // The wait of the first command for a rate limit.
  struct LimitWait {
    LimitedClients::Ticket ticket;
    bool is_brief = false;
  };

  // The blocking command that is running.
  struct Blocking {
    Call call;
    BlockedClients::Ticket ticket = 0;
    absl::Duration started_at;
    std::shared_ptr<Attempt> attempt;  // null while it waits
    // From the last attempt that has found nothing.
    std::vector<Attempt::Key> keys;
    absl::Duration deadline;
    std::string timeout_reply;
    bool has_tried = false;  // all its keys; until then it cannot time out
  };

  void OnReply(const Job& job, std::string reply, bool gave_up) override;
  void OnUnknown(const kv::Result& failure) override;
  bool IsFull() const override;
  void TakeBack(Job job) override;
  void OnProgress() override;

  void Authenticate();
  bool IsAuthenticated() const;
  // False if the first command has to wait.
  bool Prepare(Pending& next);
  bool UsesKeys(const Command& command) const;
  void FollowMap();
  void AwaitOpening();
  void SettleUnknownWrite();
  std::string DoomedError() const;
  bool FindScript(Pending& next);
  std::string Check(const Pending& next) const;
  void Run(Pending next, bool doomed);
  void Reject(const Command* command, const std::string& error);
  Call CallOf(Pending next);
  void RunOnKeys(Pending next);
  std::string RunLocally(const Command& command, const Arguments& arguments);
  void RunInCluster(Pending next);
  void Answer(std::string reply);
  void AnswerStatus(absl::string_view status);
  void AddJob(Job job);
  void Resume(std::string reply);
  void ReportLimit(absl::string_view reply) const;  // if it names one

  // In session_limits.cc.
  // Charges its namespace. False if it has to wait for a rate limit.
  bool Pay(Pending& next);
  bool HoldsUpLock() const;
  void ShortenWaitForLock();
  void EndLimitWait();

  // In session_multi.cc.
  void RunTransactionCommand(const Pending& next, bool doomed);
  void Queue(Pending next);
  void Exec(bool doomed);
  void Watch(const Arguments& arguments);
  std::vector<WatchedKey> WatchedKeysOf(const Call& call) const;
  void FailWatch(absl::string_view error);
  std::string FailedExec(size_t commands, std::string error) const;

  // In session_blocking.cc.
  void StartBlocking(Pending next);
  void AddAttempt(std::vector<std::string> passed, bool is_first);
  // None if the command has to wait.
  std::optional<std::string> OnAttempt(std::string reply, bool gave_up);
  void OnWake(bool timed_out);
  void EndBlocking();

  // In session_messages.cc.
  std::string CheckWhileSubscribed(const Command& command) const;
  void RunSubscription(Pending next);
  std::string Subscribe(const Arguments& names, TopicKind kind);
  void Unsubscribe(Arguments names, TopicKind kind, Reply* reply);
  void UnsubscribeFromAll();
  void OnMessage(TopicKind kind, const std::string& topic,
                 absl::string_view channel, absl::string_view payload) override;
  void OnGap() override;
  void CheckCredentials() override;

  Services* const services_;
  ClientState client_;
  Output* output_;  // null after Detach()

  std::deque<Pending> queue_;
  size_t queued_bytes_ = 0;
  // The first commands of the queue were behind one that the cluster failed.
  size_t doomed_ = 0;
  std::vector<kv::UnknownWrite> unknown_writes_;  // that may still take effect
  absl::Duration settles_until_;
  std::vector<Job> jobs_;  // for the next Submit()
  size_t submitted_ = 0;
  size_t started_bytes_ = 0;  // of these two
  bool waiting_ = false;      // for a request outside the executor
  bool opened_ = true;        // the cluster, as of FollowMap()
  bool advancing_ = false;
  bool is_limited_ = false;
  bool input_ended_ = false;
  std::optional<LimitWait> limit_wait_;
  std::optional<Blocking> blocking_;

  MultiState multi_;
  // Set while an EXEC runs that changes them: the database and the client's
  // name if it does not commit.
  std::optional<std::pair<Database, std::string>> before_exec_;
};

}  // namespace kv739::redis

#endif  // KV739_SERVER_FRONTEND_REDIS_SESSION_H_

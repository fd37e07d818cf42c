// Publish/subscribe for one listener. While it has subscribers, it watches the
// pages of kv::kMessagesOwner, and keeps one there that shows its presence, so
// that PUBSUB knows whose answers to wait for. SCRIPT KILL reaches a server
// with a long script in the same way.
//
// Threads: the listener's. Callbacks are called once, now or later.
#ifndef KV739_SERVER_REDIS_MESSAGES_BROKER_H_
#define KV739_SERVER_REDIS_MESSAGES_BROKER_H_

#include <atomic>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "kv/watch/watch.h"
#include "server/redis/messages/records.h"
#include "server/redis/messages/subscriptions.h"
#include "server/redis/workspace/backend.h"

namespace kv739::redis {

// Names a caller without its credentials.
std::string UserOf(const Identity& identity);

// Shared by the thread that runs a script and the listener's.
struct LongScript {
  enum State : uint8_t { kRunning, kEnded, kKilled };

  // False if it has ended already.
  bool End(State end) {
    State running = kRunning;
    return state.compare_exchange_strong(running, end);
  }

  std::string user;
  // Whether this copy is a former leader's, which no kill may be spent on.
  std::function<bool()> is_deposed;
  std::atomic<State> state = kRunning;
};

class Broker {
 public:
  // The error for the client, or empty.
  using Done = absl::AnyInvocable<void(std::string)>;
  using Answered = absl::AnyInvocable<void(std::string, Subscriptions::Counts)>;

  Broker(Backend* backend, const EngineOptions& options);

  Subscriptions& subscriptions() { return subscriptions_; }
  // After a success, every later message reaches the subscriptions, and no
  // earlier one does.
  void Listen(Done done);
  // Adds up the answers of all servers that respond within a second.
  void Ask(Query query, Answered done);
  // Answers queries for as long as the script runs.
  void KeepKillable(const std::shared_ptr<LongScript>& script);

 private:
  struct OpenQuery {
    std::set<uint64_t> servers;  // that have yet to answer
    Subscriptions::Counts counts;
    Answered done;
  };

  void StartWatch();
  void TakeEvents(const std::shared_ptr<kv::Watch>& watch);
  void StopWatch(const std::string& error);
  void Mark();
  void OnMark(uint64_t id);
  void RenewPresence();
  void OnRecord(const MessageRecord& record);
  // None if that takes too long.
  std::optional<Subscriptions::Counts> CountsFor(const Query& query);
  void FindServers(const Query& query, const std::string& from);
  void SendQuery(const Query& query);
  void OnAnswer(const QueryAnswer& answer);
  void EndQuery(uint64_t id, std::string error);
  void Put(uint64_t page_id, std::string value, bool on_full_disk,
           Backend::Done done);
  std::string PageOf(uint64_t page_id) const;

  Backend* const backend_;
  const absl::Duration timeout_;
  const uint64_t server_id_;
  server::Sender sender_;
  Subscriptions subscriptions_;
  std::shared_ptr<kv::Watch> watch_;
  std::deque<std::string> unread_;  // records that were taken from the watch
  bool started_ = false;            // the watch
  std::vector<Done> waiting_;       // for the next mark
  std::vector<Done> marking_;       // for the watch to reach this one
  uint64_t mark_ = 0;
  std::map<uint64_t, OpenQuery> queries_;
  uint64_t last_query_;
  std::set<std::shared_ptr<LongScript>> scripts_;
};

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_MESSAGES_BROKER_H_

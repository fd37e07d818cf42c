// The clients of a listener whose blocking commands have found nothing. They
// hold nothing in the cluster: for each key, one request waits at its leader
// for a change, and then the clients try again in the order of their arrival.
//
// Threads: the listener's.
#ifndef KV739_SERVER_REDIS_QUEUES_BLOCKED_CLIENTS_H_
#define KV739_SERVER_REDIS_QUEUES_BLOCKED_CLIENTS_H_

#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/functional/any_invocable.h"
#include "server/redis/workspace/backend.h"
#include "server/redis/workspace/job.h"

namespace kv739::redis {

class BlockedClients {
 public:
  // One blocking command. Lower ones have arrived earlier.
  using Ticket = uint64_t;
  struct Wait {
    std::vector<Attempt::Key> keys;
    absl::Duration deadline;  // Backend::MonotonicTime()
    std::shared_ptr<const Identity> identity;
    // Called once, later. The client keeps its place until Leave().
    absl::AnyInvocable<void(bool timed_out)> wake;
  };

  explicit BlockedClients(Backend* backend) : backend_(backend) {}

  Ticket NewTicket() { return ++last_ticket_; }
  bool IsAwaited(const std::string& key) const { return keys_.contains(key); }
  // After each attempt that has found nothing.
  void Park(Ticket ticket, Wait wait);
  void Leave(Ticket ticket);
  size_t size() const { return clients_.size(); }

 private:
  struct Queue {
    std::map<Ticket, kv::Version> clients;  // with the version that each saw
    size_t trying = 0;
  };

  struct Request {
    uint64_t id = 0;
    kv::Version version = 0;
  };

  void SetTrying(Wait& client, bool trying);
  void Wake(Ticket ticket, bool timed_out);
  void Await(const std::string& key);
  void OnChange(const std::string& key, const kv::Result& result);
  void ScheduleTimeouts();

  Backend* const backend_;
  Ticket last_ticket_ = 0;
  absl::flat_hash_map<Ticket, Wait> clients_;  // without `wake` while trying
  absl::flat_hash_map<std::string, Queue> keys_;
  // One can outlast its key's queue.
  absl::flat_hash_map<std::string, Request> requests_;
  uint64_t last_request_ = 0;
  std::set<std::pair<absl::Duration, Ticket>> deadlines_;  // of those that wait
  absl::Duration timer_at_ = absl::InfiniteDuration();
};

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_QUEUES_BLOCKED_CLIENTS_H_

// The cluster and the clock, as the Redis front end uses them. The listener
// implements this with the dispatcher, and tests with a fake.
//
// Threads: the listener's, unless noted. Callbacks run there too, never inside
// the call. Those that are pending when the listener stops are dropped.
#ifndef KV739_SERVER_REDIS_WORKSPACE_BACKEND_H_
#define KV739_SERVER_REDIS_WORKSPACE_BACKEND_H_

#include <algorithm>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <tuple>
#include <utility>

#include "absl/functional/any_invocable.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "kv/base/types.h"
#include "kv/collection/collection.h"
#include "kv/request/request.h"
#include "kv/request/transaction.h"
#include "server/base/replica_values.h"
#include "server/redis/protocol/reply.h"
#include "server/request/dispatcher.h"

namespace kv739::redis {

// Who sends the commands of a connection. AUTH replaces it as a whole.
struct Identity {
  server::Sender sender;
};

// What a key costs a transaction beside its bytes, in memory and in time.
inline constexpr size_t kBytesPerKey = 256;

// What ends a job that is too much work. The numbers index RedisCounts.
enum class Limit : uint8_t { kTime, kMemory, kSize, kLast = kSize };

struct EngineOptions {
  // How long a command is retried while the cluster makes no progress.
  absl::Duration timeout = absl::Milliseconds(1800);
  uint32_t max_key_bytes = kv::kMaxKeyBytes;
  uint32_t max_value_bytes = kv::kMaxValueBytes;
  // Of one command: for the values that it holds, and again for its reply.
  size_t max_command_bytes = kMaxReplyBytes;
  // What one command, EXEC or script may write, and may read in order to.
  size_t transaction_bytes = 256 << 20;
  size_t piece_bytes = 1 << 20;  // in which a large transaction is committed
  // How long it may compute on a thread of its own, if `timeout` is shorter.
  absl::Duration script_time = absl::ZeroDuration();
  size_t read_memory = 128 << 20;   // of all commands; see ReadBudget
  server::Access::GetMap map = {};  // any thread; none: as the newest cluster
  size_t page_bytes = kv::kPageBytes;
  bool holds_popped = true;  // until a blocked client has received it
  bool exec_error_array = false;
  uint64_t server_id = 0;  // random, with its lowest byte 0
  // The subscribers of a channel on this server. Any thread.
  std::function<uint64_t(absl::string_view, bool sharded)> count_receivers = {};
  // A server runs another's batches only if these are equal.
  std::string settings = {};
  // Of this server. Both may be empty.
  server::ReplicaReader read_replica = {};
  std::function<bool(raft::GroupId)> leads = {};

  // Of one command, EXEC or script.
  size_t max_keys() const { return transaction_bytes / kBytesPerKey; }
  kv::RedisPrefix redis_prefix() const {
    return map ? map()->redis_prefix : kv::RedisPrefix::kLong;
  }
  absl::Duration work_time() const { return std::max(timeout, script_time); }
};

// Of keys, by commands that only read.
struct Lookups {
  uint64_t hits = 0;
  uint64_t misses = 0;
  static auto Fields(auto& self) { return std::tie(self.hits, self.misses); }
};

class Backend {
 public:
  using Done = absl::AnyInvocable<void(kv::Result)>;
  using Task = absl::AnyInvocable<void()>;

  virtual ~Backend() = default;

  // For permission checks, on any thread.
  virtual const server::Dispatcher& dispatcher() const = 0;
  // As Dispatcher::Execute(), which retries through leader changes.
  virtual void Execute(const server::Sender& sender, kv::Request request,
                       absl::Duration time_left, Done done) = 0;
  // The same for a read of a group that this server probably leads.
  virtual void ReadHere(const server::Sender& sender, kv::Request request,
                        absl::Duration time_left, Done done) {
    Execute(sender, std::move(request), time_left, std::move(done));
  }
  // To this server's replica, which usually answers through the operation's
  // sink within the call. False if it was not submitted. Any thread.
  virtual bool SubmitHere(const server::Sender& /*sender*/,
                          server::Operation&& /*operation*/,
                          absl::Duration /*time_left*/) {
    return false;
  }
  // This server leads the group, so requests need not try another one first.
  virtual void NoteLeadership(raft::GroupId /*group*/) {}
  virtual void Post(Task task) = 0;  // any thread
  // Once the commands that have arrived together are submitted.
  virtual void AtEndOfTurn(Task task) { Post(std::move(task)); }
  virtual void After(absl::Duration delay, Task task) = 0;
  virtual absl::Duration MonotonicTime() const = 0;  // any thread
  virtual absl::Time WallTime() const = 0;           // any thread
};

// `map` may be null.
raft::GroupId GroupOf(const kv::ClusterMap* map, absl::string_view key);

// Tells callers apart whose requests cannot share a transaction.
std::string CredentialsOf(const Identity& identity);

// The end of the error for a job that has computed for longer than `limit`.
std::string RanTooLong(const EngineOptions& options, absl::Duration limit);

// The cluster did not serve the request in time, whatever it asked for.
bool IsOutage(const kv::Result& failure);
// The error that a client gets for a failed request, starting with its code.
std::string DescribeFailure(const kv::Result& failure);
// The same as a status, which is kUnavailable if the error is.
absl::Status StatusOfFailure(const kv::Result& failure);

// False if CheckPermission() may deny it. This logs nothing.
bool IsGranted(const Identity& identity, absl::string_view stored_key,
               bool writes);
// The error if the caller may not read or write the stored key, or the keys
// with this prefix; otherwise empty. A denial goes to the audit log. Any
// thread.
std::string CheckPermission(const Backend& backend, const Identity& identity,
                            absl::string_view stored_key, bool writes);

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_WORKSPACE_BACKEND_H_

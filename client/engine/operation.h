// What a caller asks for and what became of it. Values; an Operation is
// shared between its caller, the engine and the stream that sends it.
#ifndef KV739_CLIENT_ENGINE_OPERATION_H_
#define KV739_CLIENT_ENGINE_OPERATION_H_

#include <cstdint>
#include <list>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/inlined_vector.h"
#include "client/engine/open_calls.h"
#include "client/engine/range_merge.h"
#include "client/engine/read_token.h"
#include "client/engine/timer_wheel.h"
#include "client/lib739kv.h"
#include "kv/base/types.h"
#include "kv/cluster/cluster_map.h"
#include "kv/request/pacer.h"
#include "kv/request/request.h"
#include "raft/types.h"

namespace kv739::client {

// One of the engine's sessions. Redis batches have their own: a batch waits for
// its commit, which the same engine may send, and which must not queue behind
// it.
struct SessionKey {
  raft::GroupId group;
  bool of_batches = false;

  auto operator<=>(const SessionKey&) const = default;
};

// Identity of a write (proto WriteId); session 0: none yet.
struct WriteIdentity {
  raft::GroupId group;
  kv::SessionId session = 0;
  kv::Sequence sequence = 0;
  bool of_batches = false;

  SessionKey key() const { return {group, of_batches}; }
};

// The KV739_E_ code of an error.
int ErrorOf(kv::Code code);
// As kv739_is_retryable says.
inline bool IsRetryable(int code) {
  return code == KV739_E_TIMEOUT || code == KV739_E_UNKNOWN ||
         code == KV739_E_UNAVAILABLE || code == KV739_E_OVERLOADED;
}

using NodeIndex = uint32_t;  // of the router's table of addresses

struct Question;  // to a witness; see engine_witnesses.cc

class Operation {
 public:
  explicit Operation(kv::Request&& r)
      : request(own_request), own_request(std::move(r)) {}
  virtual ~Operation() = default;
  Operation(const Operation&) = delete;
  Operation& operator=(const Operation&) = delete;

  // Called once, without any lock, after `result` was set.
  virtual void Finished() {}
  // Finished() runs none of the program's code, so any thread may call it.
  virtual bool IsWaitedFor() const { return false; }
  // The caller has gone: what has no answer is not tried again.
  virtual bool IsAbandoned() const { return false; }

  // Why the last attempt failed. Only in IsAbandoned(), or once it has
  // finished.
  const std::string& LastProblem() const { return last_problem; }
  kv::Subcode LastSubcode() const { return last_subcode; }

  // What the C calls return for `result`: 0, 1 or a KV739_E_ code.
  int code() const;
  // The caller keeps its own sessions. The engine sends the request unchanged,
  // and only to the group of the session.
  bool IsCallersSession() const {
    return request.session != 0 ||
           (request.action == kv::Action::kOpenSession && !for_engine);
  }

  // A forwarding server passes on whose session or view it is.
  bool NamesCaller() const {
    return IsCallersSession() ||
           (request.action == kv::Action::kView && !request.InView());
  }

  // Only before it is submitted.
  kv::Request& mutable_request() { return own_request; }

  // Once it has finished: the key without the prefix of the client's namespace.
  std::string CallersKey() const { return request.key.substr(prefix_bytes); }

  // Of the engine's request for a batch: the callers' operations.
  const std::vector<std::shared_ptr<Operation>>& members() const {
    return parts;
  }

  // Never changed once it is sent, so that it may be read anywhere.
  const kv::Request& request;
  // For whom a server forwards it, in that server's encoding; or null.
  std::shared_ptr<const std::string> requester;
  Instant deadline = kNever;
  // The library's own request, for a watch, lease or lock. It counts neither
  // for max_pending nor in the statistics.
  bool background = false;
  // Its keys already have the prefix of the client's namespace.
  bool has_full_keys = false;
  kv::Result result;
  std::shared_ptr<const std::string> server;  // the address that answered
  // Of an asynchronous call, while it is open: the client's.
  std::optional<OpenCalls::Round> call;

 private:
  friend class Engine;

  // The rest is the engine's, under its owner's lock.
  enum class Phase { kNew, kWaiting, kQueued, kTrying, kBackoff, kDone };

  SessionKey session_key() const {
    return {group, opens_for_batches || request.IsRedisBatch()};
  }

  bool IsQuestion() const { return request.action == kv::Action::kTerms; }
  // `result` is the leader's answer, which the witnesses must still confirm.
  bool awaits_reports() const { return result.condition != nullptr; }

  kv::Request own_request;
  size_t prefix_bytes = 0;    // that were added to its keys
  ReadToken::Mark mark = 0;   // of a session read
  bool needs_leader = false;  // the same, once a replica has rejected it
  // Of a range: its page so far, and the parts of this round that are open.
  // Of a batch: its members.
  std::unique_ptr<RangeMerge> merge;
  std::vector<std::shared_ptr<Operation>> parts;
  // Of such a part. It has its range until it ends.
  bool is_part = false;
  std::shared_ptr<Operation> whole;
  // Of a read InView().
  struct View {
    std::shared_ptr<const kv::ClusterMap> map;
    std::vector<NodeIndex> lacking;  // the members that do not have it
  };
  std::unique_ptr<View> view;
  // Of the first attempt of a get. It relies on them only if `asks_witnesses`.
  absl::InlinedVector<std::shared_ptr<Question>, 2> questions;
  bool asks_witnesses = false;
  bool for_engine = false;  // opens one of the engine's own sessions
  bool opens_for_batches = false;
  Phase phase = Phase::kNew;
  Instant connect_by = kNever;  // its end while no server was ever connected
  kv::Slot slot = 0;
  kv::SlotFunction function = kv::SlotFunction::kHash;  // that has found it
  raft::GroupId group;     // that the current try goes to
  WriteIdentity identity;  // of a write; a paced get has only its first group
  // Of a paced operation: its part of the window, and when it entered that, or
  // its queue.
  kv::Pacer::Share share;
  Instant paced_at = 0;
  kv::Pacer::Mark pacer_mark;
  Instant tried_at = 0;  // of the current try
  // Attempts that are out: sent or queued to be sent.
  absl::InlinedVector<uint64_t, 2> attempts;
  // Attempts that were sent and not refused: while there are any, a write
  // may have taken effect.
  uint32_t doubt = 0;
  bool answered = false;             // some server said something about it
  kv::Code refusal = kv::Code::kOk;  // the last one
  bool stray = false;                // is among the engine's strays
  bool tried = false;                // sent before
  bool lacks_wait = false;           // its try has only the time to connect
  bool overloaded = false;  // its session was rejecting writes at `paced_at`
  bool probes = false;  // a Redis batch: its next retry goes to the same server
  uint32_t free_tries = 0;
  uint32_t free_hops = 0;
  Instant backoff = 0;      // length of the next one
  Instant try_timeout = 0;  // of the current try
  Instant next_step = kNever;
  std::string last_problem;
  kv::Subcode last_subcode = kv::Subcode::kNone;  // of that problem
  // Nodes that had one, the last at the end; some of them when they are many.
  absl::InlinedVector<NodeIndex, 4> troubled;
  TimerWheel<Operation>::Hook hook;
  // Place among those that wait for the session of their group, or in its
  // queue.
  std::list<std::shared_ptr<Operation>>::iterator waiting;
};

}  // namespace kv739::client

#endif  // KV739_CLIENT_ENGINE_OPERATION_H_

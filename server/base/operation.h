// A request on its way through one server, and where its result goes. Free of
// gRPC, so that the simulator can make them too.
#ifndef KV739_SERVER_OPERATION_H_
#define KV739_SERVER_OPERATION_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "kv/format/command.h"
#include "kv/read/scan.h"
#include "kv/request/pacer.h"
#include "kv/request/request.h"
#include "server/base/timeline.h"

namespace kv739::server {

class NamespaceAccount;
class RetryTable;

// The message of kWrongGroup where the group has given the slot away.
inline constexpr char kSlotNotHere[] = "this group does not own the key's slot";

// Where answers go. Called on whichever thread finished the operation, never
// while a loop is owned.
class ReplySink {
 public:
  virtual ~ReplySink() = default;
  virtual void Deliver(kv::Result reply) = 0;
  // All answers of this turn have been delivered: send them.
  virtual void Flush() = 0;
};

// What a request has paid on admission (server/request/namespace_accounts.h).
struct Charge {
  enum class Kind : uint8_t {
    kPaid,
    kExempt,  // from a limit: it pays with its result, and causes no debt
    kPoll,    // of a watch: the same, but it is free without events
  };

  NamespaceAccount* account = nullptr;  // null: it is not counted
  uint32_t keys : 24 = 0;
  Kind kind : 8 = Kind::kPaid;
  uint32_t bytes = 0;
};

struct Operation : kv::Request {
  uint64_t tag = 0;
  std::shared_ptr<ReplySink> sink;   // null once it is answered
  kv::SessionCaller session_caller;  // also of kOpenSession
  // The client may not know how this cluster finds the slot of a key.
  bool finds_slot_by_hash = false;
  // `group` is that of the session, and the map gives the key to another one.
  bool by_session = false;
  bool settles = false;    // a Redis batch that this server is not running
  bool adds_data = false;  // so a full disk rejects it
  // Its client rejects writes, because too many wait for this server.
  bool sender_is_overloaded = false;
  bool in_doubt = false;  // an earlier attempt has had no response
  // Of transactions and of the entries that replica tasks request.
  bool sets_expiry = false;
  bool joins_hashes = false;      // kv::Command::joins_hashes, only of IsOwn()
  uint32_t weight = 1;            // kv::Command::weight
  kv::Pacer::Share share;         // of a write, in its leader's window
  RetryTable* retries = nullptr;  // if it is registered there
  // The disk space that a write holds, and what it needed when it was last
  // measured; see GroupCredit.
  int64_t most_bytes = 0;
  int64_t exact_bytes = 0;
  // Of a read that had to wait: the group's clock at its first attempt.
  std::optional<kv::Millis> read_at;
  // Of a get that no round has confirmed: its kv::Result::condition.
  std::shared_ptr<const std::string> condition;
  uint64_t map_epoch = UINT64_MAX;  // of the map by which it was checked
  uint64_t start_nanos = 0;         // Clock::MonotonicNanos() when it arrived
  uint64_t deadline_nanos = UINT64_MAX;  // from then on nobody waits for it
  Charge charge;

  // For the log of slow requests.
  Timeline timeline;
  uint32_t proposed_bytes = 0;  // of `value`, once a log entry has taken it

  uint64_t Elapsed(uint64_t now_nanos) const {
    return now_nanos > start_nanos ? now_nanos - start_nanos : 0;
  }
  void Enter(Phase phase, uint64_t now_nanos) {
    timeline.Enter(phase, Elapsed(now_nanos));
  }
  void SetSenderFlags(uint64_t flags) {
    sender_is_overloaded = (flags & kv::kSenderIsOverloaded) != 0;
    in_doubt = (flags & kv::kWritesAreInDoubt) != 0;
  }
  // A replica task made it, and gets its result (OwnRequests).
  bool IsOwn() const {
    return action == kv::Action::kControl || action == kv::Action::kDecide;
  }
  // The result if it is rejected before it reaches a group.
  kv::Result Rejection(kv::Code code, std::string message) const {
    kv::Result result = kv::Failure(code, std::move(message));
    result.tag = tag;
    result.label = kv::Label::Of(*this);
    return result;
  }
};

}  // namespace kv739::server

#endif  // KV739_SERVER_OPERATION_H_

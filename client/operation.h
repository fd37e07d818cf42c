// What a caller asks for and what became of it. Values; an Operation is
// shared between its caller, the engine and the stream that sends it.
#ifndef KV739_CLIENT_OPERATION_H_
#define KV739_CLIENT_OPERATION_H_

#include <cstdint>
#include <list>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/inlined_vector.h"
#include "client/lib739kv.h"
#include "client/open_calls.h"
#include "client/timer_wheel.h"
#include "kv/base/types.h"
#include "raft/types.h"

namespace kv739::client {

enum class OpKind {
  kGet,
  kPut,
  kDelete,
  kAppend,
  kCas,
  kDeleteIf,
  kOpenSession,
  kScan
};

// Where a page of a scan begins and what it is to have; as proto ScanRequest.
struct ScanRequest {
  uint32_t slot = 0;
  std::string from;
  std::string prefix;
  uint32_t max_keys = 0;
  uint32_t max_bytes = 0;
  bool keys_only = false;
};
struct ScanPage {
  struct Entry {
    std::string key;
    std::string value;
    kv::Version version = 0;
  };
  std::vector<Entry> entries;
  bool more = false;
  uint32_t next_slot = kv::kSlotCount;  // where the next one begins
  std::string next_from;

  // That is a place that there is.
  bool NextCanBegin() const {
    return next_slot < kv::kSlotCount && next_from.size() <= KV739_MAX_KEY;
  }
};

// Of a caller that keeps its sessions itself: goes with a write as it is.
struct GivenIdentity {
  kv::SessionId session = 0;
  kv::Sequence sequence = 0;
  kv::Sequence floor = 0;
};

// Never changed after it was submitted, so that it may be read anywhere.
struct Request {
  OpKind kind = OpKind::kGet;
  std::string key;
  std::string value;
  kv::Version expected = 0;                 // kCas, kDeleteIf
  bool blind = false;                       // kPut: what was there is not told
  raft::GroupId group;                      // kOpenSession; of `given`
  std::shared_ptr<const ScanRequest> scan;  // kScan, which has no key
  bool stale = false;  // kGet, kScan: any replica may answer
  // Writes: instead of one of the engine's, and they go to the group of its
  // session only. kOpenSession: not null, and the session is the answer; null
  // when the engine opens one for itself.
  std::shared_ptr<const GivenIdentity> given;
  // For whom a server forwards it, in that server's words; or null.
  std::shared_ptr<const std::string> asker;

  bool IsWrite() const {
    return kind != OpKind::kGet && kind != OpKind::kOpenSession &&
           kind != OpKind::kScan;
  }
  bool IsForEngine() const {
    return kind == OpKind::kOpenSession && given == nullptr;
  }
};

// How a server answered one operation. The codes are those of proto ErrorCode.
enum class AnswerCode {
  kOk = 0,
  kInvalidArgument = 1,
  kNotLeader = 2,
  kWrongGroup = 3,
  kOverloaded = 4,
  kUnavailable = 5,
  kUnknown = 6,
  kSessionUnknown = 7,
  kSequenceRefused = 8,
  kValueTooLarge = 9,
  kInternal = 10,
  kPermissionDenied = 11,
  kNotFound = 12,
};
// A newer server may know codes that are unknown here: no promise then.
inline AnswerCode RefusalCode(int code) {
  return code < static_cast<int>(AnswerCode::kInvalidArgument) ||
                 code > static_cast<int>(AnswerCode::kNotFound)
             ? AnswerCode::kUnknown
             : static_cast<AnswerCode>(code);
}

// Identity of a write (proto WriteId); session 0: none yet.
struct WriteIdentity {
  raft::GroupId group;
  kv::SessionId session = 0;
  kv::Sequence sequence = 0;
};

// How an operation ended. `code`: as the C calls return it, 0 or 1 when it
// was done, a KV739_E_ code with `message` otherwise.
struct Outcome {
  int code = KV739_E_INTERNAL;
  std::string message;
  bool found = false;
  kv::Version version = 0;
  std::string value;
  std::shared_ptr<const std::string> server;  // address of who answered
  std::shared_ptr<ScanPage> page;             // of a scan that was done
  kv::SessionId session = 0;                  // opened for the caller
  // Of a failure: what a server said last; kOk: none has said anything.
  AnswerCode refusal = AnswerCode::kOk;
};

using NodeIndex = uint32_t;  // of the router's table of addresses

class Operation {
 public:
  explicit Operation(Request r) : request(std::move(r)) {}
  virtual ~Operation() = default;
  Operation(const Operation&) = delete;
  Operation& operator=(const Operation&) = delete;

  // Called once, without any lock, after `outcome` was set.
  virtual void Finished() {}
  // Finished() only wakes somebody and runs none of the program's code.
  virtual bool IsWaitedFor() const { return false; }
  // The caller has gone: what has no answer is not tried again.
  virtual bool IsAbandoned() const { return false; }

  const Request request;
  Instant deadline = kNever;
  Outcome outcome;
  // Of an asynchronous call, while it is open: the client's.
  std::optional<OpenCalls::Round> call;

 private:
  friend class Engine;

  // The rest is the engine's, under its owner's lock.
  enum class Phase { kNew, kWaiting, kTrying, kBackoff, kDone };

  Phase phase = Phase::kNew;
  Instant connect_by = kNever;  // its end while no server was ever connected
  kv::Slot slot = 0;
  kv::SlotFunction function = kv::SlotFunction::kHash;  // that has found it
  raft::GroupId group;     // that the current try goes to
  WriteIdentity identity;  // of a write
  // Attempts that are out: sent or queued to be sent.
  absl::InlinedVector<uint64_t, 2> attempts;
  // Attempts that were sent and not refused: while there are any, a write
  // may have taken effect.
  uint32_t doubt = 0;
  bool answered = false;                 // some server said something about it
  AnswerCode refusal = AnswerCode::kOk;  // the last one
  bool stray = false;                    // is among the engine's strays
  bool tried = false;                    // sent before
  uint32_t free_tries = 0;
  uint32_t free_hops = 0;
  Instant backoff = 0;      // length of the next one
  Instant try_timeout = 0;  // of the current try
  Instant next_step = kNever;
  std::string last_problem;
  // Nodes that had one, the last at the end; some of them when they are many.
  absl::InlinedVector<NodeIndex, 4> troubled;
  TimerWheel<Operation>::Hook hook;
  // Place among those that wait for the session of their group.
  std::list<std::shared_ptr<Operation>>::iterator waiting;
};

}  // namespace kv739::client

#endif  // KV739_CLIENT_OPERATION_H_

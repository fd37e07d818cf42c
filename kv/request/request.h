// A request and its result, as the client, every front end and the replicas see
// them. Conditions and options are fields: compare-and-swap is a put with
// Option::kIfVersion, and `set` is a put with Option::kBlind.
#ifndef KV739_KV_REQUEST_REQUEST_H_
#define KV739_KV_REQUEST_REQUEST_H_

#include <algorithm>
#include <bit>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "kv/base/item.h"
#include "kv/base/types.h"
#include "kv/request/extension.h"
#include "kv/request/options.h"
#include "kv/request/scan_page.h"
#include "kv/request/table.h"
#include "raft/types.h"

namespace kv739::kv {

// One action on one key.
struct Step {
  Action action = Action::kGet;
  std::string key;
  std::string value;
  Options options;

  const ActionRow& row() const { return RowOf(action); }
  // It takes a session.
  bool IsWrite() const {
    return row().kind == ActionRow::Kind::kWrite ||
           action == Action::kTransaction || action == Action::kWriteBatch ||
           IsRedisBatch();
  }
  // Commands that the server of the key's leader runs. Without a value it only
  // settles an earlier attempt: the result has that attempt's answer, or is
  // empty, and then the attempt never takes effect (docs/internals/redis.md).
  bool IsRedisBatch() const { return action == Action::kRedisBatch; }
  bool IsTransaction() const {
    return row().kind == ActionRow::Kind::kTransaction;
  }
  bool IsBatch() const { return row().kind == ActionRow::Kind::kBatch; }
  bool IsScan() const { return row().kind == ActionRow::Kind::kScan; }
  bool IsRange() const { return action == Action::kRange; }
  // Its result is a page of keys.
  bool IsPaged() const { return IsScan() || IsRange(); }
  bool IsRead() const {
    return row().kind == ActionRow::Kind::kRead || IsPaged() ||
           action == Action::kReadBatch;
  }
  // It is about exactly one key.
  bool HasKey() const {
    return row().kind == ActionRow::Kind::kRead ||
           row().kind == ActionRow::Kind::kWrite;
  }
  // It is about a group's feed, its queues, or its state as a whole.
  bool IsForGroup() const {
    return action == Action::kWatch || action == Action::kBackup ||
           action == Action::kQueue || action == Action::kAwait ||
           action == Action::kView;
  }
  bool TakesBody() const {
    return IsTransaction() || IsBatch() || IsForGroup();
  }
  // It has none or several of ActionRow::needs_one_of.
  bool LacksChoice() const {
    return row().needs_one_of != 0 &&
           !std::has_single_bit(options.mask() & row().needs_one_of);
  }
  bool IsConditional() const { return options.Has(Option::kIfVersion); }
  bool InView() const { return options.Has(Option::kView); }
  bool IsBlind() const { return options.Has(Option::kBlind); }
  // A blind delete still tells whether the key existed.
  bool IsSet() const { return IsBlind() && action == Action::kPut; }
  bool IsTimed() const { return row().timed || options.timed(); }
  // The lowest feature level at which a cluster can execute it.
  uint32_t level() const { return row().level; }
  bool operator==(const Step&) const = default;
};

struct Transaction;

// A Transaction, or the request of an IsForGroup(). It never changes, so
// the copies of a request share it, and frames and the log its encoding. It is
// decoded once, at its first use, because that can take 30 times the memory.
struct RequestBody {
  std::string encoded;
};

// The most that a buffer of the classic calls holds.
inline constexpr size_t kMaxTextBytes = 2048;

// Which old value the caller of a put can take. If the key has another, the put
// fails without effect.
enum class Takes : uint8_t {
  kValue,    // no collection, except a hash that fits into a value
  kText,     // also at most kMaxTextBytes, and no NUL
  kNothing,  // it only learns whether the key existed, so every put succeeds
};

struct Request : Step {
  bool stale = false;  // a read that any replica may answer
  // Of IsForGroup(): for `group`, not for its key. Of a range: only the keys of
  // `group`. Servers take no other ranges; the client merges the groups' pages.
  bool to_group = false;
  // Of a write: its client tries for an hour to learn an unknown outcome.
  bool needs_outcome = false;
  // The client may send it in one request with others (kv/request/batch.h).
  bool of_batch = false;
  // Of a get: the leader may leave the confirmation to the client, and give a
  // Result::condition instead (kv/request/witness.h).
  bool has_witnesses = false;
  // Of a transaction without an extension: what it does to the reservation of
  // `holder` (kv/request/update.h). A server may ignore this.
  Extension::Reserve turn = Extension::Reserve::kNo;
  Takes takes = Takes::kValue;
  uint32_t wait_ms = 0;  // how long a server may hold a watch request
  // Of a scan or a transaction: the restore that it is part of; 0: none.
  uint64_t restore = 0;
  uint64_t holder = 0;  // of `turn`; see HolderOf()
  // Makes a write take effect once; session 0: none. All writes of the session
  // below `floor` have been answered.
  SessionId session = 0;
  Sequence sequence = 0;
  Sequence floor = 0;
  // The group of the session, of kOpenSession, or of a read InView(). Routing
  // sets it for others.
  raft::GroupId group = raft::kNoGroup;
  std::shared_ptr<ScanRequest> scan;        // of IsPaged()
  std::shared_ptr<const RequestBody> body;  // of TakesBody()
  // Makes a stale get a session read: only a replica that has reached this
  // version answers, or else the leader.
  std::optional<Version> at_least;
  std::shared_ptr<const Extension> extension;

  KeyKinds key_kinds() const {
    return extension != nullptr ? extension->kinds : KeyKinds::kShort;
  }
  Extension::Reserve reserve() const {
    return extension != nullptr ? extension->reserve : turn;
  }
  bool TakesTurn() const { return turn != Extension::Reserve::kNo; }
  bool IsOfPieces() const {
    return extension != nullptr && extension->IsOfPieces();
  }
  bool only_removes() const {
    return extension != nullptr && extension->only_removes;
  }

  // Null if the body has another type, or is malformed. Any thread.
  template <typename Content>
  const Content* As() const;
  // `action` must be set first.
  template <typename Content>
  void SetBody(const Content& content) {
    SetPayload(EncodeBody(content));
  }
  void SetBody(const Transaction& transaction);
  void SetBody(Transaction&& transaction);  // saves As() the decoding
  // What follows the key in frames and in the log: the value or the body.
  absl::string_view payload() const {
    return body != nullptr ? body->encoded : value;
  }
  void SetPayload(absl::string_view bytes);
  size_t bytes() const { return key.size() + payload().size(); }
};
// No replica reaches this version, so the leader answers.
inline constexpr Version kLeaderVersion = UINT64_MAX;

// A Request::holder begins with the time, which orders it among transactions.
inline constexpr int kRandomHolderBits = 20;
inline uint64_t HolderOf(uint64_t unix_ms, uint64_t random) {
  return unix_ms << kRandomHolderBits | random % (1U << kRandomHolderBits);
}

// Names a request in metrics and in the audit log: its action, and whether it
// is the action's stale or conditional variant.
struct Label {
  Action action = Action::kGet;
  bool variant = false;

  static constexpr size_t kCount = 2 * kActions.size();
  static Label Of(const Request& request) {
    return {request.action, request.stale || request.IsConditional()};
  }
  bool operator==(const Label&) const = default;
  constexpr size_t index() const {
    return 2 * (static_cast<size_t>(action) - 1) + (variant ? 1 : 0);
  }
  const char* name() const {
    const ActionRow& row = RowOf(action);
    return variant && row.variant_name != nullptr ? row.variant_name : row.name;
  }
  bool IsRead() const { return RowOf(action).role == Role::kReader; }
  bool IsConditional() const { return variant && !IsRead(); }
  // Its latency is mostly time without work.
  bool IsLongPoll() const {
    return action == Action::kWatch || action == Action::kBackup ||
           action == Action::kQueue || action == Action::kAwait ||
           action == Action::kView;
  }
  bool IsInternal() const {
    return RowOf(action).kind == ActionRow::Kind::kInternal;
  }
};
// The labels under which valid requests are counted.
absl::Span<const Label> AllLabels();

// Of a get, the item that was read. Of a write, the version that it got, and
// the value as ActionRow::returns_new_value says, but never an old one.
struct StepResult : Item {
  bool found = false;  // the key existed before the transaction
  bool operator==(const StepResult&) const = default;
};

struct TransactionResult {
  bool succeeded = false;           // all comparisons held
  std::vector<StepResult> results;  // one for each step of the branch that ran
  bool operator==(const TransactionResult&) const = default;

  uint64_t bytes() const;  // in memory, which is more than encoded
};

// Tells errors with the same Code apart, so that no caller reads their
// messages. Frames carry these numbers, so a new one goes at the end.
enum class Subcode : uint8_t {
  kNone,
  // With kSequenceRefused: the session has no answer for this write, and no
  // room for one until its floor rises.
  kSessionFull,
  kDiskFull,            // with kOverloaded: new data is rejected
  kNeedsLevel,          // the cluster's feature level is too low
  kBatchIsRunning,      // with kOverloaded: a Redis batch cannot be settled yet
  kResultDropped,       // with kOverloaded: no memory was free for a read
  kNotStarted,          // the server is waiting for the cluster's first start
  kConnectionRejected,  // with kDenied: TLS or the credentials were rejected
  kHolderIsBusy,  // with kOverloaded: a long script or its commit has the key
  kCutMustWait,   // with kUnavailable: this is the leader, so ask it again
  kBacklog,       // with kOverloaded: the write would wait too long in a queue
  kOverLimit,     // with kOverloaded: the namespace has reached a rate limit
};

// Of a get, the item that was read. Of a write, the version that it got, and
// the value that it replaced or as ActionRow::returns_new_value says. If a
// condition failed, the key's value and version. The answers to IsForGroup()
// are encoded in `value`, because pages of events are shared and read in place.
struct Result : Item {
  uint64_t tag = 0;      // tells the requests of one connection apart
  Label label;           // set by servers
  bool general = false;  // on a gRPC stream: it answers an ExecuteRequest
  Code code = Code::kOk;

  bool found = false;     // the key exists; for a write: it existed before
  bool swapped = false;   // the request had conditions, which held
  SessionId session = 0;  // of kOpenSession
  std::shared_ptr<ScanPage> page;  // of a scan or a range
  std::shared_ptr<TransactionResult> transaction;
  // Of a session read: with this as `at_least`, a later read of the key returns
  // nothing older. It is set for a missing key too.
  Version read_floor = 0;
  // An encoded ReadCondition. The result counts only once that is met.
  std::shared_ptr<const std::string> condition;

  // Errors.
  std::string message;
  std::string leader;  // host:port, with kNotLeader, if it is known
  raft::GroupId group = raft::kNoGroup;
  uint64_t map_epoch = 0;
  bool settled = false;              // with kWrongGroup: see kv739.v1.Error
  Subcode subcode = Subcode::kNone;  // a client's error has its last attempt's
  Code cause = Code::kOk;  // of a client's error: what a server said last

  bool ok() const { return code == Code::kOk; }
  uint64_t data_bytes() const {
    return value.size() + (page != nullptr ? page->bytes : 0) +
           (transaction != nullptr ? transaction->bytes() : 0);
  }
};

Result Failure(Code code, std::string message,
               Subcode subcode = Subcode::kNone);
// kUnknown for an error that only a newer server knows.
Code CodeFromWire(int number);
// None for a number that is no action of a client.
std::optional<Action> ActionFromWire(uint64_t number);

// A server's settings may lower the sizes.
struct RequestLimits {
  uint32_t max_key_bytes = kMaxKeyBytes;
  uint32_t max_value_bytes = kMaxValueBytes;
  bool portable_keys = false;  // only letters, digits and - _ . /
  // The CompareAndDelete call of gRPC was released with this.
  bool allows_delete_if_absent = false;
  bool extended = false;   // see Extension
  bool of_pieces = false;  // it counts as a write, whatever its steps are

  // A lowered limit holds for long keys too.
  uint32_t longest_key() const {
    return extended && max_key_bytes == kMaxKeyBytes ? kMaxLongKeyBytes
                                                     : max_key_bytes;
  }
};

// All return INVALID_ARGUMENT with the reason.
absl::Status ValidateSizes(size_t key_bytes, size_t value_bytes,
                           const RequestLimits& limits = {});
// Whether the action takes these fields.
absl::Status ValidateFields(const Step& step);
absl::Status ValidateStep(const Step& step, const RequestLimits& limits = {});
absl::Status Validate(const Request& request, RequestLimits limits = {});

// Explains a write that the stored value does not allow. `start` is the start
// of that value, or none if the key does not exist.
inline constexpr size_t kRejectedBytes = 64;
std::string DescribeRejection(Code code,
                              std::optional<absl::string_view> start);

// The start of the message for a step that the cluster cannot execute yet.
std::string NeedsLevel(const Request& request);

}  // namespace kv739::kv

#endif  // KV739_KV_REQUEST_REQUEST_H_

// The actions, options and result codes that exist. Validation, roles, feature
// levels, codecs, metric labels, the audit log and the front ends all read
// these tables. Each table is a switch without a default, so an enumerator
// without a row does not compile.
//
// Actions and options are numbered without gaps. Their numbers are stored in
// the Raft log and sent in frames.
#ifndef KV739_KV_REQUEST_TABLE_H_
#define KV739_KV_REQUEST_TABLE_H_

#include <array>
#include <cstddef>
#include <cstdint>
#include <utility>

#include "absl/status/status.h"
#include "kv/base/item.h"
#include "kv/base/types.h"
#include "kv/net/principal.h"

namespace kv739::kv {

// ---- options ----

enum class Option : uint8_t {
  kIfVersion,  // write only if the key has this version; 0: if it is absent
  kBlind,      // do not return the old value; a put does not even read it
  kDelta,      // what to add; 1 if absent
  kMin,        // the bounds of a counter's new value
  kMax,
  kTtl,      // the time to live; for increment, only if the key is new
  kPersist,  // remove the time to live
  // The value is a hash, or in an extended request also the root of a
  // collection. Its first byte is its ValueType.
  kHash,
  // A key that exists keeps its expiry. Only servers add kTtl to it: the
  // default of a namespace, for a key that is new.
  kKeepTtl,
  kRenewTtl,  // increment sets kTtl also if the key exists
  kView,      // read from the view with this token (kv/request/view.h)
  kLease,     // kTtl counts only while the group runs, so no date can end it
};

struct OptionRow {
  enum class Type : uint8_t { kFlag, kUnsigned, kSigned };
  const char* name = nullptr;  // in gRPC, HTTP and messages
  Type type = Type::kFlag;
  bool timed = false;                           // as in ActionRow
  const char* phrase = name;                    // what messages call it
  const char* range = "an integer of 64 bits";  // in messages, after "must be"
  uint64_t smallest = 0;  // the bounds of an unsigned number
  uint64_t largest = UINT64_MAX;
};

constexpr OptionRow Describe(Option option) {
  using enum OptionRow::Type;
  switch (option) {
    case Option::kIfVersion:
      return {.name = "if_version",
              .type = kUnsigned,
              .range = "a version, or 0 for a key that does not exist"};
    case Option::kBlind:
      return {"blind", kFlag};
    case Option::kDelta:
      return {"delta", kSigned};
    case Option::kMin:
      return {"min", kSigned};
    case Option::kMax:
      return {"max", kSigned};
    case Option::kTtl:
      return {.name = "ttl_ms",
              .type = kUnsigned,
              .timed = true,
              .phrase = "a time to live",
              .range = "between 1 ms and 10 years",
              .smallest = 1,
              .largest = kMaxTtl};
    case Option::kPersist:
      return {.name = "persist", .timed = true};
    case Option::kHash:
      return {.name = "hash", .timed = true};
    case Option::kKeepTtl:
      return {.name = "keep_ttl", .timed = true};
    case Option::kRenewTtl:
      return {.name = "renew_ttl", .timed = true};
    case Option::kView:
      return {.name = "view",
              .type = kUnsigned,
              .timed = true,
              .phrase = "a view",
              .range = "the token of a view",
              .smallest = 1};
    case Option::kLease:
      return {.name = "lease", .timed = true};
  }
  return {};
}

// Calls visit(option, its number or true) for each attribute that the item has.
// A put stores the attribute with that option, and JSON gives it the same name.
template <typename Bytes, typename Visit>
void ForEachAttribute(const BasicItem<Bytes>& item, Visit visit) {
  const auto& [value, version, ttl_ms, expiry, type] = item;
  if (ttl_ms != 0) visit(Option::kTtl, ttl_ms);
  if (type == ValueType::kHash) visit(Option::kHash, true);
}

// A set of options, one bit each.
using OptionMask = uint32_t;
template <typename... Each>
constexpr OptionMask MaskOf(Each... options) {
  return (OptionMask{0} | ... | (OptionMask{1} << static_cast<int>(options)));
}

// ---- actions ----

enum class Action : uint8_t {
  kGet = 1,
  kPut = 2,
  kDelete = 3,
  kAppend = 4,
  kOpenSession = 5,
  kScan = 6,
  kDirectory = 7,
  kAudit = 8,
  kIncrement = 9,
  kTouch = 10,
  kTransaction = 11,
  kReadTransaction = 12,
  kWatch = 13,
  kControl = 14,
  kDecide = 15,
  kBackup = 16,
  kRange = 17,
  kQueue = 18,
  kAwait = 19,
  kRedisBatch = 20,
  kView = 21,
  kWriteBatch = 22,
  kReadBatch = 23,
  kTerms = 24,
};

struct ActionRow {
  enum class Kind : uint8_t {
    kRead,          // of one key
    kWrite,         // of one key; kv/format/mutation.cc says what it does
    kScan,          // of the keys with a prefix
    kRange,         // of the keys between two bounds, in key order
    kSession,       // opens a session in a group
    kTransaction,   // the body is a Transaction, and the key its first key
    kWatch,         // the body is a FeedRequest, and the key its prefix
    kBackup,        // the body is a BackupRequest; only in frames
    kQueue,         // the body is a QueuePlace; only in frames
    kAwait,         // the body is an AwaitedVersion; only in frames
    kRedisBatch,    // the value is for the Redis front end; only from servers
    kViewHold,      // the body is a ViewHold
    kBatch,         // as kTransaction, but not atomic (kv/request/batch.h)
    kTermQuestion,  // the value is a TermQuestion; only in frames
    kInternal,      // made by servers only; no front end accepts it
  };

  const char* name = nullptr;  // in metrics, the audit log and messages
  const char* verb = name;     // in HTTP paths and batches
  const char* summary = "";    // for /openapi.json
  Kind kind = Kind::kWrite;
  Role role = Role::kWriter;
  bool takes_value = false;
  OptionMask options = 0;
  OptionMask needs_one_of = 0;      // exactly one of these options
  bool needs_disk_space = false;    // rejected while the disk is full
  bool returns_new_value = false;   // instead of the old one
  bool needs_existing_key = false;  // does nothing to a missing one
  bool keeps_version = false;       // stores the value again, unchanged
  // Its log entry has the group's clock. Decoding stored entries depends on it.
  bool timed = false;
  uint32_t level = kOldestLevel;  // the feature level that it needs
  // The name of a stale read, or of a write with kIfVersion.
  const char* variant_name = nullptr;
};

constexpr ActionRow Describe(Action action) {
  using enum ActionRow::Kind;
  using enum Option;
  switch (action) {
    case Action::kGet:
      return {.name = "get",
              .kind = kRead,
              .role = Role::kReader,
              .options = MaskOf(Option::kView),
              .variant_name = "get_stale"};
    case Action::kPut:
      return {
          .name = "put",
          .takes_value = true,
          .options = MaskOf(kIfVersion, kBlind, kTtl, kHash, kKeepTtl, kLease),
          .needs_disk_space = true,
          .variant_name = "compare_and_swap"};
    case Action::kDelete:
      return {.name = "delete",
              .options = MaskOf(kIfVersion, kBlind),
              .variant_name = "compare_and_delete"};
    case Action::kAppend:
      return {.name = "append",
              .summary = "Append to a value, creating the key if necessary",
              .takes_value = true,
              .options = MaskOf(kTtl),
              .needs_disk_space = true};
    case Action::kOpenSession:
      return {.name = "open_session", .kind = kSession};
    case Action::kScan:
      return {.name = "scan",
              .kind = kScan,
              .role = Role::kReader,
              .options = MaskOf(Option::kView),
              .variant_name = "scan_stale"};
    case Action::kDirectory:  // the value is a change of the cluster metadata
      return {.name = "directory",
              .kind = kInternal,
              .role = Role::kNode,
              .takes_value = true};
    case Action::kAudit:
      return {.name = "audit", .kind = kInternal, .role = Role::kNode};
    case Action::kIncrement:
      return {
          .name = "increment",
          .verb = "incr",
          .summary = "Add delta (default 1) to a counter, within min and max",
          .options = MaskOf(kDelta, kMin, kMax, kTtl, kRenewTtl),
          .needs_disk_space = true,
          .returns_new_value = true};
    case Action::kTouch:
      return {.name = "touch",
              .summary = "Set or remove the time to live, and keep the version",
              .options = MaskOf(kIfVersion, kTtl, kPersist, kLease),
              .needs_one_of = MaskOf(kTtl, kPersist),
              .needs_existing_key = true,
              .keeps_version = true,
              .timed = true,
              .variant_name = "compare_and_touch"};
    case Action::kTransaction:
      return {.name = "transaction",
              .kind = ActionRow::Kind::kTransaction,
              .timed = true};
    case Action::kReadTransaction:
      return {.name = "read_transaction",
              .kind = ActionRow::Kind::kTransaction,
              .role = Role::kReader,
              .options = MaskOf(Option::kView),
              .timed = true};
    case Action::kWatch:
      return {.name = "watch",
              .kind = ActionRow::Kind::kWatch,
              .role = Role::kReader};
    case Action::kControl:  // the value is a kv::Control
      return {.name = "control",
              .kind = kInternal,
              .role = Role::kNode,
              .takes_value = true,
              .timed = true};
    case Action::kDecide:  // the value is a kv::Decide
      return {.name = "decide",
              .kind = kInternal,
              .role = Role::kNode,
              .takes_value = true,
              .timed = true};
    case Action::kBackup:
      return {.name = "backup",
              .kind = ActionRow::Kind::kBackup,
              .role = Role::kAdmin};
    case Action::kRange:
      return {.name = "range",
              .kind = ActionRow::Kind::kRange,
              .role = Role::kReader,
              .options = MaskOf(Option::kView),
              .variant_name = "range_stale"};
    case Action::kQueue:
      return {.name = "lock_queue", .kind = ActionRow::Kind::kQueue};
    case Action::kAwait:
      return {.name = "await",
              .kind = ActionRow::Kind::kAwait,
              .role = Role::kReader};
    case Action::kRedisBatch:
      return {.name = "redis_batch",
              .kind = ActionRow::Kind::kRedisBatch,
              .role = Role::kNode,
              .takes_value = true,
              .timed = true};
    case Action::kView:  // with Option::kView, it asks for the ViewSlots
      return {.name = "view",
              .kind = ActionRow::Kind::kViewHold,
              .role = Role::kReader,
              .options = MaskOf(Option::kView)};
    case Action::kWriteBatch:
      return {.name = "write_batch", .kind = kBatch, .timed = true};
    case Action::kReadBatch:
      return {.name = "read_batch",
              .kind = kBatch,
              .role = Role::kReader,
              .variant_name = "read_batch_stale"};
    case Action::kTerms:
      return {.name = "terms",
              .kind = kTermQuestion,
              .role = Role::kReader,
              .takes_value = true};
  }
  return {};
}

// ---- result codes ----

// Only kUnknown leaves open whether a write took effect.
enum class Code : uint8_t {
  kOk,
  kInvalidArgument,
  kNotLeader,
  kWrongGroup,
  kOverloaded,
  kUnavailable,
  kUnknown,
  kSessionUnknown,
  kSequenceRefused,
  kValueTooLarge,
  kInternal,
  kRefused,  // a change of the cluster metadata
  kDenied,
  kUnauthenticated,
  kTimeout,      // the client retried until the deadline
  kClosed,       // the client was closed first
  kUnsupported,  // some servers are too old
  kNotANumber,
  kOutOfRange,
  kGone,       // a view, or the events after a watch's cursor
  kOverQuota,  // the key's namespace is full
  kWrongType,  // a collection is read or changed as a value
};

struct CodeRow {
  const char* name = nullptr;  // in metrics
  // The number in kv739.v1.ErrorCode and in frames. Of the codes that share a
  // number, the first is decoded.
  uint8_t wire = 0;
  // Each front end derives its own status from this.
  absl::StatusCode status = absl::StatusCode::kOk;
  // Set if kv/format/mutation.cc returns the code: why the stored value does
  // not allow the write.
  const char* rejection = nullptr;
};

constexpr CodeRow Describe(Code code) {
  using Status = absl::StatusCode;
  switch (code) {
    case Code::kOk:
      return {"ok", 0, Status::kOk};
    case Code::kInvalidArgument:
      return {"invalid_argument", 1, Status::kInvalidArgument};
    case Code::kNotLeader:
      return {"not_leader", 2, Status::kUnavailable};
    case Code::kWrongGroup:
      return {"wrong_group", 3, Status::kFailedPrecondition};
    case Code::kOverloaded:
      return {"overloaded", 4, Status::kResourceExhausted};
    case Code::kUnavailable:
      return {"unavailable", 5, Status::kUnavailable};
    case Code::kUnknown:
      return {"unknown", 6, Status::kUnknown};
    case Code::kSessionUnknown:
      return {"session_unknown", 7, Status::kFailedPrecondition};
    case Code::kSequenceRefused:
      return {"sequence_refused", 8, Status::kFailedPrecondition};
    case Code::kValueTooLarge:
      return {"value_too_large", 9, Status::kInvalidArgument};
    case Code::kInternal:
      return {"internal", 10, Status::kInternal};
    case Code::kRefused:
      return {"refused", 10, Status::kInternal};
    case Code::kDenied:
      return {"denied", 11, Status::kPermissionDenied};
    case Code::kUnauthenticated:
      return {"unauthenticated", 11, Status::kUnauthenticated};
    case Code::kTimeout:
      return {"timeout", 5, Status::kDeadlineExceeded};
    case Code::kClosed:
      return {"closed", 5, Status::kCancelled};
    case Code::kUnsupported:
      return {"unsupported", 13, Status::kUnimplemented};
    case Code::kNotANumber:
      return {"not_a_number", 14, Status::kOutOfRange,
              "the value is not a decimal integer of 64 bits"};
    case Code::kOutOfRange:
      return {"out_of_range", 15, Status::kOutOfRange,
              "the new value would be below min, above max, or beyond 64 bits"};
    case Code::kGone:
      return {"gone", 16, Status::kDataLoss};
    case Code::kOverQuota:  // gRPC has the number of kDenied
      return {"over_quota", 17, Status::kPermissionDenied};
    case Code::kWrongType:  // gRPC has the number of kNotANumber
      return {"wrong_type", 18, Status::kOutOfRange,
              "the key holds a Redis collection, which this call cannot return "
              "or change as a value; read it with `kv739 get --elements` or "
              "GET /v1/elements, replace it with set, or delete it"};
  }
  return {};
}

// ---- walking the tables ----

// All enumerators from `kFirst` on that have a row.
template <auto kFirst>
constexpr auto Enumerate() {
  constexpr auto kAt = [](size_t n) {
    return static_cast<decltype(kFirst)>(static_cast<size_t>(kFirst) + n);
  };
  constexpr size_t kCount = [](auto at) {
    size_t count = 0;
    while (Describe(at(count)).name != nullptr) ++count;
    return count;
  }(kAt);
  std::array<decltype(kFirst), kCount> all{};
  for (size_t n = 0; n < kCount; ++n) all[n] = kAt(n);
  return all;
}
inline constexpr auto kOptions = Enumerate<Option::kIfVersion>();
inline constexpr auto kActions = Enumerate<Action::kGet>();
inline constexpr auto kCodes = Enumerate<Code::kOk>();

// Describe(action) without the switch, for the request path.
template <size_t... kIndex>
constexpr std::array<ActionRow, sizeof...(kIndex)> DescribeActions(
    std::index_sequence<kIndex...> /*all*/) {
  return {Describe(kActions[kIndex])...};
}
inline const ActionRow& RowOf(Action action) {
  static constexpr auto kRows =
      DescribeActions(std::make_index_sequence<kActions.size()>());
  return kRows[static_cast<size_t>(action) - 1];
}

}  // namespace kv739::kv

#endif  // KV739_KV_REQUEST_TABLE_H_

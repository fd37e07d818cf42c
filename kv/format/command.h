// What a group's log entries say: one command an entry, in a form of our own
// that is encoded once and read in place.
//
// Applying a command depends on nothing but the command and the replicated
// state: no clock, no setting, no random number.
#ifndef KV739_KV_COMMAND_H_
#define KV739_KV_COMMAND_H_

#include <cstdint>
#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "kv/base/types.h"
#include "kv/request/request.h"

namespace kv739::kv {

// The numbers are on disk and on the wire.
enum class Op : uint8_t {
  kPut = 1,
  kDelete = 2,
  kAppend = 3,
  kCompareAndSwap = 4,  // puts `value` when the version is `expected`
  kOpenSession = 5,     // makes a session and answers its id
  kCloseSession = 6,    // forgets `session`
  kDirectory = 7,       // `value` is a change of the directory; group 0 alone
  kAudit = 8,           // changes nothing: replicas hash what they hold here
  kSlots = 9,  // `value` is a change of the group's slots, kv/slots/slots.h
  // From feature level 1 on.
  kCompareAndDelete = 10,  // deletes when the version is `expected`
  // From feature level 1 on: puts `value`, and does not look at what was there.
  kSet = 11,
  // From feature level 4 on: `action` with `options`, for every write that the
  // operations above cannot express.
  kStep = 12,
  // From feature level 5 on. These carry `now`.
  kTimedStep = 13,    // as kStep, for the actions and options of this level
  kTransaction = 14,  // `value` is a Transaction whose keys are all here
  kDecide = 15,       // `value` is a Decide, kv/format/control.h
  kControl = 16,      // `value` is a Control
  // From feature level 6 on. `value` is a CountKeys; it changes no key.
  kCountKeys = 17,
  // As kTransaction, for Overwrites(). If it only puts, it reads no old values,
  // and its results say that the keys did not exist.
  kRestoreKeys = 18,
  // From feature level 12 on. Takes the sequence of a Redis batch for `key`,
  // unless a Receipt has. `value` is empty.
  kSettleBatch = 19,
  // From feature level 14 on. `value` opens or holds views, which are not
  // replicated state (server/replica/backup/cut_message.h).
  kView = 20,
  // From feature level 15 on. `value` is the body of a batch of writes, which
  // needs a session (kv/format/write_batch.h).
  kWriteBatch = 21,
};

// What a key holds before a command.
struct OldValue {
  bool existed = false;
  absl::string_view bytes;
  ValueType type = ValueType::kBytes;
};

// The caller that opens a session or writes in one.
struct SessionCaller {
  // 0 is not checked: servers admit a caller that is not authenticated only
  // where everybody may do everything.
  SessionOwner id = 0;
  bool restricted = false;  // may not read all keys; only with an id
  bool operator==(const SessionCaller&) const = default;
};

// Views into the caller's bytes or into the entry.
struct Command {
  Op op = Op::kPut;
  // Given by the leader: hybrid logical time of the proposal. The state
  // machine makes the version of it, see StateMachine.
  Version stamp = 0;
  // Exactly once: all writes of the session below `floor` are answered and
  // will not be asked again.
  SessionId session = 0;
  Sequence sequence = 0;
  Sequence floor = 0;
  Version expected = 0;  // of IsConditional(); 0: the key must not be there
  absl::string_view key;
  absl::string_view value;
  // From feature level 1 on, of MayCarryOldValue(): the leader has read it for
  // all replicas.
  std::optional<OldValue> old;
  // From feature level 2 on, of kOpenSession and of writes with a session.
  std::optional<SessionCaller> caller;
  // Of kOpenSession with a `caller`: the session's number is above this one.
  uint64_t sessions_from = 0;
  // Of kStep and kTimedStep.
  Action action = Action::kPut;
  Options options;
  // Of IsTimed(): the group's clock at the proposal, and about how many keys
  // the command touches.
  Millis now = 0;
  uint64_t weight = 1;
  // From feature level 14 on: it sees a large hash as one value.
  bool joins_hashes = false;
  // From feature level 15 on, with `joins_hashes`. A put or a transaction that
  // would return a collection is rejected, and so is a put whose old value is
  // not as `takes` says. A delete or a failed condition returns the type.
  // Takes::kNothing turns all this off.
  Takes takes = Takes::kNothing;
  // Of kDirectory: 0, 15 or 16. A release below this feature level stops at the
  // entry. It would otherwise skip a change that it does not know, and diverge.
  uint8_t stops_below = 0;
};

// A restore's transaction, or an extended one that has only blind puts.
bool Overwrites(const Request& request);
// Of a request that is not a read; the views point into it. Uses the oldest
// operation that can express the request.
Command CommandOf(const Request& request, Version stamp);
// Sets the fields of `command` that say what it does.
void SetAction(Action action, const Options& options, Command* command);
// The inverse, for a command that writes a key.
Action ActionOf(const Command& write);
// The same for a client's write or transaction; the result owns its bytes.
Request RequestOf(const Command& write);
std::optional<Version> ExpectedVersion(const Command& write);

// What these leave does not depend on the old value, only what they answer.
inline bool MayCarryOldValue(Op op) {
  return op == Op::kPut || op == Op::kDelete;
}
inline bool IsConditional(Op op) {
  return op == Op::kCompareAndSwap || op == Op::kCompareAndDelete;
}
inline bool Removes(Op op) {
  return op == Op::kDelete || op == Op::kCompareAndDelete;
}
// Of those that write `key`.
inline bool IsWrite(Op op) {
  return op == Op::kPut || op == Op::kSet || op == Op::kAppend || Removes(op) ||
         IsConditional(op) || op == Op::kStep || op == Op::kTimedStep;
}
inline bool IsTimed(Op op) { return op >= Op::kTimedStep; }
inline bool TakesSession(Op op) {
  return IsWrite(op) || op == Op::kTransaction || op == Op::kDecide ||
         op == Op::kRestoreKeys || op == Op::kSettleBatch ||
         op == Op::kWriteBatch;
}

// Begins with a version byte. Decode is INVALID_ARGUMENT for anything that
// Encode does not make, and its views point into `bytes`.
std::string EncodeCommand(const Command& command);
absl::StatusOr<Command> DecodeCommand(absl::string_view bytes);
// The same without a copy. `command` must be default-constructed.
absl::Status DecodeCommand(absl::string_view bytes, Command* command);
// Without decoding it: whether it writes one key and has no weight of its own.
inline bool IsUntimedWrite(absl::string_view bytes) {
  return bytes.size() > 1 && IsWrite(static_cast<Op>(bytes[1])) &&
         !IsTimed(static_cast<Op>(bytes[1]));
}
// Without decoding it. Not for operations that may name a caller or carry an
// old value.
bool IsCommandOf(Op op, absl::string_view bytes);
// Command::weight, also without decoding.
uint64_t WeightOfCommand(absl::string_view bytes);

// How a command ended, the same on all replicas.
enum class ApplyCode : uint8_t {
  kOk = 0,
  kCompareFailed = 1,  // version differs; `version` is the one there
  kValueTooLarge = 2,  // an append would pass the limit; nothing changed
  // Never opened, closed, evicted, or another caller's; nothing changed.
  kSessionUnknown = 3,
  kSequenceStale = 4,  // below the session's floor; nothing changed
  kSessionWindow = 5,  // too far above the floor; nothing changed
  // A change of the directory or of the group's slots: `old_value` says why,
  // `version` is the absl::StatusCode.
  kRefused = 6,
  // The group does not serve the key's slot; nothing changed. A session
  // remembers this answer as any other.
  kNotOwned = 7,
  // The sequence was used for another key or kind of write; nothing changed.
  kSequenceReused = 8,
  // A key has an intent; nothing changed, and no session remembers this answer.
  kBusy = 9,
  // This plus CodeRow::wire: the stored value does not allow the write, and
  // `old_value` is its start. Sessions store codes up to 63.
  kFirstRejection = 16,
};
// For the codes that Mutate() returns.
ApplyCode ToApplyCode(Code rejection);
// None unless `code` stands for a Code with CodeRow::rejection.
std::optional<Code> RejectionOf(ApplyCode code);

struct ApplyResult {
  ApplyCode code = ApplyCode::kOk;
  bool existed = false;    // there was a value before
  bool duplicate = false;  // a repetition: this is the first answer again
  // Of the write; of the value there on kCompareFailed; kDirectory: the epoch.
  Version version = 0;
  SessionId session = 0;  // kOpenSession
  // The value before, or as ActionRow::returns_new_value says; the value there
  // on kCompareFailed. Of a transaction: EncodeTransactionAnswer(). Of a
  // Prepare: its PartOutcome, and `version` is the entry's index. Of
  // kCountKeys and kView: the command's value. Of kWriteBatch: BatchAnswers.
  std::string old_value;
  ValueType type = ValueType::kBytes;  // of a key's `old_value`
};

}  // namespace kv739::kv

#endif  // KV739_KV_COMMAND_H_

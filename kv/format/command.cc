#include "kv/format/command.h"

#include <algorithm>
#include <utility>

#include "absl/status/status.h"
#include "kv/base/coding.h"
#include "kv/base/invariant.h"
#include "kv/request/transaction.h"

namespace kv739::kv {
namespace {

// version | op | stamp, then by operation:
//   writes        session [sequence floor, unless session is 0]
//                 [expected, if conditional] key [value, unless it removes]
//                 [action options, of kStep]
//   kCloseSession session
//   kDirectory    value
//   kSlots        value
// Timed operations have weight and now after the stamp, then:
//   kTimedStep    as kStep
//   kTransaction, kDecide, kRestoreKeys, kSettleBatch, kWriteBatch   as a write
//   kControl, kCountKeys, kView    value
constexpr uint8_t kFormat = 1;
// A write as above, then: 1 if the key existed, else 0 [old value, if it did]
constexpr uint8_t kFormatWithOldValue = 2;
// kOpenSession or a write with a session as above, then: flags [caller's id]
// [sessions_from, of kOpenSession] [old value, as in format 2]
constexpr uint8_t kFormatWithCaller = 3;
// kDirectory as in format 1, for a Command::stops_below of 15 and of 16.
constexpr uint8_t kFormatOfLevel15 = 4;
constexpr uint8_t kFormatOfLevel16 = 5;
static_assert(kFeatureLevel == 16,
              "add a format at which the previous release stops");
constexpr uint8_t kJoinsHashesBit = 0x80;  // added to any of these formats
constexpr uint8_t kTakesValueBit = 0x40;   // and at most one of these
constexpr uint8_t kTakesTextBit = 0x20;
// By Takes.
constexpr uint8_t kTakesBits[] = {kTakesValueBit, kTakesTextBit, 0};
constexpr uint8_t kOldValueFlag = 1;
constexpr uint8_t kCallerIdFlag = 2;
constexpr uint8_t kRestrictedFlag = 4;

// The operations that do not name an action, and the requests they stand for.
struct ShortForm {
  Op op;
  Action action;
  OptionMask options = 0;
};
constexpr ShortForm kShortForms[] = {
    {Op::kPut, Action::kPut},
    {Op::kSet, Action::kPut, MaskOf(Option::kBlind)},
    {Op::kDelete, Action::kDelete},
    {Op::kAppend, Action::kAppend},
    {Op::kCompareAndSwap, Action::kPut, MaskOf(Option::kIfVersion)},
    {Op::kCompareAndDelete, Action::kDelete, MaskOf(Option::kIfVersion)},
    {Op::kOpenSession, Action::kOpenSession},
    {Op::kDirectory, Action::kDirectory},
    {Op::kAudit, Action::kAudit},
    {Op::kTransaction, Action::kTransaction},
    {Op::kRestoreKeys, Action::kTransaction},
    {Op::kDecide, Action::kDecide},
    {Op::kControl, Action::kControl},
    {Op::kSettleBatch, Action::kRedisBatch},
    {Op::kWriteBatch, Action::kWriteBatch},
};

bool HasValue(Op op) { return TakesSession(op) && !Removes(op); }
bool IsChange(Op op) {
  return op == Op::kDirectory || op == Op::kSlots || op == Op::kControl ||
         op == Op::kCountKeys || op == Op::kView;
}
bool NamesAction(Op op) { return op == Op::kStep || op == Op::kTimedStep; }

// Only a timed step has the time that a time to live starts from.
bool IsTimedStep(Action action, const Options& options) {
  return RowOf(action).timed || options.timed();
}

size_t EncodedBytes(const Command& c) {
  size_t bytes = 2 + 8 + (c.caller ? 1 + 8 : 0);
  if (c.op >= Op::kStep) bytes += 4 * kMaxVarintBytes;
  if (c.op == Op::kCloseSession) return bytes + VarintBytes(c.session);
  if (IsChange(c.op)) {
    return bytes + VarintBytes(c.value.size()) + c.value.size();
  }
  if (!TakesSession(c.op)) return bytes;
  bytes += VarintBytes(c.session);
  if (c.session != 0) bytes += VarintBytes(c.sequence) + VarintBytes(c.floor);
  if (IsConditional(c.op)) bytes += VarintBytes(c.expected);
  bytes += VarintBytes(c.key.size()) + c.key.size();
  if (HasValue(c.op)) bytes += VarintBytes(c.value.size()) + c.value.size();
  if (c.old)
    bytes += 1 + VarintBytes(c.old->bytes.size()) + c.old->bytes.size();
  return bytes;
}

bool DecodeWrite(Reader* in, Command* c) {
  if (!in->Varint(&c->session)) return false;
  if (c->session != 0 && !(in->Varint(&c->sequence) && in->Varint(&c->floor))) {
    return false;
  }
  if (IsConditional(c->op) && !in->Varint(&c->expected)) return false;
  if (!in->Bytes(&c->key)) return false;
  if (HasValue(c->op) && !in->Bytes(&c->value)) return false;
  if (!NamesAction(c->op)) return true;
  uint8_t number = 0;
  const std::optional<Action> action =
      in->Byte(&number) ? ActionFromWire(number) : std::nullopt;
  if (!action || RowOf(*action).kind != ActionRow::Kind::kWrite) return false;
  c->action = *action;
  return c->options.ReadFrom(in) &&
         (c->op == Op::kTimedStep) == IsTimedStep(*action, c->options);
}

bool DecodeOldValue(Reader* in, Command* c) {
  uint8_t existed = 0;
  if (!MayCarryOldValue(c->op) || !in->Byte(&existed) || existed > 1)
    return false;
  c->old = OldValue{.existed = existed == 1};
  return existed == 0 || in->Bytes(&c->old->bytes);
}

bool DecodeCaller(Reader* in, Command* c) {
  const bool opens = c->op == Op::kOpenSession;
  uint8_t flags = 0;
  if (!(opens || (TakesSession(c->op) && c->session != 0)) ||
      !in->Byte(&flags) ||
      flags > (kOldValueFlag | kCallerIdFlag | kRestrictedFlag)) {
    return false;
  }
  SessionCaller& caller = c->caller.emplace();
  caller.restricted = (flags & kRestrictedFlag) != 0;
  if ((flags & kCallerIdFlag) != 0 ? !in->Fixed64(&caller.id) || caller.id == 0
                                   : caller.restricted) {
    return false;
  }
  if (opens && !in->Varint(&c->sessions_from)) return false;
  return (flags & kOldValueFlag) == 0 || DecodeOldValue(in, c);
}

void AppendCaller(const Command& c, std::string* out) {
  const bool known = c.caller->id != 0;
  out->push_back(static_cast<char>(
      (c.old ? kOldValueFlag : 0) | (known ? kCallerIdFlag : 0) |
      (known && c.caller->restricted ? kRestrictedFlag : 0)));
  if (known) AppendFixed64(out, c.caller->id);
  if (c.op == Op::kOpenSession) AppendVarint(out, c.sessions_from);
}

uint8_t CommandFormat(const Command& c) {
  if (c.caller) return kFormatWithCaller;
  if (c.old) return kFormatWithOldValue;
  if (c.stops_below == 0) return kFormat;
  return c.stops_below == 15 ? kFormatOfLevel15 : kFormatOfLevel16;
}

bool DecodeCommandFields(Reader* in, Command* c) {
  if (!in->Fixed64(&c->stamp)) return false;
  if (IsTimed(c->op) && !(in->Varint(&c->weight) && in->Varint(&c->now))) {
    return false;
  }
  switch (c->op) {
    case Op::kPut:
    case Op::kSet:
    case Op::kDelete:
    case Op::kAppend:
    case Op::kCompareAndSwap:
    case Op::kCompareAndDelete:
    case Op::kStep:
    case Op::kTimedStep:
    case Op::kTransaction:
    case Op::kDecide:
    case Op::kRestoreKeys:
    case Op::kSettleBatch:
    case Op::kWriteBatch:
      return DecodeWrite(in, c);
    case Op::kOpenSession:
      return true;
    case Op::kCloseSession:
      return in->Varint(&c->session);
    case Op::kDirectory:
    case Op::kSlots:
    case Op::kControl:
    case Op::kCountKeys:
    case Op::kView:
      return in->Bytes(&c->value);
    case Op::kAudit:
      return true;
  }
  return false;  // an operation that we do not know
}

}  // namespace

bool Overwrites(const Request& request) {
  if (request.restore != 0) return true;
  const auto* const whole = request.As<Transaction>();
  const auto is_blind = [](const Step& step) {
    return step.options.mask() == MaskOf(Option::kBlind);
  };
  return request.extension && whole && whole->receipts.empty() &&
         whole->size() == whole->branches[kThen].size() &&
         std::ranges::all_of(whole->branches[kThen], is_blind);
}

Command CommandOf(const Request& request, Version stamp) {
  Command command;
  command.stamp = stamp;
  command.session = request.session;
  command.sequence = request.sequence;
  command.floor = request.floor;
  command.key = request.key;
  command.value = request.payload();
  SetAction(request.action, request.options, &command);
  KV739_KV_CHECK(!NamesAction(command.op) || request.IsWrite(),
                 "a request without a command is proposed");
  if (command.op == Op::kTransaction && Overwrites(request)) {
    command.op = Op::kRestoreKeys;
  }
  return command;
}

void SetAction(Action action, const Options& options, Command* command) {
  for (const ShortForm& form : kShortForms) {
    if (form.action != action || form.options != options.mask()) continue;
    command->op = form.op;
    command->expected = options.Get(Option::kIfVersion);
    return;
  }
  command->op = IsTimedStep(action, options) ? Op::kTimedStep : Op::kStep;
  command->action = action;
  command->options = options;
}

Action ActionOf(const Command& write) {
  for (const ShortForm& form : kShortForms) {
    if (form.op == write.op) return form.action;
  }
  return write.action;
}

Request RequestOf(const Command& write) {
  Request request;
  request.action = write.action;
  request.options = write.options;
  for (const ShortForm& form : kShortForms) {
    if (form.op != write.op) continue;
    request.action = form.action;
    if (form.options == MaskOf(Option::kBlind))
      request.options.Set(Option::kBlind);
    if (IsConditional(write.op)) {
      request.options.Set(Option::kIfVersion, write.expected);
    }
  }
  request.key = std::string(write.key);
  request.SetPayload(write.value);
  request.session = write.session;
  request.sequence = write.sequence;
  request.floor = write.floor;
  if (request.action == Action::kPut) request.takes = write.takes;
  return request;
}

std::optional<Version> ExpectedVersion(const Command& write) {
  if (IsConditional(write.op)) return write.expected;
  if (!write.options.Has(Option::kIfVersion)) return std::nullopt;
  return write.options.Get(Option::kIfVersion);
}

ApplyCode ToApplyCode(Code rejection) {
  if (rejection == Code::kValueTooLarge) return ApplyCode::kValueTooLarge;
  return static_cast<ApplyCode>(static_cast<int>(ApplyCode::kFirstRejection) +
                                Describe(rejection).wire);
}

std::optional<Code> RejectionOf(ApplyCode code) {
  if (code < ApplyCode::kFirstRejection) return std::nullopt;
  const Code rejection = CodeFromWire(
      static_cast<int>(code) - static_cast<int>(ApplyCode::kFirstRejection));
  if (Describe(rejection).rejection == nullptr) return std::nullopt;
  return rejection;
}

std::string EncodeCommand(const Command& c) {
  std::string out;
  out.reserve(EncodedBytes(c));
  out.push_back(static_cast<char>(CommandFormat(c) |
                                  (c.joins_hashes ? kJoinsHashesBit : 0) |
                                  kTakesBits[std::to_underlying(c.takes)]));
  out.push_back(static_cast<char>(c.op));
  AppendFixed64(&out, c.stamp);
  if (IsTimed(c.op)) {
    AppendVarint(&out, c.weight);
    AppendVarint(&out, c.now);
  }
  if (c.op == Op::kCloseSession) AppendVarint(&out, c.session);
  if (IsChange(c.op)) AppendBytes(&out, c.value);
  if (c.op == Op::kOpenSession && c.caller) AppendCaller(c, &out);
  if (!TakesSession(c.op)) return out;
  AppendVarint(&out, c.session);
  if (c.session != 0) {
    AppendVarint(&out, c.sequence);
    AppendVarint(&out, c.floor);
  }
  if (IsConditional(c.op)) AppendVarint(&out, c.expected);
  AppendBytes(&out, c.key);
  if (HasValue(c.op)) AppendBytes(&out, c.value);
  if (NamesAction(c.op)) {
    out.push_back(static_cast<char>(c.action));
    c.options.AppendTo(&out);
  }
  if (c.caller) AppendCaller(c, &out);
  if (c.old) {
    out.push_back(c.old->existed ? 1 : 0);
    if (c.old->existed) AppendBytes(&out, c.old->bytes);
  }
  return out;
}

absl::Status DecodeCommand(absl::string_view bytes, Command* command) {
  Reader in(bytes);
  uint8_t format = 0;
  uint8_t op = 0;
  command->joins_hashes = in.Byte(&format) && (format & kJoinsHashesBit) != 0;
  command->takes = (format & kTakesValueBit) != 0  ? Takes::kValue
                   : (format & kTakesTextBit) != 0 ? Takes::kText
                                                   : Takes::kNothing;
  format &= ~(kJoinsHashesBit | kTakesBits[std::to_underlying(command->takes)]);
  if (format < kFormat || format > kFormatOfLevel16) {
    return absl::InvalidArgumentError("command has an unknown format");
  }
  if (!in.Byte(&op)) return absl::InvalidArgumentError("truncated command");
  command->op = static_cast<Op>(op);
  command->stops_below = format == kFormatOfLevel15   ? 15
                         : format == kFormatOfLevel16 ? 16
                                                      : 0;
  if (!DecodeCommandFields(&in, command) ||
      (command->stops_below != 0 && command->op != Op::kDirectory) ||
      (format == kFormatWithOldValue && !DecodeOldValue(&in, command)) ||
      (format == kFormatWithCaller && !DecodeCaller(&in, command)) ||
      !in.done()) {
    return absl::InvalidArgumentError("malformed command");
  }
  return absl::OkStatus();
}

absl::StatusOr<Command> DecodeCommand(absl::string_view bytes) {
  Command command;
  absl::Status status = DecodeCommand(bytes, &command);
  if (!status.ok()) return status;
  return command;
}

uint64_t WeightOfCommand(absl::string_view bytes) {
  constexpr size_t kBeforeWeight = 2 + 8;
  uint64_t weight = 1;
  if (bytes.size() > kBeforeWeight && IsTimed(static_cast<Op>(bytes[1]))) {
    Reader(bytes.substr(kBeforeWeight)).Varint(&weight);
  }
  return std::max<uint64_t>(weight, 1);
}

bool IsCommandOf(Op op, absl::string_view bytes) {
  return bytes.size() > 1 && bytes[0] == static_cast<char>(kFormat) &&
         bytes[1] == static_cast<char>(op);
}

}  // namespace kv739::kv

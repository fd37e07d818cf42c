#include "kv/format/write_batch.h"

#include "kv/request/transaction.h"

namespace kv739::kv {
namespace {

constexpr uint8_t kBatchExistedFlag = 1;
constexpr uint8_t kBatchConditionalFlag = 2;

bool ReadWriteAction(Reader* in, Action* out) {
  uint8_t number = 0;
  const std::optional<Action> action =
      in->Byte(&number) ? ActionFromWire(number) : std::nullopt;
  if (!action) return false;
  *out = *action;
  return RowOf(*action).kind == ActionRow::Kind::kWrite;
}

}  // namespace

std::optional<std::vector<Command>> WritesOfBatch(const Command& batch) {
  Reader in(batch.value);
  uint64_t comparisons = 0;
  uint64_t count = 0;
  if (!in.Varint(&comparisons) || comparisons != 0 || !in.Varint(&count) ||
      count > kMaxTransactionSteps) {
    return std::nullopt;
  }
  std::vector<Command> writes(count, batch);
  for (Command& write : writes) {
    Action action = Action::kPut;
    Options options;
    if (!ReadWriteAction(&in, &action) || !options.ReadFrom(&in) ||
        !in.Bytes(&write.key) || !in.Bytes(&write.value)) {
      return std::nullopt;
    }
    SetAction(action, options, &write);
  }
  uint64_t others = 0;
  if (!in.Varint(&others) || others != 0 || !in.done()) return std::nullopt;
  return writes;
}

void AppendBatchAnswer(const BatchAnswer& answer, std::string* out) {
  const ApplyResult& result = answer.result;
  AppendVarint(out, answer.position);
  out->push_back(static_cast<char>(answer.label.action));
  out->push_back(
      static_cast<char>((result.existed ? kBatchExistedFlag : 0) |
                        (answer.label.variant ? kBatchConditionalFlag : 0)));
  out->push_back(static_cast<char>(result.code));
  out->push_back(static_cast<char>(result.type));
  AppendFixed64(out, result.version);
  AppendBytes(
      out, IsCollection(result.type) ? absl::string_view() : result.old_value);
}

bool ReadBatchAnswer(Reader* in, BatchAnswer* out) {
  ApplyResult& result = out->result;
  uint8_t flags = 0;
  uint8_t code = 0;
  if (!in->Varint(&out->position) || !ReadWriteAction(in, &out->label.action) ||
      !in->Byte(&flags) || !in->Byte(&code)) {
    return false;
  }
  result.existed = (flags & kBatchExistedFlag) != 0;
  out->label.variant = (flags & kBatchConditionalFlag) != 0;
  result.code = static_cast<ApplyCode>(code);
  return in->Enum(ValueType::kLast, &result.type) &&
         in->Fixed64(&result.version) && in->Bytes(&result.old_value);
}

}  // namespace kv739::kv

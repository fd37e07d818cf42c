#include "kv/read/view_read.h"

#include <string>

#include "kv/format/records.h"
#include "kv/read/joined_hash.h"
#include "kv/read/page_rules.h"
#include "kv/transaction/evaluation.h"

namespace kv739::kv {

absl::StatusOr<Result> ReadKeysOfView(const View& view, const SlotTable& slots,
                                      const Request& request) {
  const raft::GroupId group = request.group;
  PageRules rules;
  absl::Status status = rules.Read(view, group, &slots,
                                   {.passes_intents = true, .in_view = true});
  bool served = true;
  std::string record;
  std::string joined;
  const auto read = [&](absl::string_view key, bool /*shown*/) -> KeyState {
    const Slot slot = SlotOf(slots.function, key);
    served = served && slots.served[slot];
    absl::StatusOr<StoredValue> value = ReadValue(
        view, group, SlotBegin(group, slot) + std::string(key), &record);
    status.Update(value.status());
    if (!value.ok() || rules.Of(slot, key, *value) != Visibility::kVisible)
      return {};
    if (request.extension == nullptr)
      status.Update(JoinHash(view, group, slot, key, &*value, &joined));
    return {*value, rules.ClockOf(slot)};
  };
  Result result;
  if (const auto* reads = request.As<Transaction>()) {
    const Branch branch = ComparisonsHold(*reads, read) ? kThen : kElse;
    result = ResultOfTransaction(
        branch, EvaluateBranch(reads->branches[branch], read, 0));
  } else {
    const KeyState key = read(request.key, true);
    result.found = key.value.exists();
    result.item() =
        key.value.ItemAt(key.now).WithValue(std::string(key.value.bytes));
  }
  if (!status.ok()) return status;
  if (served) return result;
  return Failure(Code::kInvalidArgument, "a key is in another group's view");
}

}  // namespace kv739::kv

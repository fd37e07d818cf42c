#include "kv/transaction/most_bytes.h"

#include <algorithm>
#include <variant>

#include "kv/format/control.h"
#include "kv/format/write_batch.h"
#include "kv/slots/slots.h"
#include "raft/planted.h"

namespace kv739::kv {
namespace {

// A session rewrites its own record and one block of small answers.
constexpr uint64_t kSessionRecordBytes = 40 << 10;
constexpr uint64_t kSlotTableBytes = 128 << 10;

// A key is also in the records of its expiry, the index, the feed and a move.
uint64_t OverheadOf(absl::string_view key) { return 512 + 8 * key.size(); }

uint64_t StoredSize(const ValueSizes& stored, absl::string_view key) {
  return stored ? stored(key) : kMaxValueBytes;
}

bool RewritesValue(Action action) {
  return action == Action::kAppend || RowOf(action).keeps_version;
}

// Without the entry. A value that is written again is also in its event. A key
// that is only compared may expire, but not while it has an intent.
uint64_t MostBytesOfSteps(const Transaction& part, const ValueSizes& stored,
                          uint64_t most_rewritten, uint64_t most_returned,
                          bool finishes = false) {
  uint64_t bytes = part.receipts.size() * kSessionRecordBytes;
  uint64_t rewritten = 0;
  uint64_t returned = 0;
  ForEachKeyOf(part, [&](const std::string& key, Role, const Step* step) {
    if (step == nullptr && finishes) return;
    bytes += OverheadOf(key);
    if (step == nullptr) return;
    if (!step->IsWrite() && returned < most_returned) {
      returned += StoredSize(stored, key);
    } else if (RewritesValue(step->action) && rewritten < most_rewritten) {
      rewritten += StoredSize(stored, key);
    }
  });
  return bytes + 2 * std::min(rewritten, most_rewritten) +
         std::min(returned, most_returned);
}

uint64_t MostBytesOfControl(absl::string_view encoded,
                            const ValueSizes& stored) {
  const Control control = DecodeControl(encoded).value_or(Tick());
  if (const auto* prepare = std::get_if<Prepare>(&control)) {
    return encoded.size() +
           MostBytesOfSteps(prepare->part, stored, kMaxTransactionDataBytes, 0);
  }
  if (const auto* date = std::get_if<SetDate>(&control)) {
    uint64_t bytes = date->leases.empty() ? 0 : kSlotTableBytes;
    for (const Expire::Key& lease : date->leases) {
      bytes += OverheadOf(lease.key) + 2 * StoredSize(stored, lease.key);
    }
    return bytes;
  }
  return std::visit(
      [](const auto& one) {
        uint64_t bytes = 0;
        if constexpr (requires { one.keys.front().key; }) {
          for (const auto& due : one.keys) bytes += OverheadOf(due.key);
        } else if constexpr (requires { one.keys; }) {
          for (const std::string& key : one.keys) bytes += OverheadOf(key);
        }
        return bytes;
      },
      control);
}

// How often a write stores its key's old value again.
uint64_t CopiesOfOldValue(const Command& write, bool answers) {
  const bool blind = write.op == Op::kSet || write.options.Has(Option::kBlind);
  return (answers && !blind ? 1 : 0) + (RewritesValue(ActionOf(write)) ? 2 : 0);
}

uint64_t MostBytesOfBatch(const Command& batch, const ValueSizes& stored,
                          bool answers) {
  constexpr uint64_t kMostCopied = 3 * (kBatchOldValueBytes + kMaxValueBytes);
  uint64_t bytes = 0;
  uint64_t copied = 0;
  for (const Command& write :
       WritesOfBatch(batch).value_or(std::vector<Command>())) {
    bytes += OverheadOf(write.key);
    const uint64_t copies = CopiesOfOldValue(write, answers);
    if (copies > 0 && copied < kMostCopied) {
      copied += copies * StoredSize(stored, write.key);
    }
  }
  return bytes + std::min(copied, kMostCopied);
}

uint64_t MostBytesOfPage(absl::string_view encoded) {
  const absl::StatusOr<SlotChange> change = DecodeSlotChange(encoded);
  const auto* page = change.ok() ? std::get_if<ImportPage>(&*change) : nullptr;
  if (page == nullptr) return 0;
  uint64_t bytes = 0;
  for (const SlotRecord& one : page->records) bytes += OverheadOf(one.key());
  for (const Expire::Key& lease : page->handover.value_or(Handover()).leases) {
    bytes += OverheadOf(lease.key);
  }
  return bytes;
}

}  // namespace

uint64_t MostBytes(const Command& command, const ValueSizes& stored,
                   const Transaction* decoded) {
  const bool answers =
      command.session != 0 && !KV739_PLANTED(D7_an_answer_is_free);
  const auto of_steps = [&](const Transaction& part) {
    return MostBytesOfSteps(part, stored, kMaxTransactionDataBytes,
                            answers ? kMaxTransactionResultBytes : 0);
  };
  uint64_t bytes = 0;
  if (IsWrite(command.op)) {
    const uint64_t copies = CopiesOfOldValue(command, answers);
    if (copies > 0) bytes = copies * StoredSize(stored, command.key);
  } else if (command.op == Op::kWriteBatch) {
    bytes = MostBytesOfBatch(command, stored, answers);
  } else if (command.op == Op::kControl) {
    bytes = MostBytesOfControl(command.value, stored);
  } else if (command.op == Op::kSlots) {
    bytes = MostBytesOfPage(command.value);
  } else if (decoded != nullptr) {
    bytes = of_steps(*decoded);
  } else if (command.op == Op::kDecide) {
    bytes = of_steps(DecodeDecide(command.value).value_or(Decide()).own);
  } else if (TakesSession(command.op)) {
    bytes = of_steps(DecodeTransaction(command.value).value_or(Transaction()));
  }
  if (bytes == 0 && !TakesSession(command.op)) return 0;
  // The value is in the WAL, its record and its event.
  return bytes + OverheadOf(command.key) + 3 * command.value.size() +
         (command.session != 0 ? kSessionRecordBytes : 0);
}

uint64_t MostBytesToFinish(const Transaction& part, uint64_t value_bytes) {
  uint64_t bytes =
      MostBytesOfSteps(part, nullptr, value_bytes, 0, /*finishes=*/true);
  for (const std::vector<Step>& steps : part.branches) {
    for (const Step& step : steps) bytes += 2 * step.value.size();
  }
  return bytes;
}

bool NamesKeys(const raft::Entry& entry) {
  Command command;
  if (entry.kind != raft::EntryKind::kCommand || entry.data == nullptr ||
      !DecodeCommand(*entry.data, &command).ok()) {
    return false;
  }
  return TakesSession(command.op) ||
         (command.op == Op::kControl && IsEncodedFinish(command.value)) ||
         MostBytes(command) > 0;
}

}  // namespace kv739::kv

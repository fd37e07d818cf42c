#include "kv/transaction/open_transactions.h"

#include <utility>

#include "absl/algorithm/container.h"
#include "absl/functional/function_ref.h"
#include "kv/base/layout.h"
#include "kv/format/records.h"

namespace kv739::kv {
namespace {

constexpr uint8_t kDecisionFormat = 1;

constexpr auto kDecisionLayout = [](auto& decision) {
  return Seq(Constant(kDecisionFormat), decision.id,
             AtMost(decision.branch, kElse), decision.writers);
};

// Visits a space from its first open record on; 0: it has none. What lies
// before that are only tombstones.
absl::Status ScanOpen(
    const View& view, raft::GroupId group, Space space, uint64_t first,
    absl::FunctionRef<bool(raft::Index, absl::string_view)> take) {
  if (first == 0) return absl::OkStatus();
  bool sound = true;
  const absl::Status status = view.Scan(
      NumberedKey(group, space, first), NumberedKey(group, space, ~uint64_t{0}),
      [&](absl::string_view key, absl::string_view record) {
        uint64_t index = 0;
        sound =
            ParseNumberedKey(key, &index) && take(raft::Index(index), record);
        return sound;
      });
  return sound ? status : Damaged(group, "transaction record");
}

template <typename Map>
uint64_t FirstIndexOf(const Map& map) {
  return map.empty() ? 0 : map.begin()->first.value();
}

}  // namespace

std::optional<Decision> DecodeDecision(absl::string_view record) {
  return Decode<Decision>(record, kDecisionLayout);
}

absl::Status OpenTransactions::Restore(const View& view) {
  const auto first =
      ReadNumberPair(view, group_, MetaRecord::kOpenTransactions);
  if (!first.ok() || !*first) return first.status();
  absl::Status status =
      ScanOpen(view, group_, Space::kPrepared, (*first)->first,
               [this](raft::Index index, absl::string_view record) {
                 std::shared_ptr<Prepared> part = DecodePrepared(index, record);
                 if (part != nullptr) Insert(part);
                 return part != nullptr;
               });
  if (!status.ok()) return status;
  return ScanOpen(view, group_, Space::kDecisions, (*first)->second,
                  [this](raft::Index index, absl::string_view record) {
                    const std::optional<Decision> one = DecodeDecision(record);
                    if (one) Insert(index, *one);
                    return one.has_value();
                  });
}

const Decision* OpenTransactions::FindDecision(const TransactionId& id) const {
  const auto found = decided_at_.find(id);
  return found == decided_at_.end() ? nullptr : &decisions_.at(found->second);
}

raft::Index OpenTransactions::OldestPreparedIn(const std::vector<Slot>& slots,
                                               SlotFunction function) const {
  for (const auto& [index, part] : prepared_) {
    for (const KeyUse& use : part->keys) {
      if (absl::c_binary_search(slots, SlotOf(function, use.key))) return index;
    }
  }
  return {};
}

void OpenTransactions::Add(std::shared_ptr<Prepared> prepared, Batch* batch) {
  const raft::Index index = prepared->index;
  const std::string record = EncodePrepared(*prepared);
  prepared->bytes = record.size();
  batch->Put(NumberedKey(group_, Space::kPrepared, index.value()), record);
  Insert(std::move(prepared));
  undo_.emplace_back([this, index] { ErasePrepared(index); });
}

void OpenTransactions::RemovePrepared(raft::Index index, Batch* batch) {
  batch->Delete(NumberedKey(group_, Space::kPrepared, index.value()));
  undo_.emplace_back([this, part = ErasePrepared(index)] { Insert(part); });
}

void OpenTransactions::Add(raft::Index index, Decision decision, Batch* batch) {
  batch->Put(NumberedKey(group_, Space::kDecisions, index.value()),
             Encode(decision, kDecisionLayout));
  Insert(index, std::move(decision));
  undo_.emplace_back([this, index] { EraseDecision(index); });
}

void OpenTransactions::RemoveDecision(raft::Index index, Batch* batch) {
  if (!decisions_.contains(index)) return;
  batch->Delete(NumberedKey(group_, Space::kDecisions, index.value()));
  undo_.emplace_back([this, index, decision = EraseDecision(index)] {
    Insert(index, decision);
  });
}

void OpenTransactions::WriteTo(Batch* batch) const {
  if (undo_.empty()) return;
  batch->Put(
      MetaRecordKey(group_, MetaRecord::kOpenTransactions),
      EncodeNumberPair({FirstIndexOf(prepared_), FirstIndexOf(decisions_)}));
}

void OpenTransactions::Rollback() {
  for (; !undo_.empty(); undo_.pop_back()) undo_.back()();
}

void OpenTransactions::Insert(std::shared_ptr<const Prepared> prepared) {
  intents_.Add(prepared.get());
  (prepared->id.piece() == 0 ? prepared_bytes_ : piece_bytes_) +=
      prepared->bytes;
  finish_bytes_ += prepared->finish_bytes;
  const raft::Index index = prepared->index;
  prepared_.emplace(index, std::move(prepared));
}

void OpenTransactions::Insert(raft::Index index, Decision decision) {
  decided_at_[decision.id] = index;
  decisions_.emplace(index, std::move(decision));
}

std::shared_ptr<const Prepared> OpenTransactions::ErasePrepared(
    raft::Index index) {
  std::shared_ptr<const Prepared> part =
      std::move(prepared_.extract(index).mapped());
  intents_.Remove(part.get());
  (part->id.piece() == 0 ? prepared_bytes_ : piece_bytes_) -= part->bytes;
  finish_bytes_ -= part->finish_bytes;
  return part;
}

Decision OpenTransactions::EraseDecision(raft::Index index) {
  Decision decision = std::move(decisions_.extract(index).mapped());
  decided_at_.erase(decision.id);
  return decision;
}

}  // namespace kv739::kv

#include "kv/request/range.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "kv/request/transaction.h"
#include "raft/planted.h"

namespace kv739::kv {
namespace {

// This many values of the largest size still fit one transaction.
constexpr uint32_t kSafeDeletionKeys =
    kMaxTransactionDataBytes / kMaxValueBytes / 2;
static_assert(kMaxScanKeys <= kMaxTransactionSteps);

}  // namespace

Request RangeRequest(ScanRequest range, bool stale) {
  Request request;
  request.action = Action::kRange;
  request.stale = stale;
  request.scan = std::make_shared<ScanRequest>(std::move(range));
  return request;
}

std::optional<Slot> SlotOfPrefix(SlotFunction function,
                                 absl::string_view prefix) {
  const size_t open = prefix.find('{');
  const size_t close = prefix.find('}', open);
  if (function != SlotFunction::kTag || close == absl::string_view::npos ||
      close == open + 1) {
    return std::nullopt;
  }
  return TagSlotOf(prefix);
}

const char* NameOf(RangeMethod method) {
  switch (method) {
    case RangeMethod::kTag:
      return "tag";
    case RangeMethod::kIndex:
      return "index";
    case RangeMethod::kIndexIncomplete:
      return "index_incomplete";
    case RangeMethod::kAllSlots:
      break;
  }
  return "all_slots";
}

const char* AdviceFor(RangeMethod method) {
  if (!IsSlow(method)) return "";
  if (method == RangeMethod::kIndexIncomplete) {
    return "each page searched all slots, because the index of the namespace "
           "is still being built; `kv739 namespace list` shows when it is "
           "ready";
  }
  return "each page searched all slots; pages are fast if there is an upper "
         "bound "
         "or a prefix, and the range lies within a sorted namespace (--sorted "
         "of "
         "`kv739 namespace add` or `set`), or within one {tag} of a cluster "
         "with "
         "hash_tags=on";
}

RangeJob::RangeJob(Kind kind, std::string from, std::string to, bool stale)
    : kind_(kind), stale_(stale && kind == Kind::kCount) {
  range_.from = std::move(from);
  range_.to = std::move(to);
  range_.keys_only = true;
}

Request RangeJob::Next() const {
  return deletion_ ? *deletion_ : RangeRequest(range_, stale_);
}

bool RangeJob::Add(const Result& result) {
  if (deletion_) return AddDeletion(result);
  if (result.ok()) AddPage(*result.page);
  return result.ok();
}

void RangeJob::AddPage(const ScanPage& page) {
  method_ = std::max(method_, page.method.value_or(method_));
  more_ = page.more;
  if (kind_ == Kind::kCount || page.entries.empty()) {
    keys_ += page.entries.size();
    if (more_) range_.from = page.next_from;
    return;
  }
  Transaction transaction;
  transaction.branches[kThen].reserve(page.entries.size());
  for (const ScanPage::Entry& entry : page.entries) {
    transaction.branches[kThen].push_back({Action::kDelete, entry.key});
  }
  Request& deletion = deletion_.emplace();
  deletion.action = Action::kTransaction;
  deletion.key = transaction.first_key();
  deletion.SetBody(std::move(transaction));
  after_page_ = page.next_from;
  if (KV739_PLANTED(N3_deletion_stops_after_a_page)) more_ = false;
}

bool RangeJob::AddDeletion(const Result& result) {
  if (result.code == Code::kValueTooLarge &&
      range_.key_limit() > kSafeDeletionKeys) {
    range_.max_keys = kSafeDeletionKeys;
    deletion_.reset();
    more_ = true;
    return true;
  }
  if (!result.ok()) return false;
  const std::vector<StepResult>& deleted = result.transaction->results;
  keys_ += KV739_PLANTED(N3_deletion_counts_missing_keys)
               ? std::ssize(deleted)
               : std::ranges::count_if(deleted, &StepResult::found);
  deletion_.reset();
  if (more_) range_.from = std::move(after_page_);
  return true;
}

}  // namespace kv739::kv

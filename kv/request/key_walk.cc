#include "kv/request/key_walk.h"

#include <memory>
#include <vector>

#include "raft/planted.h"

namespace kv739::kv {
namespace {

// This many values of the largest size still fit one transaction.
constexpr size_t kSafeDeletionKeys =
    kMaxTransactionDataBytes / kMaxValueBytes / 2;

}  // namespace

Request KeyDeletion::Next() const {
  Transaction transaction;
  transaction.branches[kThen].reserve(NextKeys());
  for (size_t n = 0; n < NextKeys(); ++n) {
    transaction.branches[kThen].push_back({Action::kDelete, queue_[n]});
  }
  // With keys from a malformed page, it is a request that servers reject.
  return RequestExtendedAsNeeded(transaction).value_or(Request());
}

bool KeyDeletion::Add(const Result& result) {
  const size_t keys = NextKeys();
  if (result.code == Code::kValueTooLarge && keys > kSafeDeletionKeys) {
    max_keys_ = kSafeDeletionKeys;
    return true;
  }
  unknown_ = result.code == Code::kUnknown ? keys : 0;
  if (!result.ok()) return false;
  const std::vector<StepResult>& steps = result.transaction->results;
  deleted_ += KV739_PLANTED(N3_deletion_counts_missing_keys)
                  ? std::ssize(steps)
                  : std::ranges::count_if(steps, &StepResult::found);
  queue_.erase(queue_.begin(), queue_.begin() + static_cast<ptrdiff_t>(keys));
  return true;
}

KeyWalk::KeyWalk(Kind kind, Request first, uint64_t limit)
    : kind_(kind),
      request_(std::move(first)),
      position_(*request_.scan),
      left_(limit == 0 ? UINT64_MAX : limit),
      more_(position_.slot < kSlotCount) {
  if (kind != Kind::kList) position_.keys_only = true;
  position_.counts = kind == Kind::kCount && request_.IsRange() &&
                     !position_.reverse && limit == 0;
  if (kind != Kind::kDelete) return;
  request_.stale = position_.reverse = false;
  request_.extension = Extend();  // long keys are deleted too
}

void KeyWalk::SelectSlots(SlotFunction function,
                          std::function<bool(Slot)> selected) {
  function_ = function;
  selected_ = std::move(selected);
  MoveTo(position_.slot, position_.from);
}

Request KeyWalk::Next() const {
  if (!deletion_.queue().empty()) return deletion_.Next();
  Request request = request_;
  request.scan = std::make_shared<ScanRequest>(position_);
  if (left_ < position_.key_limit()) {
    request.scan->max_keys = static_cast<uint32_t>(left_);
  }
  return request;
}

bool KeyWalk::Add(const Result& result) {
  const size_t queued = deletion_.queue().size();
  if (queued > 0 ? !deletion_.Add(result) : !result.ok()) return false;
  if (queued == 0) AddPage(*result.page);
  if (deletion_.queue().empty()) {
    MoveTo(after_page_.first, std::move(after_page_.second));
  } else if (deletion_.queue().size() < queued && request_.IsRange()) {
    position_.from = deletion_.queue().front();
  }
  return true;
}

void KeyWalk::AddPage(const ScanPage& page) {
  method_ = std::max(method_, page.method.value_or(method_));
  more_ = page.more;
  after_page_ = {page.next_slot, page.next_from};
  found_ += page.count.value_or(0);
  for (const ScanPage::Entry& entry : page.entries) {
    if (left_ == 0 || !Includes(entry.key)) continue;
    --left_;
    ++found_;
    if (kind_ != Kind::kDelete) continue;
    deletion_.Push(entry.key);
    if (KV739_PLANTED(N3_deletion_stops_after_a_page)) more_ = false;
  }
}

void KeyWalk::MoveTo(uint32_t slot, std::string from) {
  if (!more_) return;
  if (request_.IsRange()) return position_.ContinueAt(std::move(from));
  while (selected_ && slot < kSlotCount &&
         !selected_(static_cast<Slot>(slot))) {
    ++slot;
    from.clear();
  }
  more_ = slot < kSlotCount;
  position_.slot = slot;
  position_.from = std::move(from);
}

}  // namespace kv739::kv

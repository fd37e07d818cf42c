#include "server/redis/execution/hand_overs.h"

#include <map>
#include <string>

#include "kv/base/checksum.h"
#include "raft/planted.h"
#include "server/redis/commands/held_elements.h"

namespace kv739::redis {
namespace {

constexpr absl::Duration kSettlePause = absl::Milliseconds(25);
constexpr int kMostSettleAttempts = 16;
constexpr size_t kMostSettledAtOnce = 1000;
// The rest of the hold is for putting the element back.
constexpr absl::Duration kDeliveryTimeout = absl::Milliseconds(kHeldMs * 2 / 3);

void EndDelivery(HandOvers::Entry* entry) {
  entry->returns = !std::exchange(entry->is_delivered, nullptr)() &&
                   !KV739_PLANTED(Y5_undelivered_element_is_dropped);
}

}  // namespace

// The entries of one list and one caller, as one job.
class HandOvers::Settlement final : public LocalOwner {
 public:
  Settlement(HandOvers* owner, std::vector<Entry> entries)
      : owner_(*owner), entries_(std::move(entries)) {
    ++owner_.settling_;
  }

  Job MakeJob() const {
    Call call{.handler = SettleHeldElements,
              .arguments = {"", entries_[0].held.list},
              .may_write = true,
              .seed = kv::ChecksumOf(entries_[0].held.order)};
    for (const Entry& entry : entries_) {
      call.arguments.push_back(entry.held.order);
      call.arguments.emplace_back(entry.returns ? "1" : "0");
    }
    return {.calls = {std::move(call)}, .identity = entries_[0].identity};
  }

  void OnReply(const Job& /*job*/, std::string /*reply*/,
               bool gave_up) override {
    --owner_.settling_;
    for (Entry& entry : entries_) {
      if (gave_up && ++entry.attempts < kMostSettleAttempts)
        owner_.Add(std::move(entry));
    }
  }
  bool IsFull() const override { return false; }
  void TakeBack(Job /*job*/) override {}

 private:
  HandOvers& owner_;
  std::vector<Entry> entries_;
};

void HandOvers::Add(Entry entry) {
  entries_.push_back(std::move(entry));
  if (std::exchange(scheduled_, true)) return;
  backend_->After(kSettlePause, [this] { Settle(); });
}

bool HandOvers::OnClosed(uint64_t client) {
  bool returns = false;
  for (Entry& entry : entries_) {
    if (entry.client != client || !entry.is_delivered) continue;
    EndDelivery(&entry);
    returns = returns || entry.returns;
  }
  return returns;
}

void HandOvers::Settle() {
  scheduled_ = false;
  std::map<std::pair<std::string, std::string>, std::vector<Entry>> lists;
  for (Entry& entry : std::exchange(entries_, {})) {
    if (entry.is_delivered && entry.is_delivered()) EndDelivery(&entry);
    if (entry.is_delivered &&
        backend_->MonotonicTime() > entry.replied_at + kDeliveryTimeout)
      entry.give_up();
    std::vector<Entry>* const same =
        entry.is_delivered
            ? nullptr
            : &lists[{entry.held.list, CredentialsOf(*entry.identity)}];
    if (same == nullptr || same->size() == kMostSettledAtOnce) {
      Add(std::move(entry));
    } else {
      same->push_back(std::move(entry));
    }
  }
  for (auto& [list, entries] : lists) {
    const auto settlement =
        std::make_shared<Settlement>(this, std::move(entries));
    executor_->Submit(settlement, {settlement->MakeJob()});
  }
}

}  // namespace kv739::redis

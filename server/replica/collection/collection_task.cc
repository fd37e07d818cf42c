#include "server/replica/collection/collection_task.h"

#include <memory>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/replica/collection/page_collector.h"

namespace kv739::server {
namespace {

constexpr size_t kMaxAwaitRequests = 65536;

class CollectionTask final : public ReplicaTask {
 public:
  explicit CollectionTask(TaskContext context) : context_(context) {}

  void OnRequest(Operation request) override {
    if (waiters_.size() >= kMaxAwaitRequests) {
      return context_.Answer(
          request,
          kv::Failure(kv::Code::kOverloaded,
                      absl::StrCat("more than ", kMaxAwaitRequests,
                                   " keys are awaited in this group")));
    }
    kv::Result state = StateOf(request.key);
    if (!state.ok() ||
        state.version != request.As<kv::AwaitedVersion>()->version) {
      return context_.Answer(request, std::move(state));
    }
    request.deadline_nanos =
        context_.turn().now_nanos + uint64_t{request.wait_ms} * 1'000'000;
    next_end_nanos_ = std::min(next_end_nanos_, request.deadline_nanos);
    std::string key = request.key;
    waiters_.emplace(std::move(key), std::move(request));
  }

  void OnProgress() override {
    for (const std::string& key : changes_->written) {
      for (auto at = waiters_.find(key); at != waiters_.end();
           at = waiters_.find(key)) {
        Answer(at);
      }
    }
    changes_->written.clear();
    for (const std::string& start : std::exchange(changes_->dropped, {})) {
      collector_.Add(start);
    }
  }

  void Tick() override {
    if (!leads_) return;
    collector_.Tick();
    CheckSomeWaiters();
    const uint64_t now = context_.turn().now_nanos;
    const bool slots_changed = slots_ != context_.machine().slots();
    slots_ = context_.machine().slots();
    if (slots_changed || now >= next_end_nanos_) {
      AnswerUpTo(slots_changed ? UINT64_MAX : now);
    }
  }

  void OnRoleChanged(bool leads) override {
    leads_ = leads;
    *changes_ = {};
    context_.NoteCollectionsIn(leads ? changes_ : nullptr);
    collector_.Reset(leads);
    if (!leads) AnswerUpTo(UINT64_MAX);
  }
  void Stop() override { OnRoleChanged(/*leads=*/false); }
  bool Busy() const override { return !waiters_.empty() || collector_.busy(); }

 private:
  using Waiters = std::multimap<std::string, Operation>;

  kv::Result StateOf(const std::string& key) const {
    const absl::StatusOr<kv::Value> value = context_.machine().Get(key);
    if (!value.ok()) {
      return kv::Failure(kv::Code::kUnavailable,
                         std::string(value.status().message()));
    }
    if (!value->served) return kv::Failure(kv::Code::kWrongGroup, kSlotNotHere);
    kv::Result state;
    state.version = value->version;
    state.found = state.version != 0;
    if (kv::IsCollection(value->type)) state.value = std::string(value->value);
    return state;
  }

  void Answer(Waiters::iterator waiter) {
    Operation request = std::move(waiters_.extract(waiter).mapped());
    request.deadline_nanos = UINT64_MAX;
    context_.Answer(
        request, leads_ ? StateOf(request.key) : context_.NotLeader(request));
  }

  // A blind put does not learn that it replaces a stream.
  void CheckSomeWaiters() {
    constexpr int kChecksPerTick = 8;
    auto next = waiters_.upper_bound(checked_);
    for (int n = 0; n < kChecksPerTick && next != waiters_.end(); ++n) {
      const auto waiter = next++;
      checked_ = waiter->first;
      const auto seen = waiter->second.As<kv::AwaitedVersion>()->version;
      if (seen != 0 && seen != StateOf(checked_).version) Answer(waiter);
    }
    if (next == waiters_.end()) checked_.clear();
  }

  void AnswerUpTo(uint64_t nanos) {
    // Later ones are answered together, so that this loop runs seldom.
    constexpr uint64_t kPauseNanos = 100'000'000;
    for (auto next = waiters_.begin(); next != waiters_.end();) {
      const auto waiter = next++;
      if (waiter->second.deadline_nanos <= nanos) Answer(waiter);
    }
    next_end_nanos_ = waiters_.empty() ? UINT64_MAX : nanos + kPauseNanos;
  }

  TaskContext context_;
  bool leads_ = false;
  const std::shared_ptr<kv::CollectionChanges> changes_ =
      std::make_shared<kv::CollectionChanges>();
  std::shared_ptr<const kv::SlotTable> slots_;
  Waiters waiters_;      // by key
  std::string checked_;  // the last key
  uint64_t next_end_nanos_ = UINT64_MAX;
  PageCollector collector_{context_};
};

}  // namespace

const TaskType kCollectionTask{NewTask<CollectionTask>, std::nullopt,
                               std::nullopt, kv::ActionRow::Kind::kAwait};

}  // namespace kv739::server

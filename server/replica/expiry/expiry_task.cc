#include "server/replica/expiry/expiry_task.h"

#include <algorithm>
#include <iterator>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "kv/format/records.h"
#include "raft/planted.h"
#include "server/replica/expiry/expiry_schedule.h"

namespace kv739::server {
namespace {

// One round searches in the background, then proposes what it has found.
constexpr size_t kSlotsOfRound = 1024;
constexpr size_t kKeysOfRound = 16 * kv::kMaxExpiredKeys;
// Between ticks of the log. A lease can gain so much at a restart.
constexpr kv::Millis kTickSoonMs = 1000;
constexpr kv::Millis kTickLaterMs = 10'000;
constexpr kv::Millis kSoonMs = 60'000;
constexpr kv::Millis kMaxBacklogMs = 10'000;
// Applying an entry reads its values. Their size is estimated from a sample.
constexpr size_t kValueBytesOfEntry = 4 << 20;
constexpr size_t kKeysPerSample = 16;
// During a backlog, one round in this time removes only watched keys.
constexpr kv::Millis kWatchedRoundMs = 500;
constexpr size_t kKeysExaminedInSlot = 1024;

struct ExpiryRound {
  std::vector<kv::DueSearch> searches;
  std::vector<kv::Millis> next;  // for each search that was made
  std::vector<kv::Expire::Key> keys;
  std::vector<size_t> sampled_bytes;      // for every kKeysPerSample-th key
  std::vector<kv::Subscription> watched;  // if any, it takes only their keys
  absl::Status status;
  size_t entries = 0;  // in flight
  bool failed = false;

  bool IsFull() const {
    return !watched.empty() || searches.size() == kSlotsOfRound ||
           keys.size() == kKeysOfRound;
  }
  void Search(const kv::View& view, raft::GroupId group) {
    status = kv::FindDueKeys(view, group, searches, kKeysOfRound, &keys, &next);
  }
  void SearchWatched(const kv::View& view, raft::GroupId group) {
    kv::FeedTable filter;
    for (const kv::Subscription& one : watched) filter.Add(one);
    for (const kv::DueSearch& search : searches) {
      std::vector<kv::Expire::Key> due;
      const auto left =
          kv::FindDueKeys(view, group, search, kKeysExaminedInSlot, &due);
      status = left.status();
      next.push_back(left.value_or(0));
      for (kv::Expire::Key& one : due) {
        if (filter.Covers(one.key)) keys.push_back(std::move(one));
      }
      if (!status.ok() || keys.size() >= kKeysOfRound) return;
    }
  }
  void Sample(const kv::View& view, raft::GroupId group,
              kv::SlotFunction function) {
    std::string key;
    std::string record;
    for (size_t n = 0; n < keys.size(); n += kKeysPerSample) {
      kv::SetDataKey(group, function, keys[n].key, &key);
      sampled_bytes.push_back(
          view.Get(key, &record).value_or(false) ? record.size() : 0);
    }
  }
};

class ExpiryTask final : public ReplicaTask {
 public:
  explicit ExpiryTask(TaskContext context) : context_(context) {}

  void Tick() override {
    if (!Update()) return;
    const kv::Millis now = context_.now();
    const kv::Millis next = schedule_->next();
    if (next < now) StartRound();
    const kv::Millis interval =
        next < now + kSoonMs ? kTickSoonMs : kTickLaterMs;
    if (next != kv::kNoExpiry &&
        now >= context_.machine().clock().now + interval) {
      context_.RequestTick();
    }
  }
  void OnProgress() override { Update(); }
  void OnRoleChanged(bool /*leads*/) override { Reset(); }
  // The clock resumes from the last entry.
  void BeginStop() override {
    if (!Busy() || !context_.ready() || context_.writes().paused()) return;
    context_.Propose(kv::Op::kControl, kv::EncodeControl(kv::Tick()))
        .IgnoreError();
  }
  void Stop() override {
    stopped_ = true;
    Reset();
  }

  bool Busy() const override {
    return schedule_ != nullptr && schedule_->next() != kv::kNoExpiry;
  }
  void AddStats(ReplicaStats* stats) const override {
    stats->data_model.expired_keys = context_.machine().expired_keys();
    stats->data_model.expiry_backlog_ms = backlog_ms_;
  }

 private:
  using Round = std::shared_ptr<ExpiryRound>;

  void Reset() {
    schedule_ = nullptr;
    unexamined_.reset();
    round_ = nullptr;
    behind_since_.reset();
    backlog_ms_ = next_watched_round_ = 0;
    context_.writes().expiry().Set(0, false);
  }

  // Takes in what was applied. False if there is nothing for a leader to do.
  bool Update() {
    const kv::StateMachine& machine = context_.machine();
    if (!machine.clock().has_expiries || stopped_ || !context_.ready())
      return false;
    std::shared_ptr<const kv::SlotTable> table = machine.slots();
    if (table == nullptr) return false;
    if (schedule_ == nullptr) schedule_ = std::make_unique<ExpirySchedule>();
    if (unexamined_) unexamined_->SetTable(table);
    schedule_->SetTable(std::move(table));
    const kv::Millis now = context_.now();
    for (const auto& [slot, expiry] : context_.TakeNewExpiries()) {
      schedule_->Note(slot, expiry, now);
      if (unexamined_) unexamined_->Note(slot, expiry, now);
    }
    // A key that an intent holds is overdue, but is no sign of overload.
    backlog_ms_ =
        behind_since_
            ? now - std::min(now, std::max(*behind_since_, schedule_->next()))
            : 0;
    context_.writes().expiry().Set(schedule_->next(),
                                   backlog_ms_ >= kMaxBacklogMs);
    return true;
  }

  void StartRound() {
    if (round_ != nullptr) return;
    round_ = std::make_shared<ExpiryRound>();
    const kv::Millis now = context_.now();
    if (behind_since_ && now >= next_watched_round_ &&
        !KV739_PLANTED(T6_watched_keys_wait_for_the_backlog)) {
      // The subscription of a backup has no time.
      std::ranges::copy_if(
          context_.machine().feed().table().subscriptions(),
          std::back_inserter(round_->watched),
          [now](const kv::Subscription& one) { return one.until >= now; });
      if (!unexamined_) unexamined_ = *schedule_;
    }
    round_->searches = round_->watched.empty()
                           ? schedule_->TakeDue(now, kSlotsOfRound)
                           : unexamined_->TakeDue(now, kv::kSlotCount);
    if (round_->searches.empty()) return EndRound();
    context_.Run(TaskPort::Priority::kBackground,
                 [this, round = round_, group = context_.group(),
                  function = context_.machine().slots()->function](
                     const TaskPort& port) {
                   const std::unique_ptr<kv::View> view = port.NewView();
                   round->watched.empty() ? round->Search(*view, group)
                                          : round->SearchWatched(*view, group);
                   round->Sample(*view, group, function);
                   port.Post([this, round] { Fetch(round); });
                 });
  }

  // Once the entries are in the log, clients' writes would wait for the disk.
  void Fetch(const Round& round) {
    if (round->keys.empty()) return OnFound(round);
    kv::ColdKeys cold;
    for (const kv::Expire::Key& due : round->keys) cold.keys.push_back(due.key);
    context_.Fetch(std::move(cold), [this, round] { OnFound(round); });
  }

  void OnFound(const Round& round) {
    if (absl::IsDataLoss(round->status))
      context_.OnDamage(round->status.message());
    if (round != round_ || !Update()) return;
    round->failed = !round->status.ok();
    const kv::Intents& intents = context_.machine().transactions().intents();
    kv::Expire expire;
    size_t bytes = 0;
    for (size_t n = 0; n < round->keys.size(); ++n) {
      kv::Expire::Key& due = round->keys[n];
      if (intents.Blocks({due.key, true})) {
        schedule_->Note(schedule_->SlotOf(due.key), due.expiry, context_.now());
        continue;
      }
      expire.keys.push_back(std::move(due));
      bytes += round->sampled_bytes[n / kKeysPerSample];
      if (expire.keys.size() == kv::kMaxExpiredKeys ||
          bytes >= kValueBytesOfEntry) {
        Propose(std::exchange(expire, {}));
        bytes = 0;
      }
    }
    if (!expire.keys.empty()) Propose(std::move(expire));
    if (round->entries == 0) EndRound();
  }

  void Propose(kv::Expire expire) {
    ++round_->entries;
    const auto weight = static_cast<uint32_t>(expire.keys.size());
    context_.Propose(std::move(expire), weight,
                     [this, weight, round = round_](const kv::Result& result) {
                       if (result.ok())
                         context_.writes().expiry().OnRemoved(weight);
                       round->failed = round->failed || !result.ok();
                       if (--round->entries == 0 && round == round_ && Update())
                         EndRound();
                     });
  }

  void EndRound() {
    const Round round = std::exchange(round_, nullptr);
    const kv::Millis now = context_.now();
    for (size_t n = 0; n < round->searches.size(); ++n) {
      const kv::DueSearch& search = round->searches[n];
      const bool done = !round->failed && n < round->next.size();
      const kv::Millis next = done ? round->next[n] : search.from;
      if (round->watched.empty()) {
        schedule_->Note(search.slot, next, now);
      } else {  // the other rounds find what it has skipped
        unexamined_->Note(search.slot, std::max(next, search.now), now);
      }
    }
    schedule_->Recompute(now);
    if (!round->watched.empty()) next_watched_round_ = now + kWatchedRoundMs;
    if (!round->IsFull()) {
      behind_since_.reset();
      unexamined_.reset();
    } else if (!behind_since_) {
      behind_since_ = now;
    }
    Update();
    if (round->IsFull() && !round->failed) StartRound();
  }

  TaskContext context_;
  bool stopped_ = false;
  // Of a leader whose group has had an expiry.
  std::unique_ptr<ExpirySchedule> schedule_;
  Round round_;
  std::optional<kv::Millis> behind_since_;  // every round since then was full
  kv::Millis backlog_ms_ = 0;
  kv::Millis next_watched_round_ = 0;
  std::optional<ExpirySchedule> unexamined_;  // by those rounds
};

}  // namespace

const TaskType kExpiryTask{NewTask<ExpiryTask>, std::nullopt, std::nullopt};

}  // namespace kv739::server

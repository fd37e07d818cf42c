#include "server/replica/expiry/date_task.h"

#include <algorithm>
#include <cstdlib>
#include <memory>
#include <optional>
#include <string>
#include <tuple>
#include <utility>

#include "kv/base/fields.h"
#include "kv/slots/lease_index.h"
#include "raft/planted.h"
#include "server/log/logging.h"
#include "server/replica/expiry/date_poll.h"

namespace kv739::server {
namespace {

// A working leader only keeps the start date current, in case dates are set.
constexpr int64_t kPollIntervalMs = 10'000;
constexpr int64_t kAskAgainMs = 100;
// For further voters, while those that have responded disagree.
constexpr int64_t kWaitForAllMs = 1000;
constexpr int64_t kWaitForMajorityMs = 3000;
// No date is later. It keeps sums of dates from overflowing.
constexpr uint64_t kLastDateMs = uint64_t{1} << 60;

// A response repeats the question, and adds the dates.
struct DateMessage {
  uint64_t poll = 0;
  uint64_t asked_ms = 0;
  bool responds = false;
  uint64_t date_ms = 0;
  uint64_t steady_date_ms = 0;

  static auto Fields(auto& self) {
    return std::tie(self.poll, self.asked_ms, self.responds, self.date_ms,
                    self.steady_date_ms);
  }
};

class DateTask final : public ReplicaTask {
 public:
  explicit DateTask(TaskContext context)
      : context_(context),
        date_at_zero_(static_cast<int64_t>(context.WallMillis()) - Now()) {}

  void OnRoleChanged(bool /*leads*/) override {
    Reset();
    next_poll_ms_ = 0;
    Advance();  // the responses arrive while its first entry is committed
  }
  void Tick() override { Advance(); }
  void Stop() override { Reset(); }
  bool Busy() const override { return round_ != nullptr; }

  void Advance() override {
    if (round_ == nullptr && IsPollDue()) {
      round_ = std::make_shared<Round>(
          DatePoll(context_.core().Status().configuration.voters),
          context_.Random(), Now());
    }
    if (round_ == nullptr) return;
    if (round_->entry) {
      if (context_.machine().applied().index >= round_->entry) Finish();
    } else if (!round_->searches) {
      Ask();
      if (context_.clock_runs()) Decide();
    }
  }

  void OnMessage(raft::NodeId from, absl::string_view payload) override {
    const auto message = kv::DecodeFields<DateMessage>(
        absl::ClippedSubstr(payload, 2 + sizeof(raft::GroupId)));
    if (!message) return;
    if (!message->responds) return Send(from, WithDates(*message));
    Take(from, *message);
    Wake();
  }

 private:
  struct Round {
    DatePoll poll;
    uint64_t id = 0;
    int64_t began_ms = 0;
    int64_t ask_at_ms = 0;
    bool searches = false;  // for leases
    raft::Index entry = {};
  };

  int64_t Now() const {
    return static_cast<int64_t>(context_.MonotonicNanos() / 1'000'000);
  }
  int64_t start_date() const { return context_.machine().clock().start_date; }

  bool IsPollDue() const {
    if (!context_.core().IsLeader()) return false;
    if (!context_.ready()) return start_date() != kv::kNoStartDate;
    return context_.machine().clock().has_expiries && Now() >= next_poll_ms_ &&
           context_.writes().expiry().next() != kv::kNoExpiry;
  }

  void Reset() {
    round_ = nullptr;
    Poll(false);
  }
  void Finish() {
    Reset();
    next_poll_ms_ = Now() + kPollIntervalMs;
    context_.NoteDatesChecked();
  }

  DateMessage WithDates(DateMessage message) const {
    message.responds = true;
    message.date_ms = context_.WallMillis();
    message.steady_date_ms =
        std::min<uint64_t>(message.date_ms, date_at_zero_ + Now());
    return message;
  }

  void Send(raft::NodeId to, const DateMessage& message) {
    std::string payload = {1, 0};  // format and type
    kv::AppendFixed64(&payload, context_.group().value());
    context_.Send(
        to, {NodeMessage::Kind::kDate, payload + kv::EncodeFields(message)});
  }

  void Ask() {
    if (Now() < round_->ask_at_ms) return;
    round_->ask_at_ms = Now() + kAskAgainMs;
    const DateMessage question{round_->id, static_cast<uint64_t>(Now())};
    for (const raft::NodeId voter : round_->poll.Missing()) {
      voter == context_.options().self ? Take(voter, WithDates(question))
                                       : Send(voter, question);
    }
  }

  void Take(raft::NodeId from, const DateMessage& response) {
    if (round_ == nullptr || response.poll != round_->id) return;
    const auto bounded = [](uint64_t ms) {
      return static_cast<int64_t>(std::min(ms, kLastDateMs));
    };
    round_->poll.Add(
        from, {bounded(response.date_ms), bounded(response.steady_date_ms),
               bounded(response.asked_ms), Now()});
  }

  void Decide() {
    const auto dates = round_->poll.StartDates(Now(), context_.now());
    const int64_t waited = Now() - round_->began_ms;
    if (!dates) {
      if (waited < kWaitForMajorityMs) return;
      // New keys would lose their time to a downtime that is confirmed later.
      return context_.ready() ? Finish() : Propose({kv::kNoStartDate});
    }
    const bool was_known = start_date() != kv::kNoStartDate;
    if (was_known &&
        std::abs(dates->latest - start_date()) <= kDateToleranceMs) {
      return Finish();
    }
    const bool agree = dates->latest - dates->earliest <= kDateToleranceMs;
    if (!agree && !round_->poll.Missing().empty() && waited < kWaitForAllMs)
      return;
    kv::SetDate entry{dates->latest};
    if (was_known && !context_.ready() &&
        !KV739_PLANTED(T9_downtime_is_not_counted)) {
      entry.downtime_ms = ConfirmedDowntime(*dates, start_date());
    }
    entry.downtime_ms == 0 ? Propose(std::move(entry))
                           : AddLeases(std::move(entry));
  }

  // No lease is written meanwhile, because the leader is not ready.
  void AddLeases(kv::SetDate entry) {
    round_->searches = true;
    context_.Run(
        TaskPort::Priority::kBackground,
        [this, entry = std::move(entry), round = round_,
         group = context_.group(), table = context_.machine().slots(),
         clock = context_.machine().clock().now](const TaskPort& port) mutable {
          auto leases =
              kv::FindServedLeases(*port.NewView(), group, table.get(), clock);
          port.Post([this, entry = std::move(entry), round,
                     leases = std::move(leases)]() mutable {
            if (round != round_) return;
            round->searches = false;
            if (leases.ok()) {
              entry.leases = *std::move(leases);
            } else {
              Forgo(&entry, leases.status());
            }
            Propose(std::move(entry));
          });
        });
  }

  void Forgo(kv::SetDate* entry, const absl::Status& why) const {
    LogWarn(
        EventType::kStorage, context_.group(), ": keys will expire ",
        entry->downtime_ms,
        " ms late, because the downtime cannot be counted: ", why.message());
    *entry = {entry->start_date};
  }

  // After a failure, the next tick decides again.
  void Propose(kv::SetDate entry) {
    if (context_.ready()) {
      context_.Propose(std::move(entry), 1, [](const kv::Result& /*any*/) {});
      return Finish();
    }
    auto position =
        context_.Propose(kv::Op::kControl, kv::EncodeControl(entry));
    if (!position.ok() && !entry.leases.empty()) {
      Forgo(&entry, position.status());
      position = context_.Propose(kv::Op::kControl, kv::EncodeControl(entry));
    }
    if (!position.ok()) return;
    round_->entry = position->index;
    Poll(true);
  }

  TaskContext context_;
  // By the date of this replica's start: the date when Now() was zero.
  const int64_t date_at_zero_;
  std::shared_ptr<Round> round_;
  int64_t next_poll_ms_ = 0;
};

}  // namespace

const TaskType kDateTask{NewTask<DateTask>, std::nullopt,
                         NodeMessage::Kind::kDate};

}  // namespace kv739::server

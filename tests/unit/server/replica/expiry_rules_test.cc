#include <gtest/gtest.h>

#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "server/replica/expiry/date_poll.h"
#include "server/replica/expiry_gate.h"

namespace kv739::server {
namespace {

constexpr int64_t kStartDate = 1'800'000'000'000;
constexpr int64_t kHourMs = 3'600'000;

// Of three voters, whose dates are `ahead` of the start date.
kv::Millis DowntimeByDates(const std::vector<int64_t>& ahead) {
  DatePoll poll({raft::NodeId(1), raft::NodeId(2), raft::NodeId(3)});
  uint64_t voter = 0;
  for (const int64_t ms : ahead) {
    poll.Add(raft::NodeId(++voter),
             {.date_ms = kStartDate + ms, .steady_date_ms = kStartDate + ms});
  }
  const std::optional<DatePoll::Range> dates = poll.StartDates(0, 0);
  return dates ? ConfirmedDowntime(*dates, kStartDate) : 0;
}

TEST(DatePollTest, OnlyAMajorityConfirmsADowntime) {
  constexpr kv::Millis kConfirmed = kHourMs - 2 * kDateToleranceMs;
  EXPECT_EQ(DowntimeByDates({kHourMs, kHourMs}), kConfirmed);
  EXPECT_EQ(DowntimeByDates({kHourMs, 99 * kHourMs, kHourMs}), kConfirmed);
  EXPECT_EQ(DowntimeByDates({-kHourMs, kHourMs, kHourMs}), kConfirmed);
  EXPECT_EQ(DowntimeByDates({kHourMs}), 0);
  EXPECT_EQ(DowntimeByDates({kHourMs, 0, 0}), 0);
}

TEST(ExpiryGateTest, ABacklogAdmitsLeasesAndOneExpiryForTwoRemovedKeys) {
  const HostOptions options;
  const std::shared_ptr<kv::StateMachine> machine;
  const std::unique_ptr<raft::Core> core;
  const ReplicaContext replica{
      options, raft::GroupId(), nullptr, nullptr,          nullptr,
      nullptr, machine,         core,    GroupClock({}, 0)};
  ExpiryGate gate(&replica);
  Operation session;
  session.action = kv::Action::kPut;
  session.options.Set(kv::Option::kTtl, 1000);
  Operation lease;
  lease.action = kv::Action::kPut;
  lease.options = session.options;
  lease.options.Set(kv::Option::kLease, 1);

  gate.Set(0, /*overloaded=*/true);
  int admitted = 0;
  while (admitted < 1'000'000 && !gate.Rejects(session)) ++admitted;
  EXPECT_EQ(admitted, 32'768);
  EXPECT_FALSE(gate.Rejects(lease));

  gate.OnRemoved(2);
  EXPECT_FALSE(gate.Rejects(session));
  EXPECT_TRUE(gate.Rejects(session));

  gate.Set(0, /*overloaded=*/false);
  EXPECT_FALSE(gate.Rejects(session));
}

}  // namespace
}  // namespace kv739::server

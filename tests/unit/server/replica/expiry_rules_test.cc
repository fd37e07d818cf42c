#include <gtest/gtest.h>

#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "kv/expiry/expiry_index.h"
#include "server/replica/expiry/date_poll.h"
#include "server/replica/expiry_gate.h"
#include "tests/support/storage/memory_engine.h"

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

TEST(ExpiryIndexTest, ARunOfSlotsGivesWhatEachSlotWould) {
  const raft::GroupId group(1);
  const auto engine = kv::NewMemoryEngine();
  const std::unique_ptr<kv::Batch> batch = engine->NewBatch();
  for (const uint32_t slot : {0, 3, 4, 7, 11}) {
    batch->Put(kv::ExpiryKey(group, slot, 10, "due"), "");
    batch->Put(kv::ExpiryKey(group, slot, 100 + slot, "later"), "");
  }
  ASSERT_TRUE(engine->Apply(batch.get()).ok());
  const std::unique_ptr<kv::View> view = engine->NewView();
  std::vector<kv::DueSearch> searches;
  for (const kv::Slot slot : {0, 1, 2, 3, 4, 5, 6, 8, 9, 10, 11, 12})
    searches.push_back({slot, slot == 4 ? kv::Millis{20} : 0, 50});
  constexpr kv::Millis kNone = kv::kNoExpiry;

  std::vector<kv::Expire::Key> keys;
  std::vector<kv::Millis> next;
  ASSERT_TRUE(kv::FindDueKeys(*view, group, searches, 9, &keys, &next).ok());
  EXPECT_EQ(keys.size(), 3u);
  EXPECT_EQ(next,
            (std::vector<kv::Millis>{100, kNone, kNone, 103, 104, kNone, kNone,
                                     kNone, kNone, kNone, 111, kNone}));
  keys.clear();
  next.clear();
  ASSERT_TRUE(kv::FindDueKeys(*view, group, searches, 2, &keys, &next).ok());
  EXPECT_EQ(next, (std::vector<kv::Millis>{100, kNone, kNone, 103}));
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

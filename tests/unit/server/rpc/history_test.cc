// From the statistics of several servers to the points of /v1/history.
#include "server/rpc/history.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <array>
#include <string>

#include "server/frontend/http/admin/history_table.h"

namespace kv739::http_frontend {
namespace {

// One of three voters of a group that has all slots and 300 keys.
class RecordedServer : public server::Clock {
 public:
  RecordedServer(uint64_t id, uint64_t wall_ms)
      : id_(id),
        wall_ms_(wall_ms),
        history_(raft::NodeId(id), this, [this] { return nanos_ / 2; }) {
    server::ReplicaStats& replica = stats_.replicas.emplace_back();
    replica.core.configuration.voters = {raft::NodeId(1), raft::NodeId(2),
                                         raft::NodeId(3)};
    replica.slots = kv::kSlotCount;
    replica.size = server::SizeStats{300, 9000, true, 0};
  }

  uint64_t MonotonicNanos() const override { return nanos_; }
  uint64_t WallMillis() const override { return wall_ms_; }
  void SetWall(uint64_t ms) { wall_ms_ = ms; }

  void Answer(kv::Action action, kv::Code code, int count, uint64_t micros) {
    const size_t label = kv::Label{action, false}.index();
    stats_.replies[label][static_cast<size_t>(code)] += count;
    for (int i = 0; i < count; ++i) stats_.latency_us[label].Observe(micros);
  }
  void PassSecond() {
    nanos_ += 1'000'000'000;
    wall_ms_ += 1000;
    if (!history_.Due()) return;
    history_.Record(stats_, Resources(), counts_);
  }
  v1::GetStatusResponse Report(uint32_t seconds) const {
    v1::GetStatusResponse response;
    response.mutable_resources()->set_memory_bytes(Resources().memory_bytes);
    history_.Report(seconds, stats_, &response);
    return response;
  }
  std::string name() const { return std::to_string(id_); }

 private:
  server::Resources Resources() const { return {id_ * 100, 1000, 0, 50, 0}; }

  const uint64_t id_;
  uint64_t nanos_ = 0;
  uint64_t wall_ms_;
  server::HostStats stats_;
  server::RequestCounts counts_;
  server::History history_;
};

class HistoryTest : public ::testing::Test {
 protected:
  static constexpr int64_t kStart = 1'800'000'000'000;

  // Server 1 leads, and server 2 redirects each write to it.
  void Serve(int seconds) {
    for (int i = 0; i < seconds; ++i) {
      servers_[0].Answer(kv::Action::kPut, kv::Code::kOk, 18, 3000);
      servers_[0].Answer(kv::Action::kPut, kv::Code::kOverloaded, 2, 3000);
      servers_[1].Answer(kv::Action::kPut, kv::Code::kNotLeader, 20, 1);
      for (RecordedServer& server : servers_) server.PassSecond();
      now_ += 1000;
    }
  }
  void Collect(size_t first, uint32_t seconds = 3600) {
    for (size_t i = first; i < servers_.size(); ++i) {
      table_.Add(servers_[i].name(), servers_[i].Report(seconds), now_);
    }
    table_.DropOld(now_);
  }
  Json Points(const HistoryTable::Query& query = {}) const {
    return table_.Points(query, now_, 0);
  }

  // Their wall clocks are days apart.
  std::array<RecordedServer, 3> servers_ = {
      RecordedServer(1, kStart + 400'003'000), RecordedServer(2, kStart),
      RecordedServer(3, 7000)};
  HistoryTable table_;
  int64_t now_ = kStart;
};

TEST_F(HistoryTest, CountsEachRequestAndKeyOnceWhateverTheClocks) {
  Serve(25);
  servers_[0].SetWall(12'345);
  Serve(50);
  Collect(0);
  const Json points = Points({.span_ms = 70'000, .server = ""});
  ASSERT_EQ(points.size(), 7u);
  int64_t end = kStart;
  for (const Json& point : points) {
    end += 10'000;
    EXPECT_EQ(point["unix_ms"], end);
    EXPECT_EQ(point["servers"], 3);
    EXPECT_EQ(point["writes_per_second"], 20);
    EXPECT_EQ(point["errors_per_second"], 2);
    EXPECT_EQ(point["reads_per_second"], 0);
    EXPECT_TRUE(point["read_p99_ms"].is_null());
    EXPECT_NEAR(point["write_p50_ms"].get<double>(), 3, 0.1);
    EXPECT_EQ(point["keys"], 300);
    EXPECT_EQ(point["bytes"], 9000);
    EXPECT_EQ(point["memory_bytes"], 150);
    EXPECT_EQ(point["cpu_cores"], 1.5);
    EXPECT_EQ(point["partial"], false);
  }
  EXPECT_EQ(points[0]["disk_free_bytes"], 100);
  const Json second = Points({.span_ms = 1, .server = "2"});
  ASSERT_EQ(second.size(), 1u);
  EXPECT_EQ(second[0]["writes_per_second"], 0);
  EXPECT_EQ(second[0]["keys"], 300);
}

TEST_F(HistoryTest, KeysAreKnownWhileAMajorityReports) {
  Serve(20);
  Collect(2);
  EXPECT_TRUE(Points()[0]["keys"].is_null());
  Collect(1);
  EXPECT_EQ(Points()[0]["keys"], 300);
  EXPECT_EQ(Points()[0]["servers"], 2);
  EXPECT_EQ(Points()[0]["partial"], true);
}

TEST_F(HistoryTest, KeepsWhatAStoppedServerReportedAndLeavesGaps) {
  Serve(30);
  Collect(0);
  Serve(3);
  Collect(0, /*seconds=*/5);
  Serve(97);
  Collect(1, /*seconds=*/1);
  const Json points = Points();
  ASSERT_GE(points.size(), 5u);
  EXPECT_LE(points.size(), 6u) << "nothing is known of the minute between";
  EXPECT_EQ(points[2]["writes_per_second"], 20);
  EXPECT_EQ(points.back()["servers"], 2);
}

TEST_F(HistoryTest, HasAPointAtOnceAndNeverMoreThanAnHour) {
  Serve(1);
  Collect(0);
  ASSERT_EQ(Points().size(), 1u);
  EXPECT_EQ(Points()[0]["writes_per_second"], 20);
  Serve(4000);
  EXPECT_EQ(servers_[0].Report(1'000'000).history_size(), 361);
  Collect(0);
  EXPECT_EQ(Points().size(), 360u);
  table_.DropOld(now_ + 2 * HistoryTable::kKeptMs);
  EXPECT_FALSE(table_.Has("1"));
}

}  // namespace
}  // namespace kv739::http_frontend

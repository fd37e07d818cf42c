// Replicas that cannot go on, through whole hosts: stores that take nothing,
// and servers that were put back to older copies of their disks.
#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "kv/format/records.h"
#include "server/host/host.h"
#include "tests/support/host_cluster.h"

namespace kv739::server {
namespace {

using testing::Get;
using testing::HostCluster;
using testing::kGroup;
using testing::Make;
using testing::Put;

// More than a replica waits for its store.
constexpr int kLong = 200;

class HostFaultTest : public ::testing::Test {
 protected:
  HostFaultTest() : cluster(3, HostOptions(), HostCluster::Disks()) {
    for (int i = 0; i < 3; ++i) EXPECT_TRUE(cluster.PowerOn(i));
    EXPECT_EQ(cluster.Call(Put("a", "1")).code, kv::Code::kOk);
  }

  std::string Fault(int node) {
    return cluster.Stats(node).replicas.at(0).fault;
  }
  uint64_t SubmitTo(int node, Operation operation) {
    const uint64_t tag = operation.tag = ++tag_;
    cluster.Submit(node, std::move(operation));
    return tag;
  }
  // Asks leaders until one has done it.
  std::string Do(const Operation& operation) {
    for (int i = 0; i < 20; ++i) {
      const uint64_t tag = SubmitTo(cluster.ElectLeader(kGroup), operation);
      for (int t = 0; t < 100 && !cluster.answers()->Has(tag); ++t) {
        cluster.Tick();
      }
      if (!cluster.answers()->Has(tag)) continue;
      const kv::Result reply = cluster.answers()->Of(tag);
      if (reply.code == kv::Code::kOk) return reply.value;
    }
    ADD_FAILURE() << "never done: " << operation.key;
    return "";
  }
  void ExpectEqual() {
    const auto hash = cluster.Hash(0, kGroup);
    for (int i = 1; i < 3; ++i) {
      EXPECT_EQ(cluster.Hash(i, kGroup).hash, hash.hash) << i;
      EXPECT_EQ(cluster.Hash(i, kGroup).index, hash.index) << i;
    }
  }

  HostCluster cluster;

 private:
  uint64_t tag_ = 0;
};

// ---- a store that takes nothing ----

TEST_F(HostFaultTest, WhoseStoreTakesNothingHandsOver) {
  const int leader = cluster.ElectLeader(kGroup);
  cluster.steps(leader).SetFull(true);
  const uint64_t put = SubmitTo(leader, Put("a", "2"));
  cluster.Tick(kLong);
  EXPECT_NE(cluster.ElectLeader(kGroup), leader);
  EXPECT_TRUE(absl::StrContains(Fault(leader), "cannot apply entries"))
      << Fault(leader);
  ASSERT_TRUE(cluster.answers()->Has(put));
  EXPECT_EQ(cluster.answers()->Of(put).code, kv::Code::kUnknown);
  EXPECT_EQ(Do(Get("a")), "2") << "it was committed";
  cluster.steps(leader).SetFull(false);
  cluster.Tick(10);
  EXPECT_EQ(Fault(leader), "");
  ExpectEqual();
}

TEST_F(HostFaultTest, WhereNoStoreTakesAnythingCallersAreToldAndAllGoesOn) {
  for (int i = 0; i < 3; ++i) cluster.steps(i).SetFull(true);
  const int leader = cluster.ElectLeader(kGroup);
  SubmitTo(leader, Put("a", "2"));
  cluster.Tick(kLong);
  const kv::Result reply = cluster.Call(Get("a"));
  EXPECT_EQ(reply.code, kv::Code::kUnavailable) << reply.value;
  for (int i = 0; i < 3; ++i) cluster.steps(i).SetFull(false);
  cluster.Tick(kLong);
  EXPECT_EQ(Do(Get("a")), "2");
  for (int i = 0; i < 3; ++i) EXPECT_EQ(Fault(i), "") << i;
  ExpectEqual();
}

// ---- copies of different moments ----

class PutBackTest : public HostFaultTest {
 protected:
  struct Copy {
    std::vector<std::pair<std::string, std::string>> files;
    std::vector<std::pair<std::string, std::string>> records;
  };
  void Stop(int node) {
    EXPECT_TRUE(cluster.engine(node)->Flush().ok());
    cluster.PowerOff(node, [] { return true; });
  }
  Copy TakeCopy(int node) {
    Copy copy;
    for (const std::string& path : cluster.disk(node).Paths()) {
      copy.files.emplace_back(path, cluster.disk(node).Contents(path));
    }
    copy.records = Records(node);
    return copy;
  }
  void PutBack(int node, const Copy& copy) {
    for (const std::string& path : cluster.disk(node).Paths()) {
      cluster.disk(node).Delete(path);
    }
    for (const auto& [path, bytes] : copy.files) {
      cluster.disk(node).SetContents(path, bytes);
    }
    cluster.steps(node).PowerOn();
    const auto batch = cluster.engine(node)->NewBatch();
    for (const auto& record : Records(node)) batch->Delete(record.first);
    for (const auto& [key, value] : copy.records) batch->Put(key, value);
    EXPECT_TRUE(cluster.engine(node)->Apply(batch.get()).ok());
    EXPECT_TRUE(cluster.engine(node)->Flush().ok());
  }
  // Two of three are put back to before the last writes, and have had leaders,
  // one after the other, before the third one is heard of. The lost history had
  // `lost_leaders`.
  void PutTwoBack(int newest, int leaders, int lost_leaders = 1) {
    std::vector<Copy> copies;
    for (int i = 0; i < 3; ++i) {
      Stop(i);
      copies.push_back(TakeCopy(i));
      ASSERT_TRUE(cluster.PowerOn(i));
    }
    WriteUnderLeaders(lost_leaders - 1, "lost");
    for (int i = 0; i < 50; ++i) {
      Do(Put(absl::StrCat("lost", i), "v"));
    }
    cluster.Tick(10);
    for (int i = 0; i < 3; ++i) Stop(i);
    for (int i = 0; i < 3; ++i) {
      if (i != newest) PutBack(i, copies[i]);
    }
    cluster.Isolate(newest, true);
    for (int i = 0; i < 3; ++i) ASSERT_TRUE(cluster.PowerOn(i));
    Do(Put("a", "new"));
    WriteUnderLeaders(leaders - 1, "new");
    cluster.Isolate(newest, false);
  }
  void WriteUnderLeaders(int leaders, const std::string& value) {
    for (int i = 0; i < leaders; ++i) {
      const int leader = cluster.ElectLeader(kGroup);
      Stop(leader);
      ASSERT_TRUE(cluster.PowerOn(leader));
      Do(Put("a", value));
    }
  }

  void ExpectThatItIsToldApartAndRebuilt(int newest) {
    cluster.StallBackground(newest, true);  // nothing is put in place
    for (int i = 0; i < 1000 && Fault(newest).empty(); ++i) cluster.Tick();
    const std::string fault = Fault(newest);
    cluster.StallBackground(newest, false);
    for (int i = 0; i < 1000 && !Fault(newest).empty(); ++i) cluster.Tick();
    EXPECT_TRUE(absl::StrContains(fault, "older copies")) << fault;
    EXPECT_EQ(Fault(newest), "");
    Do(Put("a", "newer"));
    cluster.Tick(10);
    ExpectEqual();
    // It is a full member again: with one other it is a majority.
    const int leader = cluster.ElectLeader(kGroup);
    const int other = leader == newest ? 0 : leader;
    for (int i = 0; i < 3; ++i) cluster.Isolate(i, i != newest && i != other);
    EXPECT_EQ(Do(Get("a")), "newer");
  }

 private:
  std::vector<std::pair<std::string, std::string>> Records(int node) {
    std::vector<std::pair<std::string, std::string>> records;
    EXPECT_TRUE(cluster.engine(node)
                    ->NewView()
                    ->Scan("", kv::GroupBegin(raft::kNoGroup),
                           [&](absl::string_view key, absl::string_view value) {
                             records.emplace_back(key, value);
                             return true;
                           })
                    .ok());
    return records;
  }
};

TEST_F(PutBackTest, WhoHasCommittedMoreThanTheGroupIsToldApartAndRebuilt) {
  PutTwoBack(1, 3);
  ExpectThatItIsToldApartAndRebuilt(1);
}

TEST_F(PutBackTest, AMajorityThatContradictsItsLeaderIsRebuilt) {
  PutTwoBack(1, 1, /*lost_leaders=*/4);
  cluster.Isolate(1, true);
  // Up to indexes at which the two histories have different terms.
  for (int i = 0; i < 10; ++i) Do(Put("a", "new"));
  cluster.Tick(10);
  cluster.Isolate(1, false);
  cluster.Isolate(2, true);  // so that only the newest log can win
  cluster.Tick(kLong);
  ASSERT_EQ(cluster.ElectLeader(kGroup), 1);
  cluster.Isolate(2, false);
  EXPECT_EQ(Do(Get("a")), "lost");
  cluster.Tick(kLong);
  for (int i = 0; i < 3; ++i) EXPECT_EQ(Fault(i), "") << i;
  ExpectEqual();
}

// Its entries look like the leader's then.
TEST_F(PutBackTest, AlsoWhereBothHistoriesHaveComeToTheSameTerm) {
  PutTwoBack(1, 1);
  ExpectThatItIsToldApartAndRebuilt(1);
}

}  // namespace
}  // namespace kv739::server

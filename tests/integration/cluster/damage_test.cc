// Bits that flip in one replica's store: found by the comparison of replicas,
// never told to a reader, and put right from the others.
#include <algorithm>
#include <filesystem>
#include <fstream>

#include "absl/strings/match.h"
#include "kv/format/records.h"
#include "kv/store/engine.h"
#include "tests/integration/cluster/cluster_test.h"
#include "tests/support/bulk.h"
#include "tests/support/process/scrape.h"

namespace kv739::test {
namespace {

constexpr int kKeys = 3000;

class DamageTest : public ClusterTest {
 protected:
  // Stops a follower that holds kKeys, on its disk.
  void StopOne() {
    ASSERT_NO_FATAL_FAILURE(StartCluster());
    client_ = OpenClient();
    bulk_ = std::make_unique<Bulk>(*client_, 200);
    const absl::Status put = bulk_->Put(0, kKeys, 1);
    ASSERT_TRUE(put.ok()) << put;
    ASSERT_TRUE(cluster().WaitForEqualReplicas(0).ok());
    bad_ = (cluster().WaitForLeader(0) + 1) % 5;
    cluster().Terminate(bad_);
    ASSERT_EQ(cluster().WaitExit(bad_), 0);
  }
  // What the bad one says of a key, asked for its own state; never wrong.
  void ReadFromTheBadOne() {
    auto stub = cluster().KeyValueStub(bad_);
    for (int i = 0; i < kKeys; i += 7) {
      grpc::ClientContext context;
      SetDeadline(context);
      v1::GetRequest request;
      request.set_key(Bulk::Key(i));
      request.set_consistency(v1::STALE);
      v1::GetResponse response;
      const grpc::Status status = stub->Get(&context, request, &response);
      if (status.error_code() == grpc::StatusCode::DEADLINE_EXCEEDED) return;
      if (!status.ok()) continue;
      ASSERT_TRUE(response.found()) << Bulk::Key(i);
      ASSERT_EQ(response.value(), bulk_->Value(i, 1))
          << "a wrong value is told";
    }
  }
  // The comparison finds the bad one.
  void FindIt() {
    ASSERT_TRUE(cluster().Restart(bad_).ok());
    ASSERT_NO_FATAL_FAILURE(ReadFromTheBadOne());
    const uint64_t bad_node = cluster().NodeId(bad_);
    bool found = false;
    EXPECT_TRUE(Eventually([&] {
      auto checked = cluster().Check(0);
      if (!checked.ok()) return false;
      for (const v1::CheckedReplica& replica : checked->replicas()) {
        if (replica.finding().empty() ||
            replica.index() + replica.hash() == 0) {
          found = found || (replica.node() == bad_node &&
                            absl::StrContains(replica.finding(), "read"));
          continue;
        }
        EXPECT_EQ(replica.node(), bad_node) << replica.finding();
        found = true;
      }
      // Reading it may have been enough: then it has been rebuilt already.
      return found ||
             ScrapeMetric(cluster().metrics_port(bad_),
                          "kv739_snapshots_received_total{group=\"0\"}") > 0;
    })) << "nothing was found";
    if (cluster().running(bad_)) {
      ASSERT_NO_FATAL_FAILURE(ReadFromTheBadOne());
    }
  }
  // All five are equal, the bad one as well, and it may lead.
  void CheckThatAllIsWell() {
    const absl::Status equal = cluster().WaitForEqualHashes(0);
    ASSERT_TRUE(equal.ok()) << equal << cluster().LogTails();
    EXPECT_TRUE(Eventually([&] {
      auto replica = cluster().Replica(bad_, 0);
      return replica && replica->fault().empty();
    }));
    ASSERT_TRUE(Eventually([&] {
      return cluster().TransferLeader(0, bad_).ok() &&
             cluster().WaitForLeader(0) == bad_;
    }));
    const absl::Status read = bulk_->Verify(0, kKeys, 1);
    EXPECT_TRUE(read.ok()) << read;
    EXPECT_TRUE(bulk_->Put(0, kKeys, 2).ok());
  }

  std::unique_ptr<Client> client_;
  std::unique_ptr<Bulk> bulk_;
  int bad_ = -1;
};

// As a bit that flips before the store sums up its block.
TEST_F(DamageTest, AValueThatChangedInTheStoreIsFoundAndPutRight) {
  ASSERT_NO_FATAL_FAILURE(StopOne());
  {
    auto engine = kv::OpenRocksEngine(cluster().data_dir(bad_) + "/db", {});
    ASSERT_TRUE(engine.ok()) << engine.status();
    std::string key;
    kv::SetDataKey(raft::GroupId(0), kv::SlotFunction::kTag, Bulk::Key(7),
                   &key);
    std::string record;
    auto found = (*engine)->Get(key, &record);
    ASSERT_TRUE(found.ok() && *found);
    record.back() = static_cast<char>(record.back() ^ 4);
    auto batch = (*engine)->NewBatch();
    batch->Put(key, record);
    ASSERT_TRUE((*engine)->Apply(batch.get()).ok());
    ASSERT_TRUE((*engine)->Flush().ok());
  }
  ASSERT_NO_FATAL_FAILURE(FindIt());
  ASSERT_NO_FATAL_FAILURE(CheckThatAllIsWell());
}

// As a bit that flips on the disk. The replica is rebuilt; and should the store
// come to rewrite the damaged file, the whole server is.
TEST_F(DamageTest, ABlockThatIsDamagedOnTheDiskIsFoundAndNeverRead) {
  ASSERT_NO_FATAL_FAILURE(StopOne());
  std::string largest;
  uintmax_t size = 0;
  for (const auto& file :
       std::filesystem::directory_iterator(cluster().data_dir(bad_) + "/db")) {
    if (file.path().extension() == ".sst" && file.file_size() > size) {
      largest = file.path();
      size = file.file_size();
    }
  }
  ASSERT_GT(size, 100'000u);
  {
    std::fstream file(largest, std::ios::in | std::ios::out | std::ios::binary);
    const auto place = static_cast<std::streamoff>(size / 2);
    file.seekg(place);
    const char byte = static_cast<char>(file.get() ^ 16);
    file.seekp(place);
    file.put(byte);
    ASSERT_TRUE(file.good());
  }
  ASSERT_NO_FATAL_FAILURE(FindIt());
  EXPECT_TRUE(bulk_->Put(0, kKeys, 1).ok());
  ASSERT_NO_FATAL_FAILURE(CheckThatAllIsWell());
}

// What a store leaves that has met damage while it was in use.
TEST_F(DamageTest, AStoreThatStoppedForItsDamageIsSetAside) {
  ASSERT_NO_FATAL_FAILURE(StopOne());
  const std::string data = cluster().data_dir(bad_);
  std::ofstream(data + "/db/DAMAGE") << "a block is damaged";
  ASSERT_TRUE(cluster().Restart(bad_).ok());
  ASSERT_NO_FATAL_FAILURE(CheckThatAllIsWell());
  EXPECT_TRUE(std::filesystem::exists(data + "/damaged/db/CURRENT"));
  EXPECT_FALSE(std::filesystem::exists(data + "/db/DAMAGE"));
}

// Damage in what is read at the start. The server gives its store up and is
// rebuilt; then it votes like any other.
TEST_F(DamageTest, AServerThatCannotReadItsStoreIsRebuilt) {
  ASSERT_NO_FATAL_FAILURE(StopOne());
  // The newest file has the newest meta record, in its first block.
  std::filesystem::path newest;
  for (const auto& file :
       std::filesystem::directory_iterator(cluster().data_dir(bad_) + "/db")) {
    if (file.path().extension() == ".sst") {
      newest = std::max(newest, file.path());
    }
  }
  ASSERT_FALSE(newest.empty());
  {
    std::fstream file(newest, std::ios::in | std::ios::out | std::ios::binary);
    file.seekg(20);
    const char byte = static_cast<char>(file.get() ^ 16);
    file.seekp(20);
    file.put(byte);
    ASSERT_TRUE(file.good());
  }
  ASSERT_TRUE(cluster().Restart(bad_).ok());
  ASSERT_NO_FATAL_FAILURE(CheckThatAllIsWell());
  const std::string damaged = cluster().data_dir(bad_) + "/damaged";
  EXPECT_TRUE(
      std::filesystem::exists(damaged + "/db/" + newest.filename().string()));
  EXPECT_FALSE(std::filesystem::is_empty(damaged + "/wal"));
  // It has caught up, and counts like any other although the folder is there.
  const auto status = cluster().Status(bad_);
  ASSERT_TRUE(status.ok()) << status.status();
  EXPECT_EQ(status->problems_size(), 0) << status->DebugString();

  // The folder is no obstacle to a restart. Of five servers two end, the leader
  // among them: the next one needs the vote of all who are left.
  cluster().KillHard(bad_);
  ASSERT_TRUE(cluster().Restart(bad_).ok());
  ASSERT_TRUE(cluster().WaitForEqualHashes(0).ok());
  const int leader = (bad_ + 1) % 5;
  ASSERT_TRUE(Eventually([&] {
    return cluster().TransferLeader(0, leader).ok() &&
           cluster().WaitForLeader(0) == leader;
  }));
  cluster().KillHard(leader);
  cluster().KillHard((bad_ + 2) % 5);
  const absl::Status read = bulk_->Verify(0, kKeys, 2);
  EXPECT_TRUE(read.ok()) << read;
}

}  // namespace
}  // namespace kv739::test

// Servers whose disks fill up: small file systems in memory, of this program
// alone. With a reserve they refuse in time; without one the log and the store
// wait for space.
#include <filesystem>
#include <memory>
#include <random>
#include <string>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_split.h"
#include "tests/integration/cluster/cluster_test.h"
#include "tests/integration/probes.h"
#include "tests/support/process/notify_socket.h"
#include "tests/support/process/private_world.h"
#include "tests/support/process/scrape.h"

namespace kv739::test {
namespace {

using ::testing::HasSubstr;

constexpr uint64_t kMiB = 1 << 20;
constexpr uint64_t kDiskBytes = 160 * kMiB;
constexpr int kLargeValues = 48;

// Small files, and a disk that is low below 32 MiB.
const char kWithReserve[] = R"(storage:
  disk_reserve_bytes: 32MiB
  wal_segment_bytes: 4MiB
  write_buffer_bytes: 4MiB
  block_cache_bytes: 16MiB
)";
const char kWithoutReserve[] = R"(storage:
  disk_reserve_bytes: 0
  wal_segment_bytes: 4MiB
  write_buffer_bytes: 4MiB
  block_cache_bytes: 16MiB
snapshot:
  entries: 1000
  trailing_entries: 500
)";

class DiskFullTest : public ::testing::Test {
 protected:
  static void SetUpTestSuite() { *world_ = EnterPrivateWorld(false); }
  void SetUp() override {
    if (!world_->ok()) GTEST_SKIP() << world_->message();
  }
  void Start(int servers, std::string settings) {
    ClusterOptions options{.servers = servers,
                           .settings = std::move(settings),
                           .failed = ProgramFailed};
    for (int i = 0; i < servers; ++i) {
      auto disk = SmallDisk::Mount(kDiskBytes);
      ASSERT_TRUE(disk.ok()) << disk.status();
      options.places[i].data_dir = (*disk)->path() + "/data";
      options.places[i].environment = environment_;
      disks_.push_back(*std::move(disk));
      if (log_disk_bytes_ == 0) continue;
      auto log = SmallDisk::Mount(log_disk_bytes_);
      ASSERT_TRUE(log.ok()) << log.status();
      const std::string& data = options.places[i].data_dir;
      std::filesystem::create_directory(data);
      std::filesystem::create_directory_symlink((*log)->path(), data + "/wal");
      log_disks_.push_back(*std::move(log));
    }
    cluster_ = std::make_unique<Cluster>(std::move(options));
    const absl::Status started = cluster_->Start();
    ASSERT_TRUE(started.ok()) << started.message();
    auto client = Client::Open(cluster_->config(), 20'000);
    ASSERT_TRUE(client.ok()) << client.status().message();
    client_ = *std::move(client);
  }
  void StartLoad() {
    workload_ = std::make_unique<Workload>(
        cluster_->config(), WorkloadOptions{.clients = 4,
                                            .keys = 8,
                                            .gets_percent = 30,
                                            .pace = absl::Milliseconds(2)});
    ASSERT_TRUE(workload_->Start().ok());
    ASSERT_TRUE(workload_->WaitForWrites(100));
  }
  void StopAndCheck() {
    workload_->Stop();
    const auto operations = WithFinalReads(*workload_, *client_);
    PrintTally(operations);
    const auto violation = CheckPuts(operations);
    EXPECT_FALSE(violation.has_value()) << violation->text;
  }
  // Values of 8 KiB, more than a server keeps in memory.
  void WriteMoreThanItHolds() {
    const std::string value(8192, 'v');
    for (int n = 0; n < 400; ++n) {
      if (!client_->Put("fill" + std::to_string(n % 1000), value).ok()) break;
    }
  }
  // 12 MiB that do not compress, in the store's files on all servers.
  void StoreLargeValues() {
    std::mt19937 random(1);
    std::string value(kMiB / 4, '\0');
    for (int n = 0; n < kLargeValues; ++n) {
      for (char& byte : value) byte = static_cast<char>(random());
      ASSERT_TRUE(client_->Put("large" + std::to_string(n), value).ok());
    }
    ASSERT_TRUE(cluster_->WaitForEqualHashes(0).ok());
    ASSERT_EQ(Compact({}).code, 0);
  }
  void DeleteLargeValues() {
    for (int n = 0; n < kLargeValues; ++n) {
      ASSERT_TRUE(client_->Delete("large" + std::to_string(n)).ok());
    }
  }
  CommandResult Compact(std::vector<std::string> words) {
    words.insert(words.begin(),
                 {CommandProgram(), "-c", cluster_->config(), "compact"});
    return RunCommand(words, kPatience).value();
  }
  void TearDown() override {
    if (workload_ != nullptr) workload_->Stop();
    client_.reset();
    cluster_.reset();  // before its disks
  }

  static inline absl::Status* const world_ = new absl::Status;
  std::vector<std::string> environment_;  // of the servers
  uint64_t log_disk_bytes_ = 0;           // 0: logs have none of their own
  std::vector<std::unique_ptr<SmallDisk>> disks_;
  std::vector<std::unique_ptr<SmallDisk>> log_disks_;
  std::unique_ptr<Cluster> cluster_;
  std::unique_ptr<Client> client_;
  std::unique_ptr<Workload> workload_;
};

TEST_F(DiskFullTest, ALeaderShortOfRoomHandsOverAndComesBack) {
  ASSERT_NO_FATAL_FAILURE(Start(5, kWithReserve));
  ASSERT_NO_FATAL_FAILURE(StartLoad());
  const int full = cluster_->WaitForLeader(0);
  ASSERT_GE(full, 0);
  ASSERT_TRUE(disks_[full]->FillUpTo(24 * kMiB).ok());
  EXPECT_TRUE(Eventually([&] {
    const int leader = cluster_->LeaderOf(0);
    return leader >= 0 && leader != full;
  })) << "it leads on";
  const auto says_so = [&] {
    const auto said = cluster_->Status(full);
    return said.ok() && said->problems_size() == 1 &&
           absl::StrContains(said->problems(0), "disk is full") &&
           ScrapeMetric(cluster_->metrics_port(full), "kv739_writes_refused") ==
               1;
  };
  EXPECT_TRUE(says_so()) << "nobody sees it before all are full";
  // It sends those who still take it for the leader to the new one.
  grpc::ClientContext context;
  SetDeadline(context);
  v1::PutRequest put;
  put.set_key("b");
  put.set_value("2");
  v1::WriteResponse response;
  cluster_->KeyValueStub(full)->Put(&context, put, &response);
  EXPECT_EQ(ErrorOf(context).code(), v1::NOT_LEADER)
      << ErrorOf(context).DebugString();
  EXPECT_TRUE(workload_->WaitForWrites(100));
  // It follows all the same, and leads again when it has room.
  disks_[full]->MakeRoom();
  EXPECT_TRUE(Eventually([&] {
    return cluster_->TransferLeader(0, full).ok() &&
           cluster_->LeaderOf(0) == full;
  })) << "it cannot lead again";
  EXPECT_TRUE(Eventually([&] { return !says_so(); }));
  EXPECT_TRUE(workload_->WaitForWrites(100));
  ASSERT_NO_FATAL_FAILURE(StopAndCheck());
  const absl::Status hashes = cluster_->WaitForEqualHashes(0);
  EXPECT_TRUE(hashes.ok()) << hashes;
}

TEST_F(DiskFullTest, WithNoRoomAnywhereDeletesAloneAreTaken) {
  ASSERT_NO_FATAL_FAILURE(Start(3, kWithReserve));
  ASSERT_TRUE(client_->Put("a", "1").ok());
  for (auto& disk : disks_) ASSERT_TRUE(disk->FillUpTo(24 * kMiB).ok());
  Answer refused;
  EXPECT_TRUE(Eventually([&] {
    refused = client_->Put("b", "2", 500);
    return !refused.ok();
  }));
  EXPECT_EQ(OutcomeOf(refused.code), Outcome::kRefused) << refused;
  EXPECT_TRUE(kv739_is_retryable(refused.code)) << refused;
  // What, and the limit.
  EXPECT_THAT(refused.error, HasSubstr("disk is full"));
  EXPECT_THAT(refused.error, HasSubstr("32 MiB"));
  EXPECT_TRUE(HttpGet(cluster_->http_port(0), "/readyz").ok());
  // The status of the wire, from whoever leads.
  const int leader = cluster_->WaitForLeader(0);
  ASSERT_GE(leader, 0);
  grpc::ClientContext context;
  SetDeadline(context);
  v1::PutRequest put;
  put.set_key("b");
  put.set_value("2");
  v1::WriteResponse response;
  const grpc::Status status =
      cluster_->KeyValueStub(leader)->Put(&context, put, &response);
  EXPECT_EQ(status.error_code(), grpc::StatusCode::RESOURCE_EXHAUSTED)
      << status.error_message();
  EXPECT_EQ(client_->Get("a").seen, Stored("1"));
  EXPECT_EQ(client_->Delete("a").seen, Stored("1"));
  EXPECT_EQ(client_->Get("a").code, 1);
  for (auto& disk : disks_) disk->MakeRoom();
  EXPECT_TRUE(Eventually([&] { return client_->Put("b", "3", 1000).ok(); }));
  EXPECT_EQ(client_->Get("b").seen, Stored("3"));
}

TEST_F(DiskFullTest, DeletesFreeSpaceWithoutFurtherWrites) {
  ASSERT_NO_FATAL_FAILURE(Start(3, kWithReserve));
  ASSERT_NO_FATAL_FAILURE(StoreLargeValues());
  // The rejection names the current free space.
  for (const char* free : {"22", "20"}) {
    EXPECT_TRUE(Eventually([&] {
      for (auto& disk : disks_) {
        disk->MakeRoom();
        EXPECT_TRUE(disk->FillUpTo(std::stoi(free) * kMiB + kMiB / 2).ok());
      }
      return absl::StrContains(client_->Put("b", "2", 500).error,
                               absl::StrCat(free, " MiB are free"));
    }));
  }
  ASSERT_NO_FATAL_FAILURE(DeleteLargeValues());
  for (int i = 0; i < 3; ++i) {
    EXPECT_TRUE(Eventually([&] {
      return ScrapeMetric(cluster_->metrics_port(i),
                          "kv739_store_reclaimed_bytes_total") > 8.0 * kMiB;
    }));
  }
}

TEST_F(DiskFullTest, CompactFreesSpaceOnRequest) {
  ASSERT_NO_FATAL_FAILURE(Start(3, kWithReserve));
  ASSERT_NO_FATAL_FAILURE(StoreLargeValues());
  ASSERT_NO_FATAL_FAILURE(DeleteLargeValues());
  ASSERT_TRUE(cluster_->WaitForEqualHashes(0).ok());
  const CommandResult all = Compact({"--json"});
  EXPECT_EQ(all.code, 0) << all.error;
  EXPECT_THAT(all.output, HasSubstr("bytes_after"));
  for (int i = 0; i < 3; ++i) {
    const auto is_small = [&] {
      return ScrapeMetric(cluster_->metrics_port(i), "kv739_store_bytes") <
             2.0 * kMiB;
    };
    // A view from before the deletes keeps their values while it is open.
    EXPECT_TRUE(is_small() || (Compact({}).code == 0 && is_small()));
  }
  const CommandResult unknown = Compact({"127.0.0.1:1"});
  EXPECT_EQ(unknown.code, 2);
  EXPECT_THAT(unknown.error, HasSubstr("no such server"));
}

TEST_F(DiskFullTest, WithoutAnySpaceDeletesAndCompactionsAreRejected) {
  ASSERT_NO_FATAL_FAILURE(Start(3, kWithReserve));
  ASSERT_TRUE(client_->Put("a", std::string(kMiB / 4, 'v')).ok());
  const auto fill = [this] {
    for (auto& disk : disks_) EXPECT_TRUE(disk->FillUpTo(0).ok());
  };
  EXPECT_TRUE(Eventually([&] {
    fill();
    return absl::StrContains(client_->Put("b", "2", 500).error,
                             "deletes wait too");
  }));
  EXPECT_TRUE(Eventually([&] {
    fill();
    return absl::StrContains(client_->Delete("a", 2000).error,
                             "waited in vain for disk space");
  }));
  const CommandResult compacted = Compact({});
  EXPECT_NE(compacted.code, 0);
  EXPECT_THAT(compacted.error + compacted.output,
              HasSubstr("not enough free disk space"));
}

TEST_F(DiskFullTest, ALogOnADiskOfItsOwnIsWatchedToo) {
  log_disk_bytes_ = 64 * kMiB;
  ASSERT_NO_FATAL_FAILURE(Start(3, R"(storage:
  disk_reserve_bytes: 8MiB
  wal_segment_bytes: 4MiB
)"));
  ASSERT_TRUE(client_->Put("a", "1").ok());
  ASSERT_TRUE(client_->Put("c", "1").ok());
  for (auto& disk : log_disks_) ASSERT_TRUE(disk->FillUpTo(6 * kMiB).ok());
  Answer refused;
  EXPECT_TRUE(Eventually([&] {
    refused = client_->Put("b", "2", 500);
    return absl::StrContains(refused.error, "disk is full");
  })) << refused;
  EXPECT_EQ(client_->Delete("a").seen, Stored("1"));
  for (int restart = 0; restart < 3; ++restart) {
    cluster_->KillHardAll();
    for (auto& disk : log_disks_) ASSERT_TRUE(disk->FillUpTo(0).ok());
    for (int i = 0; i < 3; ++i) ASSERT_TRUE(cluster_->Restart(i).ok());
    EXPECT_TRUE(Eventually([&] { return client_->Get("c", 1000).ok(); }));
  }
  for (auto& disk : log_disks_) disk->MakeRoom();
  EXPECT_TRUE(Eventually([&] { return client_->Put("b", "3", 1000).ok(); }));
}

TEST_F(DiskFullTest, AFollowerWithoutAnyRoomLosesNothing) {
  ASSERT_NO_FATAL_FAILURE(Start(5, kWithoutReserve));
  ASSERT_NO_FATAL_FAILURE(StartLoad());
  const int leader = cluster_->WaitForLeader(0);
  ASSERT_GE(leader, 0);
  const int full = (leader + 1) % 5;
  ASSERT_TRUE(disks_[full]->FillUpTo(0).ok());
  WriteMoreThanItHolds();
  EXPECT_TRUE(workload_->WaitForWrites(100));
  EXPECT_TRUE(Eventually([&] {
    return absl::StrContains(ReadFile(cluster_->log_path(full)),
                             "the disk is full");
  }));
  EXPECT_TRUE(cluster_->running(full));
  disks_[full]->MakeRoom();
  EXPECT_TRUE(workload_->WaitForWrites(100));
  ASSERT_NO_FATAL_FAILURE(StopAndCheck());
  const absl::Status hashes = cluster_->WaitForEqualHashes(0);
  EXPECT_TRUE(hashes.ok()) << hashes << cluster_->LogTails();
}

TEST_F(DiskFullTest, NoServerHasAnyRoomAndAllComeBack) {
  ASSERT_NO_FATAL_FAILURE(Start(3, kWithoutReserve));
  ASSERT_NO_FATAL_FAILURE(StartLoad());
  for (auto& disk : disks_) ASSERT_TRUE(disk->FillUpTo(0).ok());
  const std::string value(8192, 'v');
  EXPECT_TRUE(Eventually([&] {
    for (int n = 0; n < 100; ++n) {
      if (!client_->Put("fill" + std::to_string(n), value, 2000).ok()) {
        return true;
      }
    }
    return false;
  }));
  for (auto& disk : disks_) disk->MakeRoom();
  EXPECT_TRUE(
      Eventually([&] { return client_->Put("after", "room", 2000).ok(); }));
  for (int i = 0; i < 3; ++i) EXPECT_TRUE(cluster_->running(i));
  ASSERT_NO_FATAL_FAILURE(StopAndCheck());
  const absl::Status hashes = cluster_->WaitForEqualHashes(0);
  EXPECT_TRUE(hashes.ok()) << hashes << cluster_->LogTails();
}

TEST_F(DiskFullTest, AServerThatStartsWithoutRoomOrBallastWaits) {
  const TempDir temp;
  const std::string path = temp.path() + "/notify";
  NotifySocket manager(path);
  environment_ = {"NOTIFY_SOCKET=" + path};
  ASSERT_NO_FATAL_FAILURE(Start(3, kWithReserve));
  for (int i = 0; i < 3; ++i) manager.WaitFor("READY=1");
  ASSERT_TRUE(client_->Put("a", "1").ok());
  cluster_->KillHard(2);
  ASSERT_TRUE(std::filesystem::remove(disks_[2]->path() + "/data/db/ballast"));
  ASSERT_TRUE(disks_[2]->FillUpTo(0).ok());
  const auto waits = [&](int times) {
    return Eventually([&] {
      const std::vector<std::string> parts = absl::StrSplit(
          ReadFile(cluster_->log_path(2)), "waiting for free disk space");
      return static_cast<int>(parts.size()) > times;
    });
  };
  ASSERT_TRUE(cluster_->Restart(2).ok());
  ASSERT_TRUE(waits(1)) << cluster_->LogTails();
  cluster_->Terminate(2);
  EXPECT_EQ(cluster_->WaitExit(2), 0);
  ASSERT_TRUE(cluster_->Restart(2).ok());
  ASSERT_TRUE(waits(2)) << cluster_->LogTails();
  EXPECT_TRUE(cluster_->running(2));
  ExpectAliveAndNotReady(*cluster_, 2, "waiting for free disk space");
  ASSERT_TRUE(client_->Put("a", "2").ok());
  // For as long as it waits, so that the start is not given up.
  for (int i = 0; i < 2; ++i) {
    manager.WaitFor(
        "EXTEND_TIMEOUT_USEC=30000000\nSTATUS=waiting for free disk space");
  }
  disks_[2]->MakeRoom();
  manager.WaitFor("READY=1\nSTATUS=serving");
  const absl::Status hashes = cluster_->WaitForEqualHashes(0);
  EXPECT_TRUE(hashes.ok()) << hashes << cluster_->LogTails();
}

}  // namespace
}  // namespace kv739::test

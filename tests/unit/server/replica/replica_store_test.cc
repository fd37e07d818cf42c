// What a replica takes from its disk when it starts.
#include "server/replica/replica_store.h"

#include <gtest/gtest.h>

#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "kv/cluster/cluster_map.h"
#include "kv/format/records.h"
#include "tests/support/storage/fake_file_system.h"
#include "tests/support/storage/memory_engine.h"

namespace kv739::server {
namespace {

constexpr raft::GroupId kFirstGroup(0);

std::unique_ptr<wal::Wal> OpenLog(wal::FakeFileSystem* files) {
  wal::WalOptions options;
  options.segment_bytes = 64 << 10;
  auto log = wal::Wal::Open(files, "wal", options);
  EXPECT_TRUE(log.ok()) << log.status();
  return log.ok() ? *std::move(log) : nullptr;
}

wal::GroupWrite Entries(uint64_t term, uint64_t first, uint64_t last) {
  wal::GroupWrite write;
  write.group = kFirstGroup;
  for (uint64_t index = first; index <= last; ++index) {
    write.entries.push_back({raft::Term(term), raft::Index(index),
                             raft::EntryKind::kCommand,
                             raft::MakePayload(std::string(100, '.'))});
  }
  return write;
}

// A new leader replaces the end of the log and says at once that all is
// committed. Of that write the disk may have only the beginning.
TEST(ReplicaStoreTest, WhatATornWriteWasToReplaceIsNotCommitted) {
  const kv::ClusterMap map =
      kv::InitialClusterMap(*kv::ParseClusterFile("h:1\nh:2\nh:3\n", "test"));
  wal::GroupWrite replaces = Entries(4, 5, 12);
  replaces.hard_state =
      raft::HardState{raft::Term(4), map.nodes[1].id, raft::Index(12)};
  std::set<raft::Index> ends;
  std::set<raft::Term> terms;
  // So many bytes of the write arrive.
  for (uint64_t kept = 0; kept < 2000; kept += 16) {
    wal::FakeFileSystem files(false);
    const auto engine = kv::NewMemoryEngine();
    auto log = OpenLog(&files);
    ASSERT_NE(log, nullptr);
    ASSERT_TRUE(
        CreateReplicas(engine.get(), log.get(), map, map.nodes[0].id).ok());
    ASSERT_TRUE(log->Append({Entries(2, 2, 9)}).ok());
    files.CrashAt(files.operations() + 2);  // before the sync
    ASSERT_FALSE(log->Append({replaces}).ok());
    log = nullptr;
    uint64_t sector = 0;
    files.PowerLoss([] { return true; },
                    [&] {
                      const uint64_t begin = wal::kSectorBytes * sector++;
                      return kept > begin ? kept - begin : 0;
                    });

    log = OpenLog(&files);
    ASSERT_NE(log, nullptr);
    const auto replicas = LoadReplicas(engine.get(), log.get(), "");
    ASSERT_TRUE(replicas.ok()) << replicas.status();
    const raft::InitialState& state = replicas->front().state;
    ends.insert(state.last_index);
    terms.insert(state.hard_state.term);
    for (const raft::Entry& entry : state.entries) {
      if (entry.index > state.hard_state.commit) break;
      EXPECT_EQ(entry.term, raft::Term(entry.index < raft::Index(5) ? 2 : 4))
          << entry.index.value() << ", with " << kept << " bytes of the write";
    }
  }
  // It was torn at different places.
  EXPECT_GT(ends.size(), 2u);
  EXPECT_GT(terms.size(), 1u);
}

// A newer version may have written it, so the store must not be quarantined.
TEST(ReplicaStoreTest, ARecordThatDoesNotDecodeIsNotCorruption) {
  const kv::ClusterMap map =
      kv::InitialClusterMap(*kv::ParseClusterFile("h:1\nh:2\nh:3\n", "test"));
  for (const std::string& key :
       {kv::MetaKey(kFirstGroup), kv::ConfigurationKey(kFirstGroup),
        kv::DirectoryKey(kFirstGroup), kv::SlotTableKey(kFirstGroup),
        kv::ConfigurationKey(raft::GroupId(7))}) {
    wal::FakeFileSystem files(false);
    const auto engine = kv::NewMemoryEngine();
    ASSERT_TRUE(CreateReplicas(engine.get(), OpenLog(&files).get(), map,
                               map.nodes[0].id)
                    .ok());
    const auto batch = engine->NewBatch();
    batch->Put(key, "?");
    ASSERT_TRUE(engine->Apply(batch.get()).ok());
    const absl::Status status =
        LoadReplicas(engine.get(), OpenLog(&files).get(), "").status();
    EXPECT_TRUE(absl::IsDataLoss(status)) << status;
    EXPECT_FALSE(IsStoreDamage(status)) << status;
  }
  EXPECT_TRUE(IsStoreDamage(MarkStoreDamage(absl::DataLossError("checksum"))));
}

}  // namespace
}  // namespace kv739::server

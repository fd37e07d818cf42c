// Snapshots of groups: what a reader sends, a writer refuses, and a commit
// leaves, on both engines (known failures of other stores: deleted keys came
// back, label and content were of different moments, a crash in an install
// left a mixture, overlapping transfers).
#include "kv/snapshot/snapshot.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <atomic>
#include <filesystem>
#include <fstream>
#include <string>
#include <thread>
#include <vector>

#include "absl/strings/str_cat.h"
#include "kv/cluster/cluster_file.h"
#include "kv/directory/directory.h"
#include "kv/format/records.h"
#include "kv/format/stored_value.h"
#include "tests/support/sanitizer.h"
#include "tests/unit/kv/apply/state_support.h"

namespace kv739::kv {
namespace {

namespace fs = std::filesystem;
using raft::GroupId;

std::string Noise(size_t size, uint64_t seed) {  // does not compress
  std::string bytes(size, 0);
  for (char& c : bytes) {
    seed = seed * 6364136223846793005u + 1442695040888963407u;
    c = static_cast<char>(seed >> 56);
  }
  return bytes;
}

void Fill(TestGroup* group, int values, size_t size) {
  const SessionId session = group->OpenSession();
  for (int i = 0; i < values; ++i) {
    group->Do(Op::kPut, absl::StrCat("key", i), Noise(size, i), session, i + 1);
  }
  group->Do(Op::kPut, "key0", "again", session, values + 1);
}

std::vector<std::string> Chunks(Engine* engine) {
  auto reader = SnapshotReader::Open(engine, kGroup);
  EXPECT_TRUE(reader.ok()) << reader.status();
  std::vector<std::string> chunks;
  std::string chunk;
  for (;;) {
    const absl::StatusOr<bool> more = (*reader)->Next(&chunk);
    EXPECT_TRUE(more.ok()) << more.status();
    if (!more.ok() || !*more) return chunks;
    chunks.push_back(chunk);
  }
}

std::unique_ptr<SnapshotWriter> NewWriter(Engine* engine,
                                          const std::string& dir) {
  auto writer = SnapshotWriter::Create(engine, kGroup, dir);
  EXPECT_TRUE(writer.ok()) << writer.status();
  return writer.ok() ? *std::move(writer) : nullptr;
}

uint64_t HashOf(Engine* engine) {
  auto machine = StateMachine::Open(engine, kGroup);
  EXPECT_TRUE(machine.ok()) << machine.status();
  if (!machine.ok()) return 0;
  return (*machine)->Hash()->hash;
}

class SnapshotTest : public ::testing::TestWithParam<TestEngine::Kind> {
 protected:
  void Install(const std::vector<std::string>& chunks, Engine* engine) {
    auto writer = NewWriter(engine, dir_.path());
    for (const std::string& chunk : chunks) {
      const absl::Status status = writer->Add(chunk);
      ASSERT_TRUE(status.ok()) << status;
    }
    const absl::Status status = writer->Commit();
    ASSERT_TRUE(status.ok()) << status;
  }
  TempDir dir_;
  TestGroup sender_{GetParam()};
};

INSTANTIATE_TEST_SUITE_P(All, SnapshotTest,
                         ::testing::Values(TestEngine::Kind::kMemory,
                                           TestEngine::Kind::kRocks,
                                           TestEngine::Kind::kBuffered,
                                           TestEngine::Kind::kDirect),
                         KindName);

TEST_P(SnapshotTest, ArrivesWhole) {
  Fill(&sender_, 20, 300'000);
  sender_.Do(Op::kPut, "largest", std::string(kMaxValueBytes, 'x'));
  auto reader = SnapshotReader::Open(&sender_.engine(), kGroup);
  ASSERT_TRUE(reader.ok());
  EXPECT_EQ((*reader)->meta().applied, sender_.machine().applied());
  EXPECT_EQ((*reader)->meta().configuration, ThreeVoters());
  EXPECT_EQ((*reader)->meta().last_version, sender_.machine().last_version());
  EXPECT_GT((*reader)->meta().keys, 10u);
  EXPECT_GT((*reader)->meta().bytes, 1'000'000u);

  TestEngine target(GetParam());
  Install(Chunks(&sender_.engine()), target.get());
  EXPECT_EQ(HashOf(target.get()), sender_.Hash());
  auto machine = StateMachine::Open(target.get(), kGroup);
  ASSERT_TRUE(machine.ok()) << machine.status();
  EXPECT_EQ((*machine)->applied(), sender_.machine().applied());
  EXPECT_EQ(*(*machine)->durable(), sender_.machine().applied());
  EXPECT_EQ((*machine)->last_version(), sender_.machine().last_version());
  EXPECT_EQ((*machine)->session_count(), 1u);
  EXPECT_EQ((*machine)->configuration(), ThreeVoters());
  EXPECT_EQ((*machine)->Get("key0")->value, "again");
}

// The totals in the last chunk are those of a walk that may have ended early.
TEST_P(SnapshotTest, MustMatchItsChecksum) {
  Fill(&sender_, 20, 100'000);
  auto reader = SnapshotReader::Open(&sender_.engine(), kGroup);
  ASSERT_TRUE(reader.ok());
  const auto hash = (*reader)->BeginHash()->Run();
  ASSERT_TRUE(hash.ok()) << hash.status();
  EXPECT_EQ(hash->hash, sender_.Hash());
  TestEngine target(GetParam());
  auto writer = NewWriter(target.get(), dir_.path());
  const std::vector<std::string> chunks = Chunks(&sender_.engine());
  for (size_t i = 0; i + 1 < chunks.size(); ++i) {
    ASSERT_TRUE(writer->Add(chunks[i]).ok());
  }
  writer->Expect({hash->hash, hash->keys + 1});
  EXPECT_EQ(writer->Add(chunks.back()).code(),
            absl::StatusCode::kInvalidArgument);
  EXPECT_FALSE(writer->complete());
  writer->Expect({hash->hash, hash->keys});
  EXPECT_TRUE(writer->Add(chunks.back()).ok());
  EXPECT_TRUE(writer->Commit().ok());
  EXPECT_EQ(HashOf(target.get()), sender_.Hash());
}

// Its forward cursors stop at `limit` without an error.
class ShortScanView : public View {
 public:
  ShortScanView(std::unique_ptr<View> view, std::string limit)
      : view_(std::move(view)), limit_(std::move(limit)) {}
  absl::StatusOr<bool> Get(absl::string_view key,
                           std::string* value) const override {
    return view_->Get(key, value);
  }
  std::unique_ptr<Cursor> NewCursor(absl::string_view begin,
                                    absl::string_view /*end*/,
                                    CacheUse cache) const override {
    return view_->NewCursor(begin, limit_, cache);
  }
  std::unique_ptr<Cursor> NewReverseCursor(absl::string_view begin,
                                           absl::string_view end,
                                           CacheUse cache) const override {
    return view_->NewReverseCursor(begin, end, cache);
  }
  RangeEstimate Estimate(absl::string_view begin,
                         absl::string_view end) const override {
    return view_->Estimate(begin, end);
  }

 private:
  const std::unique_ptr<View> view_;
  const std::string limit_;
};

TEST_P(SnapshotTest, AScanThatEndsEarlyIsDataLoss) {
  Fill(&sender_, 20, 10);
  auto reader = SnapshotReader::Open(
      std::make_shared<ShortScanView>(sender_.engine().NewView(),
                                      SlotBegin(kGroup, kSlotCount / 2)),
      kGroup);
  ASSERT_TRUE(reader.ok());
  std::string chunk;
  EXPECT_EQ((*reader)->Next(&chunk).status().code(),
            absl::StatusCode::kDataLoss);
}

TEST_P(SnapshotTest, OfAnEmptyGroup) {
  const auto chunks = Chunks(&sender_.engine());
  ASSERT_EQ(chunks.size(), 1u);
  TestEngine target(GetParam());
  Install(chunks, target.get());
  EXPECT_EQ(HashOf(target.get()), sender_.Hash());
}

// Old keys vanish, flushed or not, below, between and above the new ones;
// those of other groups stay.
TEST_P(SnapshotTest, OldKeysDoNotComeBack) {
  TestGroup old(GetParam());
  Fill(&old, 30, 1000);
  ASSERT_TRUE(old.engine().Flush().ok());
  old.Do(Op::kPut, "unflushed", "x");
  for (const GroupId other : {GroupId(6), GroupId(8)}) {
    ASSERT_TRUE(StateMachine::Create(&old.engine(), other, ThreeVoters()).ok());
  }
  for (int i = 0; i < 100; ++i) sender_.Do(Op::kPut, "key3", absl::StrCat(i));
  const auto before = old.engine().NewView();
  Install(Chunks(&sender_.engine()), &old.engine());
  ASSERT_TRUE(old.machine().Reload().ok());
  EXPECT_EQ(old.Hash(), sender_.Hash());
  EXPECT_EQ(old.Get("unflushed"), "(none)");
  EXPECT_EQ(old.Get("key4"), "(none)");
  EXPECT_EQ(old.Get("key3"), "99");
  EXPECT_EQ(old.machine().session_count(), 0u);
  EXPECT_EQ(StateMachine::List(old.engine())->size(), 3u);
  std::string key, value;
  SetDataKey(kGroup, SlotFunction::kHash, "key4", &key);
  EXPECT_TRUE(*before->Get(key, &value));  // a view keeps what it saw

  ASSERT_TRUE(old.engine().Flush().ok());
  EXPECT_EQ(HashOf(&old.engine()), sender_.Hash());
}

TEST_P(SnapshotTest, IsOfOneInstantWhileWritesGoOn) {
  Fill(&sender_, 12, 300'000);
  const uint64_t hash = sender_.Hash();
  const raft::LogPosition applied = sender_.machine().applied();
  auto reader = SnapshotReader::Open(&sender_.engine(), kGroup);
  ASSERT_TRUE(reader.ok());
  TestEngine target(GetParam());
  auto writer = NewWriter(target.get(), dir_.path());
  std::string chunk;
  for (int i = 0;; ++i) {
    sender_.Do(Op::kPut, absl::StrCat("key", i), "later");
    sender_.Do(Op::kDelete, absl::StrCat("key", 11 - i));
    const absl::StatusOr<bool> more = (*reader)->Next(&chunk);
    ASSERT_TRUE(more.ok());
    if (!*more) break;
    ASSERT_TRUE(writer->Add(chunk).ok());
  }
  EXPECT_EQ(writer->position(), applied);
  ASSERT_TRUE(writer->Commit().ok());
  EXPECT_EQ(HashOf(target.get()), hash);
  EXPECT_NE(sender_.Hash(), hash);
}

// Whatever the label says is of the instant that the content is of, and so are
// members, sessions and the directory, while all of them go on changing (S5).
TEST_P(SnapshotTest, LabelAndContentAreOfOneInstant) {
  TestGroup sender(GetParam(), kDirectoryGroup);
  const ClusterMap map =
      InitialClusterMap(*ParseClusterFile("a:1\nb:1\nc:1\nd:1\n", "test"));
  const auto change = [&](const std::string& bytes) {
    Command command;
    command.op = Op::kDirectory;
    command.value = bytes;
    EXPECT_EQ(sender.Do(command).code, ApplyCode::kOk);
  };
  const auto add = [&](uint64_t id) {
    NodeInfo node = map.nodes[0];
    node.id = raft::NodeId(id);
    node.address.port = static_cast<uint16_t>(1'000 + id);
    change(EncodeDirectoryChange(AddNode{node}));
  };
  const auto with_voter = [&](uint64_t id) {
    raft::Configuration configuration = ThreeVoters();
    configuration.voters.push_back(raft::NodeId(id));
    sender.log().Add(raft::EntryKind::kConfiguration,
                     raft::EncodeConfiguration(configuration));
    sender.ApplyRest();
    return configuration;
  };
  change(EncodeDirectoryChange(Bootstrap{map}));
  Fill(&sender, 12, 300'000);
  add(100);
  const raft::Configuration configuration = with_voter(4);
  const raft::LogPosition applied = sender.machine().applied();
  const Version version = sender.machine().last_version();
  const ClusterMap directory = *sender.machine().directory();

  auto reader = SnapshotReader::Open(&sender.engine(), kDirectoryGroup);
  ASSERT_TRUE(reader.ok());
  TestEngine target(GetParam());
  auto writer =
      SnapshotWriter::Create(target.get(), kDirectoryGroup, dir_.path());
  ASSERT_TRUE(writer.ok());
  std::string chunk;
  for (uint64_t i = 1;; ++i) {
    with_voter(4 + i);
    add(100 + i);
    sender.OpenSession();
    sender.Do(Op::kPut, "key3", absl::StrCat("later", i));
    if (i % 3 == 0) {
      ASSERT_TRUE(sender.engine().Flush().ok());
    }
    // Another place in the same content, as a broken stream goes on.
    if (i == 2) {
      auto fork = (*reader)->Fork();
      ASSERT_TRUE(
          fork->Seek((*writer)->next_chunk(), (*writer)->last_key()).ok());
      *reader = std::move(fork);
    }
    const absl::StatusOr<bool> more = (*reader)->Next(&chunk);
    ASSERT_TRUE(more.ok());
    if (!*more) break;
    ASSERT_TRUE((*writer)->Add(chunk).ok());
  }
  EXPECT_EQ((*reader)->meta().applied, applied);
  EXPECT_EQ((*reader)->meta().configuration, configuration);
  EXPECT_EQ((*writer)->position(), applied);
  ASSERT_TRUE((*writer)->Commit().ok());

  auto machine = StateMachine::Open(target.get(), kDirectoryGroup);
  ASSERT_TRUE(machine.ok()) << machine.status();
  EXPECT_EQ((*machine)->applied(), applied);
  EXPECT_EQ((*machine)->configuration(), configuration);
  EXPECT_EQ((*machine)->last_version(), version);
  EXPECT_EQ((*machine)->session_count(), 1u);
  EXPECT_EQ((*machine)->Get("key3")->value, Noise(300'000, 3));
  ASSERT_NE((*machine)->directory(), nullptr);
  EXPECT_EQ(*(*machine)->directory(), directory);
  EXPECT_GT(sender.machine().directory()->epoch, directory.epoch);
}

TEST_P(SnapshotTest, CrashLeavesOldOrNew) {
  TestEngine target(GetParam());
  ASSERT_TRUE(StateMachine::Create(target.get(), kGroup, ThreeVoters()).ok());
  ASSERT_TRUE(target->Flush().ok());
  const uint64_t old = HashOf(target.get());
  Fill(&sender_, 10, 300'000);
  const auto chunks = Chunks(&sender_.engine());
  ASSERT_GT(chunks.size(), 2u);
  for (size_t taken = 0; taken <= chunks.size(); ++taken) {
    auto writer = NewWriter(target.get(), dir_.path());
    for (size_t i = 0; i < taken; ++i) {
      ASSERT_TRUE(writer->Add(chunks[i]).ok());
    }
    EXPECT_EQ(HashOf(target.get()), old);
    writer.reset();
    target.Crash();
    ASSERT_EQ(HashOf(target.get()), old);
  }
  Install(chunks, target.get());
  target.Crash();
  EXPECT_EQ(HashOf(target.get()), sender_.Hash());
}

TEST_P(SnapshotTest, EveryFlippedByteAndCutIsRefused) {
  Fill(&sender_, 3, 100);
  const auto chunks = Chunks(&sender_.engine());
  ASSERT_EQ(chunks.size(), 1u);
  TestEngine target(GetParam());
  auto writer = NewWriter(target.get(), dir_.path());
  for (size_t i = 0; i < chunks[0].size(); ++i) {
    std::string bad = chunks[0];
    bad[i] = static_cast<char>(bad[i] ^ (1 << (i % 8)));
    ASSERT_TRUE(absl::IsDataLoss(writer->Add(bad))) << i;
    ASSERT_TRUE(absl::IsDataLoss(writer->Add(chunks[0].substr(0, i)))) << i;
  }
  EXPECT_TRUE(absl::IsDataLoss(writer->Add(chunks[0] + "x")));
  EXPECT_EQ(writer->next_chunk(), 0u);
  EXPECT_TRUE(absl::IsFailedPrecondition(writer->Commit()));
  ASSERT_TRUE(writer->Add(chunks[0]).ok());  // none of that has hurt it
  ASSERT_TRUE(writer->Commit().ok());
  EXPECT_EQ(HashOf(target.get()), sender_.Hash());
}

TEST_P(SnapshotTest, ChunksOutOfPlaceAreRefused) {
  Fill(&sender_, 12, 300'000);
  const auto chunks = Chunks(&sender_.engine());
  ASSERT_GE(chunks.size(), 4u);
  sender_.Do(Op::kPut, "key1", "other");
  const auto others = Chunks(&sender_.engine());
  TestEngine target(GetParam());
  auto writer = NewWriter(target.get(), dir_.path());
  EXPECT_TRUE(absl::IsOutOfRange(writer->Add(chunks[1])));
  ASSERT_TRUE(writer->Add(chunks[0]).ok());
  EXPECT_TRUE(writer->Add(chunks[0]).ok());
  EXPECT_EQ(writer->next_chunk(), 1u);
  const absl::Status early = writer->Add(chunks[2]);
  EXPECT_TRUE(absl::IsOutOfRange(early));
  EXPECT_THAT(std::string(early.message()),
              ::testing::HasSubstr("expected chunk 1"));
  EXPECT_TRUE(absl::IsFailedPrecondition(writer->Add(others[1])));
  EXPECT_TRUE(absl::IsFailedPrecondition(writer->Commit()));
  for (const std::string& chunk : chunks) EXPECT_TRUE(writer->Add(chunk).ok());
  EXPECT_TRUE(writer->complete());
  EXPECT_TRUE(writer->Add(chunks[1]).ok());
  ASSERT_TRUE(writer->Commit().ok());
  EXPECT_FALSE(writer->Add(chunks[1]).ok());

  // Another group's, and one from behind.
  auto foreign = SnapshotWriter::Create(target.get(), GroupId(8), dir_.path());
  EXPECT_TRUE(absl::IsFailedPrecondition((*foreign)->Add(chunks[0])));
  Install(others, target.get());
  auto stale = NewWriter(target.get(), dir_.path());
  for (const std::string& chunk : chunks) ASSERT_TRUE(stale->Add(chunk).ok());
  EXPECT_TRUE(absl::IsFailedPrecondition(stale->Commit()));
  EXPECT_EQ(HashOf(target.get()), sender_.Hash());
}

TEST_P(SnapshotTest, GoesOnAtEveryChunk) {
  Fill(&sender_, 12, 300'000);
  const size_t count = Chunks(&sender_.engine()).size();
  TestEngine target(GetParam());
  auto writer = NewWriter(target.get(), dir_.path());
  auto reader = SnapshotReader::Open(&sender_.engine(), kGroup);
  std::string chunk;
  while (!writer->complete()) {
    // The same reader after a lost chunk, then one that knows of nothing.
    ASSERT_TRUE((*reader)->Next(&chunk).ok());
    ASSERT_TRUE((*reader)->Seek(writer->next_chunk(), writer->last_key()).ok());
    if (writer->next_chunk() % 2 == 0) {
      reader = SnapshotReader::Open(&sender_.engine(), kGroup);
      ASSERT_TRUE(
          (*reader)->Seek(writer->next_chunk(), writer->last_key()).ok());
    }
    ASSERT_TRUE((*reader)->Next(&chunk).ok());
    const absl::Status status = writer->Add(chunk);
    ASSERT_TRUE(status.ok()) << status;
  }
  EXPECT_EQ(writer->next_chunk(), count);
  ASSERT_TRUE(writer->Commit().ok());
  EXPECT_EQ(HashOf(target.get()), sender_.Hash());
  EXPECT_FALSE((*reader)->Seek(2, "no such key").ok());
  EXPECT_FALSE((*reader)->Seek(0, "key").ok());
}

TEST_P(SnapshotTest, OneInstallOfAGroupAtATime) {
  TestEngine target(GetParam());
  auto writer = NewWriter(target.get(), dir_.path());
  EXPECT_TRUE(absl::IsFailedPrecondition(
      SnapshotWriter::Create(target.get(), kGroup, dir_.path()).status()));
  EXPECT_TRUE(
      SnapshotWriter::Create(target.get(), GroupId(8), dir_.path()).ok());
  writer->Abandon();
  EXPECT_FALSE(writer->Commit().ok());
  EXPECT_NE(NewWriter(target.get(), dir_.path()), nullptr);
}

TEST_P(SnapshotTest, ReadersBesideACommitSeeOldOrNew) {
  TestGroup old(GetParam());
  for (int i = 0; i < 50; ++i) {
    old.Do(Op::kPut, "a", absl::StrCat("old", i));
    sender_.Do(Op::kPut, "a", absl::StrCat("new", i));
  }
  sender_.Do(Op::kPut, "b", "new");
  const auto chunks = Chunks(&sender_.engine());
  std::atomic<bool> stop{false}, began{false};
  std::thread get([&] {
    bool seen_new = false;
    while (!stop) {
      const std::string value = old.Get("a");
      EXPECT_TRUE(value == "new49" || (value == "old49" && !seen_new)) << value;
      seen_new = value == "new49";
      began = true;
    }
  });
  while (!began) std::this_thread::yield();
  Install(chunks, &old.engine());
  stop = true;
  get.join();
  EXPECT_EQ(old.Get("a"), "new49");
}

TEST_P(SnapshotTest, MemoryIsBoundedHoweverLargeTheGroup) {
  if (testing::kThreadSanitizer) GTEST_SKIP() << "it runs in one thread";
  TestEngine source(GetParam());
  ASSERT_TRUE(StateMachine::Create(source.get(), kGroup, ThreeVoters()).ok());
  const auto batch = source->NewBatch();
  std::string key, record;
  for (int i = 0; i < 200'000; ++i) {
    SetDataKey(kGroup, SlotFunction::kHash, absl::StrCat("key", i), &key);
    EncodeValueRecord(key, {static_cast<Version>(i) + 1, Noise(20, i)},
                      &record);
    batch->Put(key, record);
    if (i % 10'000 != 9999) continue;
    ASSERT_TRUE(source->Apply(batch.get()).ok());
    ASSERT_TRUE(source->Flush().ok());
    batch->Clear();
  }
  TestEngine target(GetParam());
  auto reader = SnapshotReader::Open(source.get(), kGroup);
  auto writer = NewWriter(target.get(), dir_.path());
  std::string chunk;
  while (*(*reader)->Next(&chunk)) {
    ASSERT_LE(chunk.size(), kMaxChunkRecordBytes + 8192);
    ASSERT_TRUE(writer->Add(chunk).ok());
    ASSERT_LE((*reader)->buffer_bytes(), 3 * kMaxChunkRecordBytes);
    ASSERT_LE(writer->buffer_bytes(), 3 * kMaxChunkRecordBytes);
  }
  EXPECT_GT(writer->next_chunk(), 5u);
  EXPECT_EQ(writer->received().records, 200'002u);
  ASSERT_TRUE(writer->Commit().ok());
  EXPECT_EQ(HashOf(target.get()), HashOf(source.get()));
}

// What a crash leaves in the directory may be a second name of a file of the
// store: a later install must not write into it.
TEST(RocksSnapshot, LeftoversAreRemovedAndNeverWrittenTo) {
  TempDir db, dir;
  TestGroup sender(TestEngine::Kind::kMemory);
  Fill(&sender, 3, 100);
  const auto chunks = Chunks(&sender.engine());
  auto engine = OpenRocksEngine(db.path(), SmallEngine());
  ASSERT_TRUE(engine.ok());
  const std::string linked = dir.path() + "/ingestion-1-0.sst";
  const std::string saved = dir.path() + "/saved";
  {
    auto writer = NewWriter(engine->get(), dir.path());
    ASSERT_TRUE(writer->Add(chunks[0]).ok());
    fs::create_hard_link(linked, saved);
    ASSERT_TRUE(writer->Commit().ok());
  }
  EXPECT_FALSE(fs::exists(linked));
  engine->reset();
  fs::rename(saved, linked);  // as if the process had died in between
  engine = OpenRocksEngine(db.path(), SmallEngine());
  ASSERT_TRUE(engine.ok());
  sender.Do(Op::kPut, "more", "x");
  {
    auto writer = NewWriter(engine->get(), dir.path());
    EXPECT_FALSE(fs::exists(linked));
    ASSERT_TRUE(writer->Add(Chunks(&sender.engine())[0]).ok());
  }
  EXPECT_TRUE(fs::is_empty(dir.path()));
  std::ofstream(linked) << "x";
  ASSERT_TRUE(RemoveIngestionFiles(dir.path()).ok());
  EXPECT_TRUE(fs::is_empty(dir.path()));
  engine->reset();
  engine = OpenRocksEngine(db.path(), SmallEngine());
  ASSERT_TRUE(engine.ok());
  auto machine = StateMachine::Open(engine->get(), kGroup);
  ASSERT_TRUE(machine.ok()) << machine.status();
  EXPECT_EQ((*machine)->Get("key0")->value, "again");
}

// More bytes than one file takes: the files meet without a gap, and old keys
// between them vanish.
TEST(RocksSnapshot, SeveralFilesMakeOneStep) {
  TempDir dir;
  TestEngine engine(TestEngine::Kind::kRocks);
  const auto batch = engine->NewBatch();
  for (int i = 0; i < 2000; ++i)
    batch->Put(absl::StrCat("k", 1000 + i, "old"), "x");
  ASSERT_TRUE(engine->Apply(batch.get()).ok());
  {
    auto ingestion = engine->NewIngestion("k", "l", dir.path());
    ASSERT_TRUE(ingestion.ok());
    for (int i = 0; i < 1500; ++i) {
      ASSERT_TRUE((*ingestion)
                      ->Put(absl::StrCat("k", 1000 + i), Noise(100'000, i))
                      .ok());
    }
    EXPECT_FALSE((*ingestion)->Put("k1", "x").ok());
    EXPECT_FALSE((*ingestion)->Put("l", "x").ok());
    EXPECT_GE(std::distance(fs::directory_iterator(dir.path()),
                            fs::directory_iterator()),
              3);
    const absl::Status status = (*ingestion)->Commit();
    ASSERT_TRUE(status.ok()) << status;
  }
  engine.Crash();
  int keys = 0;
  ASSERT_TRUE(engine->NewView()
                  ->Scan("", "z",
                         [&](absl::string_view key, absl::string_view value) {
                           EXPECT_EQ(std::string(key),
                                     absl::StrCat("k", 1000 + keys));
                           EXPECT_EQ(value.size(), 100'000u);
                           ++keys;
                           return true;
                         })
                  .ok());
  EXPECT_EQ(keys, 1500);
}

}  // namespace
}  // namespace kv739::kv

// Frames, and a store on encrypted files: what is on its disk, other keys,
// altered files, conversions that end at each operation, and spilled values.
#include "kv/store/encryption.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <rocksdb/env.h>
#include <sys/mman.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "kv/base/log_privacy.h"
#include "kv/store/engine.h"
#include "kv/store/rocks_encryption.h"
#include "kv/store/rocks_log.h"
#include "kv/store/rocks_support.h"
#include "tests/support/security/nonce_watch.h"
#include "tests/support/security/test_keys.h"
#include "tests/unit/kv/apply/state_support.h"
#include "tests/unit/kv/store/faulty_files.h"

namespace kv739::kv {
namespace {

std::string BytesOfFile(const std::string& path) {
  std::ifstream file(path, std::ios::binary);
  return {std::istreambuf_iterator<char>(file), {}};
}

TEST(Frames, AnyChangeOfAFileIsNoticed) {
  const Keyring keys = test::OnlyKey('a');
  const std::string content = RandomBytes(2 * kFrameContent + 10);
  const std::string file = EncryptFile(keys, content);
  ASSERT_EQ(file.size(), 3 * kFrameBytes + kFrameOverhead + 10);
  EXPECT_EQ(DecryptFile(keys, "f", file).value(), content);
  EXPECT_NE(EncryptFile(keys, content), file);
  EXPECT_EQ(EncryptFile(keys, ""), "");
  for (size_t at = 0; at < file.size(); ++at) {
    if (at == 60) at = kFrameBytes;  // the header's zeros mean nothing
    std::string changed = file;
    changed[at] ^= 1;
    EXPECT_TRUE(absl::IsDataLoss(
        DecryptFile(keys, "f", changed, /*grows=*/true).status()))
        << at;
  }
  std::string swapped = file;
  std::swap_ranges(&swapped[kFrameBytes], &swapped[2 * kFrameBytes],
                   &swapped[2 * kFrameBytes]);
  EXPECT_TRUE(absl::IsDataLoss(DecryptFile(keys, "f", swapped).status()));
  EXPECT_TRUE(absl::IsDataLoss(DecryptFile(keys, "f", content).status()));
  EXPECT_TRUE(absl::IsFailedPrecondition(
      DecryptFile(test::OnlyKey('b'), "f", file).status()));
}

TEST(Frames, OnlyAGrowingFileMayBeTorn) {
  const Keyring keys = test::OnlyKey('a');
  std::string file;
  const FileCipher cipher = AppendFileHeader(keys.current.value(), &file);
  AppendFrames(cipher, file.size(), "synced", &file);
  const size_t synced = file.size();
  AppendFrames(cipher, synced, std::string(3000, 'x'), &file);
  for (size_t size = synced + 1; size < file.size(); ++size) {
    std::string torn = file.substr(0, size);
    if (size % 512 == 0) torn.resize(2 * file.size());
    EXPECT_EQ(DecryptFile(keys, "f", torn, /*grows=*/true).value(), "synced");
    EXPECT_TRUE(absl::IsDataLoss(DecryptFile(keys, "f", torn).status()));
  }
  file.resize(synced);
  file.resize(synced + 100);
  EXPECT_EQ(DecryptFile(keys, "f", file, /*grows=*/true).value(), "synced");
}

class EncryptedFiles : public ::testing::Test {
 protected:
  std::unique_ptr<rocksdb::WritableFile> Create(const std::string& path) {
    std::unique_ptr<rocksdb::WritableFile> file;
    EXPECT_TRUE(env_->NewWritableFile(path, &file, {}).ok());
    return file;
  }
  uint64_t SizeOf(const std::string& path) {
    uint64_t size = 0;
    EXPECT_TRUE(env_->GetFileSize(path, &size).ok());
    return size;
  }

  const TempDir dir_;
  CompactionRoom room_{SpaceLedger::Unlimited()};
  const std::unique_ptr<rocksdb::Env> env_ =
      rocksdb::NewCompositeEnv(WithEncryption(rocksdb::FileSystem::Default(),
                                              test::OnlyKey('a'), &room_));
};

TEST_F(EncryptedFiles, ATableIsReadAtAnyOffset) {
  const std::string path = dir_.path() + "/1.sst";
  for (const size_t size :
       {size_t{1}, 3 * kFrameContent, 3 * kFrameContent + 5}) {
    const std::string content = RandomBytes(size);
    const auto file = Create(path);
    for (size_t at = 0; at < size; at += 1000) {
      ASSERT_TRUE(file->Append(content.substr(at, 1000)).ok());
      ASSERT_TRUE(file->Flush().ok());
    }
    ASSERT_TRUE(file->Sync().ok());
    if (size % kFrameContent != 0) {
      EXPECT_FALSE(file->Append("more").ok());
    }
    ASSERT_TRUE(file->Close().ok());
    EXPECT_EQ(SizeOf(path), size);
    std::unique_ptr<rocksdb::RandomAccessFile> table;
    ASSERT_TRUE(env_->NewRandomAccessFile(path, &table, {}).ok());
    for (size_t at = 0; at < size + 2 * kFrameContent;
         at += kFrameContent / 4) {
      for (const size_t count :
           {size_t{1}, kFrameContent, 2 * kFrameContent + 1}) {
        std::string scratch(count, '\0');
        rocksdb::Slice read;
        ASSERT_TRUE(table->Read(at, count, &read, scratch.data()).ok());
        EXPECT_EQ(ToView(read), absl::ClippedSubstr(content, at, count));
      }
    }
  }
}

// RocksDB 9 compares the size of a manifest with what it has written.
TEST_F(EncryptedFiles, SizesAreThoseOfTheContentExceptForTrash) {
  const std::string path = dir_.path() + "/MANIFEST-1";
  const auto file = Create(path);
  ASSERT_TRUE(file->Sync().ok());
  EXPECT_EQ(std::filesystem::file_size(path), 0U);
  for (const size_t size : {10, 5000, 7}) {
    ASSERT_TRUE(file->Append(std::string(size, 'x')).ok());
    ASSERT_TRUE(file->Sync().ok());
  }
  EXPECT_EQ(SizeOf(path), 5017U);
  std::unique_ptr<rocksdb::WritableFile> reopened;
  ASSERT_TRUE(env_->ReopenWritableFile(path, &reopened, {}).ok());
  EXPECT_FALSE(reopened->Append("plaintext").ok());
  std::filesystem::rename(path, path + ".trash");
  EXPECT_EQ(SizeOf(path + ".trash"), kFrameBytes + 5017 + 4 * kFrameOverhead);
}

// A store with a table from each writer: a compaction, a flush, a direct write
// and an ingestion.
class KeyedStore {
 public:
  explicit KeyedStore(char key, SpaceLedger* space = SpaceLedger::Unlimited(),
                      int keys = 1)
      : space_(space) {
    EXPECT_TRUE(Open(test::OnlyKey(key)).ok());
    const auto flush = [&](const char* prefix, int count) {
      const auto batch = engine->NewBatch();
      for (int n = 0; n < count; ++n) Add(absl::StrCat(prefix, n), batch.get());
      EXPECT_TRUE(engine->Apply(batch.get()).ok());
      EXPECT_TRUE(engine->Flush().ok());
    };
    flush("a", keys);
    EXPECT_TRUE(engine->Compact().ok());
    flush("b", 1);
    EXPECT_TRUE(
        engine->ApplySorted([&](Batch* batch) { Add("c", batch); }).ok());
    const auto ingestion =
        engine->NewIngestion("d", "e", dir_.path() + "/in").value();
    EXPECT_TRUE(ingestion->Put("d", values_["d"] = RandomBytes(5000)).ok());
    EXPECT_TRUE(ingestion->Commit().ok());
  }

  absl::Status Open(const Keyring& keys,
                    int64_t dies_at = FaultyFiles::kNever) {
    engine.reset();
    files = std::make_shared<FaultyFiles>();
    files->FailChange(dies_at, /*for_good=*/true);
    env_ = rocksdb::NewCompositeEnv(files);
    auto opened =
        OpenRocksEngine(dir_.path() + "/db",
                        {.env = env_.get(), .space = space_, .keys = keys});
    if (!opened.ok()) return opened.status();
    engine = *std::move(opened);
    return absl::OkStatus();
  }
  // Tables and manifests, by name.
  std::vector<std::string> DataFiles() const {
    std::vector<std::string> paths;
    for (const auto& file :
         std::filesystem::directory_iterator(dir_.path() + "/db")) {
      if (file.path().extension() == ".sst" || IsManifest(file.path()))
        paths.push_back(file.path());
    }
    std::ranges::sort(paths);
    return paths;
  }
  uint64_t DataBytes() const {
    uint64_t bytes = 0;
    for (const std::string& path : DataFiles()) {
      std::error_code gone;
      const uint64_t size = std::filesystem::file_size(path, gone);
      bytes += gone ? 0 : size;
    }
    return bytes;
  }
  void ExpectValues() const {
    for (const auto& [key, value] : values_) {
      std::string found;
      ASSERT_EQ(engine->Get(key, &found).status(), absl::OkStatus());
      EXPECT_TRUE(found == value) << key;
    }
  }
  void ExpectOnly(char key) {
    ASSERT_EQ(Open(test::OnlyKey(key)), absl::OkStatus());
    ExpectValues();
    engine.reset();
    std::string all;
    for (const std::string& path : DataFiles()) {
      const std::string bytes = BytesOfFile(path);
      EXPECT_EQ(KeyIdOfFile(path, bytes).value(),
                test::OnlyKey(key).current_id())
          << path;
      all += bytes;
    }
    for (const char* name : {"a0", "b0", "c", "d"}) {
      EXPECT_EQ(absl::StrContains(all, values_[name].substr(100, 16)),
                key == '-');
    }
  }

 private:
  void Add(const std::string& key, Batch* batch) {
    batch->Put(key, values_[key] = RandomBytes(5000));
  }

  const TempDir dir_;
  SpaceLedger* const space_;
  std::map<std::string, std::string> values_;
  std::unique_ptr<rocksdb::Env> env_;

 public:
  std::shared_ptr<FaultyFiles> files;
  std::unique_ptr<Engine> engine;
};

TEST(EncryptedStore, AMissingKeyIsNoCorruption) {
  KeyedStore store('a');
  const absl::Status status = store.Open(test::OnlyKey('b'));
  EXPECT_FALSE(status.ok() || absl::IsDataLoss(status)) << status;
  EXPECT_THAT(status.message(), ::testing::HasSubstr("encryption.key_file"));
  store.ExpectOnly('a');
}

TEST(EncryptedStore, AlteredAndSubstitutedFilesAreCorrupt) {
  for (size_t n = 0; n < 5; ++n) {
    for (const bool substitutes : {false, true}) {
      KeyedStore store('a');
      store.engine.reset();
      const std::string path = store.DataFiles().at(n);
      std::string bytes = BytesOfFile(path);
      if (substitutes) {
        bytes = DecryptFile(test::OnlyKey('a'), path, bytes).value();
      } else {
        bytes[bytes.size() - kTagBytes - 1] ^= 1;
      }
      std::ofstream(path, std::ios::binary) << bytes;
      const absl::Status status = store.Open(test::OnlyKey('a'));
      EXPECT_TRUE(absl::IsDataLoss(status)) << path << ": " << status;
      EXPECT_THAT(status.message(),
                  ::testing::HasSubstr(substitutes ? "is plaintext"
                                                   : "fails authentication"));
    }
  }
}

TEST(EncryptedStore, AConversionMayEndAtEveryOperation) {
  for (const std::pair<char, char>& keys :
       {std::pair('-', 'a'), {'a', 'b'}, {'b', '-'}}) {
    const Keyring converting = test::Converting(keys.first, keys.second);
    KeyedStore whole(keys.first);
    ASSERT_TRUE(whole.Open(converting).ok());
    ASSERT_TRUE(whole.engine->HasPendingTables());
    ASSERT_TRUE(whole.engine->Compact().ok());
    const int64_t changes = whole.files->changes();
    EXPECT_GT(changes, 20);
    ForEachAtOnce(changes + 1, [&](int64_t change) {
      SCOPED_TRACE(::testing::Message() << keys.first << " to " << keys.second
                                        << " ends at " << change);
      KeyedStore store(keys.first);
      if (store.Open(converting, change).ok())
        store.engine->Compact().IgnoreError();
      store.files->Die();
      ASSERT_EQ(store.Open(converting), absl::OkStatus());
      store.ExpectValues();
      if (store.engine->HasPendingTables()) {
        ASSERT_TRUE(store.engine->Compact().ok());
      }
      EXPECT_FALSE(store.engine->HasPendingTables());
      store.ExpectOnly(keys.second);
    });
  }
  EXPECT_GT(test::WatchedEncryptions(), 1000U);
}

// The tables of the last level have no garbage, so only their key selects them.
TEST(EncryptedStore, AConversionNeedsLessSpaceThanTheStoreHas) {
  constexpr uint64_t kReserve = 1 << 20;
  const KeyedStore* measured = nullptr;
  uint64_t disk = 0;
  SpaceLedger space(
      [&] {
        return measured == nullptr
                   ? uint64_t{16} << 20
                   : disk - std::min(disk, measured->DataBytes());
      },
      kReserve);
  KeyedStore store('-', &space, /*keys=*/2000);
  store.engine.reset();
  ASSERT_GT(store.DataFiles().size(), 6U);
  disk = store.DataBytes() * 3 / 2;
  measured = &store;
  ASSERT_TRUE(store.Open(test::Converting('-', 'a')).ok());
  ASSERT_EQ(store.engine->Compact(), absl::OkStatus());
  EXPECT_FALSE(store.engine->HasPendingTables());
  store.ExpectOnly('a');
}

TEST(SealedRecord, HasNeitherKeyNorValueInItsFile) {
  const TempDir dir;
  const std::string key = "a key that nobody may read";
  const std::string value = RandomBytes(3 * kFrameContent + 1);
  for (const bool seal : {false, true}) {
    const RecordRef record = RecordRef::Spill(
        dir.path(), RecordRef::Make(1, key, value, false), seal);
    ASSERT_EQ(record->sealed(), seal);
    // Without its private pages, the mapping shows the file.
    char* const mapped = reinterpret_cast<char*>(record.get());
    const std::string in_memory(mapped, value.size());
    ASSERT_EQ(madvise(mapped, value.size(), MADV_DONTNEED), 0);
    const std::string on_disk(mapped, value.size());
    in_memory.copy(mapped, value.size());
    EXPECT_EQ(absl::StrContains(on_disk, key), !seal);
    EXPECT_EQ(absl::StrContains(on_disk, value.substr(0, 16)), !seal);
    EXPECT_EQ(record->key(), key);
    if (seal) {
      EXPECT_EQ(RecordRef::Unsealed(*record.get())->value(), value);
    }
  }
}

TEST(SealedRecord, IsReadBackByEveryReader) {
  const TempDir dir;
  const auto engine =
      NewBufferedEngine(NewMemoryEngine(), {.value_cache_bytes = 1 << 20,
                                            .spill_bytes = 0,
                                            .spill_directory = dir.path(),
                                            .encrypts_spills = true});
  const std::map<std::string, std::string> values = {
      {"a", RandomBytes(10'000)}, {"b", RandomBytes(20'000)}};
  const auto batch = engine->NewBatch();
  ASSERT_TRUE(batch->Spill(values.at("a"), 1)->sealed());
  for (const auto& [key, value] : values) batch->Put(key, value);
  const auto expect_values = [&] {
    const auto view = engine->NewView();
    const auto forward = view->NewCursor("a", "z", CacheUse::kLeave);
    const auto backward = view->NewReverseCursor("a", "z", CacheUse::kLeave);
    for (const auto& [key, value] : values) {
      std::string copy;
      EXPECT_TRUE(engine->Get(key, &copy).value() && copy == value);
      EXPECT_TRUE(view->Get(key, &copy.erase()).value() && copy == value);
      PinnableValue pinned;
      const HashedKey hashed{key, HashKey(key)};
      EXPECT_TRUE(engine->Read(hashed, &pinned).value() &&
                  pinned.bytes() == value);
      pinned.Release();
      KeyRead read{hashed, &pinned};
      engine->ReadCached({&read, 1});
      EXPECT_TRUE(read.found && pinned.bytes() == value);
      forward->Seek(key);
      backward->Seek(key + "~");
      EXPECT_TRUE(forward->value() == value && backward->value() == value);
    }
  };
  ASSERT_TRUE(engine->Apply(batch.get()).ok());
  expect_values();
  ASSERT_TRUE(engine->Flush().ok());
  expect_values();
  ASSERT_TRUE(engine->Apply(batch.get()).ok());
  expect_values();
}

TEST(LogPrivacy, QuotedKeysOfRocksDbAreMasked) {
  const TempDir dir;
  const absl::Cleanup restore = [] { keys_hidden_from_logs = false; };
  const std::string line = "overlap: '6B6579' seq:5, type:1 vs. '6B65";
  for (const bool hidden : {true, false}) {
    keys_hidden_from_logs = hidden;
    const std::string shown =
        hidden ? "overlap: '******' seq:5, type:1 vs. '****" : line;
    RocksLog log(dir.path(), 1 << 20);
    rocksdb::Info(&log, "%s", line.c_str());
    const rocksdb::Status error = rocksdb::Status::IOError(line);
    EXPECT_THAT(BytesOfFile(dir.path() + "/LOG"),
                ::testing::EndsWith(shown + "\n"));
    EXPECT_THAT(std::string(ToStatus(error).message()),
                ::testing::EndsWith(shown));
    EXPECT_THAT(std::string(ToReadStatus(error).message()),
                ::testing::EndsWith(shown));
  }
}

}  // namespace
}  // namespace kv739::kv

// Engine::ReadCached() on real files: what it answers is right, and it leaves
// what is on the disk alone.
#include <fcntl.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <array>
#include <filesystem>
#include <map>
#include <memory>
#include <random>
#include <string>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "kv/store/engine.h"
#include "rocksdb/env.h"
#include "tests/support/security/test_keys.h"

namespace kv739::kv {
namespace {

void DropFromPageCache(const std::string& dir) {
  for (const auto& file : std::filesystem::directory_iterator(dir)) {
    const int fd = open(file.path().c_str(), O_RDONLY | O_CLOEXEC);
    if (fd < 0) continue;
    posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
    close(fd);
  }
}

// `env`: with one of its own, the engine cannot ask the page cache. Returns how
// many reads were left undone.
int ReadBesideAModel(rocksdb::Env* env) {
  const std::string dir =
      absl::StrCat(::testing::TempDir(), "/cached_read_", getpid());
  const absl::Cleanup remove = [&dir] { std::filesystem::remove_all(dir); };
  const std::unique_ptr<Engine> engine =
      OpenRocksEngine(
          dir,
          {.block_cache_bytes = 8 << 20, .env = env, .keys = test::TestKeys()})
          .value();
  std::mt19937 random(3);
  std::map<std::string, std::string> model;
  const auto some_key = [&random] { return absl::StrCat(random() % 300); };
  int undone = 0;
  // Each file hides values of the older ones.
  for (int file = 0; file < 5; ++file) {
    const std::unique_ptr<Batch> batch = engine->NewBatch();
    for (int i = 0; i < 100; ++i) {
      const std::string key = some_key();
      if (random() % 4 == 0) {
        model.erase(key);
        batch->Delete(key);
      } else {
        model[key] = absl::StrCat(file, std::string(random() % 12'000, 'v'));
        batch->Put(key, model[key]);
      }
    }
    EXPECT_TRUE(engine->Apply(batch.get()).ok());
    EXPECT_TRUE(engine->Flush().ok());
    DropFromPageCache(dir);
    for (int round = 0; round < 10; ++round) {
      std::array<std::string, kMaxReadTogether> keys;
      std::array<PinnableValue, kMaxReadTogether> values;
      std::array<KeyRead, kMaxReadTogether> reads;
      const size_t count = 1 + random() % kMaxReadTogether;
      for (size_t n = 0; n < count; ++n) {
        keys[n] = some_key();
        reads[n] = {{keys[n], HashKey(keys[n])}, &values[n]};
      }
      engine->ReadCached({reads.data(), count});
      for (size_t n = 0; n < count; ++n) {
        KeyRead& read = reads[n];
        if (!read.done) {
          ++undone;
          EXPECT_TRUE(engine->Read(read.key, read.value).ok());
          engine->ReadCached({&read, 1});
          EXPECT_TRUE(read.done) << "it was read just now";
        }
        EXPECT_EQ(read.found, model.contains(keys[n])) << keys[n];
        if (read.found) {
          EXPECT_EQ(values[n].bytes(), model[keys[n]]);
        }
      }
    }
  }
  return undone;
}

TEST(CachedReadTest, IsRightBesideThePageCache) { ReadBesideAModel(nullptr); }

TEST(CachedReadTest, LeavesBlocksThatAreNotCached) {
  const std::unique_ptr<rocksdb::Env> env(
      rocksdb::NewMemEnv(rocksdb::Env::Default()));
  EXPECT_GT(ReadBesideAModel(env.get()), 50);
}

}  // namespace
}  // namespace kv739::kv

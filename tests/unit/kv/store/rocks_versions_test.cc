// A store of the newest accepted RocksDB opens with every accepted version.
//
//   KV739_WRITE_FIXTURE=1  rewrites tests/fixtures/rocksdb_9; needs RocksDB 9.
#include <gtest/gtest.h>
#include <rocksdb/db.h>
#include <rocksdb/filter_policy.h>
#include <rocksdb/snapshot.h>
#include <rocksdb/table.h>

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/ascii.h"
#include "kv/store/engine.h"
#include "kv/store/rocks_manifest.h"
#include "tests/support/process/paths.h"
#include "tests/support/process/process.h"

namespace kv739::kv {
namespace {

// So long that a record of the manifest crosses a block.
std::string LongKey(char letter) { return std::string(4000, letter); }

// Above old values of a to l lie files that begin inside a deleted range, at
// values that a snapshot has kept. Only a, g and l are left.
void WriteNewerStore(const std::string& dir) {
  std::filesystem::remove_all(dir);
  rocksdb::BlockBasedTableOptions table;
  table.format_version = 5;
  table.filter_policy.reset(rocksdb::NewBloomFilterPolicy(10));
  table.block_size = 1;
  rocksdb::Options options;
  options.create_if_missing = true;
  options.disable_auto_compactions = true;
  options.table_factory.reset(rocksdb::NewBlockBasedTableFactory(table));
  rocksdb::DB* opened = nullptr;
  ASSERT_TRUE(rocksdb::DB::Open(options, dir, &opened).ok());
  const std::unique_ptr<rocksdb::DB> db(opened);
  const auto compact = [&](int from, int to) {
    ASSERT_TRUE(db->Flush({}).ok());
    std::vector<rocksdb::LiveFileMetaData> files;
    db->GetLiveFilesMetaData(&files);
    std::vector<std::string> names;
    for (const auto& file : files) {
      if (file.level == from) names.push_back(file.name);
    }
    rocksdb::CompactionOptions small;
    if (to < 6) small.output_file_size_limit = 1;
    ASSERT_TRUE(db->CompactFiles(small, names, to).ok());
  };
  for (char letter = 'a'; letter <= 'l'; ++letter) {
    ASSERT_TRUE(db->Put({}, LongKey(letter), "old").ok());
  }
  compact(0, 6);
  for (char letter = 'a'; letter < 'l'; ++letter) {
    ASSERT_TRUE(db->Put({}, LongKey(letter), "kept").ok());
  }
  const rocksdb::ManagedSnapshot snapshot(db.get());
  ASSERT_TRUE(db->DeleteRange({}, db->DefaultColumnFamily(), "b", "l").ok());
  ASSERT_TRUE(db->Put({}, LongKey('g'), "new").ok());
  compact(0, 4);
  compact(4, 5);
}

class NewerStoreTest : public ::testing::Test {
 protected:
  NewerStoreTest() {
    const std::string fixture = test::SourcePath("tests/fixtures/rocksdb_9");
    if (std::getenv("KV739_WRITE_FIXTURE")) {
      WriteNewerStore(fixture);
      std::filesystem::remove(fixture + "/LOG");
    }
    std::filesystem::copy(fixture, dir_);
    manifest_ = dir_ + "/" + test::ReadFile(dir_ + "/CURRENT");
    absl::StripTrailingAsciiWhitespace(&manifest_);
  }

  void ExpectAllKeys() {
    const auto engine = OpenRocksEngine(dir_, {});
    ASSERT_TRUE(engine.ok()) << engine.status();
    for (int pass = 0; pass < 2; ++pass) {
      std::string values;
      for (char letter = 'a'; letter <= 'l'; ++letter) {
        std::string value;
        const auto found = (*engine)->Get(LongKey(letter), &value);
        ASSERT_TRUE(found.ok());
        values += *found ? value : "-";
      }
      EXPECT_EQ(values, "kept-----new----old");
      ASSERT_TRUE((*engine)->Compact().ok());
    }
  }

  const test::TempDir scratch_;
  const std::string dir_ = scratch_.path() + "/db";
  std::string manifest_;
};

TEST_F(NewerStoreTest, Opens) { ExpectAllKeys(); }

TEST_F(NewerStoreTest, KeepsItsKeysWhenTheirTypesAreReplaced) {
  rocksdb::Env* const env = rocksdb::Env::Default();
  EXPECT_TRUE(ReplaceNewerKeyTypes(env, dir_).value());
  EXPECT_FALSE(ReplaceNewerKeyTypes(env, dir_).value());
  ExpectAllKeys();
}

TEST_F(NewerStoreTest, DamageGetsNoValidChecksum) {
  std::string damaged = test::ReadFile(manifest_);
  damaged[damaged.rfind(LongKey('e').substr(0, 100))] = 'd';
  std::ofstream(manifest_) << damaged;
  EXPECT_TRUE(absl::IsDataLoss(OpenRocksEngine(dir_, {}).status()));
}

}  // namespace
}  // namespace kv739::kv

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <iterator>
#include <random>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "client/backup/files/block_file.h"
#include "client/backup/files/chain_list.h"
#include "client/backup/files/history.h"
#include "client/backup/files/prune.h"
#include "client/backup/files/record_reader.h"
#include "client/backup/files/verify.h"
#include "kv/base/compression_level.h"
#include "kv/base/fields.h"
#include "kv/base/text_encoding.h"
#include "tests/support/process/paths.h"
#include "tests/support/storage/backup_builder.h"
#include "tests/support/storage/memory_storage.h"

namespace kv739::backup {
namespace {

using Call = MemoryStorage::Call;
using Code = absl::StatusCode;
using Files = std::map<std::string, std::string>;

constexpr uint64_t kNoon = 1'798'286'400'000;  // 2026-12-26T12:00:00Z
constexpr uint64_t kHour = 3'600'000;
constexpr uint64_t kDay = 24 * kHour;

EncryptionKey TestKey(char fill = 'k') { return {std::string(32, fill)}; }

testing::AssertionResult Fails(const absl::Status& status, Code code,
                               absl::string_view text) {
  if (status.code() == code && absl::StrContains(status.message(), text)) {
    return testing::AssertionSuccess();
  }
  return testing::AssertionFailure() << status << " lacks " << text;
}

std::string WithFreshChecksum(std::string file) {
  file.resize(file.size() - 8);
  AppendFileChecksum(&file);
  return file;
}

// 200 kB of records with a key and a random value of these many symbols.
std::string RandomRecords(uint32_t symbols) {
  std::mt19937 random(symbols);
  std::string bytes;
  for (int key = 0; key < 200; ++key) {
    absl::StrAppend(&bytes, "key:", key);
    for (int n = 0; n < 1000; ++n)
      bytes += static_cast<char>(random() % symbols);
  }
  return bytes;
}

TEST(Compression, IsFastOnlyForWhatDoesNotShrink) {
  const std::unique_ptr<ZSTD_CCtx, FreeZstdContext> zstd(ZSTD_createCCtx());
  const std::string noise = RandomRecords(256);
  const std::string text = RandomRecords(64);
  EXPECT_EQ(kv::ChooseZstdLevel(zstd.get(), noise), kv::kFastZstdLevel);
  for (const std::string& bytes :
       {text, noise + text, text + noise, noise.substr(0, 1000)}) {
    EXPECT_EQ(kv::ChooseZstdLevel(zstd.get(), bytes), kv::kNormalZstdLevel);
  }
}

TEST(Compression, EachBlockHasItsOwnLevelAndAChecksum) {
  const std::string noise = RandomRecords(256);
  const std::string bytes = noise + noise.substr(0, 100'000) + RandomRecords(2);
  const std::string file = EncodeSmallFile(FileContent::kNotice, bytes, {});
  EXPECT_LT(file.size(), 320'000U);
  EXPECT_TRUE(DecodeSmallFile("f", file, FileContent::kNotice, {}).value() ==
              bytes);
  std::string changed = file;
  changed[5000] ^= 1;
  EXPECT_TRUE(Fails(
      DecodeSmallFile("f", WithFreshChecksum(changed), FileContent::kNotice, {})
          .status(),
      Code::kDataLoss, "cannot be decompressed"));
}

class BackupFiles : public testing::Test {
 protected:
  explicit BackupFiles(std::optional<EncryptionKey> key = std::nullopt)
      : repository_(&storage_, std::move(key)) {}
  void TearDown() override { EXPECT_TRUE(scratch_.files.empty()); }

  void LoadFixture(const std::string& name) {
    const std::filesystem::path root =
        test::SourcePath("tests/fixtures/" + name);
    for (const auto& file :
         std::filesystem::recursive_directory_iterator(root)) {
      if (!file.is_regular_file()) continue;
      std::ifstream in(file.path(), std::ios::binary);
      storage_.files[file.path().lexically_relative(root)].assign(
          std::istreambuf_iterator<char>(in), {});
    }
  }
  Catalog List() { return repository_.List().value(); }
  VerifyResult Verify(const VerifyOptions& options = {}) {
    return VerifyBackup(&repository_, &scratch_, options).value();
  }
  std::string Problems(const VerifyOptions& options = {}) {
    std::string text;
    for (const VerifyResult::Problem& problem : Verify(options).problems) {
      absl::StrAppend(&text, problem.error.message(), "\n");
    }
    return text;
  }
  absl::StatusOr<ModelState> StateAt(const FileName& point,
                                     const StateOptions& options = {}) {
    const absl::StatusOr<Chain> chain = repository_.LoadChain(point);
    if (!chain.ok()) return chain.status();
    return ReadModelState(StateReader::Create(&repository_, &scratch_, *chain,
                                              chain->newest_point.value(),
                                              options)
                              .get());
  }
  absl::StatusOr<FileName> Choose(const PointChoice& choice) {
    return ChoosePoint(List(), choice);
  }
  FileName ChooseSound(const PointChoice& choice) {
    warnings_.clear();
    return ChooseSoundPoint(
               &repository_, List(), choice,
               [this](const std::string& line) { warnings_ += line; })
        .value();
  }

  // Its points come 20, 30 and 40 seconds after `unix_ms`.
  ChainBuilder AddChain(uint64_t unix_ms, const std::string& name = "test") {
    ChainBuilder chain(&repository_, unix_ms, name);
    chain.number = List().HighestNumber() + 1;
    chain.serial = 100 * (chain.number - 1);
    points_ = WriteSampleChain(&chain);
    return chain;
  }
  std::set<std::string> Folders() const {
    std::set<std::string> folders;
    for (const auto& file : storage_.files)
      folders.emplace(FolderOf(file.first));
    return folders;
  }

  MemoryStorage storage_;
  MemoryStorage scratch_;
  Repository repository_;
  std::vector<FileName> points_;  // of the last AddChain()
  std::string warnings_;          // of the last ChooseSound()
};

class AnyBackupFiles : public BackupFiles,
                       public testing::WithParamInterface<bool> {
 protected:
  AnyBackupFiles()
      : BackupFiles(GetParam() ? std::optional(TestKey()) : std::nullopt) {}
};
INSTANTIATE_TEST_SUITE_P(Encrypted, AnyBackupFiles, testing::Bool());

// ---- format ----

TEST(BackupNames, OnlyTheNamesThatAreWrittenParse) {
  const std::string chain = NewChainName(kNoon, 0x1a2b3c4d);
  EXPECT_EQ(chain, "20261226t120000z-1a2b3c4d");
  EXPECT_EQ(ChainDate(chain), kNoon);
  EXPECT_EQ(FormatDate(kNoon + 7), "2026-12-26T12:00:00.007Z");
  const std::string stem = chain + "/000000000017-1798286400000-000000ff";
  const FileName name{chain, 17, kNoon, 255, 3, FileName::Kind::kEvents};
  EXPECT_EQ(name.ToString(), stem + "-0003.events");
  EXPECT_TRUE(FileName::Parse(name.ToString()));
  EXPECT_TRUE(FileName::Parse(stem + ".point"));
  for (const std::string& other :
       {stem, stem + ".base", stem + "-0003.point", stem + ".point.tmp",
        "../" + stem + ".point", stem + "/../x.point", chain + "/17-1-ff.point",
        stem.substr(1) + ".point", std::string()}) {
    EXPECT_FALSE(FileName::Parse(other)) << other;
  }
}

TEST_P(AnyBackupFiles, KeepAllBytesAndTheLargestSizes) {
  std::string all;
  for (int byte = 0; byte < 256; ++byte) all.push_back(static_cast<char>(byte));
  std::mt19937 random(1);
  std::string largest(kv::kMaxValueBytes, '\0');
  for (char& byte : largest) byte = static_cast<char>(random());
  ChainBuilder chain(&repository_, kNoon);
  chain.Put(all, largest);
  for (const char byte : all) chain.Put(std::string(1, byte), all);
  chain.WriteBase(1000);
  chain.serial = ~uint64_t{0} - 4;
  chain.Put("empty", "");
  chain.Put("twice", largest);
  chain.Put("twice", largest.substr(1), ~uint64_t{0});
  const FileName point = chain.Commit({.counted = true});
  EXPECT_TRUE(StateAt(point).value() == chain.state);
  EXPECT_EQ(Problems(), "");
  // Random bytes do not compress, so only encryption hides them.
  EXPECT_EQ(absl::StrContains(storage_.files.begin()->second,
                              largest.substr(500'000, 32)),
            !GetParam());
}

// These files were written by the first release with backups. If this test
// fails, the reader is wrong.
TEST_P(AnyBackupFiles, OfFormat1AreRead) {
  LoadFixture(GetParam() ? "backup_format_1/encrypted"
                         : "backup_format_1/plain");
  EXPECT_EQ(Problems(), "");
  EXPECT_EQ(Verify().comparisons, 2);
  EXPECT_EQ(StateAt(Choose({.number = 2}).value()).value(),
            (ModelState{{"kept", {"from the base", 1, 0}},
                        {"changed", {"new", 5, 0}},
                        {"deleted", {"gone soon", 3, 0}},
                        {"expires", {"short", 4, 25'000}}}));
  const FileName newest = Choose({}).value();
  EXPECT_EQ(StateAt(newest).value(),
            (ModelState{
                {"kept", {"from the base", 1, 0}},
                {"changed", {"new", 5, 1'030'000}},
                {std::string("\0\xff", 2), {std::string("\xff\0", 2), 8, 0}}}));
  const Chain chain = repository_.LoadChain(newest).value();
  EXPECT_EQ(chain.head.name, "test");
  EXPECT_EQ(chain.head.generation, 7);
  EXPECT_EQ(chain.head.function,
            GetParam() ? kv::SlotFunction::kTag : kv::SlotFunction::kHash);
  EXPECT_EQ(chain.tokens, std::vector<std::string>{"a token"});
  EXPECT_EQ(chain.position.saved, (Serials{{raft::GroupId(0), 9}}));
  EXPECT_EQ(chain.newest_number, 4);
  EXPECT_EQ(chain.newest_counted.value().cut.unix_ms, kNoon + 40'000);
  EXPECT_EQ(chain.notices.size(), 1);
}

TEST_F(BackupFiles, OfFormat3AreRead) {
  LoadFixture("backup_format_3");
  EXPECT_EQ(Problems(), "");
  const FileName point = Choose({}).value();
  EXPECT_EQ(StateAt(point).value().size(), 1);
  EXPECT_EQ(repository_.LoadChain(point).value().traits,
            kv::ClusterTraits{.redis_prefix = kv::RedisPrefix::kLong});
}

TEST_P(AnyBackupFiles, OnlyManifestsWithNamespacesHaveFormat2) {
  using List = std::vector<kv::NamespaceSettings>;
  const List one = {{"a", "p/", true, 2, 300, 5, 6}};
  ChainBuilder chain(&repository_, kNoon);
  chain.WriteBase(1);
  const FileName before = chain.Commit({});
  chain.next.namespaces = one;
  const FileName added = chain.Commit({});
  const FileName unchanged = chain.Commit({});
  chain.next.namespaces = List();
  const FileName removed = chain.Commit({.counted = true});
  EXPECT_EQ(Problems(), "");
  const auto expect = [&](const FileName& point, int format, const List& list) {
    EXPECT_EQ(FormatOfFile(storage_.files.at(point.ToString())), format);
    EXPECT_TRUE(repository_.LoadChain(point).value().namespaces == list);
  };
  expect(before, 1, {});
  expect(added, 2, one);
  expect(unchanged, 1, one);
  expect(removed, 2, {});

  // These bytes never change: the fields of format 1, then the namespaces.
  EXPECT_EQ(DecodeSmallFile("f", storage_.files.at(added.ToString()),
                            FileContent::kManifest, repository_.key())
                .value(),
            kv::EncodeFields(repository_.ReadManifest(added).value()) +
                *DecodeHex("01016102702f0102ac020506"));

  Manifest overlapping = repository_.ReadManifest(added).value().manifest;
  overlapping.namespaces = List{{"a", "p"}, {"b", "p/"}};
  EXPECT_TRUE(Fails(repository_.WriteManifest(overlapping).status(),
                    Code::kInvalidArgument, "its namespaces are invalid"));
}

TEST_F(BackupFiles, PartialListingsOrderChainsByNumbersAndNotByDates) {
  const auto chains_of = [](const absl::StatusOr<Catalog>& catalog) {
    std::set<std::string> chains;
    for (const Catalog::File& file : catalog->files)
      chains.insert(file.name.chain);
    return chains;
  };
  const std::string oldest = AddChain(kNoon).folder;
  const std::string misdated = AddChain(kNoon + 400 * kDay).folder;
  const std::string previous = AddChain(kNoon + 2 * kDay).folder;
  const std::string newest = AddChain(kNoon + 3 * kDay).folder;
  EXPECT_EQ(chains_of(repository_.ListRecent()), (std::set{previous, newest}));
  EXPECT_EQ(chains_of(repository_.ListRecent(misdated + "/")),
            (std::set{misdated, previous, newest}));
  EXPECT_EQ(repository_.ListRecent(points_[1].ToString())->Points().size(), 1U);
  EXPECT_EQ(chains_of(repository_.ListOld(kNoon + kDay, newest)),
            (std::set{oldest, newest}));
  EXPECT_EQ(repository_.ReadHead(previous)->start.unix_ms, kNoon + 2 * kDay);
}

TEST_F(BackupFiles, ANewerFormatGivesBothNumbers) {
  AddChain(kNoon);
  std::string& file = storage_.files.at(points_.back().ToString());
  file[8] = 9;
  file = WithFreshChecksum(file);
  EXPECT_TRUE(Fails(StateAt(points_.back()).status(), Code::kUnimplemented,
                    "format 9, but this program reads formats up to 3"));
}

TEST_F(BackupFiles, SizesBeyondTheLimitsAreRejected) {
  const auto decode = [](const std::string& file) {
    return DecodeSmallFile("f", file, FileContent::kManifest, {}).status();
  };
  const std::string huge(kMaxSmallFileBytes + 1, 'x');
  EXPECT_TRUE(Fails(decode(EncodeSmallFile(FileContent::kManifest, huge, {})),
                    Code::kDataLoss, "exceeds the limit"));
  EXPECT_TRUE(
      Fails(decode(BlockWriter(FileContent::kManifest, {}).Finish(huge)),
            Code::kDataLoss, "the limit is 1048576"));
}

TEST_F(BackupFiles, AWrongOrMissingKeyIsToldFromCorruption) {
  MemoryStorage secret;
  Repository encrypted(&secret, TestKey());
  ChainBuilder chain(&encrypted, kNoon);
  WriteSampleChain(&chain);
  AddChain(kNoon);
  const auto verify = [&](Storage* storage, std::optional<EncryptionKey> key) {
    Repository repository(storage, std::move(key));
    return VerifyBackup(&repository, &scratch_).status();
  };
  EXPECT_TRUE(
      Fails(verify(&secret, {}), Code::kPermissionDenied, "give its key"));
  EXPECT_TRUE(Fails(verify(&secret, TestKey('x')), Code::kPermissionDenied,
                    "another key"));
  EXPECT_TRUE(Fails(verify(&storage_, TestKey()), Code::kPermissionDenied,
                    "not encrypted"));
}

TEST_F(BackupFiles, EncryptedBlocksCannotBeChangedOrDropped) {
  const std::string file = EncodeSmallFile(
      FileContent::kManifest, std::string(kBlockBytes + 1, 'x'), TestKey());
  const auto decode = [](const std::string& changed) {
    return DecodeSmallFile("f", WithFreshChecksum(changed),
                           FileContent::kManifest, TestKey())
        .status();
  };
  EXPECT_TRUE(decode(file).ok());
  for (size_t at = 0; at < file.size() - 8; ++at) {
    std::string changed = file;
    changed[at] ^= 1;
    EXPECT_FALSE(decode(changed).ok()) << at;
  }
  constexpr size_t kFirstBlock = 51;
  std::string cut = file.substr(
      0, kFirstBlock + 4 + static_cast<uint8_t>(file[kFirstBlock]) + 8);
  EXPECT_TRUE(Fails(decode(cut), Code::kDataLoss, "before its last block"));
  cut[kFirstBlock + 3] = '\x80';
  EXPECT_TRUE(Fails(decode(cut), Code::kDataLoss, "authentication"));
}

TEST_F(BackupFiles, RecordsMustBeInOrderAndInTheirSlots) {
  const auto read = [](bool base, const std::vector<Record>& records) {
    const auto writer = RecordWriter::Create({});
    for (const Record& record : records) writer->Add(record);
    RecordReader reader(base, kv::SlotFunction::kTag);
    EXPECT_TRUE(reader.Open("f", writer->Finish(), {}).ok());
    absl::StatusOr<bool> more = true;
    while (more.value_or(false)) more = reader.Next();
    return more.status();
  };
  const kv::Slot slot = kv::TagSlotOf("{t}");
  const std::string block(kBlockBytes, 'v');
  const Record a{.slot = slot, .key = "{t}a"};
  const Record b{{block}, Record::Kind::kPut, slot, "{t}b"};
  EXPECT_TRUE(read(true, {a, b}).ok());
  EXPECT_TRUE(Fails(read(true, {b, a}), Code::kDataLoss, "out of order"));
  EXPECT_TRUE(Fails(read(true, {a, a}), Code::kDataLoss, "out of order"));
  EXPECT_TRUE(Fails(read(false, {a}), Code::kDataLoss, "no serial"));
  EXPECT_TRUE(Fails(read(true, {{.slot = slot, .key = "{u}"}}), Code::kDataLoss,
                    "wrong slot"));
}

TEST_F(BackupFiles, ManifestsAreCheckedWhenWrittenAndRead) {
  AddChain(kNoon);
  const FileName last = points_.back();
  const StoredManifest good = repository_.ReadManifest(last).value();
  const auto expect = [&](absl::string_view text, auto change) {
    StoredManifest bad = good;
    change(bad.manifest);
    EXPECT_TRUE(Fails(repository_.WriteManifest(bad.manifest).status(),
                      Code::kInvalidArgument, text));
    storage_.files[last.ToString()] =
        EncodeSmallFile(FileContent::kManifest, kv::EncodeFields(bad), {});
    EXPECT_TRUE(Fails(StateAt(last).status(), Code::kDataLoss, text));
  };
  expect("its chain", [](Manifest& m) { m.events[0].name = "../../x"; });
  expect("its chain", [](Manifest& m) { m.events[0].name[3] = '5'; });
  expect("its chain", [](Manifest& m) { m.events[0].bytes = ~uint64_t{0}; });
  expect("its chain", [](Manifest& m) { m.previous->name = m.name; });
  expect("previous manifest", [](Manifest& m) { m.previous.reset(); });
  expect("match its name", [](Manifest& m) { ++m.point->unix_ms; });
  expect("each slot",
         [](Manifest& m) { m.point->groups.erase(raft::GroupId(1)); });
  expect("each slot", [](Manifest& m) {
    m.point->groups.begin()->second.served[0].count += 1;
  });
}

TEST_F(BackupFiles, AWriteIsReadBack) {
  storage_.after = [&](Call, const std::string& name) {
    storage_.files[name].back() ^= 1;
    return absl::OkStatus();
  };
  EXPECT_TRUE(Fails(repository_.WriteNotice({NewChainName(kNoon, 1)}).status(),
                    Code::kDataLoss, "wrong SHA-256"));
}

// ---- merge ----

void ChangeRandomly(ChainBuilder* chain, std::mt19937* random, int changes) {
  for (; changes > 0; --changes) {
    const std::string key =
        absl::StrCat("{", (*random)() % 9, "}", (*random)() % 7);
    const kv::Millis expiry =
        (*random)() % 3 == 0 ? chain->clock + 10'000 * (1 + (*random)() % 3)
                             : 0;
    const uint64_t choice = (*random)() % 8;
    if (choice < 2) {
      chain->Delete(key);
    } else if (choice == 2 && chain->state.contains(key)) {
      chain->Touch(key, expiry);
    } else {
      chain->Put(key, absl::StrCat(chain->serial), expiry);
    }
  }
}

TEST_P(AnyBackupFiles, MergesGiveTheStateAtEveryCut) {
  std::mt19937 random(GetParam() ? 1 : 2);
  ChainBuilder chain(&repository_, kNoon);
  chain.head.function = kv::SlotFunction::kTag;
  ChangeRandomly(&chain, &random, 100);
  chain.WriteBase(10);
  std::vector<std::pair<Cut, ModelState>> cuts;
  FileName last;
  for (int round = 0; round < 12; ++round) {
    ChangeRandomly(&chain, &random, 30);
    // The next file repeats some of these events.
    std::vector<ChainBuilder::Event> repeated(chain.unsaved.begin() + 20,
                                              chain.unsaved.end());
    last = chain.Commit({.counted = round % 3 != 1});
    chain.unsaved = std::move(repeated);
    cuts.emplace_back(chain.CutNow(), chain.Alive());
  }
  const Chain files = repository_.LoadChain(last).value();
  for (const MergeLimits limits :
       {MergeLimits{}, MergeLimits{4096, 3}, MergeLimits{1024, 0}}) {
    for (const auto& [cut, state] : cuts) {
      const auto reader = StateReader::Create(&repository_, &scratch_, files,
                                              cut, {.limits = limits});
      EXPECT_EQ(ReadModelState(reader.get()).value(), state);
    }
    EXPECT_EQ(Problems({.limits = limits}), "");
    EXPECT_EQ(Verify({.limits = limits}).comparisons, 8);
  }
}

TEST_F(BackupFiles, EachSlotIsCutAtItsOwnersSerial) {
  ChainBuilder chain(&repository_, kNoon);
  chain.WriteBase(1);
  for (int key = 0; key < 20; ++key) chain.Put(absl::StrCat(key), "v");
  const Chain files = repository_.LoadChain(chain.Commit({})).value();
  ModelState upper = chain.state;
  std::erase_if(upper, [](const auto& entry) {
    return kv::HashSlotOf(entry.first) < kv::kSlotCount / 2;
  });
  ASSERT_LT(upper.size(), chain.state.size());
  Cut cut = chain.CutNow();
  cut.groups[raft::GroupId(0)].serial = 0;
  const auto read = [&](const StateOptions& options) {
    const auto reader =
        StateReader::Create(&repository_, &scratch_, files, cut, options);
    return ReadModelState(reader.get()).value();
  };
  EXPECT_EQ(read({}), upper);
  EXPECT_EQ(read({.loose = true}), chain.state);
  EXPECT_EQ(read({.loose = true, .first_slot = kv::kSlotCount / 2}), upper);
}

TEST_P(AnyBackupFiles, AMergeGoesOnAfterStorageErrorsAndCleansUp) {
  const ChainBuilder chain = AddChain(kNoon);
  const Chain files = repository_.LoadChain(points_.back()).value();
  const auto open = [&] {
    return StateReader::Create(&repository_, &scratch_, files, chain.CutNow(),
                               {.limits = {1, 2}});
  };
  std::unique_ptr<StateReader> reader = open();
  while (scratch_.files.empty()) ASSERT_FALSE(reader->Prepare().value());
  EXPECT_EQ(scratch_.files.begin()->second[10], GetParam());  // encrypted
  reader = open();
  EXPECT_TRUE(scratch_.files.empty());

  int calls = 0;
  storage_.before = scratch_.before = [&](Call call, const std::string&) {
    return call == Call::kDelete || ++calls % 2 == 0
               ? absl::OkStatus()
               : absl::UnavailableError("away");
  };
  ModelState state;
  while (true) {
    const absl::StatusOr<const Record*> next = reader->Next();
    if (absl::IsUnavailable(next.status())) continue;
    if (next.value() == nullptr) break;
    state[std::string((*next)->key)] = {std::string((*next)->value),
                                        (*next)->version, (*next)->expiry};
  }
  EXPECT_EQ(state, chain.state);
}

TEST_F(BackupFiles, ALongChainIsReadInFewRoundTrips) {
  struct Batching : MemoryStorage {
    int round_trips = 0;
    Files GetMany(const std::vector<std::string>& names) override {
      ++round_trips;
      Files found;
      for (const std::string& name : names) found[name] = files.at(name);
      return found;
    }
  } storage;
  Repository repository(&storage, std::nullopt);
  ChainBuilder chain(&repository, kNoon);
  chain.WriteBase(1);
  for (size_t round = 0; round < 3 * kMaxBatchFiles; ++round) {
    chain.Put(absl::StrCat(round), "v");
    chain.Commit({.point = round % 3 != 0});
  }
  storage.before = [&](Call, const std::string&) {
    ++storage.round_trips;
    return absl::OkStatus();
  };
  const Chain files =
      repository.LoadChain(repository.List()->Points().back()).value();
  EXPECT_EQ(ReadModelState(StateReader::Create(&repository, &scratch_, files,
                                               chain.CutNow())
                               .get())
                .value(),
            chain.state);
  EXPECT_EQ(storage.round_trips, 1 + 2 * (1 + 3));
}

// ---- choosing a point ----

TEST_F(BackupFiles, PointsAreChosenByNumberOrDate) {
  EXPECT_TRUE(Fails(Choose({}).status(), Code::kNotFound, "no restore point"));
  AddChain(kNoon);
  ChainBuilder chain = AddChain(kNoon + kHour);
  chain.Commit({.point = false});
  const auto at = [&](uint64_t ms) {
    return Choose({.at_unix_ms = kNoon + ms});
  };
  EXPECT_EQ(Choose({})->number, 8);
  EXPECT_EQ(Choose({.loose = true})->number, 9);
  EXPECT_EQ(Choose({.number = 3})->unix_ms, kNoon + 30'000);
  EXPECT_EQ(at(30'000)->number, 3);
  EXPECT_EQ(at(29'999)->number, 2);
  EXPECT_EQ(at(kHour)->number, 4);
  EXPECT_EQ(ChooseSound({.at_unix_ms = kNoon + kDay}).number, 8);
  EXPECT_THAT(warnings_, testing::HasSubstr("82760 s before"));
  for (const auto& none : {at(19'999), Choose({.number = 5})}) {
    EXPECT_TRUE(Fails(none.status(), Code::kNotFound,
                      "from point 2 (2026-12-26T12:00:20.000Z) to point 8 "
                      "(2026-12-26T13:00:40.000Z); it has none between "
                      "2026-12-26T12:00:40.000Z and 2026-12-26T13:00:20.000Z"));
  }
}

TEST_F(BackupFiles, TheNewestPointSurvivesOverlapsAndAClockSetBack) {
  ChainBuilder old = AddChain(kNoon);
  ChainBuilder young(&repository_, kNoon + 1000);
  young.number = 5;
  young.WriteBase(1);
  young.Commit({.point = false});
  old.number = 6;
  old.Commit({});
  young.number = 7;
  young.Commit({.counted = true});
  EXPECT_EQ(Choose({})->number, 6);
  EXPECT_EQ(List().LastManifests()[0].number, 7);
  AddChain(kNoon - kDay);
  EXPECT_EQ(Choose({})->number, points_.back().number);
}

TEST_F(BackupFiles, ALostNewestManifestIsNotSkipped) {
  AddChain(kNoon);
  storage_.files.erase(points_.back().ToString());
  for (const PointChoice& choice :
       {PointChoice{}, PointChoice{.number = 4}, PointChoice{.loose = true}}) {
    const absl::Status status = Choose(choice).status();
    EXPECT_TRUE(Fails(status, Code::kDataLoss, points_.back().ToString()));
    EXPECT_TRUE(Fails(status, Code::kDataLoss, "is point 3"));
  }
  EXPECT_EQ(Choose({.at_unix_ms = kNoon + 39'999})->number, 3);
}

TEST_F(BackupFiles, OnlyItsNumberChoosesAPointOfHalfRestoredKeys) {
  ChainBuilder chain = AddChain(kNoon);
  chain.restoring = true;
  chain.Commit({});
  const FileName half = chain.Commit({.counted = true});
  for (const PointChoice& choice :
       {PointChoice{}, PointChoice{.at_unix_ms = half.unix_ms},
        PointChoice{.number = half.number}}) {
    EXPECT_EQ(ChooseSound(choice).number, choice.number.value_or(4));
    EXPECT_THAT(warnings_, testing::HasSubstr("during a restore"));
  }
  EXPECT_EQ(Verify().newest_whole_point.value().number, 4);
  EXPECT_THAT(Verify().notes.at(0), testing::HasSubstr("2 points"));
}

TEST_F(BackupFiles, PointsBeforeAFailedComparisonNeedTheirNumber) {
  ChainBuilder chain = AddChain(kNoon);
  const FileName doubtful = chain.Commit({});
  EXPECT_FALSE(repository_.LoadChain(doubtful)->mismatch);
  chain.next.mismatch = true;
  const FileName last = chain.Commit({.point = false, .counted = true});
  EXPECT_TRUE(repository_.LoadChain(last)->mismatch);
  EXPECT_TRUE(absl::IsDataLoss(
      ChooseSoundPoint(&repository_, List(), {}, [](const std::string&) {
      }).status()));
  EXPECT_EQ(ChooseSound({.number = doubtful.number}).number, doubtful.number);
  EXPECT_THAT(warnings_, testing::HasSubstr("may be wrong"));
  ChooseSound({.number = 4});
  EXPECT_EQ(warnings_, "");
}

// ---- verify ----

TEST_P(AnyBackupFiles, VerifyNamesEachDamagedFile) {
  AddChain(kNoon);
  const Files other = storage_.files;
  AddChain(kNoon + kHour);
  const Files good = storage_.files;
  auto twin = other.begin();
  for (auto file = good.upper_bound(other.rbegin()->first); file != good.end();
       ++file, ++twin) {
    const std::string& name = file->first;
    const std::string& bytes = file->second;
    std::vector<std::optional<std::string>> damaged = {
        std::nullopt,
        "",
        bytes.substr(0, bytes.size() - 1),
        bytes.substr(0, bytes.size() / 2),
        bytes + "x",
        twin->second};
    for (const size_t at : {size_t{0}, size_t{8}, size_t{10}, size_t{12},
                            bytes.size() / 2, bytes.size() - 1}) {
      damaged.emplace_back(bytes)->at(at) ^= 2;
    }
    // Point 5 does not exist; the one before is the other chain's last.
    const uint64_t whole = FileName::Parse(name)->number > 6
                               ? FileName::Parse(name)->number - 1
                               : 4;
    for (const std::optional<std::string>& damage : damaged) {
      storage_.files = good;
      storage_.files.erase(name);
      if (damage) storage_.files[name] = *damage;
      const VerifyResult result = Verify();
      ASSERT_EQ(result.problems.size(), 1) << name << Problems();
      EXPECT_EQ(result.problems[0].file, name);
      EXPECT_TRUE(Fails(result.problems[0].error, Code::kDataLoss, name));
      EXPECT_EQ(result.newest_whole_point.value().number, whole) << name;
      EXPECT_EQ(NewestWholePoint(&repository_, List()).value().number, whole);
      if (!absl::EndsWith(name, ".notice")) {
        EXPECT_TRUE(
            Fails(StateAt(points_.back()).status(), Code::kDataLoss, name));
      }
    }
  }
  EXPECT_EQ(twin, other.end());
}

TEST_F(BackupFiles, VerifyGoesOnAfterAProblem) {
  AddChain(kNoon);
  for (auto& file : storage_.files) file.second.pop_back();
  EXPECT_EQ(Verify().problems.size(), 4);  // the manifests
  EXPECT_FALSE(Verify().newest_whole_point);
  storage_.files.clear();
  EXPECT_THAT(Problems(), testing::HasSubstr("has no restore point"));
}

TEST_F(BackupFiles, VerifyFindsAnEventThatCameTooLate) {
  ChainBuilder chain = AddChain(kNoon);
  chain.Commit({});
  chain.Put("changed", "late");
  const std::vector<ChainBuilder::Event> late =
      std::exchange(chain.unsaved, {});
  const FileName wrong = chain.Commit({.counted = true});
  chain.unsaved = late;
  chain.Commit({.counted = true});
  const VerifyResult result = Verify();
  ASSERT_EQ(result.problems.size(), 1);
  EXPECT_EQ(result.problems[0].file, wrong.ToString());
  EXPECT_TRUE(Fails(result.problems[0].error, Code::kDataLoss,
                    "do not match the replicas"));
  EXPECT_EQ(result.newest_whole_point.value().number, 4);
}

TEST_F(BackupFiles, VerifyReadsAFileTwiceHoweverManyChecksumsThereAre) {
  ChainBuilder chain = AddChain(kNoon);
  for (int round = 0; round < 300; ++round) {
    chain.Put(absl::StrCat(round % 5), "v");
    chain.Commit({.counted = true});
  }
  std::map<std::string, int> reads;
  storage_.before = [&](Call, const std::string& name) {
    ++reads[name];
    return absl::OkStatus();
  };
  const VerifyResult result = Verify();
  EXPECT_TRUE(result.problems.empty());
  EXPECT_EQ(result.comparisons, 302);
  EXPECT_EQ(result.keys, chain.Alive().size());
  // And once more for every 256 checksums.
  for (const auto& [name, count] : reads) EXPECT_LE(count, 3) << name;
}

TEST_F(BackupFiles, ForksAreFollowedByTheirPreviousManifests) {
  ChainBuilder one = AddChain(kNoon);
  ChainBuilder two = one;
  two.run = 2;
  one.Put("fork", "one");
  two.Put("fork", "two");
  const FileName first = one.Commit({.counted = true});
  two.Commit({});
  const FileName second = two.Commit({.counted = true});
  EXPECT_EQ(StateAt(first).value(), one.state);
  EXPECT_EQ(StateAt(second).value(), two.state);
  EXPECT_EQ(Problems(), "");
  EXPECT_EQ(Verify().comparisons, 4);
}

TEST_F(BackupFiles, VerifyOnlyNotesWhatIsHarmless) {
  ChainBuilder chain = AddChain(kNoon);
  chain.Put("k", "v");
  chain.WriteEvents();
  ChainBuilder unfinished(&repository_, kNoon + kHour);
  unfinished.WriteBase(1);
  unfinished.Commit({.point = false});
  storage_.files["\x1b[2J"] = "";
  const VerifyResult result = Verify();
  EXPECT_TRUE(result.problems.empty());
  ASSERT_EQ(result.notes.size(), 3);
  EXPECT_THAT(result.notes[0], testing::HasSubstr(unfinished.folder));
  EXPECT_THAT(result.notes[1], testing::HasSubstr(chain.next.events[0].name));
  EXPECT_THAT(result.notes[2], testing::HasSubstr("\\x1b[2J"));
}

TEST_F(BackupFiles, VerifyToleratesAWriterAndAPrune) {
  AddChain(kNoon);
  AddChain(kNoon + kHour);
  auto manifest = storage_.files.extract(points_.back().ToString());
  VerifyOptions options;
  options.wait_for_writer = [&] { storage_.files.insert(std::move(manifest)); };
  options.progress = [&](uint64_t, uint64_t) {
    return Prune(&repository_, {kNoon + kDay}).ok();
  };
  EXPECT_EQ(Problems(options), "");
  EXPECT_EQ(Folders().size(), 1);
}

TEST_F(BackupFiles, VerifyFailsIfItCannotTell) {
  AddChain(kNoon);
  for (int fail_at = 1; true; ++fail_at) {
    int calls = 0;
    storage_.before = [&](Call, const std::string&) {
      return ++calls == fail_at ? absl::UnavailableError("away")
                                : absl::OkStatus();
    };
    const absl::Status status = VerifyBackup(&repository_, &scratch_).status();
    if (calls < fail_at) break;
    EXPECT_EQ(status.code(), Code::kUnavailable) << fail_at;
  }
  storage_.before = nullptr;
  const ReadProgress cancel = [](uint64_t, uint64_t) { return false; };
  EXPECT_EQ(VerifyBackup(&repository_, &scratch_, {cancel}).status().code(),
            Code::kCancelled);
}

TEST_F(BackupFiles, OneBadResponseIsNoCorruption) {
  AddChain(kNoon);
  const Files good = storage_.files;
  for (const auto& file : good) {
    for (const bool denied : {false, true}) {
      int reads = 0;
      storage_.before = [&](Call, const std::string& name) {
        storage_.files = good;
        if (name != file.first || ++reads > 1) return absl::OkStatus();
        storage_.files[name].pop_back();
        return denied ? absl::PermissionDeniedError("403") : absl::OkStatus();
      };
      EXPECT_EQ(Problems(), "");
    }
  }
  storage_.before = [](Call, const std::string& name) {
    return name.ends_with(".base") ? absl::PermissionDeniedError("403")
                                   : absl::OkStatus();
  };
  EXPECT_TRUE(Fails(VerifyBackup(&repository_, &scratch_).status(),
                    Code::kFailedPrecondition, "403"));
}

// ---- list and history ----

TEST_F(BackupFiles, AListReadsTwoManifestsOfEachChain) {
  ChainBuilder chain = AddChain(kNoon, "nightly");
  for (int round = 0; round < 5; ++round) chain.Commit({});
  AddChain(kNoon + kHour);
  storage_.files.at(points_.back().ToString()).pop_back();
  const Catalog catalog = List();
  int reads = 0;
  storage_.before = [&](Call, const std::string&) {
    ++reads;
    return absl::OkStatus();
  };
  const std::vector<ChainInfo> chains =
      ListChains(&repository_, catalog).value();
  EXPECT_EQ(reads, 5);  // the corrupt one twice
  ASSERT_EQ(chains.size(), 2);
  EXPECT_EQ(chains[0].name, "nightly");
  EXPECT_EQ(chains[0].generation, 7);
  EXPECT_EQ(chains[0].points, 8);
  EXPECT_EQ(chains[0].first_point.value().number, 2);
  EXPECT_EQ(chains[0].last_point.value().number, 9);
  EXPECT_EQ(chains[0].verified_unix_ms, kNoon + 40'000);
  EXPECT_TRUE(
      Fails(chains[1].error, Code::kDataLoss, points_.back().ToString()));
}

// Each entry as "kind value before..first".
std::string Summary(const KeyHistory& history) {
  const auto number = [](const std::optional<FileName>& point) {
    return point ? absl::StrCat(point->number) : "";
  };
  std::string text = history.truncated ? "... " : "";
  for (const KeyChange& change : history.changes) {
    absl::StrAppend(&text, change.in_base ? "base-" : "",
                    std::string(1, "PDET"[static_cast<int>(change.kind)]), " ",
                    change.value, " ", number(change.point_before), "..",
                    number(change.first_point), "; ");
  }
  return text;
}

TEST_F(BackupFiles, HistoryGivesThePointsAroundEachChange) {
  const auto history = [&](absl::string_view key, uint32_t limit = 100) {
    return ReadKeyHistory(&repository_, key, {limit}).value();
  };
  EXPECT_EQ(ReadKeyHistory(&repository_, "k").status().code(), Code::kNotFound);
  ChainBuilder old = AddChain(kNoon);
  ChainBuilder young(&repository_, kNoon + 45'000);
  young.serial = old.serial + 1;
  young.state = old.state;
  young.state.erase("kept");
  young.number = 5;
  young.WriteBase(1);
  young.Commit({.point = false});
  // Both chains have this event.
  old.serial = young.serial;
  old.number = 6;
  old.Put("changed", "both");
  old.Commit({});
  young.number = 7;
  young.Put("changed", "both");
  young.Commit({});
  young.Delete("changed");
  young.Commit({.point = false});

  EXPECT_EQ(Summary(history("changed")),
            "base-P old ..2; P new ..2; T new 3..4; base-P new ..7; "
            "P both 4..6; D  7..; ");
  EXPECT_EQ(history("changed").changes[2].expires_unix_ms, kNoon + 1'030'000);
  EXPECT_EQ(Summary(history("changed", 2)), "... P both 4..6; D  7..; ");
  EXPECT_EQ(Summary(history("expires")), "base-P short ..2; E  2..3; ");
  EXPECT_EQ(Summary(history("kept")),
            "base-P from the base ..2; base-D  ..7; ");
  EXPECT_EQ(Summary(history("never")), "");

  storage_.files.erase(points_[1].ToString());
  EXPECT_EQ(Summary(history("changed")),
            "base-P new ..7; P both ..7; D  7..; ");
  ASSERT_EQ(history("changed").errors.size(), 1);
}

TEST_F(BackupFiles, HistoryFindsAKeyInAnyFileOfTheBase) {
  ChainBuilder chain(&repository_, kNoon);
  for (int key = 0; key < 20; ++key) chain.Put(absl::StrCat(key), "v");
  chain.WriteBase(3);
  chain.Commit({});
  for (int key = 0; key < 30; ++key) {
    EXPECT_EQ(Summary(ReadKeyHistory(&repository_, absl::StrCat(key)).value()),
              key < 20 ? "base-P v ..1; " : "");
  }
}

// ---- prune ----

TEST_F(BackupFiles, PruneKeepsEveryMomentOfTheRetentionRestorable) {
  for (uint64_t day = 0; day < 4; ++day) {
    ChainBuilder chain = AddChain(kNoon + day * kDay);
    chain.now_ms += 12 * kHour;
    chain.Commit({});
  }
  const Files all = storage_.files;
  const uint64_t now = kNoon + 4 * kDay;
  for (uint64_t keep = 12 * kHour; keep < 4 * kDay; keep += 6 * kHour) {
    storage_.files = all;
    const FileName oldest = Choose({.at_unix_ms = now - keep}).value();
    const PruneResult planned = Prune(&repository_, {now, keep, true}).value();
    EXPECT_EQ(storage_.files.size(), all.size());
    const PruneResult result = Prune(&repository_, {now, keep}).value();
    EXPECT_EQ(result.chains, planned.chains);
    EXPECT_EQ(result.files, all.size() - storage_.files.size());
    EXPECT_EQ(result.kept_chains, Folders().size());
    EXPECT_EQ(*Folders().begin(), oldest.chain) << keep / kHour;
    EXPECT_TRUE(StateAt(oldest).ok());
    EXPECT_EQ(Problems(), "");
  }
}

TEST_F(BackupFiles, PruneKeepsTheLastGoodChainOfEachName) {
  ChainBuilder abandoned(&repository_, kNoon - kHour);
  abandoned.WriteBase(1);
  abandoned.Commit({.point = false});
  const std::string other = AddChain(kNoon, "other").folder;
  AddChain(kNoon + kHour);
  const std::string good = AddChain(kNoon + 2 * kHour).folder;
  const std::string damaged = AddChain(kNoon + 3 * kHour).folder;
  storage_.files.erase(storage_.files.lower_bound(damaged));
  ChainBuilder running(&repository_, kNoon + 4 * kHour);
  running.number = 100;
  running.WriteBase(1);
  running.Commit({});
  storage_.files["notes.tmp"] = "not ours";

  Repository with_key(&storage_, TestKey());
  EXPECT_EQ(Prune(&with_key, {kNoon + 9 * kDay}).status().code(),
            Code::kPermissionDenied);
  const PruneResult result = Prune(&repository_, {kNoon + 9 * kDay}).value();
  EXPECT_EQ(Folders(),
            (std::set<std::string>{"", other, good, damaged, running.folder}));
  ASSERT_EQ(result.warnings.size(), 1);
  EXPECT_THAT(result.warnings[0], testing::HasSubstr("is missing"));
}

TEST_F(BackupFiles, PruneReplacesNoChainWithThatOfAnotherCluster) {
  std::vector<std::string> folders;
  for (const uint64_t generation : {1, 1, 2, 2, 1, 1}) {
    ChainBuilder chain(&repository_, kNoon + folders.size() * kHour);
    chain.number = List().HighestNumber() + 1;
    chain.head.generation = generation;
    WriteSampleChain(&chain);
    folders.push_back(chain.folder);
  }
  const PruneResult result = Prune(&repository_, {kNoon + kDay}).value();
  EXPECT_EQ(Folders(), (std::set{folders[1], folders[3], folders[5]}));
  ASSERT_EQ(result.warnings.size(), 2);
  EXPECT_THAT(result.warnings[1], testing::HasSubstr(folders[3]));
}

TEST_F(BackupFiles, AChainThatDifferedFromTheReplicasReplacesNoOther) {
  AddChain(kNoon);
  ChainBuilder wrong = AddChain(kNoon + kHour);
  wrong.next.mismatch = true;
  wrong.Commit({.point = false, .counted = true});
  wrong.Commit({});
  EXPECT_FALSE(ListChains(&repository_, List())->back().verified_unix_ms);
  EXPECT_EQ(Prune(&repository_, {kNoon + kDay})->files, 0);
}

TEST_F(BackupFiles, PruneRemovesLeftoversAfterADay) {
  ChainBuilder chain = AddChain(kNoon);
  // A file need not be named by the manifest whose number it has.
  chain.Put("saved", "v");
  chain.WriteEvents();
  ++chain.number;
  ChainBuilder crashed = chain;
  chain.number += 1;
  chain.Commit({.counted = true});
  const Files needed = storage_.files;
  crashed.Put("lost", "v");
  crashed.WriteEvents();
  storage_.files[crashed.next.events[1].name + ".1a2b.tmp"] = "half";
  ChainBuilder without_manifest(&repository_, kNoon + 1000);
  without_manifest.Put("k", "v");
  without_manifest.WriteBase(1);

  EXPECT_EQ(Prune(&repository_, {kNoon + kHour})->files, 0);
  EXPECT_EQ(Prune(&repository_, {kNoon + 2 * kDay})->files, 3);
  EXPECT_EQ(storage_.files, needed);
}

TEST_F(BackupFiles, PruneMayCrashAtEachStep) {
  AddChain(kNoon);
  AddChain(kNoon + kHour);
  AddChain(kNoon + 2 * kHour);
  const Files all = storage_.files;
  const PruneOptions options{kNoon + 3 * kHour};
  ASSERT_EQ(Prune(&repository_, options)->chains.size(), 2);
  const Files pruned = storage_.files;
  for (int crash_at = 1; true; ++crash_at) {
    storage_.files = all;
    int calls = 0;
    storage_.before = [&](Call, const std::string&) {
      return ++calls >= crash_at ? absl::UnavailableError("crash")
                                 : absl::OkStatus();
    };
    const bool finished = Prune(&repository_, options).ok();
    storage_.before = nullptr;
    EXPECT_EQ(Problems(), "") << crash_at;
    EXPECT_TRUE(Prune(&repository_, options).ok());
    EXPECT_EQ(storage_.files, pruned) << crash_at;
    if (finished) break;
  }

  storage_.files = all;
  storage_.before = [](Call call, const std::string&) {
    return call == Call::kPut ? absl::ResourceExhaustedError("full")
                              : absl::OkStatus();
  };
  EXPECT_TRUE(Prune(&repository_, options).ok());
  EXPECT_EQ(storage_.files, pruned);
}

}  // namespace
}  // namespace kv739::backup

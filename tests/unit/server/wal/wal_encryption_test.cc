// An encrypted log: what is on its disk, other keys, altered records, and
// conversions that crash at each storage operation.
#include <cstring>
#include <memory>
#include <random>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "kv/base/checksum.h"
#include "server/wal/record.h"
#include "server/wal/segment.h"
#include "server/wal/wal.h"
#include "tests/support/security/nonce_watch.h"
#include "tests/support/security/test_keys.h"
#include "tests/support/storage/fake_file_system.h"
#include "tests/support/storage/wal_model.h"

namespace kv739::wal {
namespace {

constexpr char kSecretValue[] = "a value that nobody may read";

// A disk with a log of two groups. Its old segments hold live records, and one
// has become a spare.
class KeyedLog {
 public:
  KeyedLog(char key, bool direct) : fs(direct) {
    EXPECT_TRUE(Open(test::OnlyKey(key)).ok());
    for (uint64_t index = 1; index <= 30; ++index) {
      GroupWrite write = NextWrite(1);
      if (index == 12) write.compact = {raft::Term(1), raft::Index(12)};
      EXPECT_TRUE(Append({write}));
      if (index > 20) {
        EXPECT_TRUE(Append({NextWrite(2)}));
      }
    }
    while (wal->wants_maintenance()) EXPECT_TRUE(wal->Maintain().ok());
    EXPECT_GT(wal->stats().recycled_segments, 0U);
    wal.reset();
  }

  absl::Status Open(const kv::Keyring& keys) {
    wal.reset();
    auto opened = Wal::Open(&fs, kDir,
                            {.segment_bytes = 3 * kBlockBytes,
                             .cache_bytes = 0,
                             .new_log_id = 739,
                             .keys = keys});
    if (!opened.ok()) return opened.status();
    wal = *std::move(opened);
    return absl::OkStatus();
  }
  GroupWrite NextWrite(uint64_t group) {
    GroupWrite write;
    write.group = raft::GroupId(group);
    write.hard_state = {raft::Term(1), raft::NodeId(1), raft::Index()};
    const uint64_t index = state[write.group].last().value() + 1;
    write.entries = {MakeEntry(
        1, index, absl::StrCat(kSecretValue, std::string(900, 'x'), index))};
    return write;
  }
  bool Append(const std::vector<GroupWrite>& writes) {
    if (!wal->Append(writes).ok()) return false;
    state = ModelAfter(state, writes);
    return true;
  }
  // As the threads of an idle server do. False if the machine has crashed.
  bool Convert() {
    for (int turn = 0; turn < 100 && wal->stats().converting; ++turn) {
      if (!wal->Maintain().ok() ||
          (wal->wants_append() && !wal->Append({}).ok())) {
        return false;
      }
    }
    EXPECT_FALSE(wal->stats().converting);
    return true;
  }

  // No file has bytes of another key, and this key reads all.
  void ExpectOnly(char key) {
    bool has_plaintext = false;
    for (const std::string& path : fs.Paths()) {
      const std::string bytes = fs.Contents(path);
      has_plaintext |= absl::StrContains(bytes, kSecretValue);
      if (bytes.find_first_not_of('\0') == std::string::npos) continue;
      const auto header = DecodeSegmentHeader(bytes);
      ASSERT_TRUE(header.ok()) << path;
      EXPECT_EQ(header->key_id, test::OnlyKey(key).current_id()) << path;
    }
    EXPECT_EQ(has_plaintext, key == '-');
    ASSERT_EQ(Open(test::OnlyKey(key)), absl::OkStatus());
    EXPECT_EQ(Observe(*wal).value(), state);
  }
  std::string OldestSegment() const { return fs.Paths().front(); }

  FakeFileSystem fs;
  std::unique_ptr<Wal> wal;
  ModelState state;
};

TEST(WalEncryption, OnlyAKeyHidesTheValues) {
  for (const char key : {'-', 'a'}) KeyedLog(key, true).ExpectOnly(key);
}

TEST(WalEncryption, AMissingKeyIsNoCorruptionAndChangesNothing) {
  KeyedLog log('a', true);
  const uint64_t operations = log.fs.operations();
  for (const char key : {'-', 'b'}) {
    const absl::Status status = log.Open(test::OnlyKey(key));
    EXPECT_EQ(status.code(), absl::StatusCode::kFailedPrecondition);
    EXPECT_THAT(status.message(), ::testing::HasSubstr(absl::BytesToHexString(
                                      test::OnlyKey('a').current_id())));
  }
  EXPECT_EQ(log.fs.operations(), operations);
}

TEST(WalEncryption, ASubstitutedPlaintextSegmentIsCorrupt) {
  KeyedLog log('a', true);
  const std::string path = log.OldestSegment();
  std::string bytes = log.fs.Contents(path);
  SegmentHeader header = DecodeSegmentHeader(bytes).value();
  header.version = kFormatVersion;
  EncodeSegmentHeader(header, bytes.data());
  log.fs.SetContents(path, bytes);
  const absl::Status status = log.Open(test::OnlyKey('a'));
  EXPECT_EQ(status.code(), absl::StatusCode::kDataLoss);
  EXPECT_THAT(status.message(), ::testing::HasSubstr("is plaintext"));
}

// Even in the newest write, where a bad checksum would count as torn.
TEST(WalEncryption, AnAlteredRecordWithARepairedChecksumIsCorrupt) {
  KeyedLog log('a', true);
  ASSERT_TRUE(log.Open(test::OnlyKey('a')).ok());
  ASSERT_TRUE(log.Append({log.NextWrite(1)}));
  std::string path;
  for (const std::string& each : log.fs.Paths()) {
    if (each.ends_with(".wal")) path = each;
  }
  const std::string whole = log.fs.Contents(path);
  const Seal seal = SealOf(DecodeSegmentHeader(whole).value());
  const uint64_t at = kFirstRecord + RecordBytes(kVoteBytes + kv::kTagBytes);
  const uint64_t length = seal.Decode(absl::string_view(whole).substr(at), at)
                              .value()
                              .payload.size();
  const auto alter = [&](uint64_t byte) {
    std::string bytes = whole;
    bytes[at + byte] ^= 4;
    const uint64_t checksum =
        kv::ChecksumOf({&bytes[at + 8], RecordBytes(length) - 8}, seal.At(at));
    std::memcpy(&bytes[at], &checksum, sizeof checksum);
    log.fs.SetContents(path, bytes);
  };
  const auto expect_altered = [](const absl::Status& status) {
    EXPECT_EQ(status.code(), absl::StatusCode::kDataLoss);
    EXPECT_THAT(status.message(), ::testing::HasSubstr("fails authentication"));
  };
  alter(kRecordHeaderBytes);
  const raft::Index last = log.state[raft::GroupId(1)].last();
  expect_altered(log.wal->Read(raft::GroupId(1), last, last, 1).status());
  // Group, term and index; the ciphertext and the tag.
  for (uint64_t byte = 16; byte < kRecordHeaderBytes + length; ++byte) {
    if (byte == 40) byte = kRecordHeaderBytes;
    alter(byte);
    expect_altered(log.Open(test::OnlyKey('a')));
  }
}

TEST(WalEncryption, AConversionSurvivesACrashAtEveryOperation) {
  for (const auto& [from, to] : {std::pair('-', 'a'), {'a', 'b'}, {'b', '-'}}) {
    for (const bool direct : {false, true}) {
      bool crashed = true;
      uint64_t crash = 1;
      for (; crashed && !HasFailure(); ++crash) {
        for (int mode = 0; mode < 4; ++mode) {
          SCOPED_TRACE(::testing::Message()
                       << from << " to " << to << ", crash at " << crash
                       << ", mode " << mode);
          KeyedLog log(from, direct);
          log.fs.CrashAt(log.fs.operations() + crash);
          crashed =
              !log.Open(test::Converting(from, to)).ok() || !log.Convert();
          log.wal.reset();
          std::mt19937_64 random(crash * 4 + mode);
          log.fs.PowerLoss(
              [&] { return mode < 2 ? mode == 1 : random() % 2 == 0; });
          log.fs.CrashAt(0);
          ASSERT_EQ(log.Open(test::Converting(from, to)), absl::OkStatus());
          ASSERT_EQ(Observe(*log.wal).value(), log.state);
          // Other bytes now come to the offsets of the interrupted write.
          if (mode % 2 == 1) {
            ASSERT_TRUE(log.Append({log.NextWrite(2)}));
          }
          ASSERT_TRUE(log.Convert());
          const uint64_t log_bytes = log.wal->log_bytes(raft::GroupId(1));
          log.wal.reset();
          log.fs.PowerLoss([] { return false; });
          log.ExpectOnly(to);
          EXPECT_EQ(log.wal->log_bytes(raft::GroupId(1)), log_bytes);
        }
      }
      EXPECT_GT(crash, 20U);
    }
  }
  EXPECT_GT(test::WatchedEncryptions(), 10'000U);
}

TEST(WalEncryptionDeathTest, TheWatchNoticesAReusedNonce) {
  const kv::FileCipher cipher(test::KeyOf('a').value(), "header");
  char out[1 + kv::kTagBytes];
  cipher.Encrypt({1}, "", "a", out);
  cipher.Encrypt({1}, "", "a", out);
  EXPECT_DEATH(cipher.Encrypt({1}, "", "b", out), "different bytes");
}

}  // namespace
}  // namespace kv739::wal

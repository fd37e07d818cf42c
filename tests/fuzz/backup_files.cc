// A small backup whose files are changed beneath their checksums, so that the
// changes reach the readers of blocks, records and manifests. A point that
// verification calls whole must be readable.
#include <optional>
#include <string>
#include <vector>

#include "client/backup/files/block_file.h"
#include "client/backup/files/history.h"
#include "client/backup/files/prune.h"
#include "client/backup/files/verify.h"
#include "kv/base/fields.h"
#include "tests/fuzz/fuzz.h"
#include "tests/support/storage/backup_builder.h"
#include "tests/support/storage/memory_storage.h"

namespace kv739::fuzz {
namespace {

using backup::FileContent;

constexpr uint64_t kBackupDate = 1'798'286'400'000;

struct SampleFile {
  std::string name;
  FileContent kind;
  std::string content;  // decompressed
};

const std::vector<SampleFile>& SampleBackup() {
  static const std::vector<SampleFile> sample = [] {
    backup::MemoryStorage storage;
    backup::Repository repository(&storage, std::nullopt);
    backup::ChainBuilder chain(&repository, kBackupDate);
    backup::WriteSampleChain(&chain);
    std::vector<SampleFile> files;
    for (const auto& [name, file] : storage.files) {
      const backup::FileName parsed = backup::FileName::Parse(name).value();
      FileContent kind = FileContent::kRecords;
      if (parsed.IsManifest()) kind = FileContent::kManifest;
      if (parsed.kind == backup::FileName::Kind::kNotice)
        kind = FileContent::kNotice;
      files.push_back(
          {name, kind, backup::DecodeSmallFile(name, file, kind, {}).value()});
    }
    return files;
  }();
  return sample;
}

class DamagedBackup {
 public:
  explicit DamagedBackup(Input* in)
      : in_(*in), repository_(&storage_, KeyOf(in->Bool())) {
    // Each manifest is given the hashes of the changed files before it.
    for (const bool manifests : {false, true}) {
      for (const SampleFile& file : SampleBackup()) {
        if ((file.kind == FileContent::kManifest) == manifests) Write(file);
      }
    }
  }

  backup::Repository* repository() { return &repository_; }
  bool damaged() const { return damaged_; }

 private:
  static std::optional<backup::EncryptionKey> KeyOf(bool encrypted) {
    if (!encrypted) return std::nullopt;
    return backup::EncryptionKey{std::string(32, 'k')};
  }

  void Write(const SampleFile& sample) {
    std::string content = sample.content;
    if (sample.kind == FileContent::kManifest) content = WithNewHashes(content);
    std::string& file = storage_.files[sample.name];
    const uint64_t layer = in_.Below(16);
    damaged_ = damaged_ || layer == 1 || layer == 2;
    if (layer == 1) Damage(&in_, &content);
    file = backup::EncodeSmallFile(sample.kind, content, repository_.key());
    if (layer != 2) return;
    file.resize(file.size() - 8);
    Damage(&in_, &file);
    backup::AppendFileChecksum(&file);
  }

  std::string WithNewHashes(const std::string& content) {
    auto stored = kv::DecodeFields<backup::StoredManifest>(content).value();
    const auto update = [&](backup::FileRef& file) {
      file.bytes = storage_.files[file.name].size();
      file.sha256 = backup::Sha256(storage_.files[file.name]);
    };
    backup::Manifest& manifest = stored.manifest;
    for (backup::FileRef& file : manifest.base) update(file);
    for (backup::FileRef& file : manifest.events) update(file);
    if (manifest.previous) update(*manifest.previous);
    if (manifest.notice) update(*manifest.notice);
    return kv::EncodeFields(stored);
  }

  Input& in_;
  backup::MemoryStorage storage_;
  backup::Repository repository_;
  bool damaged_ = false;
};

bool CanRestore(backup::Repository* repository, backup::Storage* scratch,
                const backup::FileName& point, backup::MergeLimits limits) {
  const absl::StatusOr<backup::Chain> chain = repository->LoadChain(point);
  if (!chain.ok()) return false;
  const auto reader = backup::StateReader::Create(repository, scratch, *chain,
                                                  chain->newest_point.value(),
                                                  {.limits = limits});
  return backup::ReadModelState(reader.get()).ok();
}

}  // namespace

KV739_FUZZ_TARGET(backup_files, 150) {
  Input in(bytes);
  backup::VerifyOptions options;
  if (in.Bool()) options.limits = {1, 2};
  DamagedBackup files(&in);
  backup::Repository* repository = files.repository();
  backup::MemoryStorage scratch;
  const absl::StatusOr<backup::VerifyResult> result =
      backup::VerifyBackup(repository, &scratch, options);
  KV739_FUZZ_CHECK(files.damaged() || (result.ok() && result->problems.empty()),
                   "an intact backup has a problem");
  const backup::FileName newest = repository->List()->Points().back();
  const bool restored =
      CanRestore(repository, &scratch, newest, options.limits);
  if (result.ok() && result->newest_whole_point) {
    KV739_FUZZ_CHECK(
        restored || result->newest_whole_point->number < newest.number,
        "a whole point cannot be read");
  }
  KV739_FUZZ_CHECK(scratch.files.empty(), "a temporary file is left");
  backup::ReadKeyHistory(repository, "changed").IgnoreError();
  const absl::StatusOr<backup::PruneResult> pruned =
      backup::Prune(repository, {2 * kBackupDate});
  KV739_FUZZ_CHECK(!pruned.ok() || pruned->files == 0,
                   "the only chain loses a file");
}

}  // namespace kv739::fuzz

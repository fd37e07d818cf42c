#include "client/backup/files/repository.h"

#include <algorithm>

#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "client/backup/files/block_file.h"
#include "kv/base/fields.h"
#include "raft/planted.h"

namespace kv739::backup {
namespace {

// The name, if a manifest of `chain` may refer to this file.
std::optional<FileName> NameWithin(const std::string& chain,
                                   const FileRef& file) {
  std::optional<FileName> name = FileName::Parse(file.name);
  if (!name || name->chain != chain || file.bytes > kMaxFileBytes ||
      file.sha256.size() != kSha256Bytes) {
    return std::nullopt;
  }
  return name;
}

bool NamesOnlyItsChain(const FileName& own, const Manifest& manifest) {
  const auto are = [&](const std::vector<FileRef>& files, FileName::Kind kind) {
    return std::all_of(files.begin(), files.end(), [&](const FileRef& file) {
      const std::optional<FileName> name = NameWithin(own.chain, file);
      return name && name->kind == kind;
    });
  };
  if (manifest.previous) {
    const std::optional<FileName> name =
        NameWithin(own.chain, *manifest.previous);
    if (!name || !name->IsManifest() || name->number >= own.number)
      return false;
  }
  return are(manifest.base, FileName::Kind::kBase) &&
         are(manifest.events, FileName::Kind::kEvents) &&
         (!manifest.notice || are({*manifest.notice}, FileName::Kind::kNotice));
}

bool AreValidNamespaces(const std::vector<kv::NamespaceSettings>& saved) {
  kv::Namespaces all;
  all.reserve(saved.size());
  for (const kv::NamespaceSettings& one : saved) all.push_back({one});
  return kv::CheckNamespaces(all).ok();
}

// Null if the manifest is well-formed.
const char* FindManifestFault(const Manifest& manifest) {
  const std::optional<FileName> name = FileName::Parse(manifest.name);
  if (!name || !name->IsManifest()) return "its name is not a manifest's";
  if (manifest.head.has_value() == manifest.previous.has_value()) {
    return "it must either begin a chain or name the previous manifest";
  }
  if (!NamesOnlyItsChain(*name, manifest)) {
    return "it names a file that cannot be an earlier part of its chain";
  }
  if (manifest.point.has_value() != (name->kind == FileName::Kind::kPoint) ||
      (manifest.point && manifest.point->unix_ms != name->unix_ms)) {
    return "its restore point does not match its name";
  }
  if ((manifest.head && !manifest.head->start.CoversAllSlots()) ||
      (manifest.point && !manifest.point->CoversAllSlots()) ||
      (manifest.counted && !manifest.counted->cut.CoversAllSlots())) {
    return "one of its cuts does not cover each slot exactly once";
  }
  if (manifest.position.base_slot > kv::kSlotCount) {
    return "its position is beyond the last slot";
  }
  if (manifest.namespaces && !AreValidNamespaces(*manifest.namespaces)) {
    return "its namespaces are invalid";
  }
  return nullptr;
}

std::optional<StoredManifest> ParseManifest(absl::string_view content,
                                            uint8_t format) {
  kv::Reader in(content);
  StoredManifest stored;
  if (!kv::ReadFields(&in, &stored) ||
      (format == kNamespaceFileFormat &&
       !kv::ReadFields(&in, &stored.manifest.namespaces.emplace())) ||
      (format == kTraitsFileFormat &&
       (!kv::ReadFields(&in, &stored.manifest.namespaces) ||
        !kv::ReadFields(&in, &stored.manifest.traits))) ||
      !in.done()) {
    return std::nullopt;
  }
  return stored;
}

absl::StatusOr<StoredManifest> DecodeManifest(
    FileRef file, std::string bytes, const std::optional<EncryptionKey>& key) {
  const uint8_t format = FormatOfFile(bytes);
  const absl::StatusOr<std::string> content =
      DecodeSmallFile(file.name, std::move(bytes), FileContent::kManifest, key);
  if (!content.ok()) return content.status();
  std::optional<StoredManifest> stored = ParseManifest(*content, format);
  if (!stored) return CorruptFile(file.name, "the manifest is malformed");
  if (stored->manifest.name != file.name) {
    return CorruptFile(
        file.name,
        absl::StrCat("it was written under another name, ",
                     absl::CHexEscape(stored->manifest.name.substr(0, 128))));
  }
  if (const char* fault = FindManifestFault(stored->manifest)) {
    return CorruptFile(file.name, fault);
  }
  stored->file = std::move(file);
  return *std::move(stored);
}

// One bad response of the storage does not make a file corrupt.
template <typename Read>
auto WithSecondTry(Read read) {
  auto result = read();
  if (absl::IsDataLoss(result.status()) ||
      absl::IsFailedPrecondition(result.status()))
    result = read();
  return result;
}

}  // namespace

bool IsFileProblem(const absl::Status& status) {
  return absl::IsDataLoss(status) || absl::IsPermissionDenied(status) ||
         absl::IsUnimplemented(status);
}

void Chain::Add(const Manifest& manifest, FileRef file) {
  if (manifest.head) head = *manifest.head;
  base.insert(base.end(), manifest.base.begin(), manifest.base.end());
  events.insert(events.end(), manifest.events.begin(), manifest.events.end());
  if (manifest.notice) notices.push_back(*manifest.notice);
  if (manifest.tokens) tokens = *manifest.tokens;
  if (manifest.namespaces) namespaces = *manifest.namespaces;
  if (manifest.traits) traits = *manifest.traits;
  position = manifest.position;
  if (manifest.point) {
    newest_point = manifest.point;
    newest_number = FileName::Parse(file.name).value_or(FileName()).number;
  }
  if (manifest.counted) newest_counted = manifest.counted;
  manifests.push_back(file);
  last = std::move(file);
}

ReadAhead* Repository::ReadAheadOf(absl::string_view name) {
  if (absl::EndsWith(name, ".events")) return &events_;
  return absl::EndsWith(name, ".point") || absl::EndsWith(name, ".manifest")
             ? &manifests_
             : nullptr;
}

void Repository::NoteListing(const std::vector<StoredFile>& listing) {
  for (const StoredFile& file : listing) {
    if (ReadAhead* ahead = ReadAheadOf(file.name)) ahead->AddListed(file);
  }
}

absl::StatusOr<Catalog> Repository::List() {
  const absl::StatusOr<std::vector<StoredFile>> listing = storage_.List();
  if (!listing.ok()) return listing.status();
  manifests_ = events_ = {};
  NoteListing(*listing);
  return Catalog::FromListing(*listing);
}

absl::StatusOr<FileRef> Repository::Write(const FileName& name,
                                          absl::string_view file,
                                          bool read_back) {
  FileRef written{name.ToString(), file.size(), Sha256(file)};
  if (!NameWithin(name.chain, written)) {
    return absl::InvalidArgumentError(absl::StrCat(
        "cannot write backup file ", written.name, " with ", file.size(),
        " bytes: its directory is not a chain's, or it is too large"));
  }
  if (absl::Status status = storage_.Put(written.name, file); !status.ok()) {
    if (KV739_PLANTED(B2_manifest_before_files) && !name.IsManifest()) {
      return written;
    }
    return status;
  }
  if (!read_back) return written;
  if (absl::Status status = Read(written).status(); !status.ok()) return status;
  return written;
}

absl::StatusOr<FileRef> Repository::WriteNotice(const FileName& manifest) {
  FileName name = manifest;
  name.kind = FileName::Kind::kNotice;
  return Write(name,
               EncodeSmallFile(FileContent::kNotice, manifest.ToString(), key_),
               /*read_back=*/true);
}

absl::StatusOr<FileRef> Repository::WriteManifest(const Manifest& manifest) {
  const auto invalid = [&](absl::string_view why) {
    return absl::InvalidArgumentError(
        absl::StrCat("cannot write the manifest ", manifest.name, ": ", why));
  };
  if (const char* fault = FindManifestFault(manifest)) return invalid(fault);
  StoredManifest stored;
  stored.manifest = manifest;
  if (manifest.counted) {
    if (!manifest.mismatch)
      stored.verified_unix_ms = manifest.counted->cut.unix_ms;
  } else if (manifest.previous) {
    const absl::StatusOr<StoredManifest> previous =
        ReadManifest(*manifest.previous);
    if (!previous.ok()) return previous.status();
    stored.verified_unix_ms = previous->verified_unix_ms;
  }
  std::string content = kv::EncodeFields(stored);
  uint8_t format = kFirstFileFormat;
  if (manifest.traits ||
      (manifest.namespaces && kv::AnyHasLimit(*manifest.namespaces))) {
    format = kTraitsFileFormat;
    kv::AppendFields(manifest.namespaces, &content);
    kv::AppendFields(manifest.traits, &content);
  } else if (manifest.namespaces) {
    format = kNamespaceFileFormat;
    kv::AppendFields(*manifest.namespaces, &content);
  }
  if (content.size() > kMaxSmallFileBytes) return invalid("it is too large");
  return Write(FileName::Parse(manifest.name).value_or(FileName()),
               EncodeSmallFile(FileContent::kManifest, content, key_, format),
               /*read_back=*/true);
}

absl::StatusOr<std::string> Repository::Fetch(const std::string& name) {
  ReadAhead* const ahead = ReadAheadOf(name);
  absl::StatusOr<std::string> bytes =
      ahead != nullptr ? ahead->Get(&storage_, name) : storage_.Get(name);
  // Unlike a wrong key, this says nothing about the file.
  if (absl::IsPermissionDenied(bytes.status()))
    return absl::FailedPreconditionError(bytes.status().message());
  if (!absl::IsNotFound(bytes.status())) return bytes;
  return absl::DataLossError(
      absl::StrCat("backup file ", name, " is missing from ", storage_.url()));
}

template <typename Result>
Result Repository::NoteLoss(const std::string& name, Result result) {
  if (absl::IsDataLoss(result.status())) lost_ = FileName::Parse(name);
  return result;
}

absl::StatusOr<std::string> Repository::Read(const FileRef& file) {
  const auto read = [&]() -> absl::StatusOr<std::string> {
    absl::StatusOr<std::string> bytes = Fetch(file.name);
    if (!bytes.ok()) return bytes;
    if (bytes->size() != file.bytes) {
      return CorruptFile(file.name,
                         absl::StrCat("it has ", bytes->size(),
                                      " bytes instead of ", file.bytes));
    }
    if (Sha256(*bytes) != file.sha256) {
      return CorruptFile(file.name,
                         "it was changed or replaced (wrong SHA-256)");
    }
    return bytes;
  };
  return NoteLoss(file.name, WithSecondTry(read));
}

absl::StatusOr<StoredManifest> Repository::ReadManifest(const FileName& name) {
  const auto read = [&]() -> absl::StatusOr<StoredManifest> {
    std::string text = name.ToString();
    absl::StatusOr<std::string> bytes = Fetch(text);
    if (!bytes.ok()) return bytes.status();
    FileRef file{std::move(text), bytes->size(), Sha256(*bytes)};
    return DecodeManifest(std::move(file), *std::move(bytes), key_);
  };
  return NoteLoss(name.ToString(), WithSecondTry(read));
}

absl::StatusOr<StoredManifest> Repository::ReadManifest(const FileRef& file) {
  absl::StatusOr<std::string> bytes = Read(file);
  if (!bytes.ok()) return bytes.status();
  return DecodeManifest(file, *std::move(bytes), key_);
}

absl::Status Repository::WalkBack(
    const FileName& last, const std::function<bool(StoredManifest)>& visit) {
  absl::StatusOr<StoredManifest> stored = ReadManifest(last);
  while (stored.ok()) {
    const std::optional<FileRef> previous = stored->manifest.previous;
    if (!visit(*std::move(stored))) return absl::CancelledError("cancelled");
    if (!previous) return absl::OkStatus();
    stored = ReadManifest(*previous);
  }
  return stored.status();
}

absl::StatusOr<Chain> Repository::LoadChain(const FileName& last,
                                            const Chain& known) {
  Chain chain;
  std::vector<StoredManifest> newest_first;
  bool has_point = false;
  bool has_counted = false;
  bool has_tokens = false;
  bool has_namespaces = false;
  bool has_traits = false;
  // Cuts are large, and a chain has thousands.
  const auto keep_only_newest = [](auto& field, bool& seen) {
    if (seen) field.reset();
    seen = seen || field.has_value();
  };
  absl::Status status = WalkBack(last, [&](StoredManifest stored) {
    if (stored.file == known.last) {
      chain = known;
      return false;
    }
    keep_only_newest(stored.manifest.point, has_point);
    keep_only_newest(stored.manifest.counted, has_counted);
    keep_only_newest(stored.manifest.tokens, has_tokens);
    keep_only_newest(stored.manifest.namespaces, has_namespaces);
    keep_only_newest(stored.manifest.traits, has_traits);
    if (!newest_first.empty()) stored.manifest.position = ChainPosition();
    newest_first.push_back(std::move(stored));
    return true;
  });
  if (!status.ok() && chain.manifests.empty()) return status;
  if (has_counted) chain.mismatch = !newest_first.front().verified_unix_ms;
  for (; !newest_first.empty(); newest_first.pop_back()) {
    chain.Add(newest_first.back().manifest, newest_first.back().file);
  }
  return chain;
}

absl::Status Repository::CheckPresent(const Chain& chain) {
  std::vector<StoredFile> listing;
  const std::string folder = absl::StrCat(FolderOf(chain.last.name), "/");
  if (absl::Status status = ListAfter(folder, &listing); !status.ok())
    return status;
  for (const auto* files :
       {&chain.base, &chain.events, &chain.notices, &chain.manifests}) {
    for (const FileRef& file : *files) {
      const auto listed = std::partition_point(
          listing.begin(), listing.end(),
          [&file](const StoredFile& one) { return one.name < file.name; });
      if (listed != listing.end() &&
          *listed == StoredFile{file.name, file.bytes})
        continue;
      // A listing may lag behind the writes.
      if (absl::Status status = Read(file).status(); !status.ok())
        return status;
    }
  }
  return absl::OkStatus();
}

}  // namespace kv739::backup

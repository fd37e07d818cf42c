#include "server/join/encryption.h"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>
#include <optional>
#include <system_error>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "kv/base/descriptor.h"
#include "kv/base/secret_file.h"
#include "server/base/durable_file.h"
#include "server/log/logging.h"
#include "server/wal/segment.h"

namespace kv739::server {
namespace {

namespace fs = std::filesystem;

// NOT_FOUND if it is no data file, has no content, or is gone.
absl::StatusOr<std::string> KeyIdAt(const std::string& path) {
  const std::string name = fs::path(path).filename();
  const bool of_wal = wal::ParseSegmentName(name) || wal::ParseSpareName(name);
  if (!of_wal && name != "cluster_map" && name != "recovery" &&
      !name.starts_with("MANIFEST-") && !name.ends_with(".sst") &&
      !name.ends_with(".tmp") && !name.ends_with(".trash")) {
    return absl::NotFoundError(path);
  }
  const kv::Descriptor file(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
  std::string start(kv::kFrameBytes, '\0');
  const ssize_t size =
      file.get() < 0 ? -1 : ::read(file.get(), start.data(), start.size());
  if (size <= 0)
    return FileError("cannot read", path, size < 0 ? errno : ENOENT);
  start.resize(static_cast<size_t>(size));
  if (!of_wal) return kv::KeyIdOfFile(path, start);
  const auto header = wal::DecodeSegmentHeader(start);
  if (!header.ok()) return header.status();
  return header->key_id;
}

bool IsPendingFile(const std::string& path, const std::string& current_id) {
  const absl::StatusOr<std::string> id = KeyIdAt(path);
  // No key helps with a corrupt header, but plaintext may follow it.
  if (absl::IsDataLoss(id.status())) return !current_id.empty();
  return id.ok() ? *id != current_id : !absl::IsNotFound(id.status());
}

// The paths in these directories of `dir`. Sets `*error` if some may be
// missing.
std::vector<std::string> PathsIn(const std::string& dir,
                                 const std::vector<std::string>& places,
                                 bool* error = nullptr) {
  std::vector<std::string> paths;
  for (const std::string& place : places) {
    std::error_code code;
    for (fs::directory_iterator it(dir + place, code), end; !code && it != end;
         it.increment(code)) {
      paths.push_back(it->path());
    }
    if (error != nullptr && code && code.value() != ENOENT) *error = true;
  }
  return paths;
}

absl::Status CheckKeyIds(const std::string& dir, const kv::Keyring& keys) {
  absl::Status status;
  for (const std::string& path :
       PathsIn(dir, {"", "/wal", "/db", "/install"})) {
    const std::string id = KeyIdAt(path).value_or("");
    if (!id.empty()) status.Update(keys.CipherFor(path, id, "").status());
  }
  return status;
}

// Returns what is wrong, or "".
std::string ReadMasterKey(const std::string& path, const std::string& dir,
                          std::optional<kv::EncryptionKey>* out) {
  if (path.empty()) return "";
  const auto is_hex = [](absl::string_view text) {
    return absl::c_all_of(text, absl::ascii_isxdigit);
  };
  const absl::StatusOr<kv::EncryptionKey> key = kv::ReadKeyFile(path);
  if (!key.ok() && path.size() == 2 * kv::kCipherKeyBytes && is_hex(path)) {
    return "it must name the key's file, not hold the key";
  }
  if (!key.ok()) return std::string(key.status().message());
  // The start of a key in hexadecimal can pass for a raw key, or for base64.
  const std::string file = kv::ReadSecretFile(path).value_or("");
  const absl::string_view text = absl::StripAsciiWhitespace(file);
  if ((is_hex(text) && text.size() < 2 * kv::kCipherKeyBytes) ||
      key->bytes.find_first_not_of('\0') == std::string::npos) {
    return path + " holds only a part of a key; copy the whole file";
  }
  std::error_code error;
  if ((fs::status(path, error).permissions() &
       (fs::perms::others_read | fs::perms::others_write)) != fs::perms::none) {
    return absl::StrCat("every user can read or write ", path,
                        "; run `chmod o-rw` on it");
  }
  for (fs::path at = fs::canonical(path, error); at.has_relative_path();) {
    if (!fs::equivalent(at = at.parent_path(), dir, error)) continue;
    return path + " is inside the data directory; move it to another disk";
  }
  const std::string weak = kv::PassphraseWarning(path, *key);
  if (!weak.empty()) LogWarn(EventType::kServer, weak);
  *out = *key;
  return "";
}

}  // namespace

absl::StatusOr<kv::Keyring> ReadKeyring(const Settings& settings,
                                        const std::string& dir) {
  kv::Keyring keys;
  const std::string current =
      ReadMasterKey(settings.encryption_key_file, dir, &keys.current);
  const std::string old =
      ReadMasterKey(settings.encryption_old_key_file, dir, &keys.old);
  keys.accepts_plaintext =
      !keys.current || settings.encryption_accept_plaintext;
  if (current.empty() && old.empty()) return keys;
  const absl::Status needed = CheckKeyIds(dir, keys);
  return absl::InvalidArgumentError(
      absl::StrCat(current.empty() ? "encryption.old_key_file: " + old
                                   : "encryption.key_file: " + current,
                   needed.ok() ? "" : ". ", needed.message()));
}

absl::Status CheckKeys(const std::string& dir, StoredAs stored_as,
                       const kv::Keyring& keys) {
  if (absl::Status s = CheckKeyIds(dir, keys); !s.ok()) return s;
  if (stored_as != StoredAs::kPlaintext && keys.empty()) {
    return absl::FailedPreconditionError(
        dir +
        "/identity says that files may be encrypted; set encryption.key_file, "
        "or encryption.old_key_file to finish turning encryption off");
  }
  if (stored_as != StoredAs::kEncrypted && !keys.accepts_plaintext) {
    return absl::FailedPreconditionError(
        absl::StrCat(dir,
                     "/identity says that plaintext files may remain; set "
                     "encryption.accept_plaintext to convert them to key ",
                     absl::BytesToHexString(keys.current_id())));
  }
  return absl::OkStatus();
}

absl::Status ConvertSmallFiles(const std::string& dir,
                               const kv::Keyring& keys) {
  absl::Status status;
  for (const std::string& path : {dir + "/cluster_map", dir + "/recovery"}) {
    ::unlink(absl::StrCat(path, kUnfinishedSuffix).c_str());
    if (!IsPendingFile(path, keys.current_id())) continue;
    const auto content = ReadDataFile(path, /*max_bytes=*/16 << 20, keys);
    if (!content.ok()) continue;  // the file's reader reports that
    status.Update(WriteFileDurably(path, kv::EncryptFile(keys, *content)));
  }
  if (!keys.current || !keys.accepts_plaintext) return status;
  for (const std::string& path : PathsIn(dir, {"/db"})) {
    if (path.starts_with(dir + "/db/LOG") && ::unlink(path.c_str()) != 0) {
      status.Update(FileError("cannot remove", path, errno));
    }
  }
  return status;
}

EncryptionState ScanDataFiles(const std::string& dir, const kv::Keyring& keys) {
  const std::string id = keys.current_id();
  EncryptionState state{absl::BytesToHexString(id)};
  for (const std::string& path : PathsIn(
           dir, {"", "/wal", "/db", "/install", "/damaged/wal", "/damaged/db"},
           &state.converting)) {
    if (!IsPendingFile(path, id)) continue;
    std::error_code gone;
    const uint64_t bytes = fs::file_size(path, gone);
    state.converting = true;
    ++state.pending_files;
    state.pending_bytes += gone ? 0 : bytes;
  }
  return state;
}

}  // namespace kv739::server

#include "kv/store/rocks_manifest.h"

#include <bit>
#include <boost/crc.hpp>
#include <cstdint>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "kv/base/coding.h"
#include "kv/store/rocks_support.h"

namespace kv739::kv {
namespace {

// A record is stored in fragments that do not cross blocks. A fragment has a
// checksum (4 bytes), the size of its payload (2), its kind (1) and the
// payload.
constexpr size_t kManifestBlockBytes = 32 << 10;
constexpr size_t kFragmentHeaderBytes = 7;
constexpr char kWholeRecord = 1;
constexpr char kLastFragment = 4;
constexpr uint8_t kHighestKeyType = 0x16;

struct Fragment {
  size_t offset;
  size_t payload_bytes;
};

std::string ChecksumOf(absl::string_view manifest, Fragment fragment) {
  boost::crc_optimal<32, 0x1edc6f41, ~0U, ~0U, true, true> crc32c;
  crc32c.process_bytes(&manifest[fragment.offset + kFragmentHeaderBytes - 1],
                       1 + fragment.payload_bytes);
  std::string masked;
  AppendFixed32(&masked, std::rotr<uint32_t>(crc32c(), 15) + 0xa282ead8);
  return masked;
}

// The fields behind a tag of RocksDB's VersionEdit: n is a number, s a string,
// k a key with its type, and * a list of tagged strings. The tags that are
// missing here come after the files in a record.
absl::string_view FieldsOf(uint64_t tag) {
  switch (tag) {
    case 1:     // comparator
    case 8193:  // identity of the store
      return "s";
    case 2:    // log number
    case 3:    // next file number
    case 4:    // last sequence number
    case 9:    // previous log number
    case 10:   // oldest log
    case 203:  // highest column family
      return "n";
    case 6:  // deleted file
      return "nn";
    case 103:  // new file
      return "nnnkknn*";
    default:
      return "";
  }
}

bool ReplaceInRecord(std::string* record) {
  constexpr uint64_t kEndOfList = 1;
  constexpr size_t kKeySuffixBytes = 8;  // the type, then the sequence number
  Reader in(*record);
  bool replaced = false;
  uint64_t tag = 0;
  while (in.Varint(&tag) && !FieldsOf(tag).empty()) {
    for (const char field : FieldsOf(tag)) {
      uint64_t number = 0;
      absl::string_view bytes;
      if (field == '*') {
        while (in.Varint(&number) && number != kEndOfList) in.Bytes(&bytes);
      } else if (!(field == 'n' ? in.Varint(&number) : in.Bytes(&bytes))) {
        return replaced;
      } else if (field == 'k' && bytes.size() >= kKeySuffixBytes) {
        char& type = (*record)[bytes.end() - kKeySuffixBytes - record->data()];
        if (static_cast<uint8_t>(type) <= kHighestKeyType) continue;
        type = kHighestKeyType;
        replaced = true;
      }
    }
  }
  return replaced;
}

bool ReplaceInFragments(const std::vector<Fragment>& fragments,
                        std::string* manifest) {
  std::string record;
  for (const auto [offset, size] : fragments) {
    record.append(*manifest, offset + kFragmentHeaderBytes, size);
  }
  if (!ReplaceInRecord(&record)) return false;
  size_t done = 0;
  for (const auto [offset, size] : fragments) {
    manifest->replace(offset + kFragmentHeaderBytes, size, record, done, size);
    manifest->replace(offset, 4, ChecksumOf(*manifest, {offset, size}));
    done += size;
  }
  return true;
}

bool ReplaceInManifest(std::string* manifest) {
  bool replaced = false;
  std::vector<Fragment> fragments;
  for (size_t at = 0; at + kFragmentHeaderBytes <= manifest->size();) {
    if (const size_t rest = kManifestBlockBytes - at % kManifestBlockBytes;
        rest < kFragmentHeaderBytes) {
      at += rest;
      continue;
    }
    const auto* header = reinterpret_cast<const uint8_t*>(&(*manifest)[at]);
    const Fragment fragment{at, header[4] + (size_t{header[5]} << 8)};
    at += kFragmentHeaderBytes + fragment.payload_bytes;
    if (at > manifest->size() || manifest->substr(fragment.offset, 4) !=
                                     ChecksumOf(*manifest, fragment)) {
      break;
    }
    fragments.push_back(fragment);
    if (header[6] == kWholeRecord || header[6] == kLastFragment) {
      replaced |= ReplaceInFragments(fragments, manifest);
      fragments.clear();
    }
  }
  return replaced;
}

}  // namespace

absl::StatusOr<bool> ReplaceNewerKeyTypes(rocksdb::Env* env,
                                          const std::string& dir) {
  std::string current;
  if (!rocksdb::ReadFileToString(env, dir + "/CURRENT", &current).ok()) {
    return false;
  }
  const std::string path =
      absl::StrCat(dir, "/", absl::StripAsciiWhitespace(current));
  std::string manifest;
  if (!rocksdb::ReadFileToString(env, path, &manifest).ok() ||
      !ReplaceInManifest(&manifest)) {
    return false;
  }
  // If the new name is lost in a crash, the next start does all this again.
  const std::string temporary = dir + "/manifest.tmp";
  rocksdb::Status status = rocksdb::WriteStringToFile(env, manifest, temporary,
                                                      /*should_sync=*/true);
  if (status.ok()) status = env->RenameFile(temporary, path);
  if (!status.ok()) return ToStatus(status);
  return true;
}

}  // namespace kv739::kv

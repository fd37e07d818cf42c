#include "server/wal/segment.h"

#include <cstring>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "raft/planted.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

namespace kv739::wal {
namespace {

constexpr char kMagic[8] = {'k', 'v', '7', '3', '9', 'w', 'a', 'l'};

// Little-endian like the records. Lies in the first 512 bytes, which a disk
// writes as a whole or not at all.
struct HeaderOnDisk {
  char magic[8];
  uint32_t version;
  uint32_t block_bytes;
  uint64_t log_id;
  uint64_t number;
  uint64_t previous_end;
  uint64_t file_bytes;  // not in version 1
};
static_assert(sizeof(HeaderOnDisk) == 48);

// Where the checksum lies: XXH3 of all before it.
size_t ChecksumAt(uint32_t version) {
  return version == 1 ? offsetof(HeaderOnDisk, file_bytes)
                      : sizeof(HeaderOnDisk);
}
constexpr size_t kHeaderBytes = sizeof(HeaderOnDisk) + sizeof(uint64_t);

bool HasChecksumAt(absl::string_view bytes, size_t end) {
  uint64_t checksum = 0;
  if (bytes.size() < end + sizeof(checksum)) return false;
  std::memcpy(&checksum, bytes.data() + end, sizeof(checksum));
  return checksum == XXH3_64bits(bytes.data(), end);
}

void StoreChecksumAt(char* block, size_t end) {
  const uint64_t checksum = XXH3_64bits(block, end);
  std::memcpy(block + end, &checksum, sizeof(checksum));
}

std::optional<uint64_t> ParseNumber(absl::string_view digits,
                                    size_t min_digits) {
  uint64_t number = 0;
  if (digits.size() < min_digits || !absl::SimpleAtoi(digits, &number)) {
    return std::nullopt;
  }
  return number;
}

}  // namespace

void EncodeSegmentHeader(const SegmentHeader& header, char* block) {
  HeaderOnDisk disk = {};
  std::memcpy(disk.magic, kMagic, sizeof(kMagic));
  disk.version = header.version;
  disk.block_bytes = kBlockBytes;
  disk.log_id = header.log_id;
  disk.number = header.number;
  disk.previous_end = header.previous_end;
  disk.file_bytes = header.version == 1 ? 0 : header.file_bytes;
  std::memset(block, 0, kBlockBytes);
  std::memcpy(block, &disk, sizeof(disk));
  StoreChecksumAt(block, ChecksumAt(header.version));
  if (header.version != kEncryptedFormat) return;
  (header.key_id + header.salt)
      .copy(block + kHeaderBytes, kKeyedBytes - kHeaderBytes);
  StoreChecksumAt(block, kKeyedBytes);
}

absl::StatusOr<SegmentHeader> DecodeSegmentHeader(absl::string_view bytes) {
  if (bytes.substr(0, kHeaderBytes).find_first_not_of('\0') ==
      absl::string_view::npos) {
    return absl::NotFoundError("no segment header");
  }
  if (bytes.size() < kHeaderBytes) {
    return absl::DataLossError("segment header is truncated");
  }
  HeaderOnDisk disk;
  std::memcpy(&disk, bytes.data(), sizeof(disk));
  if (std::memcmp(disk.magic, kMagic, sizeof(kMagic)) != 0) {
    return absl::DataLossError("not a segment header");
  }
  const bool encrypted = disk.version == kEncryptedFormat;
  if (!HasChecksumAt(bytes, ChecksumAt(disk.version)) ||
      (encrypted && !HasChecksumAt(bytes, kKeyedBytes))) {
    return absl::DataLossError("segment header fails its checksum");
  }
  if (disk.version < kOldestFormat || disk.version > kEncryptedFormat ||
      disk.block_bytes != kBlockBytes) {
    return absl::FailedPreconditionError(absl::StrCat(
        "WAL format version ", disk.version, " with blocks of ",
        disk.block_bytes, " bytes; this program reads versions ", kOldestFormat,
        " to ", kEncryptedFormat, " with blocks of ", kBlockBytes));
  }
  SegmentHeader header{disk.log_id, disk.number, disk.previous_end,
                       disk.version, disk.version == 1 ? 0 : disk.file_bytes};
  if (encrypted) {
    header.key_id.assign(&bytes[kHeaderBytes], kv::kKeyIdBytes);
    header.salt.assign(&bytes[kHeaderBytes + kv::kKeyIdBytes], kv::kSaltBytes);
  }
  return header;
}

absl::Status Segment::ReadPayload(const Record& record, uint64_t offset,
                                  std::string* payload) const {
  const absl::string_view stored = record.payload;
  payload->assign(stored.data(), stored.size());
  if (!cipher) return absl::OkStatus();
  if (!cipher->Decrypt({offset}, AssociatedData(stored.data()), stored,
                       payload->data())) {
    return absl::DataLossError(absl::StrCat(path, " at offset ", offset,
                                            ": record fails authentication"));
  }
  payload->resize(stored.size() - kv::kTagBytes);
  return absl::OkStatus();
}

uint64_t SegmentSeed(uint64_t log_id, uint64_t number) {
  const uint64_t key[2] = {log_id, number};
  return XXH3_64bits(key, sizeof(key));
}

uint64_t Seal::At(uint64_t offset) const {
  // The multiplier spreads neighbouring offsets over all bits: it is 2^64
  // divided by the golden ratio.
  if (version == 1 || KV739_PLANTED(D8_place_not_sealed)) return seed;
  return seed ^ (offset * 0x9e3779b97f4a7c15ULL);
}

std::string SegmentName(uint64_t number) {
  return absl::StrFormat("%012d.wal", number);
}

std::optional<uint64_t> ParseSegmentName(absl::string_view name) {
  if (!absl::EndsWith(name, ".wal")) return std::nullopt;
  return ParseNumber(name.substr(0, name.size() - 4), 12);
}

std::string SpareName(uint64_t id) { return absl::StrFormat("spare-%06d", id); }

std::optional<uint64_t> ParseSpareName(absl::string_view name) {
  if (!absl::StartsWith(name, "spare-")) return std::nullopt;
  return ParseNumber(name.substr(6), 6);
}

std::string FillingName(uint64_t id) {
  return absl::StrFormat("filling-%06d", id);
}

bool IsFillingName(absl::string_view name) {
  return absl::StartsWith(name, "filling-");
}

}  // namespace kv739::wal

#include "client/backup/files/block_file.h"

#include <openssl/evp.h>
#include <xxhash.h>
#include <zstd.h>

#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "kv/base/cipher.h"
#include "kv/base/coding.h"
#include "kv/base/compression_level.h"
#include "kv/base/invariant.h"

namespace kv739::backup {
namespace {

using kv::kKeyIdBytes;
using kv::kSaltBytes;
using kv::kTagBytes;

constexpr absl::string_view kMagic = "kv739bak";
constexpr size_t kFormatAt = 8;
constexpr size_t kContentAt = 9;
constexpr size_t kEncryptedAt = 10;
constexpr size_t kPlainHeaderBytes = 11;
constexpr size_t kCipherHeaderBytes =
    kPlainHeaderBytes + kKeyIdBytes + kSaltBytes;
constexpr size_t kChecksumBytes = 8;
constexpr uint32_t kLastBlock = uint32_t{1} << 31;

std::string KeyId(const EncryptionKey& key) {
  return key.Id("kv739 backup key id");
}

bool HasItsChecksum(absl::string_view file) {
  const size_t size = file.size() - kChecksumBytes;
  uint64_t stored = 0;
  return kv::Reader(file.substr(size)).Fixed64(&stored) &&
         stored == XXH3_64bits(file.data(), size);
}

}  // namespace

// Encrypts the blocks of one file, in their order.
class BlockCipher {
 public:
  BlockCipher(const EncryptionKey& key, absl::string_view header)
      : cipher_(key, header), header_(header) {}

  // Both work in place. The tag follows the `size` bytes.
  void Encrypt(char* data, size_t size, bool last) {
    cipher_.Encrypt({blocks_++, last}, header_, {data, size}, data);
  }
  bool Decrypt(char* data, size_t size, bool last) {
    return cipher_.Decrypt({blocks_++, last}, header_, {data, size + kTagBytes},
                           data);
  }

 private:
  const kv::FileCipher cipher_;
  const std::string header_;
  uint64_t blocks_ = 0;
};

std::string Sha256(absl::string_view bytes) {
  std::string out(kSha256Bytes, '\0');
  KV739_KV_CHECK(EVP_Digest(bytes.data(), bytes.size(),
                            reinterpret_cast<unsigned char*>(out.data()),
                            nullptr, EVP_sha256(), nullptr) == 1,
                 "OpenSSL provides SHA-256");
  return out;
}

absl::Status CorruptFile(absl::string_view name, absl::string_view why) {
  return absl::DataLossError(
      absl::StrCat("backup file ", name, " is corrupt: ", why));
}

uint8_t FormatOfFile(absl::string_view file) {
  return file.size() > kFormatAt ? static_cast<uint8_t>(file[kFormatAt]) : 0;
}

void AppendFileChecksum(std::string* file) {
  kv::AppendFixed64(file, XXH3_64bits(file->data(), file->size()));
}

void FreeZstdContext::operator()(ZSTD_CCtx* context) const {
  ZSTD_freeCCtx(context);
}
void FreeZstdContext::operator()(ZSTD_DCtx* context) const {
  ZSTD_freeDCtx(context);
}

BlockWriter::BlockWriter(FileContent content,
                         const std::optional<EncryptionKey>& key,
                         uint8_t format)
    : file_(kMagic), zstd_(ZSTD_createCCtx()) {
  KV739_KV_CHECK(zstd_ != nullptr, "there is memory for zstd");
  file_.push_back(static_cast<char>(format));
  file_.push_back(static_cast<char>(content));
  file_.push_back(static_cast<char>(key.has_value()));
  if (!key) return;
  absl::StrAppend(&file_, KeyId(*key), kv::RandomBytes(kSaltBytes));
  cipher_ = std::make_unique<BlockCipher>(*key, file_);
}

BlockWriter::~BlockWriter() = default;

void BlockWriter::Append(absl::string_view block, bool last) {
  const size_t bound = ZSTD_compressBound(block.size());
  if (frame_.size() < bound + kTagBytes) frame_.resize(bound + kTagBytes);
  ZSTD_CCtx_setParameter(zstd_.get(), ZSTD_c_compressionLevel,
                         kv::ChooseZstdLevel(zstd_.get(), block));
  ZSTD_CCtx_setParameter(zstd_.get(), ZSTD_c_checksumFlag, 1);
  size_t size = ZSTD_compress2(zstd_.get(), frame_.data(), bound, block.data(),
                               block.size());
  KV739_KV_CHECK(!ZSTD_isError(size), "a block can be compressed");
  if (cipher_) {
    cipher_->Encrypt(frame_.data(), size, last);
    size += kTagBytes;
  }
  kv::AppendFixed32(&file_,
                    static_cast<uint32_t>(size) | (last ? kLastBlock : 0));
  file_.append(frame_, 0, size);
}

std::string BlockWriter::Finish(absl::string_view last_block) {
  Append(last_block, /*last=*/true);
  AppendFileChecksum(&file_);
  return std::move(file_);
}

BlockReader::BlockReader() : zstd_(ZSTD_createDCtx()) {
  KV739_KV_CHECK(zstd_ != nullptr, "there is memory for zstd");
}

BlockReader::~BlockReader() = default;

absl::Status BlockReader::Open(std::string name, std::string file,
                               FileContent content,
                               const std::optional<EncryptionKey>& key) {
  name_ = std::move(name);
  file_ = std::move(file);
  done_ = true;
  if (file_.size() < kPlainHeaderBytes + kChecksumBytes ||
      !absl::StartsWith(file_, kMagic)) {
    return CorruptFile(name_, "it does not have the header of a backup file");
  }
  // First, so that a changed byte is not taken for another format or key.
  if (!HasItsChecksum(file_)) {
    return CorruptFile(name_, "it was truncated or changed (wrong checksum)");
  }
  file_.resize(file_.size() - kChecksumBytes);
  const int format = FormatOfFile(file_);
  if (format > kNewestFileFormat) {
    return absl::UnimplementedError(
        absl::StrCat("backup file ", name_, " has format ", format,
                     ", but this program reads formats up to ",
                     int{kNewestFileFormat}, "; use a newer release of kv739"));
  }
  const int encrypted = static_cast<uint8_t>(file_[kEncryptedAt]);
  if (format == 0 || encrypted > 1 ||
      (encrypted == 1 && file_.size() < kCipherHeaderBytes)) {
    return CorruptFile(name_, "its header is malformed");
  }
  if (file_[kContentAt] != static_cast<char>(content)) {
    return CorruptFile(name_, "it is another kind of file than its name says");
  }
  absl::Status status = OpenCipher(encrypted == 1, key);
  offset_ = encrypted == 1 ? kCipherHeaderBytes : kPlainHeaderBytes;
  done_ = !status.ok();
  return status;
}

absl::Status BlockReader::OpenCipher(bool encrypted,
                                     const std::optional<EncryptionKey>& key) {
  const auto denied = [&](absl::string_view why) {
    return absl::PermissionDeniedError(
        absl::StrCat("backup file ", name_, " is ", why));
  };
  cipher_.reset();
  if (!encrypted) {
    // Otherwise anyone who can write to the storage could supply the data.
    return key ? denied(
                     "not encrypted, but a key was given; omit --key-file, or "
                     "use another location for encrypted backups")
               : absl::OkStatus();
  }
  if (!key) return denied("encrypted; give its key with --key-file");
  if (file_.compare(kPlainHeaderBytes, kKeyIdBytes, KeyId(*key)) != 0) {
    return denied(
        "encrypted with another key; give the --key-file that the backup was "
        "made with");
  }
  cipher_ = std::make_unique<BlockCipher>(
      *key, absl::string_view(file_).substr(0, kCipherHeaderBytes));
  return absl::OkStatus();
}

absl::Status BlockReader::Next(std::string* block) {
  kv::Reader in(absl::string_view(file_).substr(offset_));
  uint32_t word = 0;
  if (!in.Fixed32(&word) || (word & ~kLastBlock) > in.rest().size()) {
    return CorruptFile(name_, "it ends before its last block");
  }
  const bool last = (word & kLastBlock) != 0;
  size_t size = word & ~kLastBlock;
  if (last && size != in.rest().size()) {
    return CorruptFile(name_, "it has data after its last block");
  }
  char* data = file_.data() + offset_ + sizeof word;
  offset_ += sizeof word + size;
  if (cipher_) {
    if (size <= kTagBytes || !cipher_->Decrypt(data, size - kTagBytes, last)) {
      return CorruptFile(name_, "a block fails authentication");
    }
    size -= kTagBytes;
  }
  absl::Status status = Decompress(absl::string_view(data, size), block);
  if (status.ok() && last) {
    done_ = true;
    std::string().swap(file_);  // before the caller fetches the next one
  }
  return status;
}

absl::Status BlockReader::Decompress(absl::string_view frame,
                                     std::string* block) {
  const uint64_t size = ZSTD_getFrameContentSize(frame.data(), frame.size());
  if (size == ZSTD_CONTENTSIZE_ERROR || size == ZSTD_CONTENTSIZE_UNKNOWN) {
    return CorruptFile(name_, "a block is not a zstd frame with a size");
  }
  if (size > kMaxBlockBytes) {
    return CorruptFile(
        name_, absl::StrCat("a block has ", size, " bytes; the limit is ",
                            kMaxBlockBytes));
  }
  block->resize(size);
  if (ZSTD_decompressDCtx(zstd_.get(), block->data(), size, frame.data(),
                          frame.size()) != size) {
    return CorruptFile(name_, "a block cannot be decompressed");
  }
  return absl::OkStatus();
}

std::string EncodeSmallFile(FileContent content, absl::string_view bytes,
                            const std::optional<EncryptionKey>& key,
                            uint8_t format) {
  BlockWriter writer(content, key, format);
  for (; bytes.size() > kBlockBytes; bytes.remove_prefix(kBlockBytes)) {
    writer.Add(bytes.substr(0, kBlockBytes));
  }
  return writer.Finish(bytes);
}

absl::StatusOr<std::string> DecodeSmallFile(
    std::string name, std::string file, FileContent content,
    const std::optional<EncryptionKey>& key) {
  BlockReader reader;
  absl::Status status =
      reader.Open(std::move(name), std::move(file), content, key);
  if (!status.ok()) return status;
  std::string bytes;
  std::string block;
  while (!reader.done()) {
    status = reader.Next(&block);
    if (!status.ok()) return status;
    if (bytes.size() + block.size() > kMaxSmallFileBytes) {
      return CorruptFile(reader.name(),
                         absl::StrCat("its content exceeds the limit of ",
                                      kMaxSmallFileBytes, " bytes"));
    }
    bytes += block;
  }
  return bytes;
}

}  // namespace kv739::backup

#include "kv/store/rocks_encryption.h"

#include <openssl/crypto.h>

#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "kv/store/rocks_support.h"

namespace kv739::kv {
namespace {

using rocksdb::FileOptions;
using rocksdb::IOStatus;
using rocksdb::Slice;
using Io = const rocksdb::IOOptions&;
using Debug = rocksdb::IODebugContext*;

// RocksDB's threads end late in exit(), so OpenSSL must not be torn down there.
// The option counts only before the first use of OpenSSL.
[[maybe_unused]] const int kOpenSslStays =
    OPENSSL_init_crypto(OPENSSL_INIT_NO_ATEXIT, nullptr);

// RocksDB writes CURRENT, IDENTITY and OPTIONS-* under a name *.dbtmp.
bool StaysPlaintext(const std::string& path) {
  return path.ends_with("/CURRENT") || path.ends_with("/IDENTITY") ||
         BaseName(path).starts_with("OPTIONS-") || path.ends_with(".dbtmp");
}

IOStatus ToIoStatus(const absl::Status& status) {
  const Slice what = ToSlice(status.message());
  return absl::IsDataLoss(status) ? IOStatus::Corruption(what)
                                  : IOStatus::InvalidArgument(what);
}

// The offset of the frame that holds this byte of a table's content.
uint64_t FrameAt(uint64_t at) { return (1 + at / kFrameContent) * kFrameBytes; }

struct DecryptedFile : rocksdb::FSSequentialFile {
  IOStatus Read(size_t size, Io, Slice* result, char* out, Debug) override {
    *result = Slice(out, content.copy(out, size, at));
    return Skip(size);
  }
  IOStatus Skip(uint64_t size) override {
    at += std::min(size, content.size() - at);
    return IOStatus::OK();
  }

  std::string content;
  uint64_t at = 0;
};

class DecryptingTable : public rocksdb::FSRandomAccessFile {
 public:
  DecryptingTable(std::unique_ptr<FSRandomAccessFile> file, std::string path,
                  uint64_t size, const FileCipher& key)
      : file_(std::move(file)), path_(std::move(path)), end_(size), key_(key) {}

  IOStatus Read(uint64_t at, size_t size, Io io, Slice* result, char* out,
                Debug debug) const override {
    std::string buffer(FrameBytesFor(at, size), '\0');
    const IOStatus status = file_->Read(FrameAt(at), buffer.size(), io, result,
                                        buffer.data(), debug);
    const Slice frames = std::exchange(*result, {});
    return status.ok() ? Decrypt(frames, at, size, out, result) : status;
  }
  IOStatus MultiRead(rocksdb::FSReadRequest* blocks, size_t count, Io io,
                     Debug debug) override {
    std::vector<rocksdb::FSReadRequest> reads(count);
    std::vector<std::string> buffers(count);
    for (size_t n = 0; n < count; ++n) {
      reads[n].offset = FrameAt(blocks[n].offset);
      reads[n].len = FrameBytesFor(blocks[n].offset, blocks[n].len);
      reads[n].scratch = buffers[n].assign(reads[n].len, '\0').data();
    }
    IOStatus status = file_->MultiRead(reads.data(), count, io, debug);
    for (size_t n = 0; n < count && status.ok(); ++n) {
      rocksdb::FSReadRequest& block = blocks[n];
      block.status = reads[n].status;
      if (!block.status.ok()) continue;
      block.status = Decrypt(reads[n].result, block.offset, block.len,
                             block.scratch, &block.result);
    }
    return status;
  }
  IOStatus Prefetch(uint64_t at, size_t size, Io io, Debug debug) override {
    return file_->Prefetch(FrameAt(at), FrameBytesFor(at, size), io, debug);
  }
  void Hint(AccessPattern pattern) override { file_->Hint(pattern); }

 private:
  // At least 1, or the read fails. A cached read must end within the file.
  size_t FrameBytesFor(uint64_t at, size_t size) const {
    const uint64_t end = std::min(FrameAt(at + size + kFrameContent - 1), end_);
    return std::max(end, FrameAt(at) + 1) - FrameAt(at);
  }
  IOStatus Decrypt(Slice frames, uint64_t at, size_t size, char* out,
                   Slice* result) const {
    size_t done = 0;
    for (size_t n = 0; n < frames.size(); n += kFrameBytes) {
      char content[kFrameContent];
      const absl::string_view frame = ToView(frames).substr(n, kFrameBytes);
      const size_t length = DecryptFrame(key_, FrameAt(at) + n, frame, content);
      if (length == 0 || kFrameOverhead + length != frame.size()) {
        return ToIoStatus(CorruptFrame(path_, FrameAt(at) + n));
      }
      const size_t skip = std::min((at + done) % kFrameContent, length);
      done += ToView({content, length}).copy(out + done, size - done, skip);
    }
    *result = Slice(out, done);
    return IOStatus::OK();
  }

  const std::unique_ptr<FSRandomAccessFile> file_;
  const std::string path_;
  const uint64_t end_;  // the physical size
  const FileCipher key_;
};

class EncryptingFile : public rocksdb::FSWritableFileOwnerWrapper {
 public:
  // Without a key, the file was reopened and accepts no append.
  EncryptingFile(std::unique_ptr<FSWritableFile> file, const EncryptionKey* key,
                 bool manifest)
      : FSWritableFileOwnerWrapper(std::move(file)), manifest_(manifest) {
    if (key != nullptr) cipher_ = AppendFileHeader(*key, &frames_);
  }

  IOStatus Append(const Slice& data, Io io, Debug debug) override {
    if (!cipher_) return IOStatus::IOError("the file accepts no append");
    rest_.append(data.data(), data.size());
    return Write(rest_.size() / kFrameContent * kFrameContent, io, debug);
  }
  IOStatus Append(const Slice& data, Io io,
                  const rocksdb::DataVerificationInfo&, Debug debug) override {
    return Append(data, io, debug);
  }
  IOStatus Sync(Io io, Debug debug) override {
    return Write(rest_.size(), io, debug).ok() ? target()->Sync(io, debug)
                                               : error_;
  }
  IOStatus Fsync(Io io, Debug debug) override { return Sync(io, debug); }
  IOStatus Close(Io io, Debug debug) override {
    return Write(rest_.size(), io, debug).ok() ? target()->Close(io, debug)
                                               : error_;
  }

 private:
  // An error is final, because nobody knows at which offset the file ends then.
  IOStatus Write(size_t bytes, Io io, Debug debug) {
    if (bytes == 0 || !cipher_ || !error_.ok()) return error_;
    AppendFrames(*cipher_, written_ + frames_.size(), {rest_.data(), bytes},
                 &frames_);
    // A short frame in the middle of a table would shift the frames after it.
    if (bytes % kFrameContent != 0 && !manifest_) cipher_.reset();
    rest_.erase(0, bytes);
    written_ += frames_.size();
    error_ = target()->Append(frames_, io, debug);
    frames_.clear();
    return error_;
  }

  const bool manifest_;
  std::optional<FileCipher> cipher_;
  std::string rest_;    // content that does not fill a frame yet
  std::string frames_;  // at first the header, so an empty file stays empty
  uint64_t written_ = 0;
  IOStatus error_;
};

class EncryptingFileSystem : public rocksdb::FileSystemWrapper {
 public:
  EncryptingFileSystem(const std::shared_ptr<FileSystem>& below, Keyring keys,
                       CompactionRoom* room)
      : FileSystemWrapper(below), keys_(std::move(keys)), room_(room) {}

  const char* Name() const override { return "kv739-encryption"; }

  IOStatus NewSequentialFile(const std::string& path, const FileOptions& how,
                             std::unique_ptr<rocksdb::FSSequentialFile>* file,
                             Debug debug) override {
    if (StaysPlaintext(path))
      return target()->NewSequentialFile(path, how, file, debug);
    auto [status, bytes, size] = ReadStart(path, UINT64_MAX);
    if (!status.ok()) return status;
    auto content = DecryptFile(keys_, path, std::move(bytes), IsManifest(path));
    if (!content.ok()) return ToIoStatus(content.status());
    auto decrypted = std::make_unique<DecryptedFile>();
    decrypted->content = *std::move(content);
    *file = std::move(decrypted);
    return status;
  }
  IOStatus NewRandomAccessFile(
      const std::string& path, const FileOptions& how,
      std::unique_ptr<rocksdb::FSRandomAccessFile>* file,
      Debug debug) override {
    auto [status, header, size] = ReadStart(path, kFrameBytes);
    if (status.ok())
      status = target()->NewRandomAccessFile(path, how, file, debug);
    if (!status.ok() || StaysPlaintext(path)) return status;
    const auto found = CipherOfFile(keys_, path, header);
    if (!found.ok()) return ToIoStatus(found.status());
    if (const std::optional<FileCipher>& key = *found) {
      *file =
          std::make_unique<DecryptingTable>(std::move(*file), path, size, *key);
    }
    if (*KeyIdOfFile(path, header) != keys_.current_id())
      room_->AddPending("/" + BaseName(path));
    return status;
  }
  IOStatus NewWritableFile(const std::string& path, const FileOptions& how,
                           std::unique_ptr<rocksdb::FSWritableFile>* file,
                           Debug debug) override {
    IOStatus status = target()->NewWritableFile(path, how, file, debug);
    if (!status.ok() || !keys_.current || StaysPlaintext(path)) return status;
    *file = std::make_unique<EncryptingFile>(std::move(*file), &*keys_.current,
                                             IsManifest(path));
    return status;
  }
  IOStatus ReopenWritableFile(const std::string& path, const FileOptions& how,
                              std::unique_ptr<rocksdb::FSWritableFile>* file,
                              Debug debug) override {
    IOStatus status = target()->ReopenWritableFile(path, how, file, debug);
    if (!status.ok()) return status;
    *file = std::make_unique<EncryptingFile>(std::move(*file), nullptr, false);
    return status;
  }
  IOStatus NewRandomRWFile(const std::string& path, const FileOptions&,
                           std::unique_ptr<rocksdb::FSRandomRWFile>*,
                           Debug) override {
    return IOStatus::NotSupported(path, "no frame is ever rewritten");
  }
  // RocksDB truncates trash and its own empty WAL by their physical size.
  IOStatus GetFileSize(const std::string& path, Io io, uint64_t* size,
                       Debug debug) override {
    if (path.ends_with(".trash") || path.ends_with(".log"))
      return target()->GetFileSize(path, io, size, debug);
    const auto [status, start, end] =
        ReadStart(path, IsManifest(path) ? UINT64_MAX : kFrameBytes);
    *size = end;
    if (!status.ok() || KeyIdOfFile(path, start).value_or("").empty())
      return status;
    *size -= kFrameBytes;
    // Only a manifest has short frames before its end.
    for (uint64_t at = kFrameBytes; at < end;) {
      const size_t length = FrameLength(absl::ClippedSubstr(start, at));
      *size -= std::min(kFrameOverhead, end - at);
      at += length == 0 ? kFrameBytes : kFrameOverhead + length;
    }
    return status;
  }

 private:
  struct Start {
    IOStatus status;
    std::string bytes;
    uint64_t size = 0;  // of the whole file
  };
  Start ReadStart(const std::string& path, uint64_t limit) {
    Start start;
    auto& [status, bytes, size] = start;
    std::unique_ptr<rocksdb::FSSequentialFile> file;
    status = target()->NewSequentialFile(path, FileOptions(), &file, nullptr);
    if (status.ok()) status = target()->GetFileSize(path, {}, &size, nullptr);
    if (!status.ok()) return start;
    bytes.resize(std::min(limit, size));
    Slice read;
    status = file->Read(bytes.size(), {}, &read, bytes.data(), nullptr);
    bytes.assign(read.data(), read.size());
    return start;
  }

  const Keyring keys_;
  CompactionRoom* const room_;
};

}  // namespace

std::shared_ptr<rocksdb::FileSystem> WithEncryption(
    const std::shared_ptr<rocksdb::FileSystem>& below, const Keyring& keys,
    CompactionRoom* room) {
  if (keys.empty()) return below;
  return std::make_shared<EncryptingFileSystem>(below, keys, room);
}

}  // namespace kv739::kv

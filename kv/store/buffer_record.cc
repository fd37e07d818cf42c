#include "kv/store/buffer_record.h"

#include <fcntl.h>
#include <sys/mman.h>
#include <unistd.h>

#include <optional>

#include "kv/store/encryption.h"

namespace kv739::kv {

// In the place of its value, a sealed record has a FileCipher and the frames.
// The file has only the frames: changes to a private mapping never reach it.
size_t BufferRecord::frames_at() const {
  return sizeof *this + key_size_ + sizeof(FileCipher);
}
size_t BufferRecord::block_size() const {
  if (!sealed()) return sizeof *this + key_size_ + value_size_;
  const size_t frames = (value_size_ + kFrameContent - 1) / kFrameContent;
  return frames_at() + value_size_ + frames * kFrameOverhead;
}

RecordRef RecordRef::Spill(const std::string& directory, RecordRef record,
                           bool seal) {
  const int file =
      open(directory.c_str(), O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
  if (file < 0) return record;
  std::optional<FileCipher> cipher;
  if (seal)
    cipher.emplace(EncryptionKey{RandomBytes(kCipherKeyBytes)}, "spill");
  std::string frames(seal ? record->frames_at() : 0, '\0');
  if (cipher) AppendFrames(*cipher, frames.size(), record->value(), &frames);
  const void* const bytes =
      seal ? frames.data() : static_cast<void*>(record.get());
  const size_t size = seal ? frames.size() : record->block_size();
  const bool written = write(file, bytes, size) == static_cast<ssize_t>(size);
  void* const memory = written ? mmap(nullptr, size, PROT_READ | PROT_WRITE,
                                      MAP_PRIVATE, file, 0)
                               : MAP_FAILED;
  close(file);
  if (memory == MAP_FAILED) return record;
  auto* const mapped = new (memory) BufferRecord(
      record->hash_, record->key_size_, record->value_size_, record->deleted());
  mapped->mapped_ = true;
  if (cipher) {
    mapped->state_ = BufferRecord::State::kSealed;
    char* const key = reinterpret_cast<char*>(mapped + 1);
    new (key + record->key().copy(key, record->key_size_)) FileCipher(*cipher);
  }
  return RecordRef(mapped);
}

RecordRef RecordRef::Unsealed(const BufferRecord& record) {
  // The ciphertext only gives the copy its size.
  RecordRef copy = Make(record.hash_, record.key(), record.value(), false);
  const auto* key = reinterpret_cast<const FileCipher*>(record.value().data());
  const absl::string_view file(reinterpret_cast<const char*>(&record),
                               record.block_size());
  char* out = const_cast<char*>(copy->value().data());
  for (size_t at = record.frames_at(); at < file.size(); at += kFrameBytes) {
    const size_t length = DecryptFrame(*key, at, file.substr(at), out);
    KV739_KV_CHECK(length > 0, "the disk returns a temporary file unchanged");
    out += length;
  }
  return copy;
}

void RecordRef::Unmap() { munmap(record_, record_->block_size()); }

}  // namespace kv739::kv

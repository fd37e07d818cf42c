#include "kv/store/buffer_record.h"

#include <fcntl.h>
#include <sys/mman.h>
#include <unistd.h>

namespace kv739::kv {

RecordRef RecordRef::Spill(const std::string& directory, RecordRef record) {
  const int file =
      open(directory.c_str(), O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
  if (file < 0) return record;
  const size_t size = record->block_size();
  const bool written =
      write(file, record.get(), size) == static_cast<ssize_t>(size);
  void* const memory = written ? mmap(nullptr, size, PROT_READ | PROT_WRITE,
                                      MAP_PRIVATE, file, 0)
                               : MAP_FAILED;
  close(file);
  if (memory == MAP_FAILED) return record;
  auto* const mapped = new (memory) BufferRecord(
      record->hash_, record->key_size_, record->value_size_, record->deleted_);
  mapped->mapped_ = true;
  return RecordRef(mapped);
}

void RecordRef::Unmap() { munmap(record_, record_->block_size()); }

}  // namespace kv739::kv

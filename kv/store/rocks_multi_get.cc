#include "kv/store/rocks_multi_get.h"

#include <sys/resource.h>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <utility>

#include "absl/container/inlined_vector.h"
#include "kv/base/types.h"
#include "kv/store/rocks_support.h"

namespace kv739::kv {
namespace {

// By file and offset.
using OrderedBlocks =
    absl::InlinedVector<std::pair<const void*, uint64_t>, 2 * kMaxReadTogether>;

// Null: this thread reads what it needs.
constinit thread_local OrderedBlocks* ordered_blocks = nullptr;
constinit thread_local bool must_not_wait = false;

struct PinnedBlock : PinnableValue::Pinned {
  explicit PinnedBlock(rocksdb::PinnableSlice value) : slice(std::move(value)) {
    bytes = ToView(slice);
  }
  rocksdb::PinnableSlice slice;
};

// That this thread has had the disk read, ordered ones too.
int64_t SectorsRead() {
  rusage usage = {};
  getrusage(RUSAGE_THREAD, &usage);
  return usage.ru_inblock;
}

// Filters, indexes and files are gone through once for all.
void GetUndone(rocksdb::DB* db, absl::Span<KeyRead> reads) {
  std::array<KeyRead*, kMaxReadTogether> undone = {};
  std::array<rocksdb::Slice, kMaxReadTogether> keys;
  size_t count = 0;
  for (KeyRead& read : reads) {
    if (read.done) continue;
    undone[count] = &read;
    keys[count++] = ToSlice(read.key.bytes);
  }
  if (count == 0) return;
  std::array<rocksdb::PinnableSlice, kMaxReadTogether> values;
  std::array<rocksdb::Status, kMaxReadTogether> statuses;
  rocksdb::ColumnFamilyHandle* const family = db->DefaultColumnFamily();
  if (count == 1) {  // MultiGet() would cost twice as much
    statuses[0] = db->Get({}, family, keys[0], values.data());
  } else {
    db->MultiGet({}, family, count, keys.data(), values.data(),
                 statuses.data());
  }
  for (size_t n = 0; n < count; ++n) {
    KeyRead& read = *undone[n];
    read.found = statuses[n].ok();
    read.done = read.found || statuses[n].IsNotFound();
    if (read.found && values[n].size() >= kLargeValueBytes) {
      read.value->Pin(std::make_unique<PinnedBlock>(std::move(values[n])));
    } else if (read.found) {
      read.value->copy()->assign(values[n].data(), values[n].size());
    }
  }
}

}  // namespace

void RocksMultiGet::Read(rocksdb::DB* db, absl::Span<KeyRead> reads) {
  if (reads.size() < 2) return;
  const int64_t before = SectorsRead();
  if (from_disk_.load(std::memory_order_relaxed)) {
    OrderedBlocks ordered;
    ordered_blocks = &ordered;
    GetUndone(db, reads);
    GetUndone(db, reads);
    ordered_blocks = nullptr;
  }
  GetUndone(db, reads);
  // A page has eight sectors: more than one page for eight keys.
  from_disk_.store(SectorsRead() - before > std::ssize(reads),
                   std::memory_order_relaxed);
}

void RocksMultiGet::ReadCached(rocksdb::DB* db, absl::Span<KeyRead> reads) {
  must_not_wait = true;
  GetUndone(db, reads);
  must_not_wait = false;
}

bool RocksMultiGet::MustNotWait() { return must_not_wait; }

bool RocksMultiGet::Orders(rocksdb::FSRandomAccessFile* file,
                           absl::Span<rocksdb::FSReadRequest> blocks) {
  if (ordered_blocks == nullptr) return false;
  const size_t before = ordered_blocks->size();
  for (const rocksdb::FSReadRequest& block : blocks) {
    const OrderedBlocks::value_type name(file, block.offset);
    if (std::ranges::count(*ordered_blocks, name) > 0) continue;
    ordered_blocks->push_back(name);
    // What is wrong with the file shows when it is read.
    file->Prefetch(block.offset, block.len, {}, nullptr).PermitUncheckedError();
  }
  if (ordered_blocks->size() == before) return false;
  for (rocksdb::FSReadRequest& block : blocks) {
    block.result = {};
    block.status = rocksdb::IOStatus::IOError();
  }
  return true;
}

}  // namespace kv739::kv

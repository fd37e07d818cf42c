// A key with its newest value, or the note that it is gone: one block of
// memory, shared by whoever needs it as it is, never changed.
#ifndef KV739_KV_BUFFER_RECORD_H_
#define KV739_KV_BUFFER_RECORD_H_

#include <atomic>
#include <cstdint>
#include <cstdlib>
#include <cstring>
#include <new>
#include <string>
#include <utility>

#include "absl/strings/string_view.h"
#include "kv/base/invariant.h"
#include "kv/store/deleted_ranges.h"

namespace kv739::kv {

class BufferRecord {
 public:
  // What the allocator and the tables need for one, about.
  static constexpr uint64_t kOverhead = 96;

  absl::string_view key() const { return {bytes(), key_size_}; }
  absl::string_view value() const { return {bytes() + key_size_, value_size_}; }
  bool deleted() const { return state_ == State::kDeleted; }
  // The value is encrypted in a temporary file. Of value(), only the size means
  // anything; RecordRef::Unsealed() reads the bytes back.
  bool sealed() const { return state_ == State::kSealed; }
  bool plain() const { return state_ == State::kPlain; }  // neither of these
  uint64_t hash() const { return hash_; }
  uint64_t cost() const { return kOverhead + key_size_ + value_size_; }

  // Records lie all over the memory: who walks through many asks for the one
  // that is so far ahead, with the first `size` bytes of its key and value.
  static constexpr size_t kPrefetchAhead = 8;
  void Prefetch(size_t size) const {
    constexpr size_t kCacheLine = 64;
    const auto begin = reinterpret_cast<uintptr_t>(this);
    for (size_t at = 0; at < sizeof *this + size; at += kCacheLine) {
      __builtin_prefetch(reinterpret_cast<const void*>(begin + at));
    }
  }

  // No range deletion up to this stamp has deleted the record. Only the table
  // sets it; raising it changes nothing for other readers.
  DeletionStamp stamp() const { return stamp_.load(std::memory_order_relaxed); }
  void set_stamp(DeletionStamp stamp) {
    stamp_.store(stamp, std::memory_order_relaxed);
  }

  // ---- BufferTable's, under its mutex ----
  // Set when it enters the table and kept then, so that those who got it from
  // there may read it.
  uint64_t generation = 0;
  uint32_t position = 0;    // in its generation's records
  bool clean = false;       // the engine below has it
  bool superseded = false;  // by a later record, before it was clean

 private:
  friend class RecordRef;
  enum class State : uint8_t { kPlain, kDeleted, kSealed };

  BufferRecord(uint64_t hash, uint32_t key_size, uint32_t value_size,
               bool deleted)
      : state_(deleted ? State::kDeleted : State::kPlain),
        hash_(hash),
        key_size_(key_size),
        value_size_(value_size) {}
  const char* bytes() const { return reinterpret_cast<const char*>(this + 1); }
  size_t frames_at() const;
  size_t block_size() const;

  State state_;
  bool mapped_ = false;
  const uint64_t hash_;
  const uint32_t key_size_;
  const uint32_t value_size_;
  std::atomic<uint32_t> refs_{1};
  std::atomic<DeletionStamp> stamp_{0};
};

// Counts as one of those who share a record.
class RecordRef {
 public:
  // The record's value is `value` followed by `tail`.
  static RecordRef Make(uint64_t hash, absl::string_view key,
                        absl::string_view value, bool deleted,
                        absl::string_view tail = {}) {
    const size_t value_size = value.size() + tail.size();
    void* memory = std::malloc(sizeof(BufferRecord) + key.size() + value_size);
    KV739_KV_CHECK(memory != nullptr, "out of memory");
    auto* record =
        new (memory) BufferRecord(hash, static_cast<uint32_t>(key.size()),
                                  static_cast<uint32_t>(value_size), deleted);
    char* bytes = reinterpret_cast<char*>(record + 1);
    for (const absl::string_view part : {key, value, tail}) {
      if (!part.empty()) std::memcpy(bytes, part.data(), part.size());
      bytes += part.size();
    }
    return RecordRef(record);
  }

  // Moves a new record to a mapped file without a name, whose pages the kernel
  // can evict. If that fails, the record stays in memory. With `seal`, the file
  // has only the value, encrypted under a random key that stays in memory.
  static RecordRef Spill(const std::string& directory, RecordRef record,
                         bool seal);
  // A copy in memory of a sealed record.
  static RecordRef Unsealed(const BufferRecord& record);

  static RecordRef Share(const BufferRecord* record) {
    auto* shared = const_cast<BufferRecord*>(record);
    shared->refs_.fetch_add(1, std::memory_order_relaxed);
    return RecordRef(shared);
  }

  RecordRef() = default;
  RecordRef(const RecordRef& other) : record_(other.record_) {
    if (record_ != nullptr) {
      record_->refs_.fetch_add(1, std::memory_order_relaxed);
    }
  }
  RecordRef(RecordRef&& other) noexcept
      : record_(std::exchange(other.record_, nullptr)) {}
  RecordRef& operator=(RecordRef other) noexcept {
    std::swap(record_, other.record_);
    return *this;
  }
  ~RecordRef() {
    if (record_ == nullptr ||
        record_->refs_.fetch_sub(1, std::memory_order_acq_rel) != 1) {
      return;
    }
    if (record_->mapped_) [[unlikely]] {
      Unmap();
      return;
    }
    record_->~BufferRecord();
    std::free(record_);
  }

  BufferRecord* get() const { return record_; }
  BufferRecord* operator->() const { return record_; }
  explicit operator bool() const { return record_ != nullptr; }

 private:
  explicit RecordRef(BufferRecord* record) : record_(record) {}
  void Unmap();
  BufferRecord* record_ = nullptr;
};

}  // namespace kv739::kv

#endif  // KV739_KV_BUFFER_RECORD_H_

// Values as the engine below a write buffer has them. A read from RocksDB asks
// the filter of every new file and unpacks a block, and each replica makes one
// for a put that returns the old value. Here it is two cache misses.
//
// What is written out comes in, and so does what had to be read from below.
// Such a read may be overtaken by a change of its key, so it counts only if
// nothing has changed below meanwhile.
//
// Keys that are written in the store's order stay out. That order is by hash,
// so they come from a restore or a slot move, and would evict what is in use.
//
// Threads: any. No lock is held while the engine below is read.
#ifndef KV739_KV_STORE_VALUE_CACHE_H_
#define KV739_KV_STORE_VALUE_CACHE_H_

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "kv/store/buffer_generation.h"
#include "kv/store/deleted_ranges.h"
#include "kv/store/engine.h"
#include "kv/store/value_ring.h"

namespace kv739::kv {

class ValueCache {
 public:
  // Grows to about `bytes`. `below` outlives it.
  ValueCache(const Engine* below, uint64_t bytes,
             bool (*is_cached)(absl::string_view key) = nullptr);

  enum class Disk { kWait, kSkip };
  // As those of Engine; with kSkip, as Engine::ReadCached().
  absl::StatusOr<bool> Get(const HashedKey& key, std::string* value);
  void ReadTogether(absl::Span<KeyRead* const> reads, Disk disk = Disk::kWait);
  // How many of them went to the engine below since the last call.
  uint64_t TakeMisses() { return misses_.exchange(0); }

  // The engine below has taken this generation. Until the call returns, its
  // keys must be answered by somebody else. One generation at a time.
  void WrittenOut(const BufferGeneration& generation);
  // Runs `change`, which gives the range below another content.
  absl::Status Replace(const DeletedRange& range,
                       absl::FunctionRef<absl::Status()> change);

 private:
  // So many that nobody waits long while one grows.
  static constexpr size_t kShardBits = 6;
  static constexpr size_t kShards = size_t{1} << kShardBits;
  // With more bounds of deleted ranges than this, the cache starts empty again.
  static constexpr size_t kMaxDeletedBounds = 1 << 16;

  struct Shard {
    explicit Shard(uint32_t bytes) : ring(bytes) {}
    std::mutex mutex;
    ValueRing ring;
  };

  static size_t ShardOf(uint64_t hash) { return hash >> (64 - kShardBits); }
  bool Find(const HashedKey& key, std::string* value);
  // Of a value that was read from below after `changes` of it.
  void Keep(const HashedKey& key, absl::string_view value, uint64_t changes);
  void Prefetch(absl::Span<const uint64_t> hashes);
  void Erase(const DeletedRanges& ranges);

  const Engine* const below_;
  bool (*const is_cached_)(absl::string_view key);
  std::vector<std::unique_ptr<Shard>> shards_;
  std::atomic<uint64_t> changes_{0};
  std::atomic<uint64_t> misses_{0};
  std::atomic<int> replacing_{0};

  std::mutex erase_mutex_;  // guards what follows; taken before a shard's
  std::shared_ptr<const DeletedRanges> deleted_ =
      std::make_shared<DeletedRanges>();
  DeletionStamp stamp_ = 0;
};

}  // namespace kv739::kv

#endif  // KV739_KV_STORE_VALUE_CACHE_H_

#include "kv/store/value_cache.h"

#include <algorithm>
#include <array>
#include <optional>

#include "raft/planted.h"

namespace kv739::kv {

ValueCache::ValueCache(const Engine* below, uint64_t bytes,
                       bool (*is_cached)(absl::string_view key))
    : below_(below), is_cached_(is_cached) {
  // A fifth is left for the tables that find entries.
  const uint64_t each = std::min<uint64_t>(bytes / 5 * 4 / kShards, UINT32_MAX);
  shards_.reserve(kShards);
  for (size_t i = 0; i < kShards; ++i) {
    shards_.push_back(std::make_unique<Shard>(static_cast<uint32_t>(each)));
  }
}

bool ValueCache::Find(const HashedKey& key, std::string* value) {
  Shard& shard = *shards_[ShardOf(key.hash)];
  const std::lock_guard lock(shard.mutex);
  const std::optional<absl::string_view> found = shard.ring.Find(key);
  if (found) value->assign(found->data(), found->size());
  return found.has_value();
}

void ValueCache::Keep(const HashedKey& key, absl::string_view value,
                      uint64_t changes) {
  if (is_cached_ != nullptr && !is_cached_(key.bytes)) return;
  Shard& shard = *shards_[ShardOf(key.hash)];
  const std::lock_guard lock(shard.mutex);
  // Whoever changes these later takes the lock afterwards, and corrects it.
  if (replacing_ == 0 && changes_ == changes) shard.ring.Put(key, value);
}

absl::StatusOr<bool> ValueCache::Get(const HashedKey& key, std::string* value) {
  if (Find(key, value)) return true;
  ++misses_;
  const uint64_t changes = changes_;
  absl::StatusOr<bool> found = below_->Get(key.bytes, value);
  if (found.value_or(false)) Keep(key, *value, changes);
  return found;
}

void ValueCache::Prefetch(absl::Span<const uint64_t> hashes) {
  for (const auto step :
       {&ValueRing::PrefetchPlace, &ValueRing::PrefetchEntry}) {
    for (const uint64_t hash : hashes) {
      Shard& shard = *shards_[ShardOf(hash)];
      const std::lock_guard lock(shard.mutex);
      (shard.ring.*step)(hash);
    }
  }
}

void ValueCache::ReadTogether(absl::Span<KeyRead* const> reads, Disk disk) {
  std::array<uint64_t, kMaxReadTogether> hashes = {};
  for (size_t n = 0; n < reads.size(); ++n) hashes[n] = reads[n]->key.hash;
  if (reads.size() > 1) Prefetch({hashes.data(), reads.size()});
  std::array<KeyRead, kMaxReadTogether> missing;
  std::array<KeyRead*, kMaxReadTogether> origins = {};
  size_t count = 0;
  for (KeyRead* const read : reads) {
    read->done = read->found = Find(read->key, read->value->copy());
    if (read->done) continue;
    missing[count] = *read;
    origins[count++] = read;
  }
  if (count == 0) return;
  const uint64_t changes = changes_;
  const absl::Span<KeyRead> rest(missing.data(), count);
  if (disk == Disk::kWait) {
    below_->ReadTogether(rest);
    misses_ += count;
  } else {
    below_->ReadCached(rest);
    misses_ += std::ranges::count_if(rest, &KeyRead::done);
  }
  for (size_t n = 0; n < count; ++n) {
    const KeyRead& read = *origins[n] = missing[n];
    if (read.done && read.found) Keep(read.key, read.value->bytes(), changes);
  }
}

void ValueCache::WrittenOut(const BufferGeneration& generation) {
  ++changes_;
  if (!KV739_PLANTED(U2_cache_keeps_a_deleted_range)) Erase(generation.ranges);
  absl::Span<const RecordRef> rest = generation.records;
  while (!rest.empty()) {
    std::array<const BufferRecord*, kMaxReadTogether> some = {};
    std::array<uint64_t, kMaxReadTogether> hashes = {};
    size_t count = 0;
    for (; count < some.size() && !rest.empty(); rest.remove_prefix(1)) {
      if (is_cached_ != nullptr && !is_cached_(rest[0]->key())) continue;
      some[count] = rest[0].get();
      hashes[count++] = rest[0]->hash();
    }
    const bool bulk = !generation.merged && count > some.size() / 2 &&
                      std::ranges::is_sorted(some.begin(), some.begin() + count,
                                             {}, &BufferRecord::key);
    Prefetch({hashes.data(), count});
    for (const BufferRecord* record : absl::MakeSpan(some).first(count)) {
      Shard& shard = *shards_[ShardOf(record->hash())];
      const std::lock_guard lock(shard.mutex);
      if (bulk || !record->plain() ||
          generation.ranges.Covers(record->key(), record->stamp())) {
        shard.ring.Erase(record->hash());
      } else {
        shard.ring.Put({record->key(), record->hash()}, record->value());
      }
    }
  }
}

absl::Status ValueCache::Replace(const DeletedRange& range,
                                 absl::FunctionRef<absl::Status()> change) {
  // Nothing old may be here once anything new can be read.
  ++replacing_;
  DeletedRanges replaced;
  replaced.Add(range.begin, range.end, 1);
  Erase(replaced);
  absl::Status status = change();
  ++changes_;
  --replacing_;
  return status;
}

void ValueCache::Erase(const DeletedRanges& ranges) {
  if (ranges.empty()) return;
  const std::lock_guard erasing(erase_mutex_);
  const bool clear = deleted_->size() > kMaxDeletedBounds;
  const auto all = clear ? std::make_shared<DeletedRanges>()
                         : std::make_shared<DeletedRanges>(*deleted_);
  const DeletionStamp stamp = ++stamp_;
  ranges.ForEach([&](absl::string_view begin, absl::string_view end) {
    all->Add(begin, end, stamp);
  });
  for (const std::unique_ptr<Shard>& shard : shards_) {
    const std::lock_guard lock(shard->mutex);
    if (clear) shard->ring.Clear();
    shard->ring.Erase(all, stamp);
  }
  deleted_ = all;  // frees the old ranges, outside the shards' locks
}

}  // namespace kv739::kv

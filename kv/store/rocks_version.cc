#include "kv/store/rocks_version.h"

#include <rocksdb/version.h>

#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "kv/store/rocks_read_watch.h"

namespace kv739::kv {

rocksdb::Status EnableFileDeletions(rocksdb::DB* db) {
#if ROCKSDB_MAJOR >= 9
  return db->EnableFileDeletions();
#else
  return db->EnableFileDeletions(/*force=*/false);
#endif
}

#if ROCKSDB_MAJOR >= 8

std::shared_ptr<rocksdb::Cache> Watched(std::shared_ptr<rocksdb::Cache> cache) {
  return cache;
}

#else

namespace {

using rocksdb::Slice;
using rocksdb::Statistics;
using rocksdb::Status;

// Passes all on.
class WatchedCache : public rocksdb::Cache {
 public:
  explicit WatchedCache(std::shared_ptr<rocksdb::Cache> cache)
      : cache_(std::move(cache)) {}

  const char* Name() const override { return cache_->Name(); }
  Status Insert(const Slice& key, void* value, size_t charge, DeleterFn deleter,
                Handle** handle, Priority priority) override {
    // An empty entry accounts for a block that a scan holds. For a small block,
    // that costs more than it is worth, and RocksDB ignores the rejection.
    if (value == nullptr && charge < (16 << 10)) {
      ReadWatch::OnInsert();
      return Status::Incomplete();
    }
    return Seen(cache_->Insert(key, value, charge, deleter, handle, priority));
  }
  Status Insert(const Slice& key, void* value, const CacheItemHelper* helper,
                size_t charge, Handle** handle, Priority priority) override {
    return Seen(cache_->Insert(key, value, helper, charge, handle, priority));
  }
  Handle* Lookup(const Slice& key, Statistics* stats) override {
    return Seen(cache_->Lookup(key, stats));
  }
  Handle* Lookup(const Slice& key, const CacheItemHelper* helper,
                 const CreateCallback& create, Priority priority, bool wait,
                 Statistics* stats) override {
    return Seen(cache_->Lookup(key, helper, create, priority, wait, stats));
  }

  bool Ref(Handle* handle) override { return cache_->Ref(handle); }
  bool Release(Handle* handle, bool erase_if_last_ref) override {
    return cache_->Release(handle, erase_if_last_ref);
  }
  bool Release(Handle* handle, bool useful, bool erase_if_last_ref) override {
    return cache_->Release(handle, useful, erase_if_last_ref);
  }
  void* Value(Handle* handle) override { return cache_->Value(handle); }
  void Erase(const Slice& key) override { cache_->Erase(key); }
  uint64_t NewId() override { return cache_->NewId(); }
  void SetCapacity(size_t capacity) override { cache_->SetCapacity(capacity); }
  void SetStrictCapacityLimit(bool strict) override {
    cache_->SetStrictCapacityLimit(strict);
  }
  bool HasStrictCapacityLimit() const override {
    return cache_->HasStrictCapacityLimit();
  }
  size_t GetCapacity() const override { return cache_->GetCapacity(); }
  size_t GetUsage() const override { return cache_->GetUsage(); }
  size_t GetUsage(Handle* handle) const override {
    return cache_->GetUsage(handle);
  }
  size_t GetOccupancyCount() const override {
    return cache_->GetOccupancyCount();
  }
  size_t GetTableAddressCount() const override {
    return cache_->GetTableAddressCount();
  }
  size_t GetPinnedUsage() const override { return cache_->GetPinnedUsage(); }
  size_t GetCharge(Handle* handle) const override {
    return cache_->GetCharge(handle);
  }
  DeleterFn GetDeleter(Handle* handle) const override {
    return cache_->GetDeleter(handle);
  }
  void DisownData() override { cache_->DisownData(); }
  void ApplyToAllEntries(
      const std::function<void(const Slice& key, void* value, size_t charge,
                               DeleterFn deleter)>& callback,
      const ApplyToAllEntriesOptions& options) override {
    cache_->ApplyToAllEntries(callback, options);
  }
  void EraseUnRefEntries() override { cache_->EraseUnRefEntries(); }
  std::string GetPrintableOptions() const override {
    return cache_->GetPrintableOptions();
  }
  bool IsReady(Handle* handle) override { return cache_->IsReady(handle); }
  void Wait(Handle* handle) override { cache_->Wait(handle); }
  void WaitAll(std::vector<Handle*>& handles) override {
    cache_->WaitAll(handles);
  }

 private:
  static Status Seen(Status inserted) {
    if (inserted.ok()) ReadWatch::OnInsert();
    return inserted;
  }
  static Handle* Seen(Handle* found) {
    if (found == nullptr) ReadWatch::OnMiss();
    return found;
  }

  const std::shared_ptr<rocksdb::Cache> cache_;
};

}  // namespace

std::shared_ptr<rocksdb::Cache> Watched(std::shared_ptr<rocksdb::Cache> cache) {
  return std::make_shared<WatchedCache>(std::move(cache));
}

#endif

}  // namespace kv739::kv

// Ordered storage for the state machines of all groups of a node. RocksDB
// today; an interface so that a cheaper write buffer, or the simulator's
// memory, can take its place.
#ifndef KV739_KV_ENGINE_H_
#define KV739_KV_ENGINE_H_

#include <cstdint>
#include <memory>
#include <string>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "kv/store/encryption.h"
#include "kv/store/pinnable_value.h"
#include "kv/store/space_ledger.h"

namespace rocksdb {
class Env;
}

namespace kv739::kv {

// A key with its hash, for who needs it more than once: an engine may use it to
// find the key, and need not use it.
struct HashedKey {
  absl::string_view bytes;
  uint64_t hash = 0;  // HashKey(bytes)
};
uint64_t HashKey(absl::string_view key);

// One of several keys that are read together.
struct KeyRead {
  HashedKey key;
  PinnableValue* value = nullptr;
  bool done = false;   // in: has to be false
  bool found = false;  // when done
};
inline constexpr size_t kMaxReadTogether = 32;

// Changes that take effect together or not at all. For the engine that made it
// only.
class Batch {
 public:
  virtual ~Batch() = default;
  virtual void Put(absl::string_view key, absl::string_view value) = 0;
  // The same for a value that is `head` followed by `tail`.
  virtual void PutParts(const HashedKey& key, absl::string_view head,
                        absl::string_view tail) {
    Put(key.bytes, std::string(head).append(tail.data(), tail.size()));
  }
  virtual void Delete(absl::string_view key) = 0;
  // [begin, end)
  virtual void DeleteRange(absl::string_view begin, absl::string_view end) = 0;
  virtual void Clear() = 0;
  virtual uint64_t bytes() const = 0;

  // For a caller that holds `held` bytes of values while it fills the batch: a
  // copy of `value` that uses no memory, or none if it must keep the value. The
  // copy may be sealed.
  virtual RecordRef Spill(absl::string_view /*value*/, size_t /*held*/) {
    return {};
  }

  // The write buffer applies the batch only if the ledger has room for it. Once
  // it was rejected, it needs as much room again, even after Clear().
  bool needs_room = false;
};

// About how much a range holds.
struct RangeEstimate {
  uint64_t keys = 0;
  uint64_t bytes = 0;  // keys and values, before compression
  uint64_t saved = 0;  // of `bytes`, by compression
};

// Deleted and overwritten data that still takes disk space.
struct Garbage {
  double share = 0;             // of the files' content, from a sample
  double deletions = 0;         // share of the files' entries that delete a key
  bool deleted_ranges = false;  // the files have some
};

// Goes over the keys of a range, in order. One thread at a time; the view that
// made it must live longer.
class Cursor {
 public:
  virtual ~Cursor() = default;
  // To the first key of the range that is not below `key`. Before the first
  // Seek it stands nowhere.
  virtual void Seek(absl::string_view key) = 0;
  // Valid() before: to the key after this one.
  virtual void Next() = 0;
  // It stands at a key; false at the end of the range, or for an error.
  virtual bool Valid() const = 0;
  // Until it moves.
  virtual absl::string_view key() const = 0;
  virtual absl::string_view value() const = 0;
  virtual absl::Status status() const = 0;
};

// Whether what is read may come to lie in the engine's caches: what a client
// asks for is likely to be asked for again; who goes over a whole group must
// not push out what is hot.
enum class CacheUse { kFill, kLeave };

// What the store holds at one instant, for as long as it lives; the engine
// must live longer. Any thread.
class View {
 public:
  virtual ~View() = default;
  // True and *value set when there; false when not.
  virtual absl::StatusOr<bool> Get(absl::string_view key,
                                   std::string* value) const = 0;
  // Of [begin, end), which are copied.
  virtual std::unique_ptr<Cursor> NewCursor(absl::string_view begin,
                                            absl::string_view end,
                                            CacheUse cache) const = 0;
  // The same in descending order: Seek() goes to the last key of the range that
  // is below its argument, and Next() to the key before.
  virtual std::unique_ptr<Cursor> NewReverseCursor(absl::string_view begin,
                                                   absl::string_view end,
                                                   CacheUse cache) const = 0;
  // Calls `visit` for every key of [begin, end) in order until it returns
  // false. Leaves caches alone.
  absl::Status Scan(
      absl::string_view begin, absl::string_view end,
      absl::FunctionRef<bool(absl::string_view key, absl::string_view value)>
          visit) const {
    const std::unique_ptr<Cursor> at = NewCursor(begin, end, CacheUse::kLeave);
    for (at->Seek(begin); at->Valid(); at->Next()) {
      if (!visit(at->key(), at->value())) return absl::OkStatus();
    }
    return at->status();
  }
  // Without reading the range; what was written since may count too.
  virtual RangeEstimate Estimate(absl::string_view begin,
                                 absl::string_view end) const = 0;
};

// The whole content of a key range, built beside the range's old content and
// put in its place in one step. Nothing is seen of it before Commit(), and
// ending its life without one removes all that it has made; the engine must
// live longer. One thread at a time.
class Ingestion {
 public:
  virtual ~Ingestion() = default;
  // Keys of the range, strictly rising. Blocks for the disk.
  virtual absl::Status Put(absl::string_view key, absl::string_view value) = 0;
  // The range now holds what was Put and nothing else: a reader sees all of
  // the old or all of the new, a view from before keeps the old, and a crash
  // leaves all of the old or all of the new. On return it is durable. Nobody
  // may write to the range meanwhile. Blocks for the disk; writers of other
  // ranges wait only as long as it takes to note the new files. After an error
  // the old content is in place and Commit may be tried again; where
  // background_error() is set as well, the next opening shows which of the
  // two the disk has.
  virtual absl::Status Commit() = 0;
};

// Of the automatic compactions. Writers should slow down unless there is none.
enum class Backlog : uint8_t {
  kNone,
  kBehind,
  kNoSpace,  // only the smaller steps of Engine::Compact() fit the disk
};

class Engine {
 public:
  virtual ~Engine() = default;

  virtual std::unique_ptr<Batch> NewBatch() = 0;
  // Visible to every read that begins after it returns; durable only after a
  // later Flush(). Never waits for the disk: RESOURCE_EXHAUSTED, with nothing
  // applied, when the store must first write out what it holds, or the disk
  // has no room; try again later. Any other error: background_error(), nothing
  // applied. Any thread; one writer per group. The batch stays as it is.
  virtual absl::Status Apply(Batch* batch) = 0;

  // For many changes at once: what `fill` puts into the batch that it gets,
  // deleted ranges first (they hide nothing of the batch), then every key once,
  // in order. Takes effect as Apply() does, and is durable on return. May wait
  // for the disk. After any error nothing is applied, and Apply() is to be
  // tried, which says what is wrong; UNAVAILABLE when the engine would rather
  // have it so. One thread at a time.
  virtual absl::Status ApplySorted(
      absl::FunctionRef<void(Batch* batch)> /*fill*/) {
    return absl::UnavailableError("direct ingestion is not available");
  }

  virtual absl::StatusOr<bool> Get(absl::string_view key,
                                   std::string* value) const = 0;
  // The same, without a copy where the engine can lend the value.
  virtual absl::StatusOr<bool> Read(const HashedKey& key,
                                    PinnableValue* value) const {
    return Get(key.bytes, value->copy());
  }
  // Reads many keys at once where that is cheaper than one by one. What is not
  // `done` then, be it for an error or because nothing is gained, is to be read
  // by Read(). At most kMaxReadTogether.
  virtual void ReadTogether(absl::Span<KeyRead> /*reads*/) const {}
  // Reads those keys that need no wait for the disk; the others are not `done`.
  // At most kMaxReadTogether. The default suits an engine without a disk.
  virtual void ReadCached(absl::Span<KeyRead> reads) const {
    for (KeyRead& read : reads) {
      const absl::StatusOr<bool> found = Read(read.key, read.value);
      read.done = found.ok();
      read.found = found.value_or(false);
    }
  }
  // Many of the latest reads were not answered from memory.
  virtual bool reads_go_to_files() const { return false; }
  virtual std::unique_ptr<View> NewView() const = 0;

  // Everything applied before the call is durable on return. May take long,
  // and waits for disk space.
  virtual absl::Status Flush() = 0;
  // A large store is best flushed so many times less often than a small one.
  virtual uint64_t run_factor() const { return 1; }

  // With ample memory, it is reported only if files pile up for lack of space.
  virtual Backlog backlog() const { return Backlog::kNone; }

  // The size of the store's files. Cheap.
  virtual uint64_t file_bytes() const { return 0; }
  virtual uint64_t LargestFileBytes() const { return 0; }
  // Grows by about the size of each change. Cheap.
  virtual uint64_t written_bytes() const { return 0; }
  // The newest of those bytes, which a new view would keep in memory.
  virtual uint64_t buffered_bytes() const { return 0; }
  // Compares the files with `live`, a new view of this engine or of a buffer in
  // front of it. Reads a bounded amount from the disk.
  virtual absl::StatusOr<Garbage> EstimateGarbage(const View& /*live*/) const {
    return Garbage();
  }
  // Removes the garbage from the files, except what open views need. Call
  // Flush() first. Rewrites all live data, beside reads and writes.
  // RESOURCE_EXHAUSTED if some files did not fit the free disk space. One
  // thread at a time.
  virtual absl::Status Compact() { return absl::OkStatus(); }
  // Makes a running Compact() and all later ones return CANCELLED soon.
  virtual void StopCompacting() {}
  // Some live files lack the current master key. Compact() converts them.
  virtual bool HasPendingTables() const { return false; }
  // Deletes files that a compaction replaced while a read was using them. Call
  // it regularly, from one thread. Cheap unless a compaction has ended.
  virtual void DeleteObsoleteFiles() {}

  // Durable copy of `key` after a crash: what a Get would find if the process
  // died now. Tells how much of the log must be kept.
  virtual absl::StatusOr<bool> GetDurable(absl::string_view key,
                                          std::string* value) const = 0;

  // For the keys of [begin, end). Files that it needs are made in `dir`, which
  // is created, for this engine alone; on the file system of the store they are
  // moved there without a copy. The first one in `dir` removes there what an
  // earlier process has left. FAILED_PRECONDITION while another one for some of
  // these keys lives.
  virtual absl::StatusOr<std::unique_ptr<Ingestion>> NewIngestion(
      absl::string_view begin, absl::string_view end,
      const std::string& dir) = 0;

  // OK, or what keeps the store from writing in the background. Apply() then
  // returns the same. After ABORTED or RESOURCE_EXHAUSTED, an engine that is
  // opened anew may work again.
  virtual absl::Status background_error() const = 0;
};

struct EngineOptions {
  uint64_t write_buffer_bytes = 64 << 20;  // one; up to four are held
  uint64_t block_cache_bytes = 256 << 20;  // with indexes and filters
  rocksdb::Env* env = nullptr;             // tests put theirs below the store
  SpaceLedger* space = SpaceLedger::Unlimited();  // outlives the engine
  // For little memory. A cursor or compaction holds a block of each new file,
  // which may be a large value. So there are fewer of those and more levels.
  bool low_memory = false;
  Keyring keys = {};
};

// RocksDB in `dir`, created when it is not there; RocksDB's own log is off,
// the Raft log is the only one. FAILED_PRECONDITION when it is open already,
// here or in another process, DATA_LOSS when it is damaged. Closing it flushes,
// so that a restart has little to apply again.
absl::StatusOr<std::unique_ptr<Engine>> OpenRocksEngine(
    const std::string& dir, const EngineOptions& options);

struct BufferOptions {
  // Changes that are not in the engine below: written out when they are this
  // much,
  uint64_t write_out_bytes = 32 << 20;
  // ... by Engine::ApplySorted() from this size on: it makes a file each time.
  uint64_t direct_bytes = 1 << 20;
  // Refused when they are as much as this.
  uint64_t max_dirty_bytes = 96 << 20;
  // That and write_out_bytes grow by as much again for so many keys of the
  // engine below, or for 16 times write_out_bytes, up to this factor.
  uint64_t keys_per_run_factor = 2'000'000;
  uint64_t max_run_factor = 1;
  // Values that were written out and are still at hand.
  uint64_t cache_bytes = 64 << 20;
  // Small values of the engine below, packed closely.
  uint64_t value_cache_bytes = 0;
  // The keys that are worth that cache; null: all.
  bool (*is_cached)(absl::string_view key) = nullptr;
  // Beyond this size, a batch keeps its large values in temporary files.
  uint64_t spill_bytes = UINT64_MAX;
  std::string spill_directory = {};
  bool encrypts_spills = false;
  SpaceLedger* space = SpaceLedger::Unlimited();  // outlives the engine
};

// Puts a write buffer and cache of values in front of `engine`: a change costs
// a hash table's, and reaches the engine when it is written out, in key order
// and once for all changes of a key until then.
std::unique_ptr<Engine> NewBufferedEngine(std::unique_ptr<Engine> engine,
                                          const BufferOptions& options);

// Removes what the ingestions of a process that has died left in `dir`. For
// before the first ingestion of this process, so that they take no room until
// then.
absl::Status RemoveIngestionFiles(const std::string& dir);

}  // namespace kv739::kv

#endif  // KV739_KV_ENGINE_H_

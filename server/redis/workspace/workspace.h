// The keys as a batch of commands sees them. It collects the batch's writes and
// the conditions that they depend on, and turns them into one transaction.
//
// A command that decides by a key uses Read(). If that key has not been
// fetched, it appears to be missing, and the pass must be repeated with it. A
// command that only reports a key uses Peek(). That can be deferred: the
// transaction reads the key, and a second pass over its results computes the
// replies.
//
// A pass on another thread has a loader, and waits for what it lacks. If it may
// defer, it waits only for pages.
//
// Keys are stored keys. The empty one stands for a key that cannot exist.
#ifndef KV739_SERVER_REDIS_WORKSPACE_WORKSPACE_H_
#define KV739_SERVER_REDIS_WORKSPACE_WORKSPACE_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "absl/container/node_hash_map.h"
#include "absl/functional/any_invocable.h"
#include "absl/strings/string_view.h"
#include "kv/collection/collection.h"
#include "kv/request/transaction.h"
#include "server/redis/workspace/backend.h"
#include "server/redis/workspace/value.h"

namespace kv739::redis {

class Workspace final : private kv::PageSource {
 public:
  // Without `may_defer`, every use of a key needs it to be in `fetched`.
  Workspace(const KeyStates* fetched, bool may_defer,
            const EngineOptions* options)
      : fetched_(*fetched),
        may_defer_(may_defer),
        options_(*options),
        max_keys_(options->max_keys()),
        max_bytes_(options->transaction_bytes),
        max_busy_(options->timeout) {}

  // ---- for commands; pointers are valid until the key is written ----

  // Null if the key does not exist.
  const Value* Read(absl::string_view key);
  const Value* Peek(absl::string_view key);
  bool PeekExists(absl::string_view key);
  // None if the key does not exist, and 0 if it does not expire.
  std::optional<kv::Millis> ReadTtl(absl::string_view key);
  std::optional<kv::Millis> PeekTtl(absl::string_view key);
  // For WATCH: the key is still in that state, and this batch has not written
  // it.
  bool IsUnchanged(absl::string_view key, kv::Version version,
                   kv::Millis expiry);
  // Asks for the key without depending on it yet.
  void Prefetch(absl::string_view key);

  void Put(absl::string_view key, Value value, kv::Millis ttl_ms = 0);
  // For a change in place, which keeps the time to live. A missing key becomes
  // an empty string. `in_part` is false if the caller replaces all of it.
  Value& Modify(absl::string_view key, bool in_part = true);
  void Delete(absl::string_view key);
  // Does nothing to a missing key. 0 removes the time to live.
  void SetTtl(absl::string_view key, kv::Millis ttl_ms);
  // True if the Raft log will do it, so that it needs no read and cannot
  // conflict. Otherwise the command must use Read() and Modify().
  bool DeferIncrement(absl::string_view key, int64_t delta);
  bool DeferAppend(absl::string_view key, absl::string_view bytes);
  // Empty if the key does not exist, and null if it has another type. It is
  // valid until the key is written otherwise, or until EndCommand().
  kv::Collection* Open(absl::string_view key, kv::ValueType type,
                       uint64_t random);
  kv::Version VersionOf(absl::string_view key);  // as it was read
  // For KEYS and SCAN, which list the keys as they were before this batch. Of
  // the keys that are `wanted`, it returns those that the batch has created.
  std::vector<absl::string_view> CreatedKeys(
      absl::FunctionRef<bool(absl::string_view, kv::ValueType)> wanted);
  bool IsCreatedOrDeleted(absl::string_view key) const;
  // A record of kv::kMessagesId, of at most kv::kMaxValueBytes.
  void Publish(absl::string_view record);
  // Each key that the command reads counts once in `lookups`, if that is given.
  void BeginCommand(Lookups* lookups) {
    CountWork(kWorkPerCommand);
    ++command_;
    lookups_ = lookups;
  }
  // The changes of collections become those of their keys.
  void EndCommand();
  bool CountWork(size_t bytes) override;
  // The pass has computed for too long, so it must end.
  bool is_late() const { return busy_ > max_busy_; }
  size_t WrittenWithOpenCollections() const;  // in bytes
  // Of the pages that it has used, and the most that missing ones can add.
  size_t read_bytes() const {
    return read_bytes_ + missing_pages_.size() * kv::kMaxValueBytes;
  }

  // ---- for the executor ----

  // It adds all of missing() to the fetched keys, or fails.
  void SetLoader(absl::AnyInvocable<bool()> loader) {
    loader_ = std::move(loader);
  }
  // It adds one page to the fetched keys, and returns it, or null.
  void SetPageReader(
      absl::AnyInvocable<const KeyState*(const std::string&)> reader) {
    page_reader_ = std::move(reader);
  }
  // True unless keys are still missing.
  bool AwaitPages() override;
  // Of a collection, or that the pass is late.
  const std::string& fault() const { return fault_; }
  // Without a clock, the pass is never busy.
  void SetClock(const Backend* clock) { clock_ = clock; }
  void SetTimeLimit(absl::Duration time) { max_busy_ = time; }
  // How long the pass has computed. It is 0 unless that was a lot of work.
  absl::Duration busy() const { return busy_; }

  // About so many keys will be used.
  void Expect(size_t keys);
  void BeginJob() { ++job_; }
  // The current job uses a key whose time to live its namespace only sets, or
  // rejects, when the earlier jobs commit.
  bool needs_commit() const { return needs_commit_ && missing_.empty(); }
  // If there are any, the pass is void.
  const std::vector<std::string>& missing() const { return missing_; }
  // The replies of this pass are placeholders.
  bool has_deferred() const { return has_deferred_; }
  size_t keys() const { return entries_.size(); }
  size_t written_bytes() const;
  size_t max_written_bytes() const { return max_bytes_; }
  bool HasTooManyKeys() const { return keys() > max_keys_; }
  bool ExceedsLimits() const;

  kv::Transaction MakeTransaction() const;
  // Keeps what the transaction's results tell of the keys that were deferred.
  void AddResults(std::vector<kv::StepResult> results);
  // For a pass that computes the replies from them. It takes over the keys, so
  // this workspace must not be used again.
  std::unique_ptr<Workspace> ForReplay();

 private:
  static constexpr size_t kWorkPerCommand = 1024;

  enum class Change : uint8_t {
    kNone,
    kTouch,
    kIncrement,  // deferred
    kAppend,     // deferred; `written` has the bytes
    kReplace,    // by `written`, or deleted
  };
  struct Entry {
    const KeyState* fetched = nullptr;
    Change change = Change::kNone;
    std::optional<Value> written;
    std::optional<kv::Millis> ttl_ms;  // none: it stays
    std::vector<kv::Step> earlier;     // writes of earlier jobs, for watchers
    size_t changed_by = 0;  // the job that has made the current value
    bool changed_in_part = false;
    // Of the current value. A `written` root has its bytes only here.
    std::unique_ptr<kv::Collection> collection;
    size_t page_bytes = 0;  // its part of `page_bytes_`
    bool is_missing = false;
    bool compares_version = false;
    bool compares_expiry = false;
    bool wants_value = false;
    bool wants_existence = false;
    uint8_t peeks = 0;
    size_t last_job = 0;      // that has used it
    size_t last_command = 0;  // that has counted it
    // Of kIncrement: the sum of the deltas, and the extremes on the way.
    int64_t sum = 0;
    int64_t earlier_sum = 0;  // its part in `earlier`
    int64_t lowest = 0;
    int64_t highest = 0;

    bool NeedsGet() const {
      return wants_value || (wants_existence && change == Change::kNone);
    }
  };
  using Item = std::pair<const std::string, Entry>;

  Item& Find(absl::string_view key, bool to_increment = false);
  // Null unless the key's namespace imposes a time to live.
  const kv::Namespace* ExpiringNamespaceOf(absl::string_view key);
  bool AwaitsNamespace(const Item& item, bool to_increment);
  bool CanDefer(const Entry& entry) const;
  bool DeferRead(Item& item);
  void Fetch(Item& item);
  // Null if the pass is void.
  const KeyState* Require(Item& item);
  const std::string* FindPage(const std::string& key) override;
  void DropCollection(Entry& entry);
  const Value* Current(Item& item);  // counts the lookup
  const Value* ValueOf(Item& item);
  void Replace(Item& item, std::optional<Value> value, kv::Millis ttl_ms);
  void KeepEarlierWrite(Item& item, bool in_part);
  void BeginChange(Entry& entry);
  static kv::Step WriteOf(const Item& item);

  const KeyStates& fetched_;
  const bool may_defer_;
  const EngineOptions& options_;
  const size_t max_keys_;
  const size_t max_bytes_;
  absl::Duration max_busy_;
  absl::AnyInvocable<bool()> loader_;
  absl::AnyInvocable<const KeyState*(const std::string&)> page_reader_;
  std::shared_ptr<const kv::ClusterMap> map_;  // once it is needed
  const Backend* clock_ = nullptr;
  size_t work_ = 0;  // since the clock was read
  absl::Duration clock_read_at_ = absl::InfiniteDuration();
  absl::Duration busy_;
  size_t job_ = 0;
  size_t command_ = 0;
  Lookups* lookups_ = nullptr;
  bool needs_commit_ = false;
  absl::node_hash_map<std::string, Entry> entries_;
  std::vector<Item*> order_;       // of their first use
  std::vector<KeyState> results_;  // of entries that were not fetched
  std::vector<std::string> missing_;
  absl::flat_hash_set<std::string> missing_pages_;  // of `missing_`
  std::vector<Item*> opened_;                       // by the current command
  std::vector<std::string> messages_;
  std::string fault_;
  size_t read_bytes_ = 0;
  size_t key_bytes_ = 0;   // that the keys can take in the transaction
  size_t page_bytes_ = 0;  // of pages, roots, messages and earlier writes
  bool has_deferred_ = false;
  // The caller of Modify() may still change the size of the last written value.
  const Entry* last_written_ = nullptr;
  size_t other_written_bytes_ = 0;
};

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_WORKSPACE_WORKSPACE_H_

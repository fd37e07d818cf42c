// The scripts that clients have loaded. They are keys of the cluster, because
// SCRIPT LOAD and EVALSHA may reach different servers; each server caches them.
// This is a stored format:
//
//   prefix + SHA-1    the body; with a time to live if EVAL stored it
//   prefix + "flush"  empty; SCRIPT FLUSH changes its version
//
// The prefix is the reserved one of number 0 (kv/request/redis_key_names.h).
//
// The script of a caller who may not write or has used up kBytesOfAccount, or
// one that the cluster has no room for, is only in this server's cache.
//
// Threads: the listener's. The pool must stop before the backend.
#ifndef KV739_SERVER_REDIS_COMMANDS_SCRIPT_STORE_H_
#define KV739_SERVER_REDIS_COMMANDS_SCRIPT_STORE_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "server/redis/commands/script_cache.h"
#include "server/redis/workspace/backend.h"
#include "server/redis/workspace/script.h"

namespace kv739::redis {

class ScriptStore {
 public:
  // The message of a failure is the error for the client, such as NOSCRIPT,
  // which is NOT_FOUND.
  using Found = absl::StatusOr<std::shared_ptr<const Script>>;
  using OnFound = absl::AnyInvocable<void(Found)>;
  using OnFlushed = absl::AnyInvocable<void(absl::Status)>;

  static constexpr absl::Duration kEvalTimeToLive = absl::Hours(24);
  // Of new scripts, for each caller in that time. SCRIPT LOAD has an account of
  // its own, or no limit if the caller may write all keys.
  static constexpr uint64_t kBytesOfAccount = 4 << 20;
  // After this time a server has noticed a flush at another one.
  static constexpr absl::Duration kFlushDelay = absl::Seconds(3);

  ScriptStore(Backend* backend, ScriptPool* pool, const EngineOptions& options);

  // For EVAL, or with `by_sha` for EVALSHA. None if it takes Resolve().
  std::optional<Found> FindCached(absl::string_view argument, bool by_sha);

  // These call `done` later.
  void Resolve(const std::shared_ptr<const Identity>& identity,
               absl::string_view argument, bool by_sha, OnFound done);
  void Load(const Identity& identity, absl::string_view body, OnFound done);
  void Flush(const Identity& identity, OnFlushed done);

 private:
  enum class Goal : char { kFetch, kCompile, kRegister, kLoad };
  // The work for all callers with the same goal and argument.
  struct Lookup {
    Goal goal = Goal::kFetch;
    std::string name;  // in `lookups_`
    std::shared_ptr<Script> script;
    uint64_t flushes = 0;  // `flushes_` when it started
    std::string account;   // in `stored_bytes_`; empty: no limit
  };

  void Begin(Goal goal, absl::string_view argument, OnFound done,
             std::string account = "");
  void Fetch(const Lookup& lookup);
  void OnMissing(const Lookup& lookup, size_t early_callers);
  void Compile(const Lookup& lookup);
  // False if the account has no room for the script.
  bool Charge(const Lookup& lookup);
  void Refund(const Lookup& lookup);
  void Store(const Lookup& lookup);
  void Succeed(const Lookup& lookup, absl::Duration register_at);
  void Finish(const Lookup& lookup, const Found& found);

  // Whether the cache may be used. Starts the next check in time.
  bool IsCacheCurrent();
  void OnFlushChecked(const kv::Result& marker);
  void ClearCache();
  void DeleteScripts(uint32_t slot, const std::string& from, OnFlushed done);
  void DeletePage(const kv::ScanPage& page, OnFlushed done);
  void AnnounceFlush(OnFlushed done);

  std::string Prefix() const;
  kv::Request ScriptRequest(kv::Action action, absl::string_view name) const;
  // With the store's own permission, since callers may be limited to a prefix.
  void Execute(kv::Request request, absl::Duration time_left,
               Backend::Done done);

  Backend* const backend_;
  ScriptPool* const pool_;
  const EngineOptions options_;
  ScriptCache cache_;
  absl::flat_hash_map<std::string, std::vector<OnFound>> lookups_;
  absl::flat_hash_map<std::string, uint64_t> stored_bytes_;
  absl::Duration accounts_since_ = -absl::InfiniteDuration();

  uint64_t flushes_ = 0;  // how often the cache was cleared
  kv::Version flush_version_ = 0;
  absl::Duration checked_at_ = -absl::InfiniteDuration();
  bool checking_ = false;
  std::vector<Backend::Task> after_check_;
};

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_COMMANDS_SCRIPT_STORE_H_

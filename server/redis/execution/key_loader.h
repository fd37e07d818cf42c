// Reads the keys of an attempt, and owns them, their memory and their
// reservation. A pool's thread may use it while that evaluates the attempt.
#ifndef KV739_SERVER_REDIS_EXECUTION_KEY_LOADER_H_
#define KV739_SERVER_REDIS_EXECUTION_KEY_LOADER_H_

#include "server/redis/execution/attempt_state.h"
#include "server/redis/execution/requests.h"

namespace kv739::redis {

inline bool IsPage(absl::string_view key) {
  return kv::RootOfPage(key).has_value();
}

class KeyLoader {
 public:
  explicit KeyLoader(AttemptState* attempt) : attempt_(*attempt) {}

  // Reads with requests. `done` learns whether all keys have arrived.
  void Fetch(std::vector<std::string> keys, bool may_wait,
             absl::AnyInvocable<void(bool)> done);
  // Reads from the cheapest source, and blocks a pool's thread meanwhile.
  bool Load(std::vector<std::string> keys, ScriptRunner& runner);
  // Null unless this server's replica has the page.
  const KeyState* ReadPage(const std::string& key, bool on_pool);
  // Keeps `bytes` of the budget beside the keys. False if it has too few.
  bool ReserveMemory(size_t bytes);
  Reservation& Reserve();
  // Others need not wait for a batch that waits for a thread.
  void SetIdle(bool idle);
  void Release();
  // Adds the keys that it has read, without pages. Empty if they are too many.
  std::vector<std::string> WithKnown(std::vector<std::string> keys) const;

  bool NeedsPlace() const { return states_.empty() && batch_.NeedsPlace(); }
  KeyStates& states() { return states_; }
  Reservation* reservation() const { return reservation_.get(); }
  size_t held_bytes() const { return bytes_; }
  size_t max_bytes() const;
  bool has_too_much() const { return bytes_ > max_bytes(); }
  bool may_be_large() const { return may_be_large_; }
  bool atomic() const { return atomic_; }  // all keys are of one instant
  bool needs_disk() const { return needs_disk_; }
  // The versions of the keys that were read directly, which may be outdated.
  std::vector<kv::Comparison>& unconfirmed() { return unconfirmed_; }
  std::optional<FetchedKeys>& failed_read() { return failed_read_; }

 private:
  bool ReadUndeclaredKey(const std::string& key);
  KeyFetch MakeFetch(std::vector<std::string> keys, absl::Duration deadline);
  bool Keep(FetchedKeys fetched);
  bool ExceedsBudget() const;
  bool MayHold(size_t bytes);

  AttemptState& attempt_;
  Batch& batch_ = *attempt_.batch;
  const bool may_be_large_ = batch_.MayWrite() || HasScript(batch_.current());
  std::shared_ptr<Reservation> reservation_;
  KeyStates states_;
  size_t bytes_ = 0;
  bool atomic_ = true;
  bool needs_disk_ = false;
  std::vector<kv::Comparison> unconfirmed_;
  std::optional<FetchedKeys> failed_read_;
};

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_EXECUTION_KEY_LOADER_H_

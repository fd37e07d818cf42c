// Transactions, watches and time to live of lib739kv with C++ types.
#ifndef KV739_TESTS_FAULT_MODEL_CALLS_H_
#define KV739_TESTS_FAULT_MODEL_CALLS_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "client/lib739kv.h"

// Takes an absl::Status.
#define KV739_RETURN_IF_FAILED(expression)                                  \
  do {                                                                      \
    if (absl::Status outcome = (expression); !outcome.ok()) return outcome; \
  } while (false)

namespace kv739::test {

// Outlasts a restart of all servers on a busy machine, so no call should fail.
inline constexpr int kCallTimeoutMs = 120'000;

// OK unless `code`, which a call of this thread just returned, is an error.
absl::Status StatusOfCall(const char* call, int code);

struct Committed {
  struct Step {
    bool found = false;
    std::string value;
    uint64_t version = 0;
  };
  bool succeeded = false;  // the comparisons held
  std::vector<Step> steps;
};

// Has no `else` branch.
class Txn {
 public:
  Txn& IfVersion(const std::string& key, uint64_t version);
  Txn& Get(const std::string& key) { return Then(KV739_ACTION_GET, key); }
  Txn& Set(const std::string& key, const std::string& value) {
    return Then(KV739_ACTION_PUT, key, value);
  }
  Txn& Append(const std::string& key, const std::string& value) {
    return Then(KV739_ACTION_APPEND, key, value);
  }
  Txn& Increment(const std::string& key) {
    return Then(KV739_ACTION_INCREMENT, key);
  }

  absl::StatusOr<Committed> Commit(kv739_client* client) const;
  const kv739_txn* handle() const { return handle_.get(); }

 private:
  Txn& Then(int action, const std::string& key, const std::string& value = "");

  std::unique_ptr<kv739_txn, void (*)(kv739_txn*)> handle_{kv739_txn_new(),
                                                           kv739_txn_free};
};

struct Change {
  int type = KV739_EVENT_PUT;
  std::string key;
  std::string value;
  uint64_t version = 0;
};

class WatchHandle {
 public:
  static absl::StatusOr<WatchHandle> Open(kv739_client* client,
                                          const std::string& prefix,
                                          int flags = 0,
                                          const std::string& cursor = "");
  // nullopt if there is no event after `wait_ms`. OUT_OF_RANGE if events are
  // gone.
  absl::StatusOr<std::optional<Change>> Next(int wait_ms);
  // Fails if there is no event after five minutes.
  absl::StatusOr<Change> Await();
  std::string Cursor() { return kv739_watch_cursor(handle_.get()); }
  kv739_watch* handle() { return handle_.get(); }

 private:
  static constexpr int kAwaitMs = 300'000;

  explicit WatchHandle(kv739_watch* handle)
      : handle_(handle, kv739_watch_close) {}

  std::unique_ptr<kv739_watch, void (*)(kv739_watch*)> handle_;
};

absl::Status SetWithTtl(kv739_client* client, const std::string& key,
                        const std::string& value, int64_t ttl_ms,
                        uint64_t* version = nullptr);

}  // namespace kv739::test

#endif  // KV739_TESTS_FAULT_MODEL_CALLS_H_

// A cluster of five servers that model_bench measures, with its clients.
#ifndef KV739_TESTS_BENCHMARK_MODEL_STORE_H_
#define KV739_TESTS_BENCHMARK_MODEL_STORE_H_

#include <array>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace kv739::test {

// Watchers share this many connections, each with its own thread.
inline constexpr int kWatchConnections = 10;

struct KeyPair {
  std::array<std::string, 2> keys;
  std::array<uint64_t, 2> versions = {};
};

// Callbacks run on the store's threads. They may start further calls.
class Store {
 public:
  using Done = std::function<void(absl::Status)>;
  // The value is empty if the key has expired.
  using OnEvent =
      std::function<void(absl::string_view key, absl::string_view value)>;
  // Its destructor ends the watches and waits for their callbacks.
  class Watchers {
   public:
    virtual ~Watchers() = default;
  };

  virtual ~Store() = default;
  // Only kv739 takes a ttl_ms other than 0.
  virtual void Put(const std::string& key, const std::string& value,
                   int64_t ttl_ms, Done done) = 0;
  // In different groups if the store has several.
  virtual KeyPair NewPair(const std::string& prefix) = 0;
  // Compares both versions, writes both keys, and updates the versions. A
  // comparison that fails is an error.
  virtual void Transact(KeyPair* pair, const std::string& value, Done done) = 0;
  // Returns when all have started. `failed` is called for a watch that breaks.
  virtual absl::StatusOr<std::unique_ptr<Watchers>> Watch(
      const std::string& prefix, int count, OnEvent on_event, Done failed) = 0;
};

absl::StatusOr<std::unique_ptr<Store>> StartKv739(int groups);
absl::StatusOr<std::unique_ptr<Store>> StartEtcd(const std::string& program);

}  // namespace kv739::test

#endif  // KV739_TESTS_BENCHMARK_MODEL_STORE_H_

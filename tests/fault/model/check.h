// The checks of kv739-model. Each runs its own clients while faults happen.
#ifndef KV739_TESTS_FAULT_MODEL_CHECK_H_
#define KV739_TESTS_FAULT_MODEL_CHECK_H_

#include <array>
#include <memory>
#include <random>
#include <string>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "client/lib739kv.h"

namespace kv739::test {

struct CheckOptions {
  std::string config;     // the cluster file
  std::string directory;  // for the files of child processes
  absl::Duration pause;   // between two operations of a client
  // In different groups throughout the run.
  std::array<std::string, 2> hot_keys;
};

// All methods are called on the main thread.
class Check {
 public:
  virtual ~Check() = default;
  virtual absl::Status Start() = 0;
  // Called often. Returns the first failure so far.
  virtual absl::Status Poll() = 0;
  // Whether enough has happened for Finish() to mean something.
  virtual bool HasEnough() = 0;
  // After the faults: stops the clients and judges the run.
  virtual absl::Status Finish() = 0;
  virtual std::string Counts() = 0;
};

std::unique_ptr<Check> NewTransferCheck(const CheckOptions& options);
std::unique_ptr<Check> NewListCheck(const CheckOptions& options);
std::unique_ptr<Check> NewLockCheck(const CheckOptions& options);
std::unique_ptr<Check> NewWatchCheck(const CheckOptions& options);
std::unique_ptr<Check> NewContentionCheck(const CheckOptions& options);

// The accounts of the transfer check hold what they held at its start.
absl::Status CheckSumOfAccounts(kv739_client* client);

// A child process of the lock check. Runs until the file `stop` exists.
absl::Status HoldLocks(const std::string& config, const std::string& stop,
                       bool pauses);

// From 0 to bound - 1. The timing of a run cannot be repeated, so there is no
// seed.
inline int RandomBelow(int bound) {
  thread_local std::mt19937 random(std::random_device{}());
  return std::uniform_int_distribution(0, bound - 1)(random);
}

}  // namespace kv739::test

#endif  // KV739_TESTS_FAULT_MODEL_CHECK_H_

// Runs `kv739` for the backup test, and reads what it has written.
#ifndef KV739_TESTS_FAULT_MODEL_BACKUP_COMMANDS_H_
#define KV739_TESTS_FAULT_MODEL_BACKUP_COMMANDS_H_

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "tests/support/process/client.h"
#include "tests/support/process/cluster.h"
#include "tests/support/process/process.h"

namespace kv739::test {

using Words = std::vector<std::string>;

inline constexpr absl::Duration kCommandTimeout = absl::Minutes(5);

// Fails unless the exit status is `code` and the output, including standard
// error, has all of `texts`. Returns the output.
absl::StatusOr<std::string> ExpectKv739(const Cluster& cluster,
                                        const Words& words, int code = 0,
                                        const Words& texts = {});
inline absl::Status RunKv739(const Cluster& cluster, const Words& words,
                             int code = 0, const Words& texts = {}) {
  return ExpectKv739(cluster, words, code, texts).status();
}
// Appends all its output to `log`.
absl::StatusOr<std::unique_ptr<Process>> StartKv739(const Cluster& cluster,
                                                    const Words& words,
                                                    const std::string& log);
absl::Status AwaitSuccess(Process& process, const std::string& log);

struct RestorePoint {
  std::string url;
  std::string cut;
  std::string date;  // as printed
  int64_t unix_ms = 0;
  std::string chain;
};
// Oldest first. Fails if there is none.
absl::StatusOr<std::vector<RestorePoint>> ListPoints(const Cluster& cluster,
                                                     const std::string& url);

struct ScannedValue {
  std::string value;
  uint64_t version = 0;
  bool operator==(const ScannedValue&) const = default;
};
using ScannedKeys = std::map<std::string, ScannedValue>;
absl::StatusOr<ScannedKeys> ScanPrefix(Client& client,
                                       const std::string& prefix);

// By the clock and with the rounding of the points' dates.
int64_t UnixMillisNow();

}  // namespace kv739::test

#endif  // KV739_TESTS_FAULT_MODEL_BACKUP_COMMANDS_H_

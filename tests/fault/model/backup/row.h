// One client writes the keys row/1, row/2, ... one after another. They belong
// to different groups, so only a state of one instant has no hole.
#ifndef KV739_TESTS_FAULT_MODEL_BACKUP_ROW_H_
#define KV739_TESTS_FAULT_MODEL_BACKUP_ROW_H_

#include <cstdint>
#include <vector>

#include "absl/status/statusor.h"
#include "tests/support/process/client.h"

namespace kv739::test {

// Not thread-safe.
class Row {
 public:
  absl::Status WriteNext(Client& client);
  size_t size() const { return writes_.size(); }

  // `restored` must have every write that was acknowledged before `from_ms`,
  // none that began after `to_ms`, and no hole. Returns the row's length there.
  absl::StatusOr<size_t> CheckRestored(Client& restored, int64_t from_ms,
                                       int64_t to_ms) const;

 private:
  struct Write {
    int64_t began_ms;
    int64_t acknowledged_ms;
  };
  std::vector<Write> writes_;
};

}  // namespace kv739::test

#endif  // KV739_TESTS_FAULT_MODEL_BACKUP_ROW_H_

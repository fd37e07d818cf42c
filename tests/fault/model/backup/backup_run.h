// `kv739-model backup`: backs up real servers under faults (source.h), restores
// points from the whole run into clusters of other shapes, and then disturbs
// restores (restore_faults.h).
#ifndef KV739_TESTS_FAULT_MODEL_BACKUP_BACKUP_RUN_H_
#define KV739_TESTS_FAULT_MODEL_BACKUP_BACKUP_RUN_H_

#include "absl/status/status.h"

namespace kv739::test {

// Prints its figures. Call it before other threads start.
absl::Status RunBackupTest(bool brief);

}  // namespace kv739::test

#endif  // KV739_TESTS_FAULT_MODEL_BACKUP_BACKUP_RUN_H_

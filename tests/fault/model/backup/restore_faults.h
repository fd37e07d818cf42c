// Restores that meet damaged files, kills and a full disk. Main thread only.
#ifndef KV739_TESTS_FAULT_MODEL_BACKUP_RESTORE_FAULTS_H_
#define KV739_TESTS_FAULT_MODEL_BACKUP_RESTORE_FAULTS_H_

#include <string>

#include "absl/status/status.h"
#include "tests/fault/model/backup/commands.h"
#include "tests/support/process/client.h"
#include "tests/support/process/cluster.h"

namespace kv739::test {

// Makes a full and an incremental backup of the target, and changes, truncates
// and removes each file in turn.
absl::Status CheckDamagedFiles(Cluster& target, Client& client);

// Kills a restore while it writes, and resumes it. With `kills_leaders`, a
// leader of the target is killed during each of the two runs.
absl::Status RestoreDespiteKills(const RestorePoint& point, Cluster& target,
                                 Client& client, bool kills_leaders);

// Starts its own target, and needs EnterPrivateWorld(). The backup must have
// between 3 and 20 MiB.
absl::Status CheckSmallDisk(const std::string& url);

}  // namespace kv739::test

#endif  // KV739_TESTS_FAULT_MODEL_BACKUP_RESTORE_FAULTS_H_

// The commands of kv739-backup. Each prints its result. The caller prints an
// error, whose code decides the exit status.
#ifndef KV739_CLIENT_COMMAND_BACKUP_PROGRAM_COMMANDS_H_
#define KV739_CLIENT_COMMAND_BACKUP_PROGRAM_COMMANDS_H_

#include "absl/status/status.h"
#include "client/backup/files/repository.h"
#include "client/backup/storage.h"
#include "client/command/backup/backup.h"
#include "client/command/backup/program/reporter.h"

namespace kv739::command {

struct BackupJob {
  const BackupArguments& arguments;
  Reporter& reporter;
  backup::Repository& repository;
  backup::Storage& scratch;

  std::string url() const { return repository.storage().url(); }
};

// ---- cluster_commands.cc ----

uint64_t PatienceMs(const Reporter& reporter);  // --timeout, or its default

absl::Status RunCreate(const BackupJob& job);
absl::Status RunFollow(const BackupJob& job);
absl::Status RunRestore(const BackupJob& job);
absl::Status RunStandby(const BackupJob& job);
absl::Status RunForget(Reporter& reporter, const std::string& name);
absl::Status RunAbandon(Reporter& reporter);

// ---- file_commands.cc: these need no cluster ----

absl::Status RunList(const BackupJob& job);
absl::Status RunVerify(const BackupJob& job);
absl::Status RunPrune(const BackupJob& job);
absl::Status RunHistory(const BackupJob& job);

// ---- export_command.cc ----

absl::Status RunExport(const BackupJob& job);

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_BACKUP_PROGRAM_COMMANDS_H_

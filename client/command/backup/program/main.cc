// kv739-backup: what kv739 becomes for `backup`, `restore` and `export --from`.
#include <memory>
#include <optional>
#include <utility>

#include "client/backup/storages/open_storage.h"
#include "client/command/backup/program/commands.h"
#include "client/command/backup/program/stop_signal.h"
#include "kv/base/secret_file.h"

namespace kv739::command {
namespace {

using FileCommand = absl::Status (*)(const BackupJob&);

absl::Status WithFiles(FileCommand command, const BackupArguments& arguments,
                       Reporter& reporter) {
  backup::StorageOptions options = arguments.storage;
  options.timeout_ms = reporter.context().options.timeout_ms;
  using Verb = BackupArguments::Verb;
  if (arguments.verb == Verb::kPromote || arguments.verb == Verb::kDemote)
    options.timeout_ms = static_cast<int>(PatienceMs(reporter));
  options.stop_retrying = [] { return StopSignal() != 0; };
  // Only `standby demote` may lack a URL, and then uses no files.
  const auto storage = arguments.url.empty()
                           ? backup::NewScratchStorage("")
                           : backup::OpenStorage(arguments.url, options);
  if (!storage.ok()) return storage.status();
  std::optional<backup::EncryptionKey> key;
  if (!arguments.key_file.empty()) {
    auto read = kv::ReadKeyFile(arguments.key_file);
    if (!read.ok()) return read.status();
    key = *std::move(read);
    const std::string weak = kv::PassphraseWarning(arguments.key_file, *key);
    if (!weak.empty()) reporter.Warn(weak);
  }
  backup::Repository repository(storage->get(), std::move(key));
  const std::unique_ptr<backup::Storage> scratch =
      backup::NewScratchStorage(arguments.temp_dir);
  return command({arguments, reporter, repository, *scratch});
}

absl::Status Dispatch(const BackupArguments& arguments, Reporter& reporter) {
  using Verb = BackupArguments::Verb;
  switch (arguments.verb) {
    case Verb::kCreate:
      return WithFiles(RunCreate, arguments, reporter);
    case Verb::kFollow:
      return WithFiles(RunFollow, arguments, reporter);
    case Verb::kList:
      return WithFiles(RunList, arguments, reporter);
    case Verb::kVerify:
      return WithFiles(RunVerify, arguments, reporter);
    case Verb::kPrune:
      return WithFiles(RunPrune, arguments, reporter);
    case Verb::kHistory:
      return WithFiles(RunHistory, arguments, reporter);
    case Verb::kRestore:
      return WithFiles(RunRestore, arguments, reporter);
    case Verb::kExport:
      return WithFiles(RunExport, arguments, reporter);
    case Verb::kStandbyFollow:
    case Verb::kPromote:
    case Verb::kDemote:
      return WithFiles(RunStandby, arguments, reporter);
    case Verb::kForget:
      return RunForget(reporter, arguments.name);
    case Verb::kAbandon:
      return RunAbandon(reporter);
  }
  return absl::InternalError("unknown command");
}

int RunBackupCommand(Context& context, const BackupArguments& arguments) {
  const bool prints_data = arguments.verb == BackupArguments::Verb::kExport;
  Reporter reporter(&context, !(prints_data && context.io.out_terminal));
  absl::Status status = CatchStopSignals();
  if (status.ok()) status = Dispatch(arguments, reporter);
  reporter.ClearProgress();
  if (!status.ok() && prints_data) EndFailedExport(context);
  return status.ok() ? int{kOk} : reporter.Fail(status);
}

}  // namespace
}  // namespace kv739::command

int main(int argc, char** argv) {
  return kv739::command::RunProcess(argc, argv,
                                    kv739::command::RunBackupCommand);
}

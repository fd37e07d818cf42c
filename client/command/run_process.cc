// What main() does in kv739 and in kv739-backup.
#include <grpc/support/log.h>
#include <unistd.h>

#include <cstdlib>
#include <iostream>
#include <string>
#include <utility>
#include <vector>

#include "absl/synchronization/mutex.h"
#include "client/command/base/io.h"
#include "client/command/base/output.h"
#include "kv/text/text.h"

namespace kv739::command {

int RunProcess(int argc, char** argv, RunBackup backup) {
  HoldStandardDescriptors();
  // Without stdio in between, reading tells an error from the end.
  std::ios::sync_with_stdio(false);
  OutputBuffer buffer(STDOUT_FILENO);
  std::ostream out(&buffer);
  std::cerr.tie(&out);
  // Errors of connections are told by us, in our words.
  if (getenv("GRPC_VERBOSITY") == nullptr) {
    gpr_set_log_verbosity(
        static_cast<gpr_log_severity>(GPR_LOG_SEVERITY_ERROR + 1));
  }
  // Debian's abseil looks for deadlocks at every lock of gRPC's otherwise.
  absl::SetMutexDeadlockDetectionMode(absl::OnDeadlockCycle::kIgnore);
  InitLocale();
  const Io io{std::cin,
              out,
              std::cerr,
              isatty(STDIN_FILENO) == 1,
              isatty(STDOUT_FILENO) == 1,
              [](const char* name) { return getenv(name); },
              isatty(STDERR_FILENO) == 1,
              [&buffer] { return buffer.error(); },
              STDOUT_FILENO,
              std::move(backup)};
  const int exit = Run(std::vector<std::string>(argv + 1, argv + argc), io);
  std::cerr.tie(nullptr);
  if (buffer.Close()) return exit;
  return ExitUnwritten(std::cerr, buffer.error(), /*changed=*/false, exit);
}

}  // namespace kv739::command

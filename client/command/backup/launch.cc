// Finds kv739-backup and runs it in place of kv739.
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <filesystem>
#include <system_error>

#include "absl/strings/str_cat.h"
#include "client/command/base/context.h"
#include "client/command/base/io.h"

namespace kv739::command {
namespace {

int BecomeBackupProgram(const Context& context, char** argv) {
  constexpr char kProgram[] = "kv739-backup";
  std::error_code error;
  const std::filesystem::path own =
      std::filesystem::read_symlink("/proc/self/exe", error).parent_path();
  if (error) {
    return context.Fail(kNotFound,
                        absl::StrCat("cannot find ", kProgram,
                                     ": /proc/self/exe: ", error.message()));
  }
  // Never $PATH: the program gets the cluster's credentials.
  const std::filesystem::path installed =
      (own / KV739_BIN_TO_LIBEXEC).lexically_normal();
  for (const std::filesystem::path& directory : {own, installed}) {
    const std::string path = directory / kProgram;
    execv(path.c_str(), argv);
    if (errno == ENOENT) continue;
    const char* why = std::strerror(errno);
    return context.Fail(kCannotRun,
                        absl::StrCat("cannot run ", Escape(path), ": ", why));
  }
  return context.Fail(
      kNotFound, absl::StrCat("this command needs the program ", kProgram,
                              ", which is neither in ", Escape(own.string()),
                              " nor in ", Escape(installed.string()),
                              "; install it together with kv739"));
}

}  // namespace

RunBackup ExecBackupProgram(char** argv) {
  return [argv](Context& context, const BackupArguments& /*arguments*/) {
    return BecomeBackupProgram(context, argv);
  };
}

}  // namespace kv739::command

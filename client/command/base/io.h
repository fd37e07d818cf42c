// Streams and environment of the command, and the whole of it as one call: all
// that main() and tests need.
#ifndef KV739_CLIENT_COMMAND_IO_H_
#define KV739_CLIENT_COMMAND_IO_H_

#include <functional>
#include <istream>
#include <ostream>
#include <string>
#include <vector>

namespace kv739::command {

// Reads a variable of the environment; nullptr when it is not set.
using GetEnv = std::function<const char*(const char*)>;

class Context;
struct BackupArguments;
// Runs a command of backup/backup.h, and returns its exit code.
using RunBackup = std::function<int(Context&, const BackupArguments&)>;

// Data goes to `out`, everything else to `err`. Streams outlive the context.
struct Io {
  std::istream& in;
  std::ostream& out;
  std::ostream& err;
  bool in_terminal = false;
  bool out_terminal = false;
  GetEnv env;
  bool err_terminal = false;
  // The errno for which writing to `out` failed, 0 when that is not known.
  std::function<int()> out_error;
  int out_descriptor = -1;  // behind `out`; -1: none
  RunBackup backup;
};

// Parses, runs, returns the exit code.
int Run(std::vector<std::string> words, const Io& io);
// The same with the arguments, streams and environment of this process.
int RunProcess(int argc, char** argv, RunBackup backup);
// The result replaces this process with kv739-backup, unless that fails.
RunBackup ExecBackupProgram(char** argv);

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_IO_H_

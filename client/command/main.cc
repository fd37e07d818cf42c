// kv739, the command: commands.h lists what it can do.
#include "client/command/base/io.h"

int main(int argc, char** argv) {
  return kv739::command::RunProcess(argc, argv,
                                    kv739::command::ExecBackupProgram(argv));
}

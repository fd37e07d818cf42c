// kv739, the command: what it can do is in arguments.cc.
#include "client/command/base/io.h"

int main(int argc, char** argv) {
  return kv739::command::RunProcess(argc, argv,
                                    kv739::command::ExecBackupProgram(argv));
}

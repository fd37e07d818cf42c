// Each function adds one command to the parser. Its file has the options, the
// help, the examples and the code; arguments.cc says where --help lists it.
#ifndef KV739_CLIENT_COMMAND_COMMANDS_H_
#define KV739_CLIENT_COMMAND_COMMANDS_H_

#include <string>

#include "absl/types/span.h"
#include "client/command/base/command.h"

namespace kv739::command {

void AddBackup(Command* app);
void AddStandby(Command* app);
void AddBench(Command* app);
void AddCert(Command* app);
void AddCheck(Command* app);
void AddCompact(Command* app);
void AddDemo(Command* app);
void AddElect(Command* app);
void AddEncryption(Command* app);
void AddEvents(Command* app);
void AddExport(Command* app);
void AddGroup(Command* app);
void AddImport(Command* app);
void AddLeader(Command* app);
void AddLock(Command* app);
void AddMember(Command* app);
void AddMove(Command* app);
void AddNamespace(Command* app);
void AddPing(Command* app);
void AddRange(Command* app);
void AddRebalance(Command* app);
void AddRecover(Command* app);
void AddRestore(Command* app);
void AddRing(Command* app);
void AddScan(Command* app);
void AddView(Command* app);
void AddServer(Command* app);
void AddShell(Command* app);
void AddSlow(Command* app);
void AddStatus(Command* app);
void AddToken(Command* app);
void AddTop(Command* app);
void AddTxn(Command* app);
void AddWatch(Command* app);

// To be called before parsing, with the words from the verb on. It keeps the
// parser from interpreting the COMMAND of `lock` and `elect`: it would split an
// argument such as [a,b].
void ProtectCommand(absl::Span<std::string> words);

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_COMMANDS_H_

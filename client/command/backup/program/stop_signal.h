// SIGINT, SIGTERM and SIGHUP as a request to stop. A second one ends the
// process.
#ifndef KV739_CLIENT_COMMAND_BACKUP_PROGRAM_STOP_SIGNAL_H_
#define KV739_CLIENT_COMMAND_BACKUP_PROGRAM_STOP_SIGNAL_H_

#include "absl/status/status.h"

namespace kv739::command {

// Once, before any thread starts. It also ignores SIGPIPE, so that temporary
// files are removed when the reader of the output has gone.
absl::Status CatchStopSignals();
// The number of the first signal, or 0.
int StopSignal();
// Readable from the first signal on.
int StopDescriptor();

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_BACKUP_PROGRAM_STOP_SIGNAL_H_

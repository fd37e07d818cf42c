// Standard input, output and error of a program that serves.
#ifndef KV739_SERVER_STANDARD_STREAMS_H_
#define KV739_SERVER_STANDARD_STREAMS_H_

#include "absl/strings/string_view.h"

namespace kv739::server {

// Opens /dev/null on those of the descriptors 0 to 2 that are closed: the next
// file that is opened would get the number, and what is meant for standard
// error. Writing to standard output still fails, as it did. First of all in a
// program. False when there is no /dev/null.
bool FillStandardStreams();

// Calls `line` with every line that this program or a library prints on stderr
// or std::cerr, instead of writing it; without its newline, on the thread that
// prints. Descriptor 2 stays as it is. Once, before other threads are started.
void CatchStandardError(void (*line)(absl::string_view));

// Calls `last`, which may do what handlers of signals may, when a signal such
// as SIGABRT or SIGSEGV is about to end the process. Leaves those alone for
// which somebody has a handler already.
void BeforeFatalSignals(void (*last)());

}  // namespace kv739::server

#endif  // KV739_SERVER_STANDARD_STREAMS_H_

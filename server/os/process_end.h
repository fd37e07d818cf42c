// How a server ends when it cannot go on. Any thread.
#ifndef KV739_SERVER_PROCESS_END_H_
#define KV739_SERVER_PROCESS_END_H_

#include "absl/status/status.h"

namespace kv739::server {

// Data that cannot be trusted must not be served, and must not be made worse
// by going on: the process ends here, without flushing anything.
[[noreturn]] void DieOf(const absl::Status& status);

// The same process, from its beginning: as safe as its end and a new start, and
// nobody needs to be there for it.
[[noreturn]] void StartAfresh(const absl::Status& status);

}  // namespace kv739::server

#endif  // KV739_SERVER_PROCESS_END_H_

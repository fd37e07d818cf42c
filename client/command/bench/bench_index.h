// Makes the keys of `kv739 bench` part of a sorted namespace, for its scans.
#ifndef KV739_CLIENT_COMMAND_BENCH_INDEX_H_
#define KV739_CLIENT_COMMAND_BENCH_INDEX_H_

#include "client/command/base/context.h"
#include "client/command/base/interrupt.h"

namespace kv739::bench {

// Creates the namespace if the keys are in none, and waits for the index. If
// they cannot be indexed, it only warns. Returns an exit code, and has reported
// any failure.
int PrepareIndex(command::Context& context, command::Interrupt* interrupt);

}  // namespace kv739::bench

#endif  // KV739_CLIENT_COMMAND_BENCH_INDEX_H_

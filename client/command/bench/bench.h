// `kv739 bench`: load on a cluster, and what became of it.
#ifndef KV739_CLIENT_COMMAND_BENCH_BENCH_H_
#define KV739_CLIENT_COMMAND_BENCH_BENCH_H_

#include <memory>

#include "client/command/base/context.h"
#include "client/command/bench/bench_options.h"
#include "client/command/bench/bench_target.h"

namespace kv739::command {

// kNo when a bound of the target file is not met, kUnreachable when nothing
// succeeded for long. With a `target` that is driven, and the arguments only
// name it.
int Bench(Context& context, const bench::BenchArguments& arguments,
          std::unique_ptr<bench::AsyncTarget> target = nullptr);

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_BENCH_BENCH_H_

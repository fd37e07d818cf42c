// Jobs on their way to another server or to a Lua process, and what comes back.
// The reader checks all that a handler relies on.
#ifndef KV739_SERVER_REDIS_COMMANDS_JOB_CODEC_H_
#define KV739_SERVER_REDIS_COMMANDS_JOB_CODEC_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <tuple>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/types/span.h"
#include "kv/base/coding.h"
#include "server/redis/workspace/job.h"
#include "server/redis/workspace/key_context.h"

namespace kv739::redis {

// The jobs have the same credentials. Without `sources`, scripts have only
// their SHA-1.
void AppendJobs(absl::Span<const Job> jobs, const EngineOptions& options,
                bool sources, std::string* out);
// Empty if they are malformed. `authenticate` completes their sender.
std::vector<Job> ReadJobs(
    kv::Reader* in, absl::FunctionRef<void(server::Sender*)> authenticate);

// What a pass over jobs leaves beside their replies and their writes.
struct JobEffects {
  // `jobs` have run. With `ends`, the last of them was the last of the pass.
  static JobEffects Of(absl::Span<const Job> jobs, const Pass& pass, bool ends);
  // Passes them on to the originals of those jobs. False if they do not fit.
  bool MoveTo(absl::Span<const Job> jobs, Pass* pass);

  std::map<uint64_t, AttemptOutcome> attempts;  // by job
  Arguments unused;  // servers of 0.7.0 expect these two fields
  uint64_t unused_count = 0;
  std::string unknown_command;
  Lookups lookups;
  static auto Fields(auto& self) {
    return std::tie(self.attempts, self.unused, self.unused_count,
                    self.unknown_command, self.lookups);
  }
};

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_COMMANDS_JOB_CODEC_H_

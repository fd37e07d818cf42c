// Jobs from another server, some with changed bytes. Whatever is accepted runs
// without a crash, and its effects fit its jobs.
#include <iterator>
#include <memory>
#include <string>
#include <vector>

#include "server/redis/commands/command.h"
#include "server/redis/commands/job_codec.h"
#include "server/redis/workspace/evaluation.h"
#include "tests/fuzz/fuzz.h"
#include "tests/unit/server/redis/fake_backend.h"

namespace kv739::fuzz {
namespace {

redis::Job FuzzedJob(Input* in) {
  constexpr const char* kWords[] = {
      "a",     "b",    "0",     "1",      "2",          "-1",
      "",      "*",    "$",     "+",      "-",          "(1",
      "inf",   "left", "count", "maxlen", "streams",    "block",
      "limit", "rev",  "get",   "u8",     "withscores", "9223372036854775807"};
  const auto all = redis::AllCommands();
  const redis::Command& command = *all[in->Below(all.size())];
  redis::Arguments arguments = {command.name};
  for (uint64_t left = command.arity > 0 ? command.arity - 1
                                         : in->Below(4) - command.arity - 1;
       left > 0; --left) {
    arguments.emplace_back(kWords[in->Below(std::size(kWords))]);
  }
  redis::Call call = command.CallWith(std::move(arguments), {}, in->Byte());
  if (in->Bool()) call.attempt = std::make_shared<redis::Attempt>();
  call.is_lone = in->Bool();
  return {.calls = {call}, .identity = std::make_shared<redis::Identity>()};
}

}  // namespace

KV739_FUZZ_TARGET(redis_batches, 2000) {
  Input in(bytes);
  const redis::EngineOptions options{.page_bytes = 96};
  std::vector<redis::Job> sent;
  for (uint64_t left = 1 + in.Below(6); left > 0; --left) {
    sent.push_back(FuzzedJob(&in));
  }
  std::string encoded;
  redis::AppendJobs(sent, options, /*sources=*/true, &encoded);
  for (uint64_t left = in.Below(3); left > 0; --left) {
    encoded[in.Byte() % encoded.size()] = static_cast<char>(in.Byte());
  }
  kv::Reader reader(encoded);
  const std::vector<redis::Job> jobs = redis::ReadJobs(
      &reader, [](server::Sender* sender) { sender->free = true; });
  if (jobs.empty()) return;

  redis::FakeBackend backend;
  redis::KeyStates fetched;
  redis::Workspace keys(&fetched, /*may_defer=*/false, &options);
  keys.SetLoader([&] {
    for (const std::string& key : keys.missing()) fetched[key] = {};
    return true;
  });
  redis::Pass pass{.backend = &backend,
                   .options = &options,
                   .keys = &keys,
                   .max_reply_bytes = 10'000};
  const redis::Evaluation evaluation = redis::Evaluate(jobs, &pass);
  if (evaluation.abort || pass.needs_runner) return;
  keys.MakeTransaction();
  const auto done = absl::MakeConstSpan(jobs).first(evaluation.replies.size());
  KV739_FUZZ_CHECK(
      redis::JobEffects::Of(done, pass, /*ends=*/true).MoveTo(done, &pass),
      "the effects do not fit their jobs");
}

}  // namespace kv739::fuzz

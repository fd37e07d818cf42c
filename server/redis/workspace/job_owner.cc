#include "server/redis/workspace/job_owner.h"

#include <utility>

namespace kv739::redis {

void LocalOwner::OnAnswers(const Answers& answers) {
  for (size_t n = 0; n < answers.jobs.size(); ++n) {
    OnReply(answers.jobs[n], std::move(answers.replies[n]), /*gave_up=*/false);
  }
}

void LocalOwner::OnFailure(absl::Span<const Job> jobs, size_t tried,
                           const kv::Result& failure) {
  if (failure.code == kv::Code::kUnknown) OnUnknown(failure);
  const std::string error = EncodeError(DescribeFailure(failure));
  const std::string skipped = EncodeError(kEarlierCommandFailed);
  for (size_t n = 0; n < jobs.size(); ++n) {
    OnReply(jobs[n], jobs[n].reply.value_or(n < tried ? error : skipped),
            /*gave_up=*/true);
  }
}

}  // namespace kv739::redis

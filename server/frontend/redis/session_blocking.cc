// The part of a session that executes blocking commands: it repeats attempts
// until one finds something, or the time is up.
#include <utility>

#include "absl/strings/match.h"
#include "server/frontend/redis/session.h"
#include "server/redis/execution/hand_overs.h"
#include "server/redis/workspace/key_context.h"

namespace kv739::redis {

void Session::StartBlocking(Pending next) {
  started_bytes_ += next.bytes;
  client_.blocked = true;
  // Any argument may be a key. The handler knows.
  std::vector<std::string> passed;
  for (const std::string& word : next.arguments) {
    std::string key = StoredKey(client_.database, word);
    if (services_->blocked->IsAwaited(key)) passed.push_back(std::move(key));
  }
  blocking_ = {CallOf(std::move(next)), services_->blocked->NewTicket(),
               services_->backend->MonotonicTime()};
  AddAttempt(std::move(passed), /*is_first=*/true);
}

void Session::AddAttempt(std::vector<std::string> passed, bool is_first) {
  blocking_->attempt = std::make_shared<Attempt>();
  blocking_->attempt->is_first = is_first;
  blocking_->attempt->passed = std::move(passed);
  blocking_->attempt->cancelled = input_ended_;
  Job job{.calls = {blocking_->call}};
  job.calls[0].attempt = blocking_->attempt;
  job.calls[0].seed = NextRandom(&services_->random);
  AddJob(std::move(job));
}

std::optional<std::string> Session::OnAttempt(std::string reply, bool gave_up) {
  const std::shared_ptr<Attempt> attempt = std::move(blocking_->attempt);
  const bool failed = reply[0] == '-';
  if (!failed && attempt->held) {
    HandOvers::Entry entry{client_.id, client_.identity, *attempt->held};
    if (output_ != nullptr) {
      entry.is_delivered = [output = output_,
                            end = output_->added_bytes() + reply.size()] {
        return output->AcknowledgedBytes() >= end;
      };
      entry.give_up = [output = output_] {
        output->GiveUp("it does not receive the element that it has popped");
      };
      entry.replied_at = services_->backend->MonotonicTime();
    }
    services_->hand_overs->Add(std::move(entry));
  }
  if (!failed) {
    blocking_->keys = attempt->awaited;
    blocking_->has_tried = attempt->passed.empty();
    blocking_->deadline =
        attempt->timeout_ms == 0
            ? absl::InfiniteDuration()
            : blocking_->started_at + absl::Milliseconds(attempt->timeout_ms);
    if (!attempt->arguments.empty())
      blocking_->call.arguments = attempt->arguments;
  }
  // An outage does not end a command that has begun to wait.
  const bool waits =
      !blocking_->keys.empty() &&
      (!failed || (gave_up && absl::StartsWith(reply, "-UNAVAILABLE")));
  if (!waits || (!input_ended_ && blocking_->has_tried &&
                 services_->backend->MonotonicTime() >= blocking_->deadline)) {
    EndBlocking();
    return reply;
  }
  blocking_->timeout_reply = std::move(reply);
  waiting_ = true;
  if (input_ended_) {
    EndInput();
    return std::nullopt;
  }
  services_->blocked->Park(
      blocking_->ticket,
      {blocking_->keys, blocking_->deadline, client_.identity,
       [this](bool timed_out) { OnWake(timed_out); }});
  return std::nullopt;
}

void Session::OnWake(bool timed_out) {
  const std::shared_ptr<Session> self = shared_from_this();
  if (timed_out && blocking_->has_tried) {
    std::string reply = std::move(blocking_->timeout_reply);
    started_bytes_ = 0;
    EndBlocking();
    return Resume(std::move(reply));
  }
  waiting_ = false;
  Authenticate();
  blocking_->has_tried = true;  // even if the attempt fails
  AddAttempt({}, /*is_first=*/false);
  submitted_ = 1;
  services_->executor->Submit(self, std::exchange(jobs_, {}));
}

void Session::EndBlocking() {
  client_.blocked = false;
  services_->blocked->Leave(std::exchange(blocking_, {})->ticket);
}

void Session::EndInput() {
  input_ended_ = true;
  if (limit_wait_) {
    EndLimitWait();
  } else if (blocking_) {
    if (blocking_->attempt != nullptr) {
      blocking_->attempt->cancelled = true;
      // Otherwise its job will not run, and there will be no reply.
      if (submitted_ > 0) return;
      jobs_.clear();
    }
    EndBlocking();
    waiting_ = false;
  } else {
    return;
  }
  client_.closing = true;
  queue_.clear();
  queued_bytes_ = started_bytes_ = doomed_ = 0;
}

}  // namespace kv739::redis

#include "client/recovery/step_runner.h"

#include <algorithm>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"

namespace kv739::recovery {

absl::Status StepRunner::Repeat(absl::FunctionRef<absl::Status()> attempt) {
  constexpr uint64_t kLongestPauseMs = 500;
  const uint64_t end = environment_.NowMillis() + timeout_ms_;
  for (uint64_t pause = 20;; pause = std::min(2 * pause, kLongestPauseMs)) {
    if (environment_.stop_requested()) {
      return absl::CancelledError("interrupted");
    }
    absl::Status status = attempt();
    if (status.ok() || IsFinal(status)) return status;
    if (environment_.NowMillis() >= end) {
      return absl::UnavailableError(absl::StrCat("no progress for ",
                                                 timeout_ms_ / 1000, " s (",
                                                 status.message(), ")"));
    }
    environment_.Sleep(pause);
  }
}

absl::Status StepRunner::Refresh() {
  absl::StatusOr<Survey> survey = TakeSurvey(&environment_, servers_, order_);
  if (!survey.ok()) return survey.status();
  survey_ = *std::move(survey);
  return absl::OkStatus();
}

absl::Status StepRunner::Await(
    absl::FunctionRef<absl::Status(const Survey&)> check) {
  return Repeat([&] {
    const absl::Status status = Refresh();
    return status.ok() ? check(survey_) : status;
  });
}

std::vector<std::string> StepRunner::AddressesFor(const Call& call) const {
  std::vector<std::string> addresses;
  for (const auto& [id, server] : survey_.live) {
    const auto leads = [&call](const kv::SurveyedReplica& replica) {
      return replica.group == call.group && replica.leads;
    };
    if (call.server ? id == call.server
                    : absl::c_any_of(server.report.replicas, leads)) {
      addresses.push_back(server.address);
    }
  }
  return addresses;
}

absl::StatusOr<std::vector<std::string>> StepRunner::Run(
    const std::vector<Call>& calls) {
  std::vector<std::string> responses(calls.size());
  std::vector<bool> done(calls.size());
  const auto ask = [&] {
    absl::Status problem;
    std::vector<Environment::Question> questions;
    std::vector<size_t> asked_for;
    for (size_t n = 0; n < calls.size(); ++n) {
      if (done[n]) continue;
      const std::vector<std::string> addresses = AddressesFor(calls[n]);
      if (addresses.empty()) {
        problem =
            calls[n].server
                ? survey_.CheckAllRespond(order_)
                : absl::UnavailableError(absl::StrCat(
                      "group ", calls[n].group.value(), " has no leader"));
      }
      for (const std::string& address : addresses) {
        questions.push_back(
            {address, kv::EncodeRecoveryRequest(calls[n].request)});
        asked_for.push_back(n);
      }
    }
    auto answers = environment_.Ask(questions, kAskTimeoutMs);
    for (size_t n = 0; n < answers.size(); ++n) {
      if (answers[n].ok()) {
        done[asked_for[n]] = true;
        responses[asked_for[n]] = *std::move(answers[n]);
      } else if (!IsFinal(problem)) {
        problem = FailureAt(questions[n].server, answers[n].status());
      }
    }
    if (!absl::c_linear_search(done, false)) return absl::OkStatus();
    return problem.ok() ? absl::UnavailableError("a server has left") : problem;
  };
  bool first = true;
  absl::Status status = Repeat([&] {
    const absl::Status fresh =
        std::exchange(first, false) ? absl::OkStatus() : Refresh();
    return fresh.ok() ? ask() : fresh;
  });
  if (!status.ok()) return status;
  return responses;
}

}  // namespace kv739::recovery

#include "client/command/recover/grpc_environment.h"

#include <algorithm>
#include <random>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"

namespace kv739::command {

int GrpcEnvironment::Connect() {
  // Hosts that are off never respond, so every run waits this long.
  constexpr absl::Duration kFirstResponse = absl::Seconds(3);
  const int code =
      AskCluster(context_, &cluster_,
                 std::min(kFirstResponse, context_.Timeout(kFirstResponse)));
  if (code != kOk || !RespondingServers().empty()) return code;
  return context_.FailUnanswered(cluster_.answers,
                                 cluster_.view.problems.back());
}

std::vector<std::string> GrpcEnvironment::RespondingServers() const {
  std::vector<std::string> servers;
  for (const ServerAnswer& server : cluster_.answers.servers) {
    if (server.status.ok() || server.stranger)
      servers.push_back(server.address);
  }
  return servers;
}

uint64_t GrpcEnvironment::NowMillis() {
  return absl::ToUnixMillis(SteadyNow());
}

uint64_t GrpcEnvironment::WallMillis() {
  return absl::ToUnixMillis(absl::Now());
}

uint64_t GrpcEnvironment::Random() {
  std::random_device device;
  return std::uniform_int_distribution<uint64_t>()(device);
}

void GrpcEnvironment::Sleep(uint64_t ms) {
  ShowProgress();
  interrupt_.Wait(absl::Milliseconds(ms));
}

std::vector<absl::StatusOr<std::string>> GrpcEnvironment::Ask(
    const std::vector<Question>& questions, uint64_t timeout_ms) {
  std::vector<v1::RecoverRequest> requests(questions.size());
  std::vector<v1::RecoverResponse> responses(questions.size());
  std::vector<admin::Rpc> calls;
  calls.reserve(questions.size());
  for (size_t i = 0; i < questions.size(); ++i) {
    requests[i].set_step(questions[i].request);
    calls.push_back({questions[i].server, &requests[i], &responses[i]});
  }
  // A signal cancels these calls only, so that later ones can clean up.
  const auto interrupted = [this] {
    ShowProgress();
    return interrupt_.Wait(absl::ZeroDuration());
  };
  cluster_.client->CallAll(&calls, {.timeout = absl::Milliseconds(timeout_ms),
                                    .interrupted = interrupted,
                                    .any_cluster = true});
  std::vector<absl::StatusOr<std::string>> results;
  results.reserve(calls.size());
  for (size_t i = 0; i < calls.size(); ++i) {
    // Generations differ during a recovery, so the survey compares those.
    for (const ServerAnswer& server : cluster_.answers.servers) {
      if (server.address == questions[i].server && server.stranger &&
          cluster_.answers.map &&
          server.cluster->id != cluster_.answers.map->cluster_id()) {
        calls[i].status = server.status;
      }
    }
    if (calls[i].status.ok()) {
      results.emplace_back(std::move(*responses[i].mutable_result()));
    } else {
      results.emplace_back(calls[i].status);
    }
  }
  return results;
}

void GrpcEnvironment::OnStep(const std::string& line) {
  step_ = Escape(line);
  step_began_ = SteadyNow();
  ShowProgress();
}

void GrpcEnvironment::OnReport(const recovery::Report& report) {
  progress_.Clear();
  if (show_report_) show_report_(report);
}

void GrpcEnvironment::ShowProgress() {
  if (step_.empty() || !progress_.Due()) return;
  progress_.Show(absl::StrCat(
      step_, " (", absl::ToInt64Seconds(SteadyNow() - step_began_), " s)"));
}

}  // namespace kv739::command

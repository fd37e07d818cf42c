// The real clock and servers for a recovery. It also shows the progress.
#ifndef KV739_CLIENT_COMMAND_RECOVER_GRPC_ENVIRONMENT_H_
#define KV739_CLIENT_COMMAND_RECOVER_GRPC_ENVIRONMENT_H_

#include <cstdint>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "client/command/base/context.h"
#include "client/command/base/interrupt.h"
#include "client/command/base/progress.h"
#include "client/command/cluster/survey.h"
#include "client/recovery/environment.h"

namespace kv739::command {

// While it lives, Ctrl-C only sets stop_requested().
class GrpcEnvironment : public recovery::Environment {
 public:
  explicit GrpcEnvironment(Context& context)
      : context_(context), progress_(context, /*wanted=*/true) {}

  // Finds the servers, and whether they use TLS. Call it first. Returns kOk, or
  // the exit status after it has printed the error.
  int Connect();
  const Survey& cluster() const { return cluster_; }
  // The servers that responded to Connect().
  std::vector<std::string> RespondingServers() const;

  // `show` is called with the progress line cleared.
  void ShowReportsWith(std::function<void(const recovery::Report&)> show) {
    show_report_ = std::move(show);
  }
  // Before the result is printed.
  void ClearProgress() { progress_.Clear(); }

  uint64_t NowMillis() override;
  uint64_t WallMillis() override;
  uint64_t Random() override;
  void Sleep(uint64_t ms) override;
  std::vector<absl::StatusOr<std::string>> Ask(
      const std::vector<Question>& questions, uint64_t timeout_ms) override;
  bool stop_requested() override { return interrupt_.Arrived(); }
  void OnStep(const std::string& line) override;
  void OnReport(const recovery::Report& report) override;

 private:
  void ShowProgress();

  Context& context_;
  Interrupt interrupt_;
  ProgressLine progress_;
  Survey cluster_;
  std::string step_;
  absl::Time step_began_;
  std::function<void(const recovery::Report&)> show_report_;
};

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_RECOVER_GRPC_ENVIRONMENT_H_

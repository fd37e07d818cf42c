#include "client/command/backup/program/cluster_environment.h"

#include <poll.h>
#include <sys/eventfd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <mutex>
#include <random>
#include <utility>
#include <vector>

#include "absl/time/clock.h"
#include "client/admin/cluster_client.h"
#include "client/command/backup/program/stop_signal.h"
#include "client/runtime/client.h"
#include "kv/base/descriptor.h"
#include "kv/base/fields.h"
#include "kv/cluster/default_server.h"
#include "kv/net/tls.h"
#include "kv/request/recovery.h"

namespace kv739::command {
namespace {

class ClusterEnvironment : public backup::Environment {
 public:
  ClusterEnvironment(Reporter* reporter, PointHandler on_point, int event_fd,
                     std::unique_ptr<client::Client> client)
      : reporter_(*reporter),
        on_point_(std::move(on_point)),
        completed_(event_fd),
        client_(std::move(client)) {}
  ~ClusterEnvironment() override { client_->Close(); }

  uint64_t NowMicros() override { return absl::ToUnixMicros(SteadyNow()); }
  uint64_t WallMillis() override { return absl::ToUnixMillis(absl::Now()); }
  uint64_t Random() override {
    return std::uniform_int_distribution<uint64_t>()(random_);
  }

  void Send(uint64_t id, kv::Request request, uint32_t timeout_ms) override;
  std::vector<Completion> Wait(uint64_t until_micros) override;
  bool stop_requested() override { return StopSignal() != 0; }
  backup::ServerSurvey SurveyServers() override;

  void OnProgress(const backup::Progress& progress) override {
    reporter_.ShowProgress(progress);
  }
  void OnPoint(const backup::PointInfo& point) override {
    if (on_point_) on_point_(point);
  }
  void OnNote(const std::string& line) override { reporter_.Note(line); }
  void OnWarning(const std::string& line) override { reporter_.Warn(line); }

 private:
  class Call;

  void Complete(Completion completion);
  std::vector<Completion> TakeCompletions();
  void NoteFirstContact(const kv::Result& result);

  Reporter& reporter_;
  const PointHandler on_point_;
  std::random_device random_;
  bool stop_seen_ = false;  // by Wait()
  bool contact_noted_ = false;

  std::mutex mutex_;
  std::vector<Completion> completions_ ABSL_GUARDED_BY(mutex_);
  const kv::Descriptor completed_;  // readable after the first of them
  const std::unique_ptr<client::Client> client_;
};

class ClusterEnvironment::Call : public client::Operation {
 public:
  Call(ClusterEnvironment* owner, uint64_t id, kv::Request sent)
      : client::Operation(std::move(sent)), owner_(owner), id_(id) {}

  void Finished() override { owner_->Complete({id_, std::move(result)}); }
  bool IsWaitedFor() const override { return true; }

 private:
  ClusterEnvironment* const owner_;
  const uint64_t id_;
};

void ClusterEnvironment::Send(uint64_t id, kv::Request request,
                              uint32_t timeout_ms) {
  const auto call = std::make_shared<Call>(this, id, std::move(request));
  // 0 would be the client's default.
  call->deadline = client_->DeadlineIn(static_cast<int>(
      std::clamp<uint32_t>(timeout_ms, 1, client::kMaxTimeoutMs)));
  if (client_->Submit(call) != KV739_OK) call->Finished();
}

void ClusterEnvironment::Complete(Completion completion) {
  bool is_first = false;
  {
    const std::lock_guard lock(mutex_);
    is_first = completions_.empty();
    completions_.push_back(std::move(completion));
  }
  if (is_first) eventfd_write(completed_.get(), 1);
}

std::vector<backup::Environment::Completion>
ClusterEnvironment::TakeCompletions() {
  eventfd_t ignored = 0;
  eventfd_read(completed_.get(), &ignored);
  const std::lock_guard lock(mutex_);
  return std::exchange(completions_, {});
}

// Otherwise a wrong address would mean a minute of silence.
void ClusterEnvironment::NoteFirstContact(const kv::Result& result) {
  if (std::exchange(contact_noted_, true)) return;
  if (result.code == kv::Code::kUnavailable ||
      result.code == kv::Code::kTimeout) {
    reporter_.Warn(result.message + "; retrying until --timeout");
  }
}

std::vector<backup::Environment::Completion> ClusterEnvironment::Wait(
    uint64_t until_micros) {
  while (true) {
    std::vector<Completion> taken = TakeCompletions();
    const uint64_t now = NowMicros();
    if (!taken.empty()) NoteFirstContact(taken.front().result);
    if (!taken.empty() || now >= until_micros) return taken;
    if (stop_requested() && !std::exchange(stop_seen_, true)) return taken;
    std::array<pollfd, 2> events = {
        {{completed_.get(), POLLIN, 0},
         {stop_seen_ ? -1 : StopDescriptor(), POLLIN, 0}}};
    const timespec left = absl::ToTimespec(absl::Microseconds(
        std::min<uint64_t>(until_micros - now, 3'600'000'000)));
    ppoll(events.data(), events.size(), &left, nullptr);
  }
}

backup::ServerSurvey ClusterEnvironment::SurveyServers() {
  backup::ServerSurvey survey;
  const absl::StatusOr<ClusterClient*> cluster = reporter_.context().Cluster();
  if (!cluster.ok()) return survey;
  v1::RecoverRequest request;  // the first step of a plan, which only reads
  request.set_step(kv::EncodeRecoveryRequest(kv::SurveyServer()));
  uint64_t skew = UINT64_MAX;
  for (const ServerAnswer& server : (*cluster)->Ask(kPerServer).servers) {
    if (!server.status.ok()) continue;
    const uint64_t before = WallMillis();
    const auto response =
        (*cluster)->Call<v1::RecoverResponse>(server.address, request, {});
    if (!response.ok()) continue;
    const auto report = kv::DecodeFields<kv::SurveyReport>(response->result());
    if (!report) continue;
    survey.earlier_generations = report->map.recovery.earlier_generations;
    const uint64_t after = std::max(before, WallMillis());
    const uint64_t nearest = std::clamp(report->unix_ms, before, after);
    skew = std::min(skew, std::max(nearest, report->unix_ms) -
                              std::min(nearest, report->unix_ms));
    survey.clock_skew_ms = skew;
    if (skew <= backup::kMaxClockSkewMs) break;
  }
  return survey;
}

absl::StatusOr<std::unique_ptr<client::Client>> MakeClient(
    const Context& context) {
  const Options& given = context.options;
  absl::StatusOr<std::string> name =
      kv::FindClusterOrDefault(given.config, context.io.env);
  if (!name.ok()) return name.status();
  const absl::StatusOr<kv::ClientSecurity> security =
      kv::FindSecurity(given.security, context.io.env, &*name);
  if (!security.ok()) return security.status();
  auto tls = kv::MakeTls(*security);
  if (!tls.ok()) return tls.status();
  const absl::StatusOr<kv::ClusterFile> file = kv::LoadCluster(*name);
  if (!file.ok()) return file.status();
  client::Client::Options options;
  options.connect_timeout_ms = given.connect_timeout_ms > 0
                                   ? given.connect_timeout_ms
                                   : client::kDefaultConnectTimeoutMs;
  options.security = {*std::move(tls), security->prefers(), security->token};
  options.security.uncounted = true;
  options.source = kv::ServerSource(*name);
  return client::Client::Make(kv::InitialClusterMap(*file), options);
}

}  // namespace

absl::StatusOr<std::unique_ptr<backup::Environment>> OpenCluster(
    Reporter* reporter, PointHandler on_point) {
  const int event_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
  if (event_fd < 0) return absl::ErrnoToStatus(errno, "eventfd");
  auto client = MakeClient(reporter->context());
  if (!client.ok()) {
    close(event_fd);
    return absl::InvalidArgumentError(client.status().message());
  }
  return std::make_unique<ClusterEnvironment>(reporter, std::move(on_point),
                                              event_fd, *std::move(client));
}

std::string OwnTokenHash(const Context& context) {
  absl::StatusOr<std::string> name =
      kv::FindClusterOrDefault(context.options.config, context.io.env);
  if (!name.ok()) return "";
  const absl::StatusOr<kv::ClientSecurity> security =
      kv::FindSecurity(context.options.security, context.io.env, &*name);
  return security.ok() && !security->token.empty() ? HashToken(security->token)
                                                   : "";
}

}  // namespace kv739::command

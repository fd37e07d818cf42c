#include "server/frontend/http/admin/admin_calls.h"

#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "client/admin/report/await_map.h"
#include "client/admin/report/check_cluster.h"
#include "client/admin/report/check_view.h"
#include "server/auth/requester.h"
#include "server/base/clock.h"
#include "server/frontend/http/admin/namespaces.h"
#include "server/frontend/http/answer.h"
#include "server/frontend/http/request.h"
#include "server/http/error.h"
#include "server/http/exceptions.h"

namespace kv739::http_frontend {
namespace {

// With the wait in the queue; shorter than http::Limits::answer_time.
constexpr absl::Duration kCheckTime = absl::Seconds(12);
constexpr absl::Duration kLeastCheckTime = absl::Seconds(1);

http::Response TooManyAdminCalls() {
  return http::Error(503, "unavailable", "too many admin calls are in progress",
                     "retry later");
}

http::Response AnswerOf(const absl::Status& status) {
  if (status.ok()) return EmptyAnswer();
  if (absl::IsNotFound(status)) {
    return http::Error(404, "no_such_move", status.message(), "see /v1/status");
  }
  if (absl::IsFailedPrecondition(status) || absl::IsAborted(status)) {
    return http::Error(409, "refused", status.message(), "see /v1/status");
  }
  if (absl::IsPermissionDenied(status) || absl::IsUnauthenticated(status)) {
    return http::Error(403, "denied", status.message(),
                       "check the security settings of the servers");
  }
  // The change is the same however often it is made.
  return http::Error(503, "unavailable", status.message(), "retry the request");
}

template <typename Response, typename Request>
auto MetadataCall(const std::string& server, const Request& change) {
  return [server, change](admin::ClusterClient* client,
                          const std::string* requester) {
    const absl::StatusOr<Response> response = client->Change<Response>(
        {server}, change,
        {.timeout = admin::kPerChange, .requester = requester});
    return AnswerOf(response.status());
  };
}

http::Response NamespaceAnswerOf(const absl::Status& status) {
  if (absl::IsInvalidArgument(status)) return BadRequest(status);
  if (absl::IsNotFound(status)) return NoSuchNamespace();
  return AnswerOf(status);
}

template <typename Response, typename Request>
auto NamespaceCall(const std::string& server, const Request& change) {
  return [server, change](admin::ClusterClient* client,
                          const std::string* requester) {
    const absl::StatusOr<Response> response = client->Change<Response>(
        {server}, change,
        {.timeout = admin::kPerChange, .requester = requester});
    if (response.ok()) admin::AwaitMap(client, response->epoch());
    return NamespaceAnswerOf(response.status());
  };
}

}  // namespace

void AdminCalls::Run(const RouteRequest& request, Call call,
                     http::Reply reply) {
  const std::lock_guard lock(mutex_);
  if (stopped_) return reply(Stopping());
  if (calls_.load() >= kMaxCalls) return reply(TooManyAdminCalls());
  ++calls_;
  if (thread_ == nullptr) {
    thread_ = std::make_unique<server::BackgroundThread>();
  }
  // In a pointer, since a job that is never run must answer too.
  const auto owner = std::shared_ptr<http::Reply>(
      new http::Reply(std::move(reply)), [](http::Reply* left) {
        if (*left) (*left)(Stopping());
        delete left;
      });
  thread_->Run(
      [this, call = std::move(call), owner,
       requester = server::EncodeRequester({request.caller, request.client})] {
        const auto client = state_->Client();
        if (client == nullptr) return;
        http::Response response =
            Failure(kv::Failure(kv::Code::kInternal, "internal error"));
        http::RunCatching([&] { response = call(client.get(), &requester); });
        std::exchange(*owner, nullptr)(std::move(response));
        --calls_;
      });
}

void AdminCalls::SetBalancing(const RouteRequest& request, http::Reply reply) {
  const auto body = ParseObject(request.body, {"state"});
  if (!body.ok()) return reply(BadRequest(body.status()));
  const auto state = body->find("state");
  const bool on = state != body->end() && *state == "on";
  if (!on && (state == body->end() || *state != "paused")) {
    return reply(BadRequest(
        absl::InvalidArgumentError("'state' must be \"on\" or \"paused\"")));
  }
  v1::SetBalancingRequest change;
  change.set_paused(!on);
  Run(request, MetadataCall<v1::SetBalancingResponse>(server_, change),
      std::move(reply));
}

void AdminCalls::CancelMove(const RouteRequest& request, http::Reply reply) {
  uint64_t move = 0;
  if (!absl::SimpleAtoi(request.Tail(), &move)) {
    return reply(BadRequest(absl::InvalidArgumentError(
        "the move id must be a number; /v1/status lists the moves")));
  }
  v1::CancelMoveRequest change;
  change.set_move(move);
  Run(request, MetadataCall<v1::CancelMoveResponse>(server_, change),
      std::move(reply));
}

void AdminCalls::AddNamespace(const RouteRequest& request, http::Reply reply) {
  const auto change = ParseAddNamespace(request);
  if (!change.ok()) return reply(BadRequest(change.status()));
  Run(request, NamespaceCall<v1::AddNamespaceResponse>(server_, *change),
      std::move(reply));
}

void AdminCalls::ChangeNamespace(const RouteRequest& request,
                                 http::Reply reply) {
  const auto change = ParseChangeNamespace(request);
  if (!change.ok()) return reply(BadRequest(change.status()));
  Run(request, NamespaceCall<v1::ChangeNamespaceResponse>(server_, *change),
      std::move(reply));
}

void AdminCalls::RemoveNamespace(const RouteRequest& request,
                                 http::Reply reply) {
  const absl::StatusOr<std::string> name = NamespaceInPath(request);
  if (!name.ok()) return reply(BadRequest(name.status()));
  v1::RemoveNamespaceRequest change;
  change.set_name(*name);
  Run(request, NamespaceCall<v1::RemoveNamespaceResponse>(server_, change),
      std::move(reply));
}

void AdminCalls::Check(const RouteRequest& request, http::Reply reply) {
  Run(
      request,
      [end = server::MonotonicTime() + kCheckTime](
          admin::ClusterClient* client, const std::string* requester) {
        const absl::Duration left = end - server::MonotonicTime();
        if (left < kLeastCheckTime) return TooManyAdminCalls();
        const auto view =
            admin::CheckCluster(client, std::nullopt, left, requester);
        return view.ok() ? JsonAnswer(admin::CheckJson(*view))
                         : AnswerOf(view.status());
      },
      std::move(reply));
}

void AdminCalls::Stop() {
  std::unique_ptr<server::BackgroundThread> thread;
  {
    const std::lock_guard lock(mutex_);
    stopped_ = true;
    thread = std::move(thread_);
  }
  thread.reset();
}

}  // namespace kv739::http_frontend

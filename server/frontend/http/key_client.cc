#include "server/frontend/http/key_client.h"

#include <memory>
#include <utility>

#include "absl/strings/str_cat.h"
#include "kv/text/operation_json.h"
#include "server/frontend/http/answer.h"
#include "server/http/exceptions.h"
#include "server/request/watch_opener.h"

namespace kv739::http_frontend {
namespace {

class WaitingRoute final : public server::ForwardedCaller {
 public:
  WaitingRoute(KeyClient::Done done, bool quick, server::RequestCounts* counts)
      : done_(std::move(done)), quick_(quick), counts_(counts) {}

  // An exception must not reach the dispatcher; its request times out instead.
  void Deliver(kv::Result result) override {
    counts_->Add(server::FrontEnd::kHttp, result.code);
    http::RunCatching([&] { std::exchange(done_, nullptr)(result); });
  }
  void Flush() override {}
  bool IsQuick() const override { return quick_; }

 private:
  KeyClient::Done done_;
  const bool quick_;
  server::RequestCounts* const counts_;
};

}  // namespace

KeyClient::KeyClient(const server::Dispatcher* dispatcher,
                     const http::Request& request)
    : dispatcher_(dispatcher), sender_(std::make_shared<server::Sender>()) {
  sender_->front_end = server::FrontEnd::kHttp;
  sender_->requester = {request.caller, request.client};
  dispatcher->Authenticate(sender_.get());
  if (!sender_->free) {
    sender_->route = absl::StrCat(request.method, " ", request.path);
  }
}

absl::Status KeyClient::UseView(absl::string_view token) {
  return SetOption(kv::Option::kView, token, &view_);
}

KeyClient KeyClient::Admitted() const {
  KeyClient admitted = *this;
  admitted.sender_ = std::make_shared<server::Sender>(*sender_);
  admitted.sender_->billing = server::Billing::kCounted;
  return admitted;
}

void KeyClient::Execute(kv::Request request, Done done,
                        Callback callback) const {
  if (view_.mask() != 0) request.options = view_;
  dispatcher_->Execute(*sender_, server::Operation{std::move(request)},
                       std::make_shared<WaitingRoute>(
                           std::move(done), callback == Callback::kQuick,
                           dispatcher_->counts().get()));
}

void KeyClient::RunRange(server::RangeTask task,
                         std::shared_ptr<server::RangeCaller> caller) const {
  task.options = view_;
  server::RunRange(dispatcher_, *sender_, task, std::move(caller));
}

void KeyClient::Count(kv::Code outcome) const {
  dispatcher_->counts()->Add(server::FrontEnd::kHttp, outcome);
}

kv::Watch::Execute KeyClient::WatchExecutor() const {
  return [execute = server::WatchExecutor(dispatcher_, *sender_),
          counts = dispatcher_->counts().get()](
             kv::Request request, absl::AnyInvocable<void(kv::Result)> done) {
    execute(std::move(request),
            [counts, done = std::move(done)](kv::Result result) mutable {
              counts->Add(server::FrontEnd::kHttp, result.code);
              done(std::move(result));
            });
  };
}

std::optional<http::Response> KeyClient::Deny(
    const kv::Request& request) const {
  const std::optional<kv::Result> rejection =
      dispatcher_->Authorize(*sender_, request);
  if (!rejection) return std::nullopt;
  Count(rejection->code);
  return Failure(*rejection);
}

}  // namespace kv739::http_frontend

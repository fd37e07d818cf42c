#include "server/frontend/redis/engine/remote_owner.h"

#include <memory>

namespace kv739::redis {

RemoteOwner::~RemoteOwner() {
  Deliver(request_.Rejection(kv::Code::kUnknown, "the server is stopping"));
}

void RemoteOwner::Deliver(kv::Result result) {
  if (ended_ || request_.sink == nullptr) return;
  const std::shared_ptr<server::ReplySink> sink = std::move(request_.sink);
  result.group = request_.group;
  sink->Deliver(std::move(result));
  sink->Flush();
}

void RemoteOwner::Answer(std::string outcome) {
  kv::Result result = request_.Rejection(kv::Code::kOk, "");
  result.value = std::move(outcome);
  Deliver(std::move(result));
  Settle();
}

void RemoteOwner::Reject(kv::Code code, std::string message) {
  Deliver(request_.Rejection(code, std::move(message)));
  Settle();
}

void RemoteOwner::Settle() {
  if (std::exchange(ended_, true)) return;
  request_.settles = true;
  on_end_(std::move(request_));
}

}  // namespace kv739::redis

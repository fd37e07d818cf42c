#include "client/link/grpc_map_call.h"

#include <chrono>
#include <utility>

#include "client/link/grpc_call.h"
#include "client/wire.h"
#include "proto/grpc_clock.h"

namespace kv739::client {

GrpcMapCall::GrpcMapCall(const std::string& address,
                         std::shared_ptr<grpc::Channel> channel,
                         grpc::CompletionQueue* queue,
                         std::function<void()> done)
    : address_(address),
      channel_(std::move(channel)),
      queue_(queue),
      done_(std::move(done)) {
  for (grpc::ClientContext* context : {&ask_map_.context, &ask_name_.context}) {
    context->set_deadline(At(std::chrono::steady_clock::now() +
                             std::chrono::microseconds(kMapTimeout)));
  }
}

void GrpcMapCall::Start() {
  ask_map_.rpc = Begin<v1::GetMapResponse>(channel_, kGetMap, &ask_map_.context,
                                           v1::GetMapRequest(), queue_);
  Give();
  ask_map_.rpc->Finish(&ask_map_.response, &ask_map_.status, this);
}

void GrpcMapCall::Cancel() {
  ask_map_.context.TryCancel();
  ask_name_.context.TryCancel();
}

void GrpcMapCall::Done(bool) {
  if (ask_name_.rpc == nullptr) {
    if (ask_map_.status.ok()) map_ = ReadMap(ask_map_.response);
    const auto address = kv::Address::Parse(address_);
    if (map_ != nullptr && address.ok() &&
        map_->FindNode(*address) == nullptr) {
      AskName();
      return;
    }
  } else if (ask_name_.status.ok()) {
    name_ = ask_name_.response.address();
  }
  const std::function<void()> done = std::move(done_);
  done();
}

void GrpcMapCall::AskName() {
  ask_name_.rpc = Begin<v1::GetStatusResponse>(
      channel_, kGetStatus, &ask_name_.context, v1::GetStatusRequest(), queue_);
  Give();
  ask_name_.rpc->Finish(&ask_name_.response, &ask_name_.status, this);
}

}  // namespace kv739::client

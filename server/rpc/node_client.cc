#include "server/rpc/node_client.h"

#include <grpcpp/client_context.h>

#include <algorithm>
#include <memory>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "proto/grpc_channel.h"
#include "raft/v1/raft.grpc.pb.h"
#include "server/rpc/grpc_status.h"

namespace kv739::server {
namespace {

namespace wire = ::raft::v1;

// The largest map is far below that.
constexpr int kMaxAnswerBytes = 16 << 20;

class Asking {
 public:
  Asking(const std::string& address, absl::Duration timeout,
         GrpcSecurity* security)
      : address_(address),
        security_(security),
        stub_(wire::Raft::NewStub(MakeChannel(address, security))) {
    context_.set_deadline(absl::ToChronoTime(absl::Now() + timeout));
  }
  wire::Raft::Stub* stub() { return stub_.get(); }
  grpc::ClientContext* context() { return &context_; }
  absl::Status Error(const grpc::Status& status) const {
    const absl::Status plain = FromGrpcStatus(status);
    if (absl::IsUnavailable(plain) && security_ != nullptr) {
      security_->Failed(address_);
    }
    return absl::Status(plain.code(),
                        absl::StrCat(address_, ": ", plain.message()));
  }

 private:
  static std::shared_ptr<grpc::Channel> MakeChannel(const std::string& address,
                                                    GrpcSecurity* security) {
    grpc::ChannelArguments arguments;
    arguments.SetMaxReceiveMessageSize(kMaxAnswerBytes);
    return OpenChannel(address,
                       security == nullptr ? grpc::InsecureChannelCredentials()
                                           : security->For(address),
                       arguments);
  }

  const std::string address_;
  GrpcSecurity* const security_;
  const std::unique_ptr<wire::Raft::Stub> stub_;
  grpc::ClientContext context_;
};

}  // namespace

absl::StatusOr<InquireAnswer> InquireAt(const std::string& address,
                                        const std::string& own_address,
                                        absl::Duration timeout,
                                        uint64_t incarnation,
                                        GrpcSecurity* security) {
  Asking asking(address, timeout, security);
  wire::InquireRequest request;
  request.set_address(own_address);
  request.set_incarnation(incarnation);
  wire::InquireResponse response;
  const grpc::Status status =
      asking.stub()->Inquire(asking.context(), request, &response);
  if (!status.ok()) return asking.Error(status);
  return InquireAnswer{response.cluster_id(),
                       std::move(*response.mutable_map()), response.met(),
                       response.is_new(), response.met_as_another()};
}

absl::StatusOr<JoinAnswer> JoinAt(const std::string& address,
                                  const JoinCall& call, absl::Duration timeout,
                                  GrpcSecurity* security) {
  Asking asking(address, timeout, security);
  wire::JoinRequest request;
  request.set_cluster_id(call.cluster_id);
  request.set_node(call.node.value());
  request.set_address(call.address);
  request.set_metrics_port(call.metrics_port);
  request.set_http_port(call.http_port);
  wire::JoinResponse response;
  const grpc::Status status =
      asking.stub()->Join(asking.context(), request, &response);
  if (!status.ok()) return asking.Error(status);
  return JoinAnswer{std::move(*response.mutable_leader()),
                    std::move(*response.mutable_map())};
}

}  // namespace kv739::server

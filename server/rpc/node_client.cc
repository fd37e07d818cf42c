#include "server/rpc/node_client.h"

#include <grpcpp/client_context.h>

#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "kv/net/dialer.h"
#include "proto/grpc_channel.h"
#include "raft/v1/raft.grpc.pb.h"
#include "server/rpc/grpc_status.h"

namespace kv739::server {
namespace {

namespace wire = ::raft::v1;

// The largest map is far below that.
constexpr int kMaxAnswerBytes = 16 << 20;

template <typename Request, typename Response>
absl::Status AskNode(const std::string& address, absl::Duration timeout,
                     GrpcSecurity* security,
                     grpc::Status (wire::Raft::Stub::*method)(
                         grpc::ClientContext*, const Request&, Response*),
                     const Request& request, Response* response) {
  grpc::ChannelArguments arguments;
  arguments.SetMaxReceiveMessageSize(kMaxAnswerBytes);
  const auto channel =
      OpenChannel(address,
                  security == nullptr ? grpc::InsecureChannelCredentials()
                                      : security->For(address),
                  arguments);
  wire::Raft::Stub stub(channel);
  grpc::ClientContext context;
  context.set_deadline(absl::ToChronoTime(absl::Now() + timeout));
  absl::Status status =
      FromGrpcStatus((stub.*method)(&context, request, response));
  if (status.ok()) return status;
  if (channel->GetState(false) == GRPC_CHANNEL_CONNECTING) {
    FindDetours({address});  // for the next attempt
  }
  if (absl::IsUnavailable(status) && security != nullptr) {
    security->Failed(address);
  }
  return {status.code(),
          absl::StrCat(address, ": ",
                       status.message().empty()
                           ? absl::StatusCodeToString(status.code())
                           : status.message())};
}

}  // namespace

absl::StatusOr<InquireAnswer> InquireAt(const std::string& address,
                                        const InquireCall& call,
                                        absl::Duration timeout,
                                        GrpcSecurity* security) {
  wire::InquireRequest request;
  request.set_address(call.address);
  request.set_incarnation(call.incarnation);
  request.set_map(call.map);
  request.set_process(call.process);
  request.set_new_address(call.new_address);
  for (const auto& [node, incarnation] : call.incarnations) {
    (*request.mutable_incarnations())[node.value()] = incarnation;
  }
  wire::InquireResponse response;
  absl::Status status = AskNode(address, timeout, security,
                                &wire::Raft::Stub::Inquire, request, &response);
  if (!status.ok()) return status;
  InquireAnswer answer{response.cluster_id(),
                       std::move(*response.mutable_map()),
                       response.met(),
                       response.is_new(),
                       response.met_as_another(),
                       response.incarnation()};
  answer.connected = response.connected();
  answer.follows_move = response.follows_move();
  for (const auto& [node, incarnation] : response.vouched()) {
    answer.vouched[raft::NodeId(node)] = incarnation;
  }
  return answer;
}

absl::StatusOr<JoinAnswer> JoinAt(const std::string& address,
                                  const JoinCall& call, absl::Duration timeout,
                                  GrpcSecurity* security) {
  wire::JoinRequest request;
  request.set_cluster_id(call.cluster_id);
  request.set_node(call.node.value());
  request.set_address(call.address);
  request.set_metrics_port(call.metrics_port);
  request.set_http_port(call.http_port);
  wire::JoinResponse response;
  absl::Status status = AskNode(address, timeout, security,
                                &wire::Raft::Stub::Join, request, &response);
  if (!status.ok()) return status;
  return JoinAnswer{std::move(*response.mutable_leader()),
                    std::move(*response.mutable_map())};
}

}  // namespace kv739::server

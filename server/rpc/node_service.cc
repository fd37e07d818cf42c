#include "server/rpc/node_service.h"

#include <limits>
#include <memory>
#include <utility>

#include "absl/strings/str_cat.h"
#include "kv/cluster/cluster_file.h"
#include "server/rpc/admin_service.h"
#include "server/rpc/grpc_status.h"

namespace kv739::server {
namespace {

namespace wire = ::raft::v1;

absl::Status CheckAddress(const std::string& address) {
  if (address.size() > NodeService::kMaxAddressBytes) {
    return absl::InvalidArgumentError(
        absl::StrCat("invalid address of ", address.size(), " bytes"));
  }
  return kv::Address::Parse(address).status();
}

absl::Status CheckPort(uint32_t port) {
  if (port <= std::numeric_limits<uint16_t>::max()) return absl::OkStatus();
  return absl::InvalidArgumentError(absl::StrCat("invalid port ", port));
}

// What is wrong with the request by itself.
absl::Status CheckJoin(const wire::JoinRequest& request, uint64_t cluster_id) {
  if (request.cluster_id() != cluster_id) {
    return absl::FailedPreconditionError(absl::StrCat(
        "the request is for cluster ", absl::Hex(request.cluster_id()),
        ", but this server is in cluster ", absl::Hex(cluster_id)));
  }
  if (request.node() == 0)
    return absl::InvalidArgumentError("invalid node id 0");
  absl::Status status = CheckAddress(request.address());
  if (status.ok()) status = CheckPort(request.metrics_port());
  if (status.ok()) status = CheckPort(request.http_port());
  return status;
}

}  // namespace

NodeService::NodeService(RpcLoop* loop, UnaryMethods* service, Rules rules)
    : rules_(std::move(rules)),
      inquire_(loop, kArmedCalls, kMaxCalls, service, "Inquire",
               [this](InquirePool::Call* call) { Inquire(call); }),
      join_(loop, kArmedCalls, kMaxCalls, service, "Join",
            [this](JoinPool::Call* call) { Join(call); }) {}

void NodeService::Start() {
  inquire_.Start();
  join_.Start();
}

void NodeService::Release() {
  inquire_.Release();
  join_.Release();
}

void NodeService::Inquire(InquirePool::Call* call) {
  absl::Status status = CheckAddress(call->request().address());
  if (status.ok() && !call->request().new_address().empty()) {
    status = CheckAddress(call->request().new_address());
  }
  if (status.ok() && !rules_.inquire) {
    status = absl::UnavailableError("this server does not accept inquiries");
  }
  if (!status.ok()) {
    call->Finish(ToGrpcStatus(status));
    return;
  }
  const wire::InquireRequest& request = call->request();
  InquireCall inquiry{request.address(), request.incarnation(), request.map()};
  inquiry.process = request.process();
  inquiry.new_address = request.new_address();
  for (const auto& [node, incarnation] : request.incarnations()) {
    inquiry.incarnations[raft::NodeId(node)] = incarnation;
  }
  if (request.process() != 0 && rules_.on_offer) {
    rules_.on_offer(request.address(), request.process(),
                    HostOfPeer(call->context().peer()));
  }
  InquireAnswer answer = rules_.inquire(inquiry);
  call->response().set_cluster_id(answer.cluster_id);
  call->response().set_map(std::move(answer.map));
  call->response().set_met(answer.met);
  call->response().set_is_new(answer.is_new);
  call->response().set_met_as_another(answer.met_as_another);
  call->response().set_connected(answer.connected);
  call->response().set_follows_move(answer.follows_move);
  for (const auto& [node, incarnation] : answer.vouched) {
    (*call->response().mutable_vouched())[node.value()] = incarnation;
  }
  call->Finish(grpc::Status::OK);
}

void NodeService::Join(JoinPool::Call* call) {
  const wire::JoinRequest& request = call->request();
  absl::Status status = CheckJoin(request, rules_.cluster_id);
  if (status.ok() && !rules_.join) {
    status =
        absl::UnavailableError("this server does not accept join requests");
  }
  if (status.ok() && call->overloaded()) {
    status = absl::ResourceExhaustedError("too many calls are in progress");
  }
  if (!status.ok()) {
    call->Finish(ToGrpcStatus(status));
    return;
  }
  JoinCall join;
  join.cluster_id = request.cluster_id();
  join.node = raft::NodeId(request.node());
  join.address = request.address();
  join.metrics_port = static_cast<uint16_t>(request.metrics_port());
  join.http_port = static_cast<uint16_t>(request.http_port());
  rules_.join(std::move(join), [call = call->shared_from_this()](
                                   absl::StatusOr<JoinAnswer> answer) {
    if (!answer.ok()) {
      call->Finish(ToGrpcStatus(answer.status()));
      return;
    }
    call->response().set_leader(std::move(answer->leader));
    call->response().set_map(std::move(answer->map));
    call->Finish(grpc::Status::OK);
  });
}

}  // namespace kv739::server

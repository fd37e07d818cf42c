#include "server/rpc/admin_service.h"

#include <memory>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/strip.h"
#include "proto/grpc_tls.h"
#include "server/membership/forced_cancel.h"
#include "server/membership/group_changes.h"
#include "server/membership/zone_spread.h"
#include "server/rpc/admin_answer.h"

namespace kv739::server {
namespace {

// The one that has the address now.
const kv::NodeInfo* FindNode(const kv::ClusterMap& map,
                             absl::string_view address) {
  const auto parsed = kv::Address::Parse(address);
  return parsed.ok() ? map.FindNode(*parsed) : nullptr;
}

}  // namespace

std::string HostOfPeer(absl::string_view peer) {
  const bool v6 = absl::ConsumePrefix(&peer, "ipv6:");
  if (!v6 && !absl::ConsumePrefix(&peer, "ipv4:")) return "";
  // Brackets, and the % before a link, come as they are or percent-encoded.
  return absl::StrReplaceAll(
      peer.substr(0, peer.rfind(':')),
      {{"%5B", ""}, {"%5D", ""}, {"[", ""}, {"]", ""}, {"%25", "%"}});
}

absl::StatusOr<kv::SupervisorRequest> ToSupervisorRequest(
    const v1::StartServerRequest& request) {
  auto server = kv::Address::Parse(request.server());
  const absl::Status valid =
      server.ok() ? kv::CheckZone(request.zone()) : server.status();
  if (!valid.ok()) return valid;
  return kv::SupervisorRequest{
      request.only_ask() ? kv::SupervisorRequest::Verb::kStatus
                         : kv::SupervisorRequest::Verb::kStart,
      *std::move(server), request.is_new(), request.replace(), request.zone()};
}

template <typename Request, typename Response>
void AdminService::AddMethod(absl::string_view name,
                             Method<Request, Response> method) {
  pools_.push_back(std::make_shared<UnaryPool<Request, Response>>(
      loop_, kArmedCalls, kMaxCalls, &service_, name,
      [this, method](UnaryCall<Request, Response>* call) {
        (this->*method)(call);
      }));
}

AdminService::AdminService(RpcLoop* loop, Rules rules)
    : loop_(loop), rules_(std::move(rules)) {
  AddMethod("Die", &AdminService::Die);
  AddMethod("TransferLeader", &AdminService::TransferLeader);
  AddMethod("RemoveServer", &AdminService::RemoveServer);
  AddMethod("RemoveServers", &AdminService::RemoveServers);
  AddMethod("SetMembers", &AdminService::SetMembers);
  AddMethod("MoveSlots", &AdminService::MoveSlots);
  AddMethod("CancelMove", &AdminService::CancelMove);
  AddMethod("AddGroup", &AdminService::AddGroup);
  AddMethod("RemoveGroup", &AdminService::RemoveGroup);
  AddMethod("SetBalancing", &AdminService::SetBalancing);
  AddMethod("SetLeaderZone", &AdminService::SetLeaderZone);
  AddMethod("SetGroupSize", &AdminService::SetGroupSize);
  AddMethod("SetToken", &AdminService::SetToken);
  AddMethod("RemoveToken", &AdminService::RemoveToken);
  AddMethod("RevokeCertificates", &AdminService::RevokeCertificates);
  AddMethod("ListTokens", &AdminService::ListTokens);
  AddMethod("AddNamespace", &AdminService::AddNamespace);
  AddMethod("ChangeNamespace", &AdminService::ChangeNamespace);
  AddMethod("RemoveNamespace", &AdminService::RemoveNamespace);
  AddMethod("StartServer", &AdminService::StartServer);
  AddMethod("ServerSettings", &AdminService::ServerSettings);
  AddMethod("Recover", &AdminService::Recover);
  AddMethod("Check", &AdminService::Check);
  AddMethod("Compact", &AdminService::Compact);
  AddMethod("Cut", &AdminService::Cut);
  AddMethod("RaiseVersionFloor", &AdminService::RaiseVersionFloor);
}

void AdminService::Start() {
  for (const auto& pool : pools_) pool->Start();
}

void AdminService::Release() {
  for (const auto& pool : pools_) pool->Release();
}

void AdminService::Die(UnaryCall<v1::DieRequest, v1::DieResponse>* call) {
  if (!rules_.allow_die) {
    return call->Finish(grpc::Status(grpc::StatusCode::PERMISSION_DENIED,
                                     "disabled by the setting allow_die"));
  }
  if (!call->request().clean()) {
    call->Note(absl::OkStatus());  // Finish() is not reached
    rules_.exit_now();
  } else {
    call->RunAfterwards(rules_.stop);
  }
  call->Finish(grpc::Status::OK);
}

void AdminService::TransferLeader(
    UnaryCall<v1::TransferLeaderRequest, v1::TransferLeaderResponse>* call) {
  if (Refuses(call)) return;
  raft::NodeId target;
  const std::shared_ptr<const kv::ClusterMap> map = loop_->handler()->map();
  if (!call->request().target().empty()) {
    const kv::NodeInfo* node = FindNode(*map, call->request().target());
    if (node == nullptr) {
      call->Finish(
          grpc::Status(grpc::StatusCode::NOT_FOUND,
                       absl::StrCat("no server ", call->request().target(),
                                    " in the cluster map")));
      return;
    }
    target = node->id;
  }
  loop_->handler()->TransferLeadership(
      raft::GroupId(call->request().group()), target,
      [call = call->shared_from_this(),
       map](absl::StatusOr<raft::NodeId> leader) {
        if (!leader.ok()) {
          call->Finish(ToGrpcStatus(leader.status()));
          return;
        }
        const kv::NodeInfo* node = map->FindNode(*leader);
        if (node != nullptr) {
          call->response().set_leader(node->address.ToString());
        }
        call->Finish(grpc::Status::OK);
      });
}

bool AdminService::Refuses(AnyUnaryCall* call, bool supported,
                           absl::string_view feature) {
  grpc::Status may;
  if (call->overloaded()) {
    may = grpc::Status(grpc::StatusCode::RESOURCE_EXHAUSTED,
                       "too many calls are in progress");
  }
  if (may.ok() && !supported) {
    may = grpc::Status(grpc::StatusCode::UNIMPLEMENTED,
                       absl::StrCat("this server does not support ", feature));
  }
  if (!may.ok()) call->Finish(may);
  return !may.ok();
}

bool AdminService::RefusesChange(AnyUnaryCall* call) const {
  return Refuses(call, rules_.directory.propose != nullptr,
                 "cluster metadata changes");
}

void AdminService::SetMembers(
    UnaryCall<v1::SetMembersRequest, v1::SetMembersResponse>* call) {
  Change(call,
         [request = call->request(), is_there = rules_.directory.is_there](
             const kv::ClusterMap& map) -> absl::StatusOr<kv::DirectoryChange> {
           return PlanMembers(
               map, raft::GroupId(request.group()),
               {request.servers().begin(), request.servers().end()},
               {request.expected().begin(), request.expected().end()},
               is_there);
         });
}

void AdminService::MoveSlots(
    UnaryCall<v1::MoveSlotsRequest, v1::MoveSlotsResponse>* call) {
  Change(
      call,
      [call = call->shared_from_this(), is_there = rules_.directory.is_there](
          const kv::ClusterMap& map) -> absl::StatusOr<kv::DirectoryChange> {
        const v1::MoveSlotsRequest& request = call->request();
        auto plan = PlanMoves(map, request.slots(),
                              raft::GroupId(request.group()), is_there);
        if (!plan.ok()) return plan.status();
        call->response().mutable_moves()->Add(plan->ids.begin(),
                                              plan->ids.end());
        return std::move(plan->change);
      });
}

void AdminService::CancelMove(
    UnaryCall<v1::CancelMoveRequest, v1::CancelMoveResponse>* call) {
  if (call->request().force()) {
    ForceCancel(call);
    return;
  }
  Change(call,
         [move = call->request().move()](
             const kv::ClusterMap&) -> absl::StatusOr<kv::DirectoryChange> {
           return kv::CancelMove{move};
         });
}

void AdminService::ForceCancel(
    UnaryCall<v1::CancelMoveRequest, v1::CancelMoveResponse>* call) {
  if (RefusesChange(call)) return;
  ChangeMembersInSteps(
      loop_->handler(), rules_.directory,
      [move = call->request().move(),
       is_there = rules_.directory.is_there](const kv::ClusterMap& map) {
        return PlanForcedCancel(map, move, is_there);
      },
      FinishWith(call->shared_from_this()));
}

void AdminService::AddGroup(
    UnaryCall<v1::AddGroupRequest, v1::AddGroupResponse>* call) {
  // The response belongs to the call, and nobody else has it before the end.
  Change(
      call,
      [call = call->shared_from_this(),
       is_there = rules_.directory.responds ? rules_.directory.responds
                                            : rules_.directory.is_there](
          const kv::ClusterMap& map) -> absl::StatusOr<kv::DirectoryChange> {
        const auto& servers = call->request().servers();
        auto plan = PlanGroup(map, {servers.begin(), servers.end()}, is_there);
        if (!plan.ok()) return plan.status();
        for (uint32_t i = 0; i < map.groups_per_five; ++i) {
          call->response().add_groups(plan->id.value() + i);
        }
        return *std::move(plan);
      });
}

void AdminService::RemoveGroup(
    UnaryCall<v1::RemoveGroupRequest, v1::RemoveGroupResponse>* call) {
  Change(call,
         [request = call->request(), is_there = rules_.directory.is_there](
             const kv::ClusterMap& map) -> absl::StatusOr<kv::DirectoryChange> {
           return PlanDrain(map, raft::GroupId(request.group()), request.undo(),
                            is_there);
         });
}

void AdminService::SetBalancing(
    UnaryCall<v1::SetBalancingRequest, v1::SetBalancingResponse>* call) {
  Change(call,
         [paused = call->request().paused()](
             const kv::ClusterMap&) -> absl::StatusOr<kv::DirectoryChange> {
           return kv::SetBalancing{paused ? kv::Balancing::kPaused
                                          : kv::Balancing::kOn};
         });
}

void AdminService::SetLeaderZone(
    UnaryCall<v1::SetLeaderZoneRequest, v1::SetLeaderZoneResponse>* call) {
  Change(call,
         [zone = call->request().zone()](
             const kv::ClusterMap& map) -> absl::StatusOr<kv::DirectoryChange> {
           return PlanLeaderZone(map, zone);
         });
}

void AdminService::Compact(
    UnaryCall<v1::CompactRequest, v1::CompactResponse>* call) {
  if (Refuses(call, rules_.compact != nullptr, "compaction on request")) {
    return;
  }
  rules_.compact(
      [call = call->shared_from_this()](absl::StatusOr<CompactedSizes> sizes) {
        if (sizes.ok()) {
          call->response().set_bytes_before(sizes->bytes_before);
          call->response().set_bytes_after(sizes->bytes_after);
        }
        call->Finish(ToGrpcStatus(sizes.status()));
      });
}

void AdminService::StartServer(
    UnaryCall<v1::StartServerRequest, v1::StartServerResponse>* call) {
  if (Refuses(call)) return;
  auto request = ToSupervisorRequest(call->request());
  if (!request.ok()) {
    call->Finish(ToGrpcStatus(request.status()));
    return;
  }
  supervisor_.Ask(*std::move(request),
                  [call = call->shared_from_this()](
                      absl::StatusOr<kv::ServerProcess> known) {
                    if (known.ok()) {
                      call->response().set_pid(known->pid);
                      call->response().set_ended(known->how);
                    }
                    call->Finish(ToGrpcStatus(known.status()));
                  });
}

}  // namespace kv739::server

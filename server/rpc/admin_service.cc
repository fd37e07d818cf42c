#include "server/rpc/admin_service.h"

#include <memory>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/strip.h"
#include "proto/grpc_tls.h"
#include "server/membership/group_changes.h"
#include "server/os/local_address.h"
#include "server/rpc/admin_answer.h"

namespace kv739::server {
namespace {

// The one that has the address now.
const kv::NodeInfo* FindNode(const kv::ClusterMap& map,
                             absl::string_view address) {
  const auto parsed = kv::Address::Parse(address);
  return parsed.ok() ? map.FindNode(*parsed) : nullptr;
}

// "10.0.0.1" of gRPC's "ipv4:10.0.0.1:4711"; empty for other kinds of peer.
std::string HostOfPeer(absl::string_view peer) {
  const bool v6 = absl::ConsumePrefix(&peer, "ipv6:");
  if (!v6 && !absl::ConsumePrefix(&peer, "ipv4:")) return "";
  // Brackets, and the % before a link, come as they are or percent-encoded.
  return absl::StrReplaceAll(
      peer.substr(0, peer.rfind(':')),
      {{"%5B", ""}, {"%5D", ""}, {"[", ""}, {"]", ""}, {"%25", "%"}});
}

}  // namespace

bool IsPeerOfThisHost(absl::string_view peer) {
  return absl::StartsWith(peer, "unix:") || IsLocalAddress(HostOfPeer(peer));
}

AdminService::AdminService(RpcLoop* loop, Rules rules)
    : loop_(loop),
      rules_(std::move(rules)),
      die_(loop, kArmedCalls, kMaxCalls, &service_, "Die",
           [this](DiePool::Call* call) { Die(call); }),
      transfer_leader_(
          loop, kArmedCalls, kMaxCalls, &service_, "TransferLeader",
          [this](TransferPool::Call* call) { TransferLeader(call); }),
      remove_server_(loop, kArmedCalls, kMaxCalls, &service_, "RemoveServer",
                     [this](RemovePool::Call* call) { RemoveServer(call); }),
      remove_servers_(
          loop, kArmedCalls, kMaxCalls, &service_, "RemoveServers",
          [this](RemoveSeveralPool::Call* call) { RemoveServers(call); }),
      set_members_(loop, kArmedCalls, kMaxCalls, &service_, "SetMembers",
                   [this](MembersPool::Call* call) { SetMembers(call); }),
      move_slots_(loop, kArmedCalls, kMaxCalls, &service_, "MoveSlots",
                  [this](MovePool::Call* call) { MoveSlots(call); }),
      cancel_move_(loop, kArmedCalls, kMaxCalls, &service_, "CancelMove",
                   [this](CancelPool::Call* call) { CancelMove(call); }),
      add_group_(loop, kArmedCalls, kMaxCalls, &service_, "AddGroup",
                 [this](AddGroupPool::Call* call) { AddGroup(call); }),
      remove_group_(loop, kArmedCalls, kMaxCalls, &service_, "RemoveGroup",
                    [this](RemoveGroupPool::Call* call) { RemoveGroup(call); }),
      set_balancing_(loop, kArmedCalls, kMaxCalls, &service_, "SetBalancing",
                     [this](BalancingPool::Call* call) { SetBalancing(call); }),
      set_token_(loop, kArmedCalls, kMaxCalls, &service_, "SetToken",
                 [this](SetTokenPool::Call* call) { SetToken(call); }),
      remove_token_(loop, kArmedCalls, kMaxCalls, &service_, "RemoveToken",
                    [this](RemoveTokenPool::Call* call) { RemoveToken(call); }),
      list_tokens_(loop, kArmedCalls, kMaxCalls, &service_, "ListTokens",
                   [this](ListTokensPool::Call* call) { ListTokens(call); }),
      start_server_(loop, kArmedCalls, kMaxCalls, &service_, "StartServer",
                    [this](StartPool::Call* call) { StartServer(call); }),
      check_(loop, kArmedCalls, kMaxCalls, &service_, "Check",
             [this](CheckPool::Call* call) { Check(call); }),
      compact_(loop, kArmedCalls, kMaxCalls, &service_, "Compact",
               [this](CompactPool::Call* call) { Compact(call); }) {}

void AdminService::Start() {
  die_.Start();
  transfer_leader_.Start();
  remove_server_.Start();
  remove_servers_.Start();
  set_members_.Start();
  move_slots_.Start();
  cancel_move_.Start();
  add_group_.Start();
  remove_group_.Start();
  set_balancing_.Start();
  set_token_.Start();
  remove_token_.Start();
  list_tokens_.Start();
  start_server_.Start();
  check_.Start();
  compact_.Start();
}

void AdminService::Release() {
  die_.Release();
  transfer_leader_.Release();
  remove_server_.Release();
  remove_servers_.Release();
  set_members_.Release();
  move_slots_.Release();
  cancel_move_.Release();
  add_group_.Release();
  remove_group_.Release();
  set_balancing_.Release();
  set_token_.Release();
  remove_token_.Release();
  list_tokens_.Release();
  start_server_.Release();
  check_.Release();
  compact_.Release();
}

grpc::Status AdminService::Permitted(const grpc::ServerContext& context,
                                     HttpRoute route) const {
  // An operator by his certificate, which was looked at before this.
  const absl::StatusOr<Caller> caller = loop_->callers()->Of(context);
  if (caller.ok() && *caller != nullptr) return grpc::Status::OK;
  const std::string peer = context.peer();
  // That server has checked where its caller is. Anyone on its host who
  // imitates it gains nothing that its HTTP port does not offer.
  const bool forwarded = route == HttpRoute::kYes &&
                         context.client_metadata().count(kAskerMetadata) > 0 &&
                         rules_.is_server_host &&
                         rules_.is_server_host(HostOfPeer(peer));
  return ToGrpcStatus(
      rules_.trust.CheckAdmin(forwarded || IsPeerOfThisHost(peer), peer));
}

void AdminService::Die(DiePool::Call* call) {
  grpc::Status permitted = Permitted(call->context());
  if (permitted.ok() && !rules_.allow_die) {
    permitted = grpc::Status(grpc::StatusCode::PERMISSION_DENIED,
                             "disabled by the setting allow_die");
  }
  if (!permitted.ok()) {
    call->Finish(permitted);
    return;
  }
  if (!call->request().clean()) {
    call->Note(absl::OkStatus());  // Finish() is not reached
    rules_.exit_now();
  } else {
    call->RunAfterwards(rules_.stop);
  }
  call->Finish(grpc::Status::OK);
}

void AdminService::TransferLeader(TransferPool::Call* call) {
  const grpc::Status permitted = Permitted(call->context());
  if (!permitted.ok()) {
    call->Finish(permitted);
    return;
  }
  if (call->overloaded()) {
    call->Finish(grpc::Status(grpc::StatusCode::RESOURCE_EXHAUSTED,
                              "too many calls are in progress"));
    return;
  }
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

grpc::Status AdminService::MayChangeMembers(const grpc::ServerContext& context,
                                            bool overloaded,
                                            HttpRoute route) const {
  grpc::Status permitted = Permitted(context, route);
  if (!permitted.ok()) return permitted;
  if (overloaded) {
    return grpc::Status(grpc::StatusCode::RESOURCE_EXHAUSTED,
                        "too many calls are in progress");
  }
  if (!rules_.directory.propose) {
    return grpc::Status(
        grpc::StatusCode::UNIMPLEMENTED,
        "this server does not support cluster metadata changes");
  }
  return grpc::Status::OK;
}

bool AdminService::RefusesChange(AnyUnaryCall* call, HttpRoute route) const {
  const grpc::Status may =
      MayChangeMembers(call->context(), call->overloaded(), route);
  if (!may.ok()) call->Finish(may);
  return !may.ok();
}

void AdminService::SetMembers(MembersPool::Call* call) {
  if (RefusesChange(call)) return;
  ChangeMembers(
      loop_->handler(), rules_.directory,
      [request = call->request(), is_there = rules_.directory.is_there](
          const kv::ClusterMap& map) -> absl::StatusOr<kv::DirectoryChange> {
        return PlanMembers(
            map, raft::GroupId(request.group()),
            {request.servers().begin(), request.servers().end()},
            {request.expected().begin(), request.expected().end()}, is_there);
      },
      FinishWith(call->shared_from_this()));
}

void AdminService::MoveSlots(MovePool::Call* call) {
  if (RefusesChange(call)) return;
  const auto moves = std::make_shared<std::vector<uint64_t>>();
  ChangeMembers(
      loop_->handler(), rules_.directory,
      [request = call->request(), is_there = rules_.directory.is_there, moves](
          const kv::ClusterMap& map) -> absl::StatusOr<kv::DirectoryChange> {
        auto plan = PlanMoves(map, request.slots(),
                              raft::GroupId(request.group()), is_there);
        if (!plan.ok()) return plan.status();
        *moves = std::move(plan->ids);
        return std::move(plan->change);
      },
      [call = call->shared_from_this(), moves](DirectoryAnswer answer) {
        if (answer.status.ok()) {
          call->response().mutable_moves()->Add(moves->begin(), moves->end());
        }
        FinishWith(call)(std::move(answer));
      });
}

void AdminService::CancelMove(CancelPool::Call* call) {
  if (call->request().force()) {
    ForceCancel(call);
    return;
  }
  if (RefusesChange(call, HttpRoute::kYes)) return;
  ChangeMembers(
      loop_->handler(), rules_.directory,
      [move = call->request().move()](
          const kv::ClusterMap&) -> absl::StatusOr<kv::DirectoryChange> {
        return kv::CancelMove{move};
      },
      FinishWith(call->shared_from_this()));
}

void AdminService::AddGroup(AddGroupPool::Call* call) {
  if (RefusesChange(call)) return;
  // The response belongs to the call, and nobody else has it before the end.
  ChangeMembers(
      loop_->handler(), rules_.directory,
      [call = call->shared_from_this(), is_there = rules_.directory.is_there](
          const kv::ClusterMap& map) -> absl::StatusOr<kv::DirectoryChange> {
        const auto& servers = call->request().servers();
        auto plan = PlanGroup(map, {servers.begin(), servers.end()}, is_there);
        if (!plan.ok()) return plan.status();
        for (uint32_t i = 0; i < map.groups_per_five; ++i) {
          call->response().add_groups(plan->id.value() + i);
        }
        return *std::move(plan);
      },
      [call = call->shared_from_this()](DirectoryAnswer answer) {
        if (!answer.status.ok()) call->response().clear_groups();
        FinishWith(call)(std::move(answer));
      });
}

void AdminService::RemoveGroup(RemoveGroupPool::Call* call) {
  if (RefusesChange(call)) return;
  ChangeMembers(
      loop_->handler(), rules_.directory,
      [request = call->request(), is_there = rules_.directory.is_there](
          const kv::ClusterMap& map) -> absl::StatusOr<kv::DirectoryChange> {
        return PlanDrain(map, raft::GroupId(request.group()), request.undo(),
                         is_there);
      },
      FinishWith(call->shared_from_this()));
}

void AdminService::SetBalancing(BalancingPool::Call* call) {
  if (RefusesChange(call, HttpRoute::kYes)) return;
  ChangeMembers(
      loop_->handler(), rules_.directory,
      [paused = call->request().paused()](
          const kv::ClusterMap&) -> absl::StatusOr<kv::DirectoryChange> {
        return kv::SetBalancing{paused ? kv::Balancing::kPaused
                                       : kv::Balancing::kOn};
      },
      FinishWith(call->shared_from_this()));
}

void AdminService::StartServer(StartPool::Call* call) {
  const grpc::Status permitted = Permitted(call->context());
  if (!permitted.ok()) {
    call->Finish(permitted);
    return;
  }
  if (call->overloaded()) {
    call->Finish(grpc::Status(grpc::StatusCode::RESOURCE_EXHAUSTED,
                              "too many calls are in progress"));
    return;
  }
  const v1::StartServerRequest& request = call->request();
  auto server = kv::Address::Parse(request.server());
  if (!server.ok()) {
    call->Finish(ToGrpcStatus(server.status()));
    return;
  }
  const auto verb = request.only_ask() ? kv::SupervisorRequest::Verb::kStatus
                                       : kv::SupervisorRequest::Verb::kStart;
  supervisor_.Ask({verb, *std::move(server), request.is_new()},
                  [call = call->shared_from_this()](
                      absl::StatusOr<kv::ServerProcess> known) {
                    if (known.ok()) {
                      call->response().set_pid(known->pid);
                      call->response().set_ended(known->how);
                    }
                    call->Finish(known.ok() ? grpc::Status::OK
                                            : ToGrpcStatus(known.status()));
                  });
}

}  // namespace kv739::server

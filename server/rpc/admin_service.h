// kv739.v1.Admin. Threads as in key_value_service.h.
#ifndef KV739_SERVER_ADMIN_SERVICE_H_
#define KV739_SERVER_ADMIN_SERVICE_H_

#include <functional>
#include <string>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "kv739/v1/admin.grpc.pb.h"
#include "server/auth/host_trust.h"
#include "server/os/space_reclaimer.h"
#include "server/replica/audit/audit.h"
#include "server/rpc/propose_change.h"
#include "server/rpc/rpc_loop.h"
#include "server/rpc/supervisor_client.h"
#include "server/rpc/unary_call.h"

namespace kv739::server {

// Whether gRPC's name of a peer ("ipv4:127.0.0.1:4711") is an address of this
// host or a Unix socket. A host that calls itself by any of its addresses comes
// from that address, and the kernel lets nobody else come from one.
bool IsPeerOfThisHost(absl::string_view peer);

class AdminService {
 public:
  struct Rules {
    HostTrust trust;
    // Whether a connected server of the cluster has this numeric address.
    std::function<bool(absl::string_view host)> is_server_host;
    bool allow_die = true;
    // Die with clean = true, once the answer has left. Must not wait: it runs
    // in the loop thread.
    std::function<void()> stop;
    // Die with clean = false; _exit(1) in a server.
    std::function<void()> exit_now;
    // For changes of members and moves of slots; without it they are
    // UNIMPLEMENTED.
    DirectoryParts directory;
    // See RequestAudit(); without it Check is UNIMPLEMENTED.
    std::function<void(raft::GroupId,
                       absl::AnyInvocable<void(absl::StatusOr<AuditResult>)>)>
        check;
    // See HurryAudit(); without it audits take the time that they take.
    std::function<void(raft::GroupId, absl::Duration within)> hurry_check;
    // See SpaceReclaimer::Compact(); without it Compact is UNIMPLEMENTED.
    std::function<void(CompactDone)> compact;
  };

  AdminService(RpcLoop* loop, Rules rules);

  grpc::Service* service() { return &service_; }
  void Start();
  void Release();

 private:
  static constexpr int kArmedCalls = 2;
  static constexpr int kMaxCalls = 64;

  using DiePool = UnaryPool<v1::DieRequest, v1::DieResponse>;
  using TransferPool =
      UnaryPool<v1::TransferLeaderRequest, v1::TransferLeaderResponse>;
  using RemovePool =
      UnaryPool<v1::RemoveServerRequest, v1::RemoveServerResponse>;
  using RemoveSeveralPool =
      UnaryPool<v1::RemoveServersRequest, v1::RemoveServersResponse>;
  using MembersPool = UnaryPool<v1::SetMembersRequest, v1::SetMembersResponse>;
  using MovePool = UnaryPool<v1::MoveSlotsRequest, v1::MoveSlotsResponse>;
  using CancelPool = UnaryPool<v1::CancelMoveRequest, v1::CancelMoveResponse>;
  using AddGroupPool = UnaryPool<v1::AddGroupRequest, v1::AddGroupResponse>;
  using RemoveGroupPool =
      UnaryPool<v1::RemoveGroupRequest, v1::RemoveGroupResponse>;
  using BalancingPool =
      UnaryPool<v1::SetBalancingRequest, v1::SetBalancingResponse>;
  using SetTokenPool = UnaryPool<v1::SetTokenRequest, v1::SetTokenResponse>;
  using RemoveTokenPool =
      UnaryPool<v1::RemoveTokenRequest, v1::RemoveTokenResponse>;
  using ListTokensPool =
      UnaryPool<v1::ListTokensRequest, v1::ListTokensResponse>;
  using StartPool = UnaryPool<v1::StartServerRequest, v1::StartServerResponse>;
  using CheckPool = UnaryPool<v1::CheckRequest, v1::CheckResponse>;
  using CompactPool = UnaryPool<v1::CompactRequest, v1::CompactResponse>;

  // Whether a call has an HTTP route, so that the server that got the request
  // may have forwarded it to this one.
  enum class HttpRoute : uint8_t { kNo, kYes };

  // OK, or why this caller may not.
  grpc::Status Permitted(const grpc::ServerContext& context,
                         HttpRoute route = HttpRoute::kNo) const;
  grpc::Status MayChangeMembers(const grpc::ServerContext& context,
                                bool overloaded, HttpRoute route) const;
  // Ends the call if so.
  bool RefusesChange(AnyUnaryCall* call,
                     HttpRoute route = HttpRoute::kNo) const;
  void Die(DiePool::Call* call);
  void TransferLeader(TransferPool::Call* call);
  void RemoveServer(RemovePool::Call* call);
  void RemoveServers(RemoveSeveralPool::Call* call);
  void SetMembers(MembersPool::Call* call);
  void MoveSlots(MovePool::Call* call);
  void CancelMove(CancelPool::Call* call);
  void ForceCancel(CancelPool::Call* call);
  void AddGroup(AddGroupPool::Call* call);
  void RemoveGroup(RemoveGroupPool::Call* call);
  void SetBalancing(BalancingPool::Call* call);
  void SetToken(SetTokenPool::Call* call);
  void RemoveToken(RemoveTokenPool::Call* call);
  void ListTokens(ListTokensPool::Call* call);
  void StartServer(StartPool::Call* call);
  void Check(CheckPool::Call* call);
  void Compact(CompactPool::Call* call);

  RpcLoop* const loop_;
  const Rules rules_;
  UnaryService<v1::Admin> service_{CallerMust::kBeOperator};
  DiePool die_;
  TransferPool transfer_leader_;
  RemovePool remove_server_;
  RemoveSeveralPool remove_servers_;
  MembersPool set_members_;
  MovePool move_slots_;
  CancelPool cancel_move_;
  AddGroupPool add_group_;
  RemoveGroupPool remove_group_;
  BalancingPool set_balancing_;
  SetTokenPool set_token_;
  RemoveTokenPool remove_token_;
  ListTokensPool list_tokens_;
  StartPool start_server_;
  CheckPool check_;
  CompactPool compact_;
  SupervisorRelay supervisor_;  // its thread ends calls: it goes first
};

}  // namespace kv739::server

#endif  // KV739_SERVER_ADMIN_SERVICE_H_

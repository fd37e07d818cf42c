// kv739.v1.Admin. Threads as in key_value_service.h.
#ifndef KV739_SERVER_ADMIN_SERVICE_H_
#define KV739_SERVER_ADMIN_SERVICE_H_

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "kv739/v1/admin.grpc.pb.h"
#include "server/os/space_reclaimer.h"
#include "server/replica/audit/audit.h"
#include "server/rpc/propose_change.h"
#include "server/rpc/rpc_loop.h"
#include "server/rpc/supervisor_client.h"
#include "server/rpc/unary_call.h"

namespace kv739::server {

class RunningSettings;

// "10.0.0.1" of gRPC's "ipv4:10.0.0.1:4711"; empty for other kinds of peer.
std::string HostOfPeer(absl::string_view peer);

// INVALID_ARGUMENT for a malformed address or zone.
absl::StatusOr<kv::SupervisorRequest> ToSupervisorRequest(
    const v1::StartServerRequest& request);

class AdminService {
 public:
  struct Rules {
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
    // See Host::Recover(); without it Recover is UNIMPLEMENTED.
    std::function<void(absl::string_view step,
                       absl::AnyInvocable<void(absl::StatusOr<std::string>)>)>
        recover;
    // Without them, ServerSettings is UNIMPLEMENTED.
    std::shared_ptr<RunningSettings> settings;
  };

  AdminService(RpcLoop* loop, Rules rules);

  grpc::Service* service() { return &service_; }
  void Start();
  void Release();

 private:
  static constexpr int kArmedCalls = 2;
  static constexpr int kMaxCalls = 64;

  template <typename Request, typename Response>
  using Method = void (AdminService::*)(UnaryCall<Request, Response>*);

  template <typename Request, typename Response>
  void AddMethod(absl::string_view name, Method<Request, Response> method);
  // Ends the call, and returns true, if too many calls are in progress, or if
  // this server does not support `feature`.
  static bool Refuses(AnyUnaryCall* call, bool supported = true,
                      absl::string_view feature = "");
  // The same for a change of the cluster metadata.
  bool RefusesChange(AnyUnaryCall* call) const;
  // Unless RefusesChange(), proposes the plan's change and ends the call with
  // the outcome. Defined in admin_answer.h.
  template <typename Call>
  void Change(Call* call, MemberPlan plan);
  void Die(UnaryCall<v1::DieRequest, v1::DieResponse>* call);
  void TransferLeader(
      UnaryCall<v1::TransferLeaderRequest, v1::TransferLeaderResponse>* call);
  void RemoveServer(
      UnaryCall<v1::RemoveServerRequest, v1::RemoveServerResponse>* call);
  void RemoveServers(
      UnaryCall<v1::RemoveServersRequest, v1::RemoveServersResponse>* call);
  void SetMembers(
      UnaryCall<v1::SetMembersRequest, v1::SetMembersResponse>* call);
  void MoveSlots(UnaryCall<v1::MoveSlotsRequest, v1::MoveSlotsResponse>* call);
  void CancelMove(
      UnaryCall<v1::CancelMoveRequest, v1::CancelMoveResponse>* call);
  void ForceCancel(
      UnaryCall<v1::CancelMoveRequest, v1::CancelMoveResponse>* call);
  void AddGroup(UnaryCall<v1::AddGroupRequest, v1::AddGroupResponse>* call);
  void RemoveGroup(
      UnaryCall<v1::RemoveGroupRequest, v1::RemoveGroupResponse>* call);
  void SetBalancing(
      UnaryCall<v1::SetBalancingRequest, v1::SetBalancingResponse>* call);
  template <typename Call, typename Plan>
  void ChangeInSteps(Call* call, Plan plan);
  void SetGroupSize(
      UnaryCall<v1::SetGroupSizeRequest, v1::SetGroupSizeResponse>* call);
  void SetLeaderZone(
      UnaryCall<v1::SetLeaderZoneRequest, v1::SetLeaderZoneResponse>* call);
  void SetToken(UnaryCall<v1::SetTokenRequest, v1::SetTokenResponse>* call);
  void RemoveToken(
      UnaryCall<v1::RemoveTokenRequest, v1::RemoveTokenResponse>* call);
  void RevokeCertificates(UnaryCall<v1::RevokeCertificatesRequest,
                                    v1::RevokeCertificatesResponse>* call);
  void ListTokens(
      UnaryCall<v1::ListTokensRequest, v1::ListTokensResponse>* call);
  void AddNamespace(
      UnaryCall<v1::AddNamespaceRequest, v1::AddNamespaceResponse>* call);
  void ChangeNamespace(
      UnaryCall<v1::ChangeNamespaceRequest, v1::ChangeNamespaceResponse>* call);
  void RemoveNamespace(
      UnaryCall<v1::RemoveNamespaceRequest, v1::RemoveNamespaceResponse>* call);
  void StartServer(
      UnaryCall<v1::StartServerRequest, v1::StartServerResponse>* call);
  void ServerSettings(
      UnaryCall<v1::ServerSettingsRequest, v1::ServerSettingsResponse>* call);
  void Recover(UnaryCall<v1::RecoverRequest, v1::RecoverResponse>* call);
  void Check(UnaryCall<v1::CheckRequest, v1::CheckResponse>* call);
  void Compact(UnaryCall<v1::CompactRequest, v1::CompactResponse>* call);
  void Cut(UnaryCall<v1::CutRequest, v1::CutResponse>* call);
  void RaiseVersionFloor(UnaryCall<v1::RaiseVersionFloorRequest,
                                   v1::RaiseVersionFloorResponse>* call);

  RpcLoop* const loop_;
  const Rules rules_;
  UnaryService<v1::Admin> service_{CallerMust::kBeOperator};
  std::vector<std::shared_ptr<AnyUnaryPool>> pools_;  // one for each method
  SupervisorRelay supervisor_;  // its thread ends calls: it goes first
};

}  // namespace kv739::server

#endif  // KV739_SERVER_ADMIN_SERVICE_H_

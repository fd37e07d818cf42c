// Asks servers about the cluster: all at once, each with its own short
// deadline, so that one that hangs delays the answer by that and no more.
// Thread-safe; every call blocks until its deadline or Cancel() at most.
#ifndef KV739_CLIENT_COMMAND_CLUSTER_CLIENT_H_
#define KV739_CLIENT_COMMAND_CLUSTER_CLIENT_H_

#include <grpcpp/channel.h>
#include <grpcpp/client_context.h>

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/synchronization/mutex.h"
#include "absl/time/time.h"
#include "kv/cluster/cluster_file.h"
#include "kv739/v1/admin.grpc.pb.h"
#include "kv739/v1/cluster.pb.h"
#include "kv739/v1/kv.pb.h"
#include "proto/grpc_tls.h"

namespace kv739::command {

// What one server said, or why it said nothing.
struct ServerAnswer {
  std::string address;
  absl::Status status;  // short enough for a table
  v1::GetStatusResponse response;
  bool tls = false;  // it has answered over TLS
  // In its own map, which may be older than the newest.
  std::vector<v1::Move> moves = {};
};

// The server runs, and does not accept the caller's credentials or role.
inline bool IsDenial(const absl::Status& status) {
  return absl::IsUnauthenticated(status) || absl::IsPermissionDenied(status);
}

// What all servers said: those of the cluster file, in its order, then those
// that only the map names.
struct ClusterAnswers {
  std::optional<v1::GetMapResponse> map;  // the newest; none when none answered
  // By the map's name where the file calls a server otherwise.
  std::vector<ServerAnswer> servers;
};

// How long one server may take to say how it is.
inline constexpr absl::Duration kPerServer = absl::Seconds(1);

class ClusterClient {
 public:
  explicit ClusterClient(
      kv::ClusterFile file,
      std::shared_ptr<GrpcSecurity> security = std::make_shared<GrpcSecurity>())
      : file_(std::move(file)), security_(std::move(security)) {}

  // Takes at most twice `each`: servers that only the map names are asked
  // after the map is known. `question`: what else they are to say.
  ClusterAnswers Ask(absl::Duration each,
                     const v1::GetStatusRequest& question = {});
  // One small request and its answer.
  absl::Status Ping(const std::string& address, absl::Duration timeout);
  // One page from this server, never forwarded. If the server itself rejects
  // the request, `error` has its reason.
  absl::Status Scan(const std::string& address, const v1::ScanRequest& request,
                    absl::Duration timeout, v1::ScanResponse* page,
                    v1::Error* error);
  // Asks `leader` to hand over `group`; `target` may be empty. The new
  // leader's address. FAILED_PRECONDITION and ABORTED as admin.proto says.
  absl::StatusOr<std::string> TransferLeader(const std::string& leader,
                                             uint64_t group,
                                             const std::string& target,
                                             absl::Duration timeout);

  // Asks for these voters of a group, at `first` and then at the leader of the
  // directory that it names. OK: it is recorded.
  absl::Status SetMembers(const std::string& first,
                          const v1::SetMembersRequest& request,
                          absl::Duration timeout);
  absl::StatusOr<v1::RemoveServersResponse> RemoveServers(
      const std::string& first, const v1::RemoveServersRequest& request,
      absl::Duration timeout);
  // Begins to move slots, or gives a move up; asked as SetMembers is.
  absl::StatusOr<v1::MoveSlotsResponse> MoveSlots(
      const std::string& first, const v1::MoveSlotsRequest& request,
      absl::Duration timeout);
  // `asker`, here and below: for whom a server makes the call.
  absl::Status CancelMove(const std::string& first,
                          const v1::CancelMoveRequest& request,
                          absl::Duration timeout,
                          const std::string* asker = nullptr);
  // Groups that come and go, and balancing; asked as SetMembers is.
  absl::StatusOr<v1::AddGroupResponse> AddGroup(
      const std::string& first, const v1::AddGroupRequest& request,
      absl::Duration timeout);
  absl::Status RemoveGroup(const std::string& first,
                           const v1::RemoveGroupRequest& request,
                           absl::Duration timeout);
  absl::Status SetBalancing(const std::string& first,
                            const v1::SetBalancingRequest& request,
                            absl::Duration timeout,
                            const std::string* asker = nullptr);
  // Tokens; the first two are asked as SetMembers is.
  absl::Status SetToken(const std::string& first,
                        const v1::SetTokenRequest& request,
                        absl::Duration timeout);
  absl::Status RemoveToken(const std::string& first,
                           const v1::RemoveTokenRequest& request,
                           absl::Duration timeout);
  absl::StatusOr<v1::ListTokensResponse> ListTokens(const std::string& server,
                                                    absl::Duration timeout);
  // Has all these servers, at the same time, compare the replicas of the groups
  // that they lead. The answers by server.
  std::map<std::string, absl::StatusOr<v1::CheckResponse>> Check(
      const std::map<std::string, v1::CheckRequest>& by_leader,
      absl::Duration timeout, const std::string* asker = nullptr);

  // Waits for the server's compaction. CANCELLED once `interrupted`, which is
  // polled, returns true.
  absl::StatusOr<v1::CompactResponse> Compact(
      const std::string& server, absl::Duration timeout,
      absl::FunctionRef<bool()> interrupted);

  // Ask() and Check() end now, and later ones at once, as if nobody answered.
  void Cancel();

  const kv::ClusterFile& file() const { return file_; }
  // What the map calls a server that somebody names, once Ask() has found it:
  // the file may call it otherwise.
  std::string MappedName(const std::string& address);

 private:
  // Lets Cancel() end a call for as long as it lives.
  class Cancellable;

  template <typename Request, typename Response>
  using DirectoryCall = grpc::Status (v1::Admin::Stub::*)(grpc::ClientContext*,
                                                          const Request&,
                                                          Response*);
  template <typename Request, typename Response>
  absl::StatusOr<Response> AskDirectory(const std::string& first,
                                        const Request& request,
                                        absl::Duration timeout,
                                        DirectoryCall<Request, Response> call,
                                        const std::string* asker = nullptr);
  const std::string& ReachedAs(const std::string& address) const
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  std::shared_ptr<grpc::Channel> ChannelTo(const std::string& address);
  // Gives servers that have answered the map's name, and each one place.
  void NameAsMapped(const v1::GetMapResponse& map,
                    std::vector<ServerAnswer>* servers);
  // Fills the status and response of every one of `servers`, and `map` with
  // the newest map of theirs. Where TLS is preferred, who cannot be reached is
  // asked again without it, or with it.
  void AskServers(absl::Duration each, const v1::GetStatusRequest& question,
                  std::vector<ServerAnswer>* servers,
                  std::optional<v1::GetMapResponse>* map,
                  bool other_way = true);

  const kv::ClusterFile file_;
  const std::shared_ptr<GrpcSecurity> security_;
  absl::Mutex mutex_;
  std::map<std::string, std::shared_ptr<grpc::Channel>> channels_
      ABSL_GUARDED_BY(mutex_);
  uint64_t tls_generation_ ABSL_GUARDED_BY(mutex_) = 0;  // of channels_
  // Servers that have answered under another name than the map's: by that,
  // the name in the file.
  std::map<std::string, std::string> reached_as_ ABSL_GUARDED_BY(mutex_);
  // Servers of the last map that the cluster file does not list.
  std::vector<std::string> unlisted_ ABSL_GUARDED_BY(mutex_);
  std::set<grpc::ClientContext*> open_ ABSL_GUARDED_BY(mutex_);
  bool cancelled_ ABSL_GUARDED_BY(mutex_) = false;
};

// A connection's failure in a few words: "connection refused", "no response
// within 1s".
absl::Status Shorten(const absl::Status& status, absl::Duration timeout);

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_CLUSTER_CLIENT_H_

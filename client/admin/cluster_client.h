// The admin client of the command, the C calls and the HTTP API: blocking gRPC
// calls to servers, and changes of the cluster metadata. Works with the lite
// protobuf runtime. Thread-safe.
#ifndef KV739_CLIENT_ADMIN_CLUSTER_CLIENT_H_
#define KV739_CLIENT_ADMIN_CLUSTER_CLIENT_H_

#include <grpcpp/channel.h>
#include <grpcpp/client_context.h>
#include <grpcpp/support/channel_arguments.h>

#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "kv/cluster/cluster_file.h"
#include "kv/cluster/cluster_identity.h"
#include "kv/cluster/server_source.h"
#include "kv/request/request.h"
#include "kv739/v1/admin.pb.h"
#include "kv739/v1/cluster.pb.h"
#include "kv739/v1/kv.pb.h"
#include "proto/grpc_tls.h"

namespace kv739::admin {

// What one server said, or why it said nothing.
struct ServerAnswer {
  std::string address;
  absl::Status status;  // short enough for a table
  v1::GetStatusResponse response;
  bool tls = false;  // it has answered over TLS
  // In its own map, which may be older than the newest.
  std::vector<v1::Move> moves = {};
  std::optional<kv::ClusterIdentity> cluster = {};  // of that map
  // It belongs to another cluster, so `status` says that it is unavailable.
  bool stranger = false;
  kv::Subcode subcode = kv::Subcode::kNone;  // of `status`
};

// The server runs, and does not accept the caller's credentials or role.
inline bool IsDenial(const absl::Status& status) {
  return absl::IsUnauthenticated(status) || absl::IsPermissionDenied(status);
}

// What all servers said: those of the cluster file, in its order, then those
// that only the map names.
struct ClusterAnswers {
  // The newest of the adopted cluster; none when none of its servers answered.
  std::optional<v1::GetMapResponse> map;
  // By the map's name where the file calls a server otherwise.
  std::vector<ServerAnswer> servers;
  std::string tie = {};  // if not empty, why no cluster was adopted
};

struct Leader {
  const ServerAnswer* server = nullptr;
  const v1::ReplicaStatus* replica = nullptr;
};
// By group, the replica that claims to lead in the highest term. Points into
// `answers`.
std::map<uint64_t, Leader> LeadersOf(const ClusterAnswers& answers);

// How long one server may take to say how it is.
inline constexpr absl::Duration kPerServer = absl::Seconds(1);
// How long group 0 may take to commit a change.
inline constexpr absl::Duration kPerChange = absl::Seconds(5);
inline constexpr char kNoMetadataLeader[] =
    "the metadata group (group 0) has no leader that responds in time";

using Message = google::protobuf::MessageLite;

// One call. The request's type selects the method: v1::XRequest calls X.
struct Rpc {
  std::string address;
  const Message* request = nullptr;
  Message* response = nullptr;
  // Results.
  absl::Status status = {};  // see Shorten()
  bool tls = false;          // the response came over TLS
  kv::Subcode subcode = kv::Subcode::kNone;
  // Of the connection when the call ended.
  grpc_connectivity_state state = GRPC_CHANNEL_IDLE;
  std::optional<v1::Error> error = {};  // why the server rejected a scan
  bool stranger = false;  // it was rejected by a server of another cluster
};

struct CallOptions {
  absl::Duration timeout = kPerServer;           // of each attempt
  absl::Time deadline = absl::InfiniteFuture();  // of all, by SteadyNow()
  const std::string* requester = nullptr;  // the original caller, if forwarded
  std::function<bool()> interrupted = nullptr;  // polled; true cancels
  bool any_cluster = false;  // the caller compares the servers' clusters itself
};

class ClusterClient {
 public:
  explicit ClusterClient(
      kv::ClusterFile file,
      std::shared_ptr<GrpcSecurity> security = std::make_shared<GrpcSecurity>())
      : file_(std::move(file)), security_(std::move(security)) {}

  // Makes the calls concurrently; none is forwarded. A status, map or scan
  // request that cannot connect is retried once, with the other choice where
  // TLS is only preferred.
  void CallAll(std::vector<Rpc>* calls, const CallOptions& options);
  template <typename Response>
  absl::StatusOr<Response> Call(const std::string& address,
                                const Message& request,
                                const CallOptions& options) {
    Response response;
    std::vector<Rpc> calls = {{address, &request, &response}};
    CallAll(&calls, options);
    if (!calls.front().status.ok()) return calls.front().status;
    return response;
  }

  // Gets each failure of a change. True sends the change to the next server;
  // the callback pauses before that, and bounds the retries.
  using Retry =
      std::function<bool(const std::string& server, const absl::Status&)>;
  // Sends a change of the cluster metadata to the first of `servers` (not
  // empty) that admits the caller, and follows redirects to the leader of
  // group 0. OK: the change is recorded. See also MayBeApplied().
  template <typename Response>
  absl::StatusOr<Response> Change(const std::vector<std::string>& servers,
                                  const Message& request,
                                  const CallOptions& options,
                                  const Retry& retry = nullptr) {
    Response response;
    const auto redirect = [&] {
      return response.epoch() == 0 ? &response.leader() : nullptr;
    };
    absl::Status status =
        SendChange(servers, request, &response, redirect, options, retry);
    if (!status.ok()) return status;
    return response;
  }

  // Takes at most twice `each`: servers that only the map names are asked
  // after the map is known. `question`: what else they are to say.
  //
  // It adopts the cluster that most listed servers report. From then on,
  // servers of other clusters reject this client's calls.
  ClusterAnswers Ask(absl::Duration each,
                     const v1::GetStatusRequest& question = {});

  // Adopts this cluster, and keeps Ask() from adopting another.
  void SetCluster(const kv::ClusterIdentity& cluster);

  // Makes each Ask() read the list of servers again. Call it before any other
  // function.
  void UseSource(kv::ServerSource source) { source_ = std::move(source); }

  // Makes Ask() try again, for up to kPerChange, if all servers or several of a
  // large cluster were too slow: this host may be busy. Call it before any
  // other function.
  void RetrySlowServers() { retries_slow_servers_ = true; }

  // Ends the calls in flight, and later ones at once.
  void Cancel();

  const kv::ClusterFile& file() const { return file_; }
  // What the map calls a server that somebody names, once Ask() has found it:
  // the file or the caller may spell it otherwise.
  std::string MappedName(const std::string& address);
  // For watching the connection to a server.
  std::shared_ptr<grpc::Channel> ChannelTo(const std::string& address);

 private:
  void Attempt(const std::vector<Rpc*>& calls, const CallOptions& options);
  // Forgets failed connections. Returns the calls that can be retried.
  std::vector<Rpc*> HandleConnectionFailures(const std::vector<Rpc*>& calls);
  // Looks for a way around the dead address of a name at which calls have timed
  // out. Returns those that can be retried.
  std::vector<Rpc*> HandleSilentAddresses(const std::vector<Rpc*>& calls);
  // `redirect`: null if `response` confirms the change, else the next server.
  absl::Status SendChange(const std::vector<std::string>& servers,
                          const Message& request, Message* response,
                          absl::FunctionRef<const std::string*()> redirect,
                          const CallOptions& options, const Retry& retry);
  const std::string& ReachedAs(const std::string& address) const
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Gives servers that have answered the map's name, and each one place.
  void NameAsMapped(const v1::GetMapResponse& map,
                    std::vector<ServerAnswer>* servers);
  // The newest map of each cluster, by kv::ClusterIdentity::ToString().
  using Maps = std::map<std::string, v1::GetMapResponse>;
  // Fills the status and response of every one of `servers`.
  void AskServers(absl::Duration each, const v1::GetStatusRequest& question,
                  std::vector<ServerAnswer>* servers, Maps* maps);
  // Returns why there is no winner, if servers have answered.
  std::string HoldVote(const std::vector<ServerAnswer>& listed,
                       const Maps& maps);
  // Takes the adopted cluster's map, and marks the strangers.
  void KeepOwnCluster(const Maps& maps, ClusterAnswers* answers);

  // The servers that Ask() begins with.
  std::vector<kv::ServerLine> FirstServers();

  const kv::ClusterFile file_;
  kv::ServerSource source_;
  bool retries_slow_servers_ = false;
  const std::shared_ptr<GrpcSecurity> security_;
  std::mutex mutex_;
  std::map<std::string, std::shared_ptr<grpc::Channel>> channels_
      ABSL_GUARDED_BY(mutex_);
  uint64_t tls_generation_ ABSL_GUARDED_BY(mutex_) = 0;  // of channels_
  // Servers that have answered under another name than the map's: by that,
  // the name in the file.
  std::map<std::string, std::string> reached_as_ ABSL_GUARDED_BY(mutex_);
  std::vector<kv::Address> members_ ABSL_GUARDED_BY(mutex_);  // of the last map
  // Servers of the last map that the cluster file does not list.
  std::vector<std::string> unlisted_ ABSL_GUARDED_BY(mutex_);
  std::set<grpc::ClientContext*> open_ ABSL_GUARDED_BY(mutex_);
  bool cancelled_ ABSL_GUARDED_BY(mutex_) = false;
  std::optional<kv::ClusterIdentity> cluster_ ABSL_GUARDED_BY(mutex_);
  bool cluster_is_set_ ABSL_GUARDED_BY(mutex_) = false;  // by SetCluster()
};

// A connection's failure in a few words: "connection refused", "no response
// within 1s".
absl::Status Shorten(const grpc::Status& status, absl::Duration timeout);

// The error in the trailer of a call that has ended, if the server sent one.
std::optional<v1::Error> ErrorOf(const grpc::ClientContext& context);

// The change that failed with this status may still have taken effect.
inline bool MayBeApplied(const absl::Status& status) {
  return absl::IsDeadlineExceeded(status) || absl::IsUnknown(status);
}
// An idempotent change that failed with this status is worth retrying.
inline bool IsTransient(const absl::Status& status) {
  return MayBeApplied(status) || absl::IsUnavailable(status) ||
         absl::IsAborted(status);
}

// If no server responded because the cluster rejects this client, the reason;
// otherwise "". gRPC does not say why a connection failed, so `probe` may be
// called: it gets kProbeKey through lib739kv, and returns the error message if
// its subcode is kConnectionRejected, or else "".
std::string RejectionOf(const std::vector<ServerAnswer>& servers,
                        absl::FunctionRef<std::string()> probe);

}  // namespace kv739::admin

#endif  // KV739_CLIENT_ADMIN_CLUSTER_CLIENT_H_

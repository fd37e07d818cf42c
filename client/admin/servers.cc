#include "client/admin/servers.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "client/link/rejection.h"
#include "client/link/wire.h"
#include "kv/cluster/server_spelling.h"
#include "kv/cluster/supervisor_protocol.h"

namespace kv739::client {
namespace {

// Servers that an error lists.
constexpr size_t kMaxListed = 20;
constexpr absl::Duration kLongestPause = absl::Milliseconds(250);

// Sends the request to all these servers; one response for each.
template <typename Response>
std::vector<admin::Rpc> Broadcast(Servers* servers,
                                  const std::vector<std::string>& addresses,
                                  const admin::Message& request,
                                  std::vector<Response>* responses,
                                  bool any_cluster = false) {
  responses->resize(addresses.size());
  std::vector<admin::Rpc> calls(addresses.size());
  for (size_t i = 0; i < calls.size(); ++i) {
    calls[i] = {addresses[i], &request, &(*responses)[i]};
  }
  admin::CallOptions options = servers->Within(admin::kPerServer);
  options.any_cluster = any_cluster;
  servers->cluster().CallAll(&calls, options);
  return calls;
}

}  // namespace

Servers::Servers(Client* client, int timeout_ms)
    : client_(client),
      cluster_({}, client->StartGrpc()),
      map_(client->KnownMap()),
      timeout_ms_(timeout_ms),
      deadline_(admin::SteadyNow() + absl::Milliseconds(timeout_ms)) {
  if (const auto adopted = client->Cluster()) cluster_.SetCluster(*adopted);
}

bool Servers::Refresh() {
  const auto retry = [this] {
    return admin::SteadyNow() < deadline_ && client_->ReadListAgain() &&
           Refresh();
  };
  std::vector<v1::GetMapResponse> maps;
  const auto calls =
      Broadcast(this, MapSources(map_, client_->ListedMap()),
                v1::GetMapRequest(), &maps, /*any_cluster=*/true);
  kv::ClusterVote vote;
  std::vector<kv::ClusterIdentity> clusters;
  failures_.clear();
  for (size_t i = 0; i < calls.size(); ++i) {
    if (!calls[i].status.ok()) {
      failures_.push_back({calls[i].address, calls[i].status, {}});
      continue;
    }
    clusters.push_back({maps[i].cluster_id(), maps[i].generation()});
    vote.Add(calls[i].address, clusters.back());
  }
  if (const auto winner = vote.Winner()) client_->AdoptIfNew(*winner);
  if (!client_->Cluster()) {
    // After a tie, no server may accept a call.
    if (!vote.empty()) cluster_.SetCluster({});
    return retry();
  }
  for (size_t i = 0; i < calls.size(); ++i) {
    if (std::unique_ptr<kv::ClusterMap> map = ReadMap(maps[i])) {
      client_->LearnMap(*std::move(map), calls[i].address);
    }
  }
  map_ = client_->KnownMap();
  const kv::ClusterIdentity adopted = *client_->Cluster();
  cluster_.SetCluster(adopted);
  return std::ranges::count(clusters, adopted) > 0 || retry();
}

bool Servers::RejectsClient(std::string* message) {
  std::string rejection = admin::RejectionOf(failures_, [this] {
    kv::Request request;
    request.key = std::string(kProbeKey);
    const auto probe = std::make_shared<SyncOperation>(std::move(request));
    probe->deadline =
        client_->DeadlineIn(std::min(timeout_ms_, kProbeTimeoutMs));
    client_->SubmitAndWait(probe);
    return probe->result.subcode == kv::Subcode::kConnectionRejected
               ? probe->result.message
               : "";
  });
  if (rejection.empty()) return false;
  *message = std::move(rejection);
  return true;
}

absl::StatusOr<kv::Address> Servers::Find(const std::string& server) const {
  absl::StatusOr<kv::Address> name = kv::Address::Parse(server);
  if (!name.ok()) return name;
  for (const kv::ClusterMap* map : {&map_, &client_->file_map()}) {
    std::vector<kv::Address> known;
    for (const kv::NodeInfo& node : map->nodes) known.push_back(node.address);
    if (auto found = kv::FindSpelling(*name, known)) return *std::move(found);
  }
  return name;
}

std::map<std::string, v1::GetStatusResponse> Servers::Statuses(
    const std::vector<std::string>& addresses, size_t* silent) {
  if (silent != nullptr) *silent = 0;
  std::map<std::string, v1::GetStatusResponse> statuses;
  std::vector<v1::GetStatusResponse> responses;
  const auto calls =
      Broadcast(this, addresses, v1::GetStatusRequest(), &responses);
  for (size_t i = 0; i < calls.size(); ++i) {
    if (calls[i].status.ok()) {
      statuses[addresses[i]] = std::move(responses[i]);
    } else if (silent != nullptr && !absl::IsUnavailable(calls[i].status)) {
      ++*silent;
    }
  }
  return statuses;
}

bool Servers::Pause() {
  const absl::Duration left = deadline_ - admin::SteadyNow();
  if (left < absl::Milliseconds(1)) return false;
  closed_ =
      !client_->PauseFor(absl::ToChronoMilliseconds(std::min(left, pause_)));
  pause_ = std::min(2 * pause_, kLongestPause);
  return !closed_;
}

int Servers::GiveUp(const std::string& waiting, std::string* message) const {
  if (closed_) {
    *message = absl::StrCat("the client was closed: ", waiting);
    return KV739_E_CLOSED;
  }
  *message =
      absl::StrCat("not completed within ", timeout_ms_, " ms: ", waiting);
  return KV739_E_UNKNOWN;
}

bool RunsUnderSupervisor(uint64_t cluster, const kv::Address& server) {
  const auto process = kv::AskSupervisorAt(
      kv::SupervisorSocketPath(cluster),
      {kv::SupervisorRequest::Verb::kStatus, server, false});
  return process.ok() && process->state == kv::ServerProcess::State::kRunning;
}

int UnknownServer(const std::string& server, const kv::ClusterMap& map,
                  std::string* message) {
  std::vector<std::string> known;
  for (const kv::NodeInfo& node : map.nodes) {
    if (node.state == kv::NodeState::kLeft) continue;
    if (known.size() == kMaxListed) {
      known.push_back("...");
      break;
    }
    known.push_back(node.address.ToString());
  }
  *message = absl::StrCat("no server \"", server,
                          "\" in the cluster; its servers are ",
                          absl::StrJoin(known, ", "));
  return KV739_E_INVALID;
}

int Refusal(const std::string& server, const absl::Status& status,
            std::string* message) {
  *message = absl::StrCat("server ", server, ": ", status.message());
  switch (status.code()) {
    case absl::StatusCode::kPermissionDenied:
    case absl::StatusCode::kUnauthenticated:
      return KV739_E_DENIED;
    case absl::StatusCode::kInvalidArgument:
    case absl::StatusCode::kNotFound:
      return KV739_E_INVALID;
    case absl::StatusCode::kUnavailable:
      return KV739_E_UNAVAILABLE;
    case absl::StatusCode::kDeadlineExceeded:
      return KV739_E_UNKNOWN;
    case absl::StatusCode::kFailedPrecondition:
    case absl::StatusCode::kAlreadyExists:
    case absl::StatusCode::kAborted:
    case absl::StatusCode::kOutOfRange:
    case absl::StatusCode::kResourceExhausted:
    case absl::StatusCode::kUnimplemented:
      return KV739_E_REFUSED;
    default:
      return KV739_E_INTERNAL;
  }
}

}  // namespace kv739::client

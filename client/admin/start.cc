// Starting a server: through the supervisor of this host when it has the
// server, else through a server or a start port of the same host, and then
// watching until it has caught up.
#include <algorithm>
#include <chrono>
#include <optional>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "client/admin/dispensable.h"
#include "client/admin/servers.h"
#include "client/runtime/client.h"
#include "kv/cluster/supervisor_protocol.h"

namespace kv739::client {
namespace {

using Verb = kv::SupervisorRequest::Verb;

// A process that serves no more may be flushing still: so long it may take to
// end before it counts as one that runs.
constexpr std::chrono::milliseconds kEndingTimeout{15'000};

// A supervisor opens a start port within this time after its server's exit.
constexpr std::chrono::milliseconds kStartPortTimeout{1000};

// Who started it, to ask how it is.
struct Starter {
  std::string socket;  // of a supervisor here, or
  std::string relay;   // address of a server or a start port
};

int CodeOf(const absl::Status& status) {
  switch (status.code()) {
    case absl::StatusCode::kInternal:
      return KV739_E_INTERNAL;
    case absl::StatusCode::kUnavailable:
      return KV739_E_UNAVAILABLE;
    case absl::StatusCode::kDeadlineExceeded:
      return KV739_E_UNKNOWN;
    default:
      return KV739_E_REFUSED;
  }
}

// No supervisor there, or none that has servers of that host.
bool IsElsewhere(absl::StatusCode code) {
  return code == absl::StatusCode::kFailedPrecondition ||
         code == absl::StatusCode::kInvalidArgument;
}

// Only its host knows how the server is installed. A guessed command line would
// start an empty server without its settings.
std::string ByHand(const kv::Address& address, bool is_new) {
  const std::string name = address.ToString();
  return absl::StrCat(
      "no supervisor (the service, or kv739d -c) on ", address.host,
      " can start ", name, ", or its port ", kv::StartPortOf(address).port,
      " is blocked by a firewall or needs TLS. Without one, ",
      is_new
          ? absl::StrCat(
                "start it on that host with an empty data directory and the "
                "settings of the other servers, TLS included: kv739d "
                "--cluster FILE --settings FILE --data DIR --listen ",
                name, " --join")
          : "start it on that host the way it was installed, with its own "
            "data directory and settings: `systemctl restart kv739d` with the "
            "packages, otherwise its container or its original command "
            "line");
}

class Start {
 public:
  Start(Servers* servers, const kv::ClusterMap& file_map, kv::Address address,
        bool is_new, std::string zone)
      : servers_(servers),
        file_map_(file_map),
        address_(std::move(address)),
        name_(address_.ToString()),
        is_new_(is_new),
        zone_(std::move(zone)) {}

  // Asks for the start.
  int Launch(std::string* message);
  // Asks again, for a new server whose directory has old data.
  int Replace(std::string* message);
  // True when it has caught up; otherwise what it still waits for.
  bool CaughtUp(std::string* waiting) {
    std::string why;
    const bool done = Look(&why);
    if (servers_->Late()) return false;
    *waiting = std::move(why);
    return done;
  }
  // How it ended, when that is known.
  std::optional<std::string> Ended();
  // The last launch found a supervisor.
  bool found() const { return found_; }
  // That supervisor has a process of the server.
  bool HasProcess() {
    const auto process = AskStarter();
    return process.ok() && process->state == kv::ServerProcess::State::kRunning;
  }
  // The last launch was refused because there is such a process, or, for a new
  // server, because its directory is not empty.
  bool runs() const { return runs_; }
  // Why it can never catch up.
  const std::string& hopeless() const { return hopeless_; }

 private:
  absl::StatusOr<v1::StartServerResponse> AskRelay(
      const std::string& relay, const v1::StartServerRequest& request) {
    return servers_->cluster().Call<v1::StartServerResponse>(
        relay, request, servers_->Within(admin::kPerChange));
  }
  bool Look(std::string* waiting);
  absl::StatusOr<kv::ServerProcess> AskStarter();
  int LaunchHere(std::string* message);
  int LaunchThere(const std::vector<std::string>& relays, std::string* message);
  // The other servers of its host, or the open start ports of all of them.
  std::vector<std::string> Relays(bool start_ports);
  bool CaughtUpIn(const kv::GroupInfo& group, uint64_t self,
                  const std::map<std::string, v1::GetStatusResponse>& statuses,
                  std::string* waiting);

  Servers* const servers_;
  const kv::ClusterMap& file_map_;
  const kv::Address address_;
  const std::string name_;
  const bool is_new_;
  const std::string zone_;
  Starter starter_;
  std::optional<std::chrono::steady_clock::time_point> refused_at_;  // by it
  // What each group's leader had committed when it was first seen.
  std::map<raft::GroupId, uint64_t> goals_;
  size_t silent_ = 0;  // servers of its groups, in the last look
  bool found_ = false;
  bool runs_ = false;
  bool replace_ = false;
  std::string hopeless_;
};

int Start::Launch(std::string* message) {
  found_ = runs_ = false;
  starter_ = {};
  message->clear();
  int code = LaunchHere(message);
  if (!found_) code = LaunchThere(Relays(/*start_ports=*/false), message);
  if (!found_ && code == KV739_OK) {
    code = LaunchThere(Relays(/*start_ports=*/true), message);
    if (code == KV739_E_DENIED) return code;
  }
  if (found_) return code;
  *message = absl::StrCat(message->empty() ? "" : absl::StrCat(*message, "; "),
                          ByHand(address_, is_new_));
  return code == KV739_OK ? KV739_E_REFUSED : code;
}

int Start::Replace(std::string* message) {
  const std::string why = WhyDataIsNeeded(servers_, address_);
  if (!why.empty()) {
    *message =
        absl::StrCat("server ", name_,
                     " was not replaced, because the cluster may need its ",
                     "data: without it, ", why, "; restart it with is_new = 0");
    return KV739_E_REFUSED;
  }
  replace_ = true;
  const auto ended_by = std::chrono::steady_clock::now() + kEndingTimeout;
  while (true) {
    const bool ended = Ended().has_value();
    const int code = Launch(message);
    if (!runs_ || ended || std::chrono::steady_clock::now() >= ended_by ||
        !servers_->Pause()) {
      return code;
    }
  }
}

int Start::LaunchHere(std::string* message) {
  // The supervisor's name for the cluster is made from its file.
  for (const uint64_t cluster :
       {servers_->map().cluster_id, file_map_.cluster_id}) {
    const std::string socket = kv::SupervisorSocketPath(cluster);
    const auto started = kv::AskSupervisorAt(
        socket, {Verb::kStart, address_, is_new_, replace_, zone_});
    if (!started.ok() && IsElsewhere(started.status().code())) continue;
    found_ = true;
    starter_.socket = socket;
    if (started.ok()) return KV739_OK;
    *message = std::string(started.status().message());
    runs_ = absl::IsAlreadyExists(started.status());
    return CodeOf(started.status());
  }
  return KV739_OK;
}

std::vector<std::string> Start::Relays(bool start_ports) {
  std::vector<std::string> relays;
  const auto add = [&](const kv::Address& server) {
    std::string relay =
        (start_ports ? kv::StartPortOf(server) : server).ToString();
    if (server.host == address_.host && relay != name_ &&
        std::ranges::count(relays, relay) == 0) {
      relays.push_back(std::move(relay));
    }
  };
  add(address_);
  for (const kv::NodeInfo& node : servers_->map().nodes) {
    if (start_ports || node.state != kv::NodeState::kLeft) add(node.address);
  }
  if (!start_ports) return relays;
  for (const kv::NodeInfo& node : file_map_.nodes) add(node.address);
  // This finds the open ports all at once, and whether they use TLS.
  const v1::GetStatusRequest request;
  std::vector<v1::GetStatusResponse> responses(relays.size());
  std::vector<admin::Rpc> calls(relays.size());
  for (size_t i = 0; i < calls.size(); ++i) {
    calls[i] = {relays[i], &request, &responses[i]};
  }
  servers_->cluster().CallAll(&calls, servers_->Within(2 * admin::kPerServer));
  relays.clear();
  for (const admin::Rpc& call : calls) {
    if (call.subcode == kv::Subcode::kNotStarted)
      relays.push_back(call.address);
  }
  return relays;
}

int Start::LaunchThere(const std::vector<std::string>& relays,
                       std::string* message) {
  int code = KV739_OK;
  for (const std::string& relay : relays) {
    const std::string& named =
        relay == kv::StartPortOf(address_).ToString() ? name_ : relay;
    v1::StartServerRequest request;
    request.set_server(name_);
    request.set_is_new(is_new_);
    request.set_replace(replace_);
    request.set_zone(zone_);
    const absl::Status status = AskRelay(relay, request).status();
    if (status.ok()) {
      found_ = true;
      starter_.relay = relay;
      return KV739_OK;
    }
    switch (status.code()) {
      case absl::StatusCode::kUnavailable:
      case absl::StatusCode::kFailedPrecondition:
      case absl::StatusCode::kInvalidArgument:
      case absl::StatusCode::kUnimplemented:
        continue;
      case absl::StatusCode::kPermissionDenied:
        code = Refusal(named, status, message);
        continue;
      default:
        found_ = true;
        starter_.relay = relay;
        runs_ = status.code() == absl::StatusCode::kAlreadyExists;
        return Refusal(named, status, message);
    }
  }
  return code;
}

absl::StatusOr<kv::ServerProcess> Start::AskStarter() {
  if (!starter_.socket.empty()) {
    return kv::AskSupervisorAt(starter_.socket, {Verb::kStatus, address_});
  }
  v1::StartServerRequest request;
  request.set_server(name_);
  request.set_only_ask(true);
  const auto response = AskRelay(starter_.relay, request);
  if (!response.ok()) return response.status();
  using State = kv::ServerProcess::State;
  return kv::ServerProcess{
      .state = response->pid() != 0 ? State::kRunning : State::kUnknown,
      .how = response->ended()};
}

std::optional<std::string> Start::Ended() {
  const auto process = AskStarter();
  // A supervisor may end with the last of its servers.
  if (starter_.socket.empty()
          ? absl::StrContains(process.status().message(),
                              "onnection refused") &&
                starter_.relay == kv::StartPortOf(address_).ToString()
          : absl::IsFailedPrecondition(process.status())) {
    // Its port is also closed for a moment whenever the server has exited.
    const auto now = std::chrono::steady_clock::now();
    refused_at_ = refused_at_.value_or(now);
    if (now - *refused_at_ < kStartPortTimeout) return std::nullopt;
    return "exited together with its supervisor";
  }
  refused_at_.reset();
  if (!process.ok() || process->how.empty()) return std::nullopt;
  return process->how;
}

bool Start::Look(std::string* waiting) {
  auto statuses = servers_->Statuses({name_});
  if (statuses.empty()) {
    *waiting = "is not responding yet";
    return false;
  }
  const v1::GetStatusResponse self = statuses.begin()->second;
  servers_->Refresh();
  const kv::ClusterMap& map = servers_->map();
  const raft::NodeId id(self.node());
  const kv::NodeInfo* node = map.FindNode(id);
  if (node == nullptr || self.stopping()) {
    *waiting = node == nullptr ? "has not joined yet" : "is stopping";
    return false;
  }
  if (node->state == kv::NodeState::kLeft) {
    hopeless_ = "has left the cluster";
    return false;
  }
  if (!zone_.empty() && node->zone != zone_) {
    *waiting = absl::StrCat("is not in zone ", zone_, " yet");
    return false;
  }
  std::vector<std::string> others;
  for (const kv::GroupInfo& group : map.groups) {
    if (!group.Concerns(id)) continue;
    for (const raft::NodeId member : group.members) {
      const kv::NodeInfo* other = map.FindNode(member);
      if (other != nullptr) others.push_back(other->address.ToString());
    }
  }
  std::sort(others.begin(), others.end());
  others.erase(std::unique(others.begin(), others.end()), others.end());
  statuses = servers_->Statuses(others, &silent_);
  statuses[name_] = self;
  for (const kv::GroupInfo& group : map.groups) {
    if (group.Concerns(id) &&
        !CaughtUpIn(group, id.value(), statuses, waiting)) {
      return false;
    }
  }
  // A group without a majority keeps it from being healthy, and is no reason
  // to wait: there is a goal for each of the others.
  const bool all_led = std::all_of(
      map.groups.begin(), map.groups.end(), [&](const kv::GroupInfo& group) {
        return !group.Concerns(id) || goals_.contains(group.id);
      });
  if (all_led && !self.healthy()) {
    *waiting = "reports that it is unhealthy";
    return false;
  }
  return true;
}

bool Start::CaughtUpIn(
    const kv::GroupInfo& group, uint64_t self,
    const std::map<std::string, v1::GetStatusResponse>& statuses,
    std::string* waiting) {
  const v1::ReplicaStatus* mine = nullptr;
  const v1::ReplicaStatus* leader = nullptr;
  size_t answering = 0;
  for (const auto& [address, status] : statuses) {
    answering += std::binary_search(group.members.begin(), group.members.end(),
                                    raft::NodeId(status.node()));
    for (const v1::ReplicaStatus& replica : status.replicas()) {
      if (replica.group() != group.id.value()) continue;
      if (status.node() == self) mine = &replica;
      if (replica.role() == v1::LEADER &&
          (leader == nullptr || replica.term() > leader->term())) {
        leader = &replica;
      }
    }
  }
  const std::string where = absl::StrCat("group ", group.id.value());
  if (leader == nullptr && answering + silent_ <= group.members.size() / 2) {
    goals_.erase(group.id);  // of a leader that has stepped down since
    return true;
  }
  if (leader == nullptr) {
    *waiting = absl::StrCat("is waiting for a leader of ", where);
    return false;
  }
  const uint64_t goal =
      goals_.emplace(group.id, leader->commit()).first->second;
  if (mine == nullptr) {
    *waiting = absl::StrCat("has no replica of ", where, " yet");
    return false;
  }
  if (!mine->fault().empty()) {
    *waiting = absl::StrCat("does not serve ", where, ": ", mine->fault());
    return false;
  }
  if (mine->applied() < goal) {
    *waiting = absl::StrCat("has applied entry ", mine->applied(), " of ", goal,
                            " in ", where);
    return false;
  }
  if (!std::binary_search(group.members.begin(), group.members.end(),
                          raft::NodeId(self))) {
    *waiting = absl::StrCat("is not a voter in ", where, " yet");
    return false;
  }
  return true;
}

int StartServer(Client* client, const std::string& server, bool is_new,
                bool may_replace, int timeout_ms, std::string* message,
                const std::string& zone = "") {
  const kv::ClusterMap& file_map = client->file_map();
  Servers servers(client,
                  timeout_ms == 0 ? kDefaultMembershipTimeoutMs : timeout_ms);
  auto address = kv::Address::Parse(server);
  const absl::Status valid =
      address.ok() ? kv::CheckZone(zone) : address.status();
  if (!valid.ok()) {
    *message = std::string(valid.message());
    return KV739_E_INVALID;
  }
  const bool answered = servers.Refresh();
  if (!answered && servers.RejectsClient(message)) return KV739_E_DENIED;
  address = servers.Find(server);
  const std::string name = address->ToString();
  const kv::NodeInfo* node = servers.map().FindNode(*address);
  // While the cluster is down, only its supervisor may know an added member.
  const bool unknown =
      !is_new && node == nullptr && file_map.FindNode(*address) == nullptr;
  if (unknown && answered) return UnknownServer(server, servers.map(), message);
  if (is_new && !answered) {
    *message = "cannot join: no server of the cluster can be reached";
    return KV739_E_UNAVAILABLE;
  }
  if (!servers.Statuses({name}).empty()) {
    *message = absl::StrCat("server ", name, " is already running");
    return KV739_E_REFUSED;
  }
  if (!is_new && node != nullptr && node->state == kv::NodeState::kLeft) {
    *message =
        absl::StrCat("server ", name,
                     " has left the cluster and its data is obsolete; start it "
                     "as a new server with an empty data directory");
    return KV739_E_REFUSED;
  }
  Start start(&servers, file_map, *address, is_new, zone);
  const auto began = std::chrono::steady_clock::now();
  bool had_process = true;
  while (const int code = start.Launch(message)) {
    if (is_new && may_replace && start.runs()) {
      if (const int failed = start.Replace(message)) return failed;
      break;
    }
    // Its last process may be about to exit, or its start port about to open.
    const auto waited = std::chrono::steady_clock::now() - began;
    const bool retries =
        start.found()
            ? start.runs() && waited < kEndingTimeout &&
                  (!is_new || std::exchange(had_process, start.HasProcess()))
            : code == KV739_E_REFUSED && waited < kStartPortTimeout;
    if (retries && servers.Pause()) continue;
    if (!unknown || code != KV739_E_REFUSED || start.runs()) return code;
    return UnknownServer(server, servers.map(), message);
  }
  std::string waiting = "is not responding yet";
  while (!start.CaughtUp(&waiting)) {
    if (!start.hopeless().empty()) {
      *message = absl::StrCat("server ", name, " ", start.hopeless());
      return KV739_E_REFUSED;
    }
    if (const auto how = start.Ended()) {
      *message =
          absl::StrCat("server ", name, " ", *how, "; see its server log");
      return KV739_E_REFUSED;
    }
    if (!servers.Pause()) {
      return servers.GiveUp(
          absl::StrCat("server ", name, " was started but ", waiting), message);
    }
  }
  return KV739_OK;
}

}  // namespace

int Client::Start(const std::string& server, bool is_new, int timeout_ms,
                  std::string* message) {
  return StartServer(this, server, is_new, /*may_replace=*/false, timeout_ms,
                     message);
}

int Client::StartInZone(const std::string& server, const std::string& zone,
                        int timeout_ms, std::string* message) {
  return StartServer(this, server, /*is_new=*/true, /*may_replace=*/false,
                     timeout_ms, message, zone);
}

int Client::StartOrReplace(const std::string& server, bool is_new,
                           int timeout_ms, std::string* message) {
  return StartServer(this, server, is_new, /*may_replace=*/true, timeout_ms,
                     message);
}

}  // namespace kv739::client

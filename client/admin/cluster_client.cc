#include "client/admin/cluster_client.h"

#include <grpc/grpc_security_constants.h>
#include <grpcpp/generic/generic_stub.h>
#include <grpcpp/impl/codegen/proto_utils.h>
#include <grpcpp/support/async_unary_call.h>

#include <algorithm>
#include <chrono>
#include <ranges>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "client/admin/steady_time.h"
#include "client/link/rejection.h"
#include "kv/base/types.h"
#include "kv/cluster/server_spelling.h"
#include "kv/net/dialer.h"
#include "kv/request/recovery.h"
#include "proto/grpc_channel.h"
#include "proto/grpc_clock.h"

namespace kv739::admin {
namespace {

// Redirects that are followed in a row.
constexpr int kMaxRedirects = 3;
constexpr std::chrono::milliseconds kInterruptPoll{100};
// The steps of a recovery have the largest responses.
constexpr int kMaxAdminResponseBytes = kv::kMaxRecoveryMessageBytes + 1024;

// The calls outside the Admin service only read.
absl::string_view ServiceOf(const Message& request) {
  const std::string type = request.GetTypeName();
  if (type == "kv739.v1.ScanRequest") return "KeyValue";
  return absl::StartsWith(type, "kv739.v1.Get") ? "Cluster" : "Admin";
}

// The lite runtime has no service descriptors.
std::string MethodOf(const Message& request) {
  const std::string type = request.GetTypeName();
  return absl::StrCat(
      "/kv739.v1.", ServiceOf(request), "/",
      absl::StripSuffix(absl::StripPrefix(type, "kv739.v1."), "Request"));
}

grpc::ChannelArguments ChannelSettings() {
  grpc::ChannelArguments arguments;
  // A server that comes back is seen at once, not after a long back-off.
  arguments.SetInt(GRPC_ARG_INITIAL_RECONNECT_BACKOFF_MS, 100);
  // Also how long one attempt to connect may take: longer than any question
  // here, so that it is the question's deadline that ends the wait.
  arguments.SetInt(GRPC_ARG_MIN_RECONNECT_BACKOFF_MS, 10'000);
  arguments.SetInt(GRPC_ARG_MAX_RECONNECT_BACKOFF_MS, 500);
  arguments.SetMaxReceiveMessageSize(kMaxAdminResponseBytes);
  return arguments;
}

// Of a call that has been answered.
bool UsedTls(const grpc::ClientContext& context) {
  const auto peer = context.auth_context();
  return peer != nullptr &&
         !peer->FindPropertyValues(GRPC_X509_PEM_CERT_PROPERTY_NAME).empty();
}

struct InFlight {
  std::shared_ptr<grpc::Channel> channel;
  grpc::ClientContext context;
  std::unique_ptr<grpc::ClientAsyncResponseReader<Message>> reader;
  grpc::Status status;
};

void CopyResult(const InFlight& call, absl::Duration timeout, Rpc* rpc) {
  rpc->status = Shorten(call.status, timeout);
  rpc->tls = call.status.ok() && UsedTls(call.context);
  rpc->state = call.channel->GetState(false);
  rpc->error = ErrorOf(call.context);
  const auto& trailers = call.context.GetServerTrailingMetadata();
  rpc->stranger = trailers.contains(kClusterMetadata);
  rpc->subcode = trailers.contains(kNotStartedMetadata)
                     ? kv::Subcode::kNotStarted
                     : kv::Subcode::kNone;
}

// A server that is down cannot say that the file calls it otherwise. A line
// that the map does not know and that does not answer either is taken for it
// when the port is the same.
void DropAlias(const std::set<std::string>& mapped, const std::string& address,
               ClusterAnswers* answers) {
  const std::string port = address.substr(address.rfind(':'));
  const auto alias =
      std::find_if(answers->servers.begin(), answers->servers.end(),
                   [&](const ServerAnswer& answer) {
                     return !answer.status.ok() && !answer.stranger &&
                            !mapped.contains(answer.address) &&
                            absl::EndsWith(answer.address, port);
                   });
  if (alias != answers->servers.end()) answers->servers.erase(alias);
}

// An address from DNS that neither responds nor is in the map is no server.
void DropStaleRecords(const v1::GetMapResponse& map,
                      std::vector<ServerAnswer>* servers) {
  std::erase_if(*servers, [&](const ServerAnswer& server) {
    return !server.status.ok() && !server.stranger &&
           std::none_of(map.nodes().begin(), map.nodes().end(),
                        [&](const v1::Node& node) {
                          return node.address() == server.address;
                        });
  });
}

bool ListsSameServers(const kv::ClusterFile& file,
                      const std::vector<ServerAnswer>& listed) {
  return std::ranges::equal(
      file.servers, listed, {},
      [](const kv::ServerLine& line) { return line.address.ToString(); },
      &ServerAnswer::address);
}

bool IsAmong(const std::string& address, const std::vector<kv::Address>& all) {
  return std::ranges::contains(all, address, &kv::Address::ToString);
}

bool IsSlow(const ServerAnswer& server) {
  return absl::IsDeadlineExceeded(server.status);
}

// A busy host can read some of a large cluster's responses in time, and so
// miss enough others to report an outage.
bool SuggestsBusyHost(const ClusterAnswers& answers, bool has_map) {
  constexpr int kMajority = 3;
  const auto slow = std::ranges::count_if(answers.servers, IsSlow);
  if (!has_map) return slow > 0;
  return answers.servers.size() > kv::kMostServersOfFullMesh &&
         slow >= kMajority;
}

}  // namespace

absl::Status Shorten(const grpc::Status& status, absl::Duration timeout) {
  const auto code = static_cast<absl::StatusCode>(status.error_code());
  std::string words = status.error_message();
  if (code == absl::StatusCode::kDeadlineExceeded) {
    words = absl::StrCat("no response within ", absl::FormatDuration(timeout));
  } else if (code == absl::StatusCode::kUnavailable) {
    // gRPC strings its layers together with colons, the cause comes last.
    const size_t colon = words.rfind(": ");
    if (colon != std::string::npos) words.erase(0, colon + 2);
    if (words.size() > 1 && absl::ascii_isupper(words[0]) &&
        absl::ascii_islower(words[1])) {
      words[0] = absl::ascii_tolower(words[0]);
    }
  }
  return absl::Status(code, words);
}

std::optional<v1::Error> ErrorOf(const grpc::ClientContext& context) {
  const auto& trailers = context.GetServerTrailingMetadata();
  const auto found = trailers.find("kv739-error-bin");
  v1::Error error;
  if (found == trailers.end() ||
      !error.ParseFromArray(found->second.data(),
                            static_cast<int>(found->second.size()))) {
    return std::nullopt;
  }
  return error;
}

std::map<uint64_t, Leader> LeadersOf(const ClusterAnswers& answers) {
  std::map<uint64_t, Leader> leaders;
  for (const ServerAnswer& server : answers.servers) {
    if (!server.status.ok()) continue;
    for (const v1::ReplicaStatus& replica : server.response.replicas()) {
      if (replica.role() != v1::LEADER) continue;
      Leader& known = leaders[replica.group()];
      if (known.replica == nullptr || replica.term() > known.replica->term()) {
        known = {&server, &replica};
      }
    }
  }
  return leaders;
}

std::string RejectionOf(const std::vector<ServerAnswer>& servers,
                        absl::FunctionRef<std::string()> probe) {
  bool suspected = false;
  std::string denial;
  for (const ServerAnswer& server : servers) {
    if (server.status.ok() || server.stranger) return "";
    suspected = suspected || client::MayBeRejection(server.status);
    if (denial.empty() && IsDenial(server.status)) {
      denial = absl::StrCat(server.address, ": ", server.status.message());
    }
  }
  if (!suspected) return denial;
  std::string reason = probe();
  return reason.empty() ? denial : reason;
}

const std::string& ClusterClient::ReachedAs(const std::string& address) const {
  const auto name = reached_as_.find(address);
  return name == reached_as_.end() ? address : name->second;
}

std::string ClusterClient::MappedName(const std::string& address) {
  const absl::StatusOr<kv::Address> parsed = kv::Address::Parse(address);
  std::string written = parsed.ok() ? parsed->ToString() : address;
  std::vector<kv::Address> members;
  {
    const std::lock_guard lock(mutex_);
    for (const auto& [mapped, name] : reached_as_) {
      if (name == written) return mapped;
    }
    members = members_;
  }
  const auto found =
      parsed.ok() ? kv::FindSpelling(*parsed, members) : std::nullopt;
  return found ? found->ToString() : written;
}

std::shared_ptr<grpc::Channel> ClusterClient::ChannelTo(
    const std::string& address) {
  const uint64_t generation = security_->Generation();
  const std::lock_guard lock(mutex_);
  // Calls in flight keep their channel.
  if (std::exchange(tls_generation_, generation) != generation) {
    channels_.clear();
  }
  const std::string& name = ReachedAs(address);
  std::shared_ptr<grpc::Channel>& channel = channels_[name];
  if (channel == nullptr) {
    channel = OpenChannel(name, security_->For(name), ChannelSettings());
  } else if (channel->GetState(false) == GRPC_CHANNEL_TRANSIENT_FAILURE) {
    // gRPC's own pause does not end while its timers rest (proto/grpc_clock.h).
    grpc::experimental::ChannelResetConnectionBackoff(channel.get());
  }
  return channel;
}

void ClusterClient::Attempt(const std::vector<Rpc*>& calls,
                            const CallOptions& options) {
  using Clock = std::chrono::steady_clock;
  std::vector<InFlight> flights(calls.size());
  // This thread opens all connections, which must not count as the servers'
  // delay. Without TLS, that matters only in a large cluster.
  const bool tls = security_->has_tls();
  const absl::Duration per_connection = absl::Milliseconds(tls ? 30 : 10);
  const size_t included = tls ? 1 : 2 * kv::kMostServersOfFullMesh;
  absl::Duration timeout = options.timeout;
  for (size_t i = 0; i < calls.size(); ++i) {
    flights[i].channel = ChannelTo(calls[i]->address);
    if (i >= included &&
        flights[i].channel->GetState(false) != GRPC_CHANNEL_READY) {
      timeout += per_connection;
    }
  }
  timeout = std::min(timeout, options.deadline - SteadyNow());
  std::string cluster;
  if (const std::lock_guard lock(mutex_); cluster_ && !options.any_cluster) {
    cluster = cluster_->ToString();
  }
  // Not the callback API: it would leave threads behind that go on polling, and
  // would take turns with those of a benchmark in this process.
  grpc::CompletionQueue queue;
  for (size_t i = 0; i < calls.size(); ++i) {
    const Rpc& rpc = *calls[i];
    InFlight& call = flights[i];
    call.context.set_deadline(
        At(Clock::now() + absl::ToChronoNanoseconds(timeout)));
    call.context.AddMetadata("kv739-forward", "false");
    if (!cluster.empty()) call.context.AddMetadata(kClusterMetadata, cluster);
    if (options.requester != nullptr) {
      call.context.AddMetadata(kRequesterMetadata, *options.requester);
    }
    // The generated stubs take the compiler longer than this library.
    call.reader = grpc::TemplatedGenericStub<Message, Message>(call.channel)
                      .PrepareUnaryCall(&call.context, MethodOf(*rpc.request),
                                        *rpc.request, &queue);
    call.reader->StartCall();
    call.reader->Finish(rpc.response, &call.status, &call);
    const std::lock_guard lock(mutex_);
    open_.insert(&call.context);
    if (cancelled_) call.context.TryCancel();
  }
  for (size_t open = flights.size(); open > 0;) {
    void* tag = nullptr;
    bool ok = false;
    const gpr_timespec until = options.interrupted
                                   ? At(Clock::now() + kInterruptPoll)
                                   : gpr_inf_future(GPR_CLOCK_MONOTONIC);
    if (queue.AsyncNext(&tag, &ok, until) != grpc::CompletionQueue::TIMEOUT) {
      --open;
    } else if (options.interrupted && options.interrupted()) {
      for (InFlight& call : flights) call.context.TryCancel();
    }
  }
  const std::lock_guard lock(mutex_);
  for (size_t i = 0; i < calls.size(); ++i) {
    open_.erase(&flights[i].context);
    CopyResult(flights[i], options.timeout, calls[i]);
  }
}

std::vector<Rpc*> ClusterClient::HandleConnectionFailures(
    const std::vector<Rpc*>& calls) {
  std::vector<Rpc*> again;
  std::map<std::string, bool> switched;  // once for each server
  const std::lock_guard lock(mutex_);
  for (Rpc* rpc : calls) {
    if (!absl::IsUnavailable(rpc->status) || rpc->state == GRPC_CHANNEL_READY) {
      continue;
    }
    const std::string& name = ReachedAs(rpc->address);
    const auto [server, first] = switched.emplace(name, false);
    const bool reads = ServiceOf(*rpc->request) != "Admin";
    if (first) server->second = reads && security_->Failed(name);
    // A server that sends its clients away may refuse a single connection.
    if (server->second || reads) again.push_back(rpc);
    channels_.erase(name);
  }
  return again;
}

// gRPC tries the addresses of a name in turn, and waits long for each.
std::vector<Rpc*> ClusterClient::HandleSilentAddresses(
    const std::vector<Rpc*>& calls) {
  std::map<std::string, std::vector<Rpc*>> by_name;
  std::unique_lock lock(mutex_);
  for (Rpc* rpc : calls) {
    if (absl::IsDeadlineExceeded(rpc->status) &&
        rpc->state == GRPC_CHANNEL_CONNECTING) {
      by_name[ReachedAs(rpc->address)].push_back(rpc);
    }
  }
  lock.unlock();
  FindDetours(std::ranges::to<std::vector>(std::views::keys(by_name)));
  std::vector<Rpc*> again;
  lock.lock();
  for (const auto& [name, late] : by_name) {
    if (DetourTo(name).empty()) continue;
    channels_.erase(name);
    for (Rpc* rpc : late) {
      if (ServiceOf(*rpc->request) != "Admin") again.push_back(rpc);
    }
  }
  return again;
}

void ClusterClient::CallAll(std::vector<Rpc>* calls,
                            const CallOptions& options) {
  std::vector<Rpc*> open;
  open.reserve(calls->size());
  for (Rpc& rpc : *calls) open.push_back(&rpc);
  for (int attempt = 0; attempt < 2 && !open.empty(); ++attempt) {
    Attempt(open, options);
    const bool has_time = attempt == 0 && options.deadline - SteadyNow() >
                                              absl::FromChrono(kDetourSearch);
    const auto detoured =
        has_time ? HandleSilentAddresses(open) : std::vector<Rpc*>();
    open = HandleConnectionFailures(open);
    open.insert(open.end(), detoured.begin(), detoured.end());
  }
}

absl::Status ClusterClient::SendChange(
    const std::vector<std::string>& servers, const Message& request,
    Message* response, absl::FunctionRef<const std::string*()> redirect,
    const CallOptions& options, const Retry& retry) {
  std::string at = servers.front();
  int redirects = 0;
  size_t denials = 0;  // in a row
  for (size_t turn = 1;;) {
    std::vector<Rpc> calls = {{at, &request, response}};
    CallAll(&calls, options);
    absl::Status status = calls.front().status;
    if (status.ok()) {
      const std::string* leader = redirect();
      if (leader == nullptr) return status;
      denials = 0;
      if (!leader->empty() && *leader != at && ++redirects <= kMaxRedirects) {
        at = *leader;
        continue;
      }
      status = absl::UnavailableError(kNoMetadataLeader);
    } else if (absl::IsUnavailable(status) &&
               calls.front().state == GRPC_CHANNEL_IDLE) {
      status = absl::UnknownError(
          absl::StrCat("the connection was lost (", status.message(), ")"));
    }
    // By default a server admits only callers on its own host, so another
    // server may admit this one.
    const bool skip = absl::IsPermissionDenied(status) && redirects == 0 &&
                      ++denials < servers.size();
    if (!skip && !(retry && retry(at, status))) return status;
    redirects = 0;
    at = servers[turn++ % servers.size()];
  }
}

void ClusterClient::AskServers(absl::Duration each,
                               const v1::GetStatusRequest& question,
                               std::vector<ServerAnswer>* servers,
                               Maps* newest) {
  const v1::GetMapRequest map_request;
  std::vector<v1::GetMapResponse> maps(servers->size());
  std::vector<Rpc> calls;
  for (size_t i = 0; i < maps.size(); ++i) {
    ServerAnswer& server = (*servers)[i];
    calls.push_back({server.address, &question, &server.response});
    calls.push_back({server.address, &map_request, &maps[i]});
  }
  CallAll(&calls, {.timeout = each, .any_cluster = true});
  for (size_t i = 0; i < maps.size(); ++i) {
    ServerAnswer& server = (*servers)[i];
    server.status = calls[2 * i].status;
    server.subcode = calls[2 * i].subcode;
    server.tls = calls[2 * i].tls;
    server.moves.assign(maps[i].moves().begin(), maps[i].moves().end());
    // Without its map, nothing shows which cluster it belongs to.
    if (server.status.ok()) server.status = calls[2 * i + 1].status;
    if (!calls[2 * i + 1].status.ok()) continue;
    server.cluster = {maps[i].cluster_id(), maps[i].generation()};
    v1::GetMapResponse& known = (*newest)[server.cluster->ToString()];
    if (maps[i].epoch() >= known.epoch()) known = std::move(maps[i]);
  }
}

void ClusterClient::SetCluster(const kv::ClusterIdentity& cluster) {
  const std::lock_guard lock(mutex_);
  cluster_ = cluster;
  cluster_is_set_ = true;
}

std::string ClusterClient::HoldVote(const std::vector<ServerAnswer>& listed,
                                    const Maps& maps) {
  kv::ClusterVote vote;
  for (const ServerAnswer& server : listed) {
    if (server.cluster) vote.Add(server.address, *server.cluster);
  }
  const std::lock_guard lock(mutex_);
  if (cluster_is_set_ || vote.empty()) return "";
  auto winner = vote.Winner();
  // The adopted cluster's servers may be down for a moment.
  if (winner && cluster_ && winner->id != cluster_->id) {
    winner = vote.Winner(listed.size() / 2 + 1);
  }
  // A changed list may lead to any cluster.
  if (winner && cluster_ && winner->id != cluster_->id &&
      !ListsSameServers(file_, listed) &&
      maps.at(winner->ToString()).promotion().from_generation() !=
          cluster_->generation &&
      std::ranges::none_of(maps.at(winner->ToString()).nodes(),
                           [this](const v1::Node& node) {
                             return IsAmong(node.address(), members_);
                           })) {
    return "";
  }
  if (winner) cluster_ = winner;
  return cluster_ ? "" : vote.DescribeTie();
}

void ClusterClient::KeepOwnCluster(const Maps& maps, ClusterAnswers* answers) {
  const std::lock_guard lock(mutex_);
  if (cluster_ && maps.contains(cluster_->ToString())) {
    answers->map = maps.at(cluster_->ToString());
  }
  for (ServerAnswer& server : answers->servers) {
    if (!server.cluster || server.cluster == cluster_) continue;
    server.stranger = true;
    server.status =
        absl::UnavailableError(kv::DescribeStranger(*server.cluster));
  }
}

void ClusterClient::NameAsMapped(const v1::GetMapResponse& map,
                                 std::vector<ServerAnswer>* servers) {
  std::map<uint64_t, std::string> names;
  for (const v1::Node& node : map.nodes()) {
    if (node.state() != v1::LEFT) names[node.id()] = node.address();
  }
  std::vector<ServerAnswer> named;
  std::map<std::string, size_t> places;
  const std::lock_guard lock(mutex_);
  members_.clear();
  for (const auto& [id, name] : names) {
    members_.push_back(kv::Address::Parse(name).value_or(kv::Address()));
  }
  for (ServerAnswer& answer : *servers) {
    const auto name = names.find(answer.response.node());
    if (answer.status.ok() && name != names.end() &&
        answer.response.cluster_id() == map.cluster_id() &&
        name->second != answer.address) {
      reached_as_[name->second] = answer.address;
      answer.address = name->second;
    }
    const auto [place, fresh] = places.emplace(answer.address, named.size());
    if (fresh) {
      named.push_back(std::move(answer));
    } else if (answer.status.ok()) {
      named[place->second] = std::move(answer);
    }
  }
  *servers = std::move(named);
}

std::vector<kv::ServerLine> ClusterClient::FirstServers() {
  std::optional<kv::ClusterFile> listed = source_.Read();
  const std::lock_guard lock(mutex_);
  // The servers may have new addresses.
  if (source_.is_dns() ||
      (listed && !std::ranges::equal(listed->servers, file_.servers, {},
                                     &kv::ServerLine::address,
                                     &kv::ServerLine::address))) {
    reached_as_.clear();
  }
  if (!listed) return file_.servers;
  return std::move(listed->servers);
}

ClusterAnswers ClusterClient::Ask(absl::Duration each,
                                  const v1::GetStatusRequest& question) {
  ClusterAnswers answers;
  for (const kv::ServerLine& line : FirstServers()) {
    answers.servers.push_back({line.address.ToString(), absl::OkStatus(), {}});
  }
  Maps maps;
  AskServers(each, question, &answers.servers, &maps);
  if (retries_slow_servers_ && SuggestsBusyHost(answers, !maps.empty())) {
    each = kPerChange;
    std::vector<size_t> slow;
    std::vector<size_t> responsive;
    for (size_t i = 0; i < answers.servers.size(); ++i) {
      if (IsSlow(answers.servers[i])) slow.push_back(i);
      if (answers.servers[i].status.ok()) responsive.push_back(i);
    }
    // Groups may elect leaders during the wait for the slow servers.
    for (const std::vector<size_t>& indexes : {slow, responsive}) {
      std::vector<ServerAnswer> again;
      again.reserve(indexes.size());
      for (const size_t i : indexes) {
        again.push_back({answers.servers[i].address, absl::OkStatus(), {}});
      }
      AskServers(each, question, &again, &maps);
      auto next = again.begin();
      for (const size_t i : indexes) answers.servers[i] = std::move(*next++);
    }
  }
  answers.tie = HoldVote(answers.servers, maps);
  KeepOwnCluster(maps, &answers);
  if (!answers.map.has_value()) {
    // All servers of the cluster file may have been replaced meanwhile.
    std::vector<ServerAnswer> others;
    {
      const std::lock_guard lock(mutex_);
      for (const std::string& address : unlisted_) {
        others.push_back({address, absl::OkStatus(), {}});
      }
    }
    if (!others.empty()) AskServers(each, question, &others, &maps);
    KeepOwnCluster(maps, &answers);
  }
  if (!answers.map.has_value()) return answers;
  NameAsMapped(*answers.map, &answers.servers);
  if (source_.is_dns()) DropStaleRecords(*answers.map, &answers.servers);

  std::set<std::string> asked;
  for (const ServerAnswer& answer : answers.servers) {
    asked.insert(answer.address);
  }
  std::set<std::string> mapped;
  std::vector<ServerAnswer> more;
  for (const v1::Node& node : answers.map->nodes()) {
    mapped.insert(node.address());
    if (node.state() == v1::LEFT) continue;
    if (asked.insert(node.address()).second) {
      more.push_back({node.address(), absl::OkStatus(), {}});
    }
  }
  {
    const std::lock_guard lock(mutex_);
    unlisted_.clear();
    for (const ServerAnswer& answer : more) unlisted_.push_back(answer.address);
  }
  if (more.empty()) return answers;
  AskServers(each, question, &more, &maps);
  for (ServerAnswer& answer : more) {
    if (!answer.status.ok()) DropAlias(mapped, answer.address, &answers);
    answers.servers.push_back(std::move(answer));
  }
  KeepOwnCluster(maps, &answers);
  return answers;
}

void ClusterClient::Cancel() {
  const std::lock_guard lock(mutex_);
  cancelled_ = true;
  for (grpc::ClientContext* context : open_) context->TryCancel();
}

}  // namespace kv739::admin

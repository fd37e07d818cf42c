#include "client/command/report/cluster_client.h"

#include <grpc/grpc_security_constants.h>
#include <grpcpp/client_context.h>
#include <grpcpp/completion_queue.h>
#include <grpcpp/support/channel_arguments.h>

#include <algorithm>
#include <list>
#include <set>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "kv739/v1/admin.grpc.pb.h"
#include "kv739/v1/cluster.grpc.pb.h"
#include "kv739/v1/kv.grpc.pb.h"
#include "proto/grpc_channel.h"

namespace kv739::command {
namespace {

// Servers that are asked, one naming the next, for the directory's leader.
constexpr int kMaxHops = 4;

absl::Status FromGrpc(const grpc::Status& status) {
  return absl::Status(static_cast<absl::StatusCode>(status.error_code()),
                      status.error_message());
}

void SetDeadline(absl::Duration timeout, grpc::ClientContext* context) {
  context->set_deadline(absl::ToChronoTime(absl::Now() + timeout));
}

// Of a call that has been answered.
bool UsedTls(const grpc::ClientContext& context) {
  const auto peer = context.auth_context();
  return peer != nullptr &&
         !peer->FindPropertyValues(GRPC_X509_PEM_CERT_PROPERTY_NAME).empty();
}

// Both questions to one server, in flight at the same time.
struct Question {
  std::unique_ptr<v1::Cluster::Stub> stub;
  grpc::ClientContext status_context;
  grpc::ClientContext map_context;
  v1::GetStatusRequest status_request;
  v1::GetMapRequest map_request;
  v1::GetStatusResponse status_response;
  v1::GetMapResponse map_response;
  std::unique_ptr<grpc::ClientAsyncResponseReader<v1::GetStatusResponse>>
      status_call;
  std::unique_ptr<grpc::ClientAsyncResponseReader<v1::GetMapResponse>> map_call;
  grpc::Status status;
  grpc::Status map_status;
};

// A server that is down cannot say that the file calls it otherwise. A line
// that the map does not know and that does not answer either is taken for it
// when the port is the same.
void DropAlias(const std::set<std::string>& mapped, const std::string& address,
               ClusterAnswers* answers) {
  const std::string port = address.substr(address.rfind(':'));
  const auto alias = std::find_if(
      answers->servers.begin(), answers->servers.end(),
      [&](const ServerAnswer& answer) {
        return !answer.status.ok() && !mapped.contains(answer.address) &&
               absl::EndsWith(answer.address, port);
      });
  if (alias != answers->servers.end()) answers->servers.erase(alias);
}

}  // namespace

absl::Status Shorten(const absl::Status& status, absl::Duration timeout) {
  if (status.ok()) return status;
  if (absl::IsDeadlineExceeded(status)) {
    return absl::Status(
        status.code(),
        absl::StrCat("no response within ", absl::FormatDuration(timeout)));
  }
  if (!absl::IsUnavailable(status)) return status;
  // gRPC strings its layers together with colons, the cause comes last.
  absl::string_view message = status.message();
  const size_t colon = message.rfind(": ");
  if (colon != absl::string_view::npos) message.remove_prefix(colon + 2);
  std::string words(message);
  if (words.size() > 1 && absl::ascii_isupper(words[0]) &&
      absl::ascii_islower(words[1])) {
    words[0] = absl::ascii_tolower(words[0]);
  }
  return absl::Status(status.code(), words);
}

class ClusterClient::Cancellable {
 public:
  // Of a call that has begun.
  Cancellable(ClusterClient* client, grpc::ClientContext* context)
      : client_(client), context_(context) {
    absl::MutexLock lock(&client_->mutex_);
    client_->open_.insert(context_);
    if (client_->cancelled_) context_->TryCancel();
  }
  ~Cancellable() {
    absl::MutexLock lock(&client_->mutex_);
    client_->open_.erase(context_);
  }
  Cancellable(const Cancellable&) = delete;
  Cancellable& operator=(const Cancellable&) = delete;

 private:
  ClusterClient* const client_;
  grpc::ClientContext* const context_;
};

const std::string& ClusterClient::ReachedAs(const std::string& address) const {
  const auto name = reached_as_.find(address);
  return name == reached_as_.end() ? address : name->second;
}

std::string ClusterClient::MappedName(const std::string& address) {
  const absl::StatusOr<kv::Address> parsed = kv::Address::Parse(address);
  const std::string written = parsed.ok() ? parsed->ToString() : address;
  absl::MutexLock lock(&mutex_);
  for (const auto& [mapped, name] : reached_as_) {
    if (name == written) return mapped;
  }
  return written;
}

std::shared_ptr<grpc::Channel> ClusterClient::ChannelTo(
    const std::string& address) {
  const uint64_t generation = security_->Generation();
  absl::MutexLock lock(&mutex_);
  // Calls in flight keep their channel.
  if (std::exchange(tls_generation_, generation) != generation) {
    channels_.clear();
  }
  const std::string& name = ReachedAs(address);
  std::shared_ptr<grpc::Channel>& channel = channels_[name];
  if (channel == nullptr) {
    grpc::ChannelArguments arguments;
    // A server that comes back is seen at once, not after a long back-off.
    arguments.SetInt(GRPC_ARG_INITIAL_RECONNECT_BACKOFF_MS, 100);
    // Also how long one attempt to connect may take: longer than any question
    // here, so that it is the question's deadline that ends the wait.
    arguments.SetInt(GRPC_ARG_MIN_RECONNECT_BACKOFF_MS, 10'000);
    arguments.SetInt(GRPC_ARG_MAX_RECONNECT_BACKOFF_MS, 500);
    channel = OpenChannel(name, security_->For(name), arguments);
  }
  return channel;
}

void ClusterClient::AskServers(absl::Duration each,
                               const v1::GetStatusRequest& question,
                               std::vector<ServerAnswer>* servers,
                               std::optional<v1::GetMapResponse>* map,
                               bool other_way) {
  std::vector<size_t> again;
  std::vector<Question> questions(servers->size());
  std::list<Cancellable> cancellable;  // goes before what it points to
  // Not the callback API: it would leave threads behind that go on polling, and
  // would take turns with those of a benchmark in this process.
  grpc::CompletionQueue queue;
  for (size_t i = 0; i < questions.size(); ++i) {
    Question& q = questions[i];
    q.stub = v1::Cluster::NewStub(ChannelTo((*servers)[i].address));
    SetDeadline(each, &q.status_context);
    q.status_request = question;
    SetDeadline(each, &q.map_context);
    q.status_call =
        q.stub->AsyncGetStatus(&q.status_context, q.status_request, &queue);
    q.status_call->Finish(&q.status_response, &q.status, &q);
    q.map_call = q.stub->AsyncGetMap(&q.map_context, q.map_request, &queue);
    q.map_call->Finish(&q.map_response, &q.map_status, &q);
    cancellable.emplace_back(this, &q.status_context);
    cancellable.emplace_back(this, &q.map_context);
  }
  void* tag = nullptr;
  bool ok = false;
  for (size_t open = 2 * questions.size(); open > 0; --open) {
    queue.Next(&tag, &ok);
  }
  for (size_t i = 0; i < questions.size(); ++i) {
    Question& q = questions[i];
    (*servers)[i].status = Shorten(FromGrpc(q.status), each);
    // Nobody polls between two questions, so this channel would not notice that
    // the server is back.
    if (absl::IsUnavailable((*servers)[i].status)) {
      absl::MutexLock lock(&mutex_);
      const std::string& name = ReachedAs((*servers)[i].address);
      channels_.erase(name);
      if (security_->Failed(name) && other_way) again.push_back(i);
    }
    (*servers)[i].tls = q.status.ok() && UsedTls(q.status_context);
    (*servers)[i].response.Swap(&q.status_response);
    (*servers)[i].moves.assign(q.map_response.moves().begin(),
                               q.map_response.moves().end());
    if (q.map_status.ok() &&
        (!map->has_value() || q.map_response.epoch() > (*map)->epoch())) {
      *map = std::move(q.map_response);
    }
  }
  if (again.empty()) return;
  std::vector<ServerAnswer> rest;
  for (const size_t i : again) rest.push_back((*servers)[i]);
  AskServers(each, question, &rest, map, /*other_way=*/false);
  for (size_t i = 0; i < again.size(); ++i) {
    (*servers)[again[i]] = std::move(rest[i]);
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
  absl::MutexLock lock(&mutex_);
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

ClusterAnswers ClusterClient::Ask(absl::Duration each,
                                  const v1::GetStatusRequest& question) {
  ClusterAnswers answers;
  for (const kv::ServerLine& line : file_.servers) {
    answers.servers.push_back({line.address.ToString(), absl::OkStatus(), {}});
  }
  AskServers(each, question, &answers.servers, &answers.map);
  if (!answers.map.has_value()) {
    // All servers of the cluster file may have been replaced meanwhile.
    std::vector<ServerAnswer> others;
    {
      absl::MutexLock lock(&mutex_);
      for (const std::string& address : unlisted_) {
        others.push_back({address, absl::OkStatus(), {}});
      }
    }
    if (!others.empty()) AskServers(each, question, &others, &answers.map);
  }
  if (!answers.map.has_value()) return answers;
  NameAsMapped(*answers.map, &answers.servers);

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
    absl::MutexLock lock(&mutex_);
    unlisted_.clear();
    for (const ServerAnswer& answer : more) unlisted_.push_back(answer.address);
  }
  if (more.empty()) return answers;
  AskServers(each, question, &more, &answers.map);
  for (ServerAnswer& answer : more) {
    if (!answer.status.ok()) DropAlias(mapped, answer.address, &answers);
    answers.servers.push_back(std::move(answer));
  }
  return answers;
}

absl::Status ClusterClient::Ping(const std::string& address,
                                 absl::Duration timeout) {
  grpc::ClientContext context;
  SetDeadline(timeout, &context);
  v1::GetStatusResponse response;
  const std::unique_ptr<v1::Cluster::Stub> stub =
      v1::Cluster::NewStub(ChannelTo(address));
  return Shorten(FromGrpc(stub->GetStatus(&context, {}, &response)), timeout);
}

absl::Status ClusterClient::Scan(const std::string& address,
                                 const v1::ScanRequest& request,
                                 absl::Duration timeout, v1::ScanResponse* page,
                                 v1::Error* error) {
  // Where TLS is only preferred, the second attempt takes the other way.
  for (bool first = true;; first = false) {
    grpc::ClientContext context;
    context.AddMetadata("kv739-forward", "false");  // whatever its default is
    SetDeadline(timeout, &context);
    absl::Status status = FromGrpc(v1::KeyValue::NewStub(ChannelTo(address))
                                       ->Scan(&context, request, page));
    const auto& trailers = context.GetServerTrailingMetadata();
    if (const auto found = trailers.find("kv739-error-bin");
        found != trailers.end() &&
        error->ParseFromArray(found->second.data(),
                              static_cast<int>(found->second.size()))) {
      return status;
    }
    if (!first || !absl::IsUnavailable(status)) return Shorten(status, timeout);
    absl::MutexLock lock(&mutex_);
    const std::string& name = ReachedAs(address);
    channels_.erase(name);
    if (!security_->Failed(name)) return Shorten(status, timeout);
  }
}

absl::StatusOr<std::string> ClusterClient::TransferLeader(
    const std::string& leader, uint64_t group, const std::string& target,
    absl::Duration timeout) {
  grpc::ClientContext context;
  SetDeadline(timeout, &context);
  v1::TransferLeaderRequest request;
  request.set_group(group);
  request.set_target(target);
  v1::TransferLeaderResponse response;
  const std::unique_ptr<v1::Admin::Stub> stub =
      v1::Admin::NewStub(ChannelTo(leader));
  const absl::Status status =
      FromGrpc(stub->TransferLeader(&context, request, &response));
  if (!status.ok()) return Shorten(status, timeout);
  return response.leader();
}

template <typename Request, typename Response>
absl::StatusOr<Response> ClusterClient::AskDirectory(
    const std::string& first, const Request& request, absl::Duration timeout,
    DirectoryCall<Request, Response> call, const std::string* asker) {
  std::string at = first;
  for (int hop = 0; hop < kMaxHops; ++hop) {
    grpc::ClientContext context;
    SetDeadline(timeout, &context);
    if (asker != nullptr) context.AddMetadata(kAskerMetadata, *asker);
    Response response;
    const std::unique_ptr<v1::Admin::Stub> stub =
        v1::Admin::NewStub(ChannelTo(at));
    const absl::Status status =
        FromGrpc((stub.get()->*call)(&context, request, &response));
    if (!status.ok()) return Shorten(status, timeout);
    if (response.epoch() != 0) return response;
    if (response.leader().empty() || response.leader() == at) break;
    at = response.leader();
  }
  return absl::UnavailableError("the metadata group (group 0) has no leader");
}

absl::Status ClusterClient::SetMembers(const std::string& first,
                                       const v1::SetMembersRequest& request,
                                       absl::Duration timeout) {
  return AskDirectory(first, request, timeout, &v1::Admin::Stub::SetMembers)
      .status();
}

absl::StatusOr<v1::RemoveServersResponse> ClusterClient::RemoveServers(
    const std::string& first, const v1::RemoveServersRequest& request,
    absl::Duration timeout) {
  return AskDirectory(first, request, timeout, &v1::Admin::Stub::RemoveServers);
}

absl::StatusOr<v1::MoveSlotsResponse> ClusterClient::MoveSlots(
    const std::string& first, const v1::MoveSlotsRequest& request,
    absl::Duration timeout) {
  return AskDirectory(first, request, timeout, &v1::Admin::Stub::MoveSlots);
}

absl::Status ClusterClient::CancelMove(const std::string& first,
                                       const v1::CancelMoveRequest& request,
                                       absl::Duration timeout,
                                       const std::string* asker) {
  return AskDirectory(first, request, timeout, &v1::Admin::Stub::CancelMove,
                      asker)
      .status();
}

absl::StatusOr<v1::AddGroupResponse> ClusterClient::AddGroup(
    const std::string& first, const v1::AddGroupRequest& request,
    absl::Duration timeout) {
  return AskDirectory(first, request, timeout, &v1::Admin::Stub::AddGroup);
}

absl::Status ClusterClient::RemoveGroup(const std::string& first,
                                        const v1::RemoveGroupRequest& request,
                                        absl::Duration timeout) {
  return AskDirectory(first, request, timeout, &v1::Admin::Stub::RemoveGroup)
      .status();
}

absl::Status ClusterClient::SetBalancing(const std::string& first,
                                         const v1::SetBalancingRequest& request,
                                         absl::Duration timeout,
                                         const std::string* asker) {
  return AskDirectory(first, request, timeout, &v1::Admin::Stub::SetBalancing,
                      asker)
      .status();
}

absl::Status ClusterClient::SetToken(const std::string& first,
                                     const v1::SetTokenRequest& request,
                                     absl::Duration timeout) {
  return AskDirectory(first, request, timeout, &v1::Admin::Stub::SetToken)
      .status();
}

absl::Status ClusterClient::RemoveToken(const std::string& first,
                                        const v1::RemoveTokenRequest& request,
                                        absl::Duration timeout) {
  return AskDirectory(first, request, timeout, &v1::Admin::Stub::RemoveToken)
      .status();
}

absl::StatusOr<v1::ListTokensResponse> ClusterClient::ListTokens(
    const std::string& server, absl::Duration timeout) {
  grpc::ClientContext context;
  SetDeadline(timeout, &context);
  v1::ListTokensResponse response;
  const std::unique_ptr<v1::Admin::Stub> stub =
      v1::Admin::NewStub(ChannelTo(server));
  const absl::Status status =
      Shorten(FromGrpc(stub->ListTokens(&context, {}, &response)), timeout);
  if (!status.ok()) return status;
  return response;
}

absl::StatusOr<v1::CompactResponse> ClusterClient::Compact(
    const std::string& server, absl::Duration timeout,
    absl::FunctionRef<bool()> interrupted) {
  const gpr_timespec poll = gpr_time_from_millis(100, GPR_TIMESPAN);
  grpc::ClientContext context;
  SetDeadline(timeout, &context);
  const std::unique_ptr<v1::Admin::Stub> stub =
      v1::Admin::NewStub(ChannelTo(server));
  grpc::CompletionQueue queue;
  v1::CompactResponse response;
  grpc::Status status;
  const auto reader = stub->AsyncCompact(&context, {}, &queue);
  reader->Finish(&response, &status, &response);
  void* tag = nullptr;
  bool ok = false;
  while (queue.AsyncNext(&tag, &ok, poll) == grpc::CompletionQueue::TIMEOUT) {
    if (interrupted()) context.TryCancel();
  }
  if (!status.ok()) return Shorten(FromGrpc(status), timeout);
  return response;
}

std::map<std::string, absl::StatusOr<v1::CheckResponse>> ClusterClient::Check(
    const std::map<std::string, v1::CheckRequest>& by_leader,
    absl::Duration timeout, const std::string* asker) {
  struct Call {
    std::unique_ptr<v1::Admin::Stub> stub;
    grpc::ClientContext context;
    v1::CheckResponse response;
    grpc::Status status;
    std::unique_ptr<grpc::ClientAsyncResponseReader<v1::CheckResponse>> reader;
    std::optional<Cancellable> cancellable;
  };
  grpc::CompletionQueue queue;
  std::map<std::string, Call> calls;
  for (const auto& [leader, request] : by_leader) {
    Call& call = calls[leader];
    call.stub = v1::Admin::NewStub(ChannelTo(leader));
    SetDeadline(timeout, &call.context);
    if (asker != nullptr) call.context.AddMetadata(kAskerMetadata, *asker);
    call.reader = call.stub->AsyncCheck(&call.context, request, &queue);
    call.reader->Finish(&call.response, &call.status, &call);
    call.cancellable.emplace(this, &call.context);
  }
  void* tag = nullptr;
  bool ok = false;
  for (size_t open = calls.size(); open > 0; --open) queue.Next(&tag, &ok);
  std::map<std::string, absl::StatusOr<v1::CheckResponse>> responses;
  for (auto& [leader, call] : calls) {
    const absl::Status status = Shorten(FromGrpc(call.status), timeout);
    if (status.ok()) {
      responses.emplace(leader, std::move(call.response));
    } else {
      responses.emplace(leader, status);
    }
  }
  return responses;
}

void ClusterClient::Cancel() {
  absl::MutexLock lock(&mutex_);
  cancelled_ = true;
  for (grpc::ClientContext* context : open_) context->TryCancel();
}

}  // namespace kv739::command

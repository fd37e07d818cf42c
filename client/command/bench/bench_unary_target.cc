// kv739.v1.KeyValue as a target: unary calls to the leader of the key's group,
// or to servers that have them answered.
#include <atomic>
#include <map>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "client/command/bench/bench_unary.h"
#include "kv/base/types.h"
#include "kv739/v1/kv.grpc.pb.h"

namespace kv739::bench {
namespace {

class Kv739Api {
 public:
  using PutRequest = v1::PutRequest;
  using PutResponse = v1::WriteResponse;
  using GetRequest = v1::GetRequest;
  using GetResponse = v1::GetResponse;
  using ScanRequest = v1::RangeRequest;
  using ScanResponse = v1::RangeResponse;

  // The leaders as the servers see them.
  static absl::StatusOr<std::unique_ptr<Kv739Api>> Create(
      const admin::ClusterAnswers& answers, const Credentials& credentials);
  // These in turn, whoever leads.
  Kv739Api(const std::vector<std::string>& endpoints,
           const Credentials& credentials) {
    for (const std::string& endpoint : endpoints) {
      servers_.push_back(
          {endpoint, v1::KeyValue::NewStub(ConnectTo(endpoint, credentials))});
    }
    in_turn_ = true;
  }
  Kv739Api() = default;

  void Prepare(PutRequest* put, GetRequest* get) const {
    put->set_forward(in_turn_);
    get->set_forward(in_turn_);
  }
  std::optional<int> Route(const Operation& o) {
    if (in_turn_) {
      return static_cast<int>(turn_.fetch_add(1, std::memory_order_relaxed) %
                              servers_.size());
    }
    const int group = group_of_slot_[SlotOf(o)];
    if (group < 0) return std::nullopt;
    return groups_[group]->leader.load(std::memory_order_relaxed);
  }
  auto StartPut(int route, grpc::ClientContext* context, const PutRequest& r,
                grpc::CompletionQueue* queue) {
    return servers_[route].stub->AsyncPut(context, r, queue);
  }
  auto StartGet(int route, grpc::ClientContext* context, const GetRequest& r,
                grpc::CompletionQueue* queue) {
    return servers_[route].stub->AsyncGet(context, r, queue);
  }
  auto StartScan(int route, grpc::ClientContext* context, const ScanRequest& r,
                 grpc::CompletionQueue* queue) {
    return servers_[route].stub->AsyncRange(context, r, queue);
  }
  static bool Found(const GetResponse& response) { return response.found(); }
  static void Fill(const Operation& o, ScanRequest* request) {
    request->set_from(o.from);
    request->set_to(o.to);
    request->set_max_keys(o.left);
  }
  static Result PageOf(ScanResponse* response) {
    Result result;
    result.keys = static_cast<uint32_t>(response->entries_size());
    result.more = response->more();
    result.from = std::move(*response->mutable_next_key());
    return result;
  }
  // An error that the server gives is a promise, except for UNKNOWN; one of
  // the connection is none.
  static bool MaybeApplied(const grpc::Status&,
                           const grpc::ClientContext& context) {
    const std::optional<v1::Error> error = admin::ErrorOf(context);
    return !error.has_value() || error->code() == v1::UNKNOWN;
  }
  // The group's next operations go to the leader that the answer names, else
  // to the next member.
  void Failed(const Operation& o, int route, const grpc::Status& status,
              const grpc::ClientContext& context) {
    if (in_turn_) return;
    if (status.error_code() != grpc::StatusCode::UNAVAILABLE) return;
    const std::optional<v1::Error> error = admin::ErrorOf(context);
    Group& group = *groups_[group_of_slot_[SlotOf(o)]];
    size_t at = 0;
    while (at < group.members.size() && group.members[at] != route) ++at;
    int next = group.members[(at + 1) % group.members.size()];
    for (const int member : group.members) {
      if (error.has_value() && servers_[member].address == error->leader()) {
        next = member;
      }
    }
    int expected = route;
    group.leader.compare_exchange_strong(expected, next);
  }

 private:
  uint32_t SlotOf(const Operation& o) const {
    return kv::SlotOf(function_, o.key);
  }

  struct Server {
    std::string address;
    std::unique_ptr<v1::KeyValue::Stub> stub;
  };
  struct Group {
    std::vector<int> members;  // in servers_; at least one
    std::atomic<int> leader = 0;
  };

  std::vector<Server> servers_;
  bool in_turn_ = false;
  std::atomic<uint32_t> turn_ = 0;
  std::vector<std::unique_ptr<Group>> groups_;
  kv::SlotFunction function_ = kv::SlotFunction::kHash;
  std::vector<int> group_of_slot_ = std::vector<int>(kv::kSlotCount, -1);
};

absl::StatusOr<std::unique_ptr<Kv739Api>> Kv739Api::Create(
    const admin::ClusterAnswers& answers, const Credentials& credentials) {
  if (!answers.map.has_value()) {
    std::string why = "no server responded";
    for (const admin::ServerAnswer& answer : answers.servers) {
      absl::StrAppend(&why, "; ", answer.address, ": ",
                      answer.status.message());
    }
    return absl::UnavailableError(why);
  }
  auto api = std::make_unique<Kv739Api>();
  if (answers.map->hash_tags()) api->function_ = kv::SlotFunction::kTag;
  std::map<uint64_t, int> server_of;
  for (const v1::Node& node : answers.map->nodes()) {
    server_of[node.id()] = static_cast<int>(api->servers_.size());
    api->servers_.push_back(
        {node.address(),
         v1::KeyValue::NewStub(ConnectTo(node.address(), credentials))});
  }
  const std::map<uint64_t, admin::Leader> leaders = admin::LeadersOf(answers);
  std::map<uint64_t, int> group_of;
  for (const v1::Group& group : answers.map->groups()) {
    const auto leader = leaders.find(group.id());
    if (leader == leaders.end() ||
        !server_of.contains(leader->second.server->response.node())) {
      return absl::UnavailableError(
          absl::StrCat("group ", group.id(), " has no leader"));
    }
    auto members = std::make_unique<Group>();
    for (const uint64_t id : group.members()) {
      if (server_of.count(id) > 0) members->members.push_back(server_of[id]);
    }
    members->leader = server_of[leader->second.server->response.node()];
    if (members->members.empty()) members->members = {members->leader};
    group_of[group.id()] = static_cast<int>(api->groups_.size());
    api->groups_.push_back(std::move(members));
  }
  for (const v1::SlotRange& range : answers.map->slots()) {
    const auto group = group_of.find(range.group());
    if (group == group_of.end()) continue;
    for (uint32_t slot = range.first();
         slot <= range.last() && slot < kv::kSlotCount; ++slot) {
      api->group_of_slot_[slot] = group->second;
    }
  }
  return api;
}

Credentials CredentialsOf(const TlsContext* tls, const std::string& token) {
  if (tls == nullptr) return grpc::InsecureChannelCredentials();
  const TlsFiles pem = tls->texts();
  Credentials credentials =
      grpc::SslCredentials({pem.ca, pem.key, pem.certificate});
  if (token.empty()) return credentials;
  return grpc::CompositeChannelCredentials(credentials,
                                           grpc::AccessTokenCredentials(token));
}

}  // namespace

absl::StatusOr<std::unique_ptr<AsyncTarget>> NewUnaryTarget(
    admin::ClusterClient* cluster, const std::vector<std::string>& endpoints,
    const TlsContext* tls, const std::string& token, absl::Duration timeout,
    int in_flight) {
  const Credentials credentials = CredentialsOf(tls, token);
  if (!endpoints.empty()) {
    return std::make_unique<UnaryTarget<Kv739Api>>(
        std::make_unique<Kv739Api>(endpoints, credentials), timeout, in_flight);
  }
  absl::StatusOr<std::unique_ptr<Kv739Api>> api =
      Kv739Api::Create(cluster->Ask(timeout), credentials);
  if (!api.ok()) return api.status();
  return std::make_unique<UnaryTarget<Kv739Api>>(*std::move(api), timeout,
                                                 in_flight);
}

}  // namespace kv739::bench

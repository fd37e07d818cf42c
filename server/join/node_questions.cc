#include "server/join/node_questions.h"

#include <future>
#include <memory>
#include <mutex>
#include <ranges>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "kv/cluster/cluster_identity.h"
#include "kv/directory/directory.h"
#include "server/join/server_names.h"
#include "server/join/waiting_server.h"
#include "server/log/logging.h"
#include "server/membership/map_file.h"
#include "server/rpc/node_client.h"

namespace kv739::server {
namespace {

// Most servers reply with the same map, so they share one decoded copy.
// Threads: any.
class MapDecoder {
 public:
  absl::StatusOr<MapHolder::Map> Decode(std::string encoded) {
    const std::lock_guard lock(mutex_);
    if (map_ != nullptr && encoded == encoded_) return map_;
    absl::StatusOr<kv::ClusterMap> map = DecodeMap(encoded);
    if (!map.ok()) return map.status();
    encoded_ = std::move(encoded);
    map_ = std::make_shared<const kv::ClusterMap>(*std::move(map));
    return map_;
  }

 private:
  std::mutex mutex_;  // guards what follows
  std::string encoded_;
  MapHolder::Map map_;
};

absl::StatusOr<InquiryReply> Inquire(
    const kv::Address& to, const kv::Address& own, absl::Duration timeout,
    GrpcSecurity* security, MapDecoder* decoder, uint64_t incarnation = 0) {
  auto answer = InquireAt(to.ToString(), {own.ToString(), incarnation}, timeout,
                          security);
  if (!answer.ok()) return answer.status();
  auto map = decoder->Decode(std::move(answer->map));
  if (!map.ok()) return map.status();
  return InquiryReply{*std::move(map),     answer->met,
                      answer->is_new,      answer->met_as_another,
                      answer->incarnation, std::move(answer->vouched),
                      answer->connected};
}

absl::StatusOr<JoinReply> AskToJoin(const kv::Address& to,
                                    const JoinQuestion& question,
                                    absl::Duration timeout,
                                    GrpcSecurity* security) {
  JoinCall call;
  call.cluster_id = question.cluster_id;
  call.node = question.node.id;
  call.address = question.node.address.ToString();
  call.metrics_port = question.node.metrics_port;
  call.http_port = question.node.http_port;
  auto answer = JoinAt(to.ToString(), call, timeout, security);
  if (!answer.ok()) return answer.status();
  JoinReply reply;
  reply.leader = answer->leader;
  if (answer->map.empty()) return reply;
  auto map = DecodeMap(answer->map);
  if (IsTooNew(map.status())) return map.status();
  if (!map.ok()) return absl::UnavailableError(map.status().message());
  reply.map = *std::move(map);
  return reply;
}

// Whether the server that has the map `theirs` belongs to another cluster.
// Without two generations, only `met_as_another` shows that: it has met this
// server's id with another data directory.
bool IsOtherCluster(const Identity& own, const kv::ClusterMap& ours,
                    const kv::ClusterMap& theirs, bool met_as_another) {
  if (theirs.cluster_id != ours.cluster_id) return true;
  if (theirs.generation == ours.generation ||
      theirs.recovery.Succeeds(ours.generation) ||
      ours.recovery.Succeeds(theirs.generation)) {
    return false;
  }
  const kv::NodeInfo* self = theirs.FindNode(own.node);
  return kv::GenerationsDiffer(theirs.generation, ours.generation) ||
         (met_as_another && self != nullptr &&
          self->state != kv::NodeState::kLeft);
}

void NoteStranger(const kv::Address& address, const kv::ClusterMap& theirs,
                  Strangers* strangers) {
  strangers->Note(address.host,
                  absl::StrCat("runs as ", address.ToString(), " and ",
                               kv::DescribeStranger(kv::IdentityOf(theirs))));
}

// `own.address` is that of the start, and the server may have moved since.
std::string MappedAddress(const Identity& own, const kv::ClusterMap& map) {
  const kv::NodeInfo* const node = map.FindNode(own.node);
  return node != nullptr ? node->address.ToString() : own.address;
}

InquireCall OfferOf(const kv::ClusterMap& map, const DataDirectory& own,
                    uint64_t process) {
  return {.address = MappedAddress(own.identity(), map),
          .incarnation = own.identity().incarnation,
          .map = kv::EncodeClusterMap(map),
          .incarnations = own.Incarnations(),
          .process = process};
}

// Threads: any.
class OfferReceiver {
 public:
  // Returns whether the caller belongs to this cluster.
  bool Receive(const InquireCall& call, const DataDirectory& own,
               const MemberConnections& members, MapHolder* maps,
               Strangers* strangers) {
    const absl::StatusOr<MapHolder::Map> map = decoder_.Decode(call.map);
    const auto address = kv::Address::Parse(call.address);
    if (!map.ok() || !address.ok()) return false;
    if (!IsOtherCluster(own.identity(), *maps->Get(), **map,
                        /*met_as_another=*/false)) {
      if (MovesConnectedMember(**map, *maps->Get(), members.is_connected)) {
        return false;
      }
      if (HandleOffer(*map, call.incarnations, own, maps)) return true;
    }
    NoteStranger(*address, **map, strangers);
    return false;
  }

 private:
  MapDecoder decoder_;
};

}  // namespace

ServerQuestions OverTheNetwork(
    std::function<absl::StatusOr<std::string>()> listen_at,
    const Credentials& credentials) {
  const std::shared_ptr<GrpcSecurity> security = credentials.to_servers;
  ServerQuestions questions;
  questions.inquire = [security, decoder = std::make_shared<MapDecoder>()](
                          const kv::Address& to, const kv::Address& own,
                          absl::Duration timeout) {
    return Inquire(to, own, timeout, security.get(), decoder.get());
  };
  questions.join = [security](const kv::Address& to,
                              const JoinQuestion& question,
                              absl::Duration timeout) {
    return AskToJoin(to, question, timeout, security.get());
  };
  questions.appear =
      [listen_at = std::move(listen_at), access = credentials.access](
          const kv::ClusterMap& file,
          uint64_t incarnation) -> absl::StatusOr<std::unique_ptr<Presence>> {
    const absl::StatusOr<std::string> listen = listen_at();
    if (!listen.ok()) return listen.status();
    return StartWaitingServer(*listen, file, incarnation, access);
  };
  questions.addresses_of = ResolveHost;
  return questions;
}

std::function<absl::StatusOr<kv::ClusterMap>(const kv::Address& to,
                                             absl::Duration timeout)>
InquireForMaps(const Identity& own, const MapHolder* maps,
               const std::string& data_dir, const Credentials& credentials) {
  const auto limit = std::make_shared<LogLimit>(/*interval_s=*/60);
  return [own, maps, data_dir, limit, security = credentials.to_servers](
             const kv::Address& to,
             absl::Duration timeout) -> absl::StatusOr<kv::ClusterMap> {
    const auto address = kv::Address::Parse(MappedAddress(own, *maps->Get()));
    if (!address.ok()) return address.status();
    MapDecoder decoder;
    auto answer = Inquire(to, *address, timeout, security.get(), &decoder,
                          own.incarnation);
    if (!answer.ok()) return answer.status();
    if (answer->is_new) {
      return absl::UnavailableError("that server is also new");
    }
    if (uint64_t left_out = 0;
        answer->met_as_another && limit->Admit(&left_out)) {
      LogWarn(
          EventType::kStorage, LogField("peer", to.ToString()), to.ToString(),
          " knows this server with a different data directory, so ", data_dir,
          " is from an earlier cluster with the same addresses, or from a "
          "restored older disk. Servers that know the other directory do "
          "not let this server vote or serve requests. To continue with "
          "their data, move this directory away and start this server with "
          "an empty one. If this directory has the data you need, keep it "
          "and stop those servers first");
    }
    if (IsOtherCluster(own, *maps->Get(), *answer->map,
                       answer->met_as_another)) {
      return absl::UnavailableError("that server belongs to another cluster");
    }
    return *answer->map;
  };
}

void OfferMap(const kv::Address& to, const kv::ClusterMap& map,
              const DataDirectory& own, const Credentials& credentials,
              absl::Duration timeout, uint64_t process, Strangers* strangers) {
  const auto answer = InquireAt(to.ToString(), OfferOf(map, own, process),
                                timeout, credentials.to_servers.get());
  if (!answer.ok() || answer->is_new) return;
  const absl::StatusOr<kv::ClusterMap> theirs = DecodeMap(answer->map);
  if (theirs.ok() &&
      IsOtherCluster(own.identity(), map, *theirs, answer->met_as_another)) {
    NoteStranger(to, *theirs, strangers);
  }
}

MoveReplies AnnounceMove(const std::vector<kv::Address>& servers,
                         const kv::Address& address, const kv::ClusterMap& map,
                         const DataDirectory& own,
                         const Credentials& credentials, uint64_t process) {
  constexpr size_t kAtOnce = 32;
  InquireCall call = OfferOf(map, own, process);
  call.new_address = address.ToString();
  MoveReplies replies;
  for (const auto some : servers | std::views::chunk(kAtOnce)) {
    std::vector<std::future<absl::StatusOr<InquireAnswer>>> answers;
    for (const kv::Address& server : some) {
      answers.push_back(
          std::async(std::launch::async, [&call, &credentials, &server] {
            return InquireAt(server.ToString(), call, 2 * kInquireTimeout,
                             credentials.to_servers.get());
          }));
    }
    for (auto [server, pending] : std::views::zip(some, answers)) {
      const absl::StatusOr<InquireAnswer> answer = pending.get();
      if (!answer.ok() || answer->is_new ||
          answer->cluster_id != map.cluster_id) {
        continue;
      }
      replies.following += answer->follows_move ? 1 : 0;
      if (!answer->follows_move) replies.objector = server.ToString();
    }
  }
  return replies;
}

NodeService::Rules AnswerOverTheNetwork(
    MapHolder* maps, DataDirectory* directory, Strangers* strangers,
    MemberConnections members,
    std::function<void(const kv::DirectoryChange&, DirectoryDone)> propose) {
  NodeService::Rules rules;
  rules.inquire = [maps, directory, strangers, members = std::move(members),
                   offers = std::make_shared<OfferReceiver>()](
                      const InquireCall& call) {
    const bool is_of_cluster =
        !call.map.empty() &&
        offers->Receive(call, *directory, members, maps, strangers);
    const InquiryReply reply =
        HandleInquiry(*maps, *directory, call.address, call.incarnation);
    InquireAnswer answer{reply.map->cluster_id,
                         kv::EncodeClusterMap(*reply.map),
                         reply.met,
                         reply.is_new,
                         reply.met_as_another,
                         0,
                         reply.vouched};
    const auto from = kv::Address::Parse(call.address);
    if (!from.ok()) return answer;
    const kv::NodeInfo* node = reply.map->FindNode(*from);
    answer.connected = node != nullptr && members.is_connected(node->id);
    const auto to = kv::Address::Parse(call.new_address);
    if (!is_of_cluster || !to.ok() || call.process == 0) return answer;
    node =
        FindMovingMember(*reply.map, *directory, *from, *to, call.incarnation);
    answer.follows_move =
        node != nullptr && members.follow_move(node->id, call);
    return answer;
  };
  rules.join = [maps, propose = std::move(propose)](
                   const JoinCall& call,
                   absl::AnyInvocable<void(absl::StatusOr<JoinAnswer>)> done) {
    JoinQuestion question;
    question.cluster_id = call.cluster_id;
    question.node.id = call.node;
    question.node.metrics_port = call.metrics_port;
    question.node.http_port = call.http_port;
    auto address = kv::Address::Parse(call.address);
    if (!address.ok()) {
      done(address.status());
      return;
    }
    question.node.address = *std::move(address);
    HandleJoin(
        question, maps, propose,
        [done = std::move(done)](absl::StatusOr<JoinReply> reply) mutable {
          if (!reply.ok()) {
            done(reply.status());
            return;
          }
          JoinAnswer answer;
          answer.leader = reply->leader;
          if (reply->map) answer.map = kv::EncodeClusterMap(*reply->map);
          done(std::move(answer));
        });
  };
  return rules;
}

}  // namespace kv739::server

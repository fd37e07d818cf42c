// Connects the start of a SimServer to the world's network, and does what an
// operator would do before and after it.
#include <algorithm>
#include <functional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/os/exit_code.h"
#include "tests/simulation/machine/sim_server.h"
#include "tests/simulation/world.h"

namespace kv739::world {
namespace {

// Has the server at `to` run `handle`. Either message may be lost.
template <typename T>
void RequestAt(World* world, int from, const kv::Address& to,
               SimStart::Reply<T> reply,
               std::function<void(SimServer*, SimStart::Reply<T>)> handle) {
  SimServer* const other = world->ServerAt(to);
  if (other == nullptr) return;
  world->net().Carry(from, other->index(), 200, [=] {
    handle(other, [=](absl::StatusOr<T> got) {
      world->net().Carry(other->index(), from, 1000, [=] { reply(got); });
    });
  });
}

}  // namespace

// Most seeds use the rules of a large cluster. With an old server, the first
// map claims that all have run, which those rules would believe.
size_t SimServer::FullMeshServers() const {
  const Profile& p = world_->profile();
  return p.hold_back_ms == 2 || p.old_server >= 0 ? kv::kMostServersOfFullMesh
                                                  : 0;
}

server::StartOptions SimServer::OperatorsOptions() const {
  server::StartOptions options{.cluster = world_->file(), .listen = address_};
  options.join = join_ && (!has_identity() ||
                           world_->first_map().FindNode(id()) == nullptr);
  options.metrics_port = static_cast<uint16_t>(9090 + index_);
  options.http_port = static_cast<uint16_t>(8080 + index_);
  options.deadline = absl::Seconds(5);
  options.full_mesh_servers = FullMeshServers();
  // If no server of the file runs, the operator names those that joined later.
  const auto& servers = world_->servers();
  if (options.join && std::ranges::none_of(servers, [](const auto& other) {
        return !other->later() && other->running();
      })) {
    for (const auto& other : servers) {
      if (other.get() == this || !other->later() || !other->running()) continue;
      options.cluster.servers.emplace_back().address = other->address();
    }
  }
  return options;
}

void SimServer::BeginStart() {
  SimStart::Parts parts;
  parts.directory = &directory();
  parts.clock = &clock_;
  parts.seed = random_.Next();
  parts.after = std::bind_front(&SimServer::After, this);
  parts.inquire = [this](const kv::Address& to, const kv::Address& own,
                         auto reply) {
    RequestAt<server::InquiryReply>(world_, index_, to, reply,
                                    [own](SimServer* other, auto back) {
                                      other->AnswerInquiry(own, back);
                                    });
  };
  parts.join = [this](const kv::Address& to, const auto& question, auto reply) {
    RequestAt<server::JoinReply>(world_, index_, to, reply,
                                 [question](SimServer* other, auto back) {
                                   other->AnswerJoin(question, back);
                                 });
  };
  parts.done = std::bind_front(&SimServer::OnStartEnded, this);
  start_ = SimStart::Begin(OperatorsOptions(), std::move(parts));
}

void SimServer::OnStartEnded(
    const absl::StatusOr<server::StartDecision>& decision, bool removed) {
  start_ = nullptr;
  if (decision.ok()) {
    Note("decided", static_cast<uint64_t>(decision->kind),
         decision->map->epoch);
    world_->result().joins += decision->joining() ? 1 : 0;
    return Serve(decision->map, decision->first);
  }
  const absl::Status& status = decision.status();
  const server::ExitCode code = server::ExitCodeOf(status);
  if (code == server::kExitDirectory) {
    world_->checks().Fail(absl::StrCat("P10 server ", index_,
                                       " does not start: ", status.ToString()));
  }
  EndProcess();
  state_ = State::kDown;
  // The operator reads that it is not a member of the cluster, and adds it.
  if (code == server::kExitUsage && !removed) {
    join_ = true;
  } else if (!absl::IsUnavailable(status)) {
    Note("stays away");
    gone_ = true;
    return;
  }
  StartAfter(kSecond);
}

bool SimServer::IsConnected(raft::NodeId peer) {
  return peer == id() || world_->net().Connected(index_, peer);
}

void SimServer::AnswerInquiry(
    const kv::Address& from,
    const SimStart::Reply<server::InquiryReply>& reply) {
  if (start_ != nullptr) return reply(start_->announcement());
  if (!running()) return reply(absl::UnavailableError("refused"));
  Deliver([this, from, reply] {
    server::InquiryReply answer =
        server::HandleInquiry(*maps(), directory(), from.ToString());
    const kv::NodeInfo* const node = answer.map->FindNode(from);
    answer.connected = node != nullptr && IsConnected(node->id);
    reply(answer);
  });
}

void SimServer::AnswerJoin(const server::JoinQuestion& question,
                           const SimStart::Reply<server::JoinReply>& reply) {
  if (!running()) return reply(absl::UnavailableError("refused"));
  Deliver([this, question, reply] {
    server::HandleJoin(
        question, maps(),
        [&](const kv::DirectoryChange& change, server::DirectoryDone done) {
          const absl::Status free = server::CheckAddressIsFree(
              *maps()->Get(), question.node,
              std::bind_front(&SimServer::IsConnected, this));
          if (!free.ok()) return done({free, 0, ""});
          host()->ProposeDirectoryChange(change, std::move(done));
        },
        reply);
  });
}

}  // namespace kv739::world

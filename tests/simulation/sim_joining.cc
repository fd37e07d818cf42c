#include "tests/simulation/sim_joining.h"

#include <algorithm>
#include <utility>

#include "tests/simulation/world.h"

namespace kv739::world {
namespace {

uint64_t Nanos(absl::Duration duration) {
  return static_cast<uint64_t>(absl::ToInt64Nanoseconds(duration));
}

}  // namespace

Joining::Joining(SimServer* server)
    : world_(server->world_),
      server_(server),
      file_map_(std::make_shared<const kv::ClusterMap>(world_->first_map())),
      began_(world_->now()),
      deadline_(began_ + Nanos(server::kJoinDeadline)) {}

void Joining::Begin(SimServer* server) {
  std::shared_ptr<Joining>(new Joining(server))->Run();
}

void Joining::Run() {
  auto self = shared_from_this();
  if (server_->directory().has_identity()) return Resume();
  if (server_->joins()) {
    return WaitForMap([self](const Map& map) { self->BeginJoining(map); });
  }
  BeginNew();
}

void Joining::StayAway() {
  server_->Note("stays away");
  server_->gone_ = true;
  server_->EndProcess();
  server_->state_ = SimServer::State::kDown;
}

void Joining::Again() {
  server_->EndProcess();
  server_->state_ = SimServer::State::kDown;
  server_->StartAfter(kSecond);
}

// ---- a directory that has an identity ----

void Joining::Resume() {
  map_ = server_->directory().saved_map();
  if (map_ == nullptr) map_ = file_map_;
  const kv::NodeInfo* node = map_->FindNode(server_->id());
  if (node == nullptr) {
    return WaitForMap([self = shared_from_this()](const Map& map) {
      self->ResumeUnknown(map);
    });
  }
  if (node->state == kv::NodeState::kLeft) return StayAway();
  Serve();
}

void Joining::ResumeUnknown(const Map& map) {
  map_ = map;
  const kv::NodeInfo* node = map_->FindNode(server_->id());
  if (node == nullptr && !server_->directory().initialized()) return Join();
  if (node == nullptr || node->state == kv::NodeState::kLeft) {
    return StayAway();
  }
  server_->directory().SaveMap(map_);
  Serve();
}

// ---- an empty directory ----

void Joining::BeginNew() {
  Inquire([self = shared_from_this()](const Answers& answers) {
    self->Decide(answers);
  });
}

bool Joining::IsSpare(const Answers& answers) const {
  const auto map = server::NewestMap(answers);
  return map.ok() && *map != nullptr &&
         server::IsSpare(**map, server_->address());
}

void Joining::Decide(const Answers& answers) {
  // Members wait for all: after a while the real ones do without spares, and
  // would begin anew where most disks are lost and a spare had taken over.
  const bool patient =
      world_->now() - began_ < Nanos(server::kFirstStartPatience) ||
      !IsSpare(answers);
  const auto start = server::DecideFirstStart(
      *file_map_, server_->address(), answers,
      patient ? server::MayLack::kNobody : server::MayLack::kSpares);
  if (!start.ok()) {
    // The operator reads that it is no server of the cluster, and adds it.
    server_->join_ = true;
    return Again();
  }
  switch (start->kind) {
    case server::FirstStart::Kind::kBegin:
      return BeginAsFirst(start->map);
    case server::FirstStart::Kind::kJoin:
      return BeginJoining(start->map);
    case server::FirstStart::Kind::kWait:
      server_->waiting_ = file_map_;
      server_->After(Nanos(server::kJoinPause),
                     [self = shared_from_this()] { self->BeginNew(); });
  }
}

void Joining::BeginAsFirst(const Map& map) {
  const kv::NodeInfo* in_file = file_map_->FindNode(server_->address());
  map_ = map;
  server_->directory()
      .MakeIdentity(map->cluster_id, in_file->id, server_->address().ToString())
      .IgnoreError();
  server_->Note("begins as first");
  Serve();
}

void Joining::BeginJoining(const Map& map) {
  map_ = map;
  raft::NodeId id;
  while (!id || map->FindNode(id) != nullptr) {
    id = raft::NodeId(world_->random().Next());
  }
  server_->directory()
      .MakeIdentity(map->cluster_id, id, server_->address().ToString())
      .IgnoreError();
  Join();
}

// ---- joining ----

void Joining::Join() {
  server_->Note("joins");
  server_->waiting_ = file_map_;
  auto add = [&](const kv::Address& address) {
    if (address == server_->address() ||
        std::find(candidates_.begin(), candidates_.end(), address) !=
            candidates_.end()) {
      return;
    }
    candidates_.push_back(address);
  };
  for (const kv::NodeInfo& node : map_->nodes) {
    if (node.state != kv::NodeState::kLeft) add(node.address);
  }
  for (const kv::ServerLine& line : world_->file().servers) add(line.address);
  AskNext();
}

void Joining::AskNext() {
  const uint64_t question = ++question_;
  const kv::Address address =
      hint_ ? *std::exchange(hint_, std::nullopt)
            : candidates_[next_candidate_++ % candidates_.size()];
  auto self = shared_from_this();
  auto answered = [self, question](
                      std::optional<absl::StatusOr<server::JoinReply>> answer) {
    if (self->question_ == question) self->Joined(std::move(answer));
  };
  server_->After(Nanos(server::kJoinAttemptTimeout),
                 [answered] { answered(std::nullopt); });
  SimServer* other = world_->FindServer(address);
  if (other == nullptr) return;
  server::JoinQuestion ask;
  ask.cluster_id = map_->cluster_id;
  ask.node.id = server_->id();
  ask.node.address = server_->address();
  ask.node.metrics_port = static_cast<uint16_t>(9090 + server_->index());
  ask.node.http_port = static_cast<uint16_t>(8080 + server_->index());
  const int from = server_->index();
  const int to = other->index();
  const uint64_t life = server_->life();
  World* const world = world_;
  auto back = [world, from, to, life,
               answered](absl::StatusOr<server::JoinReply> reply) {
    world->net().Carry(to, from, 500, [world, from, life, answered, reply] {
      SimServer& requester = *world->servers()[from];
      if (requester.life() == life)
        requester.After(0, [=] { answered(reply); });
    });
  };
  world_->net().Carry(from, to, 200, [world, other, ask, back] {
    if (!other->running()) {
      return back(absl::UnavailableError("not there"));
    }
    other->Deliver([world, other, ask, back] {
      server::HandleJoin(
          ask, other->maps(),
          [&](const kv::DirectoryChange& change, server::DirectoryDone done) {
            // As server/node.cc.
            const absl::Status free = server::CheckAddressIsFree(
                *other->maps()->Get(), ask.node, [&](raft::NodeId id) {
                  return id == other->id() ||
                         world->net().Connected(other->index(), id);
                });
            if (!free.ok()) return done({free, 0, ""});
            other->host()->ProposeDirectoryChange(change, std::move(done));
          },
          back);
    });
  });
}

void Joining::Joined(std::optional<absl::StatusOr<server::JoinReply>> answer) {
  ++question_;  // what comes later to this one is not heard
  if (answer && answer->ok()) {
    server::JoinReply& reply = **answer;
    if (reply.map && reply.map->FindNode(server_->id()) != nullptr) {
      map_ = std::make_shared<const kv::ClusterMap>(*std::move(reply.map));
      server_->directory().SaveMap(map_);
      server_->Note("joined", map_->epoch);
      ++world_->result().joins;
      return Serve();
    }
    const auto leader = kv::Address::Parse(reply.leader);
    if (leader.ok()) hint_ = *leader;
  } else if (answer && (absl::IsFailedPrecondition(answer->status()) ||
                        absl::IsInvalidArgument(answer->status()))) {
    // Refused: the operator begins anew with an empty directory.
    return StayAway();
  }
  if (server_->joins() && world_->now() >= deadline_) return Again();
  server_->After(Nanos(server::kJoinPause),
                 [self = shared_from_this()] { self->AskNext(); });
}

// What a group began with is known from the file; see joining.cc, FillIn().
void Joining::Serve() {
  server_->waiting_ = nullptr;
  kv::ClusterMap first = *file_map_;
  std::erase_if(first.groups, [&](const kv::GroupInfo& group) {
    const kv::GroupInfo* now = map_->FindGroup(group.id);
    return now == nullptr || !now->Concerns(server_->id());
  });
  server_->Serve(map_, first);
}

// ---- questions ----

void Joining::Inquire(std::function<void(Answers)> done) {
  struct Round {
    Answers answers;
    size_t missing = 0;
    bool over = false;
  };
  auto round = std::make_shared<Round>();
  auto finish = [round, done = std::move(done)] {
    if (std::exchange(round->over, true)) return;
    done(std::move(round->answers));
  };
  const int from = server_->index();
  const uint64_t life = server_->life();
  World* const world = world_;
  const auto in_file = [this](const auto& server) {
    return file_map_->FindNode(server->address()) != nullptr;
  };
  // If all servers of the file have lost their disks, the operator names those
  // that joined later.
  const bool asks_later_ones =
      world->calm() &&
      std::ranges::none_of(world->servers(), [&](const auto& server) {
        return in_file(server) && server->directory().has_identity();
      });
  for (const auto& other : world_->servers()) {
    const bool named = in_file(other) ||
                       (asks_later_ones && other->directory().has_identity());
    if (other->index() == from || !named) continue;
    ++round->missing;
    const size_t place = round->answers.size();
    round->answers.push_back(
        {other->address(), absl::UnavailableError("no answer")});
    auto got = [world, from, life, round, place,
                finish](std::optional<server::InquiryReply> answer) {
      SimServer& requester = *world->servers()[from];
      if (requester.life() != life) return;
      requester.After(0, [round, place, finish, answer = std::move(answer)] {
        if (round->over) return;
        if (answer) round->answers[place].reply = *answer;
        if (--round->missing == 0) finish();
      });
    };
    const int to = other->index();
    SimServer* const asked = other.get();
    const std::string own = server_->address().ToString();
    world->net().Carry(from, to, 100, [world, from, to, asked, own, got] {
      auto back = [=](std::optional<server::InquiryReply> answer) {
        world->net().Carry(to, from, 1000, [got, answer] { got(answer); });
      };
      if (const Map waiting = asked->waiting_) {
        server::InquiryReply reply{waiting};
        reply.is_new = true;
        return back(std::move(reply));
      }
      if (!asked->running()) return back(std::nullopt);
      asked->Deliver([asked, own, back] {
        back(server::HandleInquiry(*asked->maps(), asked->directory(), own));
      });
    });
  }
  server_->After(Nanos(server::kInquireTimeout), finish);
}

void Joining::WaitForMap(std::function<void(Map)> done) {
  auto self = shared_from_this();
  Inquire([self, done = std::move(done)](const Answers& answers) {
    const auto map = server::NewestMap(answers);
    if (map.ok() && *map != nullptr) return done(*map);
    if (self->world_->now() >= self->deadline_) return self->Again();
    self->server_->After(Nanos(server::kJoinPause),
                         [self, done] { self->WaitForMap(done); });
  });
}

}  // namespace kv739::world

#include "tests/support/fake_kv_server.h"

#include <arpa/inet.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <fstream>
#include <list>
#include <map>
#include <string>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "kv/net/frame.h"
#include "kv/net/socket.h"
#include "kv/request/frames.h"

namespace kv739::testing {

Reaction ErrorReaction(v1::ErrorCode code, const std::string& leader,
                       uint64_t map_epoch) {
  Reaction reaction;
  reaction.what = Reaction::kError;
  reaction.error = kv::Failure(kv::CodeFromWire(code), "scripted");
  reaction.error.leader = leader;
  reaction.error.map_epoch = map_epoch;
  return reaction;
}

// One connection; written to by its thread and by Release().
struct FakeCluster::Stream {
  Socket socket;
  std::mutex writing;

  void Write(const Frame& frame) {
    const std::string bytes = EncodeFrame(frame);
    const std::lock_guard lock(writing);
    send(socket.fd(), bytes.data(), bytes.size(), MSG_NOSIGNAL);
  }
  void WriteResults(const std::vector<kv::Result>& results, uint64_t epoch) {
    std::string payload;
    kv::AppendVarint(&payload, results.size());
    for (const kv::Result& result : results) kv::AppendResult(result, &payload);
    Write({FrameType::kResults, epoch, payload});
  }
};

struct FakeCluster::Held {
  std::shared_ptr<Stream> stream;
  kv::Result result;
};

class FakeCluster::Node final : public v1::Cluster::Service,
                                public v1::Admin::Service {
 public:
  Node(FakeCluster* cluster, int index) : cluster_(cluster), index_(index) {}
  ~Node() override { Stop(); }

  // On the port that it had before, or on a free one.
  void Start() {
    const std::lock_guard lock(mutex_);
    using Builder = grpc::ServerBuilder::experimental_type;
    grpc::ServerBuilder builder;
    to_grpc_ = builder.experimental().AddExternalConnectionAcceptor(
        Builder::ExternalConnectionType::FROM_FD,
        grpc::InsecureServerCredentials());
    builder.RegisterService(static_cast<v1::Cluster::Service*>(this));
    builder.RegisterService(static_cast<v1::Admin::Service*>(this));
    server_ = builder.BuildAndStart();
    if (!reserved_) reserved_ = Bind();
    listener_ = Bind();
    Check(server_ != nullptr && listen(listener_.fd(), SOMAXCONN) == 0);
    acceptor_ = std::thread([this] { Accept(); });
  }

  void Stop() {
    const std::lock_guard lock(mutex_);
    if (server_ == nullptr) return;
    shutdown(listener_.fd(), SHUT_RDWR);
    acceptor_.join();
    listener_.Close();
    server_->Shutdown(std::chrono::system_clock::now());
    server_->Wait();
    server_ = nullptr;
  }

  int port() const { return port_; }

  grpc::Status GetMap(grpc::ServerContext*, const v1::GetMapRequest*,
                      v1::GetMapResponse* response) override {
    *response = cluster_->MapResponse(index_);
    return grpc::Status::OK;
  }

  grpc::Status GetStatus(grpc::ServerContext*, const v1::GetStatusRequest*,
                         v1::GetStatusResponse* response) override {
    if (cluster_->StatusTimesOut(index_)) {
      return {grpc::StatusCode::DEADLINE_EXCEEDED, "scripted"};
    }
    *response = cluster_->StatusResponse(index_);
    return grpc::Status::OK;
  }

  grpc::Status RemoveServer(grpc::ServerContext*,
                            const v1::RemoveServerRequest* request,
                            v1::RemoveServerResponse* response) override {
    return cluster_->Remove(index_, *request, response);
  }

  grpc::Status MoveSlots(grpc::ServerContext*,
                         const v1::MoveSlotsRequest* request,
                         v1::MoveSlotsResponse* response) override {
    return cluster_->BeginMoves(index_, *request, response);
  }

  grpc::Status CancelMove(grpc::ServerContext*,
                          const v1::CancelMoveRequest* request,
                          v1::CancelMoveResponse* response) override {
    return cluster_->GiveUpMove(index_, *request, response);
  }

  grpc::Status StartServer(grpc::ServerContext*,
                           const v1::StartServerRequest* request,
                           v1::StartServerResponse* response) override {
    Starter starter;
    {
      const std::lock_guard lock(cluster_->mutex_);
      starter = cluster_->starter_;
    }
    if (starter) return starter(index_, *request, response);
    return grpc::Status(grpc::StatusCode::FAILED_PRECONDITION,
                        "without a supervisor");
  }

  grpc::Status Die(grpc::ServerContext*, const v1::DieRequest*,
                   v1::DieResponse*) override {
    const std::lock_guard lock(cluster_->mutex_);
    if (cluster_->refuse_die_) {
      return grpc::Status(grpc::StatusCode::PERMISSION_DENIED, "not from here");
    }
    // The answer must be out before the server waits for its handlers.
    cluster_->stoppers_.emplace_back([this] { Stop(); });
    return grpc::Status::OK;
  }

 private:
  using GrpcAcceptor = grpc::experimental::ExternalConnectionAcceptor;

  static void Check(bool ok) {
    if (ok) return;
    perror("the fake server cannot listen");
    abort();
  }

  // To the server's port; the first call chooses it.
  Socket Bind() {
    Socket bound(socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
    const int on = 1;
    setsockopt(bound.fd(), SOL_SOCKET, SO_REUSEPORT, &on, sizeof(on));
    setsockopt(bound.fd(), IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    address.sin_port = htons(port_);
    socklen_t size = sizeof(address);
    auto* raw = reinterpret_cast<sockaddr*>(&address);
    Check(bind(bound.fd(), raw, size) == 0 &&
          getsockname(bound.fd(), raw, &size) == 0);
    port_ = ntohs(address.sin_port);
    return bound;
  }

  // Gives each connection a thread, and ends them all when the listener ends.
  void Accept() {
    std::list<std::pair<std::weak_ptr<Stream>, std::jthread>> connections;
    while (true) {
      Socket socket(accept4(listener_.fd(), nullptr, nullptr, SOCK_CLOEXEC));
      if (!socket && errno == EINVAL) break;
      if (!socket) continue;
      connections.remove_if([](auto& one) { return one.first.expired(); });
      auto stream = std::make_shared<Stream>();
      stream->socket = std::move(socket);
      connections.emplace_back(stream, [this, stream] { Open(stream); });
    }
    for (const auto& [weak, thread] : connections) {
      if (const auto open = weak.lock()) shutdown(open->socket.fd(), SHUT_RDWR);
    }
  }

  // As in kv739d, the first bytes tell frames from gRPC.
  void Open(const std::shared_ptr<Stream>& stream) {
    const int fd = stream->socket.fd();
    std::string magic(kClientMagic.size(), '\0');
    if (recv(fd, magic.data(), 1, MSG_PEEK) != 1) return;
    if (magic.front() == kClientMagic.front()) {
      recv(fd, magic.data(), magic.size(), MSG_WAITALL);
      if (magic == kClientMagic) cluster_->Serve(index_, stream);
      shutdown(fd, SHUT_RDWR);
      return;
    }
    GrpcAcceptor::NewConnectionParameters connection;
    connection.listener_fd = listener_.fd();
    connection.fd = fcntl(fd, F_DUPFD_CLOEXEC, 0);
    fcntl(connection.fd, F_SETFL, O_NONBLOCK);
    to_grpc_->HandleNewConnection(&connection);
  }

  FakeCluster* const cluster_;
  const int index_;
  // A socket that is bound and does not listen keeps the port from others
  // while the server is stopped; connections are refused then.
  Socket reserved_;
  Socket listener_;
  std::unique_ptr<GrpcAcceptor> to_grpc_;
  std::thread acceptor_;
  std::mutex mutex_;
  int port_ = 0;
  std::unique_ptr<grpc::Server> server_ ABSL_GUARDED_BY(mutex_);
};

FakeCluster::FakeCluster(int count) {
  kv::ClusterFile file;
  char path[] = "/tmp/kv739-fake-XXXXXX";
  close(mkstemp(path));
  config_file_ = path;
  std::ofstream out(config_file_);
  for (int i = 0; i < count; ++i) {
    nodes_.push_back(std::make_unique<Node>(this, i));
    nodes_.back()->Start();
    addresses_.push_back(absl::StrCat("127.0.0.1:", nodes_.back()->port()));
    out << addresses_.back() << "\n";
  }
  out.close();
  const std::lock_guard lock(mutex_);
  map_ = kv::InitialClusterMap(*kv::ReadClusterFile(config_file_));
  for (size_t i = 0; i < map_.groups.size(); ++i) {
    leaders_[map_.groups[i].id.value()] = static_cast<int>(i) * 5;
  }
}

FakeCluster::~FakeCluster() {
  std::vector<std::thread> stoppers;
  {
    const std::lock_guard lock(mutex_);
    stoppers.swap(stoppers_);
  }
  for (std::thread& thread : stoppers) thread.join();
  for (const auto& node : nodes_) node->Stop();
  unlink(config_file_.c_str());
}

std::string FakeCluster::address(int server) const {
  return addresses_[server];
}

kv::ClusterMap FakeCluster::map() {
  const std::lock_guard lock(mutex_);
  return map_;
}

void FakeCluster::SetScript(Script script) {
  const std::lock_guard lock(mutex_);
  script_ = std::move(script);
}

void FakeCluster::SetLeader(raft::GroupId group, int server) {
  const std::lock_guard lock(mutex_);
  leaders_[group.value()] = server;
}

void FakeCluster::SetMap(kv::ClusterMap map) {
  const std::lock_guard lock(mutex_);
  map_ = std::move(map);
}

void FakeCluster::Stop(int server) { nodes_[server]->Stop(); }
void FakeCluster::Start(int server) { nodes_[server]->Start(); }

void FakeCluster::Release() {
  std::vector<Held> held;
  {
    const std::lock_guard lock(mutex_);
    held.swap(held_);
  }
  std::map<std::shared_ptr<Stream>, std::vector<kv::Result>> batches;
  for (Held& h : held) batches[h.stream].push_back(std::move(h.result));
  for (const auto& [stream, batch] : batches) stream->WriteResults(batch, 0);
}

void FakeCluster::ForgetSessions() {
  const std::lock_guard lock(mutex_);
  sessions_.clear();
}

void FakeCluster::RefuseDie(bool refuse) {
  const std::lock_guard lock(mutex_);
  refuse_die_ = refuse;
}

void FakeCluster::SetServerLevel(uint32_t level) {
  const std::lock_guard lock(mutex_);
  server_level_ = level;
}

void FakeCluster::RefuseRemoval(const std::string& why) {
  const std::lock_guard lock(mutex_);
  refuse_removal_ = why;
}

void FakeCluster::DenyRemovalAt(std::set<int> servers) {
  const std::lock_guard lock(mutex_);
  denied_at_ = std::move(servers);
}

void FakeCluster::SetMapsUntilLeft(int maps) {
  const std::lock_guard lock(mutex_);
  maps_until_left_ = maps;
}

void FakeCluster::GiveSlots(const std::vector<kv::Slot>& slots,
                            raft::GroupId group) {
  const std::lock_guard lock(mutex_);
  for (const kv::Slot slot : slots) map_.slots[slot] = group;
  ++map_.epoch;
}

void FakeCluster::SetMapsUntilMoved(int maps) {
  const std::lock_guard lock(mutex_);
  maps_until_moved_ = maps;
}

void FakeCluster::SetApplied(int server, uint64_t applied) {
  const std::lock_guard lock(mutex_);
  applied_[server] = applied;
}

void FakeCluster::SetHealthy(int server, bool healthy) {
  const std::lock_guard lock(mutex_);
  unhealthy_[server] = !healthy;
}

void FakeCluster::SetStarter(Starter starter) {
  const std::lock_guard lock(mutex_);
  starter_ = std::move(starter);
}

std::map<int, int> FakeCluster::asked() {
  const std::lock_guard lock(mutex_);
  return asked_;
}

std::vector<Seen> FakeCluster::seen() {
  const std::lock_guard lock(mutex_);
  return seen_;
}

void FakeCluster::AwaitSeen(size_t count) {
  std::unique_lock lock(mutex_);
  seen_more_.wait(lock, [&] { return seen_.size() >= count; });
}

uint64_t FakeCluster::messages() {
  const std::lock_guard lock(mutex_);
  return messages_;
}

uint64_t FakeCluster::operations() {
  const std::lock_guard lock(mutex_);
  return seen_.size();
}

int FakeCluster::map_fetches() {
  const std::lock_guard lock(mutex_);
  return map_fetches_;
}

int FakeCluster::writes(const std::string& key) {
  const std::lock_guard lock(mutex_);
  auto it = data_.find(key);
  return it == data_.end() ? 0 : it->second.writes;
}

std::optional<std::string> FakeCluster::value(const std::string& key) {
  const std::lock_guard lock(mutex_);
  auto it = data_.find(key);
  if (it == data_.end()) return std::nullopt;
  return it->second.value;
}

void FakeCluster::SetValue(const std::string& key, const std::string& value) {
  const std::lock_guard lock(mutex_);
  data_[key] = {value, next_version_++, 0};
}

std::string FakeCluster::violation() {
  const std::lock_guard lock(mutex_);
  return violation_;
}

// ---- what servers do ----

v1::GetMapResponse FakeCluster::MapResponse(int server) {
  const std::lock_guard lock(mutex_);
  ++map_fetches_;
  ++asked_[server];
  FinishRemovals();
  FinishMoves();
  v1::GetMapResponse response;
  response.set_cluster_id(map_.cluster_id);
  response.set_epoch(map_.epoch);
  for (const kv::NodeInfo& node : map_.nodes) {
    v1::Node* out = response.add_nodes();
    out->set_id(node.id.value());
    out->set_address(node.address.ToString());
    out->set_state(static_cast<v1::NodeState>(node.state));
  }
  for (const kv::GroupInfo& group : map_.groups) {
    v1::Group* out = response.add_groups();
    out->set_id(group.id.value());
    for (raft::NodeId member : group.members) out->add_members(member.value());
    for (raft::NodeId member : group.target) out->add_target(member.value());
  }
  for (uint32_t slot = 0; slot < kv::kSlotCount; ++slot) {
    v1::SlotRange* out = response.add_slots();
    out->set_first(slot);
    out->set_last(slot);
    out->set_group(map_.slots[slot].value());
  }
  response.set_feature_level(map_.feature_level);
  for (const kv::SlotMove& move : map_.moves) {
    v1::Move* out = response.add_moves();
    out->set_id(move.id);
    out->set_from(move.from.value());
    out->set_to(move.to.value());
    out->mutable_slots()->Add(move.slots.begin(), move.slots.end());
    out->set_cancelled(move.cancelled);
  }
  return response;
}

void FakeCluster::FinishMoves() {
  if (map_.moves.empty() || maps_until_moved_ < 0 ||
      maps_of_move_++ < maps_until_moved_) {
    return;
  }
  maps_of_move_ = 0;
  const kv::SlotMove move = map_.moves.front();
  map_.moves.erase(map_.moves.begin());
  if (!move.cancelled) {
    for (const kv::Slot slot : move.slots) map_.slots[slot] = move.to;
  }
  ++map_.epoch;
}

grpc::Status FakeCluster::BeginMoves(int server,
                                     const v1::MoveSlotsRequest& request,
                                     v1::MoveSlotsResponse* response) {
  const std::lock_guard lock(mutex_);
  if (leaders_[0] != server) {
    if (leaders_[0] >= 0) response->set_leader(addresses_[leaders_[0]]);
    return grpc::Status::OK;
  }
  if (map_.feature_level == 0) {
    return grpc::Status(grpc::StatusCode::FAILED_PRECONDITION, "too old");
  }
  for (const kv::SlotMove& move : map_.moves) {
    for (const uint32_t slot : request.slots()) {
      if (std::binary_search(move.slots.begin(), move.slots.end(), slot)) {
        return grpc::Status(grpc::StatusCode::ABORTED,
                            absl::StrCat("slot ", slot, " is on its way"));
      }
    }
  }
  const raft::GroupId to(request.group());
  std::map<raft::GroupId, size_t> filling;  // by owner
  for (const uint32_t number : request.slots()) {
    const kv::Slot slot = static_cast<kv::Slot>(number);
    const raft::GroupId from = map_.OwnerOf(slot);
    if (from == to) continue;
    const auto found = filling.find(from);
    if (found != filling.end() &&
        map_.moves[found->second].slots.size() < kv::kMaxSlotsOfMove) {
      map_.moves[found->second].slots.push_back(slot);
      continue;
    }
    filling[from] = map_.moves.size();
    map_.moves.push_back({++map_.moves_started, from, to, {slot}, false});
    response->add_moves(map_.moves_started);
  }
  if (response->moves_size() > 0) ++map_.epoch;
  response->set_epoch(map_.epoch);
  return grpc::Status::OK;
}

grpc::Status FakeCluster::GiveUpMove(int server,
                                     const v1::CancelMoveRequest& request,
                                     v1::CancelMoveResponse* response) {
  const std::lock_guard lock(mutex_);
  if (leaders_[0] != server) {
    if (leaders_[0] >= 0) response->set_leader(addresses_[leaders_[0]]);
    return grpc::Status::OK;
  }
  for (kv::SlotMove& move : map_.moves) {
    if (move.id != request.move()) continue;
    move.cancelled = true;
    response->set_epoch(++map_.epoch);
    return grpc::Status::OK;
  }
  return grpc::Status(grpc::StatusCode::NOT_FOUND,
                      absl::StrCat("there is no move ", request.move()));
}

void FakeCluster::FinishRemovals() {
  if (maps_until_left_ < 0) return;
  for (kv::NodeInfo& node : map_.nodes) {
    if (node.state != kv::NodeState::kLeaving) continue;
    if (maps_until_left_-- > 0) return;
    node.state = kv::NodeState::kLeft;
    for (kv::GroupInfo& group : map_.groups) std::erase(group.members, node.id);
    ++map_.epoch;
  }
}

void FakeCluster::TimeOutStatusAt(std::set<int> servers) {
  const std::lock_guard lock(mutex_);
  slow_status_ = std::move(servers);
}

std::vector<int> FakeCluster::status_requests() {
  const std::lock_guard lock(mutex_);
  return status_requests_;
}

bool FakeCluster::StatusTimesOut(int server) {
  const std::lock_guard lock(mutex_);
  status_requests_.push_back(server);
  return slow_status_.erase(server) > 0;
}

v1::GetStatusResponse FakeCluster::StatusResponse(int server) {
  constexpr uint64_t kCommitted = 100;
  const std::lock_guard lock(mutex_);
  ++asked_[server];
  v1::GetStatusResponse response;
  const auto address = kv::Address::Parse(addresses_[server]);
  const kv::NodeInfo* node = map_.FindNode(*address);
  response.set_cluster_id(map_.cluster_id);
  response.set_node(node == nullptr ? 0xdead : node->id.value());
  response.set_address(addresses_[server]);
  response.set_healthy(!unhealthy_[server]);
  response.set_feature_level(map_.feature_level);
  if (node == nullptr) return response;
  for (const kv::GroupInfo& group : map_.groups) {
    if (!group.Concerns(node->id)) continue;
    v1::ReplicaStatus* replica = response.add_replicas();
    replica->set_group(group.id.value());
    if (leaders_[group.id.value()] == server) replica->set_role(v1::LEADER);
    for (const kv::SlotMove& move : map_.moves) {
      if (replica->role() != v1::LEADER || move.to != group.id) continue;
      v1::MoveStatus* status = replica->add_moves();
      status->set_id(move.id);
      status->set_bytes(1 << 20);
    }
    replica->set_commit(kCommitted);
    replica->set_applied(applied_.contains(server) ? applied_[server]
                                                   : kCommitted);
  }
  return response;
}

grpc::Status FakeCluster::Remove(int server,
                                 const v1::RemoveServerRequest& request,
                                 v1::RemoveServerResponse* response) {
  const std::lock_guard lock(mutex_);
  if (denied_at_.contains(server)) {
    return grpc::Status(grpc::StatusCode::PERMISSION_DENIED, "only from here");
  }
  if (leaders_[0] != server) {
    if (leaders_[0] >= 0) response->set_leader(addresses_[leaders_[0]]);
    return grpc::Status::OK;
  }
  if (!refuse_removal_.empty()) {
    return grpc::Status(grpc::StatusCode::FAILED_PRECONDITION, refuse_removal_);
  }
  for (kv::NodeInfo& node : map_.nodes) {
    if (node.address.ToString() != request.server()) continue;
    node.state = kv::NodeState::kLeaving;
    for (kv::GroupInfo& group : map_.groups) std::erase(group.target, node.id);
    response->set_epoch(++map_.epoch);
    return grpc::Status::OK;
  }
  return grpc::Status(grpc::StatusCode::NOT_FOUND, "no such server");
}

void FakeCluster::Serve(int server, const std::shared_ptr<Stream>& stream) {
  FrameParser parser(kMaxFramePayload);
  while (true) {
    const absl::StatusOr<std::optional<Frame>> frame = parser.Next();
    if (!frame.ok()) return;
    if (!frame->has_value()) {
      const absl::Span<char> room = parser.Room();
      const ssize_t n = recv(stream->socket.fd(), room.data(), room.size(), 0);
      if (n <= 0) return;
      parser.Filled(static_cast<size_t>(n));
    } else if ((*frame)->type == FrameType::kHello) {
      stream->Write({FrameType::kHello, 0, Hello(server).SerializeAsString()});
    } else if ((*frame)->type == FrameType::kAskMap) {
      const v1::GetMapResponse map = MapResponse(server);
      stream->Write({FrameType::kMap, map.epoch(), map.SerializeAsString()});
    } else if (!Handle(server, (*frame)->payload, stream)) {
      return;
    }
  }
}

v1::ServerHello FakeCluster::Hello(int server) {
  const std::lock_guard lock(mutex_);
  v1::ServerHello hello;
  hello.set_cluster_id(map_.cluster_id);
  hello.set_address(addresses_[server]);
  hello.set_feature_level(server_level_);
  return hello;
}

Seen FakeCluster::Look(int server, const kv::Request& request) {
  Seen seen{.server = server,
            .action = request.action,
            .key = request.key,
            .session = request.session,
            .sequence = request.sequence,
            .floor = request.floor};
  if (request.IsScan()) {
    seen.key = request.scan->from;
    seen.group = map_.OwnerOf(static_cast<kv::Slot>(request.scan->slot));
    return seen;
  }
  seen.group = request.action == kv::Action::kOpenSession
                   ? request.group
                   : map_.OwnerOf(kv::HashSlotOf(seen.key));
  if (seen.session == 0 || map_.feature_level == 0) return seen;
  for (const auto& [group, sessions] : sessions_) {
    if (sessions.contains(seen.session)) seen.group = raft::GroupId(group);
  }
  return seen;
}

bool FakeCluster::Handle(int server, absl::string_view requests,
                         const std::shared_ptr<Stream>& stream) {
  std::vector<kv::Result> answers;
  kv::Reader in(requests);
  uint64_t count = 0;
  bool keep = in.Varint(&count);
  uint64_t epoch = 0;
  {
    const std::lock_guard lock(mutex_);
    ++messages_;
    epoch = map_.epoch;
    for (; count > 0; --count) {
      kv::Request request;
      kv::Attempt attempt;
      if (!kv::ReadRequest(&in, &request, &attempt)) {
        violation_ = "a malformed request";
        return false;
      }
      if (request.IsBatch()) {  // so scripts see each of its operations
        answers.push_back(kv::Failure(kv::Code::kUnsupported, "no batches"));
        answers.back().tag = attempt.tag;
        continue;
      }
      const Seen seen = Look(server, request);
      seen_.push_back(seen);
      seen_more_.notify_all();
      const Reaction reaction = script_ ? script_(seen) : Reaction{};
      kv::Result result;
      switch (reaction.what) {
        case Reaction::kError:
          result = reaction.error;
          break;
        case Reaction::kDrop:
          keep = false;
          continue;
        case Reaction::kSilent:
          continue;
        default:
          result = Do(seen, request);
      }
      result.tag = attempt.tag;
      if (reaction.what == Reaction::kApplyAndDrop) keep = false;
      if (reaction.what == Reaction::kHold) held_.push_back({stream, result});
      if (reaction.what == Reaction::kHonest ||
          reaction.what == Reaction::kError) {
        answers.push_back(std::move(result));
      }
    }
  }
  if (keep && !answers.empty()) stream->WriteResults(answers, epoch);
  return keep;
}

kv::ScanPage FakeCluster::DoScan(const kv::ScanRequest& request) {
  constexpr uint32_t kMostKeys = 10;
  using Place = std::pair<uint32_t, std::string>;
  std::map<Place, const Entry*> places;
  for (const auto& [key, entry] : data_) {
    places[{kv::HashSlotOf(key), key}] = &entry;
  }
  kv::ScanPage page;
  const uint32_t most =
      request.max_keys == 0 ? kMostKeys : std::min(kMostKeys, request.max_keys);
  const raft::GroupId group = map_.OwnerOf(static_cast<kv::Slot>(request.slot));
  uint32_t end = request.slot;
  while (end < kv::kSlotCount &&
         map_.OwnerOf(static_cast<kv::Slot>(end)) == group) {
    ++end;
  }
  page.group = group;
  page.more = end < kv::kSlotCount;
  page.next_slot = end;
  for (auto it = places.lower_bound({request.slot, request.from});
       it != places.end() && it->first.first < end; ++it) {
    const auto& [place, entry] = *it;
    if (!absl::StartsWith(place.second, request.prefix)) continue;
    if (page.entries.size() == most) {
      page.more = true;
      page.next_slot = place.first;
      page.next_from = place.second;
      break;
    }
    page.entries.push_back(
        {{request.keys_only ? "" : entry->value, entry->version},
         place.second});
  }
  return page;
}

kv::Result FakeCluster::Do(const Seen& seen, const kv::Request& request) {
  if (request.action > kv::Action::kScan ||
      (request.options.mask() &
       ~kv::MaskOf(kv::Option::kIfVersion, kv::Option::kBlind)) != 0) {
    return kv::Failure(kv::Code::kUnsupported, "the fake server lacks this");
  }
  const kv::GroupInfo* group = map_.FindGroup(seen.group);
  const kv::NodeInfo& node = map_.nodes[seen.server];
  bool member = false;
  for (raft::NodeId id : group->members) member = member || id == node.id;
  const int leader = leaders_[seen.group.value()];
  kv::Result result;
  if (!member || (leader != seen.server && !request.stale)) {
    result = member ? kv::Failure(kv::Code::kNotLeader, "not the leader")
                    : kv::Failure(kv::Code::kWrongGroup, "not a member");
    result.map_epoch = map_.epoch;
    if (member && leader >= 0) result.leader = addresses_[leader];
  } else if (request.action == kv::Action::kOpenSession) {
    result.session = next_session_++;
    sessions_[seen.group.value()][result.session];
  } else if (request.IsScan()) {
    result.page = std::make_shared<kv::ScanPage>(DoScan(*request.scan));
  } else if (request.IsWrite()) {
    result = DoWrite(seen, request);
  } else if (const auto it = data_.find(seen.key); it != data_.end()) {
    result.found = true;
    result.item() = {it->second.value, it->second.version};
  }
  return result;
}

kv::Result FakeCluster::DoWrite(const Seen& seen, const kv::Request& request) {
  auto& sessions = sessions_[seen.group.value()];
  auto session = sessions.find(seen.session);
  if (session == sessions.end()) {
    return kv::Failure(kv::Code::kSessionUnknown, "no such session");
  }
  Session& known = session->second;
  if (seen.floor > seen.sequence || seen.sequence == 0) {
    violation_ =
        absl::StrCat("floor ", seen.floor, " above sequence ", seen.sequence);
  }
  known.floor = std::max(known.floor, seen.floor);
  known.answers.erase(known.answers.begin(),
                      known.answers.lower_bound(known.floor));
  if (seen.sequence < known.floor || seen.sequence > known.floor + 8192) {
    return kv::Failure(kv::Code::kSequenceRefused, "outside the window");
  }
  if (auto first = known.answers.find(seen.sequence);
      first != known.answers.end()) {
    return first->second;
  }
  kv::Result result;
  if (seen.group != map_.OwnerOf(kv::HashSlotOf(seen.key)) ||
      known.settled.contains(seen.sequence)) {
    known.settled.insert(seen.sequence);
    result = kv::Failure(kv::Code::kWrongGroup, "the slot has moved");
    result.map_epoch = map_.epoch;
    result.settled = true;
    return result;
  }
  if (const auto it = data_.find(seen.key); it != data_.end()) {
    result.found = true;
    result.item() = {it->second.value, it->second.version};
  }
  result.swapped =
      request.IsConditional() &&
      request.options.Get(kv::Option::kIfVersion) == result.version;
  if (result.swapped || !request.IsConditional()) {
    result.version = next_version_++;
    if (request.action == kv::Action::kDelete) {
      data_.erase(seen.key);
    } else {
      Entry& entry = data_[seen.key];
      if (request.action == kv::Action::kPut) entry.value.clear();
      entry.value += request.value;
      entry.version = result.version;
      ++entry.writes;
    }
  }
  known.answers[seen.sequence] = result;
  return result;
}

}  // namespace kv739::testing

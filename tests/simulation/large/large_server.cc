#include "tests/simulation/large/large_server.h"

#include <algorithm>
#include <string>

#include "kv/base/invariant.h"
#include "kv/directory/directory.h"
#include "server/host/host_options.h"
#include "server/join/joining.h"
#include "server/replica/replica_store.h"

namespace kv739::world {
namespace {

constexpr uint64_t kTick = 20 * kMillisecond;
constexpr uint64_t kKeepalive = 4 * kSecond;
constexpr uint64_t kTicksPerReconnect = 12;
constexpr uint64_t kRequestBytes = 200;
constexpr uint64_t kIncarnationBytes = 20;

void Check(const absl::Status& status) {
  KV739_KV_CHECK(status.ok(), status.ToString().c_str());
}

template <typename T>
T Checked(absl::StatusOr<T> value) {
  Check(value.status());
  return *std::move(value);
}

}  // namespace

struct LargeCluster::Server::Stream {
  Server* from = nullptr;
  std::unique_ptr<server::SnapshotCursor> cursor;
  std::shared_ptr<server::SnapshotSink> sink;
};

void LargeCluster::Server::After(uint64_t delay, Task task) {
  cluster_->queue_.Add(cluster_->now() + delay,
                       [this, task = std::move(task)]() mutable {
                         if (!killed_) task();
                       });
}

// ---- the start ----

void LargeCluster::Server::Start(server::StartOptions options) {
  SimStart::Parts parts;
  parts.directory = &directory_;
  parts.clock = &clock_;
  parts.seed = random_.Next();
  parts.after = std::bind_front(&Server::After, this);
  parts.inquire = [this](const kv::Address& to, const kv::Address& /*own*/,
                         auto reply) {
    ++cluster_->inquiries_;
    Request<server::InquiryReply>(to, reply, [this](Server* other, auto back) {
      other->AnswerInquiry(info_.address, back);
    });
  };
  parts.join = [this](const kv::Address& to, const auto& question, auto reply) {
    Request<server::JoinReply>(to, reply, [question](Server* other, auto back) {
      other->AnswerJoin(question, back);
    });
  };
  parts.done = [this](const absl::StatusOr<server::StartDecision>& decision,
                      bool /*removed*/) {
    start_ = nullptr;
    Serve(Checked(decision));
  };
  start_ = SimStart::Begin(std::move(options), std::move(parts));
}

void LargeCluster::Server::Kill() {
  Isolate(true);
  killed_ = true;
  cluster_->by_id_.erase(info_.id);
}

void LargeCluster::Server::AfterReplies(int replies,
                                        std::function<void()> event) {
  replies_until_event_ = replies;
  event_ = std::move(event);
}

template <typename T>
void LargeCluster::Server::Request(
    const kv::Address& to, SimStart::Reply<T> reply,
    std::function<void(Server*, SimStart::Reply<T>)> handle) {
  Count(kRequestBytes);
  After(2 * kDelay, [this, to, reply, handle] {
    Server* const other =
        cluster_->servers_[cluster_->by_host_.at(to.host)].get();
    if (other->killed_) return reply(absl::UnavailableError("refused"));
    if (!isolated_ && !other->isolated_) handle(other, reply);
  });
}

void LargeCluster::Server::AnswerInquiry(
    const kv::Address& from,
    const SimStart::Reply<server::InquiryReply>& reply) {
  absl::StatusOr<server::InquiryReply> answer =
      host_ == nullptr
          ? start_->announcement()
          : server::HandleInquiry(*maps_, directory_, from.ToString());
  if (answer.ok()) {
    // Sharing the first map saves memory and time.
    if (answer->is_new) answer->map = cluster_->first_;
    CountReply(answer->map.get(), answer->vouched.size());
    if (--replies_until_event_ == 0) After(0, std::move(event_));
  }
  reply(std::move(answer));
}

void LargeCluster::Server::AnswerJoin(
    const server::JoinQuestion& question,
    const SimStart::Reply<server::JoinReply>& reply) {
  if (host_ == nullptr) return reply(absl::UnavailableError("not started"));
  server::HandleJoin(
      question, maps_.get(),
      std::bind_front(&server::Host::ProposeDirectoryChange, host_.get()),
      [this, reply](absl::StatusOr<server::JoinReply> answer) {
        CountReply(answer.ok() && answer->map ? &*answer->map : nullptr, 0);
        reply(std::move(answer));
      });
}

void LargeCluster::Server::CountReply(const kv::ClusterMap* map,
                                      size_t incarnations) {
  const uint64_t bytes = map == nullptr ? 0 : kv::EncodeClusterMap(*map).size();
  Count(kRequestBytes + bytes + incarnations * kIncarnationBytes, bytes);
}

void LargeCluster::Server::Serve(const server::StartDecision& decision) {
  info_.id = decision.self.id;
  cluster_->by_id_[info_.id] = this;
  Check(directory_.MarkInitialized());
  const wal::WalOptions log_options{.segment_bytes = 64 << 10, .new_log_id = 1};
  Check(server::CreateReplicas(
      engine_.get(),
      Checked(wal::Wal::Open(&files_, "/wal", log_options)).get(),
      decision.first, info_.id));
  wal_ = Checked(wal::Wal::Open(&files_, "/wal", log_options));
  auto replicas = Checked(server::LoadReplicas(engine_.get(), wal_.get(), ""));
  log_ = std::make_unique<SimLog>(SimLog::Parts{
      .wal = wal_.get(),
      .random = &random_,
      .after = [this](uint64_t delay,
                      Task task) { After(delay, std::move(task)); },
      .write_nanos = [] { return kMillisecond; },
      .on_submit = [](const wal::GroupWrite& /*write*/) {},
      .on_durable = [](const wal::GroupWrite& /*write*/) {},
      .on_failure = [](const absl::Status& status,
                       const auto& /*writes*/) { Check(status); }});
  maps_ = std::make_unique<server::MapHolder>(decision.map);
  maps_->Listen([this] {
    if (maps_->epoch() > cluster_->newest_->epoch)
      cluster_->newest_ = maps_->Get();
  });
  server::HostOptions options = server::MakeHostOptions({}, info_.id);
  options.loops = 1;
  options.zone = info_.zone;
  options.vouched = !directory_.Vouched().empty();
  server::HostParts parts;
  parts.engine = engine_.get();
  parts.log = log_.get();
  parts.transport = this;
  parts.clock = &clock_;
  parts.maps = maps_.get();
  parts.background = parts.readers = this;
  parts.disk = &disk_;
  parts.random = &random_;
  parts.fetcher = this;
  parts.on_failure = Check;
  host_ = Checked(server::Host::Create(options, parts, std::move(replicas)));
  After(random_.Below(kTick), [this] { Tick(); });
}

void LargeCluster::Server::Tick() {
  After(kTick, [this] { Tick(); });
  host_->Tick();
  if (ticks_++ % kTicksPerReconnect != 0) return;
  UpdateLinks();
  for (auto& [id, link] : links_) {
    if (cluster_->now() - link.sent_at >= kKeepalive) Post(&link, {});
  }
}

// ---- connections ----

void LargeCluster::Server::SetNeighbors(
    std::optional<std::vector<raft::NodeId>> peers) {
  neighbors_ = std::move(peers);
  After(4 * kDelay, [this] { UpdateLinks(); });
}

bool LargeCluster::Server::Wants(raft::NodeId peer) const {
  return !neighbors_ || std::ranges::binary_search(*neighbors_, peer);
}

void LargeCluster::Server::UpdateLinks() {
  std::vector<Server*> unneeded;
  for (const auto& [id, link] : links_) {
    if (isolated_ || (!Wants(id) && !link.peer->Wants(info_.id))) {
      unneeded.push_back(link.peer);
    }
  }
  for (Server* peer : unneeded) {
    Close(peer);
    peer->Close(this);
  }
  const auto connect = [this](raft::NodeId id) {
    Server* const peer = cluster_->Find(id);
    if (peer == nullptr || peer == this || isolated_ || peer->isolated_ ||
        Connected(id) || !Meet(*peer) || !peer->Meet(*this)) {
      return;
    }
    Open(peer);
    peer->Open(this);
  };
  if (neighbors_) {
    std::ranges::for_each(std::vector(*neighbors_), connect);
  } else {
    const Map map = maps_->Get();
    std::ranges::for_each(map->nodes, connect, &kv::NodeInfo::id);
  }
}

bool LargeCluster::Server::Meet(const Server& peer) {
  return directory_
      .CheckPeer(peer.info_.id, peer.directory_.identity().incarnation)
      .ok();
}

void LargeCluster::Server::Open(Server* peer) {
  Post(&(links_[peer->info_.id] = {peer}), {});
  After(kDelay, [this, id = peer->info_.id] {
    host_->OnPeerLevel(id, kv::kFeatureLevel);
  });
}

void LargeCluster::Server::Close(Server* peer) {
  links_.erase(peer->info_.id);
  host_->OnPeerGone(peer->info_.id);
}

void LargeCluster::Server::Isolate(bool isolated) {
  isolated_ = isolated;
  if (host() != nullptr) UpdateLinks();
}

// ---- messages ----

void LargeCluster::Server::Count(uint64_t bytes, uint64_t map_bytes) {
  ++traffic_.messages;
  traffic_.bytes += bytes;
  traffic_.map_bytes += map_bytes;
}

void LargeCluster::Server::Send(raft::NodeId to,
                                std::vector<server::GroupMessage> messages) {
  const auto link = links_.find(to);
  if (link != links_.end()) Post(&link->second, {std::move(messages)});
}

void LargeCluster::Server::SendToNode(raft::NodeId to,
                                      server::NodeMessage message) {
  const auto link = links_.find(to);
  if (link != links_.end()) Post(&link->second, {{}, std::move(message)});
}

void LargeCluster::Server::SetMapEpoch(uint64_t epoch) {
  if (std::exchange(epoch_, epoch) == epoch) return;
  for (auto& [id, link] : links_) Post(&link, {});
}

void LargeCluster::Server::Post(Link* link, PeerBatch batch) {
  const bool is_map =
      batch.of_node && batch.of_node->kind == server::NodeMessage::Kind::kMap;
  Count(batch.bytes(), is_map ? batch.bytes() : 0);
  link->sent_at = cluster_->now();
  if (std::exchange(link->told_epoch, epoch_) != epoch_) batch.epoch = epoch_;
  After(kDelay, [peer = link->peer, from = info_.id,
                 batch = std::move(batch)]() mutable {
    peer->Receive(from, std::move(batch));
  });
}

void LargeCluster::Server::Receive(raft::NodeId from, PeerBatch batch) {
  if (!Connected(from)) return;
  if (batch.epoch != 0) host_->OnPeerEpoch(from, batch.epoch);
  if (!batch.of_node) {
    if (!batch.messages.empty())
      host_->OnPeerMessages(from, std::move(batch.messages));
    return;
  }
  if (batch.of_node->kind == server::NodeMessage::Kind::kMap) {
    maps_->Offer(cluster_->Decode(batch.of_node->payload));
  }
  host_->OnNodeMessage(from, *std::move(batch.of_node));
}

// ---- snapshots ----

void LargeCluster::Server::Fetch(raft::NodeId from,
                                 server::SnapshotRequest request,
                                 std::shared_ptr<server::SnapshotSink> sink) {
  After(2 * kDelay, [this, source = cluster_->Find(from),
                     request = std::move(request), sink = std::move(sink)] {
    if (source == nullptr) return sink->OnEnd(absl::UnavailableError("down"));
    auto cursor = source->host_->snapshots()->OpenSnapshot(info_.id, request);
    const absl::Status status =
        cursor.ok() ? sink->OnInfo((*cursor)->info()) : cursor.status();
    if (!status.ok()) return sink->OnEnd(status);
    Continue(
        std::make_unique<Stream>(Stream{source, *std::move(cursor), sink}));
  });
}

void LargeCluster::Server::Continue(std::unique_ptr<Stream> stream) {
  std::string chunk;
  const absl::StatusOr<bool> more = stream->cursor->Next(&chunk);
  if (more.ok() && *more) {
    stream->from->Count(chunk.size());
    stream->cursor->Sent(chunk.size());
    const absl::Status status = stream->sink->OnChunk(chunk);
    if (!status.ok()) return stream->sink->OnEnd(status);
  } else if (more.ok() || !stream->cursor->waits()) {
    return stream->sink->OnEnd(more.status());
  }
  After(kDelay, [this, stream = std::move(stream)]() mutable {
    Continue(std::move(stream));
  });
}

}  // namespace kv739::world

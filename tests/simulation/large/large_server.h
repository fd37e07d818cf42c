// One server of a LargeCluster: its host, and the network and disk below that.
#ifndef KV739_TESTS_SIMULATION_LARGE_LARGE_SERVER_H_
#define KV739_TESTS_SIMULATION_LARGE_LARGE_SERVER_H_

#include <functional>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "absl/container/btree_map.h"
#include "tests/simulation/large/large_cluster.h"
#include "tests/simulation/machine/sim_server.h"
#include "tests/support/storage/memory_engine.h"

namespace kv739::world {

class LargeCluster::Server final : private server::Transport,
                                   private server::Background,
                                   private server::SnapshotFetcher {
 public:
  static constexpr uint64_t kDelay = 500 * kMicrosecond;  // one way

  Server(LargeCluster* cluster, const kv::ServerLine& line,
         SimDirectory directory)
      : cluster_(cluster),
        info_{.address = line.address, .zone = line.zone},
        directory_(std::move(directory)) {}

  // Finds out who the server is, and then serves.
  void Start(server::StartOptions options);
  void Kill();
  void AfterReplies(int replies, std::function<void()> event);
  void Isolate(bool isolated);
  // Opens the connections that it needs, and closes those that nobody needs.
  void UpdateLinks();
  void Count(uint64_t bytes, uint64_t map_bytes = 0);

  const kv::NodeInfo& info() const { return info_; }
  bool isolated() const { return isolated_; }
  const SimDirectory& directory() const { return directory_; }
  // Null unless it serves.
  server::Host* host() const { return killed_ ? nullptr : host_.get(); }
  const server::MapHolder* maps() const { return maps_.get(); }
  size_t links() const { return links_.size(); }
  Traffic TakeTraffic() { return std::exchange(traffic_, {}); }

 private:
  struct Link {
    Server* peer = nullptr;
    uint64_t told_epoch = 0;
    uint64_t sent_at = 0;
  };
  struct Stream;

  void Send(raft::NodeId to,
            std::vector<server::GroupMessage> messages) override;
  void SendToNode(raft::NodeId to, server::NodeMessage message) override;
  bool Connected(raft::NodeId peer) const override {
    return links_.contains(peer);
  }
  std::string RemoteHost(raft::NodeId /*peer*/) const override {
    return "10.100.100.100";
  }
  void SetNeighbors(std::optional<std::vector<raft::NodeId>> peers) override;
  void SetMapEpoch(uint64_t epoch) override;
  void Run(Job job) override { After(kMillisecond, std::move(job)); }
  void Fetch(raft::NodeId from, server::SnapshotRequest request,
             std::shared_ptr<server::SnapshotSink> sink) override;
  // Streams are short, and end by themselves.
  void Cancel(const server::SnapshotSink* /*sink*/) override {}

  void After(uint64_t delay, Task task);
  // Has the server at `to` run `handle`, unless it cannot be reached.
  template <typename T>
  void Request(const kv::Address& to, SimStart::Reply<T> reply,
               std::function<void(Server*, SimStart::Reply<T>)> handle);
  void AnswerInquiry(const kv::Address& from,
                     const SimStart::Reply<server::InquiryReply>& reply);
  void AnswerJoin(const server::JoinQuestion& question,
                  const SimStart::Reply<server::JoinReply>& reply);
  void CountReply(const kv::ClusterMap* map, size_t incarnations);
  void Serve(const server::StartDecision& decision);
  void Tick();
  bool Wants(raft::NodeId peer) const;
  // Returns false if it knows the peer with another disk.
  bool Meet(const Server& peer);
  void Open(Server* peer);
  void Close(Server* peer);
  void Post(Link* link, PeerBatch batch);
  void Receive(raft::NodeId from, PeerBatch batch);
  void Continue(std::unique_ptr<Stream> stream);

  LargeCluster* const cluster_;
  kv::NodeInfo info_;  // has an id once it serves
  SimDirectory directory_;
  std::shared_ptr<SimStart> start_;
  int replies_until_event_ = 0;
  std::function<void()> event_;
  bool killed_ = false;
  bool isolated_ = false;
  uint64_t epoch_ = 0;
  uint64_t ticks_ = 0;
  std::optional<std::vector<raft::NodeId>> neighbors_;
  absl::btree_map<raft::NodeId, Link> links_;
  Traffic traffic_;

  SimClock clock_{&cluster_->queue_};
  sim::SimRandom random_{directory_.identity().incarnation};
  wal::FakeFileSystem files_;
  std::unique_ptr<kv::MemoryEngine> engine_ = kv::NewMemoryEngine();
  kv::SpaceLedger disk_{[] { return uint64_t{1} << 40; }, kReserveBytes};
  std::unique_ptr<wal::Wal> wal_;
  std::unique_ptr<SimLog> log_;
  std::unique_ptr<server::MapHolder> maps_;
  std::unique_ptr<server::Host> host_;
};

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_LARGE_LARGE_SERVER_H_

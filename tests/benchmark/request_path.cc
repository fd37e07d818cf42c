// request_path WORKLOAD COUNT DIRECTORY: sends COUNT requests or Redis commands
// in batches through the client's engine and five servers, for instructions.py.
// Everything runs on one thread and on a simulated clock, so each run does the
// same work, however busy the machine is. Messages are encoded and decoded, but
// use no sockets.
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "client/engine/engine.h"
#include "client/link/frame_codec.h"
#include "kv/base/invariant.h"
#include "kv/cluster/cluster_file.h"
#include "kv/request/frames.h"
#include "server/config/store_sizes.h"
#include "server/host/host_options.h"
#include "server/peer/message_codec.h"
#include "server/replica/replica_store.h"
#include "server/request/dispatcher.h"
#include "tests/benchmark/redis_path.h"
#include "tests/simulation/machine/sim_log.h"
#include "tests/simulation/machine/sim_server.h"

namespace kv739::world {
namespace {

constexpr size_t kBatch = 200;
constexpr size_t kKeys = 10 * kBatch;
constexpr uint64_t kDelay = 100 * kMicrosecond;  // of a message or a sync

void Check(const absl::Status& status) {
  KV739_KV_CHECK(status.ok(), status.ToString().c_str());
}

template <typename T>
T Checked(absl::StatusOr<T> value) {
  Check(value.status());
  return *std::move(value);
}

class Server;

struct Network {
  void After(uint64_t delay, Task task) {
    queue.Add(queue.now() + delay, std::move(task));
  }

  EventQueue queue;
  std::map<raft::NodeId, std::shared_ptr<Server>> servers;
  std::function<void(raft::NodeId from, absl::string_view payload)> on_results;
};

class Server final : public server::ReplySink,
                     private server::Transport,
                     private server::Background {
 public:
  Server(Network* network, const kv::ClusterMap& map, raft::NodeId id,
         const std::string& directory)
      : network_(network),
        id_(id),
        maps_(std::make_shared<const kv::ClusterMap>(map)) {
    const server::Settings settings;
    std::filesystem::create_directories(directory + "/wal");
    engine_ = kv::NewBufferedEngine(
        Checked(kv::OpenRocksEngine(directory + "/db",
                                    server::EngineOptionsOf(settings))),
        server::BufferOptionsOf(settings, /*memory=*/uint64_t{4} << 30));
    const auto open_wal = [&] {
      return Checked(wal::Wal::Open(wal::FileSystem::Posix(),
                                    directory + "/wal",
                                    {.segment_bytes = 16 << 20}));
    };
    Check(server::CreateReplicas(engine_.get(), open_wal().get(), map, id));
    wal_ = open_wal();
    log_ = std::make_unique<SimLog>(SimLog::Parts{
        .wal = wal_.get(),
        .random = &random_,
        .after = std::bind_front(&Network::After, network),
        .write_nanos = [] { return kDelay; },
        .on_submit = [](const wal::GroupWrite& /*write*/) {},
        .on_durable = [](const wal::GroupWrite& /*write*/) {},
        .on_failure = [](const absl::Status& status,
                         const auto& /*writes*/) { Check(status); }});
    server::HostParts parts;
    parts.engine = engine_.get();
    parts.log = log_.get();
    parts.transport = this;
    parts.clock = &clock_;
    parts.maps = &maps_;
    parts.background = parts.readers = this;
    parts.random = &random_;
    parts.on_failure = Check;
    server::HostOptions options = server::MakeHostOptions(settings, id);
    options.loops = 1;
    host_ = Checked(server::Host::Create(
        options, parts,
        Checked(server::LoadReplicas(engine_.get(), wal_.get(), directory))));
    dispatcher_.Start(std::bind_front(&server::Host::Submit, host_.get()));
  }

  server::Host& host() { return *host_; }

  void OnRequests(absl::string_view payload) {
    kv::Reader in(payload);
    uint64_t count = 0;
    KV739_KV_CHECK(in.Varint(&count), "malformed requests");
    server::Sender sender;
    dispatcher_.Authenticate(&sender);
    server::Dispatcher::Batch batch;
    batch.Reserve(count);
    const std::shared_ptr<server::ReplySink> self = network_->servers[id_];
    for (; count > 0; --count) {
      server::Operation operation;
      kv::Attempt attempt;
      KV739_KV_CHECK(kv::ReadRequest(&in, &operation, &attempt),
                     "malformed request");
      operation.tag = attempt.tag;
      operation.sink = self;
      operation.start_nanos = clock_.MonotonicNanos();
      KV739_KV_CHECK(!dispatcher_.Add(sender, std::move(operation), &batch),
                     "a request is rejected");
    }
    dispatcher_.Submit(&batch);
  }

  void Deliver(kv::Result result) override {
    results_.push_back(std::move(result));
  }
  void Flush() override {
    if (results_.empty()) return;
    std::string payload;
    kv::AppendVarint(&payload, results_.size());
    for (const kv::Result& result : results_)
      kv::AppendResult(result, &payload);
    results_.clear();
    network_->After(kDelay, [this, payload = std::move(payload)] {
      network_->on_results(id_, payload);
    });
  }

 private:
  void Send(raft::NodeId to,
            std::vector<server::GroupMessage> messages) override {
    wire_.Clear();
    for (const server::GroupMessage& message : messages) {
      server::EncodeMessage(message, wire_.add_messages());
    }
    network_->After(kDelay, [this, to, payload = wire_.SerializeAsString()] {
      network_->servers[to]->OnMessages(id_, payload);
    });
  }
  void OnMessages(raft::NodeId from, const std::string& payload) {
    KV739_KV_CHECK(wire_.ParseFromString(payload), "malformed messages");
    std::vector<server::GroupMessage> messages;
    for (auto& message : *wire_.mutable_messages()) {
      messages.push_back(Checked(server::DecodeMessage(&message)));
    }
    host_->OnPeerMessages(from, std::move(messages));
  }
  void SendToNode(raft::NodeId to, server::NodeMessage message) override {
    network_->After(kDelay, [this, to, message = std::move(message)] {
      network_->servers[to]->host().OnNodeMessage(id_, message);
    });
  }
  bool Connected(raft::NodeId /*peer*/) const override { return true; }
  void SetMapEpoch(uint64_t /*epoch*/) override {}
  void Run(Job job) override { network_->After(kDelay, std::move(job)); }

  Network* const network_;
  const raft::NodeId id_;
  SimClock clock_{&network_->queue};
  sim::SimRandom random_{id_.value()};
  server::MapHolder maps_;
  std::unique_ptr<kv::Engine> engine_;
  std::unique_ptr<wal::Wal> wal_;
  std::unique_ptr<SimLog> log_;
  std::unique_ptr<server::Host> host_;
  server::Dispatcher dispatcher_{std::make_shared<server::Access>()};
  ::raft::v1::PeerBatch wire_;
  std::vector<kv::Result> results_;
};

struct CallbackOperation final : client::Operation {
  CallbackOperation(kv::Request given, redis::Backend::Done then)
      : client::Operation(std::move(given)), done(std::move(then)) {}
  void Finished() override { done(std::move(result)); }
  redis::Backend::Done done;
};

class Cluster final : public redis::Backend {
 public:
  Cluster(const kv::ClusterMap& map, const std::string& directory)
      : map_(map), client_(map, {.seed = 1}) {
    for (const kv::NodeInfo& node : map.nodes) {
      network_.servers[node.id] = std::make_shared<Server>(
          &network_, map, node.id,
          absl::StrCat(directory, "/", node.address.port));
    }
    network_.on_results = std::bind_front(&Cluster::OnResults, this);
    for (const auto& [id, server] : network_.servers) {
      for (const kv::NodeInfo& peer : map.nodes) {
        if (peer.id != id)
          server->host().OnPeerLevel(peer.id, kv::kFeatureLevel);
      }
    }
    for (size_t n = 0; n < kKeys; ++n) {
      keys_.push_back(absl::StrCat("key-", 100'000'000'000 + n));
    }
    Tick();
    while (network_.queue.now() < 5 * kSecond) network_.queue.Take()();
    KV739_KV_CHECK(
        network_.servers.begin()->second->host().map()->feature_level ==
            kv::kFeatureLevel,
        "the cluster has not reached the newest feature level");
  }

  void Send(kv::Action action, size_t count) {
    const std::string value(action == kv::Action::kPut ? 256 : 0, 'v');
    for (size_t n = 1; n <= count; ++n) {
      const auto operation = std::make_shared<client::Operation>(
          kv::Request{{action, keys_[n % kKeys], value}});
      operation->deadline = now() + 60'000 * client::kMillisecond;
      KV739_KV_CHECK(client_.Submit(operation, now()) == KV739_OK,
                     "the client rejects a request");
      if (n % kBatch != 0 && n != count) continue;
      Perform();
      while (client_.pending() > 0) network_.queue.Take()();
    }
  }

  // As the leader has them.
  redis::EngineOptions RedisOptions() {
    server::Host& any = network_.servers.begin()->second->host();
    server::Host* const host =
        &network_.servers[any.LeaderOf(kv::kDirectoryGroup)]->host();
    return {.map = [host] { return host->map(); },
            .read_replica = std::bind_front(&server::Host::ReadReplica, host),
            .leads = [](raft::GroupId) { return true; }};
  }
  void Step() { network_.queue.Take()(); }

  const server::Dispatcher& dispatcher() const override { return dispatcher_; }
  void Execute(const server::Sender& /*sender*/, kv::Request request,
               absl::Duration /*time_left*/, Done done) override {
    const auto operation = std::make_shared<CallbackOperation>(
        std::move(request), std::move(done));
    operation->deadline = now() + 60'000 * client::kMillisecond;
    KV739_KV_CHECK(client_.Submit(operation, now()) == KV739_OK,
                   "the client rejects a request");
    Post([this] { Perform(); });
  }
  void Post(Task task) override { network_.After(0, std::move(task)); }
  void After(absl::Duration delay, Task task) override {
    network_.After(absl::ToInt64Nanoseconds(delay), std::move(task));
  }
  absl::Duration MonotonicTime() const override {
    return absl::Nanoseconds(network_.queue.now());
  }
  absl::Time WallTime() const override {
    return absl::FromUnixSeconds(1'700'000'000) + MonotonicTime();
  }

 private:
  client::Instant now() const {
    return static_cast<client::Instant>(network_.queue.now() / kMicrosecond);
  }
  void Tick() {
    network_.After(20 * kMillisecond, [this] { Tick(); });
    for (const auto& [id, server] : network_.servers) server->host().Tick();
    client_.Tick(now());
    Perform();
  }
  void Perform() {
    const client::Effects effects = client_.TakeEffects();
    for (const auto& done : effects.done) {
      KV739_KV_CHECK(done->result.ok(), done->result.message.c_str());
      done->Finished();
    }
    for (const client::NodeIndex node : effects.connect) {
      client_.OnHello(node, kv::IdentityOf(map_), now());
    }
    for (const client::NodeIndex node : effects.send) {
      std::string payload;
      client::EncodeOperations(client_.TakeBatch(node), now(), &payload);
      network_.After(kDelay, [this, node, payload = std::move(payload)] {
        network_.servers[map_.nodes[node].id]->OnRequests(payload);
      });
    }
    if (!effects.send.empty()) Perform();
  }
  void OnResults(raft::NodeId from, absl::string_view payload) {
    std::vector<kv::Result> results;
    KV739_KV_CHECK(client::DecodeAnswers(payload, &results),
                   "malformed results");
    const auto node = map_.FindNode(from) - map_.nodes.data();
    client_.OnAnswers(static_cast<client::NodeIndex>(node), std::move(results),
                      map_.epoch, now());
    Perform();
  }

  const kv::ClusterMap map_;
  Network network_;
  client::Engine client_;
  const server::Dispatcher dispatcher_{std::make_shared<server::Access>()};
  std::vector<std::string> keys_;
};

}  // namespace

// Only the instructions within this function count.
[[gnu::noinline]] void CountedRequests(const std::function<void()>& send) {
  send();
}

}  // namespace kv739::world

int main(int argc, char** argv) {
  using kv739::kv::Action;
  namespace world = kv739::world;
  const std::string workload = argc == 4 ? argv[1] : "";
  size_t count = 0;
  if (argc != 4 || !absl::SimpleAtoi(argv[2], &count)) {
    std::fputs(
        "usage: request_path put|get|LPUSH|HGET|ZADD|EVAL COUNT DIRECTORY\n",
        stderr);
    return 2;
  }
  const auto file = kv739::kv::ParseClusterFile(
      "host:1\nhost:2\nhost:3\nhost:4\nhost:5\n", "cluster");
  world::Cluster cluster(kv739::kv::InitialClusterMap(*file), argv[3]);
  if (workload == "put" || workload == "get") {
    cluster.Send(Action::kPut, world::kKeys);
    world::CountedRequests([&] {
      cluster.Send(workload == "put" ? Action::kPut : Action::kGet, count);
    });
  } else {
    world::RedisPath redis(&cluster, cluster.RedisOptions(),
                           [&cluster] { cluster.Step(); });
    redis.Load(workload);
    world::CountedRequests([&] { redis.Send(workload, count); });
  }
  std::_Exit(0);  // the servers need no graceful shutdown
}

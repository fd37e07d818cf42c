// The parts of a process that stand between the host and the simulator.
#ifndef KV739_TESTS_SIMULATION_MACHINE_SIM_PROCESS_H_
#define KV739_TESTS_SIMULATION_MACHINE_SIM_PROCESS_H_

#include <algorithm>
#include <deque>
#include <functional>
#include <memory>
#include <utility>
#include <vector>

#include "server/base/background.h"
#include "tests/simulation/machine/sim_server.h"
#include "tests/simulation/machine/sim_streams.h"
#include "tests/simulation/world.h"

namespace kv739::world {

// What is sent within a step; the server carries it away at the end.
class SimServer::Transport : public server::Transport {
 public:
  explicit Transport(SimServer* server) : server_(server) {}
  void Send(raft::NodeId to,
            std::vector<server::GroupMessage> messages) override;
  void SendToNode(raft::NodeId to, server::NodeMessage message) override;
  bool Connected(raft::NodeId peer) const override {
    return server_->world_->net().Connected(server_->index_, peer);
  }
  void SetNeighbors(std::optional<std::vector<raft::NodeId>> peers) override {
    server_->world_->net().SetNeighbors(server_->index_, std::move(peers));
  }
  void SetMapEpoch(uint64_t epoch) override { epoch_ = epoch; }
  void Probe(raft::NodeId peer, ProbeDone done) override;
  bool IsCongested(raft::NodeId peer, bool slightly) const override;
  void Reset(raft::NodeId peer) override;

 private:
  SimServer* const server_;
  uint64_t epoch_ = 0;
};

// Rings for every time that was set; too often is allowed.
class SimServer::Timer : public server::WakeTimer {
 public:
  Timer(SimServer* server, std::function<void()> wake)
      : server_(server), wake_(std::move(wake)) {}
  void Set(uint64_t at_nanos) override {
    const uint64_t now = server_->clock_.MonotonicNanos();
    const uint64_t wait = at_nanos - std::min(now, at_nanos);
    server_->After((wait * 1000 + 999) / server_->clock_.rate(), wake_);
  }

 private:
  SimServer* const server_;
  const std::function<void()> wake_;
};

// One job after the other, each of which takes a while.
class SimServer::Jobs : public server::Background {
 public:
  // A job takes up to `usual_us`, and one in ten up to twenty times as long.
  explicit Jobs(SimServer* server, uint64_t usual_us = 10'000)
      : server_(server), usual_us_(usual_us) {}
  void Run(Job job) override {
    jobs_.push_back(std::move(job));
    if (!running_) RunNext();
  }

 private:
  void RunNext(uint64_t delay = 0);

  SimServer* const server_;
  const uint64_t usual_us_;
  std::deque<Job> jobs_;
  bool running_ = false;
};

class SimServer::Fetcher : public server::SnapshotFetcher {
 public:
  explicit Fetcher(SimServer* server) : server_(server) {}
  void Fetch(raft::NodeId from, server::SnapshotRequest request,
             std::shared_ptr<server::SnapshotSink> sink) override {
    server_->world_->streams().Open(server_->index_, from, std::move(request),
                                    std::move(sink));
  }
  void Cancel(const server::SnapshotSink* sink) override {
    server_->world_->streams().Cancel(sink);
  }

 private:
  SimServer* const server_;
};

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_MACHINE_SIM_PROCESS_H_

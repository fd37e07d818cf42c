// A program that watches one key or prefix after another. It lists, stops
// reading, is slow to send, and resumes from its cursor in another process.
//
//   P20 a watch is gone only if its events were trimmed, its subscription
//       ended, a group was closed, or it started without a group
#ifndef KV739_TESTS_SIMULATION_WORKLOADS_WORLD_WATCHER_H_
#define KV739_TESTS_SIMULATION_WORKLOADS_WORLD_WATCHER_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "kv/watch/watcher.h"
#include "tests/simulation/checks/sim_watch_trace.h"
#include "tests/simulation/world_queue.h"
#include "tests/support/raft/sim_random.h"

namespace kv739::world {

class SimClient;
class World;

class SimWatcher {
 public:
  SimWatcher(World* world, const Model* model,
             const std::vector<std::string>* keys, int number, uint64_t seed);

  void Start();
  // Keeps its present watch, and reads it without pauses.
  void Settle() { settled_ = true; }
  // What it has not received yet; empty: nothing.
  std::string Unfinished();
  void Stop();

 private:
  // Does nothing if the present kv::Watcher is gone by then.
  void After(uint64_t delay, Task task);
  void ActLater();
  void Act();
  void OpenNew();
  void Open();
  void Close();
  void Pump();
  void Consume();
  void OnError(const kv::Result& error);
  void Send(const kv::Watcher::Call& call);
  bool SendToDeposedLeader(const kv::Watcher::Call& call);
  void SendThroughClient(const kv::Watcher::Call& call);
  void OnResult(const kv::Watcher::Call& call, kv::Result result);
  bool MayBeGone(const kv::Request& request) const;
  bool AnyGroupClosed() const;
  void Fail(const std::string& what);
  std::string Name() const;
  void BeginTrace(bool lists, uint64_t step);

  World* const world_;
  const Model& model_;
  const std::vector<std::string>& keys_;
  const int number_;
  sim::SimRandom random_;
  const uint64_t mean_act_ms_;

  kv::WatchOptions options_;
  std::optional<WatchTrace> trace_;
  uint64_t opened_at_ = 0;
  uint64_t drained_step_ = 0;  // when it last had no event left
  bool told_gone_ = false;     // by a server, since the trace began
  bool joins_ = false;         // a group that it started without

  std::unique_ptr<kv::Watcher> watcher_;
  uint64_t life_ = 0;
  SimClient* client_ = nullptr;
  bool slow_ = false;
  uint64_t paused_until_ = 0;
  bool settled_ = false;
};

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_WORKLOADS_WORLD_WATCHER_H_

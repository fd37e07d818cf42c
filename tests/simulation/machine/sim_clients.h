// A client: one client::Engine with a clock of its own, and workers that each
// do one operation after the other through it. Keeps what came of them.
#ifndef KV739_TESTS_SIMULATION_MACHINE_SIM_CLIENTS_H_
#define KV739_TESTS_SIMULATION_MACHINE_SIM_CLIENTS_H_

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "client/engine/engine.h"
#include "tests/simulation/checks/sim_witnesses.h"
#include "tests/simulation/machine/sim_server.h"
#include "tests/simulation/world_queue.h"
#include "tests/support/history/history.h"
#include "tests/support/raft/sim_random.h"

namespace kv739::world {

class World;

class SimClient {
 public:
  SimClient(World* world, int number);
  ~SimClient();

  void Start();
  // The process dies: its operations stay unknown; another one takes its
  // place some time later.
  void Crash();
  // No new operations; what is under way ends.
  void Stop() { stopping_ = true; }
  bool idle() const { return engine_ != nullptr && under_way_ == 0; }
  // One more get of each key, until all are answered; once it is idle.
  void ReadAll();
  bool has_read_all() const {
    return reading_ && to_read_.empty() && under_way_ == 0;
  }

  // For a request that is in no history. `sent`, which may be null, is told
  // each identity of a write. `done` is called once, later.
  using Sent = std::function<void(const client::WriteIdentity&)>;
  using Done = std::function<void(kv::Result)>;
  // `timeout` 0: as of the workers, plus the request's wait.
  void Execute(kv::Request request, Sent sent, Done done, uint64_t timeout = 0);
  // The requests that `submit` passes to Execute() travel together.
  void Together(const std::function<void()>& submit);
  // Before Start(): it is the process of a client of an earlier world, with
  // that one's map and sessions.
  void TakeOver(SimClient* earlier);

  void ReadFileAgain();

  // Rises with each crash, which loses the token.
  uint64_t life() const { return life_; }
  // Null while the client is down.
  client::ReadToken* read_token() {
    return engine_ == nullptr ? nullptr : &engine_->read_token();
  }

  // ---- from servers ----
  void Answered(int server, const AnswerTo& to, std::vector<kv::Result> answers,
                uint64_t epoch);
  void ServerDown(int server, bool silent);

  const std::vector<test::Operation>& history() const { return history_; }

 private:
  class Call;
  class ForeignCall;
  class Sink;
  // A version of a key that this client was told of.
  struct Known {
    kv::Version version = 0;
    test::Stored value;
  };
  struct Worker {
    std::shared_ptr<Call> call;
    test::Operation operation;
  };

  client::Instant Now() const;
  void After(uint64_t delay, Task task);
  void Begin();
  void DropEngine();
  void Next(int worker);
  void Submit(int worker, kv::Request request, test::Operation operation);
  void Finished(int worker, Call* call);
  // A page that begins at the operation's key.
  void DrawScan(const test::Operation& operation, kv::Request* request);
  // What the page says is a read of every key that has its place there, those
  // that are not in it too.
  void TakePage(const kv::ScanRequest& asked, const kv::ScanPage& page,
                const test::Operation& scan);
  test::Operation Draw(kv::Request* request);
  void DrawWrite(test::Operation* operation, kv::Request* request);
  void Remember(const test::Operation& operation);
  void Pump();
  // Tells the engine of the hello on a new connection. False if there is none.
  bool Connect(client::NodeIndex node);
  // Null if this client meets none at the server's address.
  std::shared_ptr<const kv::ClusterMap> StrangerAt(const SimServer& server);
  void SendTo(client::NodeIndex node);
  void FetchMap(client::NodeIndex node);
  void Broken(client::NodeIndex node);
  void Tick();
  SimServer* ServerOf(client::NodeIndex node);
  void ReadNext();

  World* const world_;
  const int number_;
  sim::SimRandom random_;
  uint64_t rate_ = 1000;
  client::Instant began_ = 1'000'000;
  std::unique_ptr<client::Engine> engine_;
  std::vector<Worker> workers_;
  std::set<client::NodeIndex> open_;  // streams
  // Who has greeted: the life of the server, or a stranger's generation.
  std::map<client::NodeIndex, uint64_t> greeted_;
  std::map<uint64_t, std::shared_ptr<ForeignCall>> foreign_;  // in flight
  uint64_t foreign_calls_ = 0;
  uint64_t life_ = 0;
  uint64_t fetch_ = 0;  // number of the map's fetch
  uint64_t next_value_ = 0;
  int under_way_ = 0;
  bool ticking_ = false;
  bool pumping_ = false;
  bool stopping_ = false;
  bool reading_ = false;
  std::vector<std::string> to_read_;
  std::map<std::string, std::deque<Known>> known_;  // by key, newest last
  std::vector<test::Operation> history_;
  WitnessCheck witnesses_;
};

// Tells the writes of a batch apart, which share a sequence number.
inline kv::Sequence SequenceInBatch(kv::Sequence sequence, size_t position) {
  return sequence + ((position + 1) << 48);
}

// Keys of puts, deletes, compare-and-swaps and gets, and of appends and gets.
std::string PutKey(int number);
std::string AppendKey(int number);

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_MACHINE_SIM_CLIENTS_H_

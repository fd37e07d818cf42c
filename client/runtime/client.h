// The client: the engine, one link per server, and the thread that turns what
// comes from them into the engine's inputs.
//
// Threads: Submit() may be called from anywhere. What it makes ready is sent
// from the calling thread when the link is idle. While a message is being sent,
// or answers are being given out, more collects and travels in the next
// message, started by the reply thread. `mutex_` guards the engine and the
// links' flags; it is never held while bytes are built, sent or received, or
// while a callback runs.
//
// Many blocking callers get their answers together, and then need a core
// one after the other. Their next requests gather until the last of them has
// run, so that each server gets one message instead of many.
//
// A caller that has been alone for a while reads the sockets itself, so that no
// thread is woken between the server and it. The reply thread then looks at
// them only when it ticks, until anybody else submits something.
//
// A second thread stands in for the reply thread while that is held up by a
// callback that takes long: it lets time pass, and takes answers to calls that
// wait. Callbacks are the reply thread's alone.
//
// gRPC is in use for what operators ask, from the first time on.
#ifndef KV739_CLIENT_RUNTIME_CLIENT_H_
#define KV739_CLIENT_RUNTIME_CLIENT_H_

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "client/engine/engine.h"
#include "client/engine/open_calls.h"
#include "client/engine/operation.h"
#include "client/link/list_refresh.h"
#include "client/link/server_link.h"
#include "client/link/socket_loop.h"
#include "client/runtime/fork.h"
#include "client/runtime/runtime.h"
#include "client/runtime/wake_up.h"
#include "kv/cluster/cluster_map.h"
#include "kv/net/address_resolver.h"
#include "proto/grpc_clock.h"
#include "proto/grpc_tls.h"

namespace kv739::client {

inline constexpr int kDefaultTimeoutMs = 5000;
inline constexpr int kMaxTimeoutMs = 24 * 3600 * 1000;
inline constexpr int kDefaultConnectTimeoutMs = 1000;
// Of start and leave, which move data between servers.
inline constexpr int kDefaultMembershipTimeoutMs = 120'000;

// Where a finished operation is waited for.
class SyncOperation : public Operation {
 public:
  explicit SyncOperation(kv::Request&& r);

  void Finished() override;
  bool IsWaitedFor() const override { return true; }
  bool finished() const { return done_.given(); }
  // Returns after Finished(), or at `until`.
  void Wait(Instant until = kNever) noexcept;
  // The same after SubmitAndWait() has returned: it never reads the sockets.
  void WaitAgain(Instant until) noexcept { done_.Wait(until); }
  // Before it is submitted, by the thread that will wait: Wait() then waits for
  // the sockets of `loop`, and takes what comes.
  void ReadAt(SocketLoop* loop);
  // Before it is submitted: Finished() increments `*woken` before Wait()
  // returns.
  void CountIn(std::atomic<size_t>* woken) { woken_ = woken; }

 private:
  std::atomic<size_t>* woken_ = nullptr;
  SocketLoop* loop_ = nullptr;
  std::thread::id reader_;
  WakeUp done_;
};

class Client final : public Runtime, private Link::Owner {
 public:
  struct Options {
    int timeout_ms = kDefaultTimeoutMs;
    size_t max_pending = 65536;
    size_t max_listed_key = KV739_MAX_LISTED_KEY;  // see kv739_open_sized
    // How long a call waits for the first server; -1: until its deadline.
    int connect_timeout_ms = -1;
    std::string zone;           // as in Engine::Options
    std::string key_namespace;  // the same
    uint64_t view = 0;          // the same
    ServerLink::Security security;
    kv::ServerSource source;  // is read again when the cluster does not serve
    bool follows_promotions = false;  // as in Engine::Options
    // For a client inside a server: makes the link to that server, and returns
    // null for other addresses. It must not call the client.
    std::function<std::unique_ptr<Link>(NodeIndex, const std::string& address,
                                        Link::Owner*)>
        local_link;
    std::string own_address;  // of that server
  };

  static std::unique_ptr<Client> Make(kv::ClusterMap map,
                                      const Options& options);
  // Another client with the same options, whose reads use the view.
  std::unique_ptr<Client> ForView(uint64_t token);
  uint64_t view() const { return options_.view; }
  size_t max_listed_key() const { return options_.max_listed_key; }
  // Close() must have returned.
  ~Client() override;
  Client(const Client&) = delete;
  Client& operator=(const Client&) = delete;

  // Ends what waits with KV739_E_CLOSED and the thread. Again: does nothing.
  void Close();

  Instant Time() const override;
  Instant DeadlineIn(int timeout_ms) const override;
  int Submit(const std::shared_ptr<Operation>& operation) override;
  // The same for many, which travel together. Returns those that it rejects.
  std::vector<std::shared_ptr<Operation>> SubmitAll(
      std::vector<std::shared_ptr<Operation>> operations);
  // Submit(), and waits until it has finished, but not beyond `until`.
  int SubmitAndWait(const std::shared_ptr<SyncOperation>& operation,
                    Instant until = kNever);
  // What is submitted from now on is sent at the end of this, or with the next
  // tick.
  void Hold(bool hold);
  bool Deliver(std::shared_ptr<Operation> operation) override;
  bool StartTimer(std::shared_ptr<Operation> timer) override;
  void CancelTimer(const std::shared_ptr<Operation>& timer) override;
  // An asynchronous call that consists of several operations is open from here
  // to there.
  OpenCalls::Round BeginCall();
  void EndCall(OpenCalls::Round call);
  // Returns true when all asynchronous calls that were begun before have called
  // back, false when the time is over.
  bool Flush(std::chrono::milliseconds time);

  // Closes the connections that were not used since the previous call. Call it
  // less often than a server holds a long poll.
  void CloseUnusedConnections();

  // See ReadToken.
  std::string ExportReadToken();
  absl::Status ImportReadToken(absl::string_view text);

  kv739_stats Stats();
  // Calls `log` with what happens, up to that level, as callbacks are called.
  void SetLog(int level, kv739_log_callback log, void* context);

  // Stops a server (die.cc), takes one out of the cluster (leave.cc), starts
  // one (start.cc). KV739_OK or an error with `message` set.
  int Die(const std::string& server, bool clean, int timeout_ms,
          std::string* message);
  int Leave(const std::string& server, bool clean, int timeout_ms,
            std::string* message);
  int Start(const std::string& server, bool is_new, int timeout_ms,
            std::string* message);
  int StartInZone(const std::string& server, const std::string& zone,
                  int timeout_ms, std::string* message);
  // Like Start(), but a new server also replaces a stopped one that has data.
  int StartOrReplace(const std::string& server, bool is_new, int timeout_ms,
                     std::string* message);

  // The newest map that is known here.
  kv::ClusterMap KnownMap();
  // The map that the file or the DNS name implied when it was last read.
  kv::ClusterMap ListedMap();
  // Reads that list again, which may block. Returns whether it has changed.
  bool ReadListAgain();
  // `from`: the address of the server that gave it.
  void LearnMap(kv::ClusterMap map, const std::string& from);
  // None until it has adopted one.
  std::optional<kv::ClusterIdentity> Cluster();
  // As in Engine.
  void AdoptIfNew(const kv::ClusterIdentity& cluster);
  bool IsConnected(absl::string_view address);
  void LearnLeader(raft::GroupId group, absl::string_view address);
  // Lets time pass; false, and sooner, when the client is being closed.
  bool PauseFor(std::chrono::milliseconds time);

  // For what operators ask; not after the client's end.
  std::shared_ptr<GrpcSecurity> StartGrpc();
  // Reloads changed TLS files; see GrpcSecurity::Generation().
  uint64_t TlsGeneration() { return grpc_security_->Generation(); }

  // The calling thread is in a callback of some client.
  static bool InCallback();
  // In one of this client, which cannot be closed there.
  bool InOwnCallback() const;
  // The process was forked since the client was made: nothing can be done
  // with it but leave it alone.
  bool Forked() const;
  // Close() was called.
  bool closed() const override { return closing_; }

  const kv::ClusterMap& file_map() const { return file_map_; }
  bool has_namespace() const override {
    return !options_.key_namespace.empty();
  }
  int timeout_ms() const { return options_.timeout_ms; }

 private:
  struct LogCall;
  struct LogSink {
    kv739_log_callback call = nullptr;
    void* context = nullptr;
  };

  Client(kv::ClusterMap map, const Options& options);

  // Submit() with `mutex_`, which it lets go.
  int Submit(const std::shared_ptr<Operation>& operation,
             std::unique_lock<std::mutex> lock) ABSL_NO_THREAD_SAFETY_ANALYSIS;
  // Sends what was submitted, now or with what follows it, and lets `lock` go.
  void SendSubmitted(std::unique_lock<std::mutex> lock)
      ABSL_NO_THREAD_SAFETY_ANALYSIS;
  bool CallersRead() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // The sockets are the reply thread's again.
  void NoteCompany() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  // The reply thread.
  void Run();
  bool IsTickDue();
  void Tick();
  // How long the thread may sleep at `now`; -1: without a limit.
  int MillisecondsToTimer(Instant now) const
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void FireTimers(Instant until) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Finish();
  bool Quiet();
  // Its stand-in.
  void Watch();
  void StandIn();
  void LookAtClock() ABSL_LOCKS_EXCLUDED(grpc_mutex_);

  void SendGathered() ABSL_LOCKS_EXCLUDED(mutex_);
  // Calls `event` with the engine under `mutex_`, then performs the effects.
  template <typename Event>
  void TellEngine(Event event) ABSL_LOCKS_EXCLUDED(mutex_);
  // Does the engine's outputs.
  void Perform(Effects effects) ABSL_LOCKS_EXCLUDED(mutex_);
  // Keeps the effects' messages back while callers are about to add to them,
  // and otherwise adds those that were kept.
  void Gather(Effects* effects) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  std::vector<NodeIndex> EndGathering() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  Effects TakeEffects() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // What nobody's callback is for; any thread may do it.
  void TellThoseThatWait(Effects* effects);
  void EndCalls(const std::vector<std::shared_ptr<Operation>>& done)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Timers may have changed: returns the thread to its short ticks.
  void NoteActivity() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void WakeIfAsleep() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  Link* LinkTo(NodeIndex node) ABSL_LOCKS_EXCLUDED(mutex_);
  std::vector<Link*> Links() ABSL_LOCKS_EXCLUDED(mutex_);

  // Link::Owner.
  size_t Waiting(NodeIndex node) override;
  std::vector<Outgoing> TakeBatch(NodeIndex node) override;
  void OnSent() override;
  void OnConnected(NodeIndex node) override;
  void OnAnswers(NodeIndex node, std::vector<kv::Result> answers,
                 uint64_t map_epoch) override;
  void OnFailure(NodeIndex node, LinkFailure failure,
                 const std::string& why) override;
  ServerHealth Health(NodeIndex node) override;
  void OnHandshake(NodeIndex node) override;
  void OnMap(std::unique_ptr<kv::ClusterMap> map,
             const std::string& name) override;
  std::optional<raft::GroupId> FirstGroup(NodeIndex node) override;
  void OnHello(NodeIndex node, kv::ClusterIdentity cluster,
               std::optional<raft::GroupId> group,
               const std::string& leader) override;

  const kv::ClusterMap file_map_;
  const Options options_;
  const uint64_t fork_count_;
  SocketLoop loop_;
  AddressResolver resolver_;
  const std::shared_ptr<GrpcSecurity> grpc_security_;
  std::mutex grpc_mutex_;  // of no other is taken while it is held
  std::optional<NetworkUse> grpc_ ABSL_GUARDED_BY(grpc_mutex_);
  ClockWatch clock_ ABSL_GUARDED_BY(grpc_mutex_);

  // std::mutex: Debian's abseil is not built for the thread sanitizer.
  std::mutex mutex_;
  Engine engine_ ABSL_GUARDED_BY(mutex_);
  ListRefresh list_ ABSL_GUARDED_BY(mutex_){options_.source};
  std::vector<std::unique_ptr<Link>> links_ ABSL_GUARDED_BY(mutex_);
  // Operations that ended on a thread that is not the library's.
  std::vector<std::shared_ptr<Operation>> late_ ABSL_GUARDED_BY(mutex_);
  std::set<std::pair<Instant, std::shared_ptr<Operation>>> timers_
      ABSL_GUARDED_BY(mutex_);
  OpenCalls open_calls_ ABSL_GUARDED_BY(mutex_);
  std::condition_variable call_ended_;
  LogSink log_ ABSL_GUARDED_BY(mutex_);
  // Lines that nobody has been told yet.
  const std::shared_ptr<std::atomic<int>> log_lines_ =
      std::make_shared<std::atomic<int>>(0);
  // Finished() of some operations is being called, and what is submitted
  // meanwhile is sent at the end of that.
  bool delivering_ ABSL_GUARDED_BY(mutex_) = false;
  bool held_ ABSL_GUARDED_BY(mutex_) = false;
  // Callers that have their answer, and have not run since.
  std::atomic<size_t> woken_ = 0;
  std::atomic<bool> gathers_ = false;  // set with `mutex_`
  std::vector<NodeIndex> gathered_for_ ABSL_GUARDED_BY(mutex_);
  size_t gathered_ ABSL_GUARDED_BY(mutex_) = 0;  // calls
  std::atomic<bool> closing_ = false;            // set with `mutex_`
  std::condition_variable closes_;
  bool ended_ ABSL_GUARDED_BY(mutex_) = false;  // the thread is at its end
  // The thread waits for the next timer at most: new work must wake it.
  bool asleep_ ABSL_GUARDED_BY(mutex_) = false;
  bool active_ ABSL_GUARDED_BY(mutex_) = false;  // since the thread's last wait
  // Requests are pending but nothing happens, so the thread skips ticks.
  bool skips_ticks_ ABSL_GUARDED_BY(mutex_) = false;
  // Calls in a row that found nothing else under way.
  uint64_t calls_alone_ ABSL_GUARDED_BY(mutex_) = 0;
  // A caller waits at the sockets. Set with `mutex_`.
  std::atomic<bool> caller_reads_ = false;

  Instant ticked_ ABSL_GUARDED_BY(mutex_) = 0;
  // When the reply thread last had a look; if it skips ticks, the next time.
  Instant last_tick_ ABSL_GUARDED_BY(mutex_) = 0;
  // The stand-in hardly looks, until the reply thread has work.
  bool watch_asleep_ ABSL_GUARDED_BY(mutex_) = false;
  std::condition_variable watch_wakes_;

  std::mutex close_mutex_;
  std::thread thread_;
  std::thread watch_;
};

}  // namespace kv739::client

#endif  // KV739_CLIENT_RUNTIME_CLIENT_H_

#include "client/runtime/client.h"

#include <algorithm>
#include <atomic>
#include <chrono>
#include <random>
#include <thread>
#include <utility>

#include "client/link/send_gate.h"
#include "client/runtime/fork.h"
#include "client/runtime/now.h"
#include "kv/base/thread.h"

namespace kv739::client {
namespace {

// How long the thread keeps looking after its last timer, so that a caller
// with one operation at a time does not wake it for each.
constexpr Instant kIdleBeforeSleep = 1000 * kMillisecond;
constexpr int kTickMs = TimerWheel<Operation>::kTick / kMillisecond;
// The longest tick, used after as long without activity. With short ticks, many
// waiting clients would take the CPU from servers on the same host.
constexpr Instant kLongTick = 50 * kMillisecond;
// A thread that has not looked at the clock for so long is held up.
constexpr Instant kHeldUp = 10 * kMillisecond;
// Between two looks of who stands in for it.
constexpr Instant kStandInPause = 1 * kMillisecond;
// The same while it sleeps. Calls to operators' services have timers of gRPC's
// then, too.
constexpr std::chrono::seconds kIdleLook(1);
// Lines for the program's log that may wait for it; more are left out.
constexpr int kMaxLogLines = 256;
// Calls in a row that make a caller one that is alone. Few threads in turn
// would otherwise pass the sockets to and fro.
constexpr uint64_t kCallsAlone = 16;

// The client whose callbacks this thread is running.
thread_local const void* in_callback_of = nullptr;
thread_local const void* client_of_thread = nullptr;

uint64_t Seed() {
  std::random_device device;
  return (uint64_t{device()} << 32) | device();
}

Engine::Options EngineOptions(const Client::Options& options) {
  Engine::Options chosen;
  chosen.max_pending = options.max_pending;
  chosen.seed = Seed();
  chosen.zone = options.zone;
  chosen.key_namespace = options.key_namespace;
  chosen.view = options.view;
  chosen.follows_promotions = options.follows_promotions;
  chosen.inside_server = options.local_link != nullptr;
  chosen.own_address = options.own_address;
  if (options.connect_timeout_ms >= 0) {
    chosen.connect_timeout = options.connect_timeout_ms * kMillisecond;
  }
  return chosen;
}

}  // namespace

SyncOperation::SyncOperation(kv::Request&& r) : Operation(std::move(r)) {}

void SyncOperation::Finished() {
  if (woken_ != nullptr) ++*woken_;
  done_.Give();
  if (loop_ != nullptr && reader_ != std::this_thread::get_id()) {
    loop_->WakeCaller();
  }
}

void SyncOperation::ReadAt(SocketLoop* loop) {
  loop_ = loop;
  reader_ = std::this_thread::get_id();
}

void SyncOperation::Wait(Instant until) noexcept {
  if (loop_ == nullptr) {
    done_.Wait(until);
    return;
  }
  while (!done_.given()) {
    int milliseconds = -1;
    if (until != kNever) {
      milliseconds = static_cast<int>((until - Now()) / kMillisecond);
      if (milliseconds <= 0) return;
    }
    loop_->WaitAsCaller(milliseconds);
  }
}

// A line on its way to the program, which takes the way of all callbacks.
struct Client::LogCall : Operation {
  LogCall(LogLine l, const LogSink& s, std::shared_ptr<std::atomic<int>> w)
      : Operation(kv::Request()),
        line(std::move(l)),
        sink(s),
        waiting(std::move(w)) {
    ++*waiting;
  }
  ~LogCall() override { --*waiting; }

  void Finished() noexcept override {
    sink.call(sink.context, line.level, line.text.c_str());
  }

  const LogLine line;
  const LogSink sink;
  const std::shared_ptr<std::atomic<int>> waiting;
};

Client::Client(kv::ClusterMap map, const Options& options)
    : file_map_(std::move(map)),
      options_(options),
      fork_count_(ForkCount()),
      grpc_security_(std::make_shared<GrpcSecurity>(options.security.tls,
                                                    options.security.prefer,
                                                    options.security.token)),
      engine_(file_map_, EngineOptions(options)) {
  thread_ = StartThread([this] { Run(); });
  watch_ = StartThread([this] { Watch(); });
}

Client::~Client() = default;

std::unique_ptr<Client> Client::Make(kv::ClusterMap map,
                                     const Options& options) {
  return std::unique_ptr<Client>(new Client(std::move(map), options));
}

std::unique_ptr<Client> Client::ForView(uint64_t token) {
  Options options = options_;
  options.view = token;
  std::unique_ptr<Client> client = Make(file_map_, options);
  std::unique_lock lock(mutex_);
  Router router = engine_.router();
  lock.unlock();
  const std::lock_guard other(client->mutex_);
  client->engine_.Inherit(std::move(router));
  return client;
}

std::string Client::ExportReadToken() {
  std::unique_lock lock(mutex_);
  const ReadToken token = engine_.read_token();
  lock.unlock();
  return token.Export();
}

absl::Status Client::ImportReadToken(absl::string_view text) {
  const std::lock_guard lock(mutex_);
  return engine_.read_token().Import(text);
}

bool Client::InCallback() { return in_callback_of != nullptr; }

bool Client::InOwnCallback() const {
  return InCallback() && client_of_thread == this;
}

bool Client::Forked() const { return fork_count_ != ForkCount(); }

Instant Client::Time() const { return Now(); }

Instant Client::DeadlineIn(int timeout_ms) const {
  return Now() +
         (timeout_ms == 0 ? options_.timeout_ms : timeout_ms) * kMillisecond;
}

int Client::Submit(const std::shared_ptr<Operation>& operation) {
  std::unique_lock lock(mutex_);
  NoteCompany();
  return Submit(operation, std::move(lock));
}

int Client::Submit(const std::shared_ptr<Operation>& operation,
                   std::unique_lock<std::mutex> lock) {
  const int code = engine_.Submit(operation, Now());
  if (code != KV739_OK) return code;
  if (!operation->IsWaitedFor()) operation->call = open_calls_.Begin();
  SendSubmitted(std::move(lock));
  return KV739_OK;
}

std::vector<std::shared_ptr<Operation>> Client::SubmitAll(
    std::vector<std::shared_ptr<Operation>> operations) {
  std::vector<std::shared_ptr<Operation>> rejected;
  std::unique_lock lock(mutex_);
  NoteCompany();
  const Instant now = Now();
  for (std::shared_ptr<Operation>& operation : operations) {
    if (engine_.Submit(operation, now) != KV739_OK) {
      rejected.push_back(std::move(operation));
    } else if (!operation->IsWaitedFor()) {
      operation->call = open_calls_.Begin();
    }
  }
  SendSubmitted(std::move(lock));
  return rejected;
}

void Client::SendSubmitted(std::unique_lock<std::mutex> lock) {
  NoteActivity();
  if (held_) WakeIfAsleep();         // the next tick ends the wait
  if (delivering_ || held_) return;  // sent at the end of that
  Effects effects = engine_.TakeEffects();
  ++gathered_;
  Gather(&effects);
  WakeIfAsleep();
  lock.unlock();
  Perform(std::move(effects));
}

int Client::SubmitAndWait(const std::shared_ptr<SyncOperation>& operation,
                          Instant until) {
  std::unique_lock lock(mutex_);
  if (engine_.pending() == 0 && !caller_reads_ && loop_.TakesCallers()) {
    ++calls_alone_;
  } else {
    NoteCompany();
  }
  const bool reads = CallersRead();
  if (reads) {
    caller_reads_ = true;
    operation->ReadAt(&loop_);
  }
  const bool counted = !reads && until == kNever;
  if (counted) operation->CountIn(&woken_);
  const int code = Submit(operation, std::move(lock));
  if (code == KV739_OK) operation->Wait(until);
  if (code == KV739_OK && counted && --woken_ == 0 && gathers_) {
    std::unique_lock again(mutex_);
    Effects effects = {.send = EndGathering()};
    again.unlock();
    Perform(std::move(effects));
  }
  if (!reads) return code;
  caller_reads_ = false;
  if (code == KV739_OK && !operation->finished()) {
    const std::lock_guard again(mutex_);
    NoteCompany();  // the reply thread has to read the answer
  }
  return code;
}

void Client::Gather(Effects* effects) {
  if (woken_ == 0 && !gathers_) {
    gathered_ = 0;
    return;
  }
  for (const NodeIndex node : std::exchange(effects->send, {})) {
    if (!std::ranges::contains(gathered_for_, node))
      gathered_for_.push_back(node);
  }
  // First, so that the last woken caller either sees it or is seen here.
  gathers_ = true;
  const size_t woken = woken_;
  if (woken == 0 || woken + engine_.pending() < kCrowdOfReads ||
      gathered_ >= kCrowd) {
    effects->send = EndGathering();
  }
}

std::vector<NodeIndex> Client::EndGathering() {
  gathers_ = false;
  gathered_ = 0;
  return std::exchange(gathered_for_, {});
}

bool Client::CallersRead() const { return calls_alone_ >= kCallsAlone; }

void Client::NoteCompany() {
  if (CallersRead()) loop_.Wake();
  calls_alone_ = 0;
}

void Client::Hold(bool hold) {
  Effects effects;
  {
    const std::lock_guard lock(mutex_);
    held_ = hold;
    if (hold || delivering_) return;
    effects = engine_.TakeEffects();
    WakeIfAsleep();
  }
  Perform(std::move(effects));
}

bool Client::Deliver(std::shared_ptr<Operation> operation) {
  const std::lock_guard lock(mutex_);
  // Perform() goes on until its callbacks leave nothing to deliver.
  if (ended_ && in_callback_of != this) return false;
  if (late_.empty() && client_of_thread != this) loop_.Wake();
  late_.push_back(std::move(operation));
  WakeIfAsleep();
  return true;
}

bool Client::StartTimer(std::shared_ptr<Operation> timer) {
  const std::lock_guard lock(mutex_);
  if (closing_) return false;
  const Instant when = timer->deadline;
  timers_.emplace(when, std::move(timer));
  WakeIfAsleep();
  return true;
}

void Client::CancelTimer(const std::shared_ptr<Operation>& timer) {
  const std::lock_guard lock(mutex_);
  timers_.erase({timer->deadline, timer});
}

int Client::MillisecondsToTimer(Instant now) const {
  if (timers_.empty() || timers_.begin()->first == kNever) return -1;
  return static_cast<int>(std::clamp<Instant>(
      (timers_.begin()->first - now) / kMillisecond, kTickMs, kMaxTimeoutMs));
}

void Client::FireTimers(Instant until) {
  while (!timers_.empty() && timers_.begin()->first <= until) {
    late_.push_back(std::move(timers_.extract(timers_.begin()).value().second));
  }
}

OpenCalls::Round Client::BeginCall() {
  const std::lock_guard lock(mutex_);
  return open_calls_.Begin();
}

void Client::EndCall(OpenCalls::Round call) {
  const std::lock_guard lock(mutex_);
  open_calls_.End(call);
  call_ended_.notify_all();
}

void Client::EndCalls(const std::vector<std::shared_ptr<Operation>>& done) {
  for (const std::shared_ptr<Operation>& operation : done) {
    if (operation->call) open_calls_.End(*operation->call);
  }
  call_ended_.notify_all();
}

bool Client::Flush(std::chrono::milliseconds time) {
  std::unique_lock lock(mutex_);
  const OpenCalls::Round last = open_calls_.Mark();
  return call_ended_.wait_for(lock, time, [&]() ABSL_NO_THREAD_SAFETY_ANALYSIS {
    return open_calls_.IsOver(last);
  });
}

kv739_stats Client::Stats() {
  const std::lock_guard lock(mutex_);
  return engine_.Stats();
}

void Client::SetLog(int level, kv739_log_callback log, void* context) {
  const std::lock_guard lock(mutex_);
  log_ = {log, context};
  engine_.SetLogLevel(log == nullptr ? 0 : level);
}

void Client::NoteActivity() {
  active_ = true;
  if (!std::exchange(skips_ticks_, false)) return;
  last_tick_ = Now();
  loop_.Wake();
  watch_wakes_.notify_one();
}

void Client::WakeIfAsleep() {
  NoteActivity();
  if (std::exchange(asleep_, false)) loop_.Wake();
}

void Client::TellThoseThatWait(Effects* effects) {
  if (effects->done.empty()) return;
  const WakeUp::Together together;
  std::erase_if(effects->done, [this](const std::shared_ptr<Operation>& done) {
    if (!done->IsWaitedFor()) return false;
    done->Finished();
    if (done->call)
      EndCall(*done->call);  // IsWaitedFor() depends on its result
    return true;
  });
}

void Client::Perform(Effects effects) {
  while (true) {
    for (NodeIndex node : effects.disconnect) LinkTo(node)->Disconnect();
    for (NodeIndex node : effects.reconnect) LinkTo(node)->Reconnect();
    for (NodeIndex node : effects.send) LinkTo(node)->Pump();
    for (NodeIndex node : effects.connect) LinkTo(node)->ConnectAhead();
    if (effects.fetch_map) LinkTo(*effects.fetch_map)->AskMap(Now());
    if (client_of_thread != this) TellThoseThatWait(&effects);
    if (effects.done.empty()) return;
    {
      const std::lock_guard lock(mutex_);
      if (client_of_thread != this && !ended_) {
        // Callbacks are for the reply thread, while there is one.
        for (auto& operation : effects.done) {
          late_.push_back(std::move(operation));
        }
        asleep_ = false;
        loop_.Wake();
        return;
      }
      delivering_ = true;
    }
    const void* const outer = std::exchange(in_callback_of, this);
    size_t told = 0;
    // Who waits is told before the callbacks, which may take long.
    TellThoseThatWait(&effects);
    for (const std::shared_ptr<Operation>& operation : effects.done) {
      operation->Finished();
      if (++told % kLargeMessage == 0) SendGathered();
    }
    in_callback_of = outer;
    // What those that were woken have submitted meanwhile travels together.
    const std::lock_guard lock(mutex_);
    EndCalls(effects.done);
    delivering_ = false;
    effects = TakeEffects();
  }
}

// Of what was submitted while many answers are given out, the first is on its
// way before the last is told.
void Client::SendGathered() {
  std::vector<NodeIndex> send;
  {
    const std::lock_guard lock(mutex_);
    send = engine_.TakeSends();
  }
  for (NodeIndex node : send) LinkTo(node)->Pump();
}

Link* Client::LinkTo(NodeIndex node) {
  const std::lock_guard lock(mutex_);
  if (node >= links_.size()) links_.resize(node + 1);
  std::unique_ptr<Link>& link = links_[node];
  if (link != nullptr) return link.get();
  const std::string address = engine_.router().AddressOf(node);
  Link::Owner* const owner = this;
  if (options_.local_link) link = options_.local_link(node, address, owner);
  if (link == nullptr) {
    link = std::make_unique<ServerLink>(node, address, owner, &loop_,
                                        &resolver_, &options_.security);
  }
  if (closing_) link->Stop();
  return link.get();
}

std::shared_ptr<GrpcSecurity> Client::StartGrpc() {
  const std::lock_guard lock(grpc_mutex_);
  if (!grpc_) grpc_.emplace();  // whose clock is looked at from now on
  return grpc_security_;
}

// ---- the thread ----

void Client::Run() {
  client_of_thread = this;
  Instant busy = Now();
  Instant active = busy;
  while (true) {
    int wait_ms = kTickMs;
    bool rest = false;
    {
      const Instant now = Now();
      const std::lock_guard lock(mutex_);
      if (closing_) break;
      if (engine_.HasTimers() || !late_.empty()) busy = now;
      if (std::exchange(active_, false) || !late_.empty()) active = now;
      last_tick_ = now;
      skips_ticks_ = engine_.HasTimers() && now - active > kLongTick;
      if (skips_ticks_) {
        Instant due = engine_.NextDue(now + kLongTick);
        if (!timers_.empty()) due = std::min(due, timers_.begin()->first);
        last_tick_ = std::max(due, now + kTickMs * kMillisecond);
        wait_ms = static_cast<int>((last_tick_ - now) / kMillisecond);
      }
      const bool sleep = now - busy > kIdleBeforeSleep;
      if (sleep) wait_ms = MillisecondsToTimer(now);
      asleep_ = sleep;
      rest = !sleep && CallersRead();
      if (!sleep && std::exchange(watch_asleep_, false)) {
        watch_wakes_.notify_one();
      }
    }
    if (rest) {
      loop_.Rest(wait_ms);
      if (!caller_reads_) loop_.Look();  // for what comes between two calls
    } else {
      loop_.Wait(wait_ms);
    }
    if (IsTickDue()) Tick();
  }
  Finish();
}

bool Client::IsTickDue() {
  const std::lock_guard lock(mutex_);
  asleep_ = false;
  return !late_.empty() || Now() - ticked_ >= TimerWheel<Operation>::kTick;
}

void Client::Tick() {
  Effects effects;
  {
    const std::lock_guard lock(mutex_);
    ticked_ = Now();
    if (engine_.NeedsNewList()) list_.Request();
    if (auto found = list_.Poll(ticked_)) engine_.SetFileMap(*std::move(found));
    engine_.Tick(Now());
    FireTimers(ticked_);
    effects = TakeEffects();
    // A woken caller may have to wait long for a core.
    if (gathers_) effects.send = EndGathering();
  }
  Perform(std::move(effects));
  for (Link* link : Links()) link->Tick(Now());
}

// ---- its stand-in ----

void Client::Watch() {
  std::unique_lock lock(mutex_);
  bool standing_in = false;
  uint64_t tls_generation = 0;
  while (!closing_) {
    if (asleep_) {
      watch_asleep_ = true;
      watch_wakes_.wait_for(lock, kIdleLook,
                            [this]() ABSL_NO_THREAD_SAFETY_ANALYSIS {
                              return closing_ || !watch_asleep_;
                            });
    } else {
      const Instant pause =
          standing_in ? kStandInPause
                      : kHeldUp + std::max<Instant>(0, last_tick_ - Now());
      watch_wakes_.wait_for(lock, std::chrono::microseconds(pause));
    }
    standing_in = !closing_ && !asleep_ && Now() - last_tick_ >= kHeldUp;
    lock.unlock();
    LookAtClock();
    if (standing_in) StandIn();
    const uint64_t generation = TlsGeneration();
    lock.lock();
    // The next tick replaces the connections, also those that are idle.
    if (std::exchange(tls_generation, generation) != generation) WakeIfAsleep();
  }
}

// gRPC's waits depend on the time of day.
void Client::LookAtClock() {
  const std::lock_guard lock(grpc_mutex_);
  if (grpc_) clock_.Look();
}

void Client::StandIn() {
  {
    const std::lock_guard lock(mutex_);
    if (closing_) return;
    // What is submitted does not wait for the end of the callbacks.
    delivering_ = false;
  }
  loop_.Look();
  Tick();
}

void Client::CloseUnusedConnections() {
  for (Link* link : Links()) link->CloseIfUnused();
}

std::vector<Link*> Client::Links() {
  std::vector<Link*> links;
  const std::lock_guard lock(mutex_);
  for (const auto& link : links_) {
    if (link != nullptr) links.push_back(link.get());
  }
  return links;
}

Effects Client::TakeEffects() {
  Effects effects = engine_.TakeEffects();
  Gather(&effects);
  for (auto& operation : late_) effects.done.push_back(std::move(operation));
  late_.clear();
  for (LogLine& line : effects.log) {
    if (log_.call == nullptr || *log_lines_ >= kMaxLogLines) break;
    effects.done.push_back(
        std::make_shared<LogCall>(std::move(line), log_, log_lines_));
  }
  return effects;
}

void Client::Finish() {
  Effects effects;
  {
    const std::lock_guard lock(mutex_);
    effects = TakeEffects();
  }
  Perform(std::move(effects));
  resolver_.Stop();
  for (Link* link : Links()) link->Stop();
  // A thread may be about to send.
  while (!Quiet()) loop_.Wait(kTickMs);
  {
    const std::lock_guard lock(mutex_);
    ended_ = true;
    effects = TakeEffects();
  }
  Perform(std::move(effects));
}

bool Client::Quiet() {
  const std::vector<Link*> links = Links();
  return std::none_of(links.begin(), links.end(),
                      [](Link* link) { return link->IsOpen(); });
}

void Client::Close() {
  const std::lock_guard close_lock(close_mutex_);
  if (!thread_.joinable()) return;
  Effects effects;
  {
    const std::lock_guard lock(mutex_);
    closing_ = true;
    engine_.Close();
    FireTimers(kNever);
    effects = TakeEffects();
    loop_.Wake();
  }
  closes_.notify_all();
  watch_wakes_.notify_all();
  // Calls that wait end though the reply thread may be in a long callback.
  Perform(std::move(effects));
  watch_.join();
  thread_.join();
}

// ---- what streams tell ----

size_t Client::Waiting(NodeIndex node) {
  const std::lock_guard lock(mutex_);
  return engine_.Waiting(node);
}

std::vector<Outgoing> Client::TakeBatch(NodeIndex node) {
  const std::lock_guard lock(mutex_);
  return engine_.TakeBatch(node);
}

void Client::OnSent() {
  std::unique_lock lock(mutex_);
  if (!engine_.TakeQuestionsDue()) return;
  lock.unlock();
  SendGathered();
}

template <typename Event>
void Client::TellEngine(Event event) {
  Effects effects;
  {
    const std::lock_guard lock(mutex_);
    event(engine_);
    NoteActivity();
    effects = TakeEffects();
  }
  Perform(std::move(effects));
}

void Client::OnConnected(NodeIndex node) {
  TellEngine([&](Engine& engine) { engine.OnConnected(node); });
}

std::optional<raft::GroupId> Client::FirstGroup(NodeIndex node) {
  const std::lock_guard lock(mutex_);
  return engine_.FirstGroup(node);
}

void Client::OnHello(NodeIndex node, kv::ClusterIdentity cluster,
                     std::optional<raft::GroupId> group,
                     const std::string& leader) {
  TellEngine([&](Engine& engine) {
    engine.OnHello(node, cluster, Now());
    if (group && !leader.empty())
      engine.OnOtherLeader(node, *group, leader, Now());
  });
}

void Client::OnAnswers(NodeIndex node, std::vector<kv::Result> answers,
                       uint64_t map_epoch) {
  TellEngine([&](Engine& engine) {
    engine.OnAnswers(node, std::move(answers), map_epoch, Now());
  });
}

void Client::OnFailure(NodeIndex node, LinkFailure failure,
                       const std::string& why) {
  if (failure != LinkFailure::kRejected) {
    const std::lock_guard lock(mutex_);
    list_.Request();
  }
  TellEngine(
      [&](Engine& engine) { engine.OnBroken(node, why, Now(), failure); });
}

ServerHealth Client::Health(NodeIndex node) {
  const std::lock_guard lock(mutex_);
  return engine_.router().health(node);
}

void Client::OnHandshake(NodeIndex node) {
  const std::lock_guard lock(mutex_);
  engine_.OnHandshake(node);
}

// ---- the map ----

kv::ClusterMap Client::KnownMap() {
  const std::lock_guard lock(mutex_);
  return engine_.router().map();
}

kv::ClusterMap Client::ListedMap() {
  const std::lock_guard lock(mutex_);
  return engine_.router().file_map();
}

bool Client::ReadListAgain() {
  auto listed = options_.source.Read().transform(kv::InitialClusterMap);
  if (!listed || listed->cluster_id == ListedMap().cluster_id) return false;
  const std::lock_guard lock(mutex_);
  engine_.SetFileMap(*std::move(listed));
  WakeIfAsleep();
  return true;
}

void Client::LearnMap(kv::ClusterMap map, const std::string& from) {
  const std::lock_guard lock(mutex_);
  engine_.LearnMap(std::move(map), from);
  WakeIfAsleep();  // the next tick performs the effects
}

std::optional<kv::ClusterIdentity> Client::Cluster() {
  const std::lock_guard lock(mutex_);
  return engine_.router().cluster();
}

void Client::AdoptIfNew(const kv::ClusterIdentity& cluster) {
  TellEngine([&](Engine& engine) { engine.AdoptIfNew(cluster); });
}

bool Client::IsConnected(absl::string_view address) {
  const std::lock_guard lock(mutex_);
  return engine_.IsConnected(address);
}

void Client::LearnLeader(raft::GroupId group, absl::string_view address) {
  const std::lock_guard lock(mutex_);
  engine_.LearnLeader(group, address);
}

bool Client::PauseFor(std::chrono::milliseconds time) {
  std::unique_lock lock(mutex_);
  return !closes_.wait_for(lock, time, [this] { return closed(); });
}

void Client::OnMap(std::unique_ptr<kv::ClusterMap> map,
                   const std::string& name) {
  if (map == nullptr) {
    const std::lock_guard lock(mutex_);
    list_.Request();
  }
  TellEngine(
      [&](Engine& engine) { engine.OnMap(std::move(map), Now(), name); });
}

}  // namespace kv739::client

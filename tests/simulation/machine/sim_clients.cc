#include "tests/simulation/machine/sim_clients.h"

#include <algorithm>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "kv/cluster/cluster_identity.h"
#include "kv/request/transaction.h"
#include "tests/simulation/checks/sim_keys.h"
#include "tests/simulation/machine/sim_net.h"
#include "tests/simulation/machine/sim_server.h"
#include "tests/simulation/workloads/world_limits.h"
#include "tests/simulation/workloads/world_requests.h"
#include "tests/simulation/world.h"
#include "tests/support/requests.h"

namespace kv739::world {
namespace {

constexpr uint64_t kTimeout = 5 * kSecond;  // of an operation
constexpr uint64_t kClientTick = 10 * kMillisecond;
constexpr uint64_t kBrokenAfter = 2 * kSecond;
// Versions of a key that a client remembers.
constexpr size_t kKnown = 4;
// One put in so many does not ask what was there before.
constexpr uint64_t kBlindPuts = 8;

kv::Label RequestKindOf(test::Kind kind) {
  switch (kind) {
    case test::Kind::kGet:
      return label::kGet;
    case test::Kind::kPut:
      return label::kPut;
    case test::Kind::kDelete:
      return label::kDelete;
    case test::Kind::kAppend:
      return label::kAppend;
    case test::Kind::kDeleteIf:
      return label::kCompareAndDelete;
    case test::Kind::kCas:
      return label::kCompareAndSwap;
  }
  return label::kGet;
}

}  // namespace

std::string PutKey(int number) { return absl::StrCat("put", number); }
std::string AppendKey(int number) { return absl::StrCat("append", number); }

class SimClient::Call : public client::Operation {
 public:
  Call(kv::Request asked, SimClient* owner, int worker)
      : Operation(std::move(asked)), owner_(owner), worker_(worker) {}
  void Finished() override { owner_->Finished(worker_, this); }

 private:
  SimClient* const owner_;
  const int worker_;
};

class SimClient::ForeignCall : public client::Operation {
 public:
  ForeignCall(kv::Request asked, SimClient* owner, Sent sent, Done done)
      : Operation(std::move(asked)),
        owner_(owner),
        number_(++owner->foreign_calls_),
        sent_(std::move(sent)),
        done_(std::move(done)) {}

  uint64_t number() const { return number_; }
  void OnSent(const client::WriteIdentity& sent_as) const {
    if (sent_ && sent_as.session != 0) sent_(sent_as);
  }
  void Finished() override { End(result, 0); }
  void End(kv::Result outcome, uint64_t delay) {
    World& world = *owner_->world_;
    world.queue().Add(world.now() + delay,
                      [done = std::move(done_), outcome = std::move(outcome)] {
                        done(outcome);
                      });
    owner_->foreign_.erase(number_);
  }

 private:
  SimClient* const owner_;
  const uint64_t number_;
  const Sent sent_;
  Done done_;
};

class SimClient::Sink : public server::ReplySink {
 public:
  Sink(SimServer* server, const AnswerTo& to) : server_(server), to_(to) {}
  void Deliver(kv::Result reply) override {
    server_->Answer(to_, std::move(reply));
  }
  void Flush() override {}

 private:
  SimServer* const server_;
  const AnswerTo to_;
};

SimClient::SimClient(World* world, int number)
    : world_(world),
      number_(number),
      random_(world->SeedOf(absl::StrCat("client ", number))) {
  if (world->profile().has(Fault::kClockRate)) {
    rate_ = random_.Between(900, 1100);
  }
}

SimClient::~SimClient() { DropEngine(); }

// An open range and its parts keep each other alive.
void SimClient::DropEngine() {
  if (engine_ != nullptr) engine_->Close();
  engine_.reset();
  witnesses_ = {};
}

client::Instant SimClient::Now() const {
  return began_ + static_cast<client::Instant>(world_->now() / kMicrosecond *
                                               rate_ / 1000);
}

void SimClient::After(uint64_t delay, Task task) {
  world_->queue().Add(world_->now() + delay,
                      [this, life = life_, task = std::move(task)]() mutable {
                        if (life == life_) task();
                      });
}

// ---- its course ----

void SimClient::Start() {
  After(random_.Between(0, 2'000) * kMillisecond, [this] { Begin(); });
}

void SimClient::Begin() {
  client::Engine::Options options;
  options.seed = random_.Next();
  if (world_->profile().has(Fault::kTinyLimits))
    options.max_batch_bytes = random_.Between(1, 1'000);
  if (engine_ == nullptr) {
    engine_ = std::make_unique<client::Engine>(
        kv::InitialClusterMap(world_->file()), options);
  }
  workers_.clear();
  workers_.resize(world_->profile().workers);
  for (size_t i = 0; i < workers_.size(); ++i) Next(static_cast<int>(i));
}

void SimClient::ReadFileAgain() {
  if (engine_ == nullptr) return;
  engine_->SetFileMap(kv::InitialClusterMap(world_->file()));
}

void SimClient::TakeOver(SimClient* earlier) {
  if (earlier->engine_ == nullptr) return;
  // A client never asks servers that have left: they may be in another cluster
  // now. If the new one has no others, the process must be restarted.
  const std::vector<std::string> known = client::MapSources(
      earlier->engine_->router().map(), earlier->world_->first_map());
  const auto is_known = [&known](const kv::NodeInfo& node) {
    return std::ranges::count(known, node.address.ToString()) > 0;
  };
  if (std::ranges::none_of(world_->first_map().nodes, is_known)) return;
  engine_ = std::move(earlier->engine_);
  // What it had in flight has timed out since.
  began_ = earlier->Now() + 120'000 * client::kMillisecond;
  for (const client::NodeIndex node : earlier->open_) {
    engine_->OnBroken(node, "connection lost", Now());
  }
  engine_->OnMap(nullptr, Now());
  Tick();
}

void SimClient::Crash() {
  if (engine_ == nullptr || stopping_) return;
  world_->journal().Note("client crash", number_);
  ++life_;
  for (Worker& worker : workers_) {
    if (worker.call == nullptr) continue;
    worker.operation.outcome = test::Outcome::kUnknown;
    worker.operation.end = test::kNever;
    if (worker.operation.kind != test::Kind::kGet) {
      history_.push_back(worker.operation);
    }
  }
  for (const auto& [number, call] : std::exchange(foreign_, {})) {
    call->End(kv::Failure(kv::Code::kUnknown, "the client has crashed"), 0);
  }
  workers_.clear();
  open_.clear();
  greeted_.clear();
  DropEngine();
  under_way_ = 0;
  ticking_ = false;
  After(random_.Between(10, 2'000) * kMillisecond, [this] { Begin(); });
}

void SimClient::Next(int worker) {
  const uint64_t think = 2 * world_->profile().think_ms * kMillisecond;
  uint64_t after = random_.Below(think + 1);
  const uint64_t period = Profile::kLullPeriodMs * kMillisecond;
  const uint64_t busy = period - world_->profile().lull_ms * kMillisecond;
  const uint64_t in_period = (world_->now() + after) % period;
  if (in_period > busy) after += period - in_period;
  After(after, [this, worker] {
    if (stopping_) return;
    kv::Request request;
    test::Operation operation = Draw(&request);
    Submit(worker, std::move(request), std::move(operation));
  });
}

test::Operation SimClient::Draw(kv::Request* request) {
  const Profile& p = world_->profile();
  test::Operation operation;
  const auto all = static_cast<uint64_t>(p.keys + p.append_keys);
  const auto key = static_cast<int>(random_.Below(all));
  const bool append = key >= p.keys;
  operation.key = append ? AppendKey(key - p.keys) : PutKey(key);
  operation.kind = append ? test::Kind::kAppend : test::Kind::kPut;
  if (random_.Chance(3, 10)) {
    operation.kind = test::Kind::kGet;
  } else if (!append) {
    const uint64_t lot = random_.Below(100);
    if (lot < p.delete_percent) {
      operation.kind = test::Kind::kDelete;
    } else if (lot < p.delete_percent + p.cas_percent) {
      operation.kind = test::Kind::kCas;
    }
  }
  request->key = operation.key;
  label::Set(request, RequestKindOf(operation.kind));
  if (request->IsWrite()) DrawWrite(&operation, request);
  if (p.scans && operation.kind == test::Kind::kGet && random_.Chance(1, 3)) {
    DrawScan(operation, request);
  }
  return operation;
}

void SimClient::DrawScan(const test::Operation& operation,
                         kv::Request* request) {
  auto scan = std::make_shared<kv::ScanRequest>();
  scan->slot = random_.Chance(1, 4) ? 0 : world_->SlotOf(operation.key);
  scan->from = operation.key;
  if (random_.Chance(1, 4)) scan->prefix = "put1";
  scan->max_keys = static_cast<uint32_t>(random_.Between(1, 10));
  request->action = kv::Action::kScan;
  request->key.clear();
  request->scan = std::move(scan);
}

void SimClient::TakePage(const kv::ScanRequest& asked, const kv::ScanPage& page,
                         const test::Operation& scan) {
  ++world_->result().pages;
  const Profile& p = world_->profile();
  using Place = std::pair<uint32_t, std::string>;
  const Place begin(asked.slot, asked.from);
  const Place end(page.next_slot, page.next_from);
  std::map<std::string, const kv::ScanPage::Entry*> left;
  for (const kv::ScanPage::Entry& entry : page.entries) {
    left[entry.key] = &entry;
  }
  const bool twice = left.size() != page.entries.size();
  std::erase_if(left, [](const auto& entry) {
    return absl::StartsWith(entry.first, kFillerPrefix) ||
           absl::StartsWith(entry.first, kApplicationPrefix);
  });
  for (int i = 0; i < p.keys + p.append_keys; ++i) {
    test::Operation get = scan;
    get.key = i < p.keys ? PutKey(i) : AppendKey(i - p.keys);
    const Place place(world_->SlotOf(get.key), get.key);
    if (place < begin || place >= end ||
        !absl::StartsWith(get.key, asked.prefix)) {
      continue;
    }
    get.seen = std::nullopt;
    const auto found = left.find(get.key);
    if (found != left.end()) {
      get.seen = found->second->value;
      get.version = found->second->version;
      left.erase(found);
    }
    history_.push_back(std::move(get));
  }
  if (!twice && left.empty()) return;
  // Nobody has written that.
  test::Operation wrong = scan;
  wrong.seen = "a page has keys twice, or that have no place there";
  history_.push_back(std::move(wrong));
}

void SimClient::DrawWrite(test::Operation* operation, kv::Request* request) {
  const Profile& p = world_->profile();
  if (operation->kind == test::Kind::kCas) {
    // Mostly the newest version that it knows, else one that has most likely
    // been replaced, or that there is none.
    const std::deque<Known>& known = known_[operation->key];
    const uint64_t lot = random_.Below(10);
    if (!known.empty() && lot < 9) {
      const size_t at =
          lot < 7 ? known.size() - 1 : random_.Below(known.size());
      request->options.Set(kv::Option::kIfVersion, known[at].version);
      operation->expected = known[at].value;
    }
    if (request->options.Get(kv::Option::kIfVersion) != 0 &&
        p.delete_percent > 0 && random_.Chance(1, 4)) {
      operation->kind = test::Kind::kDeleteIf;
      request->action = kv::Action::kDelete;
    }
  }
  if (test::Removes(operation->kind)) return;
  std::string& value = operation->value;
  value = absl::StrCat(number_, ".", next_value_++);
  if (operation->kind == test::Kind::kAppend) {
    value += ";";
  } else if (p.value_bytes > value.size()) {
    value += '/';
    value.resize(p.value_bytes, 'x');
  }
  request->value = value;
  if (operation->kind == test::Kind::kPut && next_value_ % kBlindPuts == 0) {
    request->options.Set(kv::Option::kBlind);
  }
}

// What is stored under the key as far as this answer tells.
void SimClient::Remember(const test::Operation& operation) {
  if (world_->profile().cas_percent == 0) return;
  Known now{operation.version, *operation.seen};
  if (operation.kind == test::Kind::kDelete ||
      (operation.kind == test::Kind::kDeleteIf && operation.swapped)) {
    now = Known();
  } else if (operation.kind == test::Kind::kPut || operation.swapped) {
    now.value = operation.value;
  }
  std::deque<Known>& known = known_[operation.key];
  known.push_back(std::move(now));
  if (known.size() > kKnown) known.pop_front();
}

void SimClient::Submit(int worker, kv::Request request,
                       test::Operation operation) {
  operation.client = number_ * 100 + worker;
  operation.start = static_cast<test::Nanos>(world_->now());
  auto call = std::make_shared<Call>(std::move(request), this, worker);
  call->deadline = Now() + static_cast<client::Instant>(kTimeout / 1000);
  workers_[worker] = {call, std::move(operation)};
  ++under_way_;
  witnesses_.OnBegin(*call);
  if (engine_->Submit(call, Now()) != KV739_OK) call->Finished();
  Pump();
}

void SimClient::Finished(int worker, Call* call) {
  Worker& at = workers_[worker];
  if (at.call.get() != call) return;
  test::Operation operation = std::move(at.operation);
  const kv::Result& outcome = call->result;
  operation.end = static_cast<test::Nanos>(world_->now());
  const bool scan = kv::Label::Of(call->request) == label::kScan;
  if (call->code() == KV739_OK || call->code() == 1) {
    operation.outcome = test::Outcome::kDone;
    operation.seen = outcome.found ? test::Stored(outcome.value)
                                   : test::Stored(std::nullopt);
    operation.version = outcome.version;
    operation.swapped =
        test::Compares(operation.kind) && call->code() == KV739_OK;
    if (operation.kind != test::Kind::kAppend && !scan) Remember(operation);
    if (call->request.IsBlind()) operation.seen.reset();
    ++world_->result().done;
    world_->result().swapped += operation.swapped ? 1 : 0;
    world_->result().deleted +=
        test::Removes(operation.kind) && outcome.found ? 1 : 0;
  } else if (call->code() == KV739_E_UNKNOWN) {
    operation.outcome = test::Outcome::kUnknown;
    ++world_->result().unknown;
  } else {
    operation.outcome = test::Outcome::kRefused;
    ++world_->result().refused;
  }
  world_->journal().Note("done", number_, worker,
                         static_cast<uint64_t>(call->code() + 100),
                         outcome.version);
  --under_way_;
  if (scan) {
    if (operation.outcome == test::Outcome::kDone) {
      TakePage(*call->request.scan, *outcome.page, operation);
    }
  } else if (operation.kind != test::Kind::kGet ||
             operation.outcome == test::Outcome::kDone) {
    history_.push_back(std::move(operation));
  } else if (reading_) {
    to_read_.push_back(operation.key);  // asks until it is told
  }
  at.call.reset();
  if (!stopping_) return Next(worker);
  if (reading_) After(0, [this] { ReadNext(); });
}

void SimClient::Execute(kv::Request request, Sent sent, Done done,
                        uint64_t timeout) {
  const auto call = std::make_shared<ForeignCall>(
      std::move(request), this, std::move(sent), std::move(done));
  if (engine_ == nullptr) {
    return call->End(kv::Failure(kv::Code::kUnavailable, "the client is down"),
                     200 * kMillisecond);
  }
  if (timeout == 0) timeout = kTimeout + call->request.wait_ms * kMillisecond;
  call->deadline = Now() + static_cast<client::Instant>(timeout / 1000);
  foreign_[call->number()] = call;
  witnesses_.OnBegin(*call);
  if (engine_->Submit(call, Now()) != KV739_OK) call->Finished();
  Pump();
}

void SimClient::Together(const std::function<void()>& submit) {
  const bool was_pumping = std::exchange(pumping_, true);
  submit();
  pumping_ = was_pumping;
  Pump();
}

void SimClient::ReadAll() {
  const Profile& p = world_->profile();
  reading_ = true;
  for (int i = 0; i < p.keys; ++i) to_read_.push_back(PutKey(i));
  for (int i = 0; i < p.append_keys; ++i) to_read_.push_back(AppendKey(i));
  ReadNext();
}

void SimClient::ReadNext() {
  if (!idle() || to_read_.empty()) return;
  kv::Request request;
  request.action = kv::Action::kGet;
  request.key = to_read_.back();
  test::Operation operation;
  operation.key = request.key;
  to_read_.pop_back();
  Submit(0, std::move(request), std::move(operation));
}

// ---- the engine's effects ----

void SimClient::Pump() {
  if (pumping_) return;
  pumping_ = true;
  while (engine_ != nullptr) {
    client::Effects effects = engine_->TakeEffects();
    if (effects.done.empty() && effects.send.empty() &&
        effects.connect.empty() && effects.disconnect.empty() &&
        !effects.fetch_map) {
      break;
    }
    for (client::NodeIndex node : effects.disconnect) greeted_.erase(node);
    for (client::NodeIndex node : effects.send) SendTo(node);
    for (client::NodeIndex node : effects.connect) {
      if (!Connect(node)) After(kMillisecond, [this, node] { Broken(node); });
    }
    if (effects.fetch_map) FetchMap(*effects.fetch_map);
    for (const auto& operation : effects.done) {
      if (!witnesses_.OnEnd(*operation)) {
        world_->checks().Fail(
            absl::StrCat("P57 client ", number_, " accepts a get of ",
                         operation->request.key,
                         " that no majority has confirmed since it began"));
      }
      operation->Finished();
    }
  }
  pumping_ = false;
  if (engine_ != nullptr && !ticking_ && engine_->HasTimers()) {
    ticking_ = true;
    After(kClientTick, [this] { Tick(); });
  }
}

void SimClient::Tick() {
  ticking_ = false;
  engine_->Tick(Now());
  Pump();
}

SimServer* SimClient::ServerOf(client::NodeIndex node) {
  const auto address = kv::Address::Parse(engine_->router().AddressOf(node));
  return address.ok() ? world_->ServerAt(*address) : nullptr;
}

void SimClient::Broken(client::NodeIndex node) {
  open_.erase(node);
  greeted_.erase(node);
  engine_->OnBroken(node, "connection lost", Now());
  Pump();
}

std::shared_ptr<const kv::ClusterMap> SimClient::StrangerAt(
    const SimServer& server) {
  SimNet& net = world_->net();
  // A new client believes a stranger unless other servers outvote it.
  const bool outvoted =
      std::ranges::all_of(world_->servers(), [&](const auto& other) {
        return other.get() == &server || other->later() ||
               (other->running() &&
                net.CanOpen(net.client(number_), other->index()));
      });
  return engine_->router().cluster() || outvoted
             ? net.StrangerAt(server.index())
             : nullptr;
}

bool SimClient::Connect(client::NodeIndex node) {
  SimServer* const server = ServerOf(node);
  if (server == nullptr) return false;
  const auto stranger = StrangerAt(*server);
  if (stranger == nullptr && !server->running()) return false;
  const uint64_t process =
      stranger != nullptr ? stranger->generation : server->life();
  if (greeted_[node] == process) return true;
  SimNet& net = world_->net();
  if (!net.CanOpen(net.client(number_), server->index())) return false;
  greeted_[node] = process;
  engine_->OnHello(
      node,
      kv::IdentityOf(stranger != nullptr ? *stranger : *server->maps()->Get()),
      Now());
  engine_->OnConnected(node);
  return true;
}

void SimClient::SendTo(client::NodeIndex node) {
  SimServer* const server = ServerOf(node);
  SimNet& net = world_->net();
  const bool connected = Connect(node);
  if (!connected && server != nullptr && server->running() &&
      !net.blocked(net.client(number_), server->index())) {
    return After(kMillisecond, [this, node] { Broken(node); });
  }
  while (true) {
    const std::vector<client::Outgoing> batch = engine_->TakeBatch(node);
    if (batch.empty()) return;
    open_.insert(node);
    if (connected && StrangerAt(*server) != nullptr) {
      return world_->checks().Fail(absl::StrCat(
          "P41 client ", number_, " sends a request to a stranger"));
    }
    std::vector<server::Operation> operations;
    uint64_t bytes = 0;
    for (const client::Outgoing& out : batch) {
      const kv::Request& request = out.operation->request;
      server::Operation operation{request};
      operation.tag = out.tag;
      operation.has_witnesses = out.has_witnesses;
      witnesses_.OnSent(out);
      operation.session = out.identity.session;
      operation.sequence = out.identity.sequence;
      operation.floor = out.floor;
      operation.SetSenderFlags(out.flags);
      if (out.settles) operation.value.clear();
      const auto& members = out.operation->members();
      for (size_t n = 0; n < members.size(); ++n) {
        client::WriteIdentity identity = out.identity;
        identity.sequence = SequenceInBatch(identity.sequence, n);
        static_cast<const ForeignCall&>(*members[n]).OnSent(identity);
      }
      for (const auto& [number, call] : foreign_) {
        if (call != out.operation) continue;
        call->OnSent(out.identity);
        const uint64_t left = static_cast<uint64_t>(std::max<client::Instant>(
                                  0, out.deadline - Now())) *
                              kMicrosecond;
        if (server != nullptr)
          operation.deadline_nanos = server->clock().MonotonicNanos() + left;
      }
      if (request.scan != nullptr) {
        operation.scan = std::make_shared<kv::ScanRequest>(*request.scan);
      }
      bytes += 40 + request.bytes();
      operations.push_back(std::move(operation));
    }
    auto broken = [this, node] { Broken(node); };
    if (server == nullptr) {
      After(kMillisecond, broken);
      continue;
    }
    const bool lost =
        !world_->calm() && random_.Chance(world_->profile().client_loss, 1000);
    if (lost) continue;
    const bool carried = net.Carry(
        net.client(number_), server->index(), bytes,
        [this, server, node, life = life_, broken,
         operations = std::move(operations)]() mutable {
          if (!server->running()) {
            if (life == life_) After(kMillisecond, broken);
            return;
          }
          server->Deliver(
              [this, world = world_, server, to = AnswerTo{number_, life, node},
               operations = std::move(operations)]() mutable {
                const auto sink = std::make_shared<Sink>(server, to);
                for (server::Operation& operation : operations) {
                  if (to.life == life_)
                    witnesses_.OnHandled(operation.tag, server->seen());
                  operation.sink = sink;
                  operation.start_nanos = server->clock().MonotonicNanos();
                }
                ApplyRateLimits(world, server, &operations);
                server->host()->Submit(std::move(operations));
              },
              /*of_client=*/true);
        });
    if (!carried) After(kBrokenAfter, broken);
  }
}

void SimClient::Answered(int server, const AnswerTo& to,
                         std::vector<kv::Result> answers, uint64_t epoch) {
  if (to.life != life_) return;
  const SimServer& from = *world_->servers()[server];
  for (const kv::Result& answer : answers) {
    if (from.running()) witnesses_.OnHandled(answer.tag, from.seen());
    witnesses_.OnAnswer(answer, from.id());
  }
  if (!world_->calm() && random_.Chance(world_->profile().client_loss, 1000)) {
    return;
  }
  uint64_t bytes = 0;
  for (const kv::Result& answer : answers) {
    bytes += answer.value.size();
    if (answer.transaction != nullptr) {
      bytes += kv::EncodeTransactionAnswer(*answer.transaction).size();
    }
    if (answer.ok() && answer.read_floor != 0) {
      const SeenReplica* seen = world_->servers()[server]->Seen(answer.group);
      ++(seen == nullptr || seen->leader ? world_->result().leader_reads
                                         : world_->result().follower_reads);
    }
    if (answer.page == nullptr) continue;
    for (const auto& entry : answer.page->entries) bytes += entry.value.size();
  }
  SimNet& net = world_->net();
  net.Carry(server, net.client(number_), bytes,
            [this, to, epoch, answers = std::move(answers)]() mutable {
              if (to.life != life_ || engine_ == nullptr) return;
              engine_->OnAnswers(to.node, std::move(answers), epoch, Now());
              Pump();
            });
}

void SimClient::ServerDown(int server, bool silent) {
  if (engine_ == nullptr) return;
  const uint64_t after = silent ? random_.Between(kSecond / 2, kBrokenAfter)
                                : random_.Between(1, 20) * kMillisecond;
  for (client::NodeIndex node : open_) {
    const SimServer* const at = ServerOf(node);
    if (at == nullptr || at->index() != server) continue;
    After(after, [this, node] {
      if (open_.contains(node)) Broken(node);
    });
    return;
  }
}

void SimClient::FetchMap(client::NodeIndex node) {
  const uint64_t fetch = ++fetch_;
  auto fetched = [this, fetch](std::shared_ptr<const kv::ClusterMap> map) {
    if (fetch != fetch_ || engine_ == nullptr) return;
    ++fetch_;
    auto copy =
        map == nullptr ? nullptr : std::make_unique<kv::ClusterMap>(*map);
    if (copy != nullptr) copy->recovery = {};  // clients are not sent this
    engine_->OnMap(std::move(copy), Now());
    Pump();
  };
  After(static_cast<uint64_t>(client::kMapTimeout) * kMicrosecond,
        [fetched] { fetched(nullptr); });
  SimServer* const server = ServerOf(node);
  if (server == nullptr) return;
  SimNet& net = world_->net();
  net.Carry(net.client(number_), server->index(), 50,
            [this, server, node, life = life_, fetched] {
              std::shared_ptr<const kv::ClusterMap> map;
              if (server->running() && !server->paused()) {
                map = server->maps()->Get();
              } else if (life == life_) {
                map = StrangerAt(*server);
                // A new connection begins with the hello.
                if (map != nullptr && !Connect(node)) map = nullptr;
                Pump();
              }
              SimNet& back = world_->net();
              back.Carry(server->index(), back.client(number_), 2000,
                         [this, life, fetched, map] {
                           if (life == life_) fetched(map);
                         });
            });
}

}  // namespace kv739::world

#include "tests/simulation/workloads/world_applications.h"

#include <algorithm>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "kv/request/hash_value.h"
#include "server/replica/replica.h"
#include "tests/simulation/machine/sim_clients.h"
#include "tests/simulation/workloads/world_ranges.h"
#include "tests/simulation/workloads/world_requests.h"
#include "tests/simulation/world.h"

namespace kv739::world {
namespace {

// So that ranges have several pages.
constexpr uint64_t kMoreKeysForRanges = 14;

std::vector<std::string> ApplicationKeys(uint64_t count, uint64_t salt) {
  std::vector<std::string> keys;
  keys.reserve(count);
  for (uint64_t n = 0; n < count; ++n) {
    // One key is a prefix of another.
    keys.push_back(
        n == 3 ? keys.front() + "x"
               : absl::StrCat(n % 3 == 2 ? kTaggedPrefix : kApplicationPrefix,
                              salt, ".", n));
  }
  return keys;
}

kv::Request RequestFor(kv::Step step) {
  kv::Request request;
  static_cast<kv::Step&>(request) = std::move(step);
  return request;
}

}  // namespace

Applications::Applications(World* world, uint64_t seed)
    : world_(world),
      random_(seed),
      keys_(world->earlier() != nullptr
                ? world->earlier()->applications()->keys()
                : ApplicationKeys(random_.Between(3, 12) +
                                      (world->profile().has(Fault::kRanges)
                                           ? kMoreKeysForRanges
                                           : 0),
                                  seed % 1000)),
      think_ms_(random_.Between(40, 250)),
      model_(world, keys_),
      strikes_(world, random_.Next()) {}

// ---- its course ----

void Applications::Start() {
  workers_ = random_.Between(2, 6);
  for (uint64_t n = 0; n < workers_; ++n) Next();
  if (!world_->profile().has(Fault::kWatch)) return;
  for (int n = 0, count = static_cast<int>(random_.Between(2, 4)); n < count;
       ++n) {
    watchers_.push_back(std::make_unique<SimWatcher>(world_, &model_, &keys_, n,
                                                     random_.Next()));
    watchers_.back()->Start();
  }
}

void Applications::BeginCalm() {
  // Servers start, and catch up.
  CheckOverdue(world_->now() + 3 * kSecond);
}

void Applications::CheckOverdue(uint64_t calm_since) {
  // Expiry is a write. It waits with the others for disk space, and for a
  // majority whose disks are not full.
  for (const auto& server : world_->servers()) {
    if (!server->space().limited()) continue;
    bool waits = server->space().ledger()->full();
    if (server->running()) {
      server->host()->ForEachReplica([&](const server::Replica& replica) {
        waits = waits || replica.writes_wait_for_space();
      });
    }
    if (waits) calm_since = std::max(calm_since, world_->now());
  }
  model_.CheckOverdue(calm_since);
  world_->queue().Add(world_->now() + 200 * kMillisecond,
                      [this, calm_since] { CheckOverdue(calm_since); });
}

void Applications::Stop() {
  stopping_ = true;
  for (const auto& watcher : watchers_) watcher->Settle();
}

std::string Applications::Unfinished() {
  std::string what = workers_ > 0 ? "a transaction on all keys does not succeed"
                                  : model_.Unfinished();
  for (const auto& watcher : watchers_) {
    if (what.empty()) what = watcher->Unfinished();
  }
  return what;
}

void Applications::CloseWatches() {
  for (const auto& watcher : watchers_) watcher->Stop();
}

void Applications::Next() {
  // Workers often start together, so that their transactions meet.
  const uint64_t period = think_ms_ * kMillisecond;
  uint64_t at = world_->now() + random_.Below(2 * period);
  if (random_.Chance(1, 2)) at += period - at % period;
  const uint64_t lull_period = Profile::kLullPeriodMs * kMillisecond;
  if (lull_period - at % lull_period < world_->profile().lull_ms * kMillisecond)
    at += lull_period - at % lull_period;
  world_->queue().Add(at, [this] {
    if (stopping_) return SubmitLast();
    if (const auto map = world_->NewestMap();
        map != nullptr && random_.Chance(1, 30)) {
      // Without a session, only the leader reads the old value.
      const std::string& key = DrawKey();
      SimServer* const leader =
          world_->LeaderOf(map->OwnerOf(world_->SlotOf(key)));
      if (leader != nullptr) PutDirectly(leader, {key}, DrawValue());
    }
    Submit(DrawRequest(), [this](bool) { Next(); });
  });
}

void Applications::SubmitLast() {
  kv::Transaction all;
  for (const std::string& key : keys_) {
    const bool is_hash = model_.ValueOf(key).type == kv::ValueType::kHash;
    all.branches[kv::kThen].push_back(
        workers_ % 2 == 0 || is_hash ? kv::Step{kv::Action::kGet, key}
                                     : kv::Step{kv::Action::kAppend, key, "."});
  }
  Submit(kv::TransactionRequest(all).value(), [this](bool ok) {
    if (!ok) return Next();
    --workers_;
  });
}

void Applications::Submit(kv::Request request,
                          std::function<void(bool ok)> done) {
  const Model::CallPointer call = model_.Begin(request);
  SimClient& client =
      *world_->clients()[random_.Below(world_->clients().size())];
  client.Execute(
      std::move(request),
      [this, call](const client::WriteIdentity& identity) {
        model_.OnSent(call, identity.session, identity.sequence);
      },
      [this, call, &client, life = client.life(),
       done = std::move(done)](const kv::Result& result) {
        world_->journal().Note("application",
                               static_cast<uint64_t>(call->request.action),
                               static_cast<uint64_t>(result.code),
                               (world_->now() - call->start) / kMillisecond);
        model_.End(call.get(), result, result.code == kv::Code::kUnknown);
        if (Ranges* ranges = world_->ranges();
            ranges != nullptr && life == client.life()) {
          ranges->sessions().OnEnd(&client, *call, result);
        }
        done(result.ok());
      });
}

// ---- requests ----

const std::string& Applications::DrawKey() {
  return keys_[random_.Below(random_.Chance(1, 3) ? 2 : keys_.size())];
}

std::vector<std::string> Applications::DrawKeys(uint64_t most) {
  std::vector<std::string> keys;
  for (uint64_t left = random_.Between(1, most); left > 0; --left) {
    const std::string& key = DrawKey();
    if (!absl::c_linear_search(keys, key)) keys.push_back(key);
  }
  return keys;
}

// Numbers, so that increments succeed until the next append.
std::string Applications::DrawValue() {
  return absl::StrCat(++next_value_, "00");
}

kv::Millis Applications::DrawTtl() {
  constexpr kv::Millis kYearMs = kv::Millis{365} * 24 * 3'600'000;
  constexpr kv::Millis kLongest[] = {10, 100, 100, 500, 500, 2'000, 6'000};
  return random_.Chance(1, 20)
             ? kYearMs
             : random_.Between(1, kLongest[random_.Below(std::size(kLongest))]);
}

kv::Step Applications::DrawWrite(const std::string& key) {
  using kv::Action;
  using kv::Option;
  const bool expiry = world_->profile().has(Fault::kExpiry);
  kv::Step step{Action::kPut, key};
  const uint64_t lot = random_.Below(expiry ? 10 : 8);
  if (lot < 4) {
    step.value = DrawValue();
    if (random_.Chance(1, 3)) step.options.Set(Option::kBlind);
    if (world_->profile().has(Fault::kHashes) && random_.Chance(1, 3)) {
      step.value = kv::EncodeHash({{"field", step.value}});
      step.options.Set(Option::kHash);
    }
  } else if (lot == 4) {
    step.action = Action::kDelete;
  } else if (lot == 5) {
    step = {Action::kAppend, key, ";"};
  } else if (lot < 8) {
    step.action = Action::kIncrement;
    step.options.Set(Option::kDelta, random_.Below(7) - 3);
    if (random_.Chance(1, 3)) step.options.Set(Option::kMin, 0);
  } else {
    step.action = Action::kTouch;
    random_.Chance(1, 5) ? step.options.Set(Option::kPersist)
                         : step.options.Set(Option::kTtl, DrawTtl());
  }
  const bool takes_ttl =
      step.action == Action::kPut || step.action == Action::kIncrement;
  if (expiry && takes_ttl && random_.Chance(1, 2))
    step.options.Set(Option::kTtl, DrawTtl());
  if (world_->profile().has(Fault::kTtlOptions) && random_.Chance(1, 2)) {
    if (step.options.Has(Option::kTtl)) {
      if (step.action == Action::kIncrement)
        step.options.Set(Option::kRenewTtl);
    } else if (step.action == Action::kPut && !step.IsBlind()) {
      step.options.Set(Option::kKeepTtl);
    }
  }
  return step;
}

// It holds now, as if the program had just read the key.
kv::Comparison Applications::DrawComparison(const std::string& key) {
  using Kind = kv::Comparison::Kind;
  const ModelValue& value = model_.ValueOf(key);
  switch (random_.Below(5)) {
    case 0:
      return {Kind::kValue, key, 0, value.bytes};
    case 1:
      return {Kind::kExpiry, key, value.expiry};
    case 2:
      return {value.exists() ? Kind::kPresent : Kind::kAbsent, key};
    default:
      // Or as if another program had written it since.
      return {Kind::kVersion, key,
              value.version - (value.exists() && random_.Chance(1, 5) ? 1 : 0)};
  }
}

kv::Transaction Applications::DrawTransaction(bool writes) {
  kv::Transaction transaction;
  if (random_.Chance(2, 3)) {
    for (const std::string& key : DrawKeys(3))
      transaction.comparisons.push_back(DrawComparison(key));
  }
  for (const kv::Branch branch : kv::kBranches) {
    if (branch == kv::kElse && random_.Chance(1, 2)) continue;
    for (const std::string& key : DrawKeys(writes ? 4 : 8)) {
      std::vector<kv::Step>& steps = transaction.branches[branch];
      if (writes && random_.Chance(3, 4)) steps.push_back(DrawWrite(key));
      if (steps.empty() || steps.back().key != key || random_.Chance(1, 5))
        steps.push_back({kv::Action::kGet, key});
    }
  }
  return transaction;
}

kv::Transaction Applications::DrawTransfer() {
  kv::Transaction transfer;
  for (const std::string& key : DrawKeys(3)) {
    transfer.comparisons.push_back(
        {kv::Comparison::Kind::kVersion, key, model_.ValueOf(key).version});
    transfer.branches[kv::kThen].push_back(
        {kv::Action::kPut, key, DrawValue()});
  }
  return transfer;
}

// Takes a free lock; renews or releases one that is held.
kv::Request Applications::DrawLockRequest() {
  kv::Step step{kv::Action::kPut, DrawKey()};
  const ModelValue& lock = model_.ValueOf(step.key);
  step.options.Set(kv::Option::kIfVersion, lock.version);
  if (!lock.exists()) {
    step.value = DrawValue();
  } else {
    step.action =
        random_.Chance(1, 4) ? kv::Action::kDelete : kv::Action::kTouch;
  }
  if (step.action != kv::Action::kDelete)
    step.options.Set(kv::Option::kTtl, DrawTtl());
  return RequestFor(std::move(step));
}

kv::Request Applications::DrawRead() {
  kv::Request request = RequestFor({kv::Action::kGet, DrawKey()});
  if (random_.Chance(2, 3)) {
    request.stale = random_.Chance(1, 6);
    return request;
  }
  request.action = kv::Action::kScan;
  request.scan = std::make_shared<kv::ScanRequest>();
  request.scan->slot = world_->SlotOf(std::exchange(request.key, ""));
  request.scan->prefix = std::string(kApplicationPrefix);
  request.scan->of_one_group = true;
  request.scan->max_keys = static_cast<uint32_t>(random_.Between(1, 6));
  return request;
}

void Applications::ReadDuringInstallation(SimServer* server,
                                          raft::GroupId group) {
  if (world_->calm()) return;
  const auto map = server->maps()->Get();
  for (const std::string& key : keys_) {
    if (map->OwnerOf(world_->SlotOf(key)) != group) continue;
    kv::Request get = RequestFor({kv::Action::kGet, key});
    get.stale = true;
    server->After(random_.Below(20'000) * kMicrosecond, [this, server, get] {
      SubmitDirectly(server, get, [this, get](const kv::Result& result) {
        if (!result.ok()) return;
        // The model follows this turn's entries only after the turn.
        world_->queue().Add(world_->now(), [this, get, result] {
          model_.End(model_.Begin(get).get(), result, false);
        });
      });
    });
  }
}

kv::Request Applications::DrawRequest() {
  const Profile& p = world_->profile();
  if (p.has(Fault::kTransactions) && random_.Chance(1, 2)) {
    const uint64_t lot = random_.Below(5);
    return kv::TransactionRequest(
               lot == 0 ? DrawTransfer() : DrawTransaction(/*writes=*/lot > 1))
        .value();
  }
  if (random_.Chance(2, 5)) return DrawRead();
  if (p.has(Fault::kExpiry) && random_.Chance(1, 4)) return DrawLockRequest();
  return RequestFor(DrawWrite(DrawKey()));
}

}  // namespace kv739::world

#include "tests/simulation/workloads/world_watcher.h"

#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "kv/feed/feed_writer.h"
#include "tests/simulation/machine/sim_clients.h"
#include "tests/simulation/workloads/world_requests.h"
#include "tests/simulation/world.h"

namespace kv739::world {

SimWatcher::SimWatcher(World* world, const Model* model,
                       const std::vector<std::string>* keys, int number,
                       uint64_t seed)
    : world_(world),
      model_(*model),
      keys_(*keys),
      number_(number),
      random_(seed),
      mean_act_ms_(random_.Chance(1, 2) ? 1'000 : 5'000) {}

std::string SimWatcher::Name() const {
  return absl::StrCat("watcher ", number_, " of ",
                      options_.exact ? "key " : "prefix ", options_.prefix,
                      " ");
}

void SimWatcher::Fail(const std::string& what) { world_->checks().Fail(what); }

void SimWatcher::After(uint64_t delay, Task task) {
  world_->queue().Add(world_->now() + delay,
                      [this, life = life_, task = std::move(task)]() mutable {
                        if (life == life_) task();
                      });
}

// ---- its course ----

void SimWatcher::Start() {
  After(random_.Below(4'000) * kMillisecond, [this] { OpenNew(); });
  ActLater();
}

void SimWatcher::Stop() { Close(); }

void SimWatcher::ActLater() {
  world_->queue().Add(
      world_->now() + random_.Below(2 * mean_act_ms_) * kMillisecond, [this] {
        if (settled_) return;
        if (watcher_ != nullptr && watcher_->started()) Act();
        ActLater();
      });
}

void SimWatcher::Act() {
  const uint64_t away =
      random_.Below(random_.Chance(1, 6) ? 15'000 : 1'000) * kMillisecond;
  const uint64_t lot = random_.Below(3);
  world_->journal().Note("watcher acts", number_, lot, away / kMillisecond);
  if (lot == 0) return OpenNew();
  if (lot == 1) {
    paused_until_ = world_->now() + away;
    return After(away, [this] { Pump(); });
  }
  options_.cursor = watcher_->Cursor();
  if (options_.cursor.empty()) return;
  Close();
  After(away, [this] {
    ++world_->result().resumed;
    Open();
  });
}

void SimWatcher::OpenNew() {
  options_ = {.pages = world_->budgets().pool()};
  const uint64_t lot = random_.Below(8);
  options_.exact = lot < 2;
  options_.prefix =
      lot < 3 ? keys_[random_.Below(keys_.size())]
              : std::string(lot == 3 ? kTaggedPrefix : kApplicationPrefix);
  options_.list = random_.Chance(1, 2);
  options_.relist = random_.Chance(1, 2);
  if (random_.Chance(1, 3))
    options_.wait_ms = static_cast<uint32_t>(random_.Between(200, 2'000));
  opened_at_ = world_->now();
  BeginTrace(options_.list, model_.step());
  Open();
}

void SimWatcher::BeginTrace(bool lists, uint64_t step) {
  std::vector<std::string> matched;
  for (const std::string& key : keys_) {
    if (options_.exact ? key == options_.prefix
                       : absl::StartsWith(key, options_.prefix))
      matched.push_back(key);
  }
  trace_.emplace(&model_, std::move(matched), lists, step);
  told_gone_ = joins_ = false;
}

void SimWatcher::Open() {
  Close();
  auto watcher = kv::Watcher::Create(options_);
  if (!watcher.ok())
    return Fail(absl::StrCat("P19 ", Name(), watcher.status().ToString()));
  watcher_ = *std::move(watcher);
  client_ = world_->clients()[random_.Below(world_->clients().size())].get();
  slow_ = random_.Chance(1, 3);
  paused_until_ = 0;
  drained_step_ = model_.step();
  Pump();
}

void SimWatcher::Close() {
  ++life_;
  watcher_.reset();
}

std::string SimWatcher::Unfinished() {
  const std::string missing =
      watcher_ == nullptr ? "is closed" : trace_->Missing();
  return missing.empty() ? "" : Name() + missing;
}

// ---- events ----

void SimWatcher::Pump() {
  world_->budgets().CheckPages(*watcher_);
  if (watcher_->started()) trace_->OnStarted();
  if (world_->now() >= paused_until_) Consume();
  if (watcher_ == nullptr) return;
  for (const kv::Watcher::Call& call : watcher_->TakeCalls()) {
    if (!slow_ || settled_ || !random_.Chance(1, 4)) {
      Send(call);
      continue;
    }
    After(random_.Below(2'000) * kMillisecond, [this, call] { Send(call); });
  }
}

void SimWatcher::Consume() {
  while (const std::optional<kv::WatchEvent> event = watcher_->Next()) {
    ++world_->result().watched;
    world_->journal().Note("event", number_, static_cast<uint64_t>(event->kind),
                           event->version);
    if (event->kind == kv::WatchEvent::Kind::kReset) {
      OnError(kv::Failure(kv::Code::kGone, "it lists again"));
      BeginTrace(/*lists=*/true, drained_step_);
    } else if (const std::string wrong = trace_->OnEvent(*event);
               !wrong.empty()) {
      return Fail(absl::StrCat("P19 ", Name(), wrong));
    }
    // So that cursors also point into the middle of an answer.
    if (!settled_ && random_.Chance(1, 100)) {
      paused_until_ = world_->now() + 300 * kMillisecond;
      return After(300 * kMillisecond, [this] { Pump(); });
    }
  }
  drained_step_ = model_.step();
  const std::optional<kv::Result> error = watcher_->TakeError();
  if (!error || !watcher_->ended()) return;
  OnError(*error);
  Close();
  After(300 * kMillisecond, [this] { OpenNew(); });
}

void SimWatcher::OnError(const kv::Result& error) {
  if (error.code != kv::Code::kGone)
    return Fail(absl::StrCat("P19 ", Name(), "ends: ", error.message));
  ++world_->result().gone;
  if (!told_gone_ && !AnyGroupClosed() && !joins_)
    Fail(absl::StrCat("P20 ", Name(), "is gone: ", error.message));
}

bool SimWatcher::AnyGroupClosed() const {
  const auto map = world_->NewestMap();
  return map == nullptr || map->groups.size() < map->NextGroup().value();
}

bool SimWatcher::MayBeGone(const kv::Request& request) const {
  const kv::StateMachine* const state = model_.StateOf(request.group);
  if (state == nullptr) return false;
  const kv::Version after = request.As<kv::FeedRequest>()->after;
  return after < state->feed().table().trimmed() ||
         model_.SubscriptionReplaced(request.group, options_.prefix, after) ||
         model_.SubscriptionEnded(options_.prefix, opened_at_);
}

// ---- requests ----

void SimWatcher::Send(const kv::Watcher::Call& call) {
  const auto* const feed = call.request.As<kv::FeedRequest>();
  joins_ = joins_ || (feed != nullptr && feed->after == kv::kNotJoined);
  if (!call.request.to_group || !SendToDeposedLeader(call))
    SendThroughClient(call);
}

// As a process with an old idea of the leader would. The client asks too, since
// that server may never answer; the watcher takes the first result.
bool SimWatcher::SendToDeposedLeader(const kv::Watcher::Call& call) {
  const SimServer* const leader = world_->LeaderOf(call.request.group);
  for (const auto& server : world_->servers()) {
    const SeenReplica* const seen = server->Seen(call.request.group);
    if (seen == nullptr || !seen->leader || server.get() == leader) continue;
    SubmitDirectly(server.get(), call.request,
                   [this, call, life = life_](kv::Result result) {
                     if (life != life_ || !result.ok()) return;
                     // Time must pass, since the watcher may ask again at once.
                     After(kMillisecond,
                           [this, call, result = std::move(result)] {
                             OnResult(call, result);
                           });
                   });
    After(500 * kMillisecond, [this, call] { SendThroughClient(call); });
    return true;
  }
  return false;
}

void SimWatcher::SendThroughClient(const kv::Watcher::Call& call) {
  client_->Execute(call.request, nullptr,
                   [this, call, life = life_](kv::Result result) {
                     if (life == life_) OnResult(call, std::move(result));
                   });
}

void SimWatcher::OnResult(const kv::Watcher::Call& call, kv::Result result) {
  world_->journal().Note("watcher hears", number_, call.request.group.value(),
                         static_cast<uint64_t>(result.code));
  if (result.code == kv::Code::kGone) {
    told_gone_ = true;
    if (!MayBeGone(call.request)) {
      return Fail(absl::StrCat("P20 ", Name(), "is gone in group ",
                               call.request.group.value(), ": ",
                               result.message));
    }
  }
  watcher_->OnResult(call.id, std::move(result));
  Pump();
}

}  // namespace kv739::world

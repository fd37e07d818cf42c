#include "tests/simulation/machine/sim_program.h"

#include <algorithm>
#include <cstdio>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "kv/base/invariant.h"
#include "tests/simulation/world.h"

namespace kv739::world {
namespace {

constexpr uint64_t kWakeNanos = 20 * kMicrosecond;
constexpr uint64_t kLongestWaitMicros = 3'600'000'000;
constexpr uint64_t kMaxStepsAfterCrash = 100'000;

}  // namespace

SimProgram::SimProgram(World* world, const char* name, uint64_t seed,
                       Sender sender)
    : world_(world),
      name_(name),
      sender_(std::move(sender)),
      random_(seed),
      clock_(&world->queue()) {
  if (world->profile().has(Fault::kClockRate)) {
    clock_.SetRate(random_.Between(900, 1100));
  }
}

SimProgram::~SimProgram() {
  crashed_ = true;
  if (running()) coroutine_->Resume();
}

// ---- by the world ----

void SimProgram::Start(std::function<absl::Status()> command,
                       std::function<void(const Ending&)> ended) {
  world_->journal().Note(name_);
  ended_ = std::move(ended);
  stopped_ = told_of_stop_ = crashed_ = false;
  steps_since_crash_ = skipped_micros_ = 0;
  last_warning_.clear();
  coroutine_ = std::make_unique<Coroutine>(
      [this, command = std::move(command)] { status_ = command(); });
  WakeAfter(kWakeNanos);
}

void SimProgram::RequestStop() {
  if (!running() || std::exchange(stopped_, true)) return;
  world_->journal().Note("program is stopped");
  if (waits_) WakeAfter(kWakeNanos);
}

void SimProgram::Stall(uint64_t nanos) {
  world_->journal().Note("program stalls", nanos / kMillisecond);
  stalled_until_ = world_->now() + nanos;
}

void SimProgram::MakeFaults() {
  const uint64_t after = random_.Between(200, 20'000) * kMillisecond;
  world_->queue().Add(world_->now() + after, [this] {
    if (world_->calm()) return CrashAfter(0);
    const uint64_t lot = random_.Below(8);
    if (lot == 0) {
      RequestStop();
    } else if (lot == 1) {
      Stall(random_.Between(10, 5'000) * kMillisecond);
    } else if (steps_left_ == 0) {
      CrashAfter(random_.Between(1, lot < 5 ? 40 : 400));
    }
    MakeFaults();
  });
}

void SimProgram::WakeAfter(uint64_t nanos) {
  world_->queue().Add(world_->now() + nanos, [this, resumed = resumed_] {
    if (resumed != resumed_) return;
    if (world_->now() >= stalled_until_) return Resume();
    WakeAfter(stalled_until_ - world_->now());
  });
}

void SimProgram::Resume() {
  ++resumed_;
  coroutine_->Resume();
  for (Outgoing& out : std::exchange(outbox_, {})) {
    sender_(std::move(out.request), out.timeout_ms * kMillisecond,
            [this, id = out.id, life = life_](kv::Result result) {
              if (life == life_) Complete(id, std::move(result));
            });
  }
  if (!coroutine_->finished()) return;
  coroutine_.reset();
  ++life_;
  ++resumed_;
  in_flight_.clear();
  completions_.clear();
  world_->journal().Note("program ends", crashed_ ? 1 : 0,
                         crashed_ ? 0 : static_cast<uint64_t>(status_.code()));
  if (!crashed_ && !status_.ok()) OnNote(status_.ToString());
  std::exchange(ended_, nullptr)({status_, crashed_, stopped_});
}

void SimProgram::Complete(uint64_t id, kv::Result result) {
  if (in_flight_.erase(id) == 0) return;
  completions_.push_back({id, std::move(result)});
  if (waits_) WakeAfter(kWakeNanos);
}

// ---- by the command ----

bool SimProgram::TakeStep() {
  if (crashed_) {
    KV739_KV_CHECK(++steps_since_crash_ < kMaxStepsAfterCrash,
                   "a command ends after a stop request");
    return false;
  }
  if (steps_left_ == 0 || --steps_left_ > 0) return true;
  world_->journal().Note("program crashes");
  ++world_->result().program_crashes;
  crashed_ = true;
  outbox_.resize(random_.Below(outbox_.size() + 1));
  return false;
}

void SimProgram::Suspend(uint64_t nanos) {
  WakeAfter(nanos);
  coroutine_->Yield();
}

bool SimProgram::Sleep(uint64_t nanos) {
  if (TakeStep()) Suspend(nanos);
  return !crashed_;
}

uint64_t SimProgram::NowMicros() {
  return clock_.MonotonicNanos() / kMicrosecond + skipped_micros_;
}

void SimProgram::Send(uint64_t id, kv::Request request, uint32_t timeout_ms) {
  in_flight_.insert(id);
  if (!crashed_) outbox_.push_back({id, std::move(request), timeout_ms});
}

std::vector<SimProgram::Completion> SimProgram::Wait(uint64_t until_micros) {
  const uint64_t micros = std::min(
      until_micros - std::min(until_micros, NowMicros()), kLongestWaitMicros);
  if (!TakeStep()) {
    skipped_micros_ += std::clamp<uint64_t>(micros, 1'000, 100'000);
    for (const uint64_t id : std::exchange(in_flight_, {})) {
      completions_.push_back(
          {id, kv::Failure(kv::Code::kUnavailable, "the program has crashed")});
    }
  } else if (completions_.empty() && stopped_ == told_of_stop_) {
    waits_ = true;
    Suspend(micros * kMillisecond / clock_.rate() + kWakeNanos);
    waits_ = false;
  }
  told_of_stop_ = stopped_;
  return std::exchange(completions_, {});
}

void SimProgram::OnNote(const std::string& line) {
  if (crashed_) return;
  if (world_->journal().printing()) {
    std::printf("%s: %s\n", name_, line.c_str());
  }
  // A second attempt would cover up the mistake.
  if (absl::StrContains(line, "do not match the replicas") &&
      !world_->profile().has(Fault::kHiddenKeys) &&
      !world_->profile().has(Fault::kShortWalk)) {
    world_->checks().Fail(absl::StrCat("P22 ", line));
  }
}

void SimProgram::OnWarning(const std::string& line) {
  if (!crashed_) last_warning_ = line;
  OnNote(line);
}

}  // namespace kv739::world

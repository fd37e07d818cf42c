#include "tests/simulation/workloads/world_quota.h"

#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "tests/simulation/machine/sim_clients.h"
#include "tests/simulation/workloads/world_requests.h"
#include "tests/simulation/world.h"

namespace kv739::world {
namespace {

constexpr uint64_t kQuotaDelayNanos = 3 * kSecond;
constexpr uint64_t kKeysBeyondQuota = 4;
constexpr absl::string_view kQuotaValue = "0123456789";

std::string QuotaPrefix() { return absl::StrCat(kFillerPrefix, "quota/"); }

// All keys have the same length.
kv::Request QuotaRequest(kv::Action action, uint64_t number) {
  kv::Request request;
  request.action = action;
  request.key = absl::StrCat(QuotaPrefix(), 10 + number);
  if (action == kv::Action::kPut) request.value = std::string(kQuotaValue);
  if (action == kv::Action::kTouch) request.options.Set(kv::Option::kPersist);
  return request;
}

}  // namespace

QuotaUser::QuotaUser(World* world, uint64_t seed)
    : world_(world), random_(seed), fitting_(random_.Between(2, 6)) {
  settings_.name = "quota";
  settings_.prefix = QuotaPrefix();
  settings_.sorted = random_.Chance(1, 2);
  const kv::Request put = QuotaRequest(kv::Action::kPut, 0);
  if (random_.Chance(1, 2)) {
    settings_.max_keys = fitting_;
  } else {
    settings_.max_bytes = fitting_ * (put.key.size() + put.value.size());
  }
}

bool QuotaUser::AddNamespace() {
  const auto map = world_->NewestMap();
  if (map == nullptr) return false;
  if (kv::FindNamespace(map->namespaces, settings_.name) != nullptr)
    return true;
  ProposeChange(world_, kv::AddNamespace{settings_});
  return false;
}

void QuotaUser::Start() {
  world_->queue().Add(
      world_->now() + random_.Below(600) * kMillisecond, [this] {
        stopped_ = stopping_;
        if (stopped_) return;
        using kv::Action;
        constexpr Action kLots[] = {Action::kPut,    Action::kPut,
                                    Action::kPut,    Action::kDelete,
                                    Action::kDelete, Action::kTouch};
        const uint64_t number = random_.Below(fitting_ + kKeysBeyondQuota);
        kv::Request request =
            QuotaRequest(kLots[random_.Below(std::size(kLots))], number);
        if (request.action == Action::kPut && random_.Chance(1, 2))
          request.options.Set(kv::Option::kBlind);
        if (random_.Chance(1, 4)) AddNamespace();
        Submit(request, [this](kv::Code) { Start(); });
      });
}

void QuotaUser::Submit(const kv::Request& request,
                       std::function<void(kv::Code)> done) {
  const bool grows = request.action == kv::Action::kPut &&
                     absl::StartsWith(request.key, settings_.prefix);
  world_->clients()[random_.Below(world_->clients().size())]->Execute(
      request, nullptr,
      [this, grows, action = request.action,
       done = std::move(done)](const kv::Result& result) {
        world_->journal().Note("quota", static_cast<uint64_t>(action),
                               static_cast<uint64_t>(result.code));
        if (result.code == kv::Code::kOverQuota) {
          ++world_->result().over_quota;
          if (!grows) {
            world_->checks().Fail(
                absl::StrCat("P31 a request that adds nothing is rejected: ",
                             result.message));
          }
        }
        done(result.code);
      });
}

bool QuotaUser::Settle() {
  if (script_) return script_->empty();
  if (stopped_ && AddNamespace()) {
    WriteScript();
    RunScript();
  }
  return false;
}

void QuotaUser::WriteScript() {
  using kv::Action;
  std::deque<Expected>& script = script_.emplace();
  for (uint64_t n = 0; n < fitting_ + kKeysBeyondQuota; ++n)
    script.push_back({QuotaRequest(Action::kDelete, n)});
  for (uint64_t n = 0; n < fitting_; ++n)
    script.push_back({QuotaRequest(Action::kPut, n)});
  script.push_back(
      {QuotaRequest(Action::kPut, fitting_), kv::Code::kOverQuota});
  kv::Request neighbor = QuotaRequest(Action::kPut, 0);
  neighbor.key = kv::PrefixEnd(settings_.prefix);
  script.push_back({std::move(neighbor)});
  script.push_back({QuotaRequest(Action::kGet, 0)});
  script.push_back({QuotaRequest(Action::kTouch, 0)});
  script.push_back({QuotaRequest(Action::kDelete, fitting_)});
  script.push_back({QuotaRequest(Action::kDelete, 0)});
  script.push_back({QuotaRequest(Action::kPut, 1)});
}

void QuotaUser::RunScript() {
  if (script_->empty()) return;
  Submit(script_->front().request, [this](kv::Code code) {
    const Expected& expected = script_->front();
    if (code == expected.code) {
      script_->pop_front();
      wrong_since_.reset();
      return RunScript();
    }
    if (code != kv::Code::kOk && code != kv::Code::kOverQuota) {
      wrong_since_.reset();
    } else if (!wrong_since_) {
      wrong_since_ = world_->now();
    } else if (world_->now() > *wrong_since_ + kQuotaDelayNanos) {
      return world_->checks().Fail(absl::StrCat(
          "P31 a put of ", expected.request.key, " is still answered with ",
          kv::Describe(code).name, "; the quota is ", fitting_, " keys"));
    }
    world_->queue().Add(world_->now() + 100 * kMillisecond,
                        [this] { RunScript(); });
  });
}

}  // namespace kv739::world

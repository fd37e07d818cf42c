#include "server/replica/backup/cut_coordinator.h"

#include <algorithm>
#include <iterator>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "raft/planted.h"
#include "server/replica/backup/backup_reply.h"
#include "server/replica/backup/pause_budget.h"
#include "server/replica/view/view_task.h"

namespace kv739::server {
namespace {

constexpr uint64_t kCutMilli = 1'000'000;
constexpr uint64_t kCutRoundNanos = 2000 * kCutMilli;
constexpr uint64_t kRepeatRoundNanos = 200 * kCutMilli;
constexpr uint64_t kGiveWayMs = 2000;
constexpr uint64_t kBetweenCutsMs = 10;
constexpr uint64_t kWaitForFollowersNanos = 1000 * kCutMilli;
// A caller that would wait longer is told to return shortly before the attempt.
constexpr uint64_t kWaitForCutNanos = PauseBudget::kIntervalNanos * 5 / 4;

constexpr char kKeysAreClosed[] = "keys are closed; see `kv739 status`";

std::string SilentGroup(raft::GroupId group) {
  return absl::StrCat("group ", group.value(), " has no leader that responds");
}

kv::Result CutMustWait(std::string why) {
  return kv::Failure(kv::Code::kUnavailable, std::move(why),
                     kv::Subcode::kCutMustWait);
}

kv::Result Held(uint64_t token) {
  kv::Result result;
  result.version = token;
  return result;
}

}  // namespace

void CutCoordinator::OnRequest(Operation request) {
  Waiter waiter{.until_nanos = now() + kWaitForCutNanos};
  if (const auto* hold = request.As<kv::ViewHold>()) {
    waiter.wants = hold->token == 0 ? Waiter::kView : Waiter::kHold;
    waiter.hold = {*hold, request.session_caller.id};
  } else {
    waiter.checksum =
        std::get<kv::MakeCut>(*request.As<kv::BackupRequest>()).checksum;
  }
  if (std::ranges::count(waiters_, waiter.wants, &Waiter::wants) >=
      int64_t{kv::kMaxViewHolders}) {
    return context_.Answer(request, CutMustWait("too many such requests wait"));
  }
  waiter.request = std::move(request);
  waiter.joined = KV739_PLANTED(F2_request_joins_a_running_cut) &&
                  waiter.wants == Waiter::kView && !run_.done();
  waiters_.push_back(std::move(waiter));
}

void CutCoordinator::OnReply(raft::NodeId from, const CutReply& reply) {
  for (std::vector<Waiter>* list : {&waiters_, &unconfirmed_}) {
    for (Waiter& waiter : *list) {
      waiter.renewed |= reply.round == ~waiter.round &&
                        absl::c_linear_search(reply.held, waiter.hold.token);
    }
  }
  if (reply.round != round_ || !sent_.contains(reply.group)) return;
  leaders_[reply.group] = from;
  replies_.try_emplace(reply.group, reply);
}

void CutCoordinator::GiveWay(std::optional<uint32_t> ms) {
  gives_way_nanos_ = ms ? now() + (*ms + kGiveWayMs) * kCutMilli : 0;
}

void CutCoordinator::Advance() {
  AnswerUnconfirmed();
  if (sent_.empty()) return Begin();
  if (replies_.size() < sent_.size() && now() < ends_nanos_) {
    if (now() >= repeat_nanos_) Send(/*to_all=*/true);
    return;
  }
  if (run_.done()) {
    AnswerIf([this](Waiter& waiter) { return ResultOfHold(waiter); });
  } else {
    kv::CutRun::Answers answers;
    for (const auto& [group, message] : sent_) {
      answers.emplace(group, absl::UnavailableError(SilentGroup(group)));
    }
    for (const auto& [group, reply] : replies_) answers[group] = reply.answer;
    run_.Add(answers, now() / 1000);
    if (!run_.done()) return SendCutRound();
    EndCut();
    const auto opens = std::mem_fn(&Waiter::joined);
    if (absl::c_any_of(waiters_, opens)) return SendHolds(run_.Next().id);
  }
  sent_.clear();
  Begin();
}

void CutCoordinator::Begin() {
  const uint64_t next = std::max(next_cut_nanos_, gives_way_nanos_);
  AnswerIf([&](Waiter& waiter) { return RejectionOf(waiter, next); });
  const auto holds =
      std::ranges::count(waiters_, Waiter::kHold, &Waiter::wants);
  if (holds < std::ssize(waiters_) && now() >= next) {
    uint64_t id =
        kv::ViewId(context_.Random() >> 1) | (kv::kMaxViewHolders + 1);
    if (KV739_PLANTED(F2_retried_cut_keeps_its_id) && !run_.status().ok())
      id = run_.Next().id;
    run_.Begin(facts_(), id, now() / 1000);
    SendCutRound();
  } else if (holds > 0) {
    SendHolds(/*new_id=*/0);
  }
}

std::optional<kv::Result> CutCoordinator::RejectionOf(
    const Waiter& waiter, uint64_t next_nanos) const {
  if (waiter.wants == Waiter::kHold) return std::nullopt;
  if (waiter.wants == Waiter::kView) {
    if (context_.options().max_views == 0) {
      return kv::Failure(kv::Code::kUnsupported,
                         "views are turned off; raise limits.max_views");
    }
    const auto& views = static_cast<const ViewTask&>(context_.task(&kViewTask));
    std::string limit = views.WhyNotFor(waiter.hold.caller);
    if (limit.empty()) limit = views.WhyFull();
    if (!limit.empty()) return kv::Failure(kv::Code::kOverloaded, limit);
    if (context_.map()->restore.RejectsClients())
      return CutMustWait(kKeysAreClosed);
  }
  if (std::max(next_nanos, now()) <= waiter.request.deadline_nanos &&
      next_nanos <= std::max(waiter.until_nanos, now())) {
    return std::nullopt;
  }
  const std::string why = now() < gives_way_nanos_ || why_not_.empty()
                              ? "another cut goes first"
                              : why_not_;
  if (waiter.wants == Waiter::kView) return CutMustWait(why);
  const uint64_t early = now() + kWaitForCutNanos / 2;
  return BackupResult(
      context_, {why, static_cast<uint32_t>(
                          (std::max(next_nanos, early) - early) / kCutMilli)});
}

void CutCoordinator::SendCutRound() {
  using Round = kv::CutRound::Round;
  CutCall call{round_ = context_.Random(), run_.Next()};
  const Round step = call.cut.round;
  // The instant of a later round may precede the call of a new request.
  if (step == Round::kPause || step == Round::kAlone) {
    checksum_.reset();
    for (Waiter& waiter : waiters_) {
      if (!checksum_) checksum_ = waiter.checksum;
      waiter.joined = waiter.wants != Waiter::kHold &&
                      (!waiter.checksum || waiter.checksum == checksum_);
    }
  }
  if (step == Round::kRead || step == Round::kAlone) {
    call.cut.checksum = checksum_;
    call.cut.opens_view = absl::c_any_of(waiters_, [](const Waiter& waiter) {
      return waiter.joined && waiter.wants == Waiter::kView;
    });
  }
  sent_.clear();
  for (const raft::GroupId group : run_.groups()) {
    sent_[group] = EncodeCutMessage(group, call);
  }
  Send(/*to_all=*/false);
  // A repeated round could open a view of another instant under the same id.
  if (step != Round::kProbe) repeat_nanos_ = UINT64_MAX;
}

// Afterwards, only those who are to hold the new view have joined.
void CutCoordinator::EndCut() {
  why_not_ = std::string(run_.status().message());
  // Even a cluster that needs no pause must not spend its time on cuts.
  next_cut_nanos_ =
      now() + std::max(run_.retry_after_ms(), kBetweenCutsMs) * kCutMilli;
  const bool restoring = absl::c_any_of(
      run_.cuts(), [](const auto& cut) { return cut.second.restoring; });
  uint64_t token = run_.Next().id;
  AnswerIf([&](Waiter& waiter) -> std::optional<kv::Result> {
    waiter.joined = waiter.joined && run_.status().ok();
    if (!waiter.joined) return std::nullopt;
    if (waiter.wants == Waiter::kCut)
      return BackupResult(context_, {.cuts = run_.cuts()});
    if (restoring) return CutMustWait(kKeysAreClosed);
    waiter.hold.token = ++token;
    return std::nullopt;
  });
}

void CutCoordinator::SendHolds(uint64_t new_id) {
  HoldViews entry{.id = new_id,
                  .map_epoch = context_.map()->epoch,
                  .sender = context_.options().self,
                  .round = round_ = context_.Random()};
  for (Waiter& waiter : waiters_) {
    waiter.joined = waiter.joined || waiter.wants == Waiter::kHold;
    if (!waiter.joined) continue;
    waiter.round = round_;
    entry.holds.push_back(waiter.hold);
  }
  sent_.clear();
  for (const raft::GroupId group : facts_().groups) {
    entry.cuts.clear();
    for (const auto& [owner, cut] : run_.cuts()) {
      if (new_id != 0 && (owner == group || group == kv::kDirectoryGroup))
        entry.cuts[owner] = cut;
    }
    sent_[group] = EncodeCutMessage(group, entry);
  }
  Send(/*to_all=*/false);
}

std::optional<kv::Result> CutCoordinator::ResultOfHold(Waiter& waiter) {
  if (!std::exchange(waiter.joined, false)) return std::nullopt;
  const auto holds = [&](raft::GroupId group) {
    const auto reply = replies_.find(group);
    return reply != replies_.end() &&
           absl::c_linear_search(reply->second.held, waiter.hold.token);
  };
  kv::Result result = Held(waiter.hold.token);
  if (waiter.wants == Waiter::kHold) {
    bool known = waiter.hold.ttl_ms == 0;
    for (const auto& [group, message] : sent_) {
      known = known || holds(group);
      if (!replies_.contains(group) &&
          absl::c_linear_search(context_.map()->slots, group)) {
        return CutMustWait(SilentGroup(group));
      }
    }
    if (known) return result;
    waiter.until_nanos = now() + kWaitForFollowersNanos;
    unconfirmed_.push_back(std::exchange(waiter, {}));
    return result;  // which nobody awaits any more
  }
  std::vector<raft::GroupId> needed = {kv::kDirectoryGroup};
  for (const auto& [group, cut] : run_.cuts()) {
    if (!cut.served.empty()) needed.push_back(group);
  }
  const auto lacking = absl::c_find_if_not(needed, holds);
  if (lacking == needed.end()) return result;
  const std::string name = absl::StrCat("group ", lacking->value());
  const auto reply = replies_.find(*lacking);
  result = reply == replies_.end() || reply->second.answer.rejection.empty()
               ? CutMustWait(name + " did not keep the view")
               : kv::Failure(kv::Code::kOverloaded,
                             name + ": " + reply->second.answer.rejection);
  context_.Answer(waiter.request, std::move(result));
  // The other groups need not keep it either.
  waiter.wants = Waiter::kHold;
  waiter.hold.ttl_ms = 0;
  return std::nullopt;
}

void CutCoordinator::AnswerUnconfirmed() {
  std::erase_if(unconfirmed_, [this](Waiter& waiter) {
    if (!waiter.renewed && now() < waiter.until_nanos) return false;
    context_.Answer(waiter.request,
                    waiter.renewed ? Held(waiter.hold.token) : ViewIsGone());
    return true;
  });
}

void CutCoordinator::AnswerIf(
    absl::FunctionRef<std::optional<kv::Result>(Waiter&)> result_of) {
  std::vector<Waiter> others;
  for (Waiter& waiter : waiters_) {
    std::optional<kv::Result> result = result_of(waiter);
    if (!result) {
      others.push_back(std::move(waiter));
    } else if (waiter.request.sink != nullptr) {
      context_.Answer(waiter.request, *std::move(result));
    }
  }
  waiters_ = std::move(others);
}

// To the leader that replied last, or else to all members. Only leaders reply.
void CutCoordinator::Send(bool to_all) {
  if (!to_all) {
    replies_.clear();
    ends_nanos_ = now() + kCutRoundNanos;
  }
  repeat_nanos_ = now() + kRepeatRoundNanos;
  leaders_[kv::kDirectoryGroup] = context_.options().self;
  const MapHolder::Map map = context_.map();
  for (const auto& [group, message] : sent_) {
    const kv::GroupInfo* const info = map->FindGroup(group);
    if (replies_.contains(group) || info == nullptr) continue;
    std::vector<raft::NodeId> nodes = info->members;
    if (!to_all && leaders_.contains(group)) nodes = {leaders_[group]};
    for (const raft::NodeId node : nodes) context_.Send(node, message);
  }
}

void CutCoordinator::Reset() {
  absl::c_move(std::exchange(unconfirmed_, {}), std::back_inserter(waiters_));
  AnswerIf(
      [this](Waiter& waiter) { return context_.NotLeader(waiter.request); });
  sent_.clear();
  run_ = {};
}

}  // namespace kv739::server

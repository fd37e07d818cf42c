#include "client/engine/engine.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "client/engine/key_scope.h"
#include "kv/base/plural.h"
#include "kv/cluster/slot_route.h"
#include "kv/request/feed.h"
#include "kv/request/transaction.h"
#include "kv/request/unknown_write.h"
#include "raft/planted.h"

namespace kv739::client {
namespace {

// Bytes of an operation on the wire, roughly; bounds messages.
size_t WireSize(const Operation& operation) {
  const kv::Request& request = operation.request;
  const size_t scan = request.scan == nullptr
                          ? 0
                          : request.scan->from.size() +
                                request.scan->prefix.size() +
                                request.scan->to.size();
  const size_t requester =
      operation.requester == nullptr ? 0 : operation.requester->size();
  return request.bytes() + scan + requester + 64;
}

// Keys and values, for the statistics.
size_t DataBytes(const Operation& operation) {
  if (!operation.request.IsBatch()) return operation.request.bytes();
  size_t bytes = 0;
  for (const auto& member : operation.members())
    bytes += member->request.bytes();
  return bytes;
}

// Whether the requested group is gone for good. Each generation numbers its
// groups from 0, and a watch can learn of a new one before the router does.
bool GroupIsClosed(const Router& router, const kv::Request& request,
                   bool is_part) {
  const kv::ClusterMap& map = router.map();
  if (router.epoch() == 0 || map.FindGroup(request.group) != nullptr) {
    return false;
  }
  const auto* feed = request.As<kv::FeedRequest>();
  if (feed != nullptr &&
      kv::GenerationsDiffer(feed->generation, map.generation) &&
      !KV739_PLANTED(W1_group_closed_in_another_cluster)) {
    return router.HasLeft(feed->generation);
  }
  return request.group < map.NextGroup() || is_part;
}

}  // namespace

Engine::Engine(kv::ClusterMap map, const Options& options)
    : options_(options),
      router_(std::move(map), options.seed),
      random_(options.seed),
      reader_turn_(options.seed) {
  if (options.follows_promotions) router_.FollowPromotions();
}

int Engine::Submit(OperationPtr operation, Instant now) {
  now_ = now;
  if (closed_) {
    operation->result = kv::Failure(kv::Code::kClosed, "the client is closed");
    return operation->code();
  }
  if (operation->background) {
    if (background_ >= kMaxBackgroundOperations) {
      operation->result = kv::Failure(
          kv::Code::kOverloaded,
          absl::StrCat("the watches, leases and locks of this client have ",
                       kv::Counted(background_, "request"),
                       " in flight, which is the limit"));
      return operation->code();
    }
    ++background_;
  } else if (pending_ - background_ >= options_.max_pending) {
    operation->result = kv::Failure(
        kv::Code::kOverloaded,
        absl::StrCat(kv::Counted(pending_ - background_, "operation is",
                                 "operations are"),
                     " already pending, the limit (max_pending) is ",
                     options_.max_pending));
    return operation->code();
  }
  ++pending_;
  if (IsVoting()) {  // Half of the time is kept for the operation itself.
    const Instant half = (operation->deadline - now) / 2;
    vote_time_ = std::min(vote_time_, std::max(half, kReconnectPause));
  }
  if (options_.connect_timeout != kNever) {
    operation->connect_by = now + options_.connect_timeout;
  }
  if (options_.view != 0 && !EnterView(operation)) return KV739_OK;
  if (!options_.key_namespace.empty() && !operation->has_full_keys) {
    EnterNamespace(operation);
  } else if (NeedsFirstMap(operation->request)) {
    AwaitMap(operation, &awaiting_map_);
  } else {
    Route(operation);
  }
  return KV739_OK;
}

void Engine::Route(const OperationPtr& operation) {
  if (operation->request.InView()) [[unlikely]] {
    return RouteInView(operation);
  }
  kv::Request& request = operation->mutable_request();
  FindSlot(router_.map(), operation.get());
  if (request.of_batch && MayGather(*operation)) {
    timers_.Disarm(operation.get());  // it may have waited for a map
    return gathered_.push_back(operation);
  }
  if (request.at_least) [[unlikely]] {
    const ReadToken::Floor floor =
        read_token_.FloorOf(operation->function, operation->slot);
    request.at_least = std::max(*request.at_least, floor.at_least);
    operation->mark = floor.mark;
    operation->needs_leader = request.at_least == kv::kLeaderVersion;
  } else if (request.IsPaged() && RangeMerge::Applies(request, router_.map()))
      [[unlikely]] {
    operation->merge = std::make_unique<RangeMerge>(request);
  }
  Begin(operation);
}

void Engine::FindSlot(const kv::ClusterMap& map, Operation* operation) {
  const kv::Request& request = operation->request;
  const kv::SlotFunction function = map.slot_function;
  operation->function = function;
  operation->slot =
      !request.IsScan()
          ? kv::SlotOf(function, request.key)
          : kv::FirstSlotOfScan(map, static_cast<kv::Slot>(request.scan->slot),
                                request.scan->from);
}

// ---- the course of one operation ----

void Engine::Begin(const OperationPtr& operation) {
  const kv::Request& request = operation->request;
  const bool bound = operation->for_engine || operation->IsCallersSession() ||
                     request.to_group || request.InView();
  operation->group = bound ? request.group : router_.GroupOf(operation->slot);
  operation->free_tries =
      static_cast<uint32_t>(router_.MemberCount(operation->group));
  operation->backoff = kFirstBackoff;
  operation->try_timeout = kFirstTryTimeout;
  if (request.IsRedisBatch()) [[unlikely]] {
    // In time to find another leader.
    operation->try_timeout = std::clamp((operation->deadline - now_) / 2,
                                        kFirstBackoff, kFirstTryTimeout);
  }
  if (operation->request.IsWrite()) {
    operation->paced_at = now_;
    BeginWrite(operation);
  } else if (!get_queues_.empty() && request.action == kv::Action::kGet) {
    BeginGet(operation);
  } else {
    Send(operation);
  }
}

// The slot may have moved, or a write have lost its identity: puts that right.
// False: the operation waits or has ended.
bool Engine::Settle(const OperationPtr& operation) {
  const SessionKey before = operation->identity.key();
  const bool identified = operation->identity.session != 0;
  if (InDoubt(*operation) && identified &&
      !KV739_PLANTED(K1_doubt_moves_with_key)) {
    // Nobody else can say what became of it.
    operation->group = before.group;
    if (router_.map().FindGroup(before.group) != nullptr) return true;
    FinishFailed(operation, kv::Code::kUnknown,
                 "the group that received the write no longer exists, and the "
                 "write may have taken effect");
    return false;
  }
  if (operation->IsCallersSession()) return true;
  if (operation->view != nullptr) return SettleInView(operation);
  if (operation->request.to_group) {
    if (!GroupIsClosed(router_, operation->request, operation->is_part))
      return true;
    FinishFailed(
        operation, kv::Code::kWrongGroup,
        absl::StrCat("group ", operation->group.value(), " was closed"));
    return false;
  }
  if (operation->function != router_.map().slot_function) [[unlikely]] {
    FindSlot(router_.map(), operation.get());
  }
  operation->group = router_.GroupOf(operation->slot);
  if (!operation->request.IsWrite()) return true;
  if (identified && operation->group == before.group) return true;
  ReleaseIdentity(operation);
  BeginWrite(operation);
  // There is room for another one.
  if (identified) PumpWaiting(before);
  return false;
}

// Sends to the member that is believed to lead.
void Engine::Send(const OperationPtr& operation) {
  if (operation->tried) ForgetWitnesses(operation.get());
  if (operation->merge != nullptr) return BeginRound(operation);
  if (operation->request.action == kv::Action::kOpenSession) {
    if (operation->for_engine && AbandonOpening(operation)) return;
  } else if (!Settle(operation)) {
    return;
  }
  const std::optional<NodeIndex> node = NeedsLeader(*operation)
                                            ? router_.Target(operation->group)
                                            : Reader(operation);
  if (!node) {
    operation->last_problem =
        absl::StrCat("the cluster map has no group ", operation->group.value());
    map_fetcher_.WantEpoch(router_.epoch() + 1);
    Retry(operation, false);
    return;
  }
  AskForHellos(operation->group);
  if (AvoidsStranger(operation, *node)) return;
  if (MayUseWitnesses(*operation, *node)) AskWitnesses(operation.get(), *node);
  if (std::exchange(operation->tried, true) && !operation->for_engine) {
    ++stats_.retries;
  }
  AddAttempt(operation, *node);
  operation->phase = Phase::kTrying;
  operation->tried_at = now_;
  operation->lacks_wait =
      !connected_ && operation->request.action == kv::Action::kView;
  operation->probes = operation->request.IsRedisBatch() && !InDoubt(*operation);
  operation->next_step =
      now_ + Patience(*operation) / (operation->probes ? 3 : 1);
  ArmNext(operation);
}

void Engine::AddAttempt(const OperationPtr& operation, NodeIndex node) {
  while (operation->attempts.size() >= kMaxAttempts) {
    DropAttempt(operation->attempts.front(), false);
  }
  const uint64_t tag = next_tag_++;
  attempts_.emplace(tag, Attempt{operation, node, operation->identity, false});
  operation->attempts.push_back(tag);
  NodeQueue& queue = QueueOf(node);
  queue.tags.push_back(tag);
  ++queue.alive;
  router_.health(node).OnRequest(operation->request.wait_ms == 0 ? now_
                                                                 : kNever);
  if (!queue.announced && !operation->IsQuestion()) Announce(node);
}

// Sends again, now or after a pause. `hop`: a leader was named.
void Engine::Retry(const OperationPtr& operation, bool hop) {
  if (operation->IsQuestion()) {
    return FinishFailed(operation, kv::Code::kUnavailable, "");
  }
  ForgetWitnesses(operation.get());
  if (FinishIfAbandoned(operation)) return;
  if (operation->free_tries > 0 && router_.Target(operation->group)) {
    --operation->free_tries;
    Send(operation);
    return;
  }
  if (hop && operation->free_hops > 0) {
    --operation->free_hops;
    Send(operation);
    return;
  }
  // Nobody whom the map names has served it.
  map_fetcher_.Doubt(now_);
  operation->free_hops = 1;
  operation->phase = Phase::kBackoff;
  const Instant half = operation->backoff / 2;
  operation->next_step =
      now_ + half + static_cast<Instant>(random_() % (half + 1));
  operation->backoff = std::min(operation->backoff * 2, kLastBackoff);
  ArmNext(operation);
}

Instant Engine::Patience(const Operation& operation) const {
  if (connected_) {
    // Each copy of a large request would slow the one that is in progress.
    // But half of the time is kept for other servers.
    constexpr Instant kTimePerMiB = 500 * kMillisecond;
    const auto mib = static_cast<Instant>(operation.request.bytes() >> 20);
    const Instant longer = std::min(operation.try_timeout + mib * kTimePerMiB,
                                    (operation.deadline - now_) / 2);
    return std::max(operation.try_timeout, longer) +
           operation.request.wait_ms * kMillisecond;
  }
  const auto servers =
      static_cast<Instant>(router_.MemberCount(operation.group));
  return std::min(operation.try_timeout,
                  options_.connect_timeout / (servers + 1));
}

void Engine::ArmNext(const OperationPtr& operation) {
  timers_.Arm(operation, std::min(EndOf(*operation), operation->next_step));
}

void Engine::OnTimer(const OperationPtr& operation) {
  if (operation->IsQuestion()) {
    return FinishFailed(operation, kv::Code::kTimeout, "");
  }
  if (now_ >= EndOf(*operation)) {
    if (operation->phase == Phase::kTrying) {
      const NodeIndex node = attempts_.at(operation->attempts.back()).node;
      if (router_.health(node).OnDeadline(now_)) {
        LeaveSilent(operation->group, node);
      }
    }
    FinishAtDeadline(operation);
    return;
  }
  if (now_ < operation->next_step) {
    ArmNext(operation);
    return;
  }
  if (FinishIfAbandoned(operation)) return;
  if (operation->phase == Phase::kBackoff) {
    Send(operation);
    return;
  }
  if (operation->phase != Phase::kTrying) return;
  if (operation->awaits_reports()) return AskLeaderToConfirm(operation);
  if (std::exchange(operation->probes, false)) return Probe(operation);
  // Silence. What is still queued will not be sent any more.
  const uint64_t tag = operation->attempts.back();
  const Attempt& attempt = attempts_.at(tag);
  const NodeIndex node = attempt.node;
  // A second copy would open a view that nobody closes.
  if (attempt.sent && std::exchange(operation->lacks_wait, false)) {
    operation->next_step = now_ + Patience(*operation);
    return ArmNext(operation);
  }
  const bool busy = IsOnlyBusy(*operation, node);
  // A copy would lengthen the queue that the request waits in. That of a write
  // joins its first attempt, and gets the second half of the time.
  const bool queued =
      busy && (!operation->request.IsWrite() ||
               now_ - operation->tried_at <
                   std::min(kLastTryTimeout, operation->deadline - now_));
  // Or it has answered, but others have not.
  if (queued || (IsVoting() && !Admits(node))) {
    operation->next_step = now_ + kFirstTryTimeout;
    return ArmNext(operation);
  }
  Note(
      operation.get(), node,
      absl::StrCat(router_.AddressOf(node),
                   attempt.sent ? " is not responding" : " cannot be reached"));
  if (!attempt.sent) DropAttempt(tag, true);
  if (!busy) LeaveSilent(operation->group, node);
  if (connected_) {
    operation->try_timeout =
        std::min(operation->try_timeout * 2, kLastTryTimeout);
  }
  Send(operation);
}

// The node leads, and answers other requests of the group.
bool Engine::IsOnlyBusy(const Operation& operation, NodeIndex node) const {
  return NeedsLeader(operation) &&
         router_.HasServed(operation.group, node, now_ - kFirstTryTimeout) &&
         !KV739_PLANTED(V5_client_resends_to_a_busy_leader) &&
         !KV739_PLANTED(V6_retries_multiply_the_backlog);
}

// A slow batch is no reason to leave its server, which answers a retry at once.
void Engine::Probe(const OperationPtr& batch) {
  if (InDoubt(*batch)) Send(batch);
  if (batch->phase != Phase::kTrying) return;
  batch->next_step = now_ + Patience(*batch) * 2 / 3;
  ArmNext(batch);
}

void Engine::LeaveSilent(raft::GroupId group, NodeIndex node) {
  router_.Failed(group, node, now_);
  router_.health(node).Suspect(now_);
  map_fetcher_.Doubt(now_);
}

void Engine::Finish(const OperationPtr& operation, kv::Result&& result) {
  if (operation->phase == Phase::kDone) return;
  StopWaiting(operation);
  DropAttempts(operation);
  timers_.Disarm(operation.get());
  const Phase phase = std::exchange(operation->phase, Phase::kDone);
  operation->result = std::move(result);
  if (operation->for_engine) return;
  if (operation->IsQuestion()) return EndQuestion(operation);
  if (operation->is_part) return OnPartFinished(operation);
  if (operation->request.IsBatch()) return EndBatch(operation);
  for (const OperationPtr& part : std::exchange(operation->parts, {})) {
    Finish(part, {});
  }
  if (operation->prefix_bytes > 0 && operation->result.page != nullptr) {
    RemoveKeyPrefix(key_prefix_, operation->result.page.get());
  }
  if (!options_.inside_server) {
    read_token_.Observe(operation->request, operation->result,
                        operation->function, operation->slot, operation->mark);
  }
  --pending_;
  if (operation->background) {
    --background_;
  } else {
    Count(*operation);
  }
  effects_.done.push_back(operation);
  const SessionKey key = operation->identity.key();
  if (operation->identity.session != 0 && !operation->IsCallersSession()) {
    Measure(*operation);
    ReleaseIdentity(operation);
    PumpWaiting(key);
  } else if (operation->request.action == kv::Action::kGet) {
    if (operation->share.cost != 0) {
      EndPacedGet(*operation, /*was_queued=*/phase == Phase::kQueued);
    } else if (now_ - operation->tried_at > kSlowGet) {
      OnSlowGet(*operation);
    }
  }
}

void Engine::FinishFailed(const OperationPtr& operation, kv::Code code,
                          std::string message) {
  kv::Result result = kv::Failure(code, std::move(message));
  result.cause = operation->refusal;
  result.subcode = operation->last_subcode;
  // The engine retries every other kWrongGroup.
  result.settled = code == kv::Code::kWrongGroup;
  if (const WriteIdentity& id = operation->identity;
      code == kv::Code::kUnknown && id.session != 0 &&
      !operation->IsCallersSession()) {
    result.value = kv::EncodeFields(
        kv::UnknownWrite{id.group, id.session, id.sequence, FloorOf(id)});
  }
  Finish(operation, std::move(result));
}

bool Engine::FinishIfAbandoned(const OperationPtr& operation) {
  const Operation& callers =
      operation->is_part ? *operation->whole : *operation;
  if (!callers.IsAbandoned()) return false;
  FinishFailed(operation,
               InDoubt(*operation) ? kv::Code::kUnknown : kv::Code::kTimeout,
               "the original caller is no longer waiting");
  return true;
}

void Engine::Note(Operation* operation, NodeIndex node, std::string problem) {
  operation->last_problem = std::move(problem);
  operation->last_subcode = kv::Subcode::kNone;
  auto& troubled = operation->troubled;
  troubled.erase(std::remove(troubled.begin(), troubled.end(), node),
                 troubled.end());
  if (troubled.size() == kMaxNamed) troubled.erase(troubled.begin());
  troubled.push_back(node);
}

std::string Engine::Problems(const Operation& operation) const {
  std::string last = operation.last_problem;
  size_t before = operation.troubled.size();
  if (last.empty()) {
    if (operation.attempts.empty()) return "";
    const Attempt& attempt = attempts_.at(operation.attempts.back());
    last = absl::StrCat(
        router_.AddressOf(attempt.node),
        attempt.sent ? " has not responded yet" : " could not be reached yet");
  } else if (before > 0) {
    --before;  // the one that `last` is about
  }
  std::string text = absl::StrCat("; last attempt: ", last);
  for (size_t i = 0; i < before; ++i) {
    absl::StrAppend(&text, i == 0 ? "; also tried: " : ", ",
                    router_.AddressOf(operation.troubled[i]));
  }
  if (!operation.troubled.empty()) {
    const std::string about_file = router_.Explain(operation.troubled.back());
    if (!about_file.empty()) absl::StrAppend(&text, "; ", about_file);
  }
  return text;
}

std::string Engine::Rejection(raft::GroupId group, bool redirected) {
  std::string message;
  for (size_t i = 0; i < router_.MemberCount(group); ++i) {
    const NodeIndex node = *router_.Member(group, i);
    const ServerHealth& health = router_.health(node);
    if (health.connected() && !redirected) return "";
    if (message.empty() && health.rejected()) {
      message = absl::StrCat("connection rejected: ", health.problem(), " [",
                             router_.AddressOf(node), "]");
    }
  }
  return message;
}

void Engine::FinishAtDeadline(const OperationPtr& operation) {
  // One that waits for a session has met what the opening of it has.
  const Operation* tried = operation.get();
  if (operation->phase == Phase::kWaiting) {
    const OperationPtr& opening =
        sessions_.at(operation->session_key()).opening;
    if (opening != nullptr) tried = opening.get();
  }
  const std::string why = Problems(*tried);
  if (InDoubt(*operation)) {
    FinishFailed(operation, kv::Code::kUnknown,
                 absl::StrCat("deadline exceeded and the outcome of the write "
                              "is unknown: it may take effect",
                              why));
    return;
  }
  // To the caller of a server that forwards, that server's rejection is an
  // outage.
  if (operation->requester == nullptr) {
    if (std::string rejection =
            Rejection(operation->group, tried->refusal == kv::Code::kNotLeader);
        !rejection.empty()) {
      operation->last_subcode = kv::Subcode::kConnectionRejected;
      FinishFailed(operation, kv::Code::kDenied, std::move(rejection));
      return;
    }
  }
  if (now_ < operation->deadline) {
    FinishFailed(
        operation, kv::Code::kUnavailable,
        absl::StrCat("cannot connect to any server within ",
                     options_.connect_timeout / kMillisecond, " ms", why));
    return;
  }
  if (WaitsForWindow(*operation)) {
    FinishFailed(operation, kv::Code::kTimeout, QueuedTooLong());
    return;
  }
  bool reached = tried->answered || tried->doubt > 0;
  // Leaving a server that hangs does not turn timeouts into another error.
  for (size_t n = 0; n < router_.MemberCount(operation->group); ++n) {
    reached |= router_.health(*router_.Member(operation->group, n)).hangs();
  }
  const bool of_view = operation->request.action == kv::Action::kView ||
                       operation->request.InView();
  FinishFailed(
      operation,
      reached && !of_view ? kv::Code::kTimeout : kv::Code::kUnavailable,
      absl::StrCat(reached ? "deadline exceeded, nothing took effect"
                           : "no server could be reached before the deadline",
                   why));
}

void Engine::Tick(Instant now) {
  now_ = now;
  TickVote();
  if (router_.AwaitsPromotion()) SeekPromoted();
  for (const OperationPtr& operation : timers_.Advance(now)) {
    if (operation->phase != Phase::kDone) OnTimer(operation);
  }
}

bool Engine::HasTimers() const {
  return !timers_.empty() || !gathered_.empty() || map_fetcher_.wanted();
}

Instant Engine::NextDue(Instant limit) const {
  const Instant fetch = AwaitsHellos() ? VoteEnd() : map_fetcher_.NextDue();
  return timers_.NextDue(std::min({limit, fetch, vote_step_at_}));
}

void Engine::Close() {
  closed_ = true;
  // Every operation has a deadline or a try under way, so all are in there.
  std::vector<OperationPtr> open = timers_.TakeAll();
  open.insert(open.end(), gathered_.begin(), gathered_.end());
  gathered_.clear();
  for (const OperationPtr& operation : open) {
    const bool doubt = InDoubt(*operation);
    FinishFailed(operation, doubt ? kv::Code::kUnknown : kv::Code::kClosed,
                 doubt ? "the client was closed and the outcome of the write "
                         "is unknown: it may take effect"
                       : "the client was closed");
  }
  strays_.clear();
  awaiting_prefix_.clear();
  awaiting_map_.clear();
}

Effects Engine::TakeEffects() {
  if (!gathered_.empty()) SendGathered();
  MaybeFetchMap();
  Effects effects = std::move(effects_);
  effects_ = {};
  for (NodeIndex node : effects.send) queues_[node].announced = false;
  return effects;
}

std::vector<NodeIndex> Engine::TakeSends() {
  std::vector<NodeIndex> send = std::exchange(effects_.send, {});
  for (NodeIndex node : send) queues_[node].announced = false;
  return send;
}

size_t Engine::Waiting(NodeIndex node) { return QueueOf(node).alive; }

std::optional<raft::GroupId> Engine::FirstGroup(NodeIndex node) {
  for (const uint64_t tag : QueueOf(node).tags) {
    const auto attempt = attempts_.find(tag);
    if (attempt != attempts_.end() && !attempt->second.operation->IsQuestion())
      return attempt->second.operation->group;
  }
  return std::nullopt;
}

// ---- attempts ----

Engine::NodeQueue& Engine::QueueOf(NodeIndex node) {
  if (node >= queues_.size()) [[unlikely]] {
    queues_.resize(node + 1);
  }
  return queues_[node];
}

void Engine::Announce(NodeIndex node) {
  NodeQueue& queue = QueueOf(node);
  if (queue.announced) return;
  queue.announced = true;
  effects_.send.push_back(node);
}

// Its answer is not awaited any more. `refused`: and it has had and will have
// no effect.
void Engine::DropAttempt(uint64_t tag, bool refused) {
  auto it = attempts_.find(tag);
  Operation& operation = *it->second.operation;
  auto& tags = operation.attempts;
  tags.erase(std::find(tags.begin(), tags.end(), tag));
  if (it->second.sent) {
    if (refused) --operation.doubt;
    attempts_.erase(it);
    return;
  }
  NodeQueue& queue = QueueOf(it->second.node);
  --queue.alive;
  attempts_.erase(it);
  // Tags of what is gone are swept out before they outnumber the others.
  if (queue.tags.size() > 64 && queue.tags.size() > 2 * queue.alive) {
    std::erase_if(queue.tags,
                  [this](uint64_t t) { return !attempts_.contains(t); });
  }
}

void Engine::DropAttempts(const OperationPtr& operation) {
  while (!operation->attempts.empty()) {
    DropAttempt(operation->attempts.back(), false);
  }
}

std::vector<Outgoing> Engine::TakeBatch(NodeIndex node) {
  std::vector<Outgoing> batch;
  if (!Admits(node)) return batch;
  NodeQueue& queue = QueueOf(node);
  batch.reserve(std::min(queue.alive, kMaxBatchOperations));
  size_t bytes = 0;
  while (!queue.tags.empty() && batch.size() < kMaxBatchOperations) {
    const uint64_t tag = queue.tags.front();
    auto it = attempts_.find(tag);
    if (it == attempts_.end()) {
      queue.tags.pop_front();
      continue;
    }
    Attempt& attempt = it->second;
    bytes += WireSize(*attempt.operation);
    // The flag for doubt holds for a whole frame.
    const uint8_t doubt =
        InDoubt(*attempt.operation) ? kv::kWritesAreInDoubt : 0;
    if (!batch.empty() &&
        (bytes > options_.max_batch_bytes ||
         doubt != (batch.back().flags & kv::kWritesAreInDoubt))) {
      break;
    }
    queue.tags.pop_front();
    --queue.alive;
    attempt.sent = true;
    const kv::Request& request = attempt.operation->request;
    const bool settles = request.IsRedisBatch() && InDoubt(*attempt.operation);
    const Instant deadline = request.needs_outcome
                                 ? EndOf(*attempt.operation)
                                 : attempt.operation->deadline;
    ++attempt.operation->doubt;
    stats_.bytes_sent += DataBytes(*attempt.operation);
    if (!attempt.operation->questions.empty() ||
        attempt.operation->IsQuestion())
      OnTaken(attempt.operation.get());
    Outgoing& out = batch.emplace_back();
    out.tag = tag;
    out.operation = attempt.operation;
    out.identity = attempt.identity;
    out.deadline = deadline;
    out.flags = doubt;
    out.has_witnesses = attempt.operation->asks_witnesses;
    out.pending = pending_ - background_;
    out.settles = settles && !KV739_PLANTED(Y6_batch_in_doubt_runs_again);
    if (attempt.operation->IsCallersSession()) {
      out.floor = attempt.operation->request.floor;
    } else if (attempt.identity.session != 0) {
      out.floor = attempt.floor = FloorOf(attempt.identity);
      if (attempt.operation->overloaded) out.flags |= kv::kSenderIsOverloaded;
    }
  }
  return batch;
}

void Engine::OnBroken(NodeIndex node, absl::string_view why, Instant now,
                      LinkFailure failure) {
  now_ = now;
  ServerHealth& health = router_.health(node);
  if (health.connected()) ++stats_.disconnects;
  // Once, however often it is tried in vain.
  if (health.state() != ServerHealth::State::kDown) {
    Log(KV739_LOG_WARNING,
        absl::StrCat(
            router_.AddressOf(node),
            health.connected() ? ": connection lost: " : ": cannot connect: ",
            why));
  }
  health.OnFailure(failure, why, now);
  FailAttempts(node, std::string(health.problem()));
  CountVote(node);
}

void Engine::FailAttempts(NodeIndex node, absl::string_view why) {
  router_.health(node).Suspect(now_);
  std::vector<uint64_t> broken;
  for (const auto& [tag, attempt] : attempts_) {
    if (attempt.node == node) broken.push_back(tag);
  }
  // In the order in which they were made, not in that of the hash table.
  std::sort(broken.begin(), broken.end());
  std::vector<OperationPtr> again;
  for (uint64_t tag : broken) {
    const Attempt& attempt = attempts_.at(tag);
    const OperationPtr operation = attempt.operation;
    Note(operation.get(), node,
         absl::StrCat(router_.AddressOf(node), ": ", why));
    // An older one has been followed by another try already.
    if (operation->phase == Phase::kTrying &&
        operation->attempts.back() == tag) {
      again.push_back(operation);
    }
    router_.Failed(operation->group, node, now_);
    DropAttempt(tag, !attempt.sent);
  }
  QueueOf(node).tags.clear();
  if (!broken.empty()) map_fetcher_.Doubt(now_);
  for (const OperationPtr& operation : again) {
    if (operation->phase == Phase::kTrying) Retry(operation, false);
  }
}

}  // namespace kv739::client

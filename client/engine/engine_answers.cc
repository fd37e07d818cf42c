// The engine's answers: what each one means for its operation.
#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "client/engine/engine.h"
#include "kv/base/plural.h"
#include "kv/cluster/slot_route.h"
#include "kv/request/transaction.h"
#include "raft/planted.h"
#include "raft/probe.h"

namespace kv739::client {
namespace {

// A frame does not say that its result is of a transaction. False unless there
// is a result for each step.
bool DecodeTransactionIn(const kv::Request& request, kv::Result* answer) {
  if (answer->transaction == nullptr) {
    answer->transaction =
        kv::ResultOfTransaction(std::exchange(answer->value, {})).transaction;
  }
  const auto* const sent = request.As<kv::Transaction>();
  const kv::TransactionResult* const got = answer->transaction.get();
  return sent != nullptr && got != nullptr &&
         got->results.size() ==
             sent->branches[got->succeeded ? kv::kThen : kv::kElse].size();
}

// Ends the page before its last short key, or before the slot of its long ones.
// False if the next page would then be the same.
bool ShortenPosition(const kv::ClusterMap& map, const kv::ScanRequest& scan,
                     kv::ScanPage* page) {
  if (page->next_from.size() <= kv::kMaxKeyBytes) return true;
  std::vector<kv::ScanPage::Entry>& entries = page->entries;
  while (page->next_from.size() > kv::kMaxKeyBytes) {
    page->next_from.clear();
    if (entries.empty() || map.SlotOf(entries.back().key) != page->next_slot)
      break;
    page->next_from = std::move(entries.back().key);
    entries.pop_back();
  }
  return !entries.empty() ||
         page->next_slot !=
             kv::FirstSlotOfScan(map, static_cast<kv::Slot>(scan.slot),
                                 scan.from);
}

}  // namespace

bool Engine::IsConnected(absl::string_view address) {
  const std::optional<NodeIndex> node = router_.Find(address);
  return node && router_.health(*node).connected() && Admits(*node);
}

void Engine::OnOtherLeader(NodeIndex node, raft::GroupId group,
                           const std::string& leader, Instant now) {
  now_ = now;
  if (!WhyStranger(node).empty()) return;
  kv::Result rejection = kv::Failure(
      kv::Code::kNotLeader,
      absl::StrCat("the leader of group ", group.value(), " is ", leader));
  rejection.leader = leader;
  // A copy, because the retries change the queues.
  for (const uint64_t tag : std::deque(QueueOf(node).tags)) {
    const auto attempt = attempts_.find(tag);
    if (attempt == attempts_.end()) continue;
    const OperationPtr operation = attempt->second.operation;
    if (operation->group != group || !NeedsLeader(*operation) ||
        operation->phase != Phase::kTrying ||
        operation->attempts.back() != tag) {
      continue;
    }
    operation->answered = true;
    operation->refusal = rejection.code;
    DropAttempt(tag, true);
    OnRefused(operation, node, operation->identity, rejection);
  }
}

void Engine::OnConnected(NodeIndex node) {
  connected_ = true;
  ServerHealth& health = router_.health(node);
  if (!health.connected()) {
    ++stats_.connects;
    Log(KV739_LOG_INFO,
        absl::StrCat(router_.AddressOf(node),
                     health.state() == ServerHealth::State::kDown
                         ? " is connected again"
                         : " is connected"));
  }
  health.OnConnected();
  if (!WhyStranger(node).empty()) health.Suspect(now_);
}

void Engine::OnAnswers(NodeIndex node, std::vector<kv::Result> answers,
                       uint64_t map_epoch, Instant now) {
  now_ = now;
  router_.health(node).OnResponse();
  if (map_epoch > router_.epoch()) map_fetcher_.WantEpoch(map_epoch, node);
  if (effects_.done.empty()) effects_.done.reserve(answers.size());
  for (kv::Result& answer : answers) OnAnswer(node, std::move(answer));
}

void Engine::OnAnswer(NodeIndex node, kv::Result&& answer) {
  auto it = attempts_.find(answer.tag);
  // Of an operation that has ended, or nonsense.
  if (it == attempts_.end() || it->second.node != node || !it->second.sent) {
    return;
  }
  const OperationPtr operation = it->second.operation;
  if (operation->IsQuestion()) return Finish(operation, std::move(answer));
  const WriteIdentity identity = it->second.identity;
  const kv::Sequence floor = it->second.floor;
  operation->answered = true;
  if (answer.condition != nullptr) {
    return OnConditionalAnswer(operation, std::move(answer));
  }
  if (answer.code == kv::Code::kOk) {
    if (operation->asks_witnesses) OnLeaderConfirmed(operation->group);
    // Any replica answers a stale read.
    if (!operation->request.stale)
      router_.Succeeded(operation->group, node, now_);
    OnDone(operation, node, std::move(answer));
    return;
  }
  operation->refusal = answer.code;
  // A replica that is only behind a session still serves others.
  const bool behind =
      operation->request.at_least && (answer.code == kv::Code::kNotLeader ||
                                      answer.code == kv::Code::kWrongGroup);
  if (operation->request.stale && !behind && answer.code != kv::Code::kGone)
    router_.health(node).Suspect(now_);
  if (behind && !std::exchange(operation->needs_leader, true)) {
    answer.code = kv::Code::kNotLeader;
  }
  const bool newest = operation->attempts.back() == answer.tag;
  // After UNKNOWN this attempt may still take effect.
  DropAttempt(answer.tag, answer.code != kv::Code::kUnknown);
  if (KV739_PLANTED(V7_rejected_retry_ends_the_doubt) &&
      answer.subcode == kv::Subcode::kOverLimit) {
    operation->doubt = 0;
  }
  if (answer.settled && answer.code == kv::Code::kWrongGroup &&
      identity.session != 0) {
    KV739_PROBE(client_write_follows_its_slot);
    // Nor have the tries that were never answered, and their answers would say
    // the same.
    DropAttempts(operation);
    operation->doubt = 0;
    const bool given = operation->IsCallersSession();
    if (!given) ReleaseIdentity(operation);
    OnRefused(operation, node, identity, std::move(answer));
    if (!given) PumpWaiting(identity.key());
    return;
  }
  // The session gives a rejection by the stored value to all other attempts.
  if (identity.session != 0 && kv::Describe(answer.code).rejection != nullptr &&
      !KV739_PLANTED(K4_late_rejection_is_ignored)) {
    return OnRefused(operation, node, identity, std::move(answer));
  }
  // Otherwise another try is under way or a pause is, and the refusal of this
  // one has only taken its doubt away.
  if (operation->phase != Phase::kTrying || !newest) return;
  if (answer.subcode == kv::Subcode::kSessionFull && identity.session != 0 &&
      !operation->IsCallersSession()) {
    const std::optional<kv::Sequence> last_floor = CloseFullSession(identity);
    // Other groups may take part in a transaction.
    if (last_floor && InDoubt(*operation) &&
        !operation->request.IsTransaction()) {
      // An attempt with a higher floor may still make room.
      if (floor != *last_floor) return Send(operation);
      DropAttempts(operation);
      operation->doubt = 0;
    }
  }
  OnRefused(operation, node, identity, std::move(answer));
}

void Engine::OnDone(const OperationPtr& operation, NodeIndex node,
                    kv::Result&& answer) {
  const kv::Request& request = operation->request;
  if (operation->for_engine) {
    Finish(operation, {});
    if (answer.session != 0) {
      SessionOpened(operation->session_key(), answer.session);
    } else {
      SessionFailed(operation->session_key(), kv::Code::kInternal,
                    "the server's response contains no session");
    }
    return;
  }
  if (request.IsBatch()) {
    operation->server = router_.SharedAddressOf(node);
    return Finish(operation, std::move(answer));
  }
  if (request.IsPaged() &&
      (answer.page == nullptr || !answer.page->HasValidNext())) {
    FinishFailed(operation, kv::Code::kInternal,
                 "the server's response contains no scan page");
    return;
  }
  stats_.bytes_received += answer.data_bytes();
  if (request.IsTransaction() && !DecodeTransactionIn(request, &answer)) {
    FinishFailed(operation,
                 request.IsWrite() ? kv::Code::kUnknown : kv::Code::kInternal,
                 "the server's result of the transaction is malformed");
    return;
  }
  if (request.scan != nullptr && request.scan->short_position &&
      !ShortenPosition(router_.map(), *request.scan, answer.page.get())) {
    FinishFailed(
        operation, kv::Code::kValueTooLarge,
        "the page would end among keys of more than 256 bytes, which a "
        "scan's cursor cannot hold; use larger pages, or a range");
    return;
  }
  if (request.IsSet()) {
    // The result must not depend on whether the server has read the key.
    answer.found = false;
    answer.value.clear();
  }
  operation->server = router_.SharedAddressOf(node);
  Finish(operation, std::move(answer));
}

void Engine::OnRefused(const OperationPtr& operation, NodeIndex node,
                       const WriteIdentity& identity, kv::Result answer) {
  Note(operation.get(), node,
       absl::StrCat(router_.AddressOf(node), ": ", answer.message));
  operation->last_subcode = answer.subcode;
  if (operation->request.IsBatch() && Splits(*operation, answer)) {
    return Finish(operation, {});
  }
  switch (answer.code) {
    case kv::Code::kNotLeader: {
      const bool named =
          router_.NotLeader(operation->group, node, answer.leader, now_);
      if (named) {
        ++stats_.redirects;
        Log(KV739_LOG_DEBUG,
            absl::StrCat("group ", operation->group.value(), " is led by ",
                         answer.leader, ", according to ",
                         router_.AddressOf(node)));
      }
      Retry(operation, named);
      return;
    }
    case kv::Code::kWrongGroup:
      // Only the caller can give it another identity.
      if (answer.settled && operation->IsCallersSession()) break;
      OnWrongGroup(operation, node, answer.map_epoch);
      return;
    case kv::Code::kGone:
      if (operation->view == nullptr ||
          !OthersMayHaveView(operation.get(), node, answer.map_epoch)) {
        break;
      }
      return Retry(operation, false);
    case kv::Code::kUnavailable:
      if (answer.subcode == kv::Subcode::kCutMustWait) {
        operation->free_tries = 0;
      } else {
        router_.Failed(operation->group, node, now_);
      }
      Retry(operation, false);
      return;
    case kv::Code::kOverloaded:
      if (answer.subcode == kv::Subcode::kBacklog) {
        router_.Succeeded(operation->group, node, now_);
        if (!operation->for_engine && !BackOff(operation)) break;
      }
      // Only the holders of views can make room for another one.
      if (operation->request.action == kv::Action::kView &&
          operation->view == nullptr) {
        break;
      }
      [[fallthrough]];
    case kv::Code::kUnknown:
      // The server that runs it enforces its own limits. If that server hangs
      // next, there must be time to ask its successor. The longer the batch has
      // run, the more a late response is worth waiting for.
      if (operation->last_subcode == kv::Subcode::kBatchIsRunning &&
          InDoubt(*operation)) {
        const Instant left = std::max<Instant>(operation->deadline - now_, 0);
        const Instant more =
            std::clamp(left + kFirstTryTimeout, 2 * kFirstTryTimeout,
                       10 * kFirstTryTimeout);
        operation->deadline = now_ + std::max(left, more);
      }
      operation->free_tries = 0;
      operation->free_hops = 0;
      Retry(operation, false);
      return;
    case kv::Code::kSessionUnknown:
    case kv::Code::kSequenceRefused:
      // Given ones are the caller's to put right.
      if (operation->IsCallersSession()) break;
      OnIdentityRefused(operation, identity);
      return;
    default:
      break;
  }
  kv::Code code = answer.code;
  if (operation->for_engine) {
    Finish(operation, {});
    SessionFailed(operation->session_key(), code, operation->last_problem);
    return;
  }
  // A rejection by the stored value is the session's answer to all attempts.
  if (InDoubt(*operation) && kv::Describe(code).rejection == nullptr &&
      !KV739_PLANTED(K4_client_calls_doubt_a_failure)) {
    code = kv::Code::kUnknown;
    operation->last_problem +=
        "; an earlier attempt of the write may have taken effect";
  }
  FinishFailed(operation, code, operation->last_problem);
}

// The group does not take this identity. A write without any doubt gets
// another; for one in doubt nobody remembers any more whether it took effect.
void Engine::OnIdentityRefused(const OperationPtr& operation,
                               const WriteIdentity& identity) {
  if (!operation->request.IsWrite()) {
    Retry(operation, false);
    return;
  }
  KV739_PROBE(client_session_is_rejected);
  SessionLost(identity);
  // The key may be of another group than it is here.
  map_fetcher_.Doubt(now_);
  if (operation->doubt > 0 && !KV739_PLANTED(K1_blind_retry)) {
    FinishFailed(
        operation, kv::Code::kUnknown,
        absl::StrCat(
            operation->last_problem,
            "; an earlier attempt of the write may have taken effect"));
    return;
  }
  // A server that refuses every session is asked again at intervals.
  DropAttempts(operation);
  ReleaseIdentity(operation);
  operation->free_tries = 0;
  operation->free_hops = 0;
  Retry(operation, false);
  if (sessions_.contains(identity.key())) PumpWaiting(identity.key());
}

// Quick retries would take the leader's time and link. One that is still on its
// way at the deadline would turn a rejection into an unknown outcome.
bool Engine::BackOff(const OperationPtr& write) {
  constexpr Instant kShortest = 100 * kMillisecond;
  write->backoff =
      std::clamp(now_ - write->paced_at, kShortest, kFirstTryTimeout);
  return InDoubt(*write) ||
         write->deadline - now_ > write->backoff + kFirstTryTimeout / 2;
}

// The group does not serve the slot, or the server is not of the group.
void Engine::OnWrongGroup(const OperationPtr& operation, NodeIndex node,
                          uint64_t map_epoch) {
  const uint64_t newer = std::max(map_epoch, router_.epoch() + 1);
  const bool given =
      operation->request.IsWrite() && operation->IsCallersSession();
  if (InDoubt(*operation) || given || operation->request.to_group ||
      operation->view != nullptr) {
    // Only the second: the group would have settled it.
    map_fetcher_.WantEpoch(newer);
    router_.Failed(operation->group, node, now_);
    Retry(operation, false);
    return;
  }
  const bool is_open = operation->request.action == kv::Action::kOpenSession;
  if (!is_open && router_.map().OwnerOf(operation->slot) != operation->group &&
      !router_.IsMoving(operation->slot)) {
    // The map has changed since it was sent, or a doubt kept it there.
    SendAfresh(operation);
    return;
  }
  const bool moving = !is_open && router_.IsMoving(operation->slot);
  const bool elsewhere =
      moving && router_.NotServed(operation->slot, operation->group);
  // A leader that has given the slot away is the leader of the others.
  if (!moving || operation->backoff > kPatience) {
    router_.Failed(operation->group, node, now_);
  }
  // The other members would say the same; the map comes meanwhile.
  if (!moving) {
    operation->free_hops = 0;
  } else if (operation->free_tries > 0) {
    operation->free_hops = 2;  // to the other group, and to its leader
  }
  operation->free_tries = 0;
  Retry(operation, elsewhere);
  if (operation->phase == Phase::kBackoff && !is_open && !operation->stray) {
    operation->stray = true;
    strays_.push_back(operation);
    map_fetcher_.Hurry(now_);
  }
  map_fetcher_.WantEpoch(newer);
}

void Engine::MaybeFetchMap() {
  if (!map_fetcher_.wanted() || closed_ || AwaitsHellos()) return;
  if (const auto node = map_fetcher_.Start(now_)) effects_.fetch_map = node;
}

void Engine::OnMap(std::unique_ptr<kv::ClusterMap> map, Instant now,
                   absl::string_view name) {
  now_ = now;
  const bool got = map != nullptr;
  if (got) connected_ = true;
  const std::optional<NodeIndex> from =
      map_fetcher_.End(got, pending_ > 0, now);
  if (got && !router_.cluster() && !vote_.empty()) {  // hellos decide first
    return map_fetcher_.Want();
  }
  if (got && from && !name.empty() &&
      (!router_.cluster() || router_.cluster()->id == map->cluster_id)) {
    router_.Named(*from, name);
  }
  const bool newer = got && TakeMap(std::move(*map), from, /*by_link=*/true);
  map_fetcher_.Plan(got, newer, now);
  if (got && router_.Undecided()) return;
  if (newer) {
    Log(KV739_LOG_INFO,
        absl::StrCat("cluster map ", router_.epoch(), ": ",
                     kv::Counted(router_.map().nodes.size(), "server"), ", ",
                     kv::Counted(router_.map().groups.size(), "group")));
    FollowMap();
  }
  if (!awaiting_prefix_.empty()) ResolveNamespace(got);
  if (!awaiting_map_.empty()) OnFirstMap();
  std::erase_if(strays_, [](const OperationPtr& operation) {
    operation->stray = operation->phase == Phase::kBackoff;
    return !operation->stray;
  });
  if (!strays_.empty()) map_fetcher_.Hurry(now);
}

void Engine::FollowMap() {
  std::vector<OperationPtr> again;
  for (const OperationPtr& operation : strays_) {
    if (operation->phase != Phase::kBackoff) continue;
    // The owner has refused it before anybody here knew of the move.
    if (operation->group == router_.map().OwnerOf(operation->slot)) {
      router_.NotServed(operation->slot, operation->group);
    }
    again.push_back(operation);
  }
  // Those that wait for a session, in the order of the groups.
  for (const auto& [key, session] : sessions_) {
    for (const auto& waiting : session.waiting) {
      for (const OperationPtr& write : waiting) {
        if (write->function != router_.map().slot_function ||
            router_.GroupOf(write->slot) != key.group) {
          again.push_back(write);
        }
      }
    }
  }
  for (const OperationPtr& operation : again) {
    // What was sent before it may have had consequences for it.
    if (operation->phase != Phase::kBackoff &&
        operation->phase != Phase::kWaiting) {
      continue;
    }
    StopWaiting(operation);
    SendAfresh(operation);
  }
}

// To the group that the map names, as if it had not been tried.
void Engine::SendAfresh(const OperationPtr& operation) {
  operation->phase = Phase::kNew;
  operation->free_tries = static_cast<uint32_t>(
      router_.MemberCount(router_.GroupOf(operation->slot)));
  operation->backoff = kFirstBackoff;
  Send(operation);
}

}  // namespace kv739::client

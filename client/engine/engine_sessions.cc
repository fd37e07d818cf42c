// The engine's sessions: one per SessionKey, opened by the first write, its
// numbers given to writes in the order in which they came, except that urgent
// and small writes overtake the others.
#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "client/engine/engine.h"
#include "raft/planted.h"
#include "raft/probe.h"

namespace kv739::client {
namespace {

// The later pieces of a large transaction hold locks, so they never wait.
kv::Pacer::Share ShareInSession(const kv::Request& write) {
  return write.IsOfPieces() && write.extension->pieces > 0
             ? kv::Pacer::Share{1, kv::Pacer::kUrgent}
             : kv::Pacer::ShareOf(write);
}

uint32_t LargeBytesOf(const Operation& write, kv::Pacer::Share share) {
  return share.lane == kv::Pacer::kLarge
             ? static_cast<uint32_t>(write.request.payload().size())
             : 0;
}

}  // namespace

void Engine::BeginWrite(const OperationPtr& operation) {
  if (operation->IsCallersSession()) {
    operation->identity = {operation->group, operation->request.session,
                           operation->request.sequence};
    Send(operation);
    return;
  }
  Session* session = &sessions_[operation->session_key()];
  const kv::Pacer::Lane lane =
      (operation->share = ShareInSession(operation->request)).lane;
  if (session->waiting[lane].empty() && HasRoom(*session, *operation)) {
    Identify(operation, session);
    Send(operation);
    return;
  }
  const Instant left = operation->deadline - now_;
  if (session->has_waiting() &&
      session->pacer.Rejects(lane, left, left / 3, now_)) {
    KV739_PROBE(client_rejects_a_write_for_its_backlog);
    return RejectForBacklog(operation);
  }
  if (lane == kv::Pacer::kLarge && session->tracker.is_open()) {
    KV739_PROBE(client_large_write_waits);
  }
  Wait(operation, session);
  if (!session->tracker.is_open()) OpenSession(operation->session_key());
}

bool Engine::HasRoom(const Session& session, const Operation& write) const {
  const kv::Pacer::Lane lane = write.share.lane;
  return session.tracker.CanBegin(LargeBytesOf(write, write.share),
                                  /*urgent=*/lane == kv::Pacer::kUrgent) &&
         (session.pacer.HasRoom(lane, now_) ||
          KV739_PLANTED(V6_retries_multiply_the_backlog) ||
          KV739_PLANTED(V1_client_sends_all_large_writes));
}

void Engine::Identify(const OperationPtr& write, Session* session) {
  write->identity = {write->group, session->tracker.session(),
                     session->tracker.Begin(LargeBytesOf(*write, write->share)),
                     write->session_key().of_batches};
  session->pacer.Start(write->share, now_);
  write->paced_at = now_;
  write->pacer_mark = session->pacer.Begin();
  write->overloaded = session->pacer.overloaded();
}

// An outage says nothing about the rate, and neither does a quick rejection.
void Engine::Measure(const Operation& write) {
  kv::Pacer& pacer = sessions_.at(write.identity.key()).pacer;
  if (write.result.ok()) pacer.Drained(write.share);
  if (pacer.IsUpToDate(now_)) return;
  const Instant latency = now_ - write.paced_at;
  if (write.result.ok() || (write.last_subcode == kv::Subcode::kBacklog &&
                            latency > pacer.target())) {
    pacer.Measure(
        write.share, write.pacer_mark, now_,
        /*retried=*/write.tried_at != write.paced_at || !write.result.ok());
  }
}

void Engine::Wait(const OperationPtr& operation, Session* session) {
  std::list<OperationPtr>& waiting = session->waiting[operation->share.lane];
  operation->waiting = waiting.insert(waiting.end(), operation);
  session->pacer.Wait(operation->share, now_);
  operation->paced_at = now_;
  operation->phase = Phase::kWaiting;
  operation->next_step = kNever;
  ArmNext(operation);
}

void Engine::StopWaiting(const OperationPtr& operation) {
  if (operation->phase != Phase::kWaiting) return;
  Session& session = sessions_.at(operation->session_key());
  session.pacer.Leave(operation->share);
  session.waiting[operation->share.lane].erase(operation->waiting);
}

bool Engine::WaitsForWindow(const Operation& operation) {
  if (operation.phase != Phase::kQueued &&
      (operation.phase != Phase::kWaiting ||
       !sessions_.at(operation.session_key()).tracker.is_open())) {
    return false;
  }
  const std::optional<NodeIndex> node = router_.Target(operation.group);
  return node && router_.health(*node).connected();
}

const char* Engine::QueuedTooLong() const {
  return options_.inside_server
             ? "the group is overloaded, and nothing took effect; retry later"
             : "deadline exceeded, nothing took effect: the call was queued "
               "behind earlier calls of this client; start fewer at once or "
               "raise the timeout";
}

void Engine::RejectForBacklog(const OperationPtr& operation) {
  operation->last_subcode = kv::Subcode::kBacklog;
  // A server's rejections share the link that may be the limit.
  FinishFailed(operation, kv::Code::kOverloaded,
               absl::StrCat("group ", operation->group.value(),
                            options_.inside_server
                                ? " is overloaded; retry later"
                                : " serves fewer calls than this client makes; "
                                  "retry later, or reduce the load"));
}

// An operation that has spent nearly all of its time waiting would most likely
// end without a response, which for a write means an unknown outcome.
bool Engine::FinishIfAboutToExpire(const OperationPtr& operation,
                                   kv::Pacer* pacer) {
  // During overload, enough others with more time can take its place.
  const int waited_per_left = pacer->overloaded() ? 4 : 16;
  const Instant waited = now_ - operation->paced_at;
  if (!pacer->Drains(now_) || waited == 0 ||
      operation->deadline - now_ >=
          waited / waited_per_left +
              std::min(pacer->latency(), pacer->target())) {
    return false;
  }
  pacer->NoteOverload();
  FinishFailed(operation, kv::Code::kTimeout, QueuedTooLong());
  return true;
}

void Engine::OpenSession(SessionKey key) {
  Session& session = sessions_.at(key);
  if (session.opening != nullptr) return;
  kv::Request request;
  request.action = kv::Action::kOpenSession;
  request.group = key.group;
  session.opening = std::make_shared<Operation>(std::move(request));
  session.opening->for_engine = true;
  session.opening->opens_for_batches = key.of_batches;
  // Begin() may end it at once.
  const OperationPtr opening = session.opening;
  Begin(opening);
}

// Nobody waits for the session that `operation` tries to open: lets it be.
bool Engine::AbandonOpening(const OperationPtr& operation) {
  Session& session = sessions_.at(operation->session_key());
  if (session.has_waiting()) return false;
  session.opening = nullptr;
  Finish(operation, {});
  return true;
}

void Engine::SessionOpened(SessionKey key, kv::SessionId id) {
  Session& session = sessions_.at(key);
  session.opening = nullptr;
  session.tracker.Open(id);
  PumpWaiting(key);
}

// The group refuses to open one: whoever waits for it learns why.
void Engine::SessionFailed(SessionKey key, kv::Code code,
                           const std::string& message) {
  Session& session = sessions_.at(key);
  session.opening = nullptr;
  for (std::list<OperationPtr>& waiting : session.waiting) {
    while (!waiting.empty()) {
      const OperationPtr operation = waiting.front();
      FinishFailed(operation, code, message);
    }
  }
}

// The group does not know the session any more.
void Engine::SessionLost(const WriteIdentity& identity) {
  Session& session = sessions_.at(identity.key());
  if (session.tracker.session() == identity.session) session.tracker.Close();
}

std::optional<kv::Sequence> Engine::CloseFullSession(
    const WriteIdentity& identity) {
  Session& session = sessions_.at(identity.key());
  if (session.tracker.session() == identity.session) {
    session.full.Add(identity.session, session.tracker.Floor());
    session.tracker.Close();
  }
  return session.full.LastFloorOf(identity.session);
}

kv::Sequence Engine::FloorOf(const WriteIdentity& identity) const {
  const Session& session = sessions_.at(identity.key());
  if (session.tracker.session() == identity.session) {
    return session.tracker.Floor();
  }
  // In a session that was closed for another reason, 1 promises nothing.
  return session.full.LastFloorOf(identity.session).value_or(1);
}

// Writes that wait for a full window get a new session, in the groups' order.
void Engine::DropSessions() {
  for (auto& [key, session] : sessions_) {
    session.tracker.Close();
    session.full = {};
  }
  for (const auto& [key, session] : sessions_) PumpWaiting(key);
}

// The write will not be sent again under its identity.
void Engine::ReleaseIdentity(const OperationPtr& operation) {
  const WriteIdentity identity = std::exchange(operation->identity, {});
  if (operation->IsCallersSession()) return;
  auto it = sessions_.find(identity.key());
  if (identity.session == 0 || it == sessions_.end()) return;
  it->second.tracker.End(identity.session, identity.sequence);
  it->second.pacer.End(operation->share);
}

void Engine::PumpWaiting(SessionKey key) {
  Session& session = sessions_.at(key);
  if (closed_ || !session.has_waiting()) return;
  // Large writes go before small ones, which could take every free sequence.
  for (const kv::Pacer::Lane lane :
       {kv::Pacer::kUrgent, kv::Pacer::kLarge, kv::Pacer::kSmall}) {
    std::list<OperationPtr>& waiting = session.waiting[lane];
    while (!waiting.empty() && HasRoom(session, *waiting.front())) {
      const OperationPtr operation = waiting.front();
      if (FinishIfAboutToExpire(operation, &session.pacer)) continue;
      StopWaiting(operation);
      operation->phase = Phase::kNew;
      if (const raft::GroupId owner = router_.GroupOf(operation->slot);
          owner != key.group) {
        operation->group = owner;
        BeginWrite(operation);
        continue;
      }
      Identify(operation, &session);
      Send(operation);
    }
  }
  if (session.has_waiting() && !session.tracker.is_open()) {
    OpenSession(key);
  }
}

}  // namespace kv739::client

// The engine's sessions: one per SessionKey, opened by the first write, its
// numbers given to writes in the order in which they came, except that small
// writes overtake large ones.
#include <utility>

#include "client/engine.h"
#include "raft/probe.h"

namespace kv739::client {
namespace {

uint32_t LargeBytesOf(const Operation& write) {
  const size_t bytes = write.request.payload().size();
  return bytes >= kv::kLargeValueBytes ? static_cast<uint32_t>(bytes) : 0;
}

// The write has spent nearly all of its time waiting. If it were sent now, it
// would most likely end with an unknown outcome.
bool IsAboutToExpire(Instant waited, Instant left) {
  constexpr int kWaitedPerLeft = 16;
  return left < waited / kWaitedPerLeft;
}

// Its list in Session::waiting.
size_t LaneOf(const Operation& write) {
  return LargeBytesOf(write) > 0 ? 0 : 1;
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
  const uint32_t large_bytes = LargeBytesOf(*operation);
  if (session->waiting[LaneOf(*operation)].empty() &&
      session->tracker.CanBegin(large_bytes)) {
    Identify(operation, session);
    Send(operation);
    return;
  }
  if (large_bytes > 0 && session->tracker.has_large_writes()) {
    KV739_PROBE(client_large_write_waits);
  }
  Wait(operation, session);
  if (!session->tracker.is_open()) OpenSession(operation->session_key());
}

void Engine::Identify(const OperationPtr& write, Session* session) {
  write->identity = {write->group, session->tracker.session(),
                     session->tracker.Begin(LargeBytesOf(*write)),
                     write->session_key().of_batches};
}

void Engine::Wait(const OperationPtr& operation, Session* session) {
  std::list<OperationPtr>& waiting = session->waiting[LaneOf(*operation)];
  operation->waiting = waiting.insert(waiting.end(), operation);
  operation->waiting_since = now_;
  operation->phase = Phase::kWaiting;
  operation->next_step = kNever;
  ArmNext(operation);
}

void Engine::StopWaiting(const OperationPtr& operation) {
  if (operation->phase != Phase::kWaiting) return;
  sessions_.at(operation->session_key())
      .waiting[LaneOf(*operation)]
      .erase(operation->waiting);
}

bool Engine::WaitsForWindow(const Operation& operation) {
  if (operation.phase != Phase::kWaiting ||
      !sessions_.at(operation.session_key()).tracker.is_open()) {
    return false;
  }
  const std::optional<NodeIndex> node = router_.Target(operation.group);
  return node && router_.health(*node).connected();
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
}

void Engine::PumpWaiting(SessionKey key) {
  Session& session = sessions_.at(key);
  if (closed_) return;
  // Large writes first: small ones could otherwise take every free sequence.
  for (std::list<OperationPtr>& waiting : session.waiting) {
    while (!waiting.empty() &&
           session.tracker.CanBegin(LargeBytesOf(*waiting.front()))) {
      const OperationPtr operation = waiting.front();
      if (LargeBytesOf(*operation) > 0 && session.tracker.has_large_writes() &&
          IsAboutToExpire(now_ - operation->waiting_since,
                          operation->deadline - now_)) {
        FinishFailed(operation, kv::Code::kTimeout, kQueuedTooLong);
        continue;
      }
      waiting.pop_front();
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

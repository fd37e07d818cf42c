#include "kv/apply/session_table.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "absl/strings/str_cat.h"
#include "kv/base/invariant.h"
#include "raft/planted.h"

namespace kv739::kv {
namespace {

constexpr int kGroupShift = 40;

uint64_t BlockOf(Sequence sequence) { return sequence / kBlockSequences; }

uint64_t CostOf(const Answer& answer) { return kAnswerCost + answer.old_size; }

// First answer whose sequence is not below `sequence`.
template <typename Answers>
auto FindFrom(Answers& answers, Sequence sequence) {
  // Most writes come in the order of their sequences.
  if (answers.empty() || answers.back().sequence < sequence) {
    return answers.end();
  }
  return std::lower_bound(
      answers.begin(), answers.end(), sequence,
      [](const Answer& a, Sequence s) { return a.sequence < s; });
}

// The sequence is neither answered nor below the floor.
template <typename Session>
bool IsOpen(const Session& session, Sequence sequence) {
  const auto at = FindFrom(session.answers, sequence);
  return sequence >= session.floor &&
         (at == session.answers.end() || at->sequence != sequence);
}

// Whether the command is a retry of the write that got `first`. Without a
// fingerprint the answer may hold the old value of any key.
bool IsRetryOf(const Answer& first, const Command& command) {
  if (KV739_PLANTED(K1_retry_names_another_key)) return true;
  if (first.fingerprint != 0)
    return first.fingerprint == FingerprintOf(command);
  return !(command.caller && command.caller->restricted);
}

}  // namespace

bool IsSessionOf(raft::GroupId group, SessionId id, uint64_t opened) {
  const uint64_t number = id - (group.value() << kGroupShift);
  return id >> kGroupShift == group.value() && number > 0 && number <= opened;
}

void SessionTable::Begin() {
  KV739_KV_CHECK(journal_.empty() && changed_.empty() && removed_.empty(),
                 "a batch was not ended");
  bytes_before_ = bytes_;
  opened_before_ = opened_;
}

SessionTable::Admission SessionTable::Admit(const Command& command,
                                            raft::Index index) {
  const auto found = by_id_.find(command.session);
  if (found == by_id_.end()) return {ApplyCode::kSessionUnknown};
  const List::iterator session = found->second;
  const SessionOwner caller = command.caller ? command.caller->id : 0;
  if (caller != 0 && session->owner != 0 && caller != session->owner &&
      !KV739_PLANTED(K1_session_serves_anybody)) {
    return {ApplyCode::kSessionUnknown};
  }
  // Raising the floor leaves this answer in its place.
  const auto at = FindFrom(session->answers, command.sequence);
  const Answer* const first =
      at != session->answers.end() && at->sequence == command.sequence
          ? &*at
          : nullptr;
  if (first != nullptr && !IsRetryOf(*first, command)) {
    return {ApplyCode::kSequenceReused};
  }
  // A floor above the write itself would say that it needs no answer.
  Touch(session, index, std::min(command.floor, command.sequence));
  if (caller != 0 && session->owner == 0) Claim(session, caller);
  if (command.sequence < session->floor) return {ApplyCode::kSequenceStale};
  if (first != nullptr) return {ApplyCode::kOk, first};
  if (command.sequence - session->floor >= limits_.window ||
      session->bytes >= limits_.bytes_per_session) {
    return {ApplyCode::kSessionWindow};
  }
  admitted_ = session;
  return {ApplyCode::kOk};
}

void SessionTable::Remember(Answer answer) {
  const List::iterator session = admitted_;
  Undo undo{.kind = Undo::Kind::kRemember, .session = session};
  undo.bytes = session->bytes;
  undo.sequence = answer.sequence;
  // The session's own record holds the newest block. When another one takes
  // that place, it needs a record of its own from now on.
  const uint64_t block = BlockOf(answer.sequence);
  if (!session->answers.empty()) {
    MarkBlock(&*session,
              std::min(block, BlockOf(session->answers.back().sequence)));
  }
  if (answer.large()) session->new_large.push_back(answer.sequence);
  session->bytes += CostOf(answer);
  bytes_ += CostOf(answer);
  Charge(session->owner, 0, static_cast<int64_t>(CostOf(answer)));
  session->answers.insert(FindFrom(session->answers, answer.sequence),
                          std::move(answer));
  journal_.push_back(std::move(undo));
  EvictOverLimits();
}

bool SessionTable::Accepts(const Receipt& receipt) const {
  const auto found = by_id_.find(receipt.session);
  if (found == by_id_.end()) return false;
  const Session& session = *found->second;
  const Sequence floor =
      std::max(session.floor, std::min(receipt.floor, receipt.sequence));
  return IsOpen(session, receipt.sequence) &&
         receipt.sequence - floor < limits_.window &&
         session.bytes < limits_.bytes_per_session;
}

void SessionTable::Record(const Receipt& receipt, raft::Index index) {
  const auto found = by_id_.find(receipt.session);
  if (found == by_id_.end() || !IsOpen(*found->second, receipt.sequence)) {
    return;
  }
  admitted_ = found->second;
  Touch(admitted_, index, std::min(receipt.floor, receipt.sequence));
  Answer answer;
  answer.sequence = receipt.sequence;
  answer.old_size = static_cast<uint32_t>(receipt.answer.size());
  answer.old_value = receipt.answer;
  Remember(std::move(answer));
}

SessionId SessionTable::Open(raft::Index index, SessionOwner owner,
                             uint64_t from) {
  opened_ = std::max(opened_, std::min(from, kMaxSessionsFrom)) + 1;
  KV739_KV_CHECK(opened_ < uint64_t{1} << kGroupShift,
                 "session ids of the group are used up");
  sessions_.emplace_back();
  const List::iterator session = std::prev(sessions_.end());
  session->id = group_.value() << kGroupShift | opened_;
  session->last_active = index;
  session->owner = owner;
  by_id_.emplace(session->id, session);
  bytes_ += session->bytes;
  Charge(owner, 1, static_cast<int64_t>(session->bytes));
  journal_.push_back({.kind = Undo::Kind::kOpen, .session = session});
  MarkChanged(session);
  EvictOverLimits();
  return session->id;
}

bool SessionTable::Close(SessionId id) {
  const auto found = by_id_.find(id);
  if (found == by_id_.end()) return false;
  Remove(found->second);
  return true;
}

std::vector<SessionId> SessionTable::Idlest(uint64_t bytes) const {
  std::vector<SessionId> idlest;
  std::vector<uint64_t> sums = {0};  // of the sessions before each
  for (const Session& session : sessions_) {
    uint64_t sum = sums.back();
    for (const Answer& a : session.answers) sum += a.large() ? a.old_size : 0;
    if (sum == sums.back()) continue;
    idlest.push_back(session.id);
    sums.push_back(sum);
  }
  if (sums.back() < bytes) return {};
  const uint64_t wanted = std::max(bytes, sums.back() / 2);
  idlest.resize(std::ranges::lower_bound(sums, wanted) - sums.begin());
  return idlest;
}

void SessionTable::Charge(SessionOwner owner, int64_t sessions, int64_t bytes) {
  const auto share = shares_.try_emplace(owner).first;
  share->second.sessions += sessions;
  share->second.bytes += bytes;
  if (share->second.sessions == 0) shares_.erase(share);
}

void SessionTable::CountShares() {
  shares_.clear();
  for (const Session& session : sessions_) {
    Charge(session.owner, 1, static_cast<int64_t>(session.bytes));
  }
}

void SessionTable::Claim(List::iterator session, SessionOwner owner) {
  const auto bytes = static_cast<int64_t>(session->bytes);
  Charge(session->owner, -1, -bytes);
  session->owner = owner;
  Charge(owner, 1, bytes);
  journal_.push_back({.kind = Undo::Kind::kClaim, .session = session});
}

void SessionTable::Touch(List::iterator session, raft::Index index,
                         Sequence floor) {
  if (session->changed && floor <= session->floor &&
      std::next(session) == sessions_.end()) {
    session->last_active =
        index;  // the journal has the one of before the batch
    return;
  }
  Undo undo{.kind = Undo::Kind::kTouch, .session = session};
  undo.next = std::next(session);
  undo.last_active = session->last_active;
  undo.floor = session->floor;
  undo.bytes = session->bytes;
  session->last_active = index;
  sessions_.splice(sessions_.end(), sessions_, session);
  if (floor > session->floor) RaiseFloor(&*session, floor, &undo);
  journal_.push_back(std::move(undo));
  MarkChanged(session);
}

void SessionTable::RaiseFloor(Session* session, Sequence floor, Undo* undo) {
  session->floor = floor;
  const auto end = FindFrom(session->answers, floor);
  undo->dropped.reserve(end - session->answers.begin());
  for (auto it = session->answers.begin(); it != end; ++it) {
    MarkBlock(session, BlockOf(it->sequence));
    if (it->large()) session->dropped_large.push_back(it->sequence);
    session->bytes -= CostOf(*it);
    bytes_ -= CostOf(*it);
    undo->dropped.push_back(std::move(*it));
  }
  session->answers.erase(session->answers.begin(), end);
  Charge(session->owner, 0,
         -static_cast<int64_t>(undo->bytes - session->bytes));
}

void SessionTable::MarkChanged(List::iterator session) {
  if (session->changed) return;
  session->changed = true;
  changed_.push_back(session);
}

void SessionTable::MarkBlock(Session* session, uint64_t block) {
  auto& blocks = session->blocks;
  if (std::find(blocks.rbegin(), blocks.rend(), block) == blocks.rend()) {
    blocks.push_back(block);
  }
}

void SessionTable::Remove(List::iterator session) {
  Undo undo{.kind = Undo::Kind::kRemove, .session = session};
  undo.next = std::next(session);
  by_id_.erase(session->id);
  bytes_ -= session->bytes;
  Charge(session->owner, -1, -static_cast<int64_t>(session->bytes));
  MarkChanged(session);
  session->removed = true;
  removed_.splice(removed_.end(), sessions_, session);
  journal_.push_back(std::move(undo));
}

// The session of the command at hand is the last in the list and smaller than
// the limit by itself, so it is never the one that goes.
void SessionTable::EvictOverLimits() {
  while (sessions_.size() > 1 &&
         (sessions_.size() > limits_.sessions || bytes_ > limits_.bytes)) {
    const bool drops = drops_answers_ && sessions_.size() <= limits_.sessions &&
                       !KV739_PLANTED(K1_large_answers_evict_sessions);
    const auto session =
        NextToEvict(drops ? limits_.bytes / limits_.sessions : 0);
    // Clients rely on a full session staying full until they raise its floor.
    if (drops && !session->answers.empty() &&
        session->bytes < limits_.bytes_per_session) {
      DropOldestAnswers(session);
    } else {
      Remove(session);
    }
  }
}

void SessionTable::DropOldestAnswers(List::iterator session) {
  Undo undo{.kind = Undo::Kind::kTouch,
            .session = session,
            .next = std::next(session),
            .last_active = session->last_active,
            .floor = session->floor,
            .bytes = session->bytes};
  Sequence floor = 0;
  uint64_t left = bytes_;
  for (const Answer& answer : session->answers) {
    if (left <= limits_.bytes) break;
    left -= CostOf(answer);
    floor = answer.sequence + 1;
  }
  if (floor == 0) return Remove(session);  // its sequences are used up
  RaiseFloor(&*session, floor, &undo);
  journal_.push_back(std::move(undo));
  MarkChanged(session);
}

// At most one owner holds more than half of what all hold, so the order of the
// hash table does not matter.
SessionTable::List::iterator SessionTable::NextToEvict(uint64_t least_bytes) {
  const bool too_many = sessions_.size() > limits_.sessions;
  const auto all = static_cast<int64_t>(too_many ? sessions_.size() : bytes_);
  const auto last = std::prev(sessions_.end());
  const auto is_large = [least_bytes](const Session& session) {
    return session.bytes >= least_bytes;
  };
  for (const auto& [owner, share] : shares_) {
    if (2 * (too_many ? share.sessions : share.bytes) <= all) continue;
    const auto idlest = std::find_if(
        sessions_.begin(), last, [&, heavy = owner](const Session& session) {
          return session.owner == heavy && is_large(session);
        });
    if (idlest != last) return idlest;
    if (least_bytes > 0) return NextToEvict(0);
  }
  const auto idlest = std::find_if(sessions_.begin(), last, is_large);
  return idlest != last ? idlest : sessions_.begin();
}

void SessionTable::Commit() {
  for (List::iterator session : changed_) {
    for (Sequence sequence : session->new_large) {
      const auto it = FindFrom(session->answers, sequence);
      if (it != session->answers.end() && it->sequence == sequence) {
        std::string().swap(it->old_value);  // the engine has it now
      }
    }
  }
  EndBatch();
}

void SessionTable::Rollback() {
  for (auto it = journal_.rbegin(); it != journal_.rend(); ++it) UndoStep(&*it);
  bytes_ = bytes_before_;
  opened_ = opened_before_;
  CountShares();
  EndBatch();
}

void SessionTable::UndoStep(Undo* undo) {
  const List::iterator session = undo->session;
  switch (undo->kind) {
    case Undo::Kind::kTouch:
      session->last_active = undo->last_active;
      session->floor = undo->floor;
      session->bytes = undo->bytes;
      session->answers.insert(session->answers.begin(),
                              std::make_move_iterator(undo->dropped.begin()),
                              std::make_move_iterator(undo->dropped.end()));
      sessions_.splice(undo->next, sessions_, session);
      return;
    case Undo::Kind::kRemember:
      session->bytes = undo->bytes;
      session->answers.erase(FindFrom(session->answers, undo->sequence));
      return;
    case Undo::Kind::kOpen:
      by_id_.erase(session->id);
      session->removed = true;
      removed_.splice(removed_.end(), sessions_, session);
      return;
    case Undo::Kind::kClaim:
      session->owner = 0;
      return;
    case Undo::Kind::kRemove:
      session->removed = false;
      by_id_.emplace(session->id, session);
      sessions_.splice(undo->next, removed_, session);
      return;
  }
}

void SessionTable::EndBatch() {
  for (List::iterator session : changed_) {
    session->changed = false;
    session->blocks.clear();
    session->new_large.clear();
    session->dropped_large.clear();
  }
  changed_.clear();
  journal_.clear();
  removed_.clear();
}

}  // namespace kv739::kv

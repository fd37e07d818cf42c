#include "server/replica/transaction/decision_sender.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "raft/planted.h"

namespace kv739::server {
namespace {

constexpr uint64_t kResendDecisionNanos = 100'000'000;

}  // namespace

void DecisionSender::SendNew() {
  const auto& decisions = context_.open().decisions();
  for (auto next = decisions.upper_bound(newest_); next != decisions.end();
       ++next) {
    const auto& [index, decision] = *next;
    newest_ = index;
    Unconfirmed& sent = unconfirmed_[decision.id] = {index, decision.branch};
    for (const kv::Participant& writer : decision.writers) {
      sent.writers[writer.group].prepared.push_back(writer.prepared);
    }
    Send(decision.id, &sent);
    if (KV739_PLANTED(X4_decision_forgotten_early)) sent.writers.clear();
  }
}

void DecisionSender::Send(const kv::TransactionId& id, Unconfirmed* decision) {
  decision->sent_nanos = context_.nanos();
  for (const auto& [group, writer] : decision->writers) {
    Send(id, decision->branch, group, writer);
  }
}

void DecisionSender::Send(const kv::TransactionId& id, kv::Branch branch,
                          raft::GroupId group, const Writer& writer) {
  context_.mail().Ask(group,
                      kv::Finish{id.WithPiece(writer.finished),
                                 writer.prepared[writer.finished], branch});
}

void DecisionSender::OnFinished(raft::GroupId from,
                                const kv::TransactionId& id) {
  const auto found = unconfirmed_.find(id.whole());
  if (found == unconfirmed_.end()) return;
  Unconfirmed& decision = found->second;
  const auto writer = decision.writers.find(from);
  if (writer == decision.writers.end() ||
      writer->second.finished != id.piece()) {
    return;
  }
  if (++writer->second.finished < writer->second.prepared.size() &&
      !KV739_PLANTED(X8_only_one_piece_finishes)) {
    return Send(id, decision.branch, from, writer->second);
  }
  decision.writers.erase(writer);
}

bool DecisionSender::AllFinished() const {
  const auto& decisions = context_.open().decisions();
  return decisions.upper_bound(newest_) == decisions.end() &&
         std::ranges::all_of(unconfirmed_, [this](const auto& decision) {
           // An entry of the last leader may have forgotten it since.
           return decision.second.writers.empty() ||
                  context_.open().FindDecision(decision.first) == nullptr;
         });
}

void DecisionSender::Tick() {
  SendNew();
  for (auto next = unconfirmed_.begin(); next != unconfirmed_.end();) {
    auto& [id, decision] = *next;
    if (context_.nanos() - decision.sent_nanos >= kResendDecisionNanos) {
      // A group gives up its slots only when they have no intents.
      std::erase_if(decision.writers, [this](const auto& writer) {
        return context_.mail().IsClosed(writer.first);
      });
      Send(id, &decision);
    }
    if (decision.writers.empty()) confirmed_.push_back(decision.decided_at);
    next =
        decision.writers.empty() ? unconfirmed_.erase(next) : std::next(next);
  }
  if (confirmed_.empty()) return;
  const kv::Forget forget{std::exchange(confirmed_, {})};
  context_.Propose(forget, 1, [this, forget](const kv::Result& result) {
    if (result.ok()) return;
    confirmed_.insert(confirmed_.end(), forget.decisions.begin(),
                      forget.decisions.end());
  });
}

void DecisionSender::Reset() {
  newest_ = {};
  unconfirmed_.clear();
  confirmed_.clear();
}

}  // namespace kv739::server

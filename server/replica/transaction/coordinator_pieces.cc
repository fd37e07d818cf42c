// How the coordinator runs a large transaction. Each piece is a request that
// all of its groups prepare, home included. A last request decides them all.
#include <utility>
#include <vector>

#include "raft/planted.h"
#include "raft/probe.h"
#include "server/replica/transaction/coordinator_run.h"

namespace kv739::server {

void TransactionCoordinator::OnHolderRequest(const Operation& request) {
  const auto found = pieces_.find(AgeOfHolder(request));
  if (found == pieces_.end()) return;
  found->second.heard_nanos = context_.nanos();
  if (request.reserve() == kv::Extension::Reserve::kRelease) {
    ReleasePieces(pieces_.extract(found).mapped());
  }
}

TransactionCoordinator::Pieces* TransactionCoordinator::PiecesBefore(
    const Run& run) {
  const auto found = pieces_.find(AgeOfHolder(run.request));
  if (found == pieces_.end() ||
      found->second.pieces.size() != run.request.extension->pieces) {
    return nullptr;
  }
  found->second.heard_nanos = context_.nanos();
  return &found->second;
}

void TransactionCoordinator::BeginPiece(const RunPointer& run) {
  if (run->request.extension->pieces == 0) {
    pieces_.try_emplace(
        AgeOfHolder(run->request),
        Pieces{.id = NewId(), .map_epoch = run->request.map_epoch});
  }
  Pieces* const before = PiecesBefore(*run);
  if (before == nullptr) return ContinueWithElse(run);
  if (run->calls.front().part.size() > 0) {
    run->calls.insert(run->calls.begin(), Call{{context_.group()}});
  }
  run->calls.front().answered = true;
  run->id = before->id.WithPiece(++before->attempts);
  attempts_[run->id] = run;
  run->collecting = true;
  SendParts(run);
}

void TransactionCoordinator::EndPiece(const RunPointer& run) {
  std::vector<TransactionPart*> parts;
  for (Call& call : run->calls) parts.push_back(&call);
  kv::PartOutcome outcome = MergeOutcomes(parts);
  Pieces* const before = PiecesBefore(*run);
  if ((!outcome.holds && !KV739_PLANTED(X8_piece_ignores_its_comparisons)) ||
      before == nullptr || before->id != run->id.whole()) {
    return ContinueWithElse(run);
  }
  if (!outcome.branches[kv::kThen].rejection) {
    for (const Call& call : run->calls) {
      if (!call.prepared) continue;
      (call.part.Writes() ? before->writers : before->readers)
          .push_back({call.group, call.prepared});
    }
    attempts_[run->id] = nullptr;
    if (KV739_PLANTED(X8_piece_is_aborted_on_inquiry)) attempts_.erase(run->id);
    before->pieces.push_back(std::exchange(run->id, {}));
  }
  End(run, kv::ResultOfTransaction(kv::kThen,
                                   std::move(outcome.branches[kv::kThen])));
}

// Without its pieces, the request still passes the log, because its session may
// have the answer of an earlier leader.
void TransactionCoordinator::DecidePieces(const RunPointer& run) {
  run->holder = AgeOfHolder(run->request);
  if (PiecesBefore(*run) != nullptr) {
    KV739_PROBE(server_decides_a_large_transaction);
    run->pieces = std::move(pieces_.extract(*run->holder).mapped());
  } else if (!KV739_PLANTED(X8_lost_pieces_commit)) {
    run->outdated.emplace();
  }
  run->id = run->pieces ? run->pieces->id : NewId();
  run->calls = {Call{{context_.group()}}};
  attempts_[run->id] = run;
  Decide(run);
}

void TransactionCoordinator::ReleasePieces(const Pieces& pieces) {
  for (const kv::TransactionId& id : pieces.pieces) attempts_.erase(id);
  if (!context_.leads()) return;
  const auto drop = [&](const std::vector<kv::Participant>& parts) {
    for (const kv::Participant& part : parts) {
      context_.mail().Ask(part.group, kv::Finish{pieces.id, part.prepared});
    }
  };
  drop(pieces.readers);
  if (context_.open().FindDecision(pieces.id) == nullptr) drop(pieces.writers);
}

void TransactionCoordinator::SweepPieces() {
  std::erase_if(pieces_, [this](const auto& one) {
    const bool is_silent =
        context_.nanos() > one.second.heard_nanos + kLongestSilenceNanos;
    if (is_silent) ReleasePieces(one.second);
    return is_silent;
  });
}

}  // namespace kv739::server

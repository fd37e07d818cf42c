// Home's leader runs each transaction from its arrival to its answer
// (docs/internals/data_model.md). An attempt lives only in this object;
// whatever it does not know and the state has no decision for was aborted.
//
// Not thread-safe.
#ifndef KV739_SERVER_REPLICA_TRANSACTION_COORDINATOR_H_
#define KV739_SERVER_REPLICA_TRANSACTION_COORDINATOR_H_

#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "server/replica/transaction/part_reader.h"
#include "server/replica/transaction/reservations.h"
#include "server/replica/transaction/transaction_context.h"

namespace kv739::server {

class TransactionCoordinator {
 public:
  TransactionCoordinator(TransactionContext* context, PartReader* reader,
                         Reservations* reservations)
      : context_(*context), reader_(*reader), reservations_(*reservations) {}

  // `after_conflict`: its entry has met an intent.
  void Start(Operation request, bool after_conflict);
  // A renewal or release of a reservation also holds for the holder's pieces.
  void OnHolderRequest(const Operation& request);
  void OnReply(raft::NodeId from, raft::GroupId group, PartReply reply);
  void OnInquiry(raft::NodeId from, raft::GroupId group,
                 const DecisionInquiry& inquiry);
  // Starts the large transactions across groups that fit their window now.
  void StartLarge();
  void Tick();
  // The term has ended. Answers all runs that do not wait for a callback.
  void Reset();

  bool busy() const { return runs_ > 0 || !pieces_.empty(); }
  size_t runs() const { return runs_; }
  bool deciding() const { return !attempts_.empty(); }
  uint64_t across_groups() const { return across_groups_; }
  uint64_t retries() const { return retries_; }

 private:
  struct Call;
  struct Run;
  using RunPointer = std::shared_ptr<Run>;
  // What a large transaction has prepared so far.
  struct Pieces {
    kv::TransactionId id;
    uint64_t attempts = 0;                  // of all pieces
    std::vector<kv::TransactionId> pieces;  // they stay in `attempts_`
    std::vector<kv::Participant> writers;   // in the order of the pieces
    std::vector<kv::Participant> readers;
    uint64_t map_epoch = 0;  // by which the first piece was admitted
    uint64_t heard_nanos = 0;
  };

  void Attempt(const RunPointer& run);
  void RunLocally(const RunPointer& run);
  // Calls `granted` when home's keys are free.
  void ClaimOwnKeys(const RunPointer& run, const kv::Transaction& own,
                    bool holds_intents,
                    void (TransactionCoordinator::*granted)(const RunPointer&));
  void EnqueueWhole(const RunPointer& run);
  void ContinueWithElse(const RunPointer& run);
  kv::TransactionId NewId();
  void Begin(const RunPointer& run);
  void PeekOwnPart(const RunPointer& run);
  void OnPeeked(const RunPointer& run, Call* call, uint64_t digest);
  void ReadOwnPart(const RunPointer& run);
  void SendParts(const RunPointer& run);
  void Send(const RunPointer& run, Call* call);
  void OnAllAnswered(const RunPointer& run);
  void EndRound(const RunPointer& run);
  void Decide(const RunPointer& run);
  void OnDecided(const RunPointer& run, kv::Result result);

  // In coordinator_pieces.cc.
  // Null unless they are exactly those that the request follows.
  Pieces* PiecesBefore(const Run& run);
  void BeginPiece(const RunPointer& run);
  void EndPiece(const RunPointer& run);
  void DecidePieces(const RunPointer& run);
  void ReleasePieces(const Pieces& pieces);
  void SweepPieces();

  // Ends the attempt, and releases the intents that no decision needs.
  void Release(Run* run);
  void EndReservation(Run* run);
  void RetryNow(const RunPointer& run);
  void RetryLater(const RunPointer& run, std::string why);
  void End(const RunPointer& run, kv::Result result);
  void Forget(const Run& run);
  void AnswerInquiry(raft::NodeId from, raft::GroupId group,
                     const DecisionInquiry& inquiry);

  TransactionContext& context_;
  PartReader& reader_;
  Reservations& reservations_;
  uint64_t counter_ = 0;
  size_t runs_ = 0;
  uint64_t run_bytes_ = 0;
  std::map<kv::TransactionId, RunPointer> attempts_;  // null: only held
  std::vector<RunPointer> paused_;                    // until the next tick
  std::map<kv::Age, Pieces> pieces_;                  // by holder
  std::deque<RunPointer> large_waiting_;
  uint64_t large_bytes_ = 0;  // of the runs in the large window
  size_t inquiries_ = 0;      // that wait for a read index
  uint64_t across_groups_ = 0;
  uint64_t retries_ = 0;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_TRANSACTION_COORDINATOR_H_

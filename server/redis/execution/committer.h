// Commits the transaction of an attempt, with the receipts of its owners, and
// in pieces if it is large. It runs on the listener's thread.
#ifndef KV739_SERVER_REDIS_EXECUTION_COMMITTER_H_
#define KV739_SERVER_REDIS_EXECUTION_COMMITTER_H_

#include "server/redis/execution/key_loader.h"
#include "server/redis/workspace/evaluation.h"

namespace kv739::redis {

class Committer {
 public:
  // It must keep the Committer alive.
  using Done = absl::AnyInvocable<void(TransactionOutcome)>;

  Committer(AttemptState* attempt, KeyLoader* loader, Pass* pass)
      : attempt_(*attempt), loader_(*loader), pass_(*pass) {}

  // Returns false if the replies are too large for their owners.
  bool AddReceipts(Evaluation* evaluation, kv::Transaction* commit);
  // The size of `commit` if it must be sent in pieces, and otherwise 0.
  size_t BytesInPieces(const kv::Transaction& commit) const;
  void Send(kv::Transaction commit, bool needs_results, Done done);
  // It calls `drop_keys` first, on a pool's thread.
  void SendInPieces(kv::Transaction commit,
                    absl::AnyInvocable<void()> drop_keys, Done done);
  // Only compares the keys that were read directly.
  void ConfirmReads(Done done);
  bool sent_receipts() const { return sent_receipts_; }

 private:
  void SendPiece(std::vector<kv::Transaction> pieces, size_t next, Done done);
  void SendLast(kv::Transaction commit, TransactionOptions options, Done done);

  AttemptState& attempt_;
  KeyLoader& loader_;
  Pass& pass_;
  Batch& batch_ = *attempt_.batch;
  bool sent_receipts_ = false;
};

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_EXECUTION_COMMITTER_H_

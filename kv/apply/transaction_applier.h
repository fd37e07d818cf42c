// Applies the log entries of transactions (docs/internals/data_model.md). It
// never waits: an entry that meets an intent ends with ApplyCode::kBusy.
//
// An error means that the store cannot be read. Not thread-safe.
#ifndef KV739_KV_APPLY_TRANSACTION_APPLIER_H_
#define KV739_KV_APPLY_TRANSACTION_APPLIER_H_

#include <deque>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "kv/apply/key_writer.h"
#include "kv/format/command.h"
#include "kv/format/control.h"
#include "kv/transaction/evaluation.h"
#include "kv/transaction/open_transactions.h"

namespace kv739::kv {

// JoinHash() with the pages as the batch has left them.
absl::Status JoinInBatch(KeyWriter* keys, absl::string_view key,
                         StoredValue* value, std::string* joined);

class TransactionApplier {
 public:
  // For one entry. Values point into `kept`, which lives until the batch ends.
  TransactionApplier(KeyWriter* keys, OpenTransactions* open, Batch* batch,
                     std::deque<Transaction>* kept, raft::LogPosition entry,
                     const Command& command, ApplyResult* result)
      : keys_(*keys),
        open_(*open),
        batch_(batch),
        kept_(*kept),
        entry_(entry),
        stamp_(command.stamp),
        joins_hashes_(command.joins_hashes),
        takes_values_(command.takes != Takes::kNothing),
        result_(*result) {}

  absl::Status Overwrite(Transaction transaction);  // Op::kRestoreKeys
  // Also for a transaction in one group, which has only `own` and the term.
  absl::Status Apply(Decide decide);
  bool succeeded() const { return succeeded_; }  // its `then` branch has run
  absl::Status Apply(Prepare prepare);
  absl::Status Apply(const Finish& finish);

 private:
  enum class Loaded { kReady, kRejected, kTooMuchData };

  // Reads the keys and removes those that are due. kRejected: the result is
  // set.
  absl::StatusOr<Loaded> Load(const std::vector<KeyUse>& keys);
  KeyState StateOf(absl::string_view key, bool shown);  // see KeyStates
  // `versions` 0: each write has its serial as its version.
  void Write(const std::vector<Step>& steps, Version versions);

  KeyWriter& keys_;
  OpenTransactions& open_;
  Batch* const batch_;
  std::deque<Transaction>& kept_;
  const raft::LogPosition entry_;
  const Version stamp_;
  const bool joins_hashes_;
  const bool takes_values_;
  ApplyResult& result_;
  bool succeeded_ = false;
  RecordRef unsealed_;  // has the value that StateOf() last returned
  std::string joined_;  // the same for a large hash
  absl::Status joining_;
};

}  // namespace kv739::kv

#endif  // KV739_KV_APPLY_TRANSACTION_APPLIER_H_

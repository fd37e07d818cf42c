// What the leaders of a transaction's groups tell each other: the payload of
// NodeMessage::Kind::kTransaction. Any message may be lost, late or repeated.
#ifndef KV739_SERVER_REPLICA_TRANSACTION_TRANSACTION_MESSAGE_H_
#define KV739_SERVER_REPLICA_TRANSACTION_TRANSACTION_MESSAGE_H_

#include <cstdint>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "absl/strings/string_view.h"
#include "kv/format/control.h"

namespace kv739::server {

// Home asks a participant to prepare its part, or only to read it.
struct PartRequest {
  // A peek is a read without a read index, of which only the digest is sent.
  enum class Mode : uint8_t { kPrepare, kRead, kPeek, kPeekThenRead };
  kv::Prepare prepare;
  Mode mode = Mode::kPrepare;
  bool holds_intents = false;   // the attempt may have some in other groups
  bool after_conflict = false;  // wait until the keys have no intent at all
  uint64_t waited_ms = 0;       // since the transaction arrived at home
  uint64_t timeout_ms = 0;
  // A read sends it as `after_conflict`, which only a prepare has.
  bool joins_hashes = false;
  // A full disk accepts it, whatever its steps are.
  bool only_removes = false;
};

struct PartReply {
  enum class Status : uint8_t {
    kDone,
    kWaiting,   // another reply will follow
    kConflict,  // with an older transaction
    kNotOwned,
    kNotLeader,  // a LeaderHint precedes it
    kRetry,      // in a moment
    kRejected,   // for now; tell the client
    kOutdated,   // a comparison can never hold again
    kPeeked,     // the digest is 0 if the keys cannot be read at once
  };
  kv::TransactionId id;
  Status status = Status::kDone;
  raft::Index prepared;
  uint64_t digest = 0;  // of a read
  std::string detail;   // kDone: the kv::PartOutcome; otherwise why not
};

// A kv::Finish without an index aborts every Prepare of the attempt.

// A participant has applied the decision.
struct Finished {
  kv::TransactionId id;
};

// A participant asks home what became of an attempt.
struct OutcomeInquiry {
  kv::TransactionId id;
  raft::Index prepared;
};

struct LeaderHint {
  raft::NodeId leader;  // of the sender's group; none: unknown
};

// The position of each alternative is on the wire.
using TransactionItem = std::variant<PartRequest, PartReply, kv::Finish,
                                     Finished, OutcomeInquiry, LeaderHint>;

struct TransactionMessage {
  raft::GroupId from;
  std::vector<TransactionItem> items;
};

// A message is its head, followed by items.
std::string TransactionMessageHead(raft::GroupId from, raft::GroupId to);
void AppendTransactionItem(const TransactionItem& item, std::string* out);
std::optional<TransactionMessage> DecodeTransactionMessage(
    absl::string_view bytes);

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_TRANSACTION_TRANSACTION_MESSAGE_H_

// What the coordinator keeps of one request, for its own source files.
#ifndef KV739_SERVER_REPLICA_TRANSACTION_COORDINATOR_RUN_H_
#define KV739_SERVER_REPLICA_TRANSACTION_COORDINATOR_RUN_H_

#include <cstdint>
#include <optional>
#include <vector>

#include "server/replica/transaction/coordinator.h"
#include "server/replica/transaction/transaction_plan.h"

namespace kv739::server {

// One part of the current attempt.
struct TransactionCoordinator::Call : TransactionPart {
  raft::NodeId node;  // that was asked; none: not sent
  uint64_t heard_nanos = 0;
  int redirects = 0;
  bool answered = false;
  raft::Index prepared;
  uint64_t digest = 0;
  std::optional<uint64_t> peek;
};

struct TransactionCoordinator::Run {
  Operation request;
  size_t bytes = 0;
  uint64_t since_nanos = 0;
  uint64_t deadline_nanos = 0;
  std::optional<kv::Age> age;     // from the first attempt on
  std::optional<kv::Age> holder;  // of the reservation that ends with it
  bool in_large_window = false;
  // It reads all groups twice before it takes intents.
  bool only_reads = false;
  bool may_peek = true;  // the first of those reads needs no read index
  bool peeking = false;
  std::optional<uint64_t> first_digest;
  // What earlier attempts have met.
  bool after_conflict = false;
  raft::GroupId contended = raft::kNoGroup;  // is prepared first, and alone
  bool prefers_destinations = false;
  // Once a comparison is known to fail: only the `else` branch.
  std::optional<kv::Transaction> outdated;

  kv::TransactionId id;
  std::vector<Call> calls;       // home's part first
  bool collecting = false;       // replies count
  std::optional<Pieces> pieces;  // that it decides

  const kv::Transaction& whole() const {
    return *request.As<kv::Transaction>();
  }
  // The read of an update keeps the reservation of `holder` if it succeeds.
  bool keeps_reservation() const {
    return request.turn == kv::Extension::Reserve::kWait;
  }
  bool is_piece() const {
    return request.reserve() == kv::Extension::Reserve::kPiece;
  }
  bool NeedsLargeWindow() const {
    return request.IsWrite() &&
           request.reserve() == kv::Extension::Reserve::kNo &&
           request.payload().size() >= kv::kLargeValueBytes;
  }
  bool joins_hashes() const { return request.extension == nullptr; }
  // The peeks of all other groups must precede a group's confirmed read. Home
  // peeks first, so a single participant need not wait for a second request.
  PartRequest::Mode mode() const {
    using Mode = PartRequest::Mode;
    if (!peeking) return only_reads ? Mode::kRead : Mode::kPrepare;
    return calls.size() == 2 ? Mode::kPeekThenRead : Mode::kPeek;
  }
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_TRANSACTION_COORDINATOR_RUN_H_

// The writes of sessions that a loop's leaders have accepted and not answered.
// A retry of one of them joins it, and gets its result without any work.
//
// Owned by the loop.
#ifndef KV739_SERVER_REPLICA_RETRY_TABLE_H_
#define KV739_SERVER_REPLICA_RETRY_TABLE_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "server/base/operation.h"
#include "server/replica/turn.h"

namespace kv739::server {

class RetryTable {
 public:
  // True: the write is a retry, and was taken. Otherwise it may have been
  // registered, and must keep its session and sequence until Turn::Answer().
  bool Join(Operation* write, Turn& turn);
  // For Turn::Answer(), if the write is registered.
  void OnAnswer(const Operation& write, const kv::Result& result, Turn& turn);

 private:
  static constexpr size_t kMaxCopies = 8;
  static constexpr size_t kSlots = 2048;

  using Id = std::pair<kv::SessionId, kv::Sequence>;
  struct FirstAttempt {
    Id id;  // session 0: the slot is free
    uint64_t fingerprint = 0;
    kv::Sequence floor = 0;
    kv::SessionCaller caller;
    std::shared_ptr<const kv::RequestBody> body;  // of a transaction
    std::vector<Operation> copies;
  };

  FirstAttempt& SlotOf(Id id);
  // If `id` is not registered, a free entry that is to get it.
  FirstAttempt& Find(Id id);

  // A session's writes take consecutive slots, which costs far less than a hash
  // map. That has only the writes whose slot was taken.
  std::vector<FirstAttempt> slots_{kSlots};
  absl::flat_hash_map<Id, FirstAttempt> others_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_RETRY_TABLE_H_

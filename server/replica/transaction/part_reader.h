// Reads keys with the loop owned, so that values, intents and the clock are of
// one state. A read waits for intents, for the entry after which a key that is
// due has expired, and for other threads to fetch cold keys. Not thread-safe.
#ifndef KV739_SERVER_REPLICA_TRANSACTION_PART_READER_H_
#define KV739_SERVER_REPLICA_TRANSACTION_PART_READER_H_

#include <cstdint>
#include <deque>
#include <memory>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "server/replica/transaction/transaction_context.h"

namespace kv739::server {

class PartReader {
 public:
  struct Read {
    std::shared_ptr<const kv::Transaction> part;
    kv::ReadTime time;
    uint64_t since_nanos = 0;
    uint64_t deadline_nanos = 0;
    // The read is set if the result is OK. A result of Code::kNotLeader does
    // not name the leader.
    absl::AnyInvocable<void(kv::Result, kv::PartRead)> done;
    bool may_wait = true;
  };

  explicit PartReader(TransactionContext* context) : context_(*context) {}

  // Confirms the leadership first, and sets `time`.
  void Start(Read read);
  // The caller has done both.
  void Continue(Read read);
  // The digest of the applied state, which may be outdated. 0 if the part
  // cannot be read without waiting.
  void Peek(std::shared_ptr<const kv::Transaction> part,
            absl::AnyInvocable<void(uint64_t)> done);

  void Advance();
  // The state's clock may have moved.
  void Retry();
  void CancelAll();
  bool busy() const { return reads_ > 0; }

 private:
  using Pointer = std::unique_ptr<Read>;

  Pointer Admit(Read read);
  void Try(Pointer read);
  void Fetch(Pointer read, std::vector<std::string> keys);
  void WaitForIntents(Pointer read, bool all_exclusive);
  void End(Pointer read, kv::Result result, kv::PartRead outcome = {});

  TransactionContext& context_;
  size_t reads_ = 0;
  std::deque<Pointer> runnable_;
  std::vector<Pointer> awaiting_clock_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_TRANSACTION_PART_READER_H_

// The writes that wait because their leader has enough in flight
// (docs/internals/overload.md). Here they can still be rejected with a known
// outcome.
//
// Owned by the replica, with the loop.
#ifndef KV739_SERVER_REPLICA_WRITE_BACKLOG_H_
#define KV739_SERVER_REPLICA_WRITE_BACKLOG_H_

#include <array>
#include <cstdint>
#include <deque>
#include <optional>

#include "absl/functional/function_ref.h"
#include "kv/request/pacer.h"
#include "server/replica/large_writes.h"
#include "server/replica/loop_context.h"
#include "server/replica/replica_context.h"

namespace kv739::server {

class WriteBacklog {
 public:
  using Share = kv::Pacer::Share;

  explicit WriteBacklog(const ReplicaContext* replica)
      : replica_(*replica), large_(replica->loop->server_writes) {}

  // ---- waiting ----
  // Call it once for every write that arrives.
  void Count(const Operation& write, const Turn& turn);
  // True: the write would wait too long, and is answered.
  bool RejectIfFull(Operation& write, Turn& turn);
  // True: it has taken the write, to hold or to reject it.
  bool Hold(Operation* write, Turn& turn);
  // Passes on the writes that fit the window now, or `all`, and rejects those
  // that have run out of time. `starved_bytes` wait for disk space. They take
  // up the window too, and `enqueue` may add to them.
  void Release(bool all, const uint64_t& starved_bytes, Turn& turn,
               absl::FunctionRef<void(Operation&&)> enqueue);

  // ---- in flight ----
  void Start(Share share, const Turn& turn);
  void End(Share share);
  void Committed(Share share) {
    pacer_.Drained(share);
    replica_.loop->committed_cost += share.cost;
  }
  kv::Pacer::Mark Begin() const { return pacer_.Begin(); }
  // The last write of a proposal was committed and applied.
  void Measure(Share share, kv::Pacer::Mark mark, const Timeline& timeline,
               const Turn& turn);
  void OnDeposed();

  bool empty() const { return pacer_.waiting().total() == 0; }
  size_t size() const;
  // The writes that have arrived since the oldest unfinished large one.
  uint64_t writes_since_oldest_large() const;
  // The bytes of large writes that may be in flight.
  uint64_t LargeWindow(const Turn& turn) const;
  // Far more is in flight than drains in time, although clients' writes wait.
  bool IsJammed(const Turn& turn) const;
  // Whether writes are in flight, and take long enough for users to notice.
  bool CommitsAreSlow(const Turn& turn) const;
  // Clients reject writes although none wait here, so they do not get through.
  bool IsStarved(const Turn& turn) const;
  // How long a commit takes now, at least.
  uint64_t CommitNanos(const Turn& turn) const;

  // A write was rejected because the store is behind.
  void NoteSlowStore(const Turn& turn);
  // Never kLink, which only the server's health knows.
  Bottleneck Overload(uint64_t now_nanos) const;

 private:
  struct Waiting {
    Operation write;
    uint64_t since_nanos = 0;
  };

  bool HasRoom(kv::Pacer::Lane lane, const Turn& turn) const;
  bool HasRunOutOfTime(const Waiting& waiting, const Turn& turn) const;
  void Reject(Operation& write, Turn& turn);
  void NoteLongWait(const Turn& turn);
  uint64_t SilentNanos(const Turn& turn) const;

  static constexpr kv::Pacer::Options kPacing = {.target = 100'000,
                                                 .first_window = 256 << 10};

  const ReplicaContext& replica_;
  kv::Pacer pacer_{kPacing};
  LargeWrites large_;
  std::array<std::deque<Waiting>, kv::Pacer::kLanes.size()> lanes_;
  uint64_t arrived_ = 0;
  std::deque<uint64_t> large_numbers_;  // arrived_ at each unfinished large one

  // Long waits have followed each other from the first of these to the second.
  uint64_t long_waits_from_ = 0;
  uint64_t long_waits_to_ = 0;
  uint64_t overloaded_until_ = 0;
  uint64_t slow_store_until_ = 0;
  uint64_t senders_overloaded_until_ = 0;
  uint64_t queued_until_ = 0;  // a second after a write last had to wait
  double disk_share_ = 0;      // of the time that recent writes were in flight
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_WRITE_BACKLOG_H_

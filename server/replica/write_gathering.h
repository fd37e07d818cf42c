// Decides whether the writes that a loop's leaders have taken in wait for more
// of them. All groups of the loop then propose together.
//
// A batch costs nearly the same whether it holds one write or a hundred: a
// message to each follower and one back, a log write and a sync on every
// member. Clients that wait for their answers come back soon after them, but
// one after the other; a leader that proposes the first of them at once makes
// small batches of them for ever. So the next batch waits for the writes that
// have lately been in flight together:
//
// - For all of them, up to kMany, it waits as long as a sync takes here, which
// is
//   what sharing one saves.
// - From kMany on, it waits for its share of them up to kMaxWait.
//
// It never waits more than twice as long as they lately needed to come. Where
// that time passes in vain, or nothing came for a while, fewer are expected
// from then on.
//
// A pure computation. Times in nanoseconds of a clock that does not jump.
#ifndef KV739_SERVER_WRITE_GATHERING_H_
#define KV739_SERVER_WRITE_GATHERING_H_

#include <cstddef>
#include <cstdint>
#include <optional>

namespace kv739::server {

class WriteGathering {
 public:
  // A batch's share is one in so many. More: smaller batches, each dearer for
  // what it holds. Fewer: less is done while a batch is under way.
  static constexpr size_t kShare = 3;
  static constexpr size_t kMany = 16;
  static constexpr uint64_t kMaxWait = 4'000'000;

  struct Writes {
    size_t waiting = 0;    // they could be proposed
    size_t under_way = 0;  // they have been, and are not answered
  };

  // Where fewer than `from` are in flight, or `from` is 0, nothing waits.
  explicit WriteGathering(size_t from = 0) : from_(from) {}

  // Replaces one group's part of the totals.
  void Replace(const Writes& before, const Writes& now) {
    writes_.waiting += now.waiting - before.waiting;
    writes_.under_way += now.under_way - before.under_way;
  }
  bool has_waiting() const { return writes_.waiting > 0; }
  // False: propose the waiting writes. True: not before more have come or
  // wait_ends() has.
  bool Waits(uint64_t now);
  uint64_t wait_ends() const { return ends_; }

  // The groups of one batch call it with the same time.
  void Proposed(size_t count, uint64_t now);
  // A log write of the loop has ended.
  void Synced(uint64_t now);
  void Answered(uint64_t now) { active_at_ = now; }

  size_t expected() const { return expected_; }

 private:
  // How long a batch may wait for `count` writes.
  uint64_t Patience(size_t count, double limit) const;

  size_t from_;
  Writes writes_;
  size_t expected_ = 0;            // in flight together
  std::optional<uint64_t> began_;  // of the wait under way
  uint64_t ends_ = 0;              // of that wait
  uint64_t active_at_ = 0;  // the last time that writes came or were answered
  bool syncing_ = false;    // the last batch is not on this server's disk yet
  double sync_nanos_ = 0;   // a moving average
  // Sums in which what is long ago counts little: how fast writes come.
  uint64_t proposed_at_ = 0;
  double nanos_ = 0;
  double count_ = 0;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_WRITE_GATHERING_H_

// Scans and ranges of one loop that may be served: their reads are confirmed.
// Reader threads serve them in turns of no more than kTurnWork, and what is
// left waits for another one, in order. Pages of one turn share a view. A range
// that takes several steps keeps its view, and goes to the end of the queue
// after each. All reads of clients' views come here too.
//
// Threads: any; the loop need not be owned.
#ifndef KV739_SERVER_SCAN_QUEUE_H_
#define KV739_SERVER_SCAN_QUEUE_H_

#include <cstddef>
#include <deque>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>

#include "kv/read/range_read.h"
#include "kv/read/state_reader.h"
#include "kv/store/engine.h"
#include "server/base/clock.h"
#include "server/base/operation.h"
#include "server/replica/replica.h"

namespace kv739::server {

class ScanQueue {
 public:
  // Of one turn, in keys or their like (kv::ScanPage::work()): a millisecond
  // or two. The page with which it is reached is served to its end.
  static constexpr uint64_t kTurnWork = 2048;
  // The same from a disk can take seconds. This ends the page too.
  static constexpr uint64_t kTurnNanos = 20'000'000;
  // So many wait at most; beyond it OVERLOADED.
  static constexpr size_t kMaxWaiting = 1024;

  ScanQueue(const kv::Engine* engine, const Clock* clock)
      : engine_(engine), clock_(clock) {}

  // `scan` is one of `ready.reads`.
  void Add(const ReadyReads& ready, Operation scan, Turn& turn);
  // Answers what one turn may.
  void Serve(Turn& turn);
  bool waiting() const;
  // Refuses what waits and all that comes.
  void Close(Turn& turn);

 private:
  struct Waiting {
    std::shared_ptr<const kv::StateReader> machine;
    uint64_t reloads;  // see ReadyReads
    Operation scan;
    std::shared_ptr<const kv::View> view;  // these two of a read InView()
    std::shared_ptr<const kv::SlotTable> slots;
    std::unique_ptr<kv::RangeRead> range = {};  // once it has begun
  };

  // None: the page needs another step. Adds to `*work`.
  std::optional<kv::Result> Step(Waiting* waiting,
                                 const std::shared_ptr<const kv::View>& view,
                                 const std::function<bool()>& out_of_time,
                                 uint64_t* work, Turn& turn);

  void RejectWaiting(Turn& turn);  // with `mutex_`

  const kv::Engine* const engine_;
  const Clock* const clock_;
  mutable std::mutex mutex_;  // guards what follows
  std::deque<Waiting> waiting_;
  bool closed_ = false;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_SCAN_QUEUE_H_

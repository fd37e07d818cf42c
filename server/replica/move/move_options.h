// The settings of slot moves, and the progress that a leader reports.
#ifndef KV739_SERVER_REPLICA_MOVE_OPTIONS_H_
#define KV739_SERVER_REPLICA_MOVE_OPTIONS_H_

#include <cstdint>
#include <string>

namespace kv739::server {

struct MoverOptions {
  // Limits the initial copy of keys and values to a group; 0: no limit. Changes
  // are not limited: if they were slower than the writes, no move would end.
  uint64_t bytes_per_second = 128 << 20;
  uint64_t page_bytes = 256 << 10;
  // Pages that are requested or received, and not yet applied.
  uint64_t window_pages = 4;
  uint64_t tick_ms = 20;
  // Timeout of a request to the other group.
  uint64_t answer_ticks = 25;
  // Pause after a response without a page.
  uint64_t retry_ticks = 2;
  // Before a rejected proposal or a report to the metadata group is repeated.
  uint64_t repeat_ticks = 25;
  // Between two checksum requests, or two pace requests, to one server.
  uint64_t count_ticks = 5;
  // How long the last page waits for two equal checksums. No group serves the
  // slots meanwhile.
  uint64_t confirm_ticks = 250;
};

// A move to this group, as its leader sees it.
struct MoveProgress {
  uint64_t id = 0;
  uint64_t keys = 0;        // copied so far
  uint64_t bytes = 0;       // estimated, if another server led before
  uint64_t left_bytes = 0;  // estimated, until `changes`
  bool changes = false;     // the initial copy is complete
  bool aborted = false;     // because the copy differed
  uint64_t stalled_ms = 0;  // without data, not counting the pace
  std::string problem;      // for people; empty: none
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_MOVE_OPTIONS_H_

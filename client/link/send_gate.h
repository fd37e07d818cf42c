#ifndef KV739_CLIENT_LINK_SEND_GATE_H_
#define KV739_CLIENT_LINK_SEND_GATE_H_

#include <algorithm>
#include <cstddef>
#include <utility>
#include <vector>

#include "client/engine/engine.h"

namespace kv739::client {

// The limits on unanswered messages. Only one may be unanswered when the
// client has this many operations in flight at all servers together; more
// operations wait for an answer, or for the next tick, and then travel
// together. Few callers get their messages out at once; of many, one message is
// in flight and the next gathers, so that batches are larger and cost the
// servers less for each. With kLargeMessage gathered it is large enough, and
// goes while servers work on the one before. Writes wait for disks: a crowd of
// them is larger.
inline constexpr int kMaxUnanswered = 16;
inline constexpr size_t kCrowd = 32;
inline constexpr size_t kCrowdOfReads = 8;
inline constexpr size_t kLargeMessage = 256;

// When the next message goes to a server. Guarded by its stream's lock.
struct SendGate {
  bool writing = false;  // one thread, at most
  bool more = false;     // something came while writing
  bool held = false;     // something came and waits for an answer
  int unanswered = 0;
  size_t out_operations = 0;  // without an answer so far
  bool crowded = false;       // when the last message left

  // Better to wait for an answer, and for company, than to go now with those
  // that are waiting.
  bool Full(size_t waiting) const {
    return unanswered >= kMaxUnanswered ||
           (unanswered > 0 && waiting < kLargeMessage && crowded);
  }
  void OnSent(const std::vector<Outgoing>& batch) {
    const size_t before = out_operations;
    bool reads = false;
    for (const Outgoing& out : batch) {
      // A long poll is not answered soon, so nothing may wait for it.
      if (out.operation->request.wait_ms > 0) continue;
      ++out_operations;
      reads = reads || !out.operation->request.IsWrite();
    }
    if (out_operations == before) return;
    ++unanswered;
    crowded = batch.back().pending >= (reads ? kCrowdOfReads : kCrowd);
  }
  // True: what was held may go.
  bool OnAnswers(size_t answers) {
    unanswered = 0;
    out_operations -= std::min(out_operations, answers);
    return std::exchange(held, false);
  }
};

}  // namespace kv739::client

#endif  // KV739_CLIENT_LINK_SEND_GATE_H_

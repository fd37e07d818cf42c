// KV739_PROBE(name) marks a rare path that simulated clusters must reach.
// kv739-sim reports how many seeds reach each one. A probe compiles to nothing
// without KV739_PLANTED_BUGS. Any thread may pass it.
#ifndef KV739_RAFT_PROBE_H_
#define KV739_RAFT_PROBE_H_

#ifdef KV739_PLANTED_BUGS

#include <atomic>
#include <utility>

namespace kv739 {

// All probes of a program form a list before main() begins.
struct Probe {
  explicit Probe(const char* text)
      : name(text), next(std::exchange(first, this)) {}

  // Writes only once, so that threads do not contend for the cache line.
  void Reach() {
    if (reached.load(std::memory_order_relaxed)) return;
    reached.store(true, std::memory_order_relaxed);
  }

  static inline Probe* first = nullptr;
  const char* const name;
  Probe* const next;
  std::atomic<bool> reached = false;
};

template <typename Site>
inline Probe probe_at{Site::Name()};

}  // namespace kv739

#define KV739_PROBE(name)                         \
  do {                                            \
    struct Site {                                 \
      static const char* Name() { return #name; } \
    };                                            \
    ::kv739::probe_at<Site>.Reach();              \
  } while (false)

#else
#define KV739_PROBE(name) static_cast<void>(0)
#endif

#endif  // KV739_RAFT_PROBE_H_

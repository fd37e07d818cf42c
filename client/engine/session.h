// Numbers of the writes of one client in one group: which are out, what the
// floor is, and whether another may begin. A value, no threads.
//
// The server remembers the answers of a session from its floor on and refuses
// sequences too far above it, so the span of what is out stays below
// kSessionSpan, half of the server's window, and urgent writes may go half as
// far again. Large values that are out stay below kSessionLargeBytes, half of
// what the server keeps of old values.
#ifndef KV739_CLIENT_ENGINE_SESSION_H_
#define KV739_CLIENT_ENGINE_SESSION_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <utility>
#include <vector>

#include "kv/base/types.h"

namespace kv739::client {

inline constexpr uint64_t kSessionSpan = 4096;
inline constexpr uint64_t kSessionLargeBytes = 8 << 20;

class SessionTracker {
 public:
  // Starts over with this session, given by the group.
  void Open(kv::SessionId session);
  // Forgets the session; what is out keeps its numbers, but they mean nothing
  // here any more.
  void Close();

  bool is_open() const { return session_ != 0; }
  kv::SessionId session() const { return session_; }
  // `large_bytes`: the size of the write's value if that is large, or 0.
  bool CanBegin(uint32_t large_bytes = 0, bool urgent = false) const {
    return is_open() &&
           out_.size() < kSessionSpan + (urgent ? kSessionSpan / 2 : 0) &&
           (large_bytes == 0 || large_bytes_ == 0 ||
            large_bytes_ + large_bytes <= kSessionLargeBytes);
  }
  // The next sequence, from 1; it is out until it ends. CanBegin() must hold.
  kv::Sequence Begin(uint32_t large_bytes = 0);
  // The write is answered or given up, and will not be sent again. Ignored
  // when it is of another session.
  void End(kv::SessionId session, kv::Sequence sequence);
  // Lowest sequence that is out; the next one to be given when none is.
  kv::Sequence Floor() const { return floor_; }

 private:
  kv::SessionId session_ = 0;
  kv::Sequence floor_ = 1;
  // For [floor_, floor_ + size): the large bytes of a write that is out.
  std::deque<std::optional<uint32_t>> out_;
  uint64_t large_bytes_ = 0;  // their sum
};

// The last floors of the sessions that were closed most recently because they
// were full.
class FullSessions {
 public:
  void Add(kv::SessionId session, kv::Sequence floor);
  std::optional<kv::Sequence> LastFloorOf(kv::SessionId session) const;

 private:
  // A group has room for at most four full sessions, and evicts the others.
  static constexpr size_t kMaxRemembered = 16;

  std::vector<std::pair<kv::SessionId, kv::Sequence>> floors_;  // oldest first
};

}  // namespace kv739::client

#endif  // KV739_CLIENT_ENGINE_SESSION_H_

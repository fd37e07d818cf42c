// What TCP is told about connections with clients and peers, and asked about
// the host at the other end (tcp(7)).
#ifndef KV739_SERVER_TCP_OPTIONS_H_
#define KV739_SERVER_TCP_OPTIONS_H_

#include <cstdint>

#include "absl/time/time.h"

namespace kv739::server {

// What is sent and not taken by then ends a connection, be its host gone or its
// program not reading. A program that is paused for some seconds, or that has a
// slow disk to write to, keeps its connection.
inline constexpr absl::Duration kMaxUntaken = absl::Seconds(20);

// Of a connection on which nothing is said. The kernel at the other end answers
// by itself, so a program that is busy or paused loses nothing by its silence;
// without an answer within kMaxUntaken the connection ends.
inline constexpr absl::Duration kAskAfter = absl::Seconds(10);
inline constexpr absl::Duration kAskAgainAfter = absl::Seconds(5);

// What is written leaves at once; all of the above.
void SetTcpOptions(int fd);

// Tells a host that is gone from one whose program merely does not read: that
// one's kernel still answers what is sent.
class AnswerWatch {
 public:
  // Longer than the kernel takes to send again what was lost, several times.
  static constexpr absl::Duration kPatience = absl::Milliseconds(2'500);

  // To be asked every half a second or so. True: for kPatience there was no
  // answer to what was sent.
  bool Gone(int fd, uint64_t now_nanos);

  // What the kernel knows of a connection.
  struct Sent {
    bool under_way = false;     // not acknowledged
    uint64_t last_nanos = 0;    // how long ago something was sent, ...
    uint64_t answer_nanos = 0;  // ... and something acknowledged, if only with
                                // "no room"
  };
  bool Gone(const Sent& sent, uint64_t now_nanos);

 private:
  uint64_t waits_since_ = 0;  // 0: for nothing
};

}  // namespace kv739::server

#endif  // KV739_SERVER_TCP_OPTIONS_H_

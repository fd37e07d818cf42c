// A member is the process that answers at its address. Its identity is a file,
// which a cloned machine has too, so an incoming connection must also be shown
// to come from that process. The transport and the simulator share this rule.
#ifndef KV739_SERVER_PEER_MEMBER_CHECK_H_
#define KV739_SERVER_PEER_MEMBER_CHECK_H_

#include <cstdint>

#include "raft/planted.h"

namespace kv739::server {

struct CallingProcess {
  uint64_t process = 0;  // its random number; 0: of a release without them
  bool on_members_host = false;  // it calls from an IP address of the member
};

// Whether the caller must wait until a connection to the member's address has
// found its process. `known_process` has been admitted as this member before.
inline bool NeedsProbe(const CallingProcess& caller, uint64_t known_process) {
  return caller.process != 0 && caller.process != known_process &&
         !caller.on_members_host && !KV739_PLANTED(I2_copy_is_admitted);
}

// Whether `process` may give the member another address. `connected_process` is
// the one that is connected as this member now, or 0.
inline bool MayMove(uint64_t process, uint64_t connected_process) {
  return connected_process == 0 || connected_process == process ||
         KV739_PLANTED(I2_copy_moves_the_member);
}

}  // namespace kv739::server

#endif  // KV739_SERVER_PEER_MEMBER_CHECK_H_

// Finds out whether a certain server answers at its address, by connecting as
// lib739kv does and reading the hello (docs/internals/client_protocol.md).
#ifndef KV739_SERVER_PEER_HELLO_PROBE_H_
#define KV739_SERVER_PEER_HELLO_PROBE_H_

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "kv/net/socket.h"
#include "kv/net/tls.h"
#include "raft/types.h"
#include "server/net/poller.h"
#include "server/peer/transport.h"

namespace kv739::server {

struct ProbeTarget {
  std::vector<SocketAddress> addresses;
  std::shared_ptr<TlsContext> tls;  // null: plaintext
  uint64_t cluster_id = 0;
  raft::NodeId node;
  uint64_t process = 0;   // 0: any
  std::string name = {};  // that has the addresses
};

// In the poller's thread. `done` gets OK if one address leads to the target,
// and otherwise the last failure. It is not called if the poller stops first.
void ProbeHello(Poller* poller, ProbeTarget target, Transport::ProbeDone done);

}  // namespace kv739::server

#endif  // KV739_SERVER_PEER_HELLO_PROBE_H_

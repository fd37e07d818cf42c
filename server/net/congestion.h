// Asks the kernel whether a connection's packets queue in the network.
#ifndef KV739_SERVER_NET_CONGESTION_H_
#define KV739_SERVER_NET_CONGESTION_H_

namespace kv739::server {

// True if the path, in either direction, now delays what is sent on this TCP
// socket. A peer that is slow to read or to respond does not count.
// `slightly`: a short queue is enough, although it may be noise.
bool IsPathCongested(int fd, bool slightly);

// Makes the next close() discard what the socket has not delivered.
void ResetOnClose(int fd);

}  // namespace kv739::server

#endif  // KV739_SERVER_NET_CONGESTION_H_

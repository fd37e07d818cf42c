// The embedded client's link to its own server: no socket and no encoding. The
// dispatcher has already checked the permission of every request on it.
//
// Operations are submitted by `thread`, because whoever submits may have to run
// a loop, and an HTTP thread must stay free for probes. Results go to the
// client from the thread that has them.
#ifndef KV739_SERVER_REQUEST_LOCAL_LINK_H_
#define KV739_SERVER_REQUEST_LOCAL_LINK_H_

#include <functional>
#include <memory>

#include "client/link/link.h"
#include "server/membership/map_holder.h"
#include "server/net/poller.h"
#include "server/request/call_forwarder.h"

namespace kv739::server {

// All stay valid until the link is stopped and `thread` has ended.
struct LocalServer {
  Poller* thread = nullptr;
  const MapHolder* maps = nullptr;
  SubmitLocally submit;
  // The owner of the session that an operation opens or writes in.
  std::function<kv::SessionCaller(const client::Operation&)> session_caller;
};

std::unique_ptr<client::Link> MakeLocalLink(LocalServer server,
                                            client::NodeIndex node,
                                            client::Link::Owner* owner);

}  // namespace kv739::server

#endif  // KV739_SERVER_REQUEST_LOCAL_LINK_H_

// Stopping a server, by one call on a channel of its own that is watched
// until nothing answers there any more. Its process may be flushing for a while
// yet; where a supervisor of this host runs it, that is waited for too.
#include <algorithm>
#include <chrono>

#include "absl/strings/str_cat.h"
#include "client/admin/servers.h"
#include "client/runtime/client.h"
#include "proto/grpc_clock.h"

namespace kv739::client {
namespace {

using Clock = std::chrono::steady_clock;

// Waits until the channel has a connection or could not make one, and says
// which; nothing when the deadline came first.
std::optional<bool> Connects(grpc::Channel* channel,
                             Clock::time_point deadline) {
  while (true) {
    const grpc_connectivity_state state = channel->GetState(true);
    if (state == GRPC_CHANNEL_READY) return true;
    if (state == GRPC_CHANNEL_TRANSIENT_FAILURE) return false;
    if (!channel->WaitForStateChange(state, At(deadline))) return std::nullopt;
  }
}

// True once no connection can be made.
bool WaitUntilGone(grpc::Channel* channel, Clock::time_point deadline) {
  while (true) {
    const std::optional<bool> connected = Connects(channel, deadline);
    if (!connected) return false;
    if (!*connected) return true;
    if (!channel->WaitForStateChange(GRPC_CHANNEL_READY, At(deadline))) {
      return false;
    }
  }
}

}  // namespace

int Client::Die(const std::string& server, bool clean, int timeout_ms,
                std::string* message) {
  auto address = kv::Address::Parse(server);
  // Known from the file, from the map that this client has, or from the newest
  // one that a server has.
  bool known = address.ok() && (file_map_.FindNode(*address) != nullptr ||
                                KnownMap().FindNode(*address) != nullptr);
  if (timeout_ms == 0) timeout_ms = options_.timeout_ms;
  Servers servers(this, timeout_ms);
  const auto rejected = [&] {
    return !servers.Refresh() && servers.RejectsClient(message);
  };
  if (!known || !Cluster()) {
    if (rejected()) return KV739_E_DENIED;
    if (!known) address = servers.Find(server);
    known =
        known || (address.ok() && servers.map().FindNode(*address) != nullptr);
    if (!known) return UnknownServer(server, servers.map(), message);
  }
  const std::string name = address->ToString();
  const Clock::time_point deadline =
      Clock::now() + std::chrono::milliseconds(timeout_ms);
  auto channel = servers.cluster().ChannelTo(name);
  std::optional<bool> connected = Connects(channel.get(), deadline);
  if (connected == false) {
    if (rejected()) return KV739_E_DENIED;
    // Where TLS is only preferred, that may have found the way that works.
    channel = servers.cluster().ChannelTo(name);
    connected = Connects(channel.get(), deadline);
  }
  if (connected != true) {
    *message = absl::StrCat("server ", name,
                            " cannot be reached; it may already be stopped");
    return KV739_E_UNAVAILABLE;
  }
  v1::DieRequest request;
  request.set_clean(clean);
  v1::DieResponse response;
  std::vector<admin::Rpc> call = {{name, &request, &response}};
  const auto send = [&] {
    servers.cluster().CallAll(&call,
                              {absl::FromChrono(deadline - Clock::now())});
  };
  send();
  // This client may have missed a new generation.
  if (call.front().stranger && servers.Refresh()) send();
  const absl::Status& status = call.front().status;
  if (call.front().stranger) return Refusal(name, status, message);
  // It may be gone before its answer is out.
  if (!status.ok() && status.code() != absl::StatusCode::kUnavailable) {
    *message = absl::StrCat("server ", name, ": ", status.message());
    switch (status.code()) {
      case absl::StatusCode::kUnauthenticated:
        rejected();  // for the message that every other call gives
        return KV739_E_DENIED;
      case absl::StatusCode::kPermissionDenied:
        return KV739_E_DENIED;
      case absl::StatusCode::kDeadlineExceeded:
        return KV739_E_TIMEOUT;
      default:
        return KV739_E_INTERNAL;
    }
  }
  bool gone = WaitUntilGone(channel.get(), deadline);
  if (gone) {
    const auto left =
        std::chrono::ceil<std::chrono::milliseconds>(deadline - Clock::now());
    Servers pauses(this, std::max<int>(1, static_cast<int>(left.count())));
    while ((RunsUnderSupervisor(KnownMap().cluster_id, *address) ||
            RunsUnderSupervisor(file_map_.cluster_id, *address)) &&
           (gone = pauses.Pause())) {
    }
  }
  if (gone) return KV739_OK;
  *message = status.ok()
                 ? absl::StrCat(
                       "server ", name,
                       " is shutting down but did not exit before the deadline")
                 : absl::StrCat("server ", name, ": ", status.message());
  return status.ok() ? KV739_E_TIMEOUT : KV739_E_UNAVAILABLE;
}

}  // namespace kv739::client

#include "server/rpc/failed_clients.h"

#include <utility>

#include "server/rpc/grpc_connections.h"

namespace kv739::server {
namespace {

std::string HostOfPeer(const std::string& peer) {
  return peer.substr(0, peer.rfind(':'));
}

}  // namespace

void FailedClients::SetRecording(bool recording) {
  recording_ = recording;
  if (recording) return;
  const std::lock_guard lock(mutex_);
  failed_.clear();
  sent_away_.clear();
  refusals_.clear();
}

void FailedClients::Add(absl::string_view peer) {
  std::string address = CanonicalPeer(peer);
  const std::lock_guard lock(mutex_);
  // Calls that were in flight at the GOAWAY fail after their client has left.
  if (!sent_away_.contains(address)) failed_.insert(std::move(address));
}

void FailedClients::OnGoAway() {
  const std::lock_guard lock(mutex_);
  refusals_.clear();
  sent_away_ = std::exchange(failed_, {});
  for (const std::string& peer : sent_away_) refusals_.insert(HostOfPeer(peer));
}

bool FailedClients::TakeRefusal(absl::string_view address) {
  const std::lock_guard lock(mutex_);
  return !refusals_.extract(HostOfPeer(CanonicalPeer(address))).empty();
}

}  // namespace kv739::server

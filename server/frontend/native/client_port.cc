#include "server/frontend/native/client_port.h"

#include <algorithm>
#include <utility>

#include "server/rpc/cluster_service.h"

namespace kv739::server {

ClientPort::ClientPort(std::shared_ptr<RpcShared> shared, Clock* clock,
                       const Dispatcher* dispatcher, Options options)
    : shared_(std::move(shared)),
      clock_(clock),
      dispatcher_(dispatcher),
      options_(std::move(options)) {
  poller_.SetTurnEnd([this] { EndTurn(); });
  poller_.Start();
}

ClientPort::~ClientPort() { Stop(); }

void ClientPort::Accept(Stream stream, SharedPool::Place place) {
  poller_.Post([this, stream = std::move(stream),
                place = std::move(place)]() mutable {
    if (stopping_) return;
    auto connection = std::make_shared<ClientConnection>(
        this, std::move(stream), shared_, options_.limits, std::move(place));
    connections_.insert(connection);
    connection->Start();
  });
}

void ClientPort::Start(RequestHandler* handler) {
  poller_.Post([this, handler] {
    handler_ = handler;
    CheckConnections();
  });
}

void ClientPort::CheckConnections() {
  poller_.After(absl::Nanoseconds(SendBudget::kStalledNanos),
                [this] { CheckConnections(); });
  const bool is_scarce = options_.limits.events->IsScarce();
  const auto connections = connections_;
  for (const auto& connection : connections) {
    connection->CheckCaller();
    if (!is_scarce || !connection->IsStalled()) continue;
    connection->End(absl::ResourceExhaustedError(
        "unread watch events use too much memory"));
  }
}

void ClientPort::BeginStop() {
  poller_.Post([this] {
    stopping_ = true;
    const auto connections = connections_;
    for (const auto& connection : connections) connection->BeginStop();
  });
}

void ClientPort::SendClientsAway() {
  poller_.Post([this] {
    const auto connections = connections_;
    for (const auto& connection : connections) connection->SendAway();
  });
}

void ClientPort::Stop() {
  poller_.Stop();
  const auto connections = std::exchange(connections_, {});
  for (const auto& connection : connections) {
    connection->End(absl::CancelledError("the server is stopping"));
  }
  batch_.Truncate(0);
}

void ClientPort::EndTurn() {
  if (handler_ != nullptr) dispatcher_->Submit(&batch_);
}

void ClientPort::OnEnded(ClientConnection* connection,
                         const absl::Status& /*why*/) {
  OnUnfinished(connection, 0);
  connections_.erase(connection->shared_from_this());
}

void ClientPort::OnUnfinished(ClientConnection* connection, size_t bytes) {
  auto held = std::find_if(
      unfinished_.begin(), unfinished_.end(),
      [connection](const auto& entry) { return entry.first == connection; });
  if (held == unfinished_.end())
    held = unfinished_.emplace(held, connection, 0);
  unfinished_bytes_ += bytes - std::exchange(held->second, bytes);
  if (bytes == 0) {
    unfinished_.erase(held);
    return;
  }
  // End() comes back here with 0.
  while (unfinished_bytes_ > options_.limits.max_unfinished_bytes) {
    unfinished_.front().first->End(
        absl::ResourceExhaustedError("incomplete frames use too much memory"));
  }
}

std::string ClientPort::Hello(const v1::ClientHello& client) const {
  v1::ServerHello hello;
  hello.set_cluster_id(options_.cluster_id);
  hello.set_node(options_.node.value());
  hello.set_address(options_.address);
  hello.set_feature_level(kv::kFeatureLevel);
  hello.set_process(options_.process);
  hello.set_generation(options_.generation);
  if (handler_ == nullptr) return hello.SerializeAsString();
  const std::shared_ptr<const kv::ClusterMap> map = handler_->map();
  hello.set_generation(map->generation);
  if (!client.groups().empty()) {
    const kv::NodeInfo* const leader =
        map->FindNode(handler_->LeaderOf(raft::GroupId(client.groups(0))));
    if (leader != nullptr && leader->id != options_.node) {
      hello.set_leader(leader->address.ToString());
    }
  }
  return hello.SerializeAsString();
}

std::string ClientPort::Map(const Caller& caller) const {
  if (handler_ == nullptr) return "";
  v1::GetMapResponse map;
  EncodeMap(*handler_->map(), &map, caller);
  return map.SerializeAsString();
}

}  // namespace kv739::server

#include "server/replica/move/move_peers.h"

#include <cstddef>

#include "absl/algorithm/container.h"

namespace kv739::server {

void MovePeers::Poll(const kv::ClusterMap& map, const PaceRequest& request,
                     uint64_t now, Requests* requests) {
  const kv::GroupInfo* source = map.FindGroup(request.group);
  const kv::GroupInfo* destination = map.FindGroup(request.destination);
  if (source == nullptr || destination == nullptr) return;
  if (request.group != sent_.group) {
    leader_ = raft::NodeId();
  } else if (now < poll_at_ && request.limit == sent_.limit) {
    return;
  }
  sent_ = request;
  poll_at_ = now + poll_ticks_;
  const auto in_source = [&](raft::NodeId node) {
    return absl::c_linear_search(source->members, node);
  };
  std::erase_if(unanswered_,
                [&](const auto& entry) { return !in_source(entry.first); });
  for (raft::NodeId node : source->members) {
    unanswered_.try_emplace(node, now);
    requests->emplace_back(node, request);
  }
  for (raft::NodeId node : destination->members) {
    if (in_source(node)) continue;
    requests->emplace_back(node, PaceRequest{request.destination, request.move,
                                             request.destination});
  }
}

void MovePeers::OnReport(raft::NodeId from, const PaceReport& report,
                         uint64_t now) {
  unanswered_.erase(from);
  if (report.clients_busy) busy_until_ = now + valid_ticks_;
  if (report.move != sent_.move) return;
  if (report.slows_writers) slows_until_ = now + valid_ticks_;
  if (report.leads_source) leader_ = from;
}

std::vector<raft::NodeId> MovePeers::Rank(std::vector<raft::NodeId> members,
                                          uint64_t first, uint64_t now) const {
  if (members.empty()) return members;
  std::rotate(members.begin(),
              members.begin() + static_cast<ptrdiff_t>(first % members.size()),
              members.end());
  std::stable_partition(members.begin(), members.end(), [&](raft::NodeId node) {
    const auto it = unanswered_.find(node);
    return it == unanswered_.end() || now < it->second + 2 * poll_ticks_;
  });
  return members;
}

}  // namespace kv739::server

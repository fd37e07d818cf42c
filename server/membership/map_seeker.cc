#include "server/membership/map_seeker.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "absl/random/random.h"
#include "server/log/logging.h"

namespace kv739::server {

MapSeeker::MapSeeker(Parts parts) : parts_(std::move(parts)) {}

MapSeeker::~MapSeeker() {
  stop_.Notify();
  if (thread_.joinable()) thread_.join();
}

void MapSeeker::Start() {
  thread_ = std::thread([this] {
    AskAtStart();
    absl::BitGen random;
    // Otherwise all servers would ask the same member of group 0 at once.
    next_ = absl::Uniform<uint32_t>(random);
    while (!stop_.WaitForNotificationWithTimeout(
        Pause() * absl::Uniform(random, 0.8, 1.2)))
      Round();
  });
}

absl::Duration MapSeeker::Pause() const {
  constexpr size_t kServersPerPause = 10;
  constexpr size_t kMostPauses = 30;
  return kPause *
         std::clamp<size_t>(parts_.maps->Get()->nodes.size() / kServersPerPause,
                            1, kMostPauses);
}

bool MapSeeker::IsDisconnectedNeighbor(const kv::NodeInfo& node) const {
  return node.id != parts_.self && node.state != kv::NodeState::kLeft &&
         parts_.is_neighbor(node.id) && !parts_.connected(node.id);
}

// Servers that a recovery has declared lost may come back together, and have a
// majority of their old map.
void MapSeeker::AskAtStart() {
  constexpr int kMostQuestions = 16;
  const MapHolder::Map map = parts_.maps->Get();
  if (map->generation == 0 ||
      stop_.WaitForNotificationWithTimeout(kPause / 4)) {
    return;
  }
  int questions = 0;
  for (const kv::NodeInfo& node : map->nodes) {
    if (!IsDisconnectedNeighbor(node)) continue;
    if (++questions > kMostQuestions || stop_.HasBeenNotified()) return;
    auto answer = parts_.inquire(node.address, kTimeout);
    if (answer.ok() &&
        parts_.maps->Offer(
            std::make_shared<const kv::ClusterMap>(*std::move(answer)))) {
      return;
    }
  }
}

void MapSeeker::OfferMap(const kv::ClusterMap& map) {
  for (size_t i = 0; i < map.nodes.size(); ++i) {
    const kv::NodeInfo& node = map.nodes[next_offer_++ % map.nodes.size()];
    if (IsDisconnectedNeighbor(node)) return parts_.offer(node.address, map);
  }
}

// Whom to ask; nobody when a majority of the others is connected.
std::vector<kv::Address> MapSeeker::Missing(const kv::ClusterMap& map) const {
  std::vector<kv::Address> missing;
  size_t others = 0;
  const kv::NodeInfo* self = map.FindNode(parts_.self);
  const auto add = [&](const kv::Address& address) {
    const bool own = self != nullptr && self->address == address;
    if (!own &&
        std::find(missing.begin(), missing.end(), address) == missing.end()) {
      missing.push_back(address);
    }
  };
  for (const kv::NodeInfo& node : map.nodes) {
    if (node.id == parts_.self || node.state == kv::NodeState::kLeft) continue;
    if (!parts_.is_neighbor(node.id)) continue;
    ++others;
    if (!parts_.connected(node.id)) add(node.address);
  }
  if (2 * missing.size() <= others && others > 0) return {};
  // All neighbors may have been replaced.
  for (const kv::NodeInfo& node : map.nodes) {
    if (node.id != parts_.self && node.state != kv::NodeState::kLeft &&
        !parts_.is_neighbor(node.id)) {
      missing.push_back(node.address);
    }
  }
  for (const kv::Address& address : parts_.others) {
    if (map.FindNode(address) == nullptr) add(address);
  }
  return missing;
}

bool MapSeeker::Round() {
  const MapHolder::Map map = parts_.maps->Get();
  if (map->epoch > 1) OfferMap(*map);  // no server has an older one than 1
  if (stop_.HasBeenNotified()) return false;
  const std::vector<kv::Address> missing = Missing(*map);
  if (missing.empty()) {
    rounds_alone_ = 0;
    return false;
  }
  if (++rounds_alone_ % kRoundsPerWarning == 0) {
    LogWarn(
        EventType::kServer,
        "not connected to a majority of the other servers in the cluster map "
        "of epoch ",
        map->epoch, "; requesting a newer map from them");
  }
  auto answer = parts_.inquire(missing[next_++ % missing.size()], timeout_);
  // A TLS handshake that times out is wasted.
  timeout_ = absl::IsDeadlineExceeded(answer.status())
                 ? std::min(2 * timeout_, kLongestTimeout)
                 : kTimeout;
  if (!answer.ok()) return false;
  return parts_.maps->Offer(
      std::make_shared<const kv::ClusterMap>(*std::move(answer)));
}

}  // namespace kv739::server

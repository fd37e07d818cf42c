#include "client/engine/session.h"

#include <utility>

#include "raft/planted.h"

namespace kv739::client {

void SessionTracker::Open(kv::SessionId session) {
  session_ = session;
  floor_ = 1;
  out_.clear();
  large_bytes_ = 0;
}

void SessionTracker::Close() { Open(0); }

kv::Sequence SessionTracker::Begin(uint32_t large_bytes) {
  if (KV739_PLANTED(V1_client_sends_all_large_writes)) large_bytes = 0;
  out_.emplace_back(large_bytes);
  large_bytes_ += large_bytes;
  return floor_ + out_.size() - 1;
}

void SessionTracker::End(kv::SessionId session, kv::Sequence sequence) {
  if (session != session_ || sequence < floor_ ||
      sequence >= floor_ + out_.size()) {
    return;
  }
  large_bytes_ -= std::exchange(out_[sequence - floor_], {}).value_or(0);
  while (!out_.empty() && !out_.front().has_value()) {
    out_.pop_front();
    ++floor_;
  }
}

void FullSessions::Add(kv::SessionId session, kv::Sequence floor) {
  if (floors_.size() == kMaxRemembered) floors_.erase(floors_.begin());
  floors_.emplace_back(session, floor);
}

std::optional<kv::Sequence> FullSessions::LastFloorOf(
    kv::SessionId session) const {
  for (const auto& [id, floor] : floors_) {
    if (id == session) return floor;
  }
  return std::nullopt;
}

}  // namespace kv739::client

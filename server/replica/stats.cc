#include "server/replica/stats.h"

namespace kv739::server {

void LoopStats::Merge(const LoopStats& other, kv::Action action) {
  for (const bool variant : {false, true}) {
    const size_t kind = kv::Label{action, variant}.index();
    latency_us[kind].Merge(other.latency_us[kind]);
    for (size_t code = 0; code < kv::kCodes.size(); ++code) {
      replies[kind][code] += other.replies[kind][code];
    }
  }
}

void LoopStats::Merge(const LoopStats& other) {
  for (const kv::Action action : kv::kActions) Merge(other, action);
  proposals_per_turn.Merge(other.proposals_per_turn);
  entries_per_apply.Merge(other.entries_per_apply);
  reads_per_round.Merge(other.reads_per_round);
  peer_messages_received += other.peer_messages_received;
  peer_messages_sent += other.peer_messages_sent;
  peer_messages_dropped += other.peer_messages_dropped;
  apply_stalls += other.apply_stalls;
  leader_moves += other.leader_moves;
  move_unserved_us.Merge(other.move_unserved_us);
}

}  // namespace kv739::server

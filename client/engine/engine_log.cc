// What the engine tells of itself: counters and lines for the program's log.
#include <utility>

#include "client/engine/engine.h"

namespace kv739::client {
namespace {

kv739_outcomes* OutcomesOf(const kv::Request& request, kv739_stats* stats) {
  const kv::Action action = request.action;
  const bool conditional = request.IsConditional();
  if (action == kv::Action::kGet) return &stats->get;
  if (action == kv::Action::kPut)
    return conditional ? &stats->cas : &stats->put;
  if (action == kv::Action::kDelete) {
    return conditional ? &stats->delete_if : &stats->del;
  }
  if (action == kv::Action::kAppend) return &stats->append;
  return request.IsPaged() ? &stats->scan : &stats->other;
}

}  // namespace

void Engine::Count(const Operation& operation) {
  kv739_outcomes* const all = OutcomesOf(operation.request, &stats_);
  const int code = operation.code();
  ++(code >= 0                 ? all->done
     : code == KV739_E_UNKNOWN ? all->unknown
                               : all->failed);
}

kv739_stats Engine::Stats() const {
  kv739_stats stats = stats_;
  stats.in_flight = pending_ - background_;
  return stats;
}

void Engine::Log(int level, std::string text) {
  if (level <= log_level_ && !closed_)
    effects_.log.push_back({level, std::move(text)});
}

std::optional<NodeIndex> Engine::Reader(const OperationPtr& read) {
  const raft::GroupId group = read->group;
  if (pending_ == 1 || read->request.IsPaged() ||
      ++reads_of_turn_ == kReadsPerReplica) {
    reads_of_turn_ = 0;
    ++reader_turn_;
  }
  for (const bool in_zone : {true, false}) {
    if (in_zone && options_.zone.empty()) continue;
    for (size_t left = router_.MemberCount(group); left > 0;
         --left, ++reader_turn_) {
      const auto node = router_.Member(group, reader_turn_);
      if (in_zone && router_.ZoneOf(*node) != options_.zone) continue;
      if (read->view && std::ranges::count(read->view->lacking, *node) > 0)
        continue;
      ServerHealth& health = router_.health(*node);
      if (health.state() == ServerHealth::State::kUp) return node;
      // Waiting for a server that is still frozen would cost a timeout.
      if (health.TakeProbe(now_)) AddAttempt(read, *node);
    }
  }
  // All have failed: the next try goes to another.
  return router_.Member(group, ++reader_turn_);
}

}  // namespace kv739::client

// The network's part in the faults of world_health.h.
#include <algorithm>
#include <utility>
#include <variant>

#include "absl/strings/str_cat.h"
#include "server/peer/member_check.h"
#include "tests/simulation/machine/sim_net.h"
#include "tests/simulation/machine/sim_server.h"
#include "tests/simulation/world.h"

namespace kv739::world {

std::shared_ptr<const kv::ClusterMap> SimNet::StrangerAt(int server) const {
  return calm_ ? nullptr : addresses_[server].stranger;
}

uint64_t SimNet::Backlog(int from, int to) const {
  const Link& link = LinkOf(from, to);
  return link.bytes_per_s == 0 ? 0
                               : link.free - std::min(link.free, world_->now());
}

bool SimNet::IsCongested(int a, int b) const {
  const auto delay = [this](const Link& link) {
    return link.slow + link.free - std::min(link.free, world_->now());
  };
  return !calm_ &&
         delay(LinkOf(a, b)) + delay(LinkOf(b, a)) > 10 * kMillisecond;
}

void SimNet::Reset(int a, int b) {
  world_->queue().Add(world_->now(), [=, this] {
    for (Link* const link : {&LinkOf(a, b), &LinkOf(b, a)}) {
      link->free = link->last = 0;
    }
    Lose(a, b);
  });
}

void SimNet::Limit(int from, int to, uint64_t bytes_per_s, uint64_t nanos) {
  if (std::exchange(LinkOf(from, to).bytes_per_s, bytes_per_s) == 0) {
    WatchBacklog(from, to, world_->now() + nanos);
  }
}

void SimNet::LimitAll(uint64_t bytes_per_s, uint64_t nanos) {
  for (int from = 0; from < servers_; ++from) {
    for (int to = 0; to < servers_; ++to) {
      if (from != to) Limit(from, to, bytes_per_s, nanos);
    }
  }
}

// As server::PeerConnection, which reports a backlog at both ends.
void SimNet::WatchBacklog(int from, int to, uint64_t until) {
  constexpr uint64_t kHeartbeatNanos = 100 * kMillisecond;
  Link& link = LinkOf(from, to);
  if (calm_ || world_->now() >= until) {
    // Arrivals are scheduled already, so what still waits has to be dropped.
    link.bytes_per_s = link.free = link.last = 0;
    return Lose(from, to);
  }
  SimServer* const sender = world_->servers()[from].get();
  SimServer* const receiver = world_->servers()[to].get();
  if (link.free > world_->now() + kHeartbeatNanos &&
      ConnectionOf(from, to).up && !CutOff(from, to) && sender->running() &&
      receiver->running() && !sender->paused() && !receiver->paused()) {
    ++world_->result().backlogs;
    for (const auto& [self, peer] :
         {std::pair(sender, receiver), std::pair(receiver, sender)}) {
      self->Deliver(
          [host = self->host(), id = peer->id()] { host->OnPeerBacklog(id); });
    }
  }
  world_->queue().Add(world_->now() + kHeartbeatNanos,
                      [=, this] { WatchBacklog(from, to, until); });
}

void SimNet::CheckSentOnce(int from, int to, const PeerBatch& batch) {
  for (const server::GroupMessage& m : batch.messages) {
    const auto* append = std::get_if<raft::AppendEntries>(&m.message);
    if (append == nullptr || append->entries.empty()) continue;
    raft::LogPosition& last = LinkOf(from, to).sent[m.group];
    if (last.term == append->term && append->previous.index < last.index) {
      world_->checks().Fail(absl::StrCat("P43 server ", from, " sends entry ",
                                         append->previous.index.value() + 1,
                                         " of group ", m.group.value(),
                                         " to server ", to, " again"));
    }
    last = {append->term, append->previous.index + append->entries.size()};
  }
}

void SimNet::CallAsCopy(int original, int peer) {
  Connection& connection = ConnectionOf(original, peer);
  if (!connection.up) return;
  // A probe of the member's address finds the original's process, or none.
  const uint64_t known = world_->servers()[original]->life();
  if (server::NeedsProbe({.process = random_.Next(), .on_members_host = false},
                         known)) {
    ++world_->result().copies_rejected;
    return;
  }
  connection.copy = original;
}

// The clone has a disk of its own, which the cluster will lose.
void SimNet::AnswerAsCopy(int copy, int peer, const PeerBatch& batch) {
  std::vector<server::GroupMessage> answers;
  for (const server::GroupMessage& m : batch.messages) {
    if (const auto* append = std::get_if<raft::AppendEntries>(&m.message)) {
      answers.push_back(
          {m.group, raft::AppendEntriesResponse{
                        append->term,
                        true,
                        append->previous.index + append->entries.size(),
                        {}}});
    }
  }
  SimServer* const leader = world_->servers()[peer].get();
  leader->After(0, [leader, id = world_->servers()[copy]->id(),
                    answers = std::move(answers)]() mutable {
    leader->host()->OnPeerMessages(id, std::move(answers));
  });
}

}  // namespace kv739::world

#include "tests/simulation/workloads/world_cuts.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <utility>
#include <variant>
#include <vector>

#include "absl/strings/str_cat.h"
#include "client/backup/cluster.h"
#include "kv/feed/feed_writer.h"
#include "server/replica/replica.h"
#include "tests/simulation/machine/sim_clients.h"
#include "tests/simulation/machine/sim_net.h"
#include "tests/simulation/workloads/world_applications.h"
#include "tests/simulation/workloads/world_requests.h"
#include "tests/simulation/world.h"

namespace kv739::world {
namespace {

// With a slow clock, and a write to the WAL that is in progress.
constexpr uint64_t kLongestPauseNanos = (kv::kMaxPauseMs + 70) * kMillisecond;
constexpr uint64_t kRoundNanos = backup::Cluster::kTimeoutMs * kMillisecond;
// Events that are proposed before the next trim is, unless a burst is larger.
constexpr uint64_t kFeedSlackBytes = 16'000;

template <typename Kind>
std::optional<Kind> BackupRequestOf(const kv::Request& request) {
  const auto* decoded = request.As<kv::BackupRequest>();
  if (!decoded || !std::holds_alternative<Kind>(*decoded)) return std::nullopt;
  return std::get<Kind>(*decoded);
}

}  // namespace

void Cuts::Send(kv::Request request, uint64_t timeout, SimProgram::Done done) {
  if (const auto hold = BackupRequestOf<kv::HoldFeed>(request)) {
    checks_.OnHoldSent(request.group, *hold);
  }
  if (BackupRequestOf<kv::MakeCut>(request)) {
    return AskForCut(std::move(request), timeout, std::move(done));
  }
  const auto round = BackupRequestOf<kv::CutRound>(request);
  if (!round) {
    return world_->clients().front()->Execute(
        std::move(request), nullptr,
        [this, done = std::move(done)](kv::Result result) {
          const auto answer = kv::DecodeBackupAnswer(result.value);
          if (answer && answer->facts) facts_ = *answer->facts;
          done(std::move(result));
        },
        timeout);
  }
  if (round->round == kv::CutRound::Round::kPause && !world_->calm() &&
      world_->now() >= held_until_) {
    Strike(request.group);
  }
  uint64_t leaves = std::max(held_until_, world_->now());
  // The program stalls between two requests of a round.
  if (world_->profile().has(Fault::kProgramFaults) && !world_->calm() &&
      random_.Chance(1, 40)) {
    leaves += random_.Below(400) * kMillisecond;
  }
  world_->queue().Add(leaves, [this, request = std::move(request), round,
                               timeout, done = std::move(done)]() mutable {
    SendRound(std::move(request), *round, timeout, done);
  });
}

void Cuts::AskForCut(kv::Request request, uint64_t timeout,
                     SimProgram::Done done) {
  // With points this frequent, rounds from outside leave no pause for a view.
  if (sends_rounds_ &&
      !(world_->calm() && world_->profile().has(Fault::kViews))) {
    const auto rounds = std::make_shared<Rounds>(
        Rounds{run_, BackupRequestOf<kv::MakeCut>(request)->checksum,
               facts_.generation, std::move(done)});
    rounds->run.Begin(facts_, random_.Next(), world_->now() / 1000);
    return SendNextRound(rounds);
  }
  // To the checks, the whole call is one round.
  const kv::CutRound round{kv::CutRound::Round::kAlone, random_.Next()};
  checks_.OnRoundSent(round);
  world_->clients().front()->Execute(
      std::move(request), nullptr,
      [this, round, done = std::move(done)](kv::Result result) {
        if (const auto answer = kv::DecodeBackupAnswer(result.value)) {
          for (const auto& [group, cut] : answer->cuts)
            checks_.OnRoundAnswered(group, round, {.cut = cut});
        }
        done(std::move(result));
      },
      timeout);
}

void Cuts::SendNextRound(const std::shared_ptr<Rounds>& rounds) {
  if (rounds->run.done()) return AnswerWithCut(*rounds);
  kv::CutRound round = rounds->run.Next();
  round.checksum = rounds->checksum;
  // The caller dies, and leaves the groups paused.
  if (round.round == kv::CutRound::Round::kRead && !world_->calm() &&
      world_->profile().has(Fault::kProgramFaults) && random_.Chance(1, 20)) {
    return rounds->done(kv::Failure(kv::Code::kUnavailable, "the caller died"));
  }
  const auto answers = std::make_shared<kv::CutRun::Answers>();
  const std::vector<raft::GroupId> groups = rounds->run.groups();
  for (const raft::GroupId group : groups) {
    Send(kv::BackupRequestFor(group, round), kRoundNanos,
         [this, rounds, answers, group,
          all = groups.size()](const kv::Result& got) {
           if (!answers->emplace(group, backup::AnswerOf(got)).second ||
               answers->size() < all) {
             return;
           }
           rounds->run.Add(*answers, world_->now() / 1000);
           SendNextRound(rounds);
         });
  }
}

void Cuts::AnswerWithCut(const Rounds& rounds) {
  run_ = rounds.run;
  kv::BackupAnswer answer;
  answer.rejection = std::string(run_.status().message());
  answer.retry_after_ms = static_cast<uint32_t>(run_.retry_after_ms());
  answer.generation = rounds.generation;
  if (run_.status().ok()) answer.cuts = run_.cuts();
  kv::Result result;
  result.value = kv::EncodeBackupAnswer(answer);
  rounds.done(std::move(result));
}

void Cuts::Strike(raft::GroupId group) {
  const Profile& p = world_->profile();
  if (p.has(Fault::kProgramFaults) && random_.Chance(1, 60)) {
    return program_.CrashAfter(random_.Between(1, 4));
  }
  if (p.has(Fault::kProgramFaults) && random_.Chance(1, 30)) {
    return program_.Stall(random_.Between(10, 600) * kMillisecond);
  }
  SimServer* const leader = world_->LeaderOf(group);
  if (p.has(Fault::kStrikes) && leader != nullptr && random_.Chance(1, 20)) {
    Depose(leader);
  }
}

// The leader and the program both sleep through an election.
void Cuts::Depose(SimServer* leader) {
  const uint64_t nanos = random_.Between(1'200, 1'900) * kMillisecond;
  world_->journal().Note("deposed before a cut", leader->index());
  const auto block = [world = world_, one = leader->index()](bool on) {
    const auto endpoints =
        static_cast<int>(world->servers().size() + world->clients().size());
    for (int other = 0; other < endpoints; ++other) {
      if (other == one) continue;
      world->net().Block(one, other, on);
      world->net().Block(other, one, on);
    }
  };
  block(true);
  leader->Pause(nanos);
  program_.Stall(nanos);
  held_until_ = world_->now() + nanos;
  world_->queue().Add(held_until_ + 300 * kMillisecond,
                      [block] { block(false); });
}

SimServer* Cuts::DeposedLeaderOf(raft::GroupId group) {
  const SimServer* const leader = world_->LeaderOf(group);
  for (const auto& server : world_->servers()) {
    const SeenReplica* const seen = server->Seen(group);
    if (seen != nullptr && seen->leader && server.get() != leader &&
        !server->paused()) {
      return server.get();
    }
  }
  return nullptr;
}

void Cuts::SendRound(kv::Request request, const kv::CutRound& round,
                     uint64_t timeout, const SimProgram::Done& done) {
  const raft::GroupId group = request.group;
  checks_.OnRoundSent(round);
  const auto answered = [this, group, round, done](kv::Result result) {
    const std::optional<kv::BackupAnswer> answer =
        result.ok() ? kv::DecodeBackupAnswer(result.value) : std::nullopt;
    const bool accepted = answer && answer->rejection.empty();
    world_->journal().Note("cut", group.value(),
                           static_cast<uint64_t>(round.round),
                           static_cast<uint64_t>(result.code), accepted);
    if (accepted) checks_.OnRoundAnswered(group, round, *answer);
    if (accepted && round.round == kv::CutRound::Round::kPause) {
      CheckPauseEnds(group);
    }
    done(std::move(result));
  };
  SimServer* const deposed = DeposedLeaderOf(group);
  if (deposed == nullptr) {
    return world_->clients().front()->Execute(std::move(request), nullptr,
                                              answered, timeout);
  }
  // As a client with an old idea of the leader would.
  SubmitDirectly(deposed, std::move(request), [this, answered](kv::Result got) {
    world_->queue().Add(world_->now() + kMillisecond,
                        [answered, got = std::move(got)] { answered(got); });
  });
  world_->queue().Add(world_->now() + timeout, [done] {
    done(kv::Failure(kv::Code::kUnavailable, "the leader does not respond"));
  });
}

// Sends a write, which the leader must answer or propose in time.
void Cuts::CheckPauseEnds(raft::GroupId group) {
  SimServer* const leader = world_->LeaderOf(group);
  // A write that waits for a slow disk would look like one that is paused.
  const Kinds slow_disks =
      KindsOf({Fault::kStall, Fault::kSlowSyncs, Fault::kSickServer});
  if (leader == nullptr || (world_->profile().faults & slow_disks).any() ||
      random_.Chance(1, 2)) {
    return;
  }
  // A deposed leader may have paused. Its successor holds all writes while it
  // compares the voters' dates, which takes a second if they differ.
  bool is_ready = false;
  leader->host()->ForEachReplica([&](const server::Replica& replica) {
    if (replica.group() == group) is_ready = !replica.Stats().catching_up;
  });
  if (!is_ready) return;
  const SeenReplica before = *leader->Seen(group);
  const auto answered = std::make_shared<bool>(false);
  kv::Request write;
  write.action = kv::Action::kOpenSession;
  write.group = group;
  SubmitDirectly(leader, std::move(write),
                 [answered](const kv::Result&) { *answered = true; });
  if (leader->paused()) return;
  leader->After(kLongestPauseNanos, [this, leader, group, before, answered,
                                     freezes = leader->pauses()] {
    // A process that was stopped has not had that time.
    if (leader->pauses() != freezes) return;
    const SeenReplica* const seen = leader->Seen(group);
    if (!*answered && seen != nullptr && seen->leader &&
        seen->term == before.term && seen->last == before.last &&
        seen->applied == seen->last) {
      world_->checks().Fail(absl::StrCat("P26 the pause of group ",
                                         group.value(), " does not end"));
    }
  });
}

void Cuts::CheckFeeds() {
  const Profile& p = world_->profile();
  // The feed is cut at marks, which lie a quarter of the bound apart.
  const uint64_t kept =
      std::max(p.feed_keep_bytes, p.feed_backup_bytes) * 3 / 2;
  const auto map = world_->NewestMap();
  for (size_t n = 0; map != nullptr && n < map->groups.size(); ++n) {
    const raft::GroupId group = map->groups[n].id;
    const kv::StateMachine* const state =
        world_->applications()->model().StateOf(group);
    if (state == nullptr) continue;
    const uint64_t bytes =
        state->feed().table().StoredBytes(state->feed().size());
    Feed& feed = feeds_[group];
    const uint64_t written = state->feed().size().bytes;
    if (written > feed.written) {
      feed.largest_burst = std::max(feed.largest_burst, written - feed.written);
    }
    feed.written = written;
    // A trim cannot split a burst, and a check may fall in the middle of one.
    const uint64_t bound =
        kept + std::max(kFeedSlackBytes, 2 * feed.largest_burst);
    // A change of leader delays a trim, so an excess counts only if it grows.
    const uint64_t before = std::exchange(feed.stored, bytes);
    if (before <= bound || bytes <= before) continue;
    world_->checks().Fail(absl::StrCat("P26 group ", group.value(), " keeps ",
                                       bytes, " bytes of events, more than ",
                                       bound));
  }
  world_->queue().Add(world_->now() + 200 * kMillisecond,
                      [this] { CheckFeeds(); });
}

}  // namespace kv739::world

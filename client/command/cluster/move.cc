// move: slots from group to group.
#include <algorithm>
#include <map>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "client/admin/report/move_view.h"
#include "client/admin/report/outages.h"
#include "client/command/base/progress.h"
#include "client/command/cluster/survey.h"
#include "client/command/commands.h"
#include "kv/base/types.h"

namespace kv739::command {
namespace {

using Json = nlohmann::ordered_json;

enum class Ending { kOpen, kMoved, kAborted };

struct Followed {
  MoveView move;
  Ending ending = Ending::kOpen;
};

// Moves that this run has begun, and what becomes of them.
class Follower {
 public:
  Follower(const v1::MoveSlotsResponse& begun, std::vector<MoveView> plan)
      : epoch_(begun.epoch()) {
    for (int i = 0; i < begun.moves_size(); ++i) {
      MoveView move;
      // Another change of the map may have come between.
      if (plan.size() == static_cast<size_t>(begun.moves_size())) {
        move = std::move(plan[i]);
      }
      move.id = begun.moves(i);
      moves_.push_back({std::move(move)});
    }
  }

  // True when something is new.
  bool Look(const ClusterAnswers& answers, const kv::ClusterFile& file) {
    answered_ = answers.map.has_value();
    // Of servers that do not know of the moves yet.
    if (!answers.map.has_value() || answers.map->epoch() < epoch_) return false;
    std::map<uint64_t, MoveView> open;
    ClusterView view = BuildView(answers, file);
    for (MoveView& move : view.moves) {
      open[move.id] = std::move(move);
    }
    const std::vector<uint64_t> owners = admin::OwnersOf(*answers.map);
    bool news = false;
    for (Followed& followed : moves_) {
      if (followed.ending != Ending::kOpen) continue;
      const auto found = open.find(followed.move.id);
      if (found != open.end()) {
        news = news || found->second.bytes != followed.move.bytes ||
               found->second.keys != followed.move.keys;
        followed.move = std::move(found->second);
        continue;
      }
      news = true;
      MoveView& move = followed.move;
      move.problem = ProblemOf(answers, move.id);
      followed.ending =
          !move.slots.empty() && owners[move.slots.front()] == move.from
              ? Ending::kAborted
              : Ending::kMoved;
    }
    return news;
  }

  size_t Count(Ending ending) const {
    return std::count_if(
        moves_.begin(), moves_.end(),
        [&](const Followed& followed) { return followed.ending == ending; });
  }
  const std::vector<Followed>& moves() const { return moves_; }
  // What the first open move waits for.
  std::string Wait() const {
    if (!answered_) return "no server has returned the cluster map";
    for (const Followed& followed : moves_) {
      if (followed.ending == Ending::kOpen) return MoveText(followed.move);
    }
    return "";
  }

 private:
  const uint64_t epoch_;
  std::vector<Followed> moves_;
  bool answered_ = true;  // at the last look
};

void AwaitEndings(const Context& context, ClusterClient* client,
                  Follower* follower) {
  Await(context, [&] {
    const bool news = follower->Look(client->Ask(kPerServer), client->file());
    if (follower->Count(Ending::kOpen) == 0) return Poll::kDone;
    return news ? Poll::kProgress : Poll::kWaiting;
  });
}

// The moves that get on, in one line; called again and again.
class Teller {
 public:
  explicit Teller(ClusterClient* client) : client_(client) {}
  std::string operator()() {
    ClusterView view = FetchView(client_);
    std::vector<MoveView>& moves = view.moves;
    const absl::Time now = SteadyNow();
    AddRates(before_, absl::ToDoubleSeconds(now - at_), &moves);
    at_ = now;
    before_ = moves;
    if (moves.empty()) return "waiting for the cluster map";
    const auto first =
        std::find_if(moves.begin(), moves.end(), [](const MoveView& move) {
          return move.begun || !move.blocked_by.empty();
        });
    std::string line = MoveText(first == moves.end() ? moves.front() : *first);
    if (moves.size() > 1) {
      absl::StrAppend(&line, "; and ", moves.size() - 1, " more");
    }
    return line;
  }

 private:
  ClusterClient* const client_;
  std::vector<MoveView> before_;
  absl::Time at_;
};

std::string EndingName(Ending ending) {
  switch (ending) {
    case Ending::kOpen:
      return "open";
    case Ending::kMoved:
      return "moved";
    case Ending::kAborted:
      return "given up";
  }
  return "";
}

std::string EndingText(const Followed& followed) {
  const MoveView& move = followed.move;
  if (followed.ending == Ending::kOpen) return MoveText(move);
  if (move.slots.empty()) return absl::StrCat("move ", move.id, " has ended");
  const std::string slots = Count(move.slots.size(), "slot");
  if (followed.ending == Ending::kMoved) {
    return absl::StrCat("move ", move.id, ": ", slots, " moved, group ",
                        move.from, " -> ", move.to);
  }
  return absl::StrCat("move ", move.id, " was aborted: ", slots,
                      move.slots.size() == 1 ? " stays" : " stay", " in group ",
                      move.from, move.problem.empty() ? "" : ": ",
                      move.problem);
}

void ShowEndings(const Context& context, uint64_t group,
                 const Follower& follower) {
  Json json = {{"group", group}, {"moves", Json::array()}};
  for (const Followed& followed : follower.moves()) {
    if (!context.options.json) {
      context.io.err << EndingText(followed) << "\n";
      continue;
    }
    Json move = MoveJson(followed.move);
    move["state"] = EndingName(followed.ending);
    json["moves"].push_back(std::move(move));
  }
  if (context.options.json) context.Print(json);
  context.io.err << std::flush;
}

// What keeps these cancelled moves from ending, one line each.
void ShowCancelWaits(const Context& context, const ClusterView& view,
                     const std::vector<uint64_t>& cancelled) {
  const auto was_cancelled = [&](uint64_t id) {
    return std::find(cancelled.begin(), cancelled.end(), id) != cancelled.end();
  };
  for (const Outage& outage : view.outages) {
    if (!was_cancelled(outage.move)) continue;
    context.io.err << "the cancellation has to wait, and " << OutageText(outage)
                   << std::endl;
  }
  // Before the fence, either group can abort the move.
  for (const MoveView& move : view.moves) {
    const std::string source = WhyLeaderless(view, move.from);
    const std::string destination = WhyLeaderless(view, move.to);
    if (!was_cancelled(move.id) || IsUnserved(move) || source.empty() ||
        destination.empty()) {
      continue;
    }
    context.io.err << "the cancellation of move " << move.id
                   << " has to wait: " << source << ", and " << destination
                   << std::endl;
  }
}

int MoveSlots(Context& context, const std::string& slots,
              const std::string& group, bool wait) {
  const absl::StatusOr<std::vector<uint32_t>> wanted = admin::ParseSlots(slots);
  if (!wanted.ok()) return context.FailUsage(wanted.status());
  uint64_t to = 0;
  if (!absl::SimpleAtoi(group, &to)) {
    return context.Fail(kUsage, "invalid group ID: " + Escape(group));
  }
  Survey cluster;
  if (const int code = FindDirectoryLeader(context, &cluster)) return code;
  if (cluster.view.FindGroup(to) == nullptr) {
    return context.Fail(kUsage, absl::StrCat("no such group: ", to));
  }
  v1::MoveSlotsRequest request;
  request.mutable_slots()->Add(wanted->begin(), wanted->end());
  request.set_group(to);
  auto begun = SendChange<v1::MoveSlotsResponse>(context, cluster, request);
  if (absl::IsAborted(begun.status())) {  // balancing may have come between
    begun = SendChange<v1::MoveSlotsResponse>(context, cluster, request);
  }
  if (!begun.ok()) {
    return FailChange(context, "cannot move the slots", begun.status());
  }
  if (begun->moves().empty() && !context.options.json) {
    context.io.err << "group " << to << " already has "
                   << (wanted->size() == 1 ? "this slot" : "these slots")
                   << std::endl;
    return kOk;
  }
  context.changed = !begun->moves().empty();
  Follower follower(
      *begun,
      admin::PlanMoves(admin::OwnersOf(*cluster.answers.map), *wanted, to));
  if (wait && !begun->moves().empty()) {
    WithProgress(
        context,
        [&] {
          AwaitEndings(context, cluster.client, &follower);
          return kOk;
        },
        Teller(cluster.client));
  }
  ShowEndings(context, to, follower);
  const size_t open = follower.Count(Ending::kOpen);
  if (wait && open > 0) {
    return context.Fail(
        kUnknown, absl::StrCat(Count(open, "move"), open == 1 ? " is" : " are",
                               " still running in the background (",
                               follower.Wait(), "); see `kv739 status`"));
  }
  return follower.Count(Ending::kAborted) > 0 ? kNo : kOk;
}

int CancelMove(Context& context, const std::string& move) {
  uint64_t id = 0;
  const bool all = move == "all";
  if (!all && !absl::SimpleAtoi(move, &id)) {
    return context.Fail(
        kUsage,
        absl::StrCat("expected a move ID or `all`, but got: ", Escape(move)));
  }
  Survey cluster;
  if (const int code = FindDirectoryLeader(context, &cluster)) return code;
  std::vector<uint64_t> ids;
  if (!all) ids.push_back(id);
  for (const MoveView& open : cluster.view.moves) {
    if (all) ids.push_back(open.id);
  }
  std::vector<uint64_t> cancelled;
  for (const uint64_t one : ids) {
    v1::CancelMoveRequest request;
    request.set_move(one);
    const absl::Status status =
        SendChange<v1::CancelMoveResponse>(context, cluster, request).status();
    // It has ended by itself meanwhile.
    if (all && absl::IsNotFound(status)) continue;
    if (!status.ok()) {
      return FailChange(context, absl::StrCat("cannot cancel move ", one),
                        status);
    }
    cancelled.push_back(one);
    context.changed = true;
  }
  if (context.options.json) {
    context.Print({{"cancelled", cancelled}});
  } else if (cancelled.empty()) {
    context.io.err << "no move is in progress" << std::endl;
  } else {
    context.io.err << "cancelled "
                   << (cancelled.size() == 1 ? "move " : "moves ")
                   << absl::StrJoin(cancelled, ", ")
                   << "; slots that have already moved stay in the new group"
                   << std::endl;
    ShowCancelWaits(context, cluster.view, cancelled);
  }
  return kOk;
}

// Aborts one move whose destination is permanently lost, even after its fence.
int ForceCancelMove(Context& context, const std::string& move) {
  uint64_t id = 0;
  if (!absl::SimpleAtoi(move, &id)) {
    return context.Fail(
        kUsage,
        absl::StrCat("--force can lose writes, so it needs the ID of one move, "
                     "but got: ",
                     Escape(move)));
  }
  Survey cluster;
  if (const int code = FindDirectoryLeader(context, &cluster)) return code;
  v1::CancelMoveRequest request;
  request.set_move(id);
  request.set_force(true);
  if (const int code = MakeChange<v1::CancelMoveResponse>(
          context, cluster, absl::StrCat("cannot cancel move ", id), request))
    return code;
  context.Confirm(
      absl::StrCat("cancelled move ", id,
                   " and removed its destination group; the slots return to "
                   "the source, without any writes that the destination "
                   "accepted"),
      {{"cancelled", Json::array({id})}, {"forced", true}});
  return kOk;
}

constexpr char kMoveHelp[] =
    "Slots are numbered 0 to 4095 and stay available while they move. To "
    "cancel a move, run `kv739 move cancel ID` or `kv739 move cancel all`. "
    "Slots that have already moved stay in the new group. If the destination "
    "loses its majority during the cutover, the slots are unavailable until it "
    "returns. If it is permanently lost and owns no other slots, `kv739 move "
    "cancel ID --force` removes it and returns the slots to the source. Any "
    "writes that it accepted for these slots are lost. Make sure that its "
    "servers are really stopped: if they are only unreachable, both groups can "
    "serve the slots.";

}  // namespace

void AddMove(Command* app) {
  auto* const slots = app->Keep<std::string>();   // or "cancel"
  auto* const target = app->Keep<std::string>();  // a group, or the move
  bool* const no_wait = app->Keep(false);
  bool* const force = app->Keep(false);
  const auto run = [=](Context& c) {
    if (*slots == "cancel")
      return *force ? ForceCancelMove(c, *target) : CancelMove(c, *target);
    if (!*force) return MoveSlots(c, *slots, *target, !*no_wait);
    return c.Fail(kUsage, "--force applies only to `kv739 move cancel ID`");
  };
  Command* move =
      app->Add("move", "Move slots to another group, or cancel a move",
               {"kv739 move 0-99 1", "kv739 move cancel all"}, run);
  move->add_option("SLOTS", *slots, "Slots to move, such as 17, 0-99 or 0-9,20")
      ->required();
  move->add_option("GROUP", *target, "ID of the destination group")->required();
  move->add_flag("--no-wait", *no_wait, "Do not wait for the moves to finish");
  move->add_flag(
      "--force", *force,
      "With `cancel ID`: remove a lost destination group; can lose writes");
  move->footer(kMoveHelp);
}

}  // namespace kv739::command

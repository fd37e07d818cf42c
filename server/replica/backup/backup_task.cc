#include "server/replica/backup/backup_task.h"

#include <algorithm>
#include <utility>
#include <variant>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "kv/base/fields.h"
#include "kv/directory/field_codec.h"
#include "raft/planted.h"
#include "server/membership/directory_client.h"
#include "server/replica/backup/backup_reply.h"
#include "server/replica/backup/cut_coordinator.h"
#include "server/replica/backup/cut_leader.h"
#include "server/replica/backup/key_counter.h"

namespace kv739::server {
namespace {

constexpr size_t kMaxBackupEntries = 256;  // that wait to be applied

std::vector<kv::ClusterFacts::Server> DescribeDisks(const kv::ClusterMap& map,
                                                    const RoomReports& rooms) {
  std::vector<kv::ClusterFacts::Server> servers;
  for (const kv::NodeInfo& node : map.nodes) {
    const ServerSpace disk = rooms.ServerOf(node.id).disk;
    if (disk.free == 0 && disk.reserve == 0) continue;  // unknown
    kv::ClusterFacts::Server& server = servers.emplace_back();
    server.address = node.address.ToString();
    server.free_bytes = std::max<int64_t>(SlotCapacity(disk), 0);
    for (const kv::GroupInfo& group : map.groups) {
      if (absl::c_binary_search(group.members, node.id)) {
        server.groups.push_back(group.id);
      }
    }
  }
  return servers;
}

bool DecodeToken(absl::string_view encoded, kv::AccessToken* token) {
  kv::Reader in(encoded);
  return kv::Read(&in, kv::kTokenLayout(*token)) && in.done();
}

// Sends the answer to a round to group 0's leader. It takes a failure for
// silence, because the group may have another leader.
class CutCallSink final : public ReplySink {
 public:
  CutCallSink(TaskContext context, raft::NodeId to, uint64_t round)
      : context_(context), to_(to), round_(round) {}

  void Deliver(kv::Result result) override {
    if (!result.ok()) return;
    const CutReply reply{round_, context_.group(),
                         *kv::DecodeBackupAnswer(result.value)};
    context_.Send(to_, EncodeCutMessage(kv::kDirectoryGroup, reply));
  }
  void Flush() override {}

 private:
  TaskContext context_;
  const raft::NodeId to_;
  const uint64_t round_;
};

class BackupTask final : public ReplicaTask {
 public:
  explicit BackupTask(TaskContext context)
      : context_(context),
        cuts_(context, this),
        counter_(context),
        coordinator_(context, [this] { return Facts(); }) {}

  void OnRequest(Operation request) override {
    if (stopped_ || !context_.ready()) {
      return context_.Answer(
          request, kv::Failure(kv::Code::kUnavailable,
                               "the group's leader is not ready yet"));
    }
    if (request.action == kv::Action::kView) {
      if (context_.machine().directory() != nullptr) {
        return Coordinate(std::move(request));
      }
      return context_.Answer(
          request, kv::Failure(kv::Code::kUnavailable,
                               "this leader has no cluster metadata"));
    }
    if (entries_ >= kMaxBackupEntries) {
      return context_.Answer(
          request,
          kv::Failure(kv::Code::kOverloaded, "too many backup requests wait"));
    }
    const auto body = request.body;  // outlives the request
    std::visit([&](const auto& asked) { Serve(std::move(request), asked); },
               *request.As<kv::BackupRequest>());
  }

  void OnApplied(const kv::ApplyResult& result) override {
    auto entry = kv::DecodeFields<kv::CountKeys>(result.old_value);
    if (!entry) return;
    cuts_.OnCountApplied(*entry);
    counter_.OnApplied(*entry);
  }
  void OnMessage(raft::NodeId from, absl::string_view payload) override {
    if (const auto count = DecodeChecksumMessage(payload)) {
      counter_.OnMessage(from, *count);
    }
    std::optional<CutMessage> message = DecodeCutMessage(payload);
    if (!message || stopped_ || !context_.ready()) return;
    std::visit([&](auto& one) { Take(from, std::move(one)); }, *message);
  }

  void Tick() override {
    if (cuts_.busy() || coordinator_.busy()) Wake();
    counter_.Tick();
  }
  void Advance() override {
    cuts_.Advance();
    if (coordinator_.busy()) coordinator_.Advance();
  }
  void OnRoleChanged(bool leads) override {
    if (leads) return;
    cuts_.Reset();
    coordinator_.Reset();
  }
  void Stop() override {
    stopped_ = true;
    OnRoleChanged(/*leads=*/false);
  }
  bool Busy() const override {
    return cuts_.busy() || counter_.busy() || coordinator_.busy();
  }

  void AddStats(ReplicaStats* stats) const override {
    stats->backup.named = Backups();
    cuts_.AddStats(&stats->backup);
  }

 private:
  using Then = absl::AnyInvocable<void(Operation&, const kv::Result&)>;

  const kv::FeedTable& feed() const {
    return context_.machine().feed().table();
  }

  std::vector<kv::BackupInfo> Backups() const {
    std::vector<kv::BackupInfo> backups;
    for (const kv::NamedSubscription& one : feed().named()) {
      backups.push_back(one.info);
    }
    return backups;
  }

  // Calls `then` if the entry or the read index succeeds or is rejected.
  TaskContext::Done Continue(Operation request, Then then) {
    ++entries_;
    return [this, request = std::move(request),
            then = std::move(then)](kv::Result result) mutable {
      --entries_;
      if (result.ok() || result.code == kv::Code::kRefused) {
        return then(request, result);
      }
      FailBackupRequest(context_, request, std::move(result));
    };
  }

  void Serve(Operation request, const kv::CutRound& round) {
    if (round.round == kv::CutRound::Round::kProbe) {
      coordinator_.GiveWay(cuts_.MillisToWait());
    } else if (round.round == kv::CutRound::Round::kResume &&
               cuts_.IsPausedFor(round.id)) {
      coordinator_.GiveWay(std::nullopt);
    }
    cuts_.OnRound(std::move(request), round);
  }

  void Take(raft::NodeId from, CutCall call) {
    Operation request{{{kv::Action::kControl}}};  // answered within the turn
    request.sink = std::make_shared<CutCallSink>(context_, from, call.round);
    call.cut.pause_ms = std::min(call.cut.pause_ms, kv::kMaxPauseMs);
    cuts_.OnRound(std::move(request), call.cut);
  }

  // The entry would prolong a pause, and the message is repeated.
  void Take(raft::NodeId /*from*/, HoldViews entry) {
    if (context_.writes().paused()) return;
    context_
        .Propose(kv::Op::kView, kv::EncodeFields(ViewEntry(std::move(entry))))
        .IgnoreError();
  }

  void Take(raft::NodeId from, const CutReply& reply) {
    coordinator_.OnReply(from, reply);
    Wake();
  }

  void Serve(Operation request, const kv::AskChecksums& ask) {
    const raft::Configuration& voters = context_.machine().configuration();
    ReplyToBackup(context_, request,
                  {.checksums = counter_.Collect(ask.at),
                   .voters = static_cast<uint32_t>(voters.voters.size())});
  }

  void Serve(Operation request, const kv::HoldFeed& hold) {
    auto then = [this, hold](Operation& asked, const kv::Result& result) {
      const kv::NamedSubscription* const held =
          feed().FindNamed(hold.info.name);
      // A later copy of the request may have succeeded in the same batch.
      const bool done =
          result.ok() ||
          (held != nullptr ? held->holder_id == hold.holder_id : hold.forget);
      ReplyToBackup(context_, asked,
                    {.rejection = done ? "" : result.message,
                     .holder_sequence = held != nullptr ? held->sequence : 0});
    };
    context_.Propose(hold, 1, Continue(std::move(request), std::move(then)));
  }

  void Serve(Operation request, const kv::RaiseFloor& floor) {
    // An epoch that does not exist would close the group for good.
    if (floor.map_epoch > context_.map()->epoch) {
      return context_.Answer(
          request, kv::Failure(kv::Code::kUnavailable,
                               "the leader's cluster map is out of date"));
    }
    // Watches and backups read a new group from serial 0. Without a
    // subscription from before the jump, it would look like changes that were
    // not recorded.
    if (floor.version > context_.machine().last_version() &&
        !absl::c_linear_search(context_.map()->slots, context_.group()) &&
        !KV739_PLANTED(W1_floor_breaks_a_new_feed)) {
      context_.Propose(kv::Subscribe{"", context_.options().feed.lifetime_ms()},
                       1, [](const kv::Result& /*any*/) {});
    }
    auto then = [this](Operation& asked, const kv::Result& /*result*/) {
      ReplyToBackup(context_, asked, {});
    };
    context_.Propose(floor, 1, Continue(std::move(request), then));
  }

  // ---- group 0 ----

  bool HasDirectory(Operation& request) {
    if (context_.machine().directory() != nullptr) return true;
    ReplyToBackup(context_, request, {"only group 0 has the cluster metadata"});
    return false;
  }

  void Serve(Operation request, const kv::DescribeCluster& /*describe*/) {
    if (!HasDirectory(request)) return;
    context_.ConfirmLeadership(Continue(
        std::move(request), [this](Operation& asked, const kv::Result& /*ok*/) {
          ReplyToBackup(context_, asked, {.facts = Facts()});
        }));
  }

  void Coordinate(Operation request) {
    coordinator_.OnRequest(std::move(request));
    Wake();
  }

  void Serve(Operation request, const kv::MakeCut& /*cut*/) {
    if (HasDirectory(request)) Coordinate(std::move(request));
  }

  void Serve(Operation request, const kv::ChangeRestore& change) {
    if (HasDirectory(request)) Change(std::move(request), change);
  }

  void Serve(Operation request, const kv::ChangeStandby& change) {
    if (!HasDirectory(request)) return;
    if (change.step == kv::ChangeStandby::Step::kDescribe) {
      return Serve(std::move(request), kv::DescribeCluster());
    }
    Change(std::move(request), change);
  }

  void Serve(Operation request, const kv::RestoreToken& restored) {
    if (!HasDirectory(request)) return;
    kv::SetToken change;
    if (!DecodeToken(restored.encoded, &change.token)) {
      return ReplyToBackup(context_, request, {"malformed token"});
    }
    for (const kv::AccessToken& token :
         context_.machine().directory()->tokens) {
      if (token.name != change.token.name || token == change.token) continue;
      return ReplyToBackup(
          context_, request,
          {absl::StrCat("another token is named ", token.name)});
    }
    Change(std::move(request), change);
  }

  void Serve(Operation request, const kv::CopyTokens& copy) {
    if (!HasDirectory(request)) return;
    kv::SetStandbyTokens change{copy.term, copy.step};
    for (const std::string& token : copy.encoded) {
      if (change.tokens.size() == kv::kMaxTokens ||
          !DecodeToken(token, &change.tokens.emplace_back())) {
        return ReplyToBackup(context_, request, {"malformed tokens"});
      }
    }
    Change(std::move(request), change);
  }

  void Serve(Operation request, const kv::AskTraits& /*ask*/) {
    if (!HasDirectory(request)) return;
    auto then = [this](Operation& asked, const kv::Result& /*ok*/) {
      const auto map = context_.machine().directory();
      ReplyToBackup(context_, asked,
                    {.traits = {map->revocations, map->redis_prefix}});
    };
    context_.ConfirmLeadership(Continue(std::move(request), then));
  }

  void Serve(Operation request, const kv::RestoreRevocations& restored) {
    if (!HasDirectory(request)) return;
    if (!kv::CheckRevocations(restored.ids).ok()) {
      return ReplyToBackup(context_, request, {"malformed revocations"});
    }
    Change(std::move(request), kv::AddRevocations{restored.ids});
  }

  void Serve(Operation request, const kv::ListNamespaces& /*list*/) {
    auto then = [this](Operation& asked, const kv::Result& /*ok*/) {
      if (!HasDirectory(asked)) return;
      const auto map = context_.machine().directory();
      kv::BackupAnswer answer;
      answer.namespaces.assign(map->namespaces.begin(), map->namespaces.end());
      ReplyToBackup(context_, asked, std::move(answer));
    };
    context_.ConfirmLeadership(Continue(std::move(request), then));
  }

  void Serve(Operation request, const kv::RestoreNamespace& restored) {
    if (!HasDirectory(request)) return;
    Change(std::move(request), kv::AddNamespace{restored.settings});
  }

  template <size_t kNumber>
  void Serve(Operation request, const kv::RetiredRequest<kNumber>& /*old*/) {
    context_.Answer(request, kv::Failure(kv::Code::kInvalidArgument,
                                         "this request is retired"));
  }

  void Serve(Operation request, const kv::AdoptRedisPrefix& adopt) {
    if (!HasDirectory(request)) return;
    Change(std::move(request), kv::SetRedisPrefix{adopt.prefix});
  }

  // Answers if the metadata has the change or rejects it.
  bool AnswerIfSettled(Operation& request, const kv::DirectoryChange& change) {
    const auto before = context_.machine().directory();
    const absl::StatusOr<kv::ClusterMap> after =
        kv::ApplyDirectoryChange(before.get(), change);
    if (after.ok() && after->epoch != before->epoch) return false;
    ReplyToBackup(
        context_, request,
        {.rejection = std::string(after.status().message()), .facts = Facts()});
    return true;
  }

  void Change(Operation request, const kv::DirectoryChange& change) {
    const auto at =
        context_.Propose(kv::Op::kDirectory, kv::EncodeDirectoryChange(change));
    auto then = [this, change](Operation& asked, const kv::Result& /*ok*/) {
      if (AnswerIfSettled(asked, change)) return;
      context_.Answer(asked, kv::Failure(kv::Code::kUnavailable,
                                         "the change was not committed"));
    };
    if (!at.ok()) {
      return context_.Answer(request,
                             kv::Failure(kv::Code::kUnavailable,
                                         std::string(at.status().message())));
    }
    // The tick is applied after the change.
    context_.Propose(kv::Tick(), 1,
                     Continue(std::move(request), std::move(then)));
  }

  kv::ClusterFacts Facts() const {
    const auto map = context_.machine().directory();
    const HostOptions& options = context_.options();
    kv::ClusterFacts facts{
        .map_epoch = map->epoch,
        .generation = map->generation,
        .function = map->slot_function,
        .owners = map->slots,
        .restore = map->restore,
        .backups = Backups(),
        .max_key_bytes = options.max_key_bytes,
        .max_value_bytes = options.max_value_bytes,
        .portable_keys = options.portable_keys,
        .servers = DescribeDisks(*map, context_.directory().rooms())};
    for (const kv::GroupInfo& group : map->groups) {
      if (group.MayHaveHadSlots()) {
        facts.groups.push_back(group.id);
      }
    }
    for (const kv::AccessToken& token : map->tokens) {
      facts.tokens.push_back(kv::Encode(token, kv::kTokenLayout));
    }
    return facts;
  }

  TaskContext context_;
  CutLeader cuts_;
  KeyCounter counter_;
  CutCoordinator coordinator_;
  size_t entries_ = 0;
  bool stopped_ = false;
};

}  // namespace

const TaskType kBackupTask{NewTask<BackupTask>, kv::Op::kCountKeys,
                           NodeMessage::Kind::kBackup,
                           kv::ActionRow::Kind::kBackup};

}  // namespace kv739::server

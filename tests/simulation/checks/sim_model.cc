#include "tests/simulation/checks/sim_model.h"

#include <algorithm>
#include <tuple>
#include <variant>

#include "absl/algorithm/container.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "kv/base/page_key.h"
#include "kv/collection/root.h"
#include "kv/expiry/expiry_index.h"
#include "kv/feed/feed_writer.h"
#include "kv/format/write_batch.h"
#include "kv/transaction/open_transactions.h"
#include "tests/simulation/faults/world_tight_disks.h"
#include "tests/simulation/machine/sim_clients.h"
#include "tests/simulation/machine/sim_server.h"
#include "tests/simulation/workloads/world_backups.h"
#include "tests/simulation/workloads/world_ranges.h"
#include "tests/simulation/world.h"

namespace kv739::world {
namespace {

using ChangeKind = kv::WatchEvent::Kind;

// A background job of the simulator may take 200 ms, and wait for others.
constexpr uint64_t kRemovalNanos = 2 * kSecond;
// Keys that live longer are left at the end.
constexpr uint64_t kLongLifeNanos = 3'600 * kSecond;

kv::Millis ClockOfSlot(const LogFollower& log, kv::Slot slot,
                       kv::Millis clock) {
  return kv::SlotClock(log.machine().slots().get(), slot, clock);
}

bool HasIntent(const LogFollower& log, const std::string& key,
               bool exclusive_only) {
  return log.machine().transactions().intents().Blocks({key, !exclusive_only});
}

// The entry was neither a repetition nor turned away.
bool WasExecuted(const kv::ApplyResult& applied) {
  return !applied.duplicate && (applied.code == kv::ApplyCode::kOk ||
                                applied.code == kv::ApplyCode::kCompareFailed ||
                                kv::RejectionOf(applied.code));
}

std::string DescribeCall(const kv::Request& request) {
  if (request.IsTransaction())
    return DescribeTransaction(*request.As<kv::Transaction>());
  return absl::StrCat(kv::Label::Of(request).name(), " ", request.key);
}

std::string DescribeAnswer(const kv::Result& result) {
  return absl::StrCat(
      kv::Describe(result.code).name, " ", result.message, ", found ",
      result.found, ", swapped ", result.swapped, ", version ", result.version,
      ", \"",
      absl::CHexEscape(result.transaction == nullptr
                           ? result.value
                           : kv::EncodeTransactionAnswer(*result.transaction)),
      "\"");
}

}  // namespace

bool IsUnexpected(kv::Code code) {
  using kv::Code;
  return code == Code::kInternal || code == Code::kInvalidArgument ||
         code == Code::kRefused || code == Code::kSequenceRefused ||
         code == Code::kOverQuota;
}

Model::Model(World* world, const std::vector<std::string>& keys)
    : world_(world),

      fastest_rate_(world->profile().has(Fault::kClockRate) ? 1100 : 1000) {
  for (const std::string& name : keys) AddKey(name);
}

void Model::AddKey(const std::string& name) {
  if (keys_.contains(name)) return;
  Key& key = keys_[name];
  key.slot = world_->SlotOf(name);
  key.group = key.first_group = world_->first_map().OwnerOf(key.slot);
}

void Model::AddPagesOf(const kv::Request& request) {
  const auto add = [this](const std::string& name, auto&&... /*use*/) {
    if (!kv::IsPageKey(name) || keys_.contains(name)) return;
    const Key& owner = keys_.at(std::string(kv::OwnerOfKey(name)));
    keys_[name] = {.slot = owner.slot,
                   .first_group = owner.first_group,
                   .group = owner.group,
                   .fenced_at = owner.fenced_at,
                   .served_since = owner.served_since};
  };
  const auto* const transaction = request.As<kv::Transaction>();
  transaction != nullptr ? kv::ForEachKeyOf(*transaction, add)
                         : add(request.key);
}

bool Model::IsPageInUse(const std::string& page) const {
  const auto root = keys_.find(kv::RootOfPage(page).value_or(""));
  if (root == keys_.end()) return false;
  const ModelValue& value = root->second.history.back().after;
  return kv::IsCollection(value.type) &&
         kv::ReadRootHeader(value.bytes)->id == kv::IdOfPage(page);
}

std::vector<std::string> Model::Keys() const {
  std::vector<std::string> names;
  names.reserve(keys_.size());
  for (const auto& [name, key] : keys_) names.push_back(name);
  return names;
}

void Model::Fail(const std::string& what) { world_->checks().Fail(what); }

const kv::StateMachine* Model::StateOf(raft::GroupId group) const {
  const auto log = logs_.find(group);
  return log == logs_.end() ? nullptr : &log->second.machine();
}

bool Model::SubscriptionEnded(absl::string_view prefix, uint64_t time) const {
  return absl::c_any_of(subscription_ended_at_, [&](const auto& ended) {
    return absl::StartsWith(prefix, ended.first) && ended.second >= time;
  });
}

bool Model::SubscriptionReplaced(raft::GroupId group, absl::string_view prefix,
                                 kv::Version serial) const {
  return absl::c_any_of(replaced_since_, [&](const auto& replaced) {
    const auto& [its_group, its_prefix] = replaced.first;
    return its_group == group && absl::StartsWith(prefix, its_prefix) &&
           serial < replaced.second;
  });
}

bool Model::Serves(const LogFollower& log, const Key& key) const {
  const auto table = log.machine().slots();
  return table != nullptr ? table->served[key.slot]
                          : key.first_group == log.group();
}

// ---- the logs ----

void Model::OnWrite(const wal::GroupWrite& write) {
  const auto log = logs_.find(write.group);
  if (log == logs_.end()) return;
  for (const raft::Entry& entry : write.entries)
    log->second.OnWritten(entry, world_->now());
}

void Model::Look(const server::Replica& replica, uint64_t clock_rate) {
  const raft::GroupId group = replica.group();
  if (replica.machine().applied() == kv::kFirstPosition) {
    logs_.try_emplace(group, group, replica.machine(), fastest_rate_);
  }
  const raft::Core& core = replica.core();
  if (!core.IsLeader()) return;
  LogFollower& log = logs_.at(group);
  log.OnProposed({core.term(), core.last_index()}, world_->now(), clock_rate);
  const Checks& checks = world_->checks();
  while (!checks.failed() &&
         log.machine().applied().index < checks.committed(group)) {
    const raft::Index index = log.machine().applied().index + 1;
    const std::optional<Committed> next =
        log.Take(checks.committed_term(group, index), world_->now());
    if (!next)
      return Fail(absl::StrCat("P6 group ", group.value(),
                               " commits unknown entry ", index.value()));
    Follow(&log, *next);
  }
}

void Model::Follow(LogFollower* log, const Committed& next) {
  const kv::StateMachine& machine = log->machine();
  if (const std::string wrong = log->CheckClock(next); !wrong.empty()) {
    return Fail(absl::StrCat("P18 the clock of group ", log->group().value(),
                             " ", wrong));
  }
  const bool timed = next.command && kv::IsTimed(next.command->op);
  std::vector<kv::Subscription> subscriptions;
  if (timed) {
    Expire(*log, std::max(machine.clock().now, next.command->now));
    subscriptions = machine.feed().table().subscriptions();
  }
  const absl::StatusOr<kv::ApplyResult> applied = log->Apply(next);
  if (!applied.ok())
    return Fail(absl::StrCat("P17 ", applied.status().ToString()));
  if (!next.command) return;
  const kv::Command& command = *next.command;
  if (kv::IsWrite(command.op) && !kv::IsPageKey(command.key) &&
      !absl::StartsWith(command.key, kApplicationPrefix) &&
      !absl::StartsWith(command.key, kWorkloadPrefix)) {
    if (Backups* backups = world_->backups())
      backups->checks().OnOtherWrite(command.key, machine, ++step_);
    return;
  }
  world_->journal().Note(
      "committed", log->group().value(), next.entry.index.value(),
      static_cast<uint64_t>(command.op), static_cast<uint64_t>(applied->code));
  NoteEndedSubscriptions(log->group(), subscriptions, machine.feed().table());
  if (kv::TakesSession(command.op) && command.op != kv::Op::kSettleBatch &&
      WasExecuted(*applied) && !absl::StrContains(command.value, kTightPrefix))
    Execute(*log, next, *applied);
  if (command.op == kv::Op::kControl) {
    FollowCollection(*log, command);
    FollowDowntime(*log, command);
  }

  for (auto& [name, key] : keys_) {
    FollowSlot(*log, name, &key);
    if (key.pending_ttl == 0 || !Serves(*log, key) ||
        HasIntent(*log, name, true))
      continue;
    const kv::Millis ttl = std::exchange(key.pending_ttl, 0);
    const kv::Millis now = ClockOfSlot(*log, key.slot, machine.clock().now);
    // A transaction may have written the key several times.
    for (auto change = key.history.rbegin();
         change->step == key.history.back().step; ++change) {
      if (change->ttl != 0) change->after.expiry = now + change->ttl;
    }
    key.met_wrong_dates = false;
    key.lives_until =
        next.proposed_at + ttl * 1000 / fastest_rate_ * kMillisecond;
  }
  Expire(*log, machine.clock().now);
  for (auto& [name, key] : keys_) {
    // Most pages are gone for good.
    const KeyChange& last = key.history.back();
    const bool is_gone = kv::IsPageKey(name) && !last.after.exists() &&
                         last.stored != KeyChange::kNever;
    if (!is_gone && Serves(*log, key)) CompareStored(*log, name, &key);
  }
  if (Backups* backups = world_->backups())
    backups->restores().OnCommitted(*log, command, *applied);
  if (Ranges* ranges = world_->ranges()) ranges->OnCommitted(machine, command);
}

void Model::FollowCollection(const LogFollower& log,
                             const kv::Command& command) {
  const std::optional<kv::Control> control = kv::DecodeControl(command.value);
  const auto* const pages =
      control ? std::get_if<kv::CollectPages>(&*control) : nullptr;
  if (pages == nullptr) return;
  ++step_;
  for (const std::string& name : pages->keys) {
    Key& key = keys_.at(name);
    if (!Serves(log, key) || !key.history.back().after.exists() ||
        log.machine().Get(name).value().found) {
      continue;
    }
    if (IsPageInUse(name)) Fail("P40 a page that is in use is collected");
    key.history.push_back({ChangeKind::kDelete, {}, step_});
    ++world_->result().collected_pages;
  }
}

void Model::FollowDowntime(const LogFollower& log, const kv::Command& command) {
  const std::optional<kv::Control> control = kv::DecodeControl(command.value);
  const auto* const date =
      control ? std::get_if<kv::SetDate>(&*control) : nullptr;
  if (date == nullptr) return;
  const raft::Configuration& members = log.machine().configuration();
  const auto wrong_dates =
      absl::c_count_if(world_->servers(), [&](const auto& server) {
        return server->clock().was_wrong() && members.IsVoter(server->id());
      });
  // A wrong start date outlasts the voters that have given it.
  if (2 * wrong_dates > std::ssize(members.voters))
    misdated_.insert(log.group());
  if (date->downtime_ms == 0) return;
  ++step_;
  for (auto& [name, key] : keys_) {
    const ModelValue value = key.history.back().after;
    if (!Serves(log, key) || value.expiry == 0) continue;
    if (!key.is_lease) {
      if (misdated_.contains(log.group())) key.met_wrong_dates = true;
    } else if (absl::c_any_of(date->leases, [&](const kv::Expire::Key& lease) {
                 return lease.key == name && lease.expiry == value.expiry;
               })) {
      key.history.push_back({ChangeKind::kTouched, value, step_});
      key.history.back().after.expiry += date->downtime_ms;
    }
  }
}

void Model::NoteEndedSubscriptions(raft::GroupId group,
                                   const std::vector<kv::Subscription>& before,
                                   const kv::FeedTable& after) {
  for (const kv::Subscription& one : before) {
    const auto covering = after.Covering(one.prefix);
    if (!covering) {
      subscription_ended_at_[one.prefix] = world_->now();
    } else if (covering->since > one.since) {
      replaced_since_[{group, one.prefix}] = covering->since;
    }
  }
}

void Model::Expire(const LogFollower& log, kv::Millis clock) {
  ++step_;
  for (auto& [name, key] : keys_) {
    const kv::Millis expiry = key.history.back().after.expiry;
    if (expiry == 0 || !Serves(log, key) ||
        expiry >= ClockOfSlot(log, key.slot, clock) ||
        HasIntent(log, name, false)) {
      continue;
    }
    if (world_->now() + kMillisecond < key.lives_until &&
        !key.met_wrong_dates) {
      Fail(absl::StrCat("P18 ", name, " expires ",
                        (key.lives_until - world_->now()) / kMillisecond,
                        " ms early"));
    }
    key.history.push_back({ChangeKind::kExpired, {}, step_});
    ++world_->result().expired;
  }
}

void Model::FollowSlot(const LogFollower& log, const std::string& name,
                       Key* key) {
  const kv::Millis clock =
      ClockOfSlot(log, key->slot, log.machine().clock().now);
  if (!Serves(log, *key)) {
    if (key->group != log.group() || key->fenced_at) return;
    key->fenced_at = clock;
    if (HasIntent(log, name, false))
      Fail(absl::StrCat("P17 ", name, " is fenced with an intent"));
    return;
  }
  if (!key->fenced_at) return;
  if (key->group != log.group() && key->stored_expiry != 0 &&
      clock != *key->fenced_at) {
    Fail(absl::StrCat("P18 the clock of ", name, " goes from ", *key->fenced_at,
                      " to ", clock, " in a move"));
  }
  key->group = log.group();
  key->fenced_at.reset();
  key->served_since = world_->now();
}

void Model::CompareStored(const LogFollower& log, const std::string& name,
                          Key* key) {
  if (HasIntent(log, name, false)) key->held_at = world_->now();
  if (HasIntent(log, name, true)) return;
  const kv::Value got = log.machine().Get(name).value();
  const ModelValue stored{got.version, got.value, got.expiry, got.type};
  key->stored_expiry = got.expiry;
  std::string record;
  if (got.expiry != 0 &&
      !log.engine()
           .Get(kv::ExpiryKey(log.group(), key->slot, got.expiry, name),
                &record)
           .value_or(false)) {
    return Fail(
        absl::StrCat("P18 ", name, " has an expiry without an index record"));
  }
  auto newest = key->history.rbegin();
  // It has expired, and is not removed yet.
  if (newest->kind == ChangeKind::kExpired &&
      newest->stored == KeyChange::kNever && stored.exists())
    ++newest;
  if (stored != newest->after) {
    return Fail(absl::StrCat("P17 group ", log.group().value(), " stores ",
                             stored.Describe(), " for ", name, " instead of ",
                             newest->after.Describe()));
  }
  for (; newest->stored == KeyChange::kNever; ++newest) newest->stored = step_;
}

// ---- writes ----

void Model::Execute(const LogFollower& log, const Committed& next,
                    const kv::ApplyResult& applied) {
  const kv::Command& command = *next.command;
  if (command.op == kv::Op::kWriteBatch)
    return ExecuteBatch(log, next, applied);
  // A transaction that only reads is checked when it is answered.
  if (command.session == 0 && !kv::IsWrite(command.op)) return;
  const CallPointer call = command.session == 0
                               ? Begin(kv::RequestOf(command))
                               : calls_.at({command.session, command.sequence});
  const kv::Request& request = call->request;
  if (call->answer || call->refused) {
    return Fail(absl::StrCat(
        "P17 ", call->refused ? "refused but done: " : "done twice: ",
        DescribeCall(request)));
  }
  if (Backups* backups = world_->backups())
    backups->restores().OnExecute(request);
  call->step = ++step_;
  if (request.IsTransaction()) {
    ++(command.op == kv::Op::kDecide ? world_->result().decisions
                                     : world_->result().local_transactions);
    call->answer = ExecuteTransaction(*call, applied, command.op);
    return;
  }
  const kv::Millis expiry = ValueOf(request.key).expiry;
  const std::optional<kv::Millis> clock = log.LeaderClock(next.proposed_at);
  if (expiry != 0 && clock &&
      expiry + kClockSlackMs <
          ClockOfSlot(log, keys_.at(request.key).slot, *clock)) {
    Fail(
        absl::StrCat("P18 a write sees its key late: ", DescribeCall(request)));
  }
  kv::Step write = request;
  // A cluster with a server of the previous release has no leases.
  if (!command.options.Has(kv::Option::kLease))
    write.options.Clear(kv::Option::kLease);
  call->answer = ExecuteWrite(write, applied.version);
}

// A write that the answer leaves out must not have changed its key.
void Model::ExecuteBatch(const LogFollower& log, const Committed& next,
                         const kv::ApplyResult& applied) {
  const std::vector<kv::Command> writes =
      kv::WritesOfBatch(*next.command).value();
  kv::Reader in(applied.old_value);
  for (kv::BatchAnswer answer; kv::ReadBatchAnswer(&in, &answer);) {
    Committed one = next;
    one.command = writes.at(answer.position);
    one.command->sequence =
        SequenceInBatch(one.command->sequence, answer.position);
    Execute(log, one, answer.result);
    ++world_->result().batched_writes;
  }
}

ModelOutcome Model::EvaluateAt(const kv::Transaction& transaction,
                               uint64_t step) const {
  return Evaluate(transaction,
                  [&](const std::string& key) -> const ModelValue& {
                    return ValueAt(HistoryOf(key), step);
                  });
}

kv::Result Model::ExecuteTransaction(const Call& call,
                                     const kv::ApplyResult& applied,
                                     kv::Op op) {
  const kv::Transaction& transaction = *call.request.As<kv::Transaction>();
  ModelOutcome outcome = EvaluateAt(transaction, step_);
  for (size_t n = 0; op == kv::Op::kRestoreKeys && n < outcome.results.size();
       ++n) {
    if (transaction.branches[kv::kThen][n].action == kv::Action::kPut) {
      outcome.results[n].found = false;  // it does not look
    }
  }
  kv::Result answer = kv::ResultOfTransaction(applied.old_value);
  // A session may have rejected its receipt, and pieces may be lost.
  const bool of_pieces = call.request.IsOfPieces();
  if ((of_pieces || !transaction.receipts.empty()) && answer.ok() &&
      !answer.swapped) {
    return answer;
  }
  kv::Result sent = answer;
  if (of_pieces)
    answer =
        kv::ResultOfTransaction(kv::kThen, {.results = call.piece_results});
  if (!Agrees(transaction, outcome, answer)) {
    Fail(
        absl::StrCat("P17 not serializable: ", DescribeTransaction(transaction),
                     ": ", DescribeAnswer(answer)));
  } else if (answer.ok()) {
    const std::vector<kv::StepResult> results = answer.transaction->results;
    for (size_t n = 0; n < results.size(); ++n)
      Change(transaction.branches[outcome.branch][n], results[n]);
  }
  return sent;
}

kv::Result Model::ExecuteWrite(const kv::Step& write, kv::Version version) {
  const ModelValue before = ValueOf(write.key);
  ModelOutcome outcome = EvaluateAt(AsTransaction(write), step_);
  if (outcome.code != kv::Code::kOk) return kv::Failure(outcome.code, "");
  kv::Result answer;
  answer.found = before.exists() && !write.IsBlind();
  answer.version = before.version;
  if (!write.IsBlind()) {
    answer.value = before.bytes;
    answer.type = before.type;
  }
  if (outcome.branch == kv::kElse) return answer;
  answer.swapped = write.IsConditional();
  kv::StepResult& result = outcome.results.front();
  if (write.action != kv::Action::kTouch)
    answer.version = result.version = version;
  if (write.action == kv::Action::kTouch ||
      write.action == kv::Action::kIncrement) {
    answer.value = result.value;
    answer.type = kv::ValueType::kBytes;
  }
  Change(write, result);
  return answer;
}

void Model::Change(const kv::Step& write, const kv::StepResult& result) {
  using kv::Action;
  Key& key = keys_.at(write.key);
  const ModelValue before = key.history.back().after;
  const bool needs_key =
      write.action == Action::kDelete || write.action == Action::kTouch;
  if (!write.IsWrite() || (needs_key && !before.exists())) return;
  KeyChange change{ChangeKind::kPut, {result.version, write.value}, step_};
  kv::Millis ttl = write.options.Get(kv::Option::kTtl);
  if (write.action == Action::kDelete) {
    change = {ChangeKind::kDelete, {}, step_};
  } else if (write.action == Action::kTouch) {
    change = {ChangeKind::kTouched,
              {before.version, before.bytes, 0, before.type},
              step_};
  } else if (write.action == Action::kAppend) {
    change.after = {result.version, before.bytes + write.value, before.expiry};
  } else if (write.action == Action::kIncrement) {
    change.after = {result.version, result.value, before.expiry};
    if (before.exists() && !write.options.Has(kv::Option::kRenewTtl)) ttl = 0;
  }
  if (write.options.Has(kv::Option::kKeepTtl)) {
    change.after.expiry = before.expiry;
  }
  if (write.options.Has(kv::Option::kHash)) {
    change.after.type = kv::TypeOfMarkedValue(write.value);
  }
  if (change.kind == ChangeKind::kPut &&
      absl::c_any_of(key.history, [&](const KeyChange& old) {
        return old.after.version >= result.version;
      })) {
    Fail(absl::StrCat("P17 the versions of ", write.key, " fall"));
  }
  if (ttl != 0 || key.history.back().step != step_) key.pending_ttl = ttl;
  change.ttl = ttl;
  if (ttl != 0) key.is_lease = write.options.Has(kv::Option::kLease);
  key.history.push_back(std::move(change));
}

// ---- answers ----

Model::CallPointer Model::Begin(kv::Request request) const {
  return std::make_shared<Call>(Call{std::move(request), world_->now(), step_});
}

void Model::End(Call* call, const kv::Result& result, bool unknown) {
  using kv::Code;
  const bool answered = result.ok() || result.code == Code::kNotANumber ||
                        result.code == Code::kOutOfRange ||
                        result.code == Code::kWrongType;
  ++(answered ? world_->result().answered : world_->result().unanswered);
  if (IsUnexpected(result.code)) {
    return Fail(absl::StrCat("P17 ", DescribeCall(call->request),
                             " fails: ", DescribeAnswer(result)));
  }
  if (!call->request.IsWrite()) {
    if (answered) EndRead(*call, result);
  } else if (answered) {
    EndWrite(call, result);
  } else if (!unknown) {
    call->refused = true;
    if (call->answer)
      Fail(absl::StrCat("P17 done but refused: ", DescribeCall(call->request),
                        ": ", result.message));
  }
}

void Model::EndWrite(Call* call, const kv::Result& result) {
  const auto fields = [](const kv::Result& r) {
    return std::tuple(
        r.code, r.found, r.swapped, r.version, r.value, r.type,
        r.transaction != nullptr ? *r.transaction : kv::TransactionResult());
  };
  if (call->answer && fields(*call->answer) == fields(result)) return;
  Fail(absl::StrCat(
      "P17 ", DescribeCall(call->request), " is answered ",
      DescribeAnswer(result), " instead of ",
      call->answer ? DescribeAnswer(*call->answer) : "not being done"));
}

std::pair<kv::Transaction, kv::Result> Model::AsReads(
    const kv::Request& request, const kv::Result& result) {
  if (request.IsTransaction()) return {*request.As<kv::Transaction>(), result};
  kv::Transaction reads;
  kv::BranchOutcome got;
  if (!request.IsScan()) {
    reads = AsTransaction(request);
    got.results.push_back({result.item(), result.found});
  } else {
    using Place = std::pair<uint32_t, std::string>;
    const kv::ScanPage& page = *result.page;
    size_t listed = 0;
    for (const auto& [name, key] : keys_) {
      const Place place(key.slot, name);
      if (place < Place(request.scan->slot, request.scan->from) ||
          place >= Place(page.next_slot, page.next_from) ||
          !absl::StartsWith(name, request.scan->prefix))
        continue;
      reads.branches[kv::kThen].push_back({kv::Action::kGet, name});
      kv::StepResult& one = got.results.emplace_back();
      for (const kv::ScanPage::Entry& entry : page.entries) {
        if (entry.key == name) one = {entry.item(), true};
      }
      listed += one.found ? 1 : 0;
    }
    if (listed != page.entries.size())
      Fail("P17 a page has a key twice, or outside its range");
  }
  return {reads, kv::ResultOfTransaction(kv::kThen, got)};
}

void Model::EndRead(const Call& call, const kv::Result& result) {
  const auto [reads, answer] = AsReads(call.request, result);
  const bool stale = call.request.stale;
  // Newest first: a stale read is rarely old.
  for (uint64_t step = step_ + 1; step-- > (stale ? 0 : call.start_step);) {
    const ModelOutcome outcome = EvaluateAt(reads, step);
    if (!Agrees(reads, outcome, answer)) continue;
    if (Backups* backups = world_->backups();
        backups != nullptr && backups->restores().Hides(reads, step, stale))
      continue;
    for (size_t n = 0; n < outcome.results.size() && !stale; ++n) {
      const std::string& name = reads.branches[outcome.branch][n].key;
      if (WasDue(keys_.at(name), outcome.results[n].expiry, call.start)) {
        Fail(absl::StrCat("P18 ", name, " is seen late by ",
                          DescribeCall(call.request)));
      }
    }
    return;
  }
  Fail(absl::StrCat("P17 at no instant of its call does ",
                    DescribeCall(call.request), " read ",
                    DescribeAnswer(answer)));
}

bool Model::WasDue(const Key& key, kv::Millis expiry, uint64_t time) const {
  if (expiry == 0 || key.fenced_at) return false;
  const LogFollower& log = logs_.at(key.group);
  const std::optional<kv::Millis> clock = log.LeaderClock(time);
  return clock && time > std::max(log.term_since(), key.served_since) &&
         expiry + kClockSlackMs < ClockOfSlot(log, key.slot, *clock);
}

// ---- after the faults ----

void Model::CheckOverdue(uint64_t calm_since) {
  const uint64_t time = world_->now() - kRemovalNanos;
  for (const auto& [name, key] : keys_) {
    if (time > std::max(calm_since, key.held_at) &&
        WasDue(key, key.stored_expiry, time)) {
      Fail(absl::StrCat("P18 ", name, " is not removed in time"));
    }
  }
}

std::string Model::Unfinished() const {
  for (const auto& [group, log] : logs_) {
    const kv::OpenTransactions& open = log.machine().transactions();
    if (!open.prepared().empty())
      return absl::StrCat("group ", group.value(), " keeps an intent");
    if (!open.decisions().empty())
      return absl::StrCat("group ", group.value(), " keeps a decision");
  }
  for (const auto& [name, key] : keys_) {
    if (key.stored_expiry != 0 && key.lives_until < kLongLifeNanos)
      return absl::StrCat(name, " does not expire");
  }
  return "";
}

}  // namespace kv739::world

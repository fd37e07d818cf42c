#include "kv/apply/transaction_applier.h"

#include <algorithm>
#include <functional>
#include <memory>
#include <utility>

#include "absl/algorithm/container.h"
#include "kv/read/joined_hash.h"
#include "kv/transaction/most_bytes.h"
#include "raft/planted.h"
#include "raft/probe.h"

namespace kv739::kv {

absl::Status JoinInBatch(KeyWriter* keys, absl::string_view key,
                         StoredValue* value, std::string* joined) {
  if (keys->MayDefer() && MayJoinHash(value->type, value->bytes)) {
    keys->Defer(key);
    keys->cold().joins_hashes = true;
    return absl::OkStatus();
  }
  const auto read = [keys](const std::string& name) {
    KeyWriter::Item* const page = keys->pending().Name(name);
    const absl::Status status = keys->Read(page);
    return status.ok() ? absl::StatusOr<StoredValue>(page->stored()) : status;
  };
  return JoinHash(read, key, value, joined);
}

absl::StatusOr<TransactionApplier::Loaded> TransactionApplier::Load(
    const std::vector<KeyUse>& keys) {
  const auto reject = [this](ApplyCode code) {
    result_.code = code;
    return Loaded::kRejected;
  };
  std::vector<KeyWriter::Item*> items;
  items.reserve(keys.size());
  for (const KeyUse& use : keys) {
    items.push_back(keys_.pending().Name(use.key));
    if (!keys_.Serves(*items.back())) return reject(ApplyCode::kNotOwned);
  }
  for (const KeyUse& use : keys) {
    if (open_.intents().Blocks(use)) return reject(ApplyCode::kBusy);
  }
  size_t bytes = 0;
  for (size_t n = 0, ahead = 0; n < items.size(); ++n) {
    // Large values are read one by one, so that each can be spilled in time.
    if (n >= ahead && bytes < n * kLargeValueBytes &&
        keys_.cold().keys.empty()) {
      PendingWrites::ReadCached(
          keys_.engine(), absl::MakeSpan(items).subspan(n, kMaxReadTogether));
      ahead = n + kMaxReadTogether;
    }
    KeyWriter::Item* const item = items[n];
    const absl::Status status = keys_.Read(item);
    if (!status.ok()) return status;
    bytes += item->value().size();
    if (bytes > kMaxTransactionDataBytes) return Loaded::kTooMuchData;
    if (!keys_.IsDue(*item)) {
      keys_.Spill(item);
      continue;
    }
    // An open transaction has seen the key, so it cannot expire yet.
    if (open_.intents().Blocks({item->key(), true})) {
      KV739_PROBE(kv_intent_delays_an_expiry);
      return reject(ApplyCode::kBusy);
    }
    keys_.RemoveExpired(item, stamp_);
  }
  return Loaded::kReady;
}

KeyState TransactionApplier::StateOf(absl::string_view key, bool shown) {
  const KeyWriter::Item& item = *keys_.pending().Name(key);
  KeyState state{item.stored(), keys_.ClockOf(item)};
  if (const BufferRecord* sealed = item.sealed()) {
    unsealed_ = RecordRef::Unsealed(*sealed);
    state.value.bytes = unsealed_->value();
  }
  if (shown && joins_hashes_) {
    joining_.Update(JoinInBatch(&keys_, key, &state.value, &joined_));
    state.too_large = state.value.type == ValueType::kLargeHash;
    state.wrong_type = takes_values_ && IsCollection(state.value.type);
  }
  return state;
}

void TransactionApplier::Write(const std::vector<Step>& steps,
                               Version versions) {
  const Version events_before = keys_.feed().size().last_event;
  for (const Step& step : steps) {
    if (!step.IsWrite()) continue;
    KeyWriter::Item* const item = keys_.pending().Name(step.key);
    const bool was_sealed = item->Unseal();
    Mutation mutation =
        Mutate(step.action, step.options, step.value, item->stored());
    const Version serial = keys_.TakeVersions(stamp_);
    const Version version = versions == 0 ? serial : versions++;
    if (mutation.effect == Mutation::Effect::kNone ||
        mutation.effect == Mutation::Effect::kReject) {
      if (was_sealed) keys_.Spill(item);
      continue;
    }
    keys_.Store(item, /*read=*/true,
                {step.action, step.options, step.value, serial, version,
                 keys_.feed().size().last_event != events_before},
                std::move(mutation));
    if (step.action == Action::kAppend || was_sealed) keys_.Spill(item);
  }
}

absl::Status TransactionApplier::Overwrite(Transaction transaction) {
  const auto is_put = [](const Step& step) {
    return step.action == Action::kPut && !step.options.Has(Option::kKeepTtl);
  };
  if (!transaction.comparisons.empty() ||
      !absl::c_all_of(transaction.branches[kThen], is_put)) {
    return Apply(
        Decide{.id = {.term = entry_.term}, .own = std::move(transaction)});
  }
  const std::vector<Step>& steps =
      kept_.emplace_back(std::move(transaction)).branches[kThen];
  std::vector<KeyWriter::Item*> items;
  items.reserve(steps.size());
  for (const Step& step : steps) {
    items.push_back(keys_.pending().Name(step.key));
    if (!keys_.Serves(*items.back())) {
      result_.code = ApplyCode::kNotOwned;
      return absl::OkStatus();
    }
    if (open_.intents().Blocks({step.key, true}))
      result_.code = ApplyCode::kBusy;
  }
  if (result_.code != ApplyCode::kOk) return absl::OkStatus();
  // Watchers hear that a key expired before it is written again.
  for (KeyWriter::Item* item : items) {
    const bool watched =
        keys_.EventNeedsOldValue(item->key(), /*deletes=*/false);
    if (!watched && !keys_.usage().Tracks(item->key())) continue;
    absl::Status status = keys_.Read(item);
    if (!status.ok()) return status;
    if (watched && keys_.IsDue(*item)) keys_.RemoveExpired(item, stamp_);
    item->Unload();
  }
  const Version events_before = keys_.feed().size().last_event;
  BranchOutcome outcome;
  outcome.results.reserve(steps.size());
  for (size_t n = 0; n < steps.size(); ++n) {
    const Step& step = steps[n];
    const Version version = keys_.TakeVersions(stamp_);
    keys_.Store(items[n], /*read=*/false,
                {step.action, step.options, step.value, version, version,
                 keys_.feed().size().last_event != events_before},
                Mutate(step.action, step.options, step.value, StoredValue()));
    outcome.results.push_back({{.version = version}});
  }
  result_.old_value = EncodeTransactionAnswer(kThen, outcome);
  return absl::OkStatus();
}

absl::Status TransactionApplier::Apply(Decide decide) {
  // A leader of a later term may have told a participant that it was aborted.
  if (decide.id.term != entry_.term &&
      !KV739_PLANTED(X3_decide_in_a_later_term)) {
    result_.code = ApplyCode::kBusy;
    return absl::OkStatus();
  }
  // A group without slots may be closed at any time, so it decides nothing.
  if (decide.own.size() == 0 && keys_.slots() != nullptr &&
      !absl::c_linear_search(keys_.slots()->served, true)) {
    result_.code = ApplyCode::kNotOwned;
    return absl::OkStatus();
  }
  const Transaction& own = kept_.emplace_back(std::move(decide.own));
  const absl::StatusOr<Loaded> loaded = Load(KeysOf(own));
  if (!loaded.ok() || *loaded == Loaded::kRejected) return loaded.status();
  if (*loaded == Loaded::kTooMuchData) {
    result_.old_value =
        EncodeTransactionAnswer(kThen, TooMuchData().branches[kThen]);
    return absl::OkStatus();
  }
  const auto states = std::bind_front(&TransactionApplier::StateOf, this);
  const Branch branch =
      decide.others.holds && ComparisonsHold(own, states) ? kThen : kElse;
  BranchOutcome outcome =
      EvaluateBranch(own.branches[branch], states, keys_.NextVersion(stamp_));
  if (!joining_.ok()) return joining_;
  if (decide.id.counter != 0) {
    outcome = MergeWithOthers(std::move(outcome), decide.positions[branch],
                              std::move(decide.others.branches[branch]));
  }
  result_.old_value = EncodeTransactionAnswer(branch, outcome);
  if (outcome.rejection) return absl::OkStatus();
  Write(own.branches[branch], 0);
  succeeded_ = branch == kThen;
  if (!decide.writers[branch].empty()) {
    open_.Add(entry_.index,
              {decide.id, branch, std::move(decide.writers[branch])}, batch_);
  }
  return absl::OkStatus();
}

absl::Status TransactionApplier::Apply(Prepare prepare) {
  auto prepared = std::make_shared<Prepared>(std::move(prepare));
  const absl::StatusOr<Loaded> loaded = Load(prepared->keys);
  if (!loaded.ok() || *loaded == Loaded::kRejected) return loaded.status();
  const Transaction& part = prepared->part;
  prepared->index = entry_.index;
  prepared->first_version = keys_.TakeVersions(
      stamp_, std::max(part.WritesIn(kThen), part.WritesIn(kElse)));
  const auto states = std::bind_front(&TransactionApplier::StateOf, this);
  AppendPartOutcome(*loaded == Loaded::kTooMuchData
                        ? TooMuchData()
                        : EvaluatePart(part, states, prepared->first_version),
                    &result_.old_value);
  if (!joining_.ok()) return joining_;
  result_.version = entry_.index.value();
  uint64_t value_bytes = 0;
  for (const KeyUse& use : prepared->keys) {
    value_bytes += keys_.pending().Name(use.key)->value().size();
  }
  prepared->finish_bytes = MostBytesToFinish(part, value_bytes);
  open_.Add(std::move(prepared), batch_);
  return absl::OkStatus();
}

absl::Status TransactionApplier::Apply(const Finish& finish) {
  const OpenTransactions::PreparedByIndex& all = open_.prepared();
  auto found = all.find(finish.prepared);
  if (KV739_PLANTED(X5_late_prepare_finished_again)) {
    found = absl::c_find_if(
        all, [&](const auto& one) { return one.second->id == finish.id; });
  }
  if (found == all.end() || found->second->id.whole() != finish.id.whole()) {
    return absl::OkStatus();
  }
  const Prepared& prepared = *found->second;
  if (finish.branch) {
    const std::vector<Step>& steps = prepared.part.branches[*finish.branch];
    for (const Step& step : steps) {
      if (!step.IsWrite()) continue;
      KeyWriter::Item* const item = keys_.pending().Name(step.key);
      absl::Status status = keys_.Read(item);
      if (!status.ok()) return status;
      keys_.Spill(item);
    }
    Write(steps, prepared.first_version);
  }
  open_.RemovePrepared(prepared.index, batch_);
  return absl::OkStatus();
}

}  // namespace kv739::kv

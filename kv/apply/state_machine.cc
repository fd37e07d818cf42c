#include "kv/apply/state_machine.h"

#include <algorithm>
#include <deque>
#include <optional>
#include <utility>
#include <variant>

#include "absl/container/inlined_vector.h"
#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "kv/apply/pending_writes.h"
#include "kv/apply/session_table.h"
#include "kv/apply/slot_applier.h"
#include "kv/apply/transaction_applier.h"
#include "kv/base/coding.h"
#include "kv/base/fields.h"
#include "kv/base/invariant.h"
#include "kv/directory/directory.h"
#include "kv/format/answer_code.h"
#include "kv/format/mutation.h"
#include "kv/format/records.h"
#include "kv/format/stored_value.h"
#include "kv/format/write_batch.h"
#include "kv/slots/slot_page.h"
#include "kv/transaction/most_bytes.h"
#include "raft/planted.h"
#include "raft/probe.h"

namespace kv739::kv {
namespace {

using raft::GroupId;
using raft::LogPosition;

// Entries that are decoded, and whose keys are looked for, before the first of
// them is applied: their cache misses then overlap.
constexpr size_t kChunk = 32;
// Of a payload; the processor itself goes on behind it.
constexpr size_t kPrefetchedPayloadBytes = 512;
constexpr size_t kCacheLine = 64;

constexpr SessionLimits kLimits{kMaxSessions, kMaxSessionBytes,
                                kMaxBytesOfSession, kSessionWindow};
// Or the last write of a session might evict the session itself.
static_assert(kMaxBytesOfSession + kMaxValueBytes + kAnswerCost +
                  kMaxReceiptBytes <
              kMaxSessionBytes);

class StateMachineImpl : public StateMachine {
 public:
  StateMachineImpl(Engine* engine, GroupId group)
      : StateMachine(engine, group),
        batch_(engine->NewBatch()),
        keys_(engine, group, batch_.get(), &meta_, &slots_),
        transactions_(std::make_unique<OpenTransactions>(group)),
        sessions_(std::make_unique<SessionTable>(group, kLimits)) {}

  absl::Status Reload() override {
    ++reloads_;
    const std::unique_ptr<View> view = engine_->NewView();
    std::string record;
    absl::StatusOr<bool> found = view->Get(meta_key_, &record);
    absl::StatusOr<Meta> meta = ReadMeta(group_, found, record);
    if (!meta.ok()) return meta.status();
    found = view->Get(ConfigurationKey(group_), &record);
    if (!found.ok()) return found.status();
    if (!*found) return Damaged(group_, "configuration: missing");
    absl::StatusOr<raft::Configuration> configuration =
        raft::DecodeConfiguration(record);
    if (!configuration.ok()) return Damaged(group_, "configuration");
    auto sessions = std::make_unique<SessionTable>(group_, kLimits);
    absl::Status status;
    if (!KV739_PLANTED(K2_sessions_forgotten_at_restart)) {
      status = sessions->Restore(*view, meta->sessions_opened);
    }
    if (!status.ok()) return status;
    absl::StatusOr<std::shared_ptr<const ClusterMap>> directory =
        ReadDirectory(*view);
    if (!directory.ok()) return directory.status();
    absl::StatusOr<std::shared_ptr<const SlotTable>> slots =
        ReadSlotTable(*view, group_);
    if (!slots.ok()) return slots.status();
    auto transactions = std::make_unique<OpenTransactions>(group_);
    status = transactions->Restore(*view);
    if (status.ok()) status = keys_.Restore(*view, meta->applied.index);
    if (!status.ok()) return status;
    transactions_ = std::move(transactions);
    has_pieces_ = transactions_->piece_bytes() > 0;
    meta_ = *meta;
    keys_.ForgetHistory();
    if (KV739_PLANTED(C3_version_not_restored)) meta_.last_version = 0;
    configuration_ = *std::move(configuration);
    sessions_ = std::move(sessions);
    directory_ = *std::move(directory);
    slots_ = *std::move(slots);
    if (slots_ != nullptr) pending_.FindSlotsBy(slots_->function);
    if (slots_ != nullptr || served_.generation() != 0) {
      served_.Set(slots_.get());
    }
    return absl::OkStatus();
  }

  absl::StatusOr<size_t> ApplyWithin(
      size_t max_read_bytes, absl::Span<const raft::Entry> entries,
      std::vector<ApplyResult>* results) override {
    if (entries.empty()) return 0;
    batch_->needs_room = needs_room_;
    // It is not built again until the engine accepts an empty one.
    if (large_batch_failed_) {
      const absl::Status room = engine_->Apply(batch_.get());
      if (!room.ok()) return room;
    }
    max_read_bytes_ = max_read_bytes;
    const size_t results_before = results != nullptr ? results->size() : 0;
    const Meta meta_before = meta_;
    sessions_->Begin();
    absl::Status status = ApplyAll(entries, results);
    const size_t read_bytes = pending_.read_bytes();
    large_batch_failed_ = absl::IsResourceExhausted(status) &&
                          (read_bytes > max_read_bytes || needs_room_);
    reads_huge_values_ =
        read_bytes >
        (meta_.applied.index - meta_before.applied.index) * kHugeValueBytes;
    if (status.ok()) {
      sessions_->Commit();
      written_bytes_ += batch_->bytes();
      keys_.Commit();
      transactions_->Commit();
      if (has_pieces_ && transactions_->piece_bytes() == 0) has_pieces_ = false;
      if (new_configuration_)
        configuration_ = std::move(changed_configuration_);
      if (changed_directory_ != nullptr) directory_ = changed_directory_;
      // Most steps of a move do not change this, and need not disturb readers.
      const bool served_changed =
          changed_slots_ != nullptr &&
          (slots_ == nullptr || slots_->served != changed_slots_->served);
      if (changed_slots_ != nullptr) {
        slots_ = changed_slots_;
        pending_.FindSlotsBy(slots_->function);
      }
      if (served_changed || served_.generation() % 2 != 0) {
        served_.Set(slots_.get());
      }
    } else {
      KV739_PROBE(kv_batch_is_rolled_back);
      sessions_->Rollback();
      keys_.Rollback();
      transactions_->Rollback();
      meta_ = meta_before;
      if (slots_before_skip_ != nullptr) slots_ = slots_before_skip_;
      keys_.ForgetHistory();
      if (results != nullptr) results->resize(results_before);
    }
    new_configuration_ = false;
    changed_directory_ = nullptr;
    changed_slots_ = slots_before_skip_ = nullptr;
    applied_transactions_.clear();
    batch_->Clear();
    if (!status.ok()) return status;
    return read_bytes;
  }

  void DeferColdKeys() override { keys_.DeferColdKeys(); }
  ColdKeys TakeColdKeys() override { return std::exchange(keys_.cold(), {}); }
  LogPosition applied() const override { return meta_.applied; }
  const raft::Configuration& configuration() const override {
    return configuration_;
  }
  Version last_version() const override { return meta_.last_version; }
  uint64_t map_floor() const override { return keys_.map_floor(); }
  std::unique_ptr<View> NewView() const override { return engine_->NewView(); }
  uint64_t session_count() const override { return sessions_->size(); }
  uint64_t session_bytes() const override { return sessions_->bytes(); }
  std::vector<SessionId> IdlestSessions(uint64_t bytes) const override {
    return sessions_->Idlest(bytes);
  }
  uint64_t level() const override { return keys_.level(); }
  uint64_t last_session_number() const override { return sessions_->opened(); }

  std::shared_ptr<const ClusterMap> directory() const override {
    return directory_;
  }
  std::shared_ptr<const SlotTable> slots() const override { return slots_; }

  const ClockState& clock() const override { return keys_.clock(); }
  const OpenTransactions& transactions() const override {
    return *transactions_;
  }
  const FeedWriter& feed() const override { return keys_.feed(); }
  uint64_t expired_keys() const override { return keys_.expired_keys(); }
  absl::StatusOr<PartRead> Read(const Transaction& part,
                                const ReadTime& time) const override {
    absl::StatusOr<PartRead> read =
        ReadPart({*engine_, group_, slots_.get(), transactions_->intents(),
                  clock().now, keys_.last_removed()},
                 part, time);
    // Two touches can restore an expiry, and they keep the version.
    if (read.ok()) read->digest += keys_.last_shortened();
    return read;
  }
  NewExpiries TakeNewExpiries() override { return keys_.TakeNewExpiries(); }
  void NoteCollectionsIn(std::shared_ptr<CollectionChanges> changes) override {
    keys_.NoteCollectionsIn(std::move(changes));
  }
  void KeepEvents(bool keep) override { keys_.feed().KeepEvents(keep); }
  std::vector<StoredEvent> TakeEvents() override {
    return keys_.feed().TakeEvents();
  }

  const IndexState& index() const override { return keys_.index().state(); }
  UsageTracker& usage() override { return keys_.usage(); }

  absl::StatusOr<StateHash> Hash() const override { return BeginHash()->Run(); }
  std::unique_ptr<HashJob> BeginHash() const override {
    return BeginHashOf(engine_->NewView(), group_);
  }

 private:
  bool BatchIsFull() const {
    return pending_.read_bytes() > max_read_bytes_ &&
           !KV739_PLANTED(V3_batch_counts_only_entries);
  }

  absl::Status ApplyAll(absl::Span<const raft::Entry> entries,
                        std::vector<ApplyResult>* results) {
    pending_.Expect(entries.size());
    alone_ = entries.size() == 1;
    wants_old_values_ = results != nullptr;
    const uint64_t most_bytes = checks_most_bytes ? MostBytesOf(entries) : 0;
    for (; !entries.empty() && !BatchIsFull();
         entries.remove_prefix(std::min(entries.size(), kChunk))) {
      absl::Status status = ApplyChunk(entries.subspan(0, kChunk), results);
      if (!status.ok()) return status;
    }
    if (!keys_.cold().keys.empty()) return absl::UnavailableError("cold keys");
    keys_.WriteTo();
    transactions_->WriteTo(batch_.get());
    if (!KV739_PLANTED(K2_sessions_not_stored)) {
      sessions_->WriteTo(batch_.get());
    }
    meta_.sessions_opened = sessions_->opened();
    if (KV739_PLANTED(C2_applied_index_first)) {
      const std::unique_ptr<Batch> first = engine_->NewBatch();
      first->Put(meta_key_, EncodeMeta(meta_));
      absl::Status status = engine_->Apply(first.get());
      if (!status.ok()) return status;
    }
    batch_->Put(meta_key_, EncodeMeta(meta_));
    KV739_KV_CHECK(most_bytes == 0 || batch_->bytes() <= most_bytes,
                   "entries write more than MostBytes() allows");
    if (changed_directory_ != nullptr) {
      batch_->Put(DirectoryKey(group_), EncodeClusterMap(*changed_directory_));
    }
    if (changed_slots_ != nullptr) {
      batch_->Put(SlotTableKey(group_), EncodeSlotTable(*changed_slots_));
    }
    if (transactions_->piece_bytes() > 0) has_pieces_ = true;
    return engine_->Apply(batch_.get());
  }

  // 0 if an entry has no bound.
  uint64_t MostBytesOf(absl::Span<const raft::Entry> entries) const {
    // Older answers may be deleted, and the group's own records are rewritten.
    uint64_t bytes = sessions_->bytes() / 3 + transactions_->finish_bytes() +
                     keys_.feed().table().Encode().size() + 4096;
    for (const raft::Entry& entry : entries) {
      if (!NamesKeys(entry)) return 0;
      bytes += MostBytes(*DecodeCommand(*entry.data));
    }
    return bytes;
  }

  // An entry that is ready to be applied.
  struct Decoded {
    Command command;                      // of a kCommand
    PendingWrites::Item* item = nullptr;  // of the key that it writes
  };

  absl::Status ApplyChunk(absl::Span<const raft::Entry> entries,
                          std::vector<ApplyResult>* results) {
    absl::InlinedVector<Decoded, kChunk> decoded(entries.size());
    DecodeChunk(entries, absl::MakeSpan(decoded));
    ApplyResult unwanted;
    for (size_t n = 0; n < entries.size() && !BatchIsFull(); ++n) {
      const raft::Entry& entry = entries[n];
      KV739_KV_CHECK(entry.index == meta_.applied.index + 1,
                     "an entry does not follow the applied one");
      if (results == nullptr) unwanted = ApplyResult();
      absl::Status status =
          ApplyEntry(entry, decoded[n],
                     results != nullptr ? &results->emplace_back() : &unwanted);
      if (!status.ok()) return status;
      meta_.applied = {entry.term, entry.index};
    }
    return absl::OkStatus();
  }

  void DecodeChunk(absl::Span<const raft::Entry> entries,
                   absl::Span<Decoded> decoded) {
    const bool prefetch = entries.size() >= kMinPrefetched;
    for (const raft::Entry& entry : entries) {
      KV739_KV_CHECK(entry.data != nullptr, "an entry without data");
      if (!prefetch) continue;
      const size_t bytes =
          std::min(entry.data->size(), kPrefetchedPayloadBytes);
      for (size_t at = 0; at < bytes; at += kCacheLine) {
        __builtin_prefetch(entry.data->data() + at);
      }
    }
    for (size_t n = 0; n < entries.size(); ++n) {
      if (entries[n].kind != raft::EntryKind::kCommand) continue;
      Command* const command = &decoded[n].command;
      const absl::Status status = DecodeCommand(*entries[n].data, command);
      KV739_KV_CHECK(status.ok(), "a command does not decode");
      if (!IsWrite(command->op)) {
        KV739_KV_CHECK(command->op != Op::kSlots || alone_,
                       "a change of slots is not alone in its batch");
        continue;
      }
      decoded[n].item = pending_.Name(command->key);
      if (AsksForOldValue(*command)) decoded[n].item->Want();
    }
    if (prefetch && !reads_huge_values_) pending_.ReadTogether(*engine_);
  }

  // What a put or a delete replaces changes nothing of what it leaves:
  // followers need not look, unless the answer is kept for a session, or the
  // old value can make a put fail.
  bool AsksForOldValue(const Command& command) const {
    if (command.op == Op::kSet || command.old) return false;
    return wants_old_values_ || command.session != 0 ||
           !MayCarryOldValue(command.op) ||
           (command.op == Op::kPut && command.takes != Takes::kNothing);
  }

  // Whether the records that the write leaves may depend on the old value.
  bool AllReplicasRead(const Command& command) const {
    // They read for the session anyway, which spares the indexes records.
    if (command.session != 0 && AsksForOldValue(command) &&
        (keys_.RemovesOldExpiries() ||
         keys_.index().state().covers_all_keys())) {
      return true;
    }
    return (command.op != Op::kSet && !MayCarryOldValue(command.op)) ||
           keys_.EventNeedsOldValue(command.key, command.op == Op::kDelete);
  }

  absl::Status ApplyEntry(const raft::Entry& entry, const Decoded& decoded,
                          ApplyResult* result) {
    switch (entry.kind) {
      case raft::EntryKind::kNoop:
        return absl::OkStatus();
      case raft::EntryKind::kConfiguration: {
        auto configuration = raft::DecodeConfiguration(*entry.data);
        KV739_KV_CHECK(configuration.ok(), "a configuration does not decode");
        changed_configuration_ = *std::move(configuration);
        new_configuration_ = true;
        batch_->Put(ConfigurationKey(group_), *entry.data);
        return absl::OkStatus();
      }
      case raft::EntryKind::kCommand:
        return ApplyCommand(decoded.command, decoded.item,
                            {entry.term, entry.index}, result);
    }
    KV739_KV_CHECK(false, "an entry of an unknown kind");
    return absl::OkStatus();
  }

  absl::Status ApplyCommand(const Command& command, PendingWrites::Item* item,
                            LogPosition entry, ApplyResult* result) {
    const raft::Index index = entry.index;
    if (IsTimed(command.op) &&
        !(KV739_PLANTED(F2_view_leaves_the_clock) && command.op == Op::kView)) {
      keys_.SetClock(command.now, index);
    }
    if (command.op == Op::kControl) return ApplyControl(command, entry, result);
    sessions_->set_drops_answers(keys_.level() >= kGroupLevel);
    if (command.op == Op::kOpenSession) {
      result->session =
          sessions_->Open(index, command.caller.value_or(SessionCaller()).id,
                          command.sessions_from);
      return absl::OkStatus();
    }
    if (command.op == Op::kCloseSession) {
      if (!sessions_->Close(command.session)) {
        result->code = ApplyCode::kSessionUnknown;
      }
      return absl::OkStatus();
    }
    if (command.op == Op::kAudit) return absl::OkStatus();
    if (command.op == Op::kCountKeys || command.op == Op::kView) {
      result->old_value = std::string(command.value);
      return absl::OkStatus();
    }
    if (command.op == Op::kDirectory) {
      ChangeDirectory(command.value, result);
      return absl::OkStatus();
    }
    if (command.op == Op::kSlots) {
      return ChangeSlots(command.value, index, result);
    }
    absl::Status status = command.session == 0
                              ? Execute(command, item, entry, result)
                              : ExecuteOnce(command, item, entry, result);
    if (receipts_ != nullptr) [[unlikely]] {
      for (const Receipt& receipt : *std::exchange(receipts_, nullptr)) {
        if (!KV739_PLANTED(Y6_receipt_is_not_stored))
          sessions_->Record(receipt, index);
      }
    }
    return status;
  }

  absl::Status ExecuteOnce(const Command& command, PendingWrites::Item* item,
                           LogPosition entry, ApplyResult* result) {
    const raft::Index index = entry.index;
    const SessionTable::Admission admission = sessions_->Admit(command, index);
    if (admission.duplicate != nullptr &&
        !KV739_PLANTED(K1_repetition_done_again)) {
      return Repeat(command, *admission.duplicate, result);
    }
    result->code = admission.code;
    if (admission.code != ApplyCode::kOk) return absl::OkStatus();
    absl::Status status = Execute(command, item, entry, result);
    if (!status.ok() || result->code == ApplyCode::kBusy) return status;
    Answer answer;
    answer.sequence = command.sequence;
    answer.code = AnswerCode{result->code, result->type}.Stored();
    answer.existed = result->existed;
    answer.version = result->version;
    if (command.caller) answer.fingerprint = FingerprintOf(command);
    if (!IsCollection(result->type)) {
      answer.old_value =
          wants_old_values_ ? result->old_value : std::move(result->old_value);
    }
    answer.old_size = static_cast<uint32_t>(answer.old_value.size());
    if (answer.code == ApplyCode::kNotOwned &&
        KV739_PLANTED(K1_refusal_not_remembered)) {
      return absl::OkStatus();
    }
    sessions_->Remember(std::move(answer));
    return absl::OkStatus();
  }

  absl::StatusOr<std::shared_ptr<const ClusterMap>> ReadDirectory(
      const View& view) const {
    if (group_ != kDirectoryGroup) return nullptr;
    std::string record;
    absl::StatusOr<bool> found = view.Get(DirectoryKey(group_), &record);
    if (!found.ok()) return found.status();
    if (!*found) return nullptr;
    absl::StatusOr<ClusterMap> map = DecodeClusterMap(record);
    if (!map.ok()) return Damaged(group_, "cluster map");
    return std::make_shared<const ClusterMap>(*std::move(map));
  }

  void ChangeDirectory(absl::string_view bytes, ApplyResult* result) {
    const ClusterMap* before = changed_directory_ != nullptr
                                   ? changed_directory_.get()
                                   : directory_.get();
    absl::StatusOr<ClusterMap> after = ChangedDirectory(before, bytes);
    if (!after.ok()) return Refuse(after.status(), result);
    result->version = after->epoch;
    if (before != nullptr && after->epoch == before->epoch) return;
    changed_directory_ = std::make_shared<const ClusterMap>(*std::move(after));
  }

  static void Refuse(const absl::Status& why, ApplyResult* result) {
    result->code = ApplyCode::kRefused;
    result->version = static_cast<Version>(why.code());
    result->old_value = std::string(why.message());
  }

  static absl::Status RefuseMalformed(ApplyResult* result) {
    Refuse(absl::InvalidArgumentError("malformed log entry"), result);
    return absl::OkStatus();
  }

  absl::Status ChangeSlots(absl::string_view bytes, raft::Index index,
                           ApplyResult* result) {
    const absl::StatusOr<SlotOutcome> outcome = ApplyEncodedSlotChange(
        bytes, group_, index, *transactions_, &keys_, batch_.get());
    if (!outcome.ok()) return outcome.status();
    if (!outcome->rejection.ok()) Refuse(outcome->rejection, result);
    changed_slots_ = outcome->table;
    if (outcome->settles) DropForeignIntents(*outcome->table);
    return absl::OkStatus();
  }

  void DropForeignIntents(const SlotTable& table) {
    std::vector<raft::Index> foreign;
    for (const auto& [index, part] : transactions_->prepared()) {
      if (std::ranges::any_of(part->keys, [&table](const KeyUse& use) {
            return !table.served[SlotOf(table.function, use.key)];
          })) {
        foreign.push_back(index);
      }
    }
    for (const raft::Index index : foreign) {
      transactions_->RemovePrepared(index, batch_.get());
    }
  }

  TransactionApplier Transactions(const Command& command, LogPosition entry,
                                  ApplyResult* result) {
    keys_.cold().joins_hashes |= command.joins_hashes;
    return {&keys_,       transactions_.get(),
            batch_.get(), &applied_transactions_,
            entry,        command,
            result};
  }

  absl::Status ApplyControl(const Command& command, LogPosition entry,
                            ApplyResult* result) {
    std::optional<Control> control = DecodeControl(command.value);
    if (!control) return RefuseMalformed(result);
    if (auto* prepare = std::get_if<Prepare>(&*control)) {
      return Transactions(command, entry, result).Apply(std::move(*prepare));
    }
    if (const auto* finish = std::get_if<Finish>(&*control)) {
      return Transactions(command, entry, result).Apply(*finish);
    }
    if (const auto* expire = std::get_if<Expire>(&*control)) {
      return ExpireKeys(*expire, command.stamp);
    }
    if (const auto* collect = std::get_if<CollectPages>(&*control)) {
      return Collect(*collect, command.stamp);
    }
    if (const auto* date = std::get_if<SetDate>(&*control)) {
      SkipDowntime(date->downtime_ms);
      return keys_.Apply(*date, command.stamp);
    }
    if (const auto* forget = std::get_if<Forget>(&*control)) {
      for (const raft::Index index : forget->decisions) {
        transactions_->RemoveDecision(index, batch_.get());
      }
    } else if (auto* subscribe = std::get_if<Subscribe>(&*control)) {
      keys_.feed().Subscribe({std::move(subscribe->prefix), meta_.last_version,
                              clock().now + subscribe->lifetime_ms});
    } else if (const auto* trim = std::get_if<Trim>(&*control)) {
      keys_.feed().Apply(*trim, clock().now, batch_.get());
    } else if (const auto* hold = std::get_if<HoldFeed>(&*control)) {
      const absl::Status held =
          keys_.feed().Apply(*hold, clock().now, meta_.last_version);
      if (!held.ok()) Refuse(held, result);
    } else if (const auto* floor = std::get_if<RaiseFloor>(&*control)) {
      keys_.Apply(*floor);
    } else if (const auto* raise = std::get_if<RaiseGroupLevel>(&*control)) {
      keys_.Apply(*raise);
    } else if (const auto* from = std::get_if<SetRestoredBackups>(&*control)) {
      batch_->Put(MetaRecordKey(group_, MetaRecord::kRestoredBackups),
                  EncodeFields(*from));
    } else if (const auto* stale = std::get_if<SweepExpiries>(&*control)) {
      return keys_.Apply(*stale);
    } else if (const auto* sorted = std::get_if<SetSortedPrefixes>(&*control)) {
      if (!keys_.index().Apply(*sorted)) return RefuseMalformed(result);
    } else if (const auto* fill = std::get_if<FillIndex>(&*control)) {
      keys_.index().Advance(*fill);
      return keys_.Reindex(fill->keys);
    } else if (const auto* sweep = std::get_if<SweepIndex>(&*control)) {
      keys_.index().Advance(*sweep);
      return keys_.Reindex(sweep->keys);
    }
    return absl::OkStatus();
  }

  // Unlike a change of slots, it takes effect within its batch.
  void SkipDowntime(Millis ms) {
    if (ms == 0 || slots_ == nullptr) return;
    if (slots_before_skip_ == nullptr) slots_before_skip_ = slots_;
    slots_ = changed_slots_ =
        std::make_shared<const SlotTable>(WithDowntime(*slots_, ms));
  }

  absl::Status Collect(const CollectPages& pages, Version stamp) {
    const auto is_held = [this](absl::string_view key) {
      return transactions_->intents().Blocks({key, true});
    };
    for (const std::string& key : pages.keys) {
      absl::Status status = keys_.CollectPage(key, is_held, stamp);
      if (!status.ok()) return status;
    }
    return absl::OkStatus();
  }

  absl::Status ExpireKeys(const Expire& expire, Version stamp) {
    for (const Expire::Key& due : expire.keys) {
      absl::Status status = keys_.Expire(
          due, transactions_->intents().Blocks({due.key, true}), stamp);
      if (!status.ok()) return status;
    }
    return absl::OkStatus();
  }

  absl::StatusOr<ClusterMap> ChangedDirectory(const ClusterMap* before,
                                              absl::string_view bytes) const {
    if (group_ != kDirectoryGroup) {
      return absl::InvalidArgumentError(absl::StrCat(
          "group ", group_.value(), " does not store the cluster metadata"));
    }
    absl::StatusOr<DirectoryChange> change = DecodeDirectoryChange(bytes);
    if (!change.ok()) return change.status();
    return ApplyDirectoryChange(before, *change);
  }

  absl::Status Repeat(const Command& command, const Answer& answer,
                      ApplyResult* result) {
    const AnswerCode stored = AnswerCode::Of(answer.code);
    result->code = stored.code;
    if (!KV739_PLANTED(Y1_retry_drops_the_type)) result->type = stored.type;
    result->existed = answer.existed;
    result->duplicate = true;
    result->version = answer.version;
    result->old_value = answer.old_value;
    // A large one of an earlier batch.
    if (!answer.large() || !answer.old_value.empty()) return absl::OkStatus();
    KV739_PROBE(kv_retry_reads_a_large_old_value);
    const std::string key =
        OldValueKey(group_, command.session, command.sequence);
    std::string record;
    absl::StatusOr<bool> found = engine_->Get(key, &record);
    if (!found.ok()) return found.status();
    StoredValue old;
    if (!*found || !DecodeValueRecord(key, record, &old) ||
        old.version != answer.version || old.bytes.size() != answer.old_size) {
      return Damaged(group_, "old value of a session");
    }
    if (KV739_PLANTED(V2_retry_loses_a_large_old_value)) old.bytes = {};
    result->old_value = std::string(old.bytes);
    return absl::OkStatus();
  }

  // What a session protects. `item` is null for a transaction.
  absl::Status Execute(const Command& command, PendingWrites::Item* item,
                       LogPosition entry, ApplyResult* result) {
    if (item != nullptr) return WriteKey(command, *item, result);
    if (command.op == Op::kWriteBatch) return WriteEach(command, result);
    if (command.op == Op::kSettleBatch) {
      if (!keys_.Serves(*pending_.Name(command.key))) {
        result->code = ApplyCode::kNotOwned;
      }
      return absl::OkStatus();
    }
    TransactionApplier applier = Transactions(command, entry, result);
    std::optional<Decide> decide;
    if (command.op == Op::kDecide) {
      decide = DecodeDecide(command.value);
    } else if (auto whole = DecodeTransaction(command.value)) {
      if (command.op == Op::kRestoreKeys) {
        return applier.Overwrite(*std::move(whole));
      }
      decide = {.id = {.term = entry.term}, .own = *std::move(whole)};
    }
    if (!decide) return RefuseMalformed(result);
    for (const Receipt& receipt : decide->own.receipts) {
      if (sessions_->Accepts(receipt) ||
          KV739_PLANTED(Y6_settled_batch_commits))
        continue;
      KV739_PROBE(kv_commit_of_a_settled_batch_fails);
      decide->others.holds = false;
    }
    absl::Status status = applier.Apply(*std::move(decide));
    if (applier.succeeded()) receipts_ = &applied_transactions_.back().receipts;
    return status;
  }

  // Leaves out the writes that must wait or go to another group, and those for
  // whose old values there is no room. Because of the session, all replicas
  // read the same old values.
  absl::Status WriteEach(const Command& batch, ApplyResult* result) {
    const std::optional<std::vector<Command>> writes = WritesOfBatch(batch);
    if (!writes || batch.session == 0) return RefuseMalformed(result);
    const Intents& intents = transactions_->intents();
    size_t old_bytes = 0;
    for (size_t n = 0; n < writes->size() && old_bytes < kBatchOldValueBytes;
         ++n) {
      const Command& write = (*writes)[n];
      PendingWrites::Item& item = *pending_.Name(write.key);
      if (!keys_.Serves(item) ||
          (!intents.empty() && intents.Blocks({write.key, true}))) {
        KV739_PROBE(kv_batch_leaves_out_a_write);
        continue;
      }
      const bool all_read = AsksForOldValue(write) || AllReplicasRead(write);
      if (all_read || keys_.usage().Tracks(write.key)) {
        absl::Status status = keys_.Read(&item);
        if (!status.ok()) return status;
      }
      if (!keys_.cold().keys.empty()) continue;  // it will be applied again
      const size_t stored = all_read ? item.value().size() : 0;
      BatchAnswer answer{n,
                         {ActionOf(write), ExpectedVersion(write).has_value()}};
      absl::Status status = WriteKey(write, item, &answer.result);
      if (!status.ok()) return status;
      if (write.op == Op::kSet && answer.result.code == ApplyCode::kOk) {
        item.ReleaseReplaced();
      }
      old_bytes += std::max(stored, answer.result.old_value.size());
      AppendBatchAnswer(answer, &result->old_value);
    }
    return absl::OkStatus();
  }

  absl::Status WriteKey(const Command& command, PendingWrites::Item& item,
                        ApplyResult* result) {
    if (!keys_.Serves(item) &&
        !KV739_PLANTED(H1_ownership_checked_at_the_door_only)) {
      KV739_PROBE(kv_write_follows_a_fence);
      result->code = ApplyCode::kNotOwned;
      return absl::OkStatus();
    }
    const Intents& intents = transactions_->intents();
    if (!intents.empty() && intents.Blocks({command.key, true})) {
      KV739_PROBE(kv_write_meets_an_intent);
      result->code = ApplyCode::kBusy;
      return absl::OkStatus();
    }
    const bool all_read = AllReplicasRead(command);
    if (AsksForOldValue(command)) {  // DecodeChunk() reads these together
      absl::Status status = pending_.Read(*engine_, &item);
      if (!status.ok()) return status;
    } else if (all_read || keys_.usage().Tracks(command.key)) {
      absl::Status status = keys_.Read(&item);
      if (!status.ok()) return status;
    }
    // A replica may know from the same batch what another would have to read.
    OldValue old{item.found(), item.value(), item.stored().type};
    if (keys_.IsDue(item)) [[unlikely]] {
      KV739_PROBE(kv_write_meets_an_expired_key);
      old = {};
      if (all_read) keys_.RemoveExpired(&item, command.stamp);
    }
    if (old.type > ValueType::kLargeHash) [[unlikely]] {
      old.bytes = {};
      if (command.takes == Takes::kNothing) old.type = ValueType::kBytes;
    }
    old = command.old.value_or(old);
    const Action action = ActionOf(command);
    const bool tells =
        command.op != Op::kSet && !command.options.Has(Option::kBlind);
    result->existed = (tells || action == Action::kDelete) && old.existed;
    const std::optional<Version> expected = ExpectedVersion(command);
    if (expected && item.version() != *expected &&
        !(KV739_PLANTED(C6_stale_compare) && item.version() > *expected)) {
      result->code = ApplyCode::kCompareFailed;
      result->version = item.version();
      result->old_value = std::string(old.bytes);
      result->type = old.type;
      return JoinOldHash(command, result);
    }
    Mutation mutation =
        Mutate(action, command.options, command.value, item.stored());
    if (mutation.effect == Mutation::Effect::kNone) return absl::OkStatus();
    if (mutation.effect == Mutation::Effect::kReject) {
      result->code = ToApplyCode(mutation.rejection);
      if (RejectionOf(result->code)) {
        result->old_value = std::string(item.value().substr(0, kRejectedBytes));
      }
      return absl::OkStatus();
    }
    const bool touches = mutation.effect == Mutation::Effect::kTouch;
    const bool checks =
        action == Action::kPut && command.takes != Takes::kNothing;
    if (tells && !touches &&
        (wants_old_values_ || command.session != 0 || checks)) {
      result->old_value = RowOf(action).returns_new_value
                              ? mutation.computed
                              : std::string(old.bytes);
      result->type = old.type;
      if (old.type != ValueType::kBytes || command.takes == Takes::kText) {
        absl::Status status = JoinOldHash(command, result);
        if (!status.ok() || (checks && RejectOldValue(command.takes, result)))
          return status;
      }
    }
    const Version serial = keys_.TakeVersions(command.stamp);
    result->version = touches ? item.version() : serial;
    keys_.Store(&item, all_read,
                {action, command.options, command.value, serial, serial},
                std::move(mutation));
    return absl::OkStatus();
  }

  // False if the caller of a put can take its old value.
  static bool RejectOldValue(Takes takes, ApplyResult* result) {
    const std::string& old = result->old_value;
    if (result->type != ValueType::kBytes && old.empty()) {
      result->code = ToApplyCode(Code::kWrongType);
    } else if (takes == Takes::kText &&
               (old.size() > kMaxTextBytes || old.contains('\0'))) {
      result->code = ApplyCode::kValueTooLarge;
    } else {
      return false;
    }
    result->old_value.clear();
    result->type = ValueType::kBytes;
    return true;
  }

  // A hash that exceeds a value becomes an empty one (kv/request/roots.h).
  absl::Status JoinOldHash(const Command& command, ApplyResult* result) {
    if (result->type != ValueType::kLargeHash || !command.joins_hashes)
      return absl::OkStatus();
    StoredValue old{.bytes = result->old_value, .type = result->type};
    std::string joined;
    absl::Status status = JoinInBatch(&keys_, command.key, &old, &joined);
    result->old_value = old.type == ValueType::kHash ? std::move(joined) : "";
    result->type = ValueType::kHash;
    return status;
  }

  Meta meta_;
  raft::Configuration configuration_;
  std::shared_ptr<const ClusterMap> directory_;
  std::shared_ptr<const SlotTable> slots_;

  // The batch under way; empty between calls of Apply, kept for its memory.
  const std::unique_ptr<Batch> batch_;
  KeyWriter keys_;
  PendingWrites& pending_ = keys_.pending();
  std::unique_ptr<OpenTransactions> transactions_;  // never null
  std::deque<Transaction> applied_transactions_;    // values point into them
  const std::vector<Receipt>* receipts_ = nullptr;  // of the current entry
  std::unique_ptr<SessionTable> sessions_;          // never null
  raft::Configuration changed_configuration_;
  bool new_configuration_ = false;
  std::shared_ptr<const ClusterMap> changed_directory_;
  std::shared_ptr<const SlotTable> changed_slots_;
  std::shared_ptr<const SlotTable> slots_before_skip_;
  bool alone_ = false;            // it is of one entry
  bool wants_old_values_ = true;  // somebody asks for results
  size_t max_read_bytes_ = 0;
  bool large_batch_failed_ = false;
  // The last batch did. Reading ahead would then pass `max_read_bytes_`.
  bool reads_huge_values_ = false;
};

}  // namespace

#ifndef KV739_DEBUG
bool StateMachine::checks_most_bytes = false;
#else
bool StateMachine::checks_most_bytes = true;
#endif

absl::Status StateMachine::Create(Engine* engine, GroupId group,
                                  const raft::Configuration& configuration,
                                  const SlotTable* slots) {
  if (group.value() > kMaxGroupId) {
    return absl::InvalidArgumentError(absl::StrCat(
        "group ", group.value(), " is above the limit of ", kMaxGroupId));
  }
  absl::Status status = configuration.Validate();
  if (!status.ok()) return status;
  std::string record;
  absl::StatusOr<bool> found = engine->Get(MetaKey(group), &record);
  if (!found.ok()) return found.status();
  if (*found) {
    return absl::AlreadyExistsError(
        absl::StrCat("group ", group.value(), " is in this store already"));
  }
  const std::unique_ptr<Batch> batch = engine->NewBatch();
  Meta meta;
  meta.applied = kFirstPosition;
  batch->Put(MetaKey(group), EncodeMeta(meta));
  batch->Put(ConfigurationKey(group), raft::EncodeConfiguration(configuration));
  if (slots != nullptr) {
    batch->Put(SlotTableKey(group), EncodeSlotTable(*slots));
  }
  return engine->Apply(batch.get());
}

absl::StatusOr<std::vector<GroupId>> StateMachine::List(const Engine& engine) {
  const std::unique_ptr<View> view = engine.NewView();
  const std::string end = GroupBegin(raft::kNoGroup);
  std::vector<GroupId> groups;
  // Looks at one key of each group.
  for (GroupId next(0); next.value() <= kMaxGroupId;) {
    std::string first;
    absl::Status status = view->Scan(
        GroupBegin(next), end, [&](absl::string_view key, absl::string_view) {
          first = std::string(key);
          return false;
        });
    if (!status.ok()) return status;
    if (first.empty()) break;
    GroupId group;
    // The first key of a whole group is its meta record.
    if (!ParseGroup(first, &group) || first != MetaKey(group)) {
      return UndecodableError("a key that belongs to no group");
    }
    groups.push_back(group);
    next = group + 1;
  }
  return groups;
}

absl::StatusOr<std::unique_ptr<StateMachine>> StateMachine::Open(
    Engine* engine, GroupId group) {
  auto machine = std::make_unique<StateMachineImpl>(engine, group);
  absl::Status status = machine->Reload();
  if (!status.ok()) return status;
  return machine;
}

absl::Status StateMachine::Remove(Engine* engine, GroupId group,
                                  const std::string& dir) {
  auto nothing =
      engine->NewIngestion(GroupBegin(group), GroupBegin(group + 1), dir);
  if (!nothing.ok()) return nothing.status();
  return (*nothing)->Commit();
}

std::unique_ptr<StateMachine> StateMachine::Vacant(Engine* engine,
                                                   GroupId group) {
  return std::make_unique<StateMachineImpl>(engine, group);
}

}  // namespace kv739::kv

#include "kv/apply/key_writer.h"

#include <algorithm>
#include <optional>

#include "kv/base/page_key.h"
#include "kv/collection/root.h"
#include "kv/slots/lease_index.h"
#include "raft/planted.h"

namespace kv739::kv {
namespace {

// Stamps above it (the year 6429) count as it, so that no stamp, however
// wrong, leaves no room for the versions that follow.
constexpr Version kMaxStamp = Version{1} << 63;

}  // namespace

absl::Status KeyWriter::Restore(const View& view, raft::Index applied) {
  const absl::StatusOr<ClockState> clock = ReadClock(view, group_, applied);
  if (!clock.ok()) return clock.status();
  const auto floor = ReadNumberPair(view, group_, MetaRecord::kMapFloor);
  if (!floor.ok()) return floor.status();
  const auto level = ReadNumberPair(view, group_, MetaRecord::kLevel);
  if (!level.ok()) return level.status();
  const auto date = ReadNumberPair(view, group_, MetaRecord::kStartDate);
  if (!date.ok()) return date.status();
  absl::StatusOr<IndexState> index = ReadIndexState(view, group_);
  if (!index.ok()) return index.status();
  absl::Status status = feed_.Restore(view);
  if (!status.ok()) return status;
  index_.Restore(*std::move(index));
  clock_ = *clock;
  if (*date) clock_.start_date = static_cast<int64_t>((*date)->first);
  clock_before_ = clock_;
  map_floor_ = map_floor_before_ = floor->value_or(NumberPair()).first;
  level_ = level_before_ = level->value_or(NumberPair()).first;
  return status;
}

void KeyWriter::WriteTo() {
  usage_.AddBatch(engine_, pending_);
  pending_.WriteTo(batch_);
  feed_.WriteTo(batch_);
  index_.WriteTo();
  if (clock_.set_at != clock_before_.set_at ||
      clock_.has_expiries != clock_before_.has_expiries) {
    WriteClock(group_, clock_, batch_);
  }
}

void KeyWriter::Commit() {
  pending_.Clear();
  feed_.Commit();
  index_.Commit();
  usage_.Commit();
  clock_before_ = clock_;
  map_floor_before_ = map_floor_;
  level_before_ = level_;
  expired_keys_before_ = expired_keys_;
}

void KeyWriter::Rollback() {
  pending_.Clear();
  feed_.Rollback();
  index_.Rollback();
  usage_.Rollback();
  clock_ = clock_before_;
  map_floor_ = map_floor_before_;
  level_ = level_before_;
  expired_keys_ = expired_keys_before_;
}

absl::Status KeyWriter::Read(Item* item) {
  // A miss is costly, so the keys after the first one are not tried.
  const Engine* const caches = cold_.keys.empty() ? &engine_ : nullptr;
  if (!MayDefer() || PendingWrites::ReadCached(caches, item))
    return pending_.Read(engine_, item);
  Defer(item->key());
  return absl::OkStatus();
}

void KeyWriter::SetClock(Millis now, raft::Index index) {
  clock_.now = std::max(clock_.now, now);
  clock_.set_at = index;
}

void KeyWriter::Apply(const RaiseFloor& floor) {
  RaiseLastVersion(std::min(floor.version, kMaxStamp));
  if (floor.map_epoch <= map_floor_) return;
  map_floor_ = floor.map_epoch;
  batch_->Put(MetaRecordKey(group_, MetaRecord::kMapFloor),
              EncodeNumberPair({map_floor_, 0}));
}

void KeyWriter::Apply(const RaiseGroupLevel& raise) {
  level_ = std::max(level_, raise.level);
  batch_->Put(MetaRecordKey(group_, MetaRecord::kLevel),
              EncodeNumberPair({level_, 0}));
}

absl::Status KeyWriter::Apply(const SweepExpiries& sweep) {
  for (const auto& [key, expiry] : sweep.keys) {
    Item* const item = pending_.Name(key);
    if (!Serves(*item)) continue;
    absl::Status status = Read(item);
    if (!status.ok()) return status;
    if (item->stored().expiry != (expiry & ~kLeaseMark) ||
        KV739_PLANTED(T7_sweep_trusts_the_leader)) {
      batch_->Delete(ExpiryKey(group_, item->slot(), expiry, key));
    }
    item->Unload();
  }
  return absl::OkStatus();
}

absl::Status KeyWriter::Apply(const SetDate& date, Version stamp) {
  clock_.start_date = date.start_date;
  batch_->Put(MetaRecordKey(group_, MetaRecord::kStartDate),
              EncodeNumberPair({static_cast<uint64_t>(date.start_date), 0}));
  if (KV739_PLANTED(T9_leases_count_the_downtime)) return absl::OkStatus();
  for (const auto& [key, expiry] : date.leases) {
    Item* const item = pending_.Name(key);
    if (!Serves(*item)) continue;
    absl::Status status = Read(item);
    if (!status.ok()) return status;
    const Millis now = ClockOf(*item);
    if (item->stored().expiry != expiry || expiry + date.downtime_ms < now)
      continue;
    Options options;
    options.Set(Option::kTtl, expiry + date.downtime_ms - now);
    options.Set(Option::kLease);
    const Version serial = TakeVersions(stamp);
    Store(item, /*read=*/true, {Action::kTouch, options, "", serial, serial},
          {Mutation::Effect::kTouch});
  }
  return absl::OkStatus();
}

Version KeyWriter::NextVersion(Version stamp) const {
  return std::max(std::min(stamp, kMaxStamp), meta_.last_version + 1);
}

Version KeyWriter::TakeVersions(Version stamp, uint64_t count) {
  const Version first = NextVersion(stamp);
  if (count > 0) SetLastVersion(first, first + count - 1, stamp != 0);
  return first;
}

void KeyWriter::RaiseLastVersion(Version least) {
  if (least > meta_.last_version)
    SetLastVersion(least, least, /*stamped=*/false);
  last_removed_ = meta_.last_version;
}

void KeyWriter::SetLastVersion(Version first, Version last, bool stamped) {
  // A term's first entry has no command, so the applied term is the current
  // one.
  if (meta_.applied.term != feed_.gaps().term && level_ >= kGroupLevel)
      [[unlikely]] {
    // The serials of a move ignore the date, so the jump may be still to come.
    if (KV739_PLANTED(B1_move_hides_the_gap)) stamped = true;
    feed_.AddGap(stamped ? meta_.applied.term : feed_.gaps().term,
                 meta_.last_version, first);
  }
  meta_.last_version = last;
}

void KeyWriter::Store(Item* item, bool read, const Write& write,
                      Mutation mutation) {
  using Effect = Mutation::Effect;
  const StoredValue old = read ? item->stored() : StoredValue();
  if (mutation.effect == Effect::kRemove) {
    index_.Set(item->key(), {});
    if (old.expiry != 0 && RemovesOldExpiries()) {
      batch_->Delete(ExpiryKey(group_, item->slot(), old.expiry, item->key()));
    }
    if (IsCollection(old.type)) NoteCollection(item->key(), old, {});
    if (!KV739_PLANTED(C7_delete_not_done)) Remove(item);
    if (KV739_PLANTED(H1_deletes_not_in_changes)) return;
    return Record(
        *item, write.serial,
        {{.version = write.version}, FeedEvent::Kind::kDelete, write.continues},
        old.exists());
  }
  const bool touches = mutation.effect == Effect::kTouch;
  const bool sets_expiry = touches || write.options.Has(Option::kTtl);
  StoredValue value{write.version, write.operand};
  if (write.options.Has(Option::kHash)) {
    value.type = TypeOfMarkedValue(write.operand);
  }
  if (!touches && (IsCollection(old.type) || IsCollection(value.type)))
      [[unlikely]] {
    NoteCollection(item->key(), old, value);
  }
  Millis now = 0;
  if (sets_expiry || old.expiry != 0) [[unlikely]] {
    now = ClockOf(*item);
    value.expiry = ExpiryAfter(
        write.action, write.options,
        old.exists() ? std::optional(old.expiry) : std::nullopt, now);
  }
  // Other writes leave the old index record until it is due or swept.
  const Millis indexed = KV739_PLANTED(G3_index_cleaned_where_read)
                             ? item->stored().expiry
                         : sets_expiry || RemovesOldExpiries() ? old.expiry
                                                               : 0;
  if (indexed != 0 && indexed != value.expiry) {
    batch_->Delete(ExpiryKey(group_, item->slot(), indexed, item->key()));
  }
  if (value.expiry != 0 && value.expiry != old.expiry) {
    batch_->Put(ExpiryKey(group_, item->slot(), value.expiry, item->key()), "");
    clock_.has_expiries = true;
    NoteExpiry(item->slot(), value.expiry);
  }
  if (sets_expiry && write.options.Has(Option::kLease)) {
    if (old.expiry != 0)
      batch_->Delete(LeaseKey(group_, item->slot(), old.expiry, item->key()));
    batch_->Put(LeaseKey(group_, item->slot(), value.expiry, item->key()), "");
  }
  if (touches) {
    const Millis expiry = value.expiry;
    value = old;
    value.expiry = expiry;
    if (KV739_PLANTED(Y1_touch_drops_the_type)) value.type = ValueType::kBytes;
    if (value.expiry != 0 && (old.expiry == 0 || value.expiry < old.expiry))
      last_shortened_ = write.serial;
  }
  index_.Set(item->key(), value, old);
  if (mutation.effect == Effect::kStoreComputed) {
    item->SetOwned(value, std::move(mutation.computed));
  } else {
    item->Set(value);
  }
  if (!feed_.subscribed() && (slots_ == nullptr || slots_->exports.empty())) {
    return;
  }
  Record(*item, write.serial,
         {item->stored().ItemAt(now),
          touches ? FeedEvent::Kind::kTouched : FeedEvent::Kind::kPut,
          write.continues},
         true);
}

void KeyWriter::Remove(Item* item) {
  item->Remove();
  if (!KV739_PLANTED(X6_read_misses_a_removal))
    last_removed_ = meta_.last_version;
}

void KeyWriter::RemoveExpired(Item* item, Version stamp) {
  const Version serial = TakeVersions(stamp);
  NoteCollection(item->key(), item->stored(), {});
  Remove(item);
  index_.Set(item->key(), {});
  ++expired_keys_;
  Record(*item, serial, {{.version = serial}, FeedEvent::Kind::kExpired},
         !KV739_PLANTED(W2_expiry_without_event));
}

absl::Status KeyWriter::Expire(const Expire::Key& due, bool has_intent,
                               Version stamp) {
  Item* const item = pending_.Name(due.key);
  if (!Serves(*item)) return absl::OkStatus();
  if (has_intent || due.expiry >= ClockOf(*item)) {
    NoteExpiry(item->slot(), due.expiry);  // the leader must find it again
    return absl::OkStatus();
  }
  absl::Status status = Read(item);
  if (!status.ok()) return status;
  batch_->Delete(ExpiryKey(group_, item->slot(), due.expiry, due.key));
  if (item->found() && (item->stored().expiry == due.expiry ||
                        KV739_PLANTED(T1_expire_ignores_renewal))) {
    RemoveExpired(item, stamp);
  }
  item->Unload();
  return status;
}

absl::Status KeyWriter::CollectPage(
    const std::string& key, absl::FunctionRef<bool(absl::string_view)> is_held,
    Version stamp) {
  if (!IsPageKey(key) || is_held(key)) return absl::OkStatus();
  Item* const page = pending_.Name(key);
  if (!Serves(*page)) return absl::OkStatus();
  if (const std::optional<std::string> root_key = RootOfPage(key)) {
    Item* const root = pending_.Name(*root_key);
    absl::Status status = Read(root);
    if (!status.ok()) return status;
    const uint64_t id = PageIdOf(root->stored().type, root->value());
    if (is_held(*root_key) ||
        (id == IdOfPage(key) &&
         !KV739_PLANTED(Y4_collection_trusts_the_leader))) {
      return status;
    }
  } else if (IdOfPage(key) != kMessagesId) {
    return absl::OkStatus();
  }
  const Version serial = TakeVersions(stamp);
  Remove(page);
  Record(*page, serial, {{.version = serial}, FeedEvent::Kind::kDelete}, true);
  return absl::OkStatus();
}

void KeyWriter::NoteCollection(absl::string_view key, const StoredValue& old,
                               const StoredValue& value) {
  if (collection_changes_ == nullptr) return;
  if (IsCollection(old.type) || IsCollection(value.type))
    collection_changes_->written.emplace_back(key);
  const uint64_t id = PageIdOf(old.type, old.bytes);
  if (id == 0 || id == PageIdOf(value.type, value.bytes)) return;
  std::string& start = collection_changes_->dropped.emplace_back(
      PageKey(OwnerOfKey(key), id, 0));
  start.resize(start.size() - sizeof(uint64_t));
}

absl::Status KeyWriter::Reindex(const std::vector<std::string>& keys) {
  for (const std::string& key : keys) {
    Item* const item = pending_.Name(key);
    absl::Status status = Read(item);
    if (!status.ok()) return status;
    index_.Set(key, item->stored());
  }
  return absl::OkStatus();
}

void KeyWriter::Record(const Item& item, Version serial, FeedEvent event,
                       bool has_event) {
  event.key = item.key();
  // Only backups and subscribers of messages read the events of pages.
  if (has_event && feed_.table().Covers(OwnerOfKey(event.key)) &&
      (!IsPageKey(event.key) || IsTransientKey(event.key) ||
       !feed_.table().named().empty())) {
    feed_.Add(serial, event, batch_);
  }
  if (slots_ == nullptr) return;
  for (const SlotExport& move : slots_->exports) {
    if (std::binary_search(move.slots.begin(), move.slots.end(), item.slot())) {
      batch_->Put(ChangeKey(group_, move.move, serial),
                  EncodeChangeRecord(event.key));
      return;
    }
  }
}

void KeyWriter::NoteExpiry(Slot slot, Millis expiry) {
  Millis& earliest = new_expiries_.try_emplace(slot, expiry).first->second;
  earliest = std::min(earliest, expiry);
}

}  // namespace kv739::kv

// The receiver of snapshots.
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "kv/apply/session_table.h"
#include "kv/base/fields.h"
#include "kv/base/plural.h"
#include "kv/directory/directory.h"
#include "kv/expiry/expiry_index.h"
#include "kv/feed/feed_table.h"
#include "kv/feed/serial_gaps.h"
#include "kv/format/records.h"
#include "kv/format/stored_value.h"
#include "kv/index/key_index.h"
#include "kv/slots/slots.h"
#include "kv/snapshot/snapshot.h"
#include "kv/transaction/open_transactions.h"
#include "raft/planted.h"

namespace kv739::kv {
namespace {

bool IsDataModelMeta(raft::GroupId group, absl::string_view key,
                     absl::string_view value) {
  if (key == MetaRecordKey(group, MetaRecord::kFeedTable)) {
    return FeedTable::Decode(value).has_value();
  }
  if (key == MetaRecordKey(group, MetaRecord::kKeyIndex)) {
    return DecodeIndexState(value).has_value();
  }
  if (key == MetaRecordKey(group, MetaRecord::kSerialGaps)) {
    return DecodeFields<SerialGaps>(value).has_value();
  }
  if (key == MetaRecordKey(group, MetaRecord::kRestoredBackups)) {
    return DecodeFields<SetRestoredBackups>(value).has_value();
  }
  NumberPair numbers;
  return (key == MetaRecordKey(group, MetaRecord::kClock) ||
          key == MetaRecordKey(group, MetaRecord::kFeedSize) ||
          key == MetaRecordKey(group, MetaRecord::kMapFloor) ||
          key == MetaRecordKey(group, MetaRecord::kLevel) ||
          key == MetaRecordKey(group, MetaRecord::kStartDate) ||
          key == MetaRecordKey(group, MetaRecord::kOpenTransactions)) &&
         DecodeNumberPair(value, &numbers);
}

// Whether it is a record that the group may have at this place. `key` with the
// prefix of the group. `function`: as the group's table says, which comes
// before all keys.
bool IsRecord(raft::GroupId group, absl::string_view key,
              absl::string_view value, SlotFunction* function,
              SessionCheck* sessions) {
  constexpr size_t kSpace = 8;
  if (key.size() <= kSpace) return false;
  uint64_t number = 0;
  switch (static_cast<Space>(key[kSpace])) {
    case Space::kMeta: {
      if (key == SlotTableKey(group)) {
        const absl::StatusOr<SlotTable> table = DecodeSlotTable(value);
        if (table.ok()) *function = table->function;
        return table.ok();
      }
      Meta meta;
      return IsDataModelMeta(group, key, value) ||
             (key == MetaKey(group) && DecodeMeta(value, &meta)) ||
             (key == ConfigurationKey(group) &&
              raft::DecodeConfiguration(value).ok()) ||
             (group == kDirectoryGroup && key == DirectoryKey(group) &&
              DecodeClusterMap(value).ok());
    }
    case Space::kSession:
      return sessions->Add(key, value);
    case Space::kData: {
      constexpr size_t kUserKey = kSpace + 3;
      StoredValue stored;
      if (key.size() < kUserKey || !DecodeValueRecord(key, value, &stored)) {
        return false;
      }
      const uint32_t slot = SlotOf(*function, key.substr(kUserKey));
      return absl::StartsWith(key, SlotBegin(group, slot));
    }
    case Space::kChanges: {
      uint64_t move = 0;
      Version version = 0;
      absl::string_view bytes;
      return ParseChangeKey(key, &move, &version) &&
             DecodeChangeRecord(value, &bytes);
    }
    case Space::kExpiries: {
      Slot slot = 0;
      absl::string_view user_key;
      return ParseExpiryKey(key, &slot, &number, &user_key) && value.empty() &&
             slot == SlotOf(*function, user_key);
    }
    case Space::kFeed: {
      FeedEvent event;
      return ParseNumberedKey(key, &number) && DecodeFeedEvent(value, &event);
    }
    case Space::kSortedKeys:
      return key.size() > kIndexKeyStart && DecodeIndexRecord(value);
    case Space::kPrepared:
      return ParseNumberedKey(key, &number) &&
             DecodePrepared(raft::Index(number), value) != nullptr;
    case Space::kDecisions:
      return ParseNumberedKey(key, &number) &&
             DecodeDecision(value).has_value();
  }
  return false;
}

absl::Status NotOfAGroup(absl::string_view what) {
  return absl::InvalidArgumentError(absl::StrCat("snapshot chunk: ", what));
}

}  // namespace

SnapshotWriter::SnapshotWriter(Engine* engine, raft::GroupId group,
                               std::unique_ptr<Ingestion> ingestion)
    : engine_(engine),
      group_(group),
      begin_(GroupBegin(group)),
      ingestion_(std::move(ingestion)),
      sessions_(group) {}

absl::StatusOr<std::unique_ptr<SnapshotWriter>> SnapshotWriter::Create(
    Engine* engine, raft::GroupId group, const std::string& dir) {
  if (group.value() > kMaxGroupId) {
    return absl::InvalidArgumentError(absl::StrCat(
        "group ", group.value(), " is above the limit of ", kMaxGroupId));
  }
  auto ingestion =
      engine->NewIngestion(GroupBegin(group), GroupBegin(group + 1), dir);
  if (!ingestion.ok()) return ingestion.status();
  return std::unique_ptr<SnapshotWriter>(
      new SnapshotWriter(engine, group, *std::move(ingestion)));
}

absl::Status SnapshotWriter::Add(absl::string_view chunk) {
  if (!error_.ok()) return error_;
  if (ingestion_ == nullptr) {
    return absl::FailedPreconditionError(
        "this snapshot transfer has already ended");
  }
  absl::StatusOr<ChunkHeader> header = decoder_.DecodeHeader(chunk);
  if (!header.ok()) return header.status();
  bool repeated = false;
  absl::Status status = CheckPlace(*header, chunk, &repeated);
  if (!status.ok() || repeated) return status;
  absl::StatusOr<absl::string_view> records = decoder_.DecodeRecords();
  if (!records.ok()) return records.status();
  SnapshotTotals totals = totals_;
  StateSum sum = sum_;
  SessionCheck sessions = sessions_;
  SlotFunction function = function_;
  status = CheckRecords(*header, *records, &totals, &sum, &function, &sessions);
  if (!status.ok()) return status;

  Reader in(*records);
  absl::string_view key;
  absl::string_view value;
  while (!in.done() && in.Bytes(&key) && in.Bytes(&value)) {
    key_.assign(begin_).append(key.data(), key.size());
    error_ = ingestion_->Put(key_, value);
    if (!error_.ok()) return error_;
  }
  id_ = header->snapshot_id;
  position_ = header->position;
  last_key_.assign(key.data(), key.size());
  totals_ = totals;
  sum_ = sum;
  sessions_ = std::move(sessions);
  function_ = function;
  complete_ = header->last;
  checksums_.push_back(ChunkChecksum(chunk));
  return absl::OkStatus();
}

absl::Status SnapshotWriter::CheckPlace(const ChunkHeader& header,
                                        absl::string_view chunk,
                                        bool* repeated) const {
  if (header.snapshot_id != SnapshotId(group_, header.position) ||
      (!checksums_.empty() && header.snapshot_id != id_)) {
    return absl::FailedPreconditionError("chunk of another snapshot");
  }
  *repeated = header.number < checksums_.size() &&
              checksums_[header.number] == ChunkChecksum(chunk);
  if (KV739_PLANTED(S7_repeated_chunk_refused)) *repeated = false;
  if (*repeated) return absl::OkStatus();
  if (complete_) {
    return absl::OutOfRangeError(
        absl::StrCat("got chunk ", header.number, ", expected none: all ",
                     checksums_.size(), " were already received"));
  }
  if (header.number != next_chunk() || header.after != last_key_) {
    return absl::OutOfRangeError(
        absl::StrCat("got chunk ", header.number, ", expected chunk ",
                     next_chunk(), " that follows the last key received"));
  }
  return absl::OkStatus();
}

// All of them before one is taken.
absl::Status SnapshotWriter::CheckRecords(const ChunkHeader& header,
                                          absl::string_view records,
                                          SnapshotTotals* totals, StateSum* sum,
                                          SlotFunction* function,
                                          SessionCheck* sessions) const {
  Reader in(records);
  std::string full;
  std::string last = last_key_;
  uint64_t count = 0;
  for (; !in.done(); ++count) {
    absl::string_view key;
    absl::string_view value;
    if (!in.Bytes(&key) || !in.Bytes(&value) ||
        key.size() > kMaxSnapshotKeyBytes ||
        value.size() > kMaxSnapshotRecordBytes) {
      return NotOfAGroup("malformed record");
    }
    if (key <= last) return NotOfAGroup("keys are not in ascending order");
    full.assign(begin_).append(key.data(), key.size());
    if (!IsRecord(group_, full, value, function, sessions))
      return NotOfAGroup("unknown record");
    // The first two records say what the rest is the state of.
    if (totals->records == 0) {
      Meta meta;
      if (full != MetaKey(group_) || !DecodeMeta(value, &meta) ||
          meta.applied != header.position) {
        return NotOfAGroup("it does not begin with its position");
      }
      if (meta.applied.term.value() >= raft::kNumberLimit ||
          meta.applied.index.value() >= raft::kNumberLimit ||
          meta.last_version > kMaxForeignVersion ||
          meta.sessions_opened > kMaxSessionsOpened) {
        return NotOfAGroup("counters are out of range");
      }
      sessions->Begin(meta);
    } else if (totals->records == 1 && full != ConfigurationKey(group_)) {
      return NotOfAGroup("no configuration");
    }
    totals->Add(key, value);
    sum->Add(key, value);
    last.assign(key.data(), key.size());
  }
  if (count != header.records || count == 0) {
    return NotOfAGroup("wrong number of records");
  }
  if (header.last && !sessions->End()) {
    return NotOfAGroup("an old value is missing");
  }
  if (header.last && (*totals != header.totals || totals->records < 2)) {
    return NotOfAGroup("totals differ");
  }
  return header.last ? CheckSum(*sum) : absl::OkStatus();
}

// The totals come from the walk that made the chunks: one that ended too early
// has totals that fit.
absl::Status SnapshotWriter::CheckSum(const StateSum& sum) const {
  if (!expected_ || sum.checksum() == *expected_ ||
      KV739_PLANTED(S5_short_snapshot_taken)) {
    return absl::OkStatus();
  }
  return NotOfAGroup(absl::StrCat(
      "the chunks contain ", kv::Counted(sum.keys(), "key"), " with checksum ",
      absl::Hex(sum.checksum().hash), ", but the source state has ",
      expected_->keys, " with checksum ", absl::Hex(expected_->hash)));
}

// What cannot be read is no reason to keep it: a damaged replica is rebuilt
// from a snapshot.
absl::Status SnapshotWriter::CheckNotBehind() const {
  std::string record;
  Meta meta;
  absl::StatusOr<bool> found = engine_->Get(MetaKey(group_), &record);
  if (!found.ok()) {
    return absl::IsDataLoss(found.status()) ? absl::OkStatus() : found.status();
  }
  if (!*found || !DecodeMeta(record, &meta) ||
      meta.applied.index <= position_.index) {
    return absl::OkStatus();
  }
  return absl::FailedPreconditionError(absl::StrCat(
      "group ", group_.value(), " is at index ", meta.applied.index.value(),
      ", beyond the snapshot's ", position_.index.value()));
}

absl::Status SnapshotWriter::Commit(bool may_go_back) {
  if (!error_.ok()) return error_;
  if (ingestion_ == nullptr) {
    return absl::FailedPreconditionError(
        "this snapshot transfer has already ended");
  }
  if (!complete_) {
    return absl::FailedPreconditionError(absl::StrCat(
        "the snapshot is not complete: expected chunk ", next_chunk()));
  }
  absl::Status status = may_go_back ? absl::OkStatus() : CheckNotBehind();
  if (status.ok()) status = ingestion_->Commit();
  if (status.ok()) ingestion_.reset();
  return status;
}

void SnapshotWriter::Abandon() { ingestion_.reset(); }

}  // namespace kv739::kv

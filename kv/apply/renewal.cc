#include "kv/apply/renewal.h"

#include <algorithm>
#include <string>

#include "kv/apply/session_table.h"
#include "kv/directory/directory.h"
#include "kv/feed/feed_writer.h"
#include "kv/format/records.h"
#include "kv/slots/slots.h"
#include "raft/configuration.h"

namespace kv739::kv {
namespace {

// The lost entries may have opened sessions, and each of their terms may have
// skipped 2^20 numbers. A group without sessions begins at a random number.
uint64_t SkipSessionNumbers(uint64_t opened, uint64_t random) {
  constexpr uint64_t kSkip = uint64_t{1} << 30;
  if (opened == 0 || opened + 4 * kSkip > kMaxSessionsOpened) return opened;
  return opened + kSkip + random % kSkip;
}

absl::Status EndSubscriptions(const Engine& engine, raft::GroupId group,
                              Batch* batch) {
  constexpr Millis kEndOfTime = Millis{1} << 62;
  FeedWriter feed(group);
  absl::Status status = feed.Restore(*engine.NewView());
  if (!status.ok()) return status;
  // Keeps the names of backups, so that the status shows their lost chains.
  feed.Apply(Trim(), kEndOfTime, batch);
  feed.WriteTo(batch);
  return status;
}

}  // namespace

absl::Status RenewState(Engine* engine, raft::GroupId group,
                        const Renewal& renewal) {
  const ClusterMap& map = *renewal.map;
  std::string record;
  const absl::StatusOr<bool> found = engine->Get(MetaKey(group), &record);
  absl::StatusOr<Meta> meta = ReadMeta(group, found, record);
  const std::unique_ptr<Batch> batch = engine->NewBatch();
  if (absl::IsNotFound(meta.status())) {
    meta = Meta();
    batch->Put(SlotTableKey(group),
               EncodeSlotTable(NewSlotTable({{}, map.slot_function})));
  }
  if (!meta.ok()) return meta.status();
  if (meta->applied == renewal.start) return engine->Flush();

  meta->applied = renewal.start;
  meta->last_version = std::max(meta->last_version, map.recovery.floor);
  meta->sessions_opened =
      SkipSessionNumbers(meta->sessions_opened, map.generation);
  batch->Put(MetaKey(group), EncodeMeta(*meta));
  batch->DeleteRange(SpaceBegin(group, Space::kSession),
                     SpaceBegin(group, Space::kData));
  raft::Configuration alone;
  alone.voters = {renewal.voter};
  batch->Put(ConfigurationKey(group), raft::EncodeConfiguration(alone));
  // A request that was checked against an older map could pass a closed slot.
  batch->Put(MetaRecordKey(group, MetaRecord::kMapFloor),
             EncodeNumberPair({map.epoch, 0}));
  if (group == kDirectoryGroup) {
    batch->Put(DirectoryKey(group), EncodeClusterMap(map));
  }
  absl::Status status = EndSubscriptions(*engine, group, batch.get());
  if (status.ok()) status = engine->Apply(batch.get());
  return status.ok() ? engine->Flush() : status;
}

}  // namespace kv739::kv

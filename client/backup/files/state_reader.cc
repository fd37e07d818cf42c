#include "client/backup/files/state_reader.h"

#include <limits>
#include <utility>
#include <vector>

#include "client/backup/files/merge.h"
#include "raft/planted.h"

namespace kv739::backup {
namespace {

class MergingStateReader final : public StateReader {
 public:
  MergingStateReader(Repository* repository, Storage* scratch, MergeInput input,
                     std::vector<kv::Millis> clocks)
      : only_changes_(input.cuts.size() > 1),
        merge_(repository, scratch, std::move(input)),
        clocks_(std::move(clocks)) {}

  absl::StatusOr<bool> Prepare() override { return merge_.Prepare(); }

  absl::StatusOr<const Record*> Next() override {
    while (true) {
      const absl::StatusOr<const MergedRecord*> next = merge_.Next();
      if (!next.ok()) return next.status();
      if (*next == nullptr) return static_cast<const Record*>(nullptr);
      const Record& record = (*next)->record;
      if (only_changes_ && (*next)->first_cut == 0) continue;
      if (IsAlive(record, clocks_[record.slot])) return &record;
      if (!only_changes_ || (record.kind == Record::Kind::kExpired &&
                             KV739_PLANTED(B8_expiry_event_is_lost))) {
        continue;
      }
      deletion_ = {{}, Record::Kind::kDelete, record.slot, record.key};
      return &deletion_;
    }
  }

 private:
  const bool only_changes_;
  Record deletion_;
  Merge merge_;
  const std::vector<kv::Millis> clocks_;
};

}  // namespace

std::unique_ptr<StateReader> StateReader::Create(Repository* repository,
                                                 Storage* scratch,
                                                 const Chain& chain,
                                                 const Cut& cut,
                                                 const StateOptions& options) {
  MergeInput input;
  input.function = chain.head.function;
  if (options.since) {
    input.cuts.push_back(options.since->SlotSerials());
  } else {
    input.base = chain.base;
  }
  for (const FileRef& file : chain.events) input.events.push_back({file, 0});
  if (options.loose) {
    input.cuts.emplace_back(kv::kSlotCount,
                            std::numeric_limits<kv::Version>::max());
  } else {
    input.cuts.push_back(cut.SlotSerials());
  }
  input.first_slot = options.first_slot;
  input.limits = options.limits;
  return std::make_unique<MergingStateReader>(
      repository, scratch, std::move(input), cut.SlotClocks());
}

}  // namespace kv739::backup

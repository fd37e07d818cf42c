// The job that hashes a group's state, for consistency checks and snapshots.
#include <utility>

#include "kv/apply/state_machine.h"
#include "kv/apply/state_sum.h"
#include "kv/format/records.h"

namespace kv739::kv {
namespace {

// Everything of the group as it stands in the engine, which is the same bytes
// on all replicas; the group's number, the same in every key, is left out.
class ViewHash : public StateMachine::HashJob {
 public:
  ViewHash(raft::GroupId group, const View& view)
      : group_(group), view_(view) {}
  ViewHash(raft::GroupId group, std::unique_ptr<View> view)
      : group_(group), view_(*view), owned_(std::move(view)) {}

  // Each step has a cursor of its own: one that stayed would keep all files on
  // the disk that are merged away meanwhile.
  bool Step(uint64_t bytes) override {
    if (done_) return false;
    done_ = true;
    uint64_t read = 0;
    status_ = view_.Scan(std::string(next_), GroupBegin(group_ + 1),
                         [&](absl::string_view key, absl::string_view value) {
                           if (read >= bytes) {
                             next_ = std::string(key);
                             done_ = false;
                             return false;
                           }
                           read += key.size() + value.size();
                           sum_.Add(key.substr(prefix_.size()), value);
                           return true;
                         });
    return !done_;
  }

  absl::StatusOr<StateMachine::StateHash> Run() override {
    std::string record;
    const absl::StatusOr<Meta> meta =
        ReadMeta(group_, view_.Get(MetaKey(group_), &record), record);
    if (!meta.ok()) return meta.status();
    Step(UINT64_MAX);
    if (!status_.ok()) return status_;
    return StateMachine::StateHash{meta->applied.index, sum_.checksum().hash,
                                   sum_.keys(), sum_.records(), sum_.shares()};
  }

 private:
  const raft::GroupId group_;
  const View& view_;
  const std::unique_ptr<View> owned_;
  const std::string prefix_ = GroupBegin(group_);
  std::string next_ = prefix_;
  bool done_ = false;
  absl::Status status_;
  StateSum sum_;
};

}  // namespace

std::unique_ptr<StateMachine::HashJob> BeginHashOf(const View& view,
                                                   raft::GroupId group) {
  return std::make_unique<ViewHash>(group, view);
}

std::unique_ptr<StateMachine::HashJob> BeginHashOf(std::unique_ptr<View> view,
                                                   raft::GroupId group) {
  return std::make_unique<ViewHash>(group, std::move(view));
}

}  // namespace kv739::kv

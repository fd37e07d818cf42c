// The views that a replica keeps for clients (docs/internals/backup.md,
// "Views"). They are local memory, so a replica may lack any of them.
#ifndef KV739_SERVER_REPLICA_VIEW_VIEW_TASK_H_
#define KV739_SERVER_REPLICA_VIEW_VIEW_TASK_H_

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <utility>

#include "server/replica/backup/cut_message.h"
#include "server/replica/view/view_memory.h"

namespace kv739::server {

extern const TaskType kViewTask;

inline kv::Result ViewIsGone() {
  return kv::Failure(kv::Code::kGone,
                     "the view was closed, has expired, or was dropped by its "
                     "replicas; open a new one and read again from the start");
}

class ViewTask final : public ReplicaTask {
 public:
  explicit ViewTask(TaskContext context) : context_(context) {}

  // The limit that keeps this replica from opening a view, or "".
  std::string WhyFull() const;
  // The limit that keeps the caller from holding the view `id`, or "".
  std::string WhyNotFor(kv::SessionOwner caller, uint64_t id = 0) const;

  // Every replica gets the reads InView().
  void OnRequest(Operation request) override;
  void OnApplied(const kv::ApplyResult& result) override;
  void OnProgress() override;
  void Tick() override;
  void Stop() override { views_.clear(); }
  bool Busy() const override { return !views_.empty(); }
  void AddStats(ReplicaStats* stats) const override;

 private:
  // The group's clock counts too, so that a replayed log revives no old view.
  struct End {
    uint64_t nanos = 0;
    kv::Millis clock = 0;
  };
  struct View {
    std::shared_ptr<const kv::View> store;
    std::shared_ptr<const kv::SlotTable> slots;
    std::shared_ptr<const ViewMemory::Span> memory;
    uint64_t store_bytes = 0;  // when it was opened
    uint64_t opened_nanos = 0;
    End unused;  // unless it is held by then
    // When each hold ends, by its caller and token.
    std::map<std::pair<kv::SessionOwner, uint64_t>, End> holds = {};
    std::string encoded_slots = {};  // in group 0: kv::ViewSlots
  };

  End After(kv::Millis ms) const;
  void Apply(const OpenView& entry);
  void Apply(const HoldViews& entry);
  bool TakeCut(const HoldViews& entry, View* view) const;

  TaskContext context_;
  std::map<uint64_t, View> views_;            // by id
  std::pair<uint64_t, std::string> refused_;  // the last one, and WhyFull()
  uint64_t ticked_nanos_ = 0;
  ViewStats stats_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_VIEW_VIEW_TASK_H_

// Decodes a group's slot table once for each change of it, because that costs
// more than a small page. Thread-safe.
#ifndef KV739_KV_READ_SLOT_TABLE_CACHE_H_
#define KV739_KV_READ_SLOT_TABLE_CACHE_H_

#include <memory>
#include <mutex>
#include <string>

#include "absl/status/statusor.h"
#include "kv/slots/slots.h"
#include "kv/store/engine.h"

namespace kv739::kv {

class SlotTableCache {
 public:
  // As ReadSlotTable().
  absl::StatusOr<std::shared_ptr<const SlotTable>> Read(const View& view,
                                                        raft::GroupId group);

 private:
  std::mutex mutex_;  // guards what follows
  std::string record_;
  std::shared_ptr<const SlotTable> table_;  // of `record_`
};

}  // namespace kv739::kv

#endif  // KV739_KV_READ_SLOT_TABLE_CACHE_H_

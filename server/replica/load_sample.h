// The keys that a leader has recently read and written: a sample that is taken
// evenly over time, so that it costs the same under any load. Each key of a
// transaction, a batch or a Redis pipeline counts, in the group that owns it.
//
// No threads: one owner.
#ifndef KV739_SERVER_LOAD_SAMPLE_H_
#define KV739_SERVER_LOAD_SAMPLE_H_

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "kv/base/types.h"
#include "kv/request/request.h"
#include "raft/types.h"

namespace kv739::server {

class MapHolder;

struct SampledOperation {
  raft::GroupId group;
  kv::Slot slot = 0;
  bool write = false;
  uint64_t stands_for = 1;  // so many operations
  uint64_t at_nanos = 0;
  std::string key;     // empty: of a scan
  uint64_t bytes = 0;  // of the key and of the value that was sent
};

class LoadSample {
 public:
  static constexpr size_t kKept = 1024;

  // `maps` outlives it. Only Observe() needs it.
  explicit LoadSample(const MapHolder* maps = nullptr) : maps_(maps) {}

  // For each request that a leader gets. A Redis batch counts by the requests
  // that it makes.
  void Observe(const kv::Request& request, uint64_t now_nanos) {
    if (request.body != nullptr) {
      const auto* const keys = request.As<kv::Transaction>();
      if (keys != nullptr) Observe(request.group, *keys, now_nanos);
    } else if (request.action != kv::Action::kOpenSession &&
               !request.IsRedisBatch() && !request.to_group && Due()) {
      AddRequest(request, now_nanos);
    }
  }
  // Leaves out the keys of other groups.
  void Observe(raft::GroupId group, const kv::Transaction& keys,
               uint64_t now_nanos);

  // Whether the operation at hand is to be taken.
  bool Due() { return --left_ == 0; }
  // The one that was due.
  void Add(SampledOperation operation);
  // At least every second: takes more of them, or fewer.
  void Adapt(uint64_t now_nanos);
  // In no order.
  const std::vector<SampledOperation>& operations() const { return kept_; }

 private:
  void AddRequest(const kv::Request& request, uint64_t now_nanos);
  void DrawNext();

  const MapHolder* const maps_;
  std::vector<SampledOperation> kept_;
  size_t next_ = 0;     // of kept_, once that is full
  uint64_t every_ = 1;  // on average
  uint64_t left_ = 1;   // until one is due
  uint64_t random_ = 1;
  uint64_t taken_ = 0;  // since adapted_at_
  uint64_t adapted_at_ = 0;
};

// Keys in a second.
struct Rates {
  double reads = 0;
  double writes = 0;
  double bytes = 0;  // as SampledOperation::bytes
  double all() const { return reads + writes; }
};
struct SlotLoad {
  kv::Slot slot = 0;
  Rates rates;
};
struct KeyLoad {
  std::string key;
  kv::Slot slot = 0;
  Rates rates;
};
struct GroupLoad {
  Rates rates;
  std::vector<SlotLoad> slots;  // the busiest, kMost of them at most
  // The same, but only those that are a tenth of what the group does.
  std::vector<KeyLoad> keys;
};
inline constexpr size_t kMostLoaded = 16;

// Of the group, in the ten seconds before `now_nanos`.
GroupLoad LoadOf(const std::vector<SampledOperation>& sample,
                 raft::GroupId group, uint64_t now_nanos);

}  // namespace kv739::server

#endif  // KV739_SERVER_LOAD_SAMPLE_H_

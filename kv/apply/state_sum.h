// What a group's state comes to: a hash of its records in order, and counts.
// Equal on replicas at equal indexes, and the same whether it is made from a
// store or from the chunks of a snapshot.
#ifndef KV739_KV_APPLY_STATE_SUM_H_
#define KV739_KV_APPLY_STATE_SUM_H_

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"

struct XXH3_state_s;

namespace kv739::kv {

// What somebody says that a state comes to.
struct SnapshotChecksum {
  uint64_t hash = 0;
  uint64_t keys = 0;
  bool operator==(const SnapshotChecksum&) const = default;
};

class StateSum {
 public:
  StateSum();
  StateSum(const StateSum& other);
  StateSum& operator=(const StateSum& other);
  ~StateSum();

  // A record as the engine has it; its key without the prefix of the group.
  void Add(absl::string_view key, absl::string_view value);

  SnapshotChecksum checksum() const;
  uint64_t records() const { return records_; }
  uint64_t keys() const { return keys_; }
  // Of the keys, those in each of kCountedShares (kv/apply/state_machine.h).
  const std::vector<uint64_t>& shares() const { return shares_; }

 private:
  struct Free {
    void operator()(XXH3_state_s* state) const;
  };
  std::unique_ptr<XXH3_state_s, Free> hash_;
  uint64_t records_ = 0;
  uint64_t keys_ = 0;
  std::vector<uint64_t> shares_;
  std::string sizes_;  // kept for its memory
};

}  // namespace kv739::kv

#endif  // KV739_KV_APPLY_STATE_SUM_H_

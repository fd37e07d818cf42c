// The keys of the applications as one server without groups would hold them,
// and what requests come to on them. It shares no logic with the engine.
#ifndef KV739_TESTS_SIMULATION_CHECKS_SIM_KEYS_H_
#define KV739_TESTS_SIMULATION_CHECKS_SIM_KEYS_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/strings/string_view.h"
#include "kv/request/transaction.h"
#include "kv/watch/watcher.h"

namespace kv739::world {

inline constexpr absl::string_view kApplicationPrefix = "app/";
// With hash tags, its keys share a slot.
inline constexpr absl::string_view kTaggedPrefix = "app/{tag}";

// Keys in the model that belong to one workload. The applications neither use
// nor watch them.
inline constexpr absl::string_view kWorkloadPrefix = "filler/workload/";

struct ModelValue {
  kv::Version version = 0;  // 0: the key does not exist
  std::string bytes;
  kv::Millis expiry = 0;
  kv::ValueType type = kv::ValueType::kBytes;

  bool exists() const { return version != 0; }
  bool operator==(const ModelValue&) const = default;
  std::string Describe() const;
};

// Steps number the changes of all keys in the order of true time. The changes
// of one transaction share a step.
struct KeyChange {
  static constexpr uint64_t kNever = ~uint64_t{0};

  kv::WatchEvent::Kind kind = kv::WatchEvent::Kind::kDelete;
  ModelValue after;
  uint64_t step = 0;
  // When the key's group stored it: later than `step` for an expiry, and for a
  // participant's write.
  uint64_t stored = kNever;
  kv::Millis ttl = 0;  // that it sets; `after` has the expiry once it is stored
};
// The first element is the missing key at step 0.
using KeyHistory = std::vector<KeyChange>;

// The last one up to that step.
const KeyChange& ChangeAt(const KeyHistory& history, uint64_t step);
inline const ModelValue& ValueAt(const KeyHistory& history, uint64_t step) {
  return ChangeAt(history, step).after;
}

struct ModelOutcome {
  kv::Branch branch = kv::kThen;
  kv::Code code = kv::Code::kOk;  // why the branch cannot run
  // The versions of writes and the times to live are not set.
  std::vector<kv::StepResult> results;
};

using ModelValues = absl::FunctionRef<const ModelValue&(const std::string&)>;
ModelOutcome Evaluate(const kv::Transaction& transaction, ModelValues values);
bool Agrees(const kv::Transaction& transaction, const ModelOutcome& outcome,
            const kv::Result& answer);

// A request for one key, as a transaction.
kv::Transaction AsTransaction(const kv::Step& step);
std::string DescribeTransaction(const kv::Transaction& transaction);

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_CHECKS_SIM_KEYS_H_

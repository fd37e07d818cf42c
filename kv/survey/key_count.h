// Sums over a group's keys in one view. `table` is that of the view, and only
// the slots that it serves count.
#ifndef KV739_KV_SURVEY_KEY_COUNT_H_
#define KV739_KV_SURVEY_KEY_COUNT_H_

#include <memory>
#include <string>
#include <vector>

#include "kv/apply/usage.h"
#include "kv/survey/key_cursor.h"

namespace kv739::kv {

// The checksum that a backup or a restore compares with.
SteppedSum<StateChecksum> SumChecksum(std::unique_ptr<View> view,
                                      raft::GroupId group,
                                      std::shared_ptr<const SlotTable> table,
                                      const CountKeys& request);

// The prefixes are sorted, and no two overlap.
SteppedSum<std::vector<PrefixUsage>> SumUsage(
    std::unique_ptr<View> view, raft::GroupId group, const SlotTable& table,
    const std::vector<std::string>& prefixes);

}  // namespace kv739::kv

#endif  // KV739_KV_SURVEY_KEY_COUNT_H_

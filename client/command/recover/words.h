// Text that the plan and the result of a recovery share.
#ifndef KV739_CLIENT_COMMAND_RECOVER_WORDS_H_
#define KV739_CLIENT_COMMAND_RECOVER_WORDS_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"
#include "kv/base/types.h"
#include "raft/types.h"

namespace kv739::command {

// "0-9,20", as `kv739 move` and `kv739 restore --slots` take it. `slots` are
// sorted.
std::string JoinSlots(const std::vector<kv::Slot>& slots,
                      absl::string_view separator = ",");
std::vector<uint64_t> GroupNumbers(const std::vector<raft::GroupId>& groups);
// "group 1", "groups 1, 2"
std::string NameGroups(const std::vector<raft::GroupId>& groups);
// "  Label:      text", wrapped.
std::string LabeledText(absl::string_view label, absl::string_view text);

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_RECOVER_WORDS_H_

#include "server/replica/old_values.h"

#include <algorithm>
#include <utility>

#include "raft/planted.h"

namespace kv739::server {

std::vector<kv::Command*> OldValues::Choose(raft::Index applied,
                                            raft::LogPosition end,
                                            absl::Span<kv::Command> commands) {
  if (end != known_end_ && !KV739_PLANTED(C6_old_value_behind_unknown)) {
    unknown_to_ = end.index;
  }
  if (written_at_.size() >= sweep_at_) {
    absl::erase_if(written_at_, [applied](const auto& write) {
      return write.second <= applied;
    });
    sweep_at_ = std::max(2 * written_at_.size(), written_at_.capacity() / 2);
  }
  std::vector<kv::Command*> chosen;
  raft::Index index = end.index;
  for (kv::Command& command : commands) {
    ++index;
    if (!kv::IsWrite(command.op)) {
      // Transactions and expiry write keys that the command does not name.
      if (kv::IsTimed(command.op) &&
          !KV739_PLANTED(G2_old_value_misses_expire)) {
        unknown_to_ = index;
      }
      continue;
    }
    raft::Index before =
        std::exchange(written_at_[kv::HashKey(command.key)], index);
    if (KV739_PLANTED(C6_old_value_overtaken)) before = {};
    // Without a session only the leader reads. A large value is likely to
    // replace a large one, which would be read in vain.
    if (std::max(before, unknown_to_) <= applied &&
        kv::MayCarryOldValue(command.op) && command.session != 0 &&
        command.value.size() <= kMaxBytes) {
      chosen.push_back(&command);
    }
  }
  return chosen;
}

std::vector<kv::Value> OldValues::Attach(const kv::StateMachine& machine,
                                         raft::LogPosition end,
                                         absl::Span<kv::Command> commands) {
  const std::vector<kv::Command*> chosen =
      Choose(machine.applied().index, end, commands);
  std::vector<absl::string_view> keys;
  keys.reserve(chosen.size());
  for (const kv::Command* command : chosen) keys.push_back(command->key);
  std::vector<kv::Value> values(chosen.size());
  for (size_t next = 0; next < keys.size();) {
    machine.GetTogether(
        absl::MakeConstSpan(keys).subspan(next, kv::kMaxReadTogether),
        [&](absl::StatusOr<kv::Value> read) {
          const size_t n = next++;
          // Applying meets the same error, and knows what to do about it.
          // An entry carries no attributes of an old value.
          if (!read.ok() || !read->served || read->value.size() > kMaxBytes ||
              read->type != kv::ValueType::kBytes ||
              (read->expiry != 0 &&
               !KV739_PLANTED(G2_old_value_misses_expire))) {
            return;
          }
          values[n] = *std::move(read);
          chosen[n]->old = kv::OldValue{values[n].found, values[n].value};
        });
  }
  return values;
}

}  // namespace kv739::server

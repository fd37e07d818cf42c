// Lets a leader put the old value of a put or a delete into its log entry.
//
// Any replica may lead when such a write is repeated, so each keeps the answer,
// and reads the old value for that. Where reads go to files, that is most of
// what a put costs. With the value in the entry, one replica reads for all.
//
// The leader's state has the value that the entry will meet if no entry between
// the two can change the key. Of entries that did not pass through here nothing
// is known, so all of them must be applied. Any log that has the new entry has
// the same ones before it, so it stays right whoever commits it.
//
// Owned by the replica, with the loop.
#ifndef KV739_SERVER_REPLICA_OLD_VALUES_H_
#define KV739_SERVER_REPLICA_OLD_VALUES_H_

#include <cstddef>
#include <cstdint>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/types/span.h"
#include "kv/apply/state_machine.h"
#include "kv/format/command.h"
#include "raft/types.h"

namespace kv739::server {

class OldValues {
 public:
  // A larger one costs more in five logs than five reads of it do.
  static constexpr size_t kMaxBytes = 512;

  // Gives `commands` their old values, where these are certain. They are about
  // to be proposed in the term of `end`, behind its index. They point into what
  // is returned.
  [[nodiscard]] std::vector<kv::Value> Attach(const kv::StateMachine& machine,
                                              raft::LogPosition end,
                                              absl::Span<kv::Command> commands);
  // The log has taken them, and ends here.
  void Proposed(raft::LogPosition end) { known_end_ = end; }

 private:
  // Notes all writes, and returns those whose old value is to be read.
  std::vector<kv::Command*> Choose(raft::Index applied, raft::LogPosition end,
                                   absl::Span<kv::Command> commands);

  raft::LogPosition known_end_;
  raft::Index unknown_to_;  // entries up to here may write any key
  // The last entry behind those that writes a key, by the hash of the key.
  absl::flat_hash_map<uint64_t, raft::Index> written_at_;
  size_t sweep_at_ = 0;  // a size of it
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_OLD_VALUES_H_

// The payload of NodeMessage::Kind::kBackup: a leader asks what a replica has
// counted, and the replica tells it.
#ifndef KV739_SERVER_REPLICA_BACKUP_CHECKSUM_MESSAGE_H_
#define KV739_SERVER_REPLICA_BACKUP_CHECKSUM_MESSAGE_H_

#include <optional>
#include <string>
#include <tuple>

#include "absl/strings/string_view.h"
#include "kv/base/fields.h"
#include "kv/request/backup.h"

namespace kv739::server {

struct ChecksumMessage {
  raft::LogPosition at;                      // of the kv::Op::kCountKeys
  bool clients_busy = false;                 // of a question: on the leader
  std::optional<kv::ReplicaChecksum> reply;  // none: a question

  static auto Fields(auto& self) {
    return std::tie(self.at, self.clients_busy, self.reply);
  }
};

inline constexpr absl::string_view kChecksumMessageFormat("\1\0", 2);

inline std::string EncodeChecksumMessage(raft::GroupId group,
                                         const ChecksumMessage& message) {
  std::string out(kChecksumMessageFormat);
  kv::AppendFixed64(&out, group.value());
  kv::AppendFields(message, &out);
  return out;
}

inline std::optional<ChecksumMessage> DecodeChecksumMessage(
    absl::string_view bytes) {
  if (bytes.substr(0, 2) != kChecksumMessageFormat) return std::nullopt;
  return kv::DecodeFields<ChecksumMessage>(absl::ClippedSubstr(bytes, 2 + 8));
}

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_BACKUP_CHECKSUM_MESSAGE_H_

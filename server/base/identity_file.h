// Text of the files `identity`, `peers` and `lost_log` in a data directory.
//
//   kv739 data directory, format 1
//   cluster 00c0ffee00c0ffee
//   node 0123456789abcdef
//   address localhost:50051
//   incarnation fedcba9876543210
//   checksum 8d1f4a7700c2ee01
//
//   kv739 peers, format 1
//   peer 0123456789abcdef incarnation fedcba9876543210
//   checksum 77aa...
//
//   kv739 lost log, format 1
//   group GROUP term TERM vote NODE end TERM INDEX
//   checksum 3f10...
// With a feature level (kv/base/types.h) above 0 `peers` has format 2, which
// has the line "level 1" in front: programs that know of no levels leave such a
// directory alone. Likewise, `identity` has format 2 while files may be
// encrypted, with "plaintext may remain" or "plaintext none" as its last field.
//
// Numbers are 16 lower-case hexadecimal digits. The checksum is XXH3-64 of
// all lines before it. A text is taken only when it is exactly what writing
// its content would give: no flipped bit gets through.
#ifndef KV739_SERVER_IDENTITY_FILE_H_
#define KV739_SERVER_IDENTITY_FILE_H_

#include <cstdint>
#include <map>
#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "raft/types.h"

namespace kv739::server {

// How the data files of a directory may be stored.
enum class StoredAs : uint8_t { kPlaintext, kMixed, kEncrypted };

// Written when the directory is made. Only `address` and `stored_as` change.
struct Identity {
  uint64_t cluster_id = 0;
  raft::NodeId node;
  std::string address;  // host:port, for people
  // Drawn at random when the directory is made. A node that lost its disk
  // comes back with another one, and its peers refuse it.
  uint64_t incarnation = 0;
  StoredAs stored_as = StoredAs::kPlaintext;
};

using PeerIncarnations = std::map<raft::NodeId, uint64_t>;

// What a group's log leaves behind when it is set aside with a damaged store:
// the vote, which is never given twice, and the end of the log. All up to there
// may have been acknowledged, and may be committed by this server's word.
struct LostLog {
  raft::HardState hard_state;  // commit is not kept
  raft::LogPosition end;
  bool operator==(const LostLog&) const = default;
};
using LostLogs = std::map<raft::GroupId, LostLog>;

std::string FormatIdentity(const Identity& identity);
std::string FormatLostLogs(const LostLogs& logs);
std::string FormatPeers(const PeerIncarnations& peers, uint32_t level = 0);

// DATA_LOSS says what is wrong; FAILED_PRECONDITION when another version of
// this program wrote it. `path` is for the message.
absl::StatusOr<Identity> ParseIdentity(absl::string_view text,
                                       absl::string_view path);
absl::StatusOr<PeerIncarnations> ParsePeers(absl::string_view text,
                                            absl::string_view path,
                                            uint32_t* level = nullptr);
absl::StatusOr<LostLogs> ParseLostLogs(absl::string_view text,
                                       absl::string_view path);

// The spelling of ids in files and errors: 16 hexadecimal digits.
std::string FormatId(uint64_t id);

}  // namespace kv739::server

#endif  // KV739_SERVER_IDENTITY_FILE_H_

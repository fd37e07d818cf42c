// What the backup program and a group's leader exchange: the body of
// Action::kBackup and the value of its result (docs/internals/backup.md). Every
// request may be repeated.
#ifndef KV739_KV_REQUEST_BACKUP_H_
#define KV739_KV_REQUEST_BACKUP_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <tuple>
#include <variant>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "kv/cluster/namespaces.h"
#include "kv/cluster/restore_state.h"
#include "kv/request/feed.h"
#include "kv/request/named_subscription.h"
#include "kv/request/request.h"

namespace kv739::kv {

// ---- checksums ----

// What keys come to, in whatever order they are counted.
struct KeySum {
  uint64_t keys = 0;
  uint64_t hash = 0;  // the sum of theirs

  void Add(const KeySum& other) {
    keys += other.keys;
    hash += other.hash;
  }
  bool operator==(const KeySum&) const = default;
  static auto Fields(auto& self) { return std::tie(self.keys, self.hash); }
};

// Backups store these, so the hashes never change.
struct StateChecksum {
  KeySum all;         // of keys, values, versions and expiries
  KeySum persistent;  // of the keys without an expiry, and their values

  // Only for keys whose time is not up.
  void Add(absl::string_view key, const ItemView& item);
  void Add(const StateChecksum& other) {
    all.Add(other.all);
    persistent.Add(other.persistent);
  }
  bool operator==(const StateChecksum&) const = default;
  static auto Fields(auto& self) { return std::tie(self.all, self.persistent); }
};

struct ChecksumScope {
  std::string prefix;
  std::vector<Slot> slots;    // sorted; empty: all that the group serves
  bool all_replicas = false;  // otherwise two of them count

  bool operator==(const ChecksumScope&) const = default;
  static auto Fields(auto& self) {
    return std::tie(self.prefix, self.slots, self.all_replicas);
  }
};

// ---- requests ----

inline constexpr uint32_t kMaxPauseMs = 250;

// For group 0. Answers with ClusterFacts.
struct DescribeCluster {
  static auto Fields(auto& /*self*/) { return std::tie(); }
};

// One round of a cut. A round begins when all groups have answered the one
// before (kv/request/cut_run.h).
struct CutRound {
  enum class Round : uint8_t {
    kProbe,   // changes nothing: the group has a leader, and may pause now
    kPause,   // answered when the group has nothing in flight
    kRead,    // answered with a GroupCut
    kResume,  // answered when the leader has confirmed that it leads
    kAlone,   // all in one, without a pause: for a group that has all slots
    kLast = kAlone,
  };
  Round round = Round::kProbe;
  uint64_t id = 0;        // random, of one attempt
  uint32_t pause_ms = 0;  // of kPause: the timeout of the pause
  // Of kRead and kAlone: replicas are to count their keys at the cut.
  std::optional<ChecksumScope> checksum;
  // Of the same rounds. It is not encoded, since only group 0 may set it.
  bool opens_view = false;

  static auto Fields(auto& self) {
    return std::tie(self.round, self.id, self.pause_ms, self.checksum);
  }
};

// For group 0, whose leader sends the rounds. Answers with all groups' cuts.
struct MakeCut {
  std::optional<ChecksumScope> checksum;

  static auto Fields(auto& self) { return std::tie(self.checksum); }
};

// Asks what the replicas have counted. Any later leader can answer.
struct AskChecksums {
  raft::LogPosition at;  // GroupCut::counted_at

  static auto Fields(auto& self) { return std::tie(self.at); }
};

// Also a log entry. Later writes get higher versions, and the replicas serve
// only by a cluster map of at least this epoch.
struct RaiseFloor {
  Version version = 0;
  uint64_t map_epoch = 0;

  static auto Fields(auto& self) {
    return std::tie(self.version, self.map_epoch);
  }
};
inline constexpr Version kMaxVersionFloor = Version{1} << 63;

// For group 0: adds one of ClusterFacts::tokens, unless its name is in use.
struct RestoreToken {
  std::string encoded;

  static auto Fields(auto& self) { return std::tie(self.encoded); }
};

// For group 0 of a standby: these take the place of all its tokens.
struct CopyTokens {
  uint64_t term = 0;  // of the standby
  uint64_t step = 0;  // the id of its last restore
  std::vector<std::string> encoded;

  static auto Fields(auto& self) {
    return std::tie(self.term, self.step, self.encoded);
  }
};

// What a restore point holds of the metadata, beside tokens and namespaces.
struct ClusterTraits {
  std::vector<std::string> revocations;  // ids of certificates, sorted
  RedisPrefix redis_prefix = RedisPrefix::kShort;

  static auto Fields(auto& self) {
    return std::tie(self.revocations, self.redis_prefix);
  }
  bool operator==(const ClusterTraits&) const = default;
};

// For group 0. Answers with its ClusterTraits.
struct AskTraits {
  static auto Fields(auto& /*self*/) { return std::tie(); }
};

// For group 0: adds these, which are sorted, to its own.
struct RestoreRevocations {
  std::vector<std::string> ids;

  static auto Fields(auto& self) { return std::tie(self.ids); }
};

// For group 0. Answers with the namespaces.
struct ListNamespaces {
  static auto Fields(auto& /*self*/) { return std::tie(); }
};

// For group 0: adds a namespace, unless its name or its prefix is in use.
struct RestoreNamespace {
  NamespaceSettings settings;

  static auto Fields(auto& self) { return std::tie(self.settings); }
};

// For group 0: the cluster takes the prefix of the keys that it is given.
struct AdoptRedisPrefix {
  RedisPrefix prefix = RedisPrefix::kShort;

  static auto Fields(auto& self) { return std::tie(self.prefix); }
};

// Keeps the later requests at their numbers. It is never valid.
template <size_t kNumber>
struct RetiredRequest {
  static auto Fields(auto& /*self*/) { return std::tie(); }
};

// ChangeRestore and ChangeStandby are for group 0 too, and answer with
// ClusterFacts.
using BackupRequest =
    std::variant<DescribeCluster, HoldFeed, CutRound, AskChecksums, RaiseFloor,
                 ChangeRestore, RestoreToken, RetiredRequest<7>,
                 RestoreNamespace, RetiredRequest<9>, MakeCut, ChangeStandby,
                 CopyTokens, AskTraits, RestoreRevocations, AdoptRedisPrefix,
                 ListNamespaces>;

Request BackupRequestFor(raft::GroupId group, const BackupRequest& request);
std::string EncodeBody(const BackupRequest& request);
// Also validates it.
std::optional<BackupRequest> DecodeBackupRequest(absl::string_view bytes);
// INVALID_ARGUMENT says what a name may consist of.
absl::Status CheckBackupName(absl::string_view name);
// What the audit log says of the request; empty for routine steps.
std::string DescribeForAudit(const BackupRequest& request);

// ---- answers ----

// Neighbouring slots of one group, with the same time on their clocks.
struct SlotRun {
  Slot first = 0;
  uint32_t count = 0;
  Millis clock = 0;

  bool operator==(const SlotRun&) const = default;
  static auto Fields(auto& self) {
    return std::tie(self.first, self.count, self.clock);
  }
};

// One group at a cut.
struct GroupCut {
  Version serial = 0;
  std::vector<SlotRun> served;   // ascending
  raft::LogPosition counted_at;  // with CutRound::checksum
  bool restoring = false;        // some keys are closed

  bool operator==(const GroupCut&) const = default;
  static auto Fields(auto& self) {
    return std::tie(self.serial, self.served, self.counted_at, self.restoring);
  }
};

using GroupCuts = std::map<raft::GroupId, GroupCut>;

struct ReplicaChecksum {
  enum class State : uint8_t { kCounting, kDone, kFailed, kLast = kFailed };
  std::string server;  // host:port
  State state = State::kCounting;
  // Of the state that was counted. It differs from the cut's if a slot has come
  // or gone in between.
  Version serial = 0;
  StateChecksum checksum;

  static auto Fields(auto& self) {
    return std::tie(self.server, self.state, self.serial, self.checksum);
  }
};

struct ClusterFacts {
  struct Server {
    std::string address;
    uint64_t free_bytes = 0;  // that it can take
    std::vector<raft::GroupId> groups;
    static auto Fields(auto& self) {
      return std::tie(self.address, self.free_bytes, self.groups);
    }
  };
  uint64_t map_epoch = 0;
  uint64_t generation = 0;
  SlotFunction function = SlotFunction::kHash;
  std::vector<raft::GroupId> groups;  // without those that are being formed
  std::vector<raft::GroupId> owners;  // kSlotCount
  RestoreState restore;
  std::vector<std::string> tokens;  // encoded; they hold hashes, not the texts
  std::vector<BackupInfo> backups;
  // The limits of the server that answered.
  uint32_t max_key_bytes = 0;
  uint32_t max_value_bytes = 0;
  bool portable_keys = false;
  std::vector<Server> servers;  // those that have reported their disks

  static auto Fields(auto& self) {
    return std::tie(self.map_epoch, self.generation, self.function, self.groups,
                    self.owners, self.restore, self.tokens, self.backups,
                    self.max_key_bytes, self.max_value_bytes,
                    self.portable_keys, self.servers);
  }
};

struct BackupAnswer {
  // Not empty: the request had no effect, or the cut does not count. This is no
  // error code, so that the client library does not retry.
  std::string rejection;
  uint32_t retry_after_ms = 0;  // of a cut that comes too soon
  uint64_t generation = 0;
  Version serial = 0;  // the group's last one
  // Of CutRound: names the pause, and is the same in all three rounds.
  uint64_t pause = 0;
  std::optional<GroupCut> cut;
  std::optional<ClusterFacts> facts;
  // Of a HoldFeed that is rejected: it rises while the other program lives.
  uint64_t holder_sequence = 0;
  // Of AskChecksums: the replicas that have responded and know the entry.
  std::vector<ReplicaChecksum> checksums;
  uint32_t voters = 0;
  // Of ListNamespaces, MakeCut and AskTraits. They follow the fields.
  std::vector<NamespaceSettings> namespaces = {};
  GroupCuts cuts = {};
  ClusterTraits traits = {};

  static auto Fields(auto& self) {
    return std::tie(self.rejection, self.retry_after_ms, self.generation,
                    self.serial, self.pause, self.cut, self.facts,
                    self.holder_sequence, self.checksums, self.voters);
  }
};
std::string EncodeBackupAnswer(const BackupAnswer& answer);
std::optional<BackupAnswer> DecodeBackupAnswer(absl::string_view bytes);

}  // namespace kv739::kv

#endif  // KV739_KV_REQUEST_BACKUP_H_

// The files of a backup that say what the others are
// (docs/internals/backup_format.md).
//
// A chain is one base and the events since, in a folder of its own. Each of its
// manifests adds files and names the manifest before it. One with a cut is a
// restore point.
#ifndef KV739_CLIENT_BACKUP_FILES_MANIFEST_H_
#define KV739_CLIENT_BACKUP_FILES_MANIFEST_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <tuple>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "kv/base/types.h"
#include "kv/request/backup.h"
#include "raft/types.h"

namespace kv739::backup {

using Serials = std::map<raft::GroupId, kv::Version>;

struct FileRef {
  std::string name;  // with the chain's folder
  uint64_t bytes = 0;
  std::string sha256;  // of the whole file; 32 bytes

  bool operator==(const FileRef&) const = default;
  static auto Fields(auto& self) {
    return std::tie(self.name, self.bytes, self.sha256);
  }
};

// One instant of the whole cluster.
struct Cut {
  uint64_t unix_ms = 0;
  // Each slot is served by exactly one.
  std::map<raft::GroupId, kv::GroupCut> groups;

  bool CoversAllSlots() const;
  // For each slot: its owner's serial, and its clock. Only if it covers all.
  std::vector<kv::Version> SlotSerials() const;
  std::vector<kv::Millis> SlotClocks() const;
  kv::Version HighestSerial() const;
  bool restoring() const;  // some keys were closed, and perhaps half written

  bool operator==(const Cut&) const = default;
  static auto Fields(auto& self) { return std::tie(self.unix_ms, self.groups); }
};

// What two replicas of each group have counted at a cut, added up.
struct CountedCut {
  Cut cut;
  kv::StateChecksum checksum;

  static auto Fields(auto& self) { return std::tie(self.cut, self.checksum); }
};

struct ChainHead {
  std::string name;  // of the named subscription
  std::string prefix;
  uint64_t generation = 0;
  kv::SlotFunction function = kv::SlotFunction::kHash;
  Cut start;  // the chain has all events after it, and no others

  static auto Fields(auto& self) {
    return std::tie(self.name, self.prefix, self.generation, self.function,
                    self.start);
  }
};

// Where the next run goes on.
struct ChainPosition {
  Serials saved;   // the files have the groups' events up to these
  Serials needed;  // slots have arrived from these groups, fenced at these
  // The next page of the base; kSlotCount when it is complete.
  uint32_t base_slot = 0;
  std::string base_from;
  bool has_point = false;  // this manifest or an earlier one has a cut

  static auto Fields(auto& self) {
    return std::tie(self.saved, self.needed, self.base_slot, self.base_from,
                    self.has_point);
  }
};

struct Manifest {
  std::string name;  // its own, so that a renamed file is noticed
  // The first manifest of a chain has `head`, the others `previous`.
  std::optional<ChainHead> head;
  std::optional<FileRef> previous;
  // In the order of their keys, which go on from those of earlier manifests.
  std::vector<FileRef> base;
  std::vector<FileRef> events;
  // The last manifest of a run is announced by a small file, since nothing else
  // would name it if it were removed.
  std::optional<FileRef> notice;
  ChainPosition position;
  std::optional<Cut> point;
  // Of `point` or of an earlier cut. The files up to here must come to it.
  std::optional<CountedCut> counted;
  // kv::ClusterFacts::tokens, if they differ from the last ones in the chain.
  std::optional<std::vector<std::string>> tokens;
  // The writer has found that the files do not come to `counted`. The chain is
  // then stored as not verified; the field itself is not stored.
  bool mismatch = false;
  // Those within the chain's prefix, if they differ from the last ones in the
  // chain. Format 2 stores them after the fields of format 1. Rate limits need
  // format 3.
  std::optional<std::vector<kv::NamespaceSettings>> namespaces = {};
  // Likewise. Format 3 stores both optionals after the fields of format 1.
  std::optional<kv::ClusterTraits> traits = {};

  static auto Fields(auto& self) {
    return std::tie(self.name, self.head, self.previous, self.base, self.events,
                    self.notice, self.position, self.point, self.counted,
                    self.tokens);
  }
};

// What the name of a file says. A listing alone thus gives the restore points.
struct FileName {
  enum class Kind : uint8_t { kPoint, kManifest, kBase, kEvents, kNotice };
  std::string chain;  // the folder
  // Of the manifest. It rises over all chains of a backup, and is the number of
  // the restore point.
  uint64_t number = 0;
  uint64_t unix_ms = 0;  // of kPoint and kNotice: the cut's; otherwise any
  uint32_t run = 0;      // random, so that two programs never share a name
  uint32_t part = 0;     // of kBase and kEvents
  Kind kind = Kind::kManifest;

  bool IsManifest() const { return kind <= Kind::kManifest; }
  std::string ToString() const;
  // None for anything that ToString() does not make.
  static std::optional<FileName> Parse(absl::string_view name);
};
// Such as 20261226t120000z-1a2b3c4d; they sort by date.
std::string NewChainName(uint64_t unix_ms, uint32_t random);
// When the chain began, to the second. None unless NewChainName() made the
// name.
std::optional<uint64_t> ChainDate(absl::string_view chain);
// RFC 3339 in UTC, with milliseconds.
std::string FormatDate(uint64_t unix_ms);

}  // namespace kv739::backup

#endif  // KV739_CLIENT_BACKUP_FILES_MANIFEST_H_

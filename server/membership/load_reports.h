// How much the groups have to do, as the servers that lead them say now and
// then: so that the leader of group 0 moves slots away from a group that works
// much more than the others.
//
// Reports are soft. The members of group 0 all get them, so a new leader knows
// what the last one knew.
//
// Threads: any.
#ifndef KV739_SERVER_LOAD_REPORTS_H_
#define KV739_SERVER_LOAD_REPORTS_H_

#include <cstddef>
#include <cstdint>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "kv/cluster/cluster_map.h"
#include "kv/cluster/work_plan.h"
#include "raft/types.h"

namespace kv739::server {

// Of the last ten seconds, in whole numbers.
struct LoadReport {
  struct Group {
    raft::GroupId group;
    uint64_t work = 0;  // as kv::GroupWork::work
    std::vector<std::pair<kv::Slot, uint64_t>> busiest;
    uint64_t reads = 0;  // of `work`
    bool operator==(const Group&) const = default;
  };
  uint64_t processor_permille = 0;  // that the server has used
  std::vector<Group> groups;        // that it leads
  bool operator==(const LoadReport&) const = default;
};
std::string EncodeLoadReport(const LoadReport& report);
// INVALID_ARGUMENT for anything that Encode does not make.
absl::StatusOr<LoadReport> DecodeLoadReport(absl::string_view bytes);

class LoadReports {
 public:
  // Two minutes of them make up what is known of a group.
  static constexpr uint64_t kReports = 12;

  void Said(const kv::ClusterMap& map, const LoadReport& report);
  // Of all groups of the map that anything is known of.
  std::vector<kv::GroupWork> Works(const kv::ClusterMap& map) const;

 private:
  struct Known {
    double work = 0;
    double reads = 0;
    double processors = 0;
    absl::flat_hash_map<kv::Slot, double> busiest;
    size_t slots = 0;      // that the group has had since it is known
    uint64_t reports = 0;  // up to kReports
  };

  mutable std::mutex mutex_;  // guards what follows
  // Bounded by the groups of the map.
  absl::flat_hash_map<raft::GroupId, Known> groups_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_LOAD_REPORTS_H_

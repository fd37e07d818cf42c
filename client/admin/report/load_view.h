// What the groups have to do, for people and for programs: which namespaces,
// groups, slots and keys are busiest, and how long operations take.
#ifndef KV739_CLIENT_ADMIN_REPORT_LOAD_VIEW_H_
#define KV739_CLIENT_ADMIN_REPORT_LOAD_VIEW_H_

#include <cstddef>
#include <cstdint>
#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "client/admin/cluster_client.h"
#include "kv739/v1/cluster.pb.h"

namespace kv739::admin {

// As the leader of a group says; the busiest first.
struct GroupRow {
  uint64_t group = 0;
  std::string leader;
  v1::GroupLoad load;
};
struct SlotRow {
  uint64_t group = 0;
  v1::SlotLoad load;
};
// The sum of all servers that have responded.
struct NamespaceRow {
  v1::NamespaceLoad load;
  std::string busiest_server;
};
struct LoadView {
  std::vector<NamespaceRow> namespaces;  // the busiest first, without idle ones
  std::vector<GroupRow> groups;
  std::vector<SlotRow> slots;
  // Of all servers, see v1::Latencies.
  std::vector<uint64_t> read_latency;
  std::vector<uint64_t> write_latency;
};

inline double Total(const v1::Rates& rates) {
  return rates.reads() + rates.writes();
}

// From answers to a question with `load`. No groups: none has a leader that
// answers.
LoadView BuildLoad(const ClusterAnswers& answers, size_t most_slots);
nlohmann::ordered_json LoadJson(const LoadView& view);

}  // namespace kv739::admin

#endif  // KV739_CLIENT_ADMIN_REPORT_LOAD_VIEW_H_

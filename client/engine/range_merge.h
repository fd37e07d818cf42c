// Builds one page of a range from the pages of the groups, in rounds. A round
// counts only if exactly one group served each slot, and yields keys only up to
// the nearest point at which a group's page ended. It only computes.
//
// In a count, each group continues where it has stopped. After some rounds, the
// page ends where the slowest group is, and the others count again up to there.
//
// A scan of a prefix needs a request for each run of a group's slots, however
// few keys it finds. So its first page is tried as one round of a range.
#ifndef KV739_CLIENT_ENGINE_RANGE_MERGE_H_
#define KV739_CLIENT_ENGINE_RANGE_MERGE_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "kv/cluster/cluster_map.h"
#include "kv/request/request.h"

namespace kv739::client {

class RangeMerge {
 public:
  enum class Outcome : uint8_t {
    kComplete,
    kPartial,     // begin another round
    kNotCovered,  // the same after a pause, perhaps with a newer map
    kScan,        // the request must be sent as the scan that it is
  };

  static bool Applies(const kv::Request& request, const kv::ClusterMap& map);
  explicit RangeMerge(const kv::Request& request);

  bool is_scan() const { return is_scan_; }
  // One request for each group that may have keys of the range.
  std::vector<kv::Request> BeginRound(const kv::ClusterMap& map);
  void Add(kv::ScanPage page);
  // Once every group has answered or turned out not to exist.
  Outcome EndRound();
  kv::ScanPage TakePage() { return std::move(page_); }

 private:
  bool Before(const std::string& a, const std::string& b) const {
    return rest_.reverse ? b < a : a < b;
  }
  bool IsCovered() const;
  bool HasSpaceFor(const kv::ScanPage::Entry& entry) const;
  kv::Request PartFor(raft::GroupId group) const;
  std::vector<kv::Request> BeginCountRound(
      const std::map<raft::GroupId, uint32_t>& groups);
  Outcome EndListRound();
  Outcome EndCountRound();

  kv::ScanRequest rest_;  // what the page does not cover yet
  const bool stale_;
  const std::shared_ptr<const kv::Extension> extension_;
  const bool is_scan_;
  kv::SlotFunction function_ = kv::SlotFunction::kHash;
  std::vector<kv::ScanPage> round_;  // of a count: each group's sum so far
  // The sums of the groups that have been asked for more.
  std::map<raft::GroupId, kv::ScanPage> continued_;
  uint32_t count_rounds_ = 0;
  std::string end_;  // of the range, once a count has lowered `rest_.to`
  kv::ScanPage page_;
};

}  // namespace kv739::client

#endif  // KV739_CLIENT_ENGINE_RANGE_MERGE_H_

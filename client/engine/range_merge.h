// Builds one page of a range from the pages of the groups, in rounds. A round
// counts only if exactly one group served each slot, and yields keys only up to
// the nearest point at which a group's page ended. It only computes.
#ifndef KV739_CLIENT_ENGINE_RANGE_MERGE_H_
#define KV739_CLIENT_ENGINE_RANGE_MERGE_H_

#include <cstddef>
#include <cstdint>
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
  };

  explicit RangeMerge(const kv::Request& request)
      : rest_(*request.scan),
        stale_(request.stale),
        extension_(request.extension) {}

  // One request for each group that may have keys of the range.
  std::vector<kv::Request> BeginRound(const kv::ClusterMap& map);
  void Add(kv::ScanPage page) { round_.push_back(std::move(page)); }
  // Once every group has answered or turned out not to exist.
  Outcome EndRound();
  kv::ScanPage TakePage() { return std::move(page_); }

 private:
  bool Before(const std::string& a, const std::string& b) const {
    return rest_.reverse ? b < a : a < b;
  }
  bool IsCovered() const;
  bool HasSpaceFor(const kv::ScanPage::Entry& entry) const;

  kv::ScanRequest rest_;  // what the page does not cover yet
  const bool stale_;
  const std::shared_ptr<const kv::Extension> extension_;
  std::vector<kv::ScanPage> round_;
  kv::ScanPage page_;
};

}  // namespace kv739::client

#endif  // KV739_CLIENT_ENGINE_RANGE_MERGE_H_

// Deletes the pages of collections that are gone: at once where the leader saw
// the root go, and otherwise in a sweep of the whole group. Not thread-safe.
#ifndef KV739_SERVER_REPLICA_COLLECTION_PAGE_COLLECTOR_H_
#define KV739_SERVER_REPLICA_COLLECTION_PAGE_COLLECTOR_H_

#include <cstdint>
#include <deque>
#include <string>

#include "kv/survey/page_search.h"
#include "server/replica/background_scan.h"

namespace kv739::server {

class PageCollector {
 public:
  explicit PageCollector(TaskContext context) : context_(context) {}

  // `start` is one of kv::CollectionChanges::dropped.
  void Add(const std::string& start);
  void Tick();
  // A term as the leader begins or ends.
  void Reset(bool leads);
  bool busy() const { return !searches_.empty(); }

 private:
  // A restore writes pages before their roots.
  bool MayCollect() const;
  void Step();

  TaskContext context_;
  bool leads_ = false;
  BackgroundScan scan_{context_, BackgroundScan::Role::kLeader,
                       [this] { Step(); }};
  std::deque<kv::PageSearch> searches_;
  uint64_t next_sweep_nanos_ = 0;
  kv::Version swept_version_ = 0;  // the group's last one at that time
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_COLLECTION_PAGE_COLLECTOR_H_

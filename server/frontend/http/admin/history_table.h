// The servers' histories on one grid of intervals, and their sum as JSON. The
// table keeps what a server has reported, even after that server has stopped.
//
// Times are milliseconds on the caller's clock, which must never jump. Pure.
#ifndef KV739_SERVER_FRONTEND_HTTP_ADMIN_HISTORY_TABLE_H_
#define KV739_SERVER_FRONTEND_HTTP_ADMIN_HISTORY_TABLE_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "client/admin/cluster_client.h"
#include "server/frontend/http/request.h"

namespace kv739::http_frontend {

// One server in one interval.
struct HistoryCell {
  int64_t covered_ms = 0;  // the part of the interval that was reported
  double reads = 0;
  double writes = 0;
  double errors = 0;
  double cpu_seconds = 0;
  std::vector<float> read_latencies;  // as in v1::Latencies
  std::vector<float> write_latencies;
  // The rest is measured at the end of the interval, as in v1::HistoryPoint.
  std::optional<uint64_t> keys;
  uint64_t bytes = 0;
  double shared_keys = 0;
  double shared_bytes = 0;
  double shared_slots = 0;
  uint64_t memory_bytes = 0;     // 0: unknown
  uint64_t disk_free_bytes = 0;  // if has_disk
  bool has_disk = false;
};

class HistoryTable {
 public:
  static constexpr int64_t kIntervalMs = 10'000;
  static constexpr int64_t kKeptMs = 3'600'000;

  struct Query {
    int64_t span_ms = kKeptMs;
    std::string server;  // empty: the whole cluster
  };

  // Takes the history in a response to a request that was sent at `now_ms`.
  void Add(const std::string& server, const v1::GetStatusResponse& response,
           int64_t now_ms);
  void DropOld(int64_t now_ms);
  bool Has(const std::string& server) const { return rows_.contains(server); }

  // The intervals that had ended at `now_ms`; the open one if there is no
  // other. Each `unix_ms` is the end of its interval plus `shift_ms`.
  Json Points(const Query& query, int64_t now_ms, int64_t shift_ms) const;

 private:
  // By the end of the interval, divided by kIntervalMs.
  using Row = std::map<int64_t, HistoryCell>;

  std::vector<const HistoryCell*> CellsAt(const Query& query,
                                          int64_t index) const;

  std::map<std::string, Row> rows_;  // by server
};

}  // namespace kv739::http_frontend

#endif  // KV739_SERVER_FRONTEND_HTTP_ADMIN_HISTORY_TABLE_H_

#include "server/frontend/http/admin/history_table.h"

#include <algorithm>
#include <cmath>
#include <numeric>
#include <utility>

#include "kv/base/types.h"

namespace kv739::http_frontend {
namespace {

constexpr int64_t kCellMs = HistoryTable::kIntervalMs;
constexpr size_t kMostLatencyBuckets = 64;

template <typename Counts>
void AddLatencies(const Counts& counts, double part, std::vector<float>* sum) {
  const size_t size =
      std::min(static_cast<size_t>(counts.size()), kMostLatencyBuckets);
  if (sum->size() < size) sum->resize(size);
  std::transform(sum->begin(), sum->begin() + static_cast<ptrdiff_t>(size),
                 counts.begin(), sum->begin(), [part](float total, auto count) {
                   return total +
                          static_cast<float>(static_cast<double>(count) * part);
                 });
}

// Adds this `part` of the point's counts. Later points replace the sizes.
void AddToCell(const v1::HistoryPoint& point, double part, HistoryCell* cell) {
  cell->reads += static_cast<double>(point.reads()) * part;
  cell->writes += static_cast<double>(point.writes()) * part;
  cell->errors += static_cast<double>(point.errors()) * part;
  cell->cpu_seconds += point.cpu_seconds() * part;
  AddLatencies(point.latencies().reads(), part, &cell->read_latencies);
  AddLatencies(point.latencies().writes(), part, &cell->write_latencies);
  cell->keys =
      point.has_size() ? std::optional(point.size().keys()) : std::nullopt;
  cell->bytes = point.size().bytes();
  cell->shared_keys = point.shared_keys();
  cell->shared_bytes = point.shared_bytes();
  cell->shared_slots = point.shared_slots();
  cell->memory_bytes = point.resources().memory_bytes();
  cell->disk_free_bytes = point.resources().disk_free_bytes();
  cell->has_disk = point.resources().disk_total_bytes() > 0;
}

// Clamped, because the numbers come from another process.
int64_t ClampedMillis(double ms) {
  return ms > 0 ? std::llround(std::min(ms, 1e9)) : 0;
}

HistoryCell SumOfCells(const std::vector<const HistoryCell*>& cells) {
  HistoryCell sum;
  for (const HistoryCell* cell : cells) {
    sum.covered_ms = std::max(sum.covered_ms, cell->covered_ms);
    sum.reads += cell->reads;
    sum.writes += cell->writes;
    sum.errors += cell->errors;
    sum.cpu_seconds += cell->cpu_seconds;
    AddLatencies(cell->read_latencies, 1, &sum.read_latencies);
    AddLatencies(cell->write_latencies, 1, &sum.write_latencies);
    sum.shared_keys += cell->shared_keys;
    sum.shared_bytes += cell->shared_bytes;
    sum.shared_slots += cell->shared_slots;
    sum.memory_bytes += cell->memory_bytes;
    if (cell->has_disk &&
        (!sum.has_disk || cell->disk_free_bytes < sum.disk_free_bytes)) {
      sum.disk_free_bytes = cell->disk_free_bytes;
      sum.has_disk = true;
    }
  }
  // The reported replicas stand for the others, unless they are a minority.
  if (sum.shared_slots > kv::kSlotCount / 2.0) {
    const double scale = kv::kSlotCount / sum.shared_slots;
    sum.keys = static_cast<uint64_t>(std::llround(sum.shared_keys * scale));
    sum.bytes = static_cast<uint64_t>(std::llround(sum.shared_bytes * scale));
  }
  return sum;
}

double Thousandths(double value) { return std::round(value * 1000) / 1000; }

// Interpolates within the bucket. Null without requests.
Json PercentileMs(const std::vector<float>& counts, double fraction) {
  double rank = fraction * std::accumulate(counts.begin(), counts.end(), 0.0);
  double lower_ms = 0;
  double upper_ms = 0.001;
  for (const double count : counts) {
    if (count > 0 && rank <= count) {
      return Thousandths(lower_ms + (upper_ms - lower_ms) * rank / count);
    }
    rank -= count;
    lower_ms = upper_ms;
    upper_ms *= 2;
  }
  return nullptr;
}

Json CellJson(const HistoryCell& cell, int64_t unix_ms, size_t servers) {
  const auto rate = [&cell](double amount) {
    return Thousandths(amount * 1000 / static_cast<double>(cell.covered_ms));
  };
  const auto if_known = [](bool known, uint64_t value) {
    return known ? Json(value) : Json(nullptr);
  };
  return {{"unix_ms", unix_ms},
          {"servers", servers},
          {"reads_per_second", rate(cell.reads)},
          {"writes_per_second", rate(cell.writes)},
          {"errors_per_second", rate(cell.errors)},
          {"read_p50_ms", PercentileMs(cell.read_latencies, 0.5)},
          {"read_p99_ms", PercentileMs(cell.read_latencies, 0.99)},
          {"write_p50_ms", PercentileMs(cell.write_latencies, 0.5)},
          {"write_p99_ms", PercentileMs(cell.write_latencies, 0.99)},
          {"keys", if_known(cell.keys.has_value(), cell.keys.value_or(0))},
          {"bytes", if_known(cell.keys.has_value(), cell.bytes)},
          {"memory_bytes", if_known(cell.memory_bytes > 0, cell.memory_bytes)},
          {"disk_free_bytes", if_known(cell.has_disk, cell.disk_free_bytes)},
          {"cpu_cores", rate(cell.cpu_seconds)}};
}

}  // namespace

void HistoryTable::Add(const std::string& server,
                       const v1::GetStatusResponse& response, int64_t now_ms) {
  if (response.history().empty()) return;
  // The last point ends now, so only ages count and not the server's clock.
  const auto its_now =
      static_cast<double>(response.history().rbegin()->unix_ms());
  Row fresh;
  std::optional<int64_t> previous_end;
  for (const v1::HistoryPoint& point : response.history()) {
    const int64_t end =
        now_ms - ClampedMillis(its_now - static_cast<double>(point.unix_ms()));
    const int64_t start =
        previous_end.value_or(end - ClampedMillis(point.seconds() * 1000));
    previous_end = std::max(start, end);
    for (int64_t at = std::max(start, now_ms - kKeptMs); at < end;) {
      const int64_t index = at / kCellMs + 1;
      const int64_t ms = std::min(end, index * kCellMs) - at;
      HistoryCell& cell = fresh[index];
      cell.covered_ms += ms;
      AddToCell(point,
                static_cast<double>(ms) / static_cast<double>(end - start),
                &cell);
      at += ms;
    }
  }
  Row& row = rows_[server];
  for (auto& [index, cell] : fresh) {
    HistoryCell& kept = row[index];
    if (cell.covered_ms >= kept.covered_ms) kept = std::move(cell);
  }
}

void HistoryTable::DropOld(int64_t now_ms) {
  for (auto& [server, row] : rows_) {
    row.erase(row.begin(), row.upper_bound((now_ms - kKeptMs) / kCellMs));
  }
  std::erase_if(rows_, [](const auto& row) { return row.second.empty(); });
}

std::vector<const HistoryCell*> HistoryTable::CellsAt(const Query& query,
                                                      int64_t index) const {
  std::vector<const HistoryCell*> cells;
  for (const auto& [server, row] : rows_) {
    if (!query.server.empty() && server != query.server) continue;
    const auto cell = row.find(index);
    if (cell != row.end()) cells.push_back(&cell->second);
  }
  return cells;
}

Json HistoryTable::Points(const Query& query, int64_t now_ms,
                          int64_t shift_ms) const {
  const int64_t open = now_ms / kCellMs + 1;
  const int64_t count =
      (std::min(query.span_ms, kKeptMs) + kCellMs - 1) / kCellMs;
  Json points = Json::array();
  for (int64_t index = open - count; index <= open; ++index) {
    if (index == open && !points.empty()) break;
    const std::vector<const HistoryCell*> cells = CellsAt(query, index);
    if (cells.empty()) continue;
    const HistoryCell cell =
        query.server.empty() ? SumOfCells(cells) : *cells.front();
    points.push_back(CellJson(cell, index * kCellMs + shift_ms, cells.size()));
    // The margin is for slots that were moving.
    points.back()["partial"] =
        query.server.empty() && cell.shared_slots < 0.95 * kv::kSlotCount;
  }
  return points;
}

}  // namespace kv739::http_frontend

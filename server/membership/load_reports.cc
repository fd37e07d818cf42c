#include "server/membership/load_reports.h"

#include <algorithm>

#include "kv/base/coding.h"

namespace kv739::server {
namespace {

constexpr uint8_t kLoadFormat = 1;

// A slot that was not among the busiest for a while does so little.
constexpr double kForgottenWork = 0.5;

}  // namespace

std::string EncodeLoadReport(const LoadReport& report) {
  std::string out;
  out.push_back(static_cast<char>(kLoadFormat));
  kv::AppendVarint(&out, report.processor_permille);
  kv::AppendVarint(&out, report.groups.size());
  for (const LoadReport::Group& group : report.groups) {
    kv::AppendVarint(&out, group.group.value());
    kv::AppendVarint(&out, group.work);
    kv::AppendVarint(&out, group.reads);
    kv::AppendVarint(&out, group.busiest.size());
    for (const auto& [slot, work] : group.busiest) {
      kv::AppendVarint(&out, slot);
      kv::AppendVarint(&out, work);
    }
  }
  return out;
}

absl::StatusOr<LoadReport> DecodeLoadReport(absl::string_view bytes) {
  kv::Reader in(bytes);
  LoadReport report;
  uint8_t format = 0;
  uint64_t groups = 0;
  bool good = in.Byte(&format) && format == kLoadFormat &&
              in.Varint(&report.processor_permille) && in.Varint(&groups) &&
              groups <= in.rest().size() / 3;
  for (uint64_t i = 0; good && i < groups; ++i) {
    LoadReport::Group& group = report.groups.emplace_back();
    uint64_t id = 0;
    uint64_t slots = 0;
    good = in.Varint(&id) && in.Varint(&group.work) &&
           in.Varint(&group.reads) && in.Varint(&slots) &&
           slots <= in.rest().size() / 2;
    group.group = raft::GroupId(id);
    for (uint64_t k = 0; good && k < slots; ++k) {
      uint64_t slot = 0;
      uint64_t work = 0;
      good = in.Varint(&slot) && slot < kv::kSlotCount && in.Varint(&work);
      group.busiest.emplace_back(static_cast<kv::Slot>(slot), work);
    }
  }
  if (good && in.done()) return report;
  return absl::InvalidArgumentError("malformed load report");
}

void LoadReports::Said(const kv::ClusterMap& map, const LoadReport& report) {
  const std::lock_guard lock(mutex_);
  absl::erase_if(groups_, [&map](const auto& known) {
    return map.FindGroup(known.first) == nullptr;
  });
  for (const LoadReport::Group& group : report.groups) {
    if (map.FindGroup(group.group) == nullptr) continue;
    Known& known = groups_[group.group];
    const auto slots = static_cast<size_t>(
        std::count(map.slots.begin(), map.slots.end(), group.group));
    if (slots != known.slots) {
      // What it did with others would have it give away too much.
      known = Known();
      known.slots = slots;
    }
    known.reports = std::min(known.reports + 1, kReports);
    // The mean of all reports, then one that old ones fade from.
    const auto n = static_cast<double>(known.reports);
    const auto add = [n](double* mean, double value) {
      *mean += (value - *mean) / n;
    };
    add(&known.work, static_cast<double>(group.work));
    add(&known.reads, static_cast<double>(group.reads));
    add(&known.processors,
        static_cast<double>(report.processor_permille) / 1000);
    for (const auto& [slot, work] : group.busiest)
      known.busiest.try_emplace(slot);
    for (auto& [slot, mean] : known.busiest) {
      const auto said = std::find_if(
          group.busiest.begin(), group.busiest.end(),
          [wanted = slot](const auto& entry) { return entry.first == wanted; });
      add(&mean,
          said == group.busiest.end() ? 0 : static_cast<double>(said->second));
    }
    absl::erase_if(known.busiest, [](const auto& entry) {
      return entry.second < kForgottenWork;
    });
  }
}

std::vector<kv::GroupWork> LoadReports::Works(const kv::ClusterMap& map) const {
  const std::lock_guard lock(mutex_);
  std::vector<kv::GroupWork> works;
  for (const kv::GroupInfo& group : map.groups) {
    const auto known = groups_.find(group.id);
    if (known == groups_.end()) continue;
    kv::GroupWork work;
    work.group = group.id;
    work.work = known->second.work;
    work.reads = known->second.reads;
    work.processors = known->second.processors;
    work.settled = known->second.reports == kReports;
    work.busiest.assign(known->second.busiest.begin(),
                        known->second.busiest.end());
    works.push_back(std::move(work));
  }
  return works;
}

}  // namespace kv739::server

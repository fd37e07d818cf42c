#include "server/membership/load_reports.h"

#include <algorithm>

#include "kv/base/layout.h"

namespace kv739::server {
namespace {

constexpr uint8_t kLoadFormat = 1;

// A slot that was not among the busiest for a while does so little.
constexpr double kForgottenWork = 0.5;

constexpr auto kLoadLayout = [](auto& report) {
  const auto group = [](auto& g) {
    return kv::Seq(g.group, g.work, g.reads,
                   kv::List(g.busiest, [](auto& slot) {
                     return kv::Seq(kv::AtMost(slot.first, kv::kSlotCount - 1),
                                    slot.second);
                   }));
  };
  return kv::Seq(kv::Constant(kLoadFormat), report.processor_permille,
                 kv::List(report.groups, group));
};

}  // namespace

std::string EncodeLoadReport(const LoadReport& report) {
  return kv::Encode(report, kLoadLayout);
}

absl::StatusOr<LoadReport> DecodeLoadReport(absl::string_view bytes) {
  if (auto report = kv::Decode<LoadReport>(bytes, kLoadLayout))
    return *std::move(report);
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

#include "client/command/report/load_view.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "client/command/report/table.h"
#include "client/command/report/text.h"
#include "client/command/report/value_json.h"

namespace kv739::command {
namespace {

using Json = nlohmann::ordered_json;

// One key that is more of its group's work than this is worth a word.
constexpr double kHotKey = 0.25;

double All(const v1::Rates& rates) { return rates.reads() + rates.writes(); }

std::string Rate(double rate) {
  return rate > 0 && rate < 10 ? absl::StrFormat("%.1f", rate)
                               : absl::StrFormat("%.0f", rate);
}

std::string Share(double part, double whole) {
  return absl::StrFormat("%.0f %%", whole > 0 ? 100 * part / whole : 0);
}

Json RatesJson(const v1::Rates& rates, Json json) {
  json["reads_per_second"] = rates.reads();
  json["writes_per_second"] = rates.writes();
  return json;
}

// Of each group, what the leader of the highest term says.
std::vector<GroupRow> RowsOf(const ClusterAnswers& answers) {
  std::vector<GroupRow> rows;
  for (const ServerAnswer& answer : answers.servers) {
    if (!answer.status.ok()) continue;
    for (const v1::ReplicaStatus& replica : answer.response.replicas()) {
      if (replica.role() != v1::LEADER) continue;
      GroupRow row{replica.group(), answer.address, replica.term(),
                   replica.load()};
      const auto known = std::find_if(
          rows.begin(), rows.end(),
          [&](const GroupRow& other) { return other.group == row.group; });
      if (known == rows.end()) {
        rows.push_back(std::move(row));
      } else if (known->term < row.term) {
        *known = std::move(row);
      }
    }
  }
  std::stable_sort(rows.begin(), rows.end(),
                   [](const GroupRow& a, const GroupRow& b) {
                     const double x = All(a.load.rates());
                     const double y = All(b.load.rates());
                     return x != y ? x > y : a.group < b.group;
                   });
  return rows;
}

std::vector<SlotRow> BusiestSlots(const std::vector<GroupRow>& groups,
                                  size_t most) {
  std::vector<SlotRow> slots;
  for (const GroupRow& group : groups) {
    for (const v1::SlotLoad& slot : group.load.slots()) {
      slots.push_back({group.group, slot});
    }
  }
  std::stable_sort(slots.begin(), slots.end(),
                   [](const SlotRow& a, const SlotRow& b) {
                     return All(a.load.rates()) > All(b.load.rates());
                   });
  if (slots.size() > most) slots.resize(most);
  return slots;
}

void Add(const google::protobuf::RepeatedField<uint64_t>& counts,
         std::vector<uint64_t>* sum) {
  if (sum->size() < static_cast<size_t>(counts.size())) {
    sum->resize(counts.size());
  }
  for (int i = 0; i < counts.size(); ++i) (*sum)[i] += counts[i];
}

}  // namespace

LoadView BuildLoad(const ClusterAnswers& answers, size_t most_slots) {
  LoadView view;
  view.groups = RowsOf(answers);
  view.slots = BusiestSlots(view.groups, most_slots);
  for (const ServerAnswer& answer : answers.servers) {
    Add(answer.response.latencies().reads(), &view.read_latency);
    Add(answer.response.latencies().writes(), &view.write_latency);
  }
  return view;
}

std::string LoadText(const LoadView& view, bool use_color) {
  const std::vector<GroupRow>& groups = view.groups;
  const std::vector<SlotRow>& slots = view.slots;
  double all = 0;
  for (const GroupRow& group : groups) all += All(group.load.rates());
  using Align = Table::Align;
  Table of_groups({{"GROUP", Align::kRight},
                   {"READS/S", Align::kRight},
                   {"WRITES/S", Align::kRight},
                   {"SHARE", Align::kRight},
                   {"LEADER"}});
  for (const GroupRow& group : groups) {
    const v1::Rates& rates = group.load.rates();
    of_groups.Add({absl::StrCat(group.group), Rate(rates.reads()),
                   Rate(rates.writes()), Share(All(rates), all), group.leader});
  }
  std::string text = of_groups.Format(use_color);
  if (slots.empty()) return text;
  Table of_slots({{"SLOT", Align::kRight},
                  {"READS/S", Align::kRight},
                  {"WRITES/S", Align::kRight},
                  {"SHARE", Align::kRight},
                  {"GROUP", Align::kRight}});
  for (const SlotRow& slot : slots) {
    const v1::Rates& rates = slot.load.rates();
    of_slots.Add({absl::StrCat(slot.load.slot()), Rate(rates.reads()),
                  Rate(rates.writes()), Share(All(rates), all),
                  absl::StrCat(slot.group)});
  }
  absl::StrAppend(&text, "\n", of_slots.Format(use_color));
  for (const GroupRow& group : groups) {
    const double whole = All(group.load.rates());
    for (const v1::KeyLoad& key : group.load.keys()) {
      if (All(key.rates()) < kHotKey * whole) continue;
      absl::StrAppend(&text, "\nHot key: ", Escape(key.key()), " (slot ",
                      key.slot(), ") causes ", Share(All(key.rates()), whole),
                      " of the load on group ", group.group,
                      ". Moving slots cannot spread this load; split the data "
                      "over several keys.\n");
    }
  }
  return text;
}

Json LoadJson(const LoadView& view) {
  Json json = {{"groups", Json::array()},
               {"slots", Json::array()},
               {"keys", Json::array()}};
  json["latency"] = {{"reads", view.read_latency},
                     {"writes", view.write_latency}};
  for (const GroupRow& group : view.groups) {
    json["groups"].push_back(RatesJson(
        group.load.rates(), {{"id", group.group}, {"leader", group.leader}}));
    for (const v1::KeyLoad& key : group.load.keys()) {
      json["keys"].push_back(
          RatesJson(key.rates(), {{"key", ValueJson(key.key())},
                                  {"slot", key.slot()},
                                  {"group", group.group}}));
    }
  }
  for (const SlotRow& slot : view.slots) {
    json["slots"].push_back(
        RatesJson(slot.load.rates(),
                  {{"slot", slot.load.slot()}, {"group", slot.group}}));
  }
  return json;
}

}  // namespace kv739::command

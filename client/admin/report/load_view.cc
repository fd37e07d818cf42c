#include "client/admin/report/load_view.h"

#include <algorithm>

#include "kv/text/value_json.h"

namespace kv739::admin {
namespace {

using Json = nlohmann::ordered_json;

Json RatesJson(const v1::Rates& rates, Json json) {
  json["reads_per_second"] = rates.reads();
  json["writes_per_second"] = rates.writes();
  return json;
}

// Of each group, what the leader of the highest term says.
std::vector<GroupRow> RowsOf(const ClusterAnswers& answers) {
  std::vector<GroupRow> rows;
  for (const auto& [group, leader] : LeadersOf(answers)) {
    rows.push_back({group, leader.server->address, leader.replica->load()});
  }
  std::stable_sort(rows.begin(), rows.end(),
                   [](const GroupRow& a, const GroupRow& b) {
                     const double x = Total(a.load.rates());
                     const double y = Total(b.load.rates());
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
                     return Total(a.load.rates()) > Total(b.load.rates());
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

}  // namespace kv739::admin

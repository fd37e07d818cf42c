#include "client/admin/report/load_view.h"

#include <algorithm>
#include <map>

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

// In keys, each of which counts as much as a KiB.
double WorkOf(const v1::NamespaceLoad& load) {
  return load.keys() + load.bytes() / 1024;
}

std::vector<NamespaceRow> BusiestNamespaces(const ClusterAnswers& answers) {
  struct Sum : NamespaceRow {
    double most = -1;  // the work of the busiest server
  };
  std::map<std::string, Sum> sums;
  for (const ServerAnswer& answer : answers.servers) {
    for (const v1::NamespaceLoad& load : answer.response.namespace_load()) {
      if (WorkOf(load) == 0 && load.limited() == 0) continue;
      Sum& sum = sums[load.name()];
      sum.load.set_name(load.name());
      sum.load.set_keys(sum.load.keys() + load.keys());
      sum.load.set_bytes(sum.load.bytes() + load.bytes());
      sum.load.set_limited(sum.load.limited() + load.limited());
      if (WorkOf(load) <= sum.most) continue;
      sum.most = WorkOf(load);
      sum.busiest_server = answer.address;
    }
  }
  std::vector<NamespaceRow> rows;
  rows.reserve(sums.size());
  for (const auto& [name, sum] : sums) {
    rows.push_back({sum.load, sum.busiest_server});
  }
  std::ranges::stable_sort(rows, std::greater<>(), [](const NamespaceRow& row) {
    return WorkOf(row.load);
  });
  return rows;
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
  view.namespaces = BusiestNamespaces(answers);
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
  json["namespaces"] = Json::array();
  for (const auto& [load, busiest_server] : view.namespaces) {
    json["namespaces"].push_back({{"name", load.name()},
                                  {"keys_per_second", load.keys()},
                                  {"bytes_per_second", load.bytes()},
                                  {"limited_per_second", load.limited()},
                                  {"busiest_server", busiest_server}});
  }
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

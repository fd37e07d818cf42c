// ring: the slot of a key, or the slots of each group.
#include <map>
#include <optional>
#include <string>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "client/command/cluster/survey.h"
#include "client/command/commands.h"
#include "client/command/report/table.h"
#include "kv/base/types.h"

namespace kv739::command {
namespace {

using Json = nlohmann::ordered_json;

int RingOfKey(const Context& context, const ClusterAnswers& answers,
              const ClusterView& view, const std::string& key) {
  if (key.empty() || key.size() > kv::kMaxKeyBytes) {
    return context.Fail(kUsage,
                        absl::StrCat("a key must have 1 to ", kv::kMaxKeyBytes,
                                     " bytes, but this key has ", key.size()));
  }
  const uint32_t slot =
      kv::SlotOf(answers.map->hash_tags() ? kv::SlotFunction::kTag
                                          : kv::SlotFunction::kHash,
                 key);
  for (const v1::SlotRange& range : answers.map->slots()) {
    if (slot < range.first() || slot > range.last()) continue;
    const GroupView* group = view.FindGroup(range.group());
    const std::string leader = group == nullptr ? "" : group->leader;
    context.Show(
        absl::StrCat("slot ", slot, ", group ", range.group(), ", leader ",
                     group == nullptr ? "none" : group->LeaderText(), "\n"),
        {{"key", ValueJson(key)},
         {"slot", slot},
         {"group", range.group()},
         {"leader", leader.empty() ? Json(nullptr) : Json(leader)}});
    return kOk;
  }
  return context.Fail(kDegraded, absl::StrCat("the cluster map assigns slot ",
                                              slot, " to no group"));
}

int Ring(Context& context, const std::optional<std::string>& key) {
  Survey cluster;
  if (const int code = FetchMap(context, &cluster, context.QuickTimeout()))
    return code;
  const ClusterAnswers& answers = cluster.answers;
  const ClusterView& view = cluster.view;
  if (key.has_value() && !context.key_namespace().empty()) {
    return context.Fail(kUsage,
                        "`ring` takes a full key; give the key with its prefix "
                        "instead of a namespace");
  }
  if (key.has_value()) return RingOfKey(context, answers, view, *key);

  std::map<uint64_t, int> ranges;
  for (const v1::SlotRange& range : answers.map->slots()) {
    ++ranges[range.group()];
  }
  Table table({{"GROUP", Table::Align::kRight},
               {"SLOTS", Table::Align::kRight},
               {"SHARE", Table::Align::kRight},
               {"RANGES", Table::Align::kRight},
               {"LEADER"}});
  Json json = {{"epoch", view.epoch}, {"slots", kv::kSlotCount}};
  json["groups"] = Json::array();
  for (const GroupView& group : view.groups) {
    const double share = static_cast<double>(group.slots) / kv::kSlotCount;
    table.Add({absl::StrCat(group.id), absl::StrCat(group.slots),
               absl::StrFormat("%.1f %%", 100 * share),
               absl::StrCat(ranges[group.id]), group.LeaderText()});
    json["groups"].push_back(
        {{"id", group.id},
         {"slots", group.slots},
         {"share", share},
         {"ranges", ranges[group.id]},
         {"leader",
          group.leader.empty() ? Json(nullptr) : Json(group.leader)}});
  }
  context.Show(table.Format(context.UseColor()), json);
  return kOk;
}

}  // namespace

void AddRing(Command* app) {
  auto* const key = app->Keep<std::optional<std::string>>();
  app->Add("ring", "Show the slot, group and leader of a key",
           {"kv739 ring greeting"}, [key](Context& c) { return Ring(c, *key); })
      ->add_option_function<std::string>(
          "KEY", [key](const std::string& word) { *key = word; },
          "Key to look up (default: count each group's slots)");
}

}  // namespace kv739::command

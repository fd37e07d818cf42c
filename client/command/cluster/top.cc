// top: the busiest namespaces, groups, slots and keys.
#include <ranges>
#include <string>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "client/admin/report/load_view.h"
#include "client/command/base/option_values.h"
#include "client/command/cluster/survey.h"
#include "client/command/commands.h"
#include "client/command/report/connection_table.h"
#include "client/command/report/table.h"
#include "kv/text/text.h"

namespace kv739::command {
namespace {

using admin::GroupRow;
using admin::LoadView;
using admin::SlotRow;
using admin::Total;

// One key that is more of its group's work than this is worth a word.
constexpr double kHotKey = 0.25;
// It also needs this share of the bytes, or large writes are the real load.
constexpr double kHotKeyBytes = 0.1;

std::string Rate(double rate) {
  return rate > 0 && rate < 10 ? absl::StrFormat("%.1f", rate)
                               : absl::StrFormat("%.0f", rate);
}

std::string Share(double part, double whole) {
  return absl::StrFormat("%.0f %%", whole > 0 ? 100 * part / whole : 0);
}

// Empty if no namespace is in use.
std::string NamespaceLoadText(const LoadView& view, size_t most,
                              bool use_color) {
  if (view.namespaces.empty()) return "";
  using Align = Table::Align;
  Table table({{"NAMESPACE"},
               {"KEYS/S", Align::kRight},
               {"BYTES/S", Align::kRight},
               {"LIMITED/S", Align::kRight},
               {"BUSIEST SERVER"}});
  for (const auto& [load, server] : view.namespaces | std::views::take(most)) {
    table.Add({load.name().empty() ? "(none)" : load.name(), Rate(load.keys()),
               Bytes(load.bytes()), Rate(load.limited()), server},
              load.limited() > 0 ? Color::kYellow : Color::kNone);
  }
  return table.Format(use_color) + "\n";
}

std::string LoadText(const LoadView& view, bool use_color) {
  const std::vector<GroupRow>& groups = view.groups;
  const std::vector<SlotRow>& slots = view.slots;
  double all = 0;
  for (const GroupRow& group : groups) all += Total(group.load.rates());
  using Align = Table::Align;
  Table of_groups({{"GROUP", Align::kRight},
                   {"READS/S", Align::kRight},
                   {"WRITES/S", Align::kRight},
                   {"SHARE", Align::kRight},
                   {"LEADER"}});
  for (const GroupRow& group : groups) {
    const v1::Rates& rates = group.load.rates();
    of_groups.Add({absl::StrCat(group.group), Rate(rates.reads()),
                   Rate(rates.writes()), Share(Total(rates), all),
                   group.leader});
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
                  Rate(rates.writes()), Share(Total(rates), all),
                  absl::StrCat(slot.group)});
  }
  absl::StrAppend(&text, "\n", of_slots.Format(use_color));
  for (const GroupRow& group : groups) {
    const double whole = Total(group.load.rates());
    for (const v1::KeyLoad& key : group.load.keys()) {
      if (Total(key.rates()) < kHotKey * whole ||
          key.rates().bytes() < kHotKeyBytes * group.load.rates().bytes()) {
        continue;
      }
      absl::StrAppend(&text, "\nHot key: ", Escape(key.key()), " (slot ",
                      key.slot(), ") causes ", Share(Total(key.rates()), whole),
                      " of the load on group ", group.group,
                      ". Moving slots cannot spread this load; split the data "
                      "over several keys.\n");
    }
  }
  return text;
}

int Top(Context& context, uint64_t count) {
  v1::GetStatusRequest question;
  question.set_load(true);
  Survey cluster;
  if (const int code =
          AskCluster(context, &cluster, context.QuickTimeout(), question)) {
    return code;
  }
  const LoadView view = BuildLoad(cluster.answers, count);
  if (view.groups.empty()) {
    return context.FailUnanswered(cluster.answers,
                                  "no group has a reachable leader");
  }
  const std::vector<CallerRow> callers = LargestCallers(cluster.answers);
  nlohmann::ordered_json json = LoadJson(view);
  json["callers"] = CallersJson(callers);
  context.Show(NamespaceLoadText(view, count, context.UseColor()) +
                   LoadText(view, context.UseColor()) +
                   CallersText(callers, context.UseColor()),
               json);
  return kOk;
}

}  // namespace

void AddTop(Command* app) {
  auto* const count = app->Keep<uint64_t>(10);
  app->Add("top", "Show the busiest namespaces, groups, slots and keys",
           {"kv739 top -n 5"}, [count](Context& c) { return Top(c, *count); })
      ->add_option("-n", *count, "Number of namespaces and slots (default: 10)")
      ->check(WholeNumber());
}

}  // namespace kv739::command

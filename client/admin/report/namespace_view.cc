#include "client/admin/report/namespace_view.h"

#include <algorithm>
#include <map>
#include <nlohmann/json.hpp>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "kv/text/text.h"
#include "kv/text/value_json.h"

namespace kv739::admin {

std::optional<double> NamespaceView::UsedShare() const {
  if (!usage || (settings.max_keys() == 0 && settings.max_bytes() == 0)) {
    return std::nullopt;
  }
  const auto share = [](uint64_t used, uint64_t quota) {
    return quota == 0 ? 0
                      : static_cast<double>(used) / static_cast<double>(quota);
  };
  return std::max(share(usage->keys(), settings.max_keys()),
                  share(usage->bytes(), settings.max_bytes()));
}

const char* NamespaceView::IndexState() const {
  if (!usage) return "unknown";
  if (usage->indexed()) return "ready";
  return settings.sorted() ? "building" : "off";
}

std::vector<NamespaceView> BuildNamespaces(const ClusterAnswers& answers) {
  if (!answers.map || answers.map->namespaces().empty()) return {};
  std::map<std::string, v1::NamespaceUsage> usages;
  const std::map<uint64_t, Leader> leaders = LeadersOf(answers);
  if (const auto metadata = leaders.find(0); metadata != leaders.end()) {
    for (const auto& usage : metadata->second.replica->namespaces()) {
      usages[usage.name()] = usage;
    }
  }
  std::vector<NamespaceView> all;
  all.reserve(answers.map->namespaces_size());
  for (const v1::Namespace& settings : answers.map->namespaces()) {
    NamespaceView& view = all.emplace_back();
    view.settings = settings;
    const auto usage = usages.find(settings.name());
    if (usage != usages.end()) view.usage = usage->second;
  }
  std::sort(all.begin(), all.end(), [](const auto& a, const auto& b) {
    return a.settings.name() < b.settings.name();
  });
  return all;
}

const NamespaceView* FindNamespaceView(const std::vector<NamespaceView>& all,
                                       const std::string& name) {
  for (const NamespaceView& view : all) {
    if (view.settings.name() == name) return &view;
  }
  return nullptr;
}

std::string FullNamespacesNotice(const std::vector<NamespaceView>& all) {
  constexpr size_t kMostNames = 5;
  std::vector<std::string> names;
  for (const NamespaceView& view : all) {
    if (view.settings.full()) names.push_back(Escape(view.settings.name()));
  }
  const size_t full = names.size();
  if (full == 0) return "";
  names.resize(std::min(full, kMostNames));
  return absl::StrCat(
      full == 1 ? "namespace " : "namespaces ", absl::StrJoin(names, ", "),
      full > kMostNames ? absl::StrCat(" and ", full - kMostNames, " more")
                        : "",
      full == 1 ? " is full and rejects" : " are full and reject",
      " writes; delete keys, or raise the quota with `kv739 namespace set`");
}

nlohmann::ordered_json NamespaceJson(const NamespaceView& view,
                                     bool with_keys) {
  using nlohmann::ordered_json;
  const auto or_null = [](uint64_t number) {
    return number == 0 ? ordered_json() : ordered_json(number);
  };
  const v1::Namespace& settings = view.settings;
  const bool named = with_keys && !settings.prefix().empty();
  return {
      {"name", settings.name()},
      {"prefix", named ? ValueJson(settings.prefix()) : ordered_json()},
      {"sorted", settings.sorted()},
      {"max_keys", or_null(settings.max_keys())},
      {"max_bytes", or_null(settings.max_bytes())},
      {"ttl_ms", or_null(settings.ttl_ms())},
      {"max_ttl_ms", or_null(settings.max_ttl_ms())},
      {"max_keys_per_second", or_null(settings.max_keys_per_second())},
      {"max_bytes_per_second", or_null(settings.max_bytes_per_second())},
      {"keys", view.usage ? ordered_json(view.usage->keys()) : ordered_json()},
      {"bytes",
       view.usage ? ordered_json(view.usage->bytes()) : ordered_json()},
      {"counted", view.IsCounted()},
      {"full", settings.full()},
      {"index", view.IndexState()}};
}

nlohmann::ordered_json NamespacesJson(const std::vector<NamespaceView>& all,
                                      bool with_keys) {
  nlohmann::ordered_json json = nlohmann::ordered_json::array();
  for (const NamespaceView& view : all) {
    json.push_back(NamespaceJson(view, with_keys));
  }
  return json;
}

}  // namespace kv739::admin

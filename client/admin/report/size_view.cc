#include "client/admin/report/size_view.h"

#include <array>
#include <cstdint>
#include <map>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "kv/text/text.h"

namespace kv739::admin {
namespace {

std::optional<SizeView> ReportedSize(const v1::ReplicaStatus& replica) {
  if (!replica.has_size()) return std::nullopt;
  const v1::DataSize& size = replica.size();
  return SizeView{size.keys(), size.bytes(), size.exact()};
}

void AddToSum(const std::optional<SizeView>& part,
              std::optional<SizeView>* sum) {
  if (!part || !*sum) return sum->reset();
  SizeView& all = **sum;
  all = {all.keys + part->keys, all.bytes + part->bytes,
         all.exact && part->exact};
}

void AddServerSize(const v1::GetStatusResponse& said, ServerView* server) {
  if (!said.has_resources()) return;
  server->resources = said.resources();
  server->size.emplace();
  for (const v1::ReplicaStatus& replica : said.replicas()) {
    AddToSum(ReportedSize(replica), &server->size);
  }
}

// The leader's, so that the number does not jump between replicas; else that of
// the voter that has applied most.
void AddGroupSize(uint64_t node, const v1::ReplicaStatus& replica,
                  GroupView* group, std::pair<bool, uint64_t>* best) {
  const auto member = absl::c_find_if(
      group->members, [node](const MemberView& m) { return m.node == node; });
  if (member == group->members.end() || !replica.has_size() ||
      replica.has_receiving()) {
    return;
  }
  const std::pair rank(member->state == "leader", replica.applied());
  if (rank <= *best) return;
  *best = rank;
  group->size = ReportedSize(replica);
}

}  // namespace

void AddSizes(const ClusterAnswers& answers, ClusterView* view) {
  std::map<uint64_t, GroupView*> groups;
  for (GroupView& group : view->groups) groups[group.id] = &group;
  std::map<uint64_t, std::pair<bool, uint64_t>> best;
  for (size_t i = 0; i < answers.servers.size(); ++i) {
    if (!answers.servers[i].status.ok()) continue;
    const v1::GetStatusResponse& said = answers.servers[i].response;
    AddServerSize(said, &view->servers[i]);
    for (const v1::ReplicaStatus& replica : said.replicas()) {
      const auto group = groups.find(replica.group());
      if (group == groups.end()) continue;
      AddGroupSize(said.node(), replica, group->second, &best[group->first]);
    }
  }
  if (view->groups.empty()) return;
  view->size.emplace();
  for (const GroupView& group : view->groups) {
    if (group.slots > 0 || group.size) AddToSum(group.size, &view->size);
  }
}

std::string KeysText(const std::optional<SizeView>& size) {
  if (!size) return "-";
  if (size->exact) return absl::StrCat(size->keys);
  static constexpr std::array kSuffixes = {"", "k", "M", "G", "T"};
  auto keys = static_cast<double>(size->keys);
  size_t suffix = 0;
  for (; keys >= 999.5 && suffix + 1 < kSuffixes.size(); ++suffix) keys /= 1000;
  return absl::StrFormat("~%.*f%s", suffix > 0 && keys < 9.95 ? 1 : 0, keys,
                         kSuffixes[suffix]);
}

std::string BytesText(const std::optional<SizeView>& size) {
  if (!size) return "-";
  return absl::StrCat(size->exact ? "" : "~",
                      Bytes(static_cast<double>(size->bytes)));
}

void AddSizeJson(const std::optional<SizeView>& size,
                 nlohmann::ordered_json* json) {
  using Value = nlohmann::ordered_json;
  (*json)["keys"] = size ? Value(size->keys) : Value(nullptr);
  (*json)["bytes"] = size ? Value(size->bytes) : Value(nullptr);
  (*json)["keys_exact"] = size ? Value(size->exact) : Value(nullptr);
}

void AddResourcesJson(const std::optional<v1::Resources>& resources,
                      nlohmann::ordered_json* json) {
  const v1::Resources used = resources.value_or(v1::Resources());
  const auto add = [json](const char* name, uint64_t bytes, bool known) {
    (*json)[name] = nullptr;
    if (known) (*json)[name] = bytes;
  };
  const bool has_disk = used.disk_total_bytes() > 0;
  add("disk_free_bytes", used.disk_free_bytes(), has_disk);
  add("disk_total_bytes", used.disk_total_bytes(), has_disk);
  add("data_bytes", used.data_bytes(), resources.has_value());
  add("memory_bytes", used.memory_bytes(), used.memory_bytes() > 0);
  add("memory_limit_bytes", used.memory_limit_bytes(),
      used.memory_limit_bytes() > 0);
}

}  // namespace kv739::admin

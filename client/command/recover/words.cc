#include "client/command/recover/words.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "kv/base/help_layout.h"

namespace kv739::command {

std::string JoinSlots(const std::vector<kv::Slot>& slots,
                      absl::string_view separator) {
  std::string text;
  for (size_t first = 0; first < slots.size();) {
    size_t end = first + 1;
    while (end < slots.size() && slots[end] == slots[end - 1] + 1) ++end;
    absl::StrAppend(&text, first == 0 ? "" : separator, slots[first]);
    if (end > first + 1) absl::StrAppend(&text, "-", slots[end - 1]);
    first = end;
  }
  return text;
}

std::vector<uint64_t> GroupNumbers(const std::vector<raft::GroupId>& groups) {
  std::vector<uint64_t> numbers;
  numbers.reserve(groups.size());
  for (const raft::GroupId group : groups) numbers.push_back(group.value());
  return numbers;
}

std::string NameGroups(const std::vector<raft::GroupId>& groups) {
  return absl::StrCat(groups.size() == 1 ? "group " : "groups ",
                      absl::StrJoin(GroupNumbers(groups), ", "));
}

std::string LabeledText(absl::string_view label, absl::string_view text) {
  constexpr size_t kTextColumn = 15;
  std::string start = absl::StrCat("  ", label, label.empty() ? "" : ": ");
  start.resize(std::max(start.size(), kTextColumn), ' ');
  return kv::WrapAfter(start, text);
}

}  // namespace kv739::command

#include "tests/fault/model/list_history.h"

#include <algorithm>
#include <cstddef>
#include <numeric>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"

namespace kv739::test {
namespace {

using ListHistory = std::vector<ListTransaction>;
using Lists = std::map<std::string, std::vector<uint64_t>>;

// Node i is transaction i. The nodes after the transactions are points in time,
// which keep the number of real-time edges linear.
struct Dependency {
  size_t on = 0;
  const char* reason = "";
};
using Dependencies = std::vector<std::vector<Dependency>>;

Lists LongestReads(const ListHistory& history) {
  Lists longest;
  for (const ListTransaction& transaction : history) {
    for (const auto& [key, list] : transaction.reads) {
      if (list.size() >= longest[key].size()) longest[key] = list;
    }
  }
  return longest;
}

absl::Status CheckReadsArePrefixes(const ListHistory& history,
                                   const Lists& lists) {
  for (const ListTransaction& transaction : history) {
    for (const auto& [key, list] : transaction.reads) {
      const std::vector<uint64_t>& whole = lists.at(key);
      if (std::equal(list.begin(), list.end(), whole.begin())) continue;
      return absl::InternalError(absl::StrCat(
          "transaction ", transaction.id, " read ", key, " as [",
          absl::StrJoin(list, " "), "], which is not a prefix of [",
          absl::StrJoin(whole, " "), "]"));
    }
  }
  return absl::OkStatus();
}

absl::Status CheckAppendsAppearOnce(const ListHistory& history, Lists lists) {
  Lists appended;
  for (const ListTransaction& transaction : history) {
    for (const std::string& key : transaction.appends) {
      appended[key].push_back(transaction.id);
      lists.try_emplace(key);
    }
  }
  for (auto& [key, list] : lists) {
    std::vector<uint64_t>& expected = appended[key];
    std::sort(list.begin(), list.end());
    std::sort(expected.begin(), expected.end());
    if (list == expected) continue;
    return absl::InternalError(absl::StrCat(
        key, " contains {", absl::StrJoin(list, " "),
        "}, but the appends were {", absl::StrJoin(expected, " "), "}"));
  }
  return absl::OkStatus();
}

void AddDataDependencies(const ListHistory& history, const Lists& lists,
                         Dependencies* graph) {
  std::map<uint64_t, size_t> nodes;
  for (size_t i = 0; i < history.size(); ++i) nodes[history[i].id] = i;
  for (const auto& [key, list] : lists) {
    for (size_t i = 1; i < list.size(); ++i) {
      (*graph)[nodes[list[i]]].push_back({nodes[list[i - 1]], "appends after"});
    }
  }
  for (size_t reader = 0; reader < history.size(); ++reader) {
    for (const auto& [key, list] : history[reader].reads) {
      if (!list.empty()) {
        (*graph)[reader].push_back({nodes[list.back()], "reads from"});
      }
      const std::vector<uint64_t>& whole = lists.at(key);
      if (list.size() == whole.size()) continue;
      const size_t next = nodes[whole[list.size()]];
      if (next != reader) (*graph)[next].push_back({reader, "is not seen by"});
    }
  }
}

void AddRealTimeDependencies(const ListHistory& history, Dependencies* graph) {
  const size_t count = history.size();
  std::vector<size_t> by_end(count);
  std::iota(by_end.begin(), by_end.end(), 0);
  std::sort(by_end.begin(), by_end.end(), [&](size_t a, size_t b) {
    return history[a].end < history[b].end;
  });
  for (size_t i = 0; i < count; ++i) {
    (*graph)[count + i].push_back({by_end[i]});
    if (i > 0) (*graph)[count + i].push_back({count + i - 1});
    const size_t ended =
        std::partition_point(by_end.begin(), by_end.end(),
                             [&](size_t other) {
                               return history[other].end < history[i].begin;
                             }) -
        by_end.begin();
    if (ended > 0) (*graph)[i].push_back({count + ended - 1, "begins after"});
  }
}

// Depth first, without recursion: a path can be as long as the history.
absl::Status CheckNoCycle(const ListHistory& history,
                          const Dependencies& graph) {
  std::vector<size_t> followed(graph.size());  // edges of each node
  std::vector<bool> on_path(graph.size());
  for (size_t root = 0; root < history.size(); ++root) {
    std::vector<size_t> path = {root};
    while (!path.empty()) {
      const size_t node = path.back();
      on_path[node] = followed[node] < graph[node].size();
      if (!on_path[node]) {
        path.pop_back();
        continue;
      }
      const size_t next = graph[node][followed[node]++].on;
      if (!on_path[next]) {
        path.push_back(next);
        continue;
      }
      std::string text = "a cycle of transactions: ";
      for (auto it = std::find(path.begin(), path.end(), next);
           it != path.end(); ++it) {
        if (*it >= history.size()) continue;
        absl::StrAppend(&text, history[*it].id, " ",
                        graph[*it][followed[*it] - 1].reason, " ");
      }
      return absl::InternalError(text + "the first");
    }
  }
  return absl::OkStatus();
}

}  // namespace

absl::Status CheckListHistory(const ListHistory& history) {
  const Lists lists = LongestReads(history);
  absl::Status status = CheckReadsArePrefixes(history, lists);
  status.Update(CheckAppendsAppearOnce(history, lists));
  if (!status.ok()) return status;
  Dependencies graph(2 * history.size());
  AddDataDependencies(history, lists, &graph);
  AddRealTimeDependencies(history, &graph);
  return CheckNoCycle(history, graph);
}

}  // namespace kv739::test

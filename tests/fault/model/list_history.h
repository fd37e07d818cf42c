// Checks a history of transactions that read lists and append to them for
// strict serializability. Every transaction appends its own ID, so the longest
// read of a list shows the order of its writes. The dependencies that follow
// from this order, together with the order in real time, must have no cycle.
#ifndef KV739_TESTS_FAULT_MODEL_LIST_HISTORY_H_
#define KV739_TESTS_FAULT_MODEL_LIST_HISTORY_H_

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"

namespace kv739::test {

// A transaction that has committed.
struct ListTransaction {
  uint64_t id = 0;
  // When the call began and returned, by one monotonic clock.
  int64_t begin = 0;
  int64_t end = 0;
  // By key. Reads see the state before the transaction's own appends.
  std::map<std::string, std::vector<uint64_t>> reads = {};
  std::set<std::string> appends = {};
};

// Every list must have been read after its last append.
absl::Status CheckListHistory(const std::vector<ListTransaction>& history);

}  // namespace kv739::test

#endif  // KV739_TESTS_FAULT_MODEL_LIST_HISTORY_H_

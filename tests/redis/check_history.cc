// kv739-check-history: whether the history on standard input is linearizable.
// Each line is an operation:
//
//   KEY KIND OUTCOME START END VALUE EXPECTED SEEN
//
// KIND is put, get, append, delete or cas, and OUTCOME is done or unknown. In
// the last two columns, "-" is a missing key. SEEN is "?" if it is not known.
// Exits with 1 if the history is not linearizable, and with 2 if it cannot
// tell.
#include <cstdint>
#include <iostream>
#include <map>
#include <optional>
#include <sstream>
#include <string>
#include <utility>
#include <vector>

#include "tests/support/history/history.h"
#include "tests/support/history/linearizability.h"

namespace kv739::test {
namespace {

constexpr uint64_t kMaxSearchSteps = 20'000'000;

Stored ParseStored(const std::string& word) {
  return word == "-" ? Stored() : Stored(word);
}

std::optional<Operation> ParseOperation(const std::string& line) {
  const std::map<std::string, Kind> kinds = {{"put", Kind::kPut},
                                             {"get", Kind::kGet},
                                             {"append", Kind::kAppend},
                                             {"delete", Kind::kDelete},
                                             {"cas", Kind::kCas}};
  Operation operation;
  std::string kind;
  std::string outcome;
  std::string expected;
  std::string seen;
  std::istringstream words(line);
  words >> operation.key >> kind >> outcome >> operation.start >>
      operation.end >> operation.value >> expected >> seen;
  if (!words || !kinds.contains(kind)) return std::nullopt;
  operation.kind = kinds.at(kind);
  operation.outcome = outcome == "done" ? Outcome::kDone : Outcome::kUnknown;
  operation.expected = ParseStored(expected);
  if (seen != "?") operation.seen.emplace(ParseStored(seen));
  operation.swapped = seen == expected;
  return operation;
}

int CheckInput() {
  std::map<std::string, std::vector<Operation>> by_key;
  for (std::string line; std::getline(std::cin, line);) {
    std::optional<Operation> operation = ParseOperation(line);
    if (!operation) {
      std::cout << "malformed operation: " << line << "\n";
      return 2;
    }
    std::vector<Operation>& history = by_key[operation->key];
    history.push_back(*std::move(operation));
  }
  for (const auto& [key, history] : by_key) {
    std::vector<const Operation*> pointers;
    pointers.reserve(history.size());
    for (const Operation& operation : history) pointers.push_back(&operation);
    const std::optional<bool> valid = IsLinearizable(pointers, kMaxSearchSteps);
    if (valid.value_or(false)) continue;
    std::cout << "the history of " << key
              << (valid ? " is not linearizable\n" : " is too hard to check\n");
    return valid ? 1 : 2;
  }
  return 0;
}

}  // namespace
}  // namespace kv739::test

int main() { return kv739::test::CheckInput(); }

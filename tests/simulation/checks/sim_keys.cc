#include "tests/simulation/checks/sim_keys.h"

#include <algorithm>
#include <iterator>
#include <map>

#include "absl/algorithm/container.h"
#include "absl/strings/escaping.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"

namespace kv739::world {
namespace {

bool ComparisonHolds(const kv::Comparison& comparison,
                     const ModelValue& value) {
  using Kind = kv::Comparison::Kind;
  switch (comparison.kind) {
    case Kind::kVersion:
      return value.version == comparison.number;
    case Kind::kValue:
      return value.exists() && value.bytes == comparison.value;
    case Kind::kExpiry:
      return value.expiry == comparison.number;
    case Kind::kAbsent:
      return !value.exists();
    case Kind::kPresent:
      break;
  }
  return value.exists();
}

// The applications write no numbers with signs, spaces or leading zeros.
kv::Code Incremented(const kv::Step& step, const ModelValue& value,
                     std::string* sum) {
  int64_t number = 0;
  if (value.exists() && !absl::SimpleAtoi(value.bytes, &number))
    return kv::Code::kNotANumber;
  number += step.options.GetSigned(kv::Option::kDelta, 1);
  if (number < step.options.GetSigned(kv::Option::kMin, INT64_MIN))
    return kv::Code::kOutOfRange;
  *sum = absl::StrCat(number);
  return kv::Code::kOk;
}

}  // namespace

std::string ModelValue::Describe() const {
  if (!exists()) return "nothing";
  return absl::StrCat(type == kv::ValueType::kHash ? "the hash \"" : "\"",
                      absl::CHexEscape(bytes), "\" of version ", version,
                      ", expiry ", expiry);
}

const KeyChange& ChangeAt(const KeyHistory& history, uint64_t step) {
  const auto later = absl::c_partition_point(
      history, [step](const KeyChange& change) { return change.step <= step; });
  return *std::prev(later);
}

ModelOutcome Evaluate(const kv::Transaction& transaction, ModelValues values) {
  ModelOutcome outcome;
  for (const kv::Comparison& comparison : transaction.comparisons) {
    if (!ComparisonHolds(comparison, values(comparison.key)))
      outcome.branch = kv::kElse;
  }
  std::map<std::string, ModelValue> counters;  // that were incremented so far
  for (const kv::Step& step : transaction.branches[outcome.branch]) {
    const ModelValue& value = values(step.key);
    kv::StepResult& result = outcome.results.emplace_back();
    result.found = value.exists();
    if (step.action == kv::Action::kGet) {
      result = {{value.bytes, value.version, 0, value.expiry, value.type},
                value.exists()};
    } else if (step.action == kv::Action::kTouch) {
      result.version = value.version;
    } else if (value.type == kv::ValueType::kHash &&
               (step.action == kv::Action::kAppend ||
                step.action == kv::Action::kIncrement)) {
      outcome.code = kv::Code::kWrongType;
      break;
    } else if (step.action == kv::Action::kIncrement) {
      ModelValue& counter = counters.try_emplace(step.key, value).first->second;
      outcome.code = Incremented(step, counter, &result.value);
      counter = {1, result.value};
      if (outcome.code != kv::Code::kOk) break;
    }
  }
  return outcome;
}

bool Agrees(const kv::Transaction& transaction, const ModelOutcome& outcome,
            const kv::Result& answer) {
  if (answer.code != outcome.code) return false;
  if (!answer.ok()) return true;
  kv::TransactionResult decoded = *answer.transaction;
  if (decoded.succeeded != (outcome.branch == kv::kThen) ||
      decoded.succeeded != answer.swapped ||
      decoded.results.size() != outcome.results.size()) {
    return false;
  }
  for (size_t n = 0; n < outcome.results.size(); ++n) {
    const kv::Step& step = transaction.branches[outcome.branch][n];
    kv::StepResult& got = decoded.results[n];
    if ((got.ttl_ms == 0) != (got.expiry == 0)) return false;
    got.ttl_ms = 0;
    if (step.IsWrite() && step.action != kv::Action::kTouch) got.version = 0;
  }
  return decoded.results == outcome.results;
}

kv::Transaction AsTransaction(const kv::Step& step) {
  kv::Transaction transaction;
  transaction.branches[kv::kThen].push_back(step);
  if (step.IsConditional()) {
    transaction.comparisons.push_back(
        {kv::Comparison::Kind::kVersion, step.key,
         step.options.Get(kv::Option::kIfVersion)});
  }
  return transaction;
}

std::string DescribeTransaction(const kv::Transaction& transaction) {
  std::string text = "if";
  for (const kv::Comparison& comparison : transaction.comparisons)
    absl::StrAppend(&text, " ", comparison.key);
  for (const kv::Branch branch : kv::kBranches) {
    absl::StrAppend(&text, "; ", kv::NameOf(branch));
    for (const kv::Step& step : transaction.branches[branch]) {
      absl::StrAppend(&text, " ", step.row().name, " ", step.key);
    }
  }
  return text;
}

}  // namespace kv739::world

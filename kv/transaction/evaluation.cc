#include "kv/transaction/evaluation.h"

#include <optional>
#include <utility>

#include "absl/algorithm/container.h"
#include "kv/format/mutation.h"

namespace kv739::kv {
namespace {

bool Holds(const Comparison& comparison, KeyStates keys) {
  const StoredValue value =
      keys(comparison.key, comparison.kind == Comparison::Kind::kValue).value;
  switch (comparison.kind) {
    case Comparison::Kind::kVersion:
      return value.version == comparison.number;
    case Comparison::Kind::kValue:
      return value.exists() && value.bytes == comparison.value;
    case Comparison::Kind::kExpiry:
      return value.expiry == comparison.number;
    case Comparison::Kind::kAbsent:
      return !value.exists();
    case Comparison::Kind::kPresent:
      break;
  }
  return value.exists();
}

BranchOutcome RejectedBranch(StepRejection::Reason reason, size_t position) {
  return {StepRejection{reason, position}};
}

// Collects results up to the limit of their values.
class ResultList {
 public:
  explicit ResultList(size_t count) { outcome_.results.reserve(count); }
  bool Add(StepResult result) {
    bytes_ += result.value.size();
    outcome_.results.push_back(std::move(result));
    return bytes_ <= kMaxTransactionResultBytes;
  }
  const StepResult& back() const { return outcome_.results.back(); }
  BranchOutcome Take() { return std::move(outcome_); }

 private:
  BranchOutcome outcome_;
  size_t bytes_ = 0;
};

}  // namespace

bool ComparisonsHold(const Transaction& part, KeyStates keys) {
  return absl::c_all_of(part.comparisons, [keys](const Comparison& comparison) {
    return Holds(comparison, keys);
  });
}

BranchOutcome EvaluateBranch(const std::vector<Step>& steps, KeyStates keys,
                             Version first_version) {
  ResultList results(steps.size());
  Version next_version = first_version;
  for (size_t n = 0; n < steps.size(); ++n) {
    const Step& step = steps[n];
    auto [value, now, too_large, wrong_type] = keys(step.key, !step.IsWrite());
    if (wrong_type)
      return {StepRejection{.position = n, .code = Code::kWrongType}};
    StepResult result{{.version = value.version}, value.exists()};
    // Of the writes that may be repeated, only an increment uses the value.
    if (n > 0 && RepeatsWrite(steps[n - 1], step))
      value = {next_version, results.back().value};
    if (step.IsWrite()) {
      Mutation mutation = Mutate(step.action, step.options, step.value, value);
      if (mutation.effect == Mutation::Effect::kReject) {
        StepRejection rejection{.position = n, .code = mutation.rejection};
        if (value.exists()) {
          rejection.start.emplace(value.bytes.substr(0, kRejectedBytes));
        }
        return {std::move(rejection)};
      }
      if (!step.row().keeps_version) result.version = next_version;
      ++next_version;
      if (step.row().returns_new_value)
        result.value = std::move(mutation.computed);
    } else {
      result.item() = value.ItemAt(now).Copy();
    }
    if (too_large || !results.Add(std::move(result))) {
      return RejectedBranch(StepRejection::Reason::kResultTooLarge, n);
    }
  }
  return results.Take();
}

PartOutcome EvaluatePart(const Transaction& part, KeyStates keys,
                         Version first_version) {
  PartOutcome outcome;
  outcome.holds = ComparisonsHold(part, keys);
  for (const Branch branch : kBranches) {
    outcome.branches[branch] =
        EvaluateBranch(part.branches[branch], keys, first_version);
  }
  return outcome;
}

PartOutcome TooMuchData() {
  const BranchOutcome rejected =
      RejectedBranch(StepRejection::Reason::kTooMuchData, 0);
  return {true, {rejected, rejected}};
}

BranchOutcome MergeBranch(absl::Span<const BranchPiece> pieces) {
  std::optional<StepRejection> first;
  std::vector<std::pair<uint32_t, StepResult*>> placed;
  for (const auto& [outcome, positions] : pieces) {
    if (std::optional<StepRejection>& rejection = outcome->rejection) {
      if (rejection->position < positions->size()) {
        rejection->position = (*positions)[rejection->position];
      }
      if (!first || rejection->position < first->position) first = rejection;
    }
    for (size_t n = 0; n < std::min(outcome->results.size(), positions->size());
         ++n) {
      placed.emplace_back((*positions)[n], &outcome->results[n]);
    }
  }
  if (first) return {std::move(first)};
  absl::c_sort(placed);
  ResultList results(placed.size());
  for (const auto& [position, result] : placed) {
    if (!results.Add(std::move(*result))) {
      return RejectedBranch(StepRejection::Reason::kResultTooLarge, position);
    }
  }
  return results.Take();
}

BranchOutcome MergeWithOthers(BranchOutcome own,
                              const std::vector<uint32_t>& positions,
                              BranchOutcome others) {
  // A rejection of the others has its final position, and they have no results.
  std::vector<uint32_t> rest;
  for (uint32_t position = 0; rest.size() < others.results.size(); ++position) {
    if (!absl::c_binary_search(positions, position)) rest.push_back(position);
  }
  return MergeBranch({{&own, &positions}, {&others, &rest}});
}

}  // namespace kv739::kv

// Unions, intersections and differences of sets and sorted sets.
#include <algorithm>
#include <cmath>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/redis/commands/collection_commands.h"
#include "server/redis/commands/command.h"

namespace kv739::redis {
namespace {

enum class Combination : uint8_t { kUnion, kIntersection, kDifference };
enum class Aggregate : uint8_t { kSum, kMin, kMax };

struct Operand {
  Collection* all = nullptr;
  double weight = 1;

  // The members of a set have the score 1.
  double ScoreOf(absl::string_view value) const {
    return weight * (value.empty() ? 1 : kv::ScoreOfValue(value));
  }
};
using Combined = std::map<std::string, double>;

double WithoutNan(double score) { return std::isnan(score) ? 0 : score; }

double AggregateScores(Aggregate how, double sum, double score) {
  if (how == Aggregate::kSum) return WithoutNan(sum + score);
  return (how == Aggregate::kMin ? score < sum : score > sum) ? score : sum;
}

Combined Combine(const KeyContext& c, Combination combination,
                 std::vector<Operand> operands,
                 Aggregate how = Aggregate::kSum) {
  if (combination != Combination::kDifference) {
    std::ranges::stable_sort(
        operands, {}, [](const Operand& one) { return one.all->size(); });
  }
  Combined result;
  const size_t visited =
      combination == Combination::kUnion ? operands.size() : 1;
  for (size_t n = 0; n < visited; ++n) {
    kv::VisitMembers(*operands[n].all, {},
                     [&](absl::string_view member, absl::string_view value) {
                       const double score =
                           WithoutNan(operands[n].ScoreOf(value));
                       const auto [at, added] = result.emplace(member, score);
                       if (!added)
                         at->second = AggregateScores(how, at->second, score);
                       return true;
                     });
  }
  for (size_t n = visited; n < operands.size() && !c.keys().is_late(); ++n) {
    for (auto at = result.begin(); at != result.end();) {
      const std::optional<std::string> value =
          kv::FindMember(*operands[n].all, at->first);
      if (value)
        at->second =
            AggregateScores(how, at->second, operands[n].ScoreOf(*value));
      const bool stays =
          value.has_value() == (combination == Combination::kIntersection);
      at = stays ? std::next(at) : result.erase(at);
    }
  }
  return result;
}

bool OpenOperands(KeyContext& c, size_t first, size_t end, bool may_be_sorted,
                  std::vector<Operand>* operands) {
  for (size_t n = first; n < end; ++n) c.keys().Prefetch(c.Key(n));
  for (size_t n = first; n < end; ++n) {
    const Value* const value = c.keys().Read(c.Key(n));
    const bool sorted = may_be_sorted && value != nullptr &&
                        value->type == ValueType::kSortedSet;
    operands->push_back(
        {c.Open(n, sorted ? ValueType::kSortedSet : ValueType::kSet)});
    if (operands->back().all == nullptr) return false;
  }
  return true;
}

void StoreCombined(KeyContext& c, ValueType type, const Combined& result) {
  if (!c.CheckNewKey(1)) return;
  c.keys().EndCommand();
  c.reply().Count(result.size());
  if (result.empty()) return c.keys().Delete(c.Key(1));
  c.keys().Put(c.Key(1), {.type = type});
  Collection& target = *c.Open(1, type);
  for (const auto& [member, score] : result) {
    if (target.written_bytes() > kv::kMaxExtendedBytes) break;
    if (type == ValueType::kSet) {
      kv::PutMember(target, member);
    } else {
      kv::PutScore(target, member, score);
    }
  }
}

template <Combination kCombination, bool kStores>
void RunOnSets(KeyContext& c) {
  std::vector<Operand> operands;
  if (!OpenOperands(c, kStores ? 2 : 1, c.size(), false, &operands)) return;
  const Combined result = Combine(c, kCombination, std::move(operands));
  if (kStores) return StoreCombined(c, ValueType::kSet, result);
  c.reply().Set(result.size());
  for (const auto& [member, score] : result) c.reply().Bulk(member);
}

bool ReadCombiningOptions(const KeyContext& c, size_t n,
                          std::vector<Operand>* operands, Aggregate* how) {
  while (n < c.size()) {
    if (c.Is(n, "weights") && c.size() - n > operands->size()) {
      for (Operand& one : *operands) {
        const std::optional<double> weight = kv::ParseScore(c[++n]);
        if (!weight) return c.Fail("ERR weight value is not a float");
        one.weight = *weight;
      }
    } else if (c.Is(n, "aggregate") && ++n < c.size() &&
               (c.Is(n, "sum") || c.Is(n, "min") || c.Is(n, "max"))) {
      *how = c.Is(n, "sum")   ? Aggregate::kSum
             : c.Is(n, "min") ? Aggregate::kMin
                              : Aggregate::kMax;
    } else {
      return c.Fail(kSyntaxError);
    }
    ++n;
  }
  return true;
}

template <Combination kCombination>
void RunOnSortedSets(KeyContext& c) {
  constexpr size_t kFirstOperand = 3;
  int64_t count = 0;
  if (!c.ReadInteger(2, &count)) return;
  if (count < 1) {
    return c.reply().Error(absl::StrCat(
        "ERR at least 1 input key is needed for '", c.name(), "' command"));
  }
  const size_t end = kFirstOperand + count;
  if (end > c.size()) return c.reply().Error(kSyntaxError);
  std::vector<Operand> operands;
  Aggregate how = Aggregate::kSum;
  if (OpenOperands(c, kFirstOperand, end, true, &operands) &&
      ReadCombiningOptions(c, end, &operands, &how)) {
    StoreCombined(c, ValueType::kSortedSet,
                  Combine(c, kCombination, std::move(operands), how));
  }
}

}  // namespace

absl::Span<const Command> CombiningCommands() {
  using enum Command::Flag;
  using enum Combination;
  // The cluster checks the role for the keys that a STORE form reads.
  static constexpr Command kRows[] = {
      {"sunion", -2, kRead, kAllKeys, RunOnSets<kUnion, false>},
      {"sinter", -2, kRead, kAllKeys, RunOnSets<kIntersection, false>},
      {"sdiff", -2, kRead, kAllKeys, RunOnSets<kDifference, false>},
      {"sunionstore", -3, kWrite, kOneKey, RunOnSets<kUnion, true>},
      {"sinterstore", -3, kWrite, kOneKey, RunOnSets<kIntersection, true>},
      {"sdiffstore", -3, kWrite, kOneKey, RunOnSets<kDifference, true>},
      {"zunionstore", -4, kWrite, kOneKey, RunOnSortedSets<kUnion>},
      {"zinterstore", -4, kWrite, kOneKey, RunOnSortedSets<kIntersection>},
  };
  return kRows;
}

}  // namespace kv739::redis

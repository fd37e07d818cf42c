// Unions, intersections and differences of sets and sorted sets.
#include <algorithm>
#include <cmath>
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

template <Combination kCombination, bool kStores>
void RunOnSets(KeyContext& c) {
  std::vector<Operand> operands;
  if (!OpenOperands(c, kStores ? 2 : 1, c.size(), false, &operands)) return;
  const Combined result = Combine(c, kCombination, std::move(operands));
  if (kStores) return StoreCombined(c, ValueType::kSet, result);
  c.reply().Set(result.size());
  for (const auto& [member, score] : result) c.reply().Bulk(member);
}

// What a command does with its result, which also decides its options.
enum class Use : uint8_t { kStore, kReply, kCount };

struct CombiningOptions {
  Aggregate how = Aggregate::kSum;
  bool with_scores = false;
  int64_t limit = 0;  // of a count; 0: none
};

bool ReadCombiningOptions(const KeyContext& c, size_t n, Use use, bool weighs,
                          std::vector<Operand>* operands,
                          CombiningOptions* out) {
  for (; n < c.size(); ++n) {
    if (weighs && c.Is(n, "weights") && c.size() - n > operands->size()) {
      for (Operand& one : *operands) {
        const std::optional<double> weight = kv::ParseScore(c[++n]);
        if (!weight) return c.Fail("ERR weight value is not a float");
        one.weight = *weight;
      }
    } else if (weighs && c.Is(n, "aggregate") && n + 1 < c.size()) {
      out->how = c.Is(++n, "min") ? Aggregate::kMin
                 : c.Is(n, "max") ? Aggregate::kMax
                                  : Aggregate::kSum;
      if (out->how == Aggregate::kSum && !c.Is(n, "sum"))
        return c.Fail(kSyntaxError);
    } else if (use == Use::kReply && c.Is(n, "withscores")) {
      out->with_scores = true;
    } else if (use == Use::kCount && c.Is(n, "limit") && n + 1 < c.size()) {
      if (!c.ReadAtLeast(++n, 0, "ERR LIMIT can't be negative", &out->limit))
        return false;
    } else {
      return c.Fail(kSyntaxError);
    }
  }
  return true;
}

void ReplyWithCount(const KeyContext& c, const Combined& result,
                    int64_t limit) {
  c.reply().Count(
      std::min<uint64_t>(result.size(), limit == 0 ? INT64_MAX : limit));
}

void RunSInterCard(KeyContext& c) {
  int64_t count = 0;
  if (!c.ReadAtLeast(1, 1, "ERR numkeys should be greater than 0", &count))
    return;
  const size_t end = count + size_t{2};
  if (end > c.size())
    return c.reply().Error(
        "ERR Number of keys can't be greater than number of args");
  std::vector<Operand> operands;
  CombiningOptions options;
  if (ReadCombiningOptions(c, end, Use::kCount, /*weighs=*/false, &operands,
                           &options) &&
      OpenOperands(c, 2, end, false, &operands)) {
    ReplyWithCount(c,
                   Combine(c, Combination::kIntersection, std::move(operands)),
                   options.limit);
  }
}

void ReplyByScore(Reply& reply, const Combined& result, bool with_scores) {
  std::vector<std::pair<double, absl::string_view>> sorted;
  sorted.reserve(result.size());
  for (const auto& [member, score] : result) sorted.emplace_back(score, member);
  std::sort(sorted.begin(), sorted.end());
  const bool in_pairs = with_scores && reply.IsResp3();
  reply.Array(sorted.size() * (with_scores && !in_pairs ? 2 : 1));
  for (const auto& [score, member] : sorted) {
    if (in_pairs) reply.Array(2);
    reply.Bulk(member);
    if (with_scores) reply.Double(kv::FormatScore(score));
  }
}

template <Combination kCombination, Use kUse>
void RunOnSortedSets(KeyContext& c) {
  constexpr size_t kFirstOperand = kUse == Use::kStore ? 3 : 2;
  constexpr bool kWeighs =
      kCombination != Combination::kDifference && kUse != Use::kCount;
  int64_t count = 0;
  if (!c.ReadInteger(kFirstOperand - 1, &count)) return;
  if (count < 1) {
    return c.reply().Error(absl::StrCat(
        "ERR at least 1 input key is needed for '", c.name(), "' command"));
  }
  const size_t end = kFirstOperand + count;
  if (end > c.size()) return c.reply().Error(kSyntaxError);
  std::vector<Operand> operands;
  CombiningOptions options;
  if (!OpenOperands(c, kFirstOperand, end, true, &operands) ||
      !ReadCombiningOptions(c, end, kUse, kWeighs, &operands, &options)) {
    return;
  }
  const Combined result =
      Combine(c, kCombination, std::move(operands), options.how);
  if (kUse == Use::kStore)
    return StoreCombined(c, ValueType::kSortedSet, result);
  if (kUse == Use::kCount) return ReplyWithCount(c, result, options.limit);
  ReplyByScore(c.reply(), result, options.with_scores);
}

}  // namespace

void StoreCombined(KeyContext& c, ValueType type, const Combined& result) {
  if (!c.CheckNewKey(1)) return;
  c.keys().EndCommand();
  c.reply().Count(result.size());
  if (result.empty()) return c.keys().Delete(c.Key(1));
  c.keys().Put(c.Key(1), {.type = type});
  Collection& target = *c.Open(1, type);
  for (const auto& [member, score] : result) {
    if (target.written_bytes() > c.keys().max_written_bytes()) break;
    if (type == ValueType::kSet) {
      kv::PutMember(target, member);
    } else {
      kv::PutScore(target, member, score);
    }
  }
}

absl::Span<const Command> CombiningCommands() {
  using enum Command::Flag;
  using enum Combination;
  using enum Use;
  constexpr Command::KeyPositions kSecond = {2, 2, 1};
  // The cluster checks the role for the other keys that these read.
  static constexpr Command kRows[] = {
      {"sunion", -2, kRead, kAllKeys, RunOnSets<kUnion, false>},
      {"sinter", -2, kRead, kAllKeys, RunOnSets<kIntersection, false>},
      {"sdiff", -2, kRead, kAllKeys, RunOnSets<kDifference, false>},
      {"sunionstore", -3, kWrite, kOneKey, RunOnSets<kUnion, true>},
      {"sinterstore", -3, kWrite, kOneKey, RunOnSets<kIntersection, true>},
      {"sdiffstore", -3, kWrite, kOneKey, RunOnSets<kDifference, true>},
      {"sintercard", -3, kRead, kSecond, RunSInterCard},
      {"zunion", -3, kRead, kSecond, RunOnSortedSets<kUnion, kReply>},
      {"zinter", -3, kRead, kSecond, RunOnSortedSets<kIntersection, kReply>},
      {"zdiff", -3, kRead, kSecond, RunOnSortedSets<kDifference, kReply>},
      {"zintercard", -3, kRead, kSecond,
       RunOnSortedSets<kIntersection, kCount>},
      {"zunionstore", -4, kWrite, kOneKey, RunOnSortedSets<kUnion, kStore>},
      {"zinterstore", -4, kWrite, kOneKey,
       RunOnSortedSets<kIntersection, kStore>},
      {"zdiffstore", -4, kWrite, kOneKey, RunOnSortedSets<kDifference, kStore>},
  };
  return kRows;
}

}  // namespace kv739::redis

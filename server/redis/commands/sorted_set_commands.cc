// Commands on named members of a sorted set, and its pops.
#include <algorithm>
#include <cmath>
#include <optional>
#include <string>
#include <vector>

#include "server/redis/commands/collection_commands.h"
#include "server/redis/commands/command.h"
#include "server/redis/commands/held_elements.h"

namespace kv739::redis {
namespace {

struct ScoreOptions {
  bool if_missing = false;
  bool if_present = false;
  bool if_greater = false;
  bool if_less = false;
  bool counts_changes = false;
  bool increments = false;
  size_t first = 2;  // the argument with the first score

  bool Allow(std::optional<double> old, double score) const {
    if (!old) return !if_present;
    return (!if_greater || score > *old) && (!if_less || score < *old);
  }
};

bool ReadScoreOptions(const KeyContext& c, ScoreOptions* out) {
  for (; out->first < c.size(); ++out->first) {
    const size_t n = out->first;
    bool* const flag = c.Is(n, "nx")     ? &out->if_missing
                       : c.Is(n, "xx")   ? &out->if_present
                       : c.Is(n, "gt")   ? &out->if_greater
                       : c.Is(n, "lt")   ? &out->if_less
                       : c.Is(n, "ch")   ? &out->counts_changes
                       : c.Is(n, "incr") ? &out->increments
                                         : nullptr;
    if (flag == nullptr) break;
    *flag = true;
  }
  const size_t words = c.size() - out->first;
  if (words == 0 || words % 2 != 0) return c.Fail(kSyntaxError);
  if (out->if_missing && out->if_present) {
    return c.Fail("ERR XX and NX options at the same time are not compatible");
  }
  if (out->if_missing + out->if_greater + out->if_less > 1) {
    return c.Fail(
        "ERR GT, LT, and/or NX options at the same time are not compatible");
  }
  if (out->increments && words > 2) {
    return c.Fail("ERR INCR option supports a single increment-element pair");
  }
  for (size_t n = out->first; n < c.size(); n += 2) {
    if (!kv::ParseScore(c[n])) return c.Fail(kNotAFloat);
  }
  return CheckElementSizes(c, out->first, sizeof(double));
}

void ReplyWithScore(const KeyContext& c, std::optional<double> score) {
  score ? c.reply().Double(kv::FormatScore(*score)) : c.reply().Null();
}

template <bool kIncrements>
void RunZAdd(KeyContext& c) {
  ScoreOptions options{.increments = kIncrements};
  if (!ReadScoreOptions(c, &options)) return;
  Collection* const set = c.OpenToAdd(1, ValueType::kSortedSet);
  if (set == nullptr) return;
  int64_t counted = 0;
  std::optional<double> last;
  for (size_t n = options.first; n < c.size(); n += 2) {
    const std::optional<double> old = kv::FindScore(*set, c[n + 1]);
    if (old && options.if_missing) continue;
    double score = kv::ParseScore(c[n]).value_or(0);
    if (old && options.increments) score += *old;
    if (std::isnan(score)) {
      return c.reply().Error("ERR resulting score is not a number (NaN)");
    }
    if (!options.Allow(old, score)) continue;
    kv::PutScore(*set, c[n + 1], score);
    counted += !old || (options.counts_changes && score != *old);
    last = score;
  }
  options.increments ? ReplyWithScore(c, last) : c.reply().Integer(counted);
}

void RunZRem(KeyContext& c) {
  Collection* const set = c.Open(1, ValueType::kSortedSet);
  if (set == nullptr) return;
  int64_t erased = 0;
  for (size_t n = 2; n < c.size(); ++n) erased += kv::EraseScored(*set, c[n]);
  c.reply().Integer(erased);
}

template <bool kMany>
void RunZScore(KeyContext& c) {
  Collection* const set = c.Open(1, ValueType::kSortedSet);
  if (set == nullptr) return;
  if (kMany) c.reply().Array(c.size() - 2);
  for (size_t n = 2; n < c.size(); ++n)
    ReplyWithScore(c, kv::FindScore(*set, c[n]));
}

template <bool kReverse>
void RunZRank(KeyContext& c) {
  Collection* const set = c.Open(1, ValueType::kSortedSet);
  if (set == nullptr) return;
  const std::optional<double> score = kv::FindScore(*set, c[2]);
  if (!score) return c.reply().Null();
  const uint64_t rank = kv::RankOfScored(*set, *score, c[2]);
  c.reply().Count(kReverse ? set->size() - 1 - rank : rank);
}

// `count` is at most the size. Returns the elements as a Pop does.
std::vector<std::string> PopScored(const KeyContext& c, Collection& set,
                                   bool highest, uint64_t count,
                                   bool in_pairs) {
  std::vector<std::string> elements;
  kv::VisitByScore(set,
                   {.first = highest ? set.size() - count : 0,
                    .count = count,
                    .reverse = highest},
                   [&](absl::string_view member, double score) {
                     elements.push_back(kv::ValueOfScore(score).append(
                         member.data(), member.size()));
                     if (in_pairs) c.reply().Array(2);
                     c.reply().Bulk(member);
                     ReplyWithScore(c, score);
                     return !c.reply().overflowed();
                   });
  for (const absl::string_view element : elements)
    kv::EraseScored(set, element.substr(sizeof(double)));
  return elements;
}

template <bool kHighest>
void RunZPop(KeyContext& c) {
  if (c.size() > 3) return c.reply().Error(kSyntaxError);
  int64_t wanted = 1;
  if (c.size() == 3 && !c.ReadAtLeast(2, 0, kMustBePositive, &wanted)) return;
  Collection* const set = c.Open(1, ValueType::kSortedSet);
  if (set == nullptr) return;
  const uint64_t count = std::min<uint64_t>(wanted, set->size());
  const bool in_pairs = c.size() == 3 && c.reply().IsResp3();
  c.reply().Array(in_pairs ? count : 2 * count);
  PopScored(c, *set, kHighest, count, in_pairs);
}

template <bool kHighest>
void RunBlockingZPop(KeyContext& c) {
  if (!ReadTimeout(c, c.size() - 1)) return;
  PopFromAny(c, 1, c.size() - 1, Origin::kSorted,
             [&c](size_t n, Collection& set) {
               c.reply().Array(3);
               c.reply().Bulk(c[n]);
               return PopScored(c, set, kHighest, 1, /*in_pairs=*/false);
             });
}

void RunZMPop(KeyContext& c) {
  MultiPop pop;
  if (!pop.Read(c, "min", "max")) return;
  PopFromAny(
      c, pop.first, pop.end, Origin::kSorted, [&](size_t n, Collection& set) {
        const uint64_t count = std::min<uint64_t>(pop.count, set.size());
        c.reply().Array(2);
        c.reply().Bulk(c[n]);
        c.reply().Array(count);
        return PopScored(c, set, pop.from_back, count, /*in_pairs=*/true);
      });
}

void RunZCard(KeyContext& c) { ReplyWithSize(c, ValueType::kSortedSet); }
void RunZScan(KeyContext& c) { ScanCollection(c, ValueType::kSortedSet); }
void RunZRandMember(KeyContext& c) {
  SampleCollection(c, ValueType::kSortedSet, "withscores");
}

}  // namespace

absl::Span<const Command> SortedSetCommands() {
  using enum Command::Flag;
  constexpr uint16_t kPops = kWrite | kRemoves;
  static constexpr Command kRows[] = {
      {"zadd", -4, kWrite, kOneKey, RunZAdd<false>},
      {"zincrby", 4, kWrite, kOneKey, RunZAdd<true>},
      {"zrem", -3, kPops, kOneKey, RunZRem},
      {"zcard", 2, kRead, kOneKey, RunZCard},
      {"zscore", 3, kRead, kOneKey, RunZScore<false>},
      {"zmscore", -3, kRead, kOneKey, RunZScore<true>},
      {"zrank", 3, kRead, kOneKey, RunZRank<false>},
      {"zrevrank", 3, kRead, kOneKey, RunZRank<true>},
      {"zpopmin", -2, kPops, kOneKey, RunZPop<false>},
      {"zpopmax", -2, kPops, kOneKey, RunZPop<true>},
      {"bzpopmin", -3, kPops | kBlocks, {1, -2, 1}, RunBlockingZPop<false>},
      {"bzpopmax", -3, kPops | kBlocks, {1, -2, 1}, RunBlockingZPop<true>},
      {"zmpop", -4, kPops, {2, 2, 1}, RunZMPop},
      {"bzmpop", -5, kPops | kBlocks, {3, 3, 1}, RunZMPop},
      {"zscan", -3, kRead | kResumable, kOneKey, RunZScan},
      {"zrandmember", -2, kRead, kOneKey, RunZRandMember},
  };
  return kRows;
}

}  // namespace kv739::redis

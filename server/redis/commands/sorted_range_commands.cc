// Commands on a range of a sorted set: by rank, by score or by member.
#include <algorithm>
#include <cmath>
#include <cstdlib>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "server/redis/commands/collection_commands.h"
#include "server/redis/commands/command.h"

namespace kv739::redis {
namespace {

enum class By : uint8_t { kRank, kScore, kMember };

// One end of a range by score or by member.
struct RangeEnd {
  bool exclusive = false;
  double score = 0;
  absl::string_view member;
  char extreme = 0;  // '-' or '+' instead of a member

  static std::optional<RangeEnd> Parse(By by, absl::string_view text) {
    RangeEnd end{.exclusive = absl::ConsumePrefix(&text, "(")};
    if (by == By::kScore) {
      // Unlike a score, a bound may overflow.
      const std::string terminated(text);
      char* rest = nullptr;
      end.score = std::strtod(terminated.c_str(), &rest);
      return *rest == '\0' && !std::isnan(end.score) ? std::optional(end)
                                                     : std::nullopt;
    }
    if (!end.exclusive && (text == "-" || text == "+")) {
      end.extreme = text[0];
    } else if (!end.exclusive && !absl::ConsumePrefix(&text, "[")) {
      return std::nullopt;
    }
    end.member = text;
    return end;
  }

  // The rank at which the range begins or ends. Ranges by member assume that
  // the members ascend.
  uint64_t RankIn(Collection& set, By by, bool is_max) const {
    const bool upper = is_max != exclusive;
    if (by == By::kScore) return kv::RankOfScore(set, score, upper);
    if (extreme != 0) return extreme == '-' ? 0 : set.size();
    const auto score_at = [&set](uint64_t rank) {
      return kv::ScoreOfValue(set.OrderAt(rank, Collection::kByScore));
    };
    if (set.size() == 0) return 0;
    if (const double low = score_at(0); low == score_at(set.size() - 1)) {
      return kv::RankOfScored(set, low, member, upper);
    }
    uint64_t low = 0;
    for (uint64_t high = set.size(); low < high;) {
      const uint64_t middle = low + (high - low) / 2;
      bool is_before = false;
      kv::VisitByScore(set, {.first = middle, .count = 1},
                       [&](absl::string_view other, double) {
                         return is_before =
                                    upper ? other <= member : other < member;
                       });
      is_before ? low = middle + 1 : high = middle;
    }
    return low;
  }
};

// The range follows the argument `key`. Null after replying with an error.
Collection* OpenSortedRange(KeyContext& c, By by, bool reverse,
                            Collection::Span* span, size_t key = 1) {
  int64_t start = 0;
  int64_t stop = 0;
  std::optional<RangeEnd> min;
  std::optional<RangeEnd> max;
  if (by == By::kRank) {
    if (!c.ReadInteger(key + 1, &start) || !c.ReadInteger(key + 2, &stop))
      return nullptr;
  } else {
    min = RangeEnd::Parse(by, c[key + (reverse ? 2 : 1)]);
    max = RangeEnd::Parse(by, c[key + (reverse ? 1 : 2)]);
    if (!min || !max) {
      c.reply().Error(by == By::kScore
                          ? "ERR min or max is not a float"
                          : "ERR min or max not valid string range item");
      return nullptr;
    }
  }
  Collection* const set = c.Open(key, ValueType::kSortedSet);
  if (set == nullptr) return nullptr;
  if (min && max) {
    span->first = min->RankIn(*set, by, /*is_max=*/false);
    span->count =
        std::max(max->RankIn(*set, by, /*is_max=*/true), span->first) -
        span->first;
  } else {
    *span = SpanOfIndexes(start, stop, set->size());
    if (reverse) span->first = set->size() - span->first - span->count;
  }
  span->reverse = reverse;
  return set;
}

struct RangeOptions {
  By by = By::kRank;
  bool reverse = false;
  bool with_scores = false;
  int64_t offset = 0;
  int64_t limit = -1;
  size_t key = 1;  // its argument, which is 2 in ZRANGESTORE
};

// Only ZRANGE and ZRANGESTORE are `general`.
bool ReadRangeOptions(const KeyContext& c, bool general, RangeOptions* out) {
  for (size_t n = out->key + 3; n < c.size(); ++n) {
    if (out->key == 1 && c.Is(n, "withscores")) {
      out->with_scores = true;
    } else if (c.Is(n, "limit") && n + 2 < c.size()) {
      if (!c.ReadInteger(n + 1, &out->offset) ||
          !c.ReadInteger(n + 2, &out->limit)) {
        return false;
      }
      n += 2;
    } else if (general && !out->reverse && c.Is(n, "rev")) {
      out->reverse = true;
    } else if (general && out->by == By::kRank &&
               (c.Is(n, "byscore") || c.Is(n, "bylex"))) {
      out->by = c.Is(n, "bylex") ? By::kMember : By::kScore;
    } else {
      return c.Fail(kSyntaxError);
    }
  }
  if (out->by == By::kRank && out->limit != -1) {
    return c.Fail(
        "ERR syntax error, LIMIT is only supported in combination with either "
        "BYSCORE or BYLEX");
  }
  return out->by != By::kMember || !out->with_scores ||
         c.Fail(
             "ERR syntax error, WITHSCORES not supported in combination with "
             "BYLEX");
}

Collection* OpenLimitedRange(KeyContext& c, const RangeOptions& options,
                             Collection::Span* span) {
  Collection* const set =
      OpenSortedRange(c, options.by, options.reverse, span, options.key);
  if (options.by == By::kRank) return set;
  // Negative numbers are larger than any range.
  const uint64_t skipped = std::min<uint64_t>(options.offset, span->count);
  const uint64_t count =
      std::min<uint64_t>(options.limit, span->count - skipped);
  span->first += span->reverse ? span->count - skipped - count : skipped;
  span->count = count;
  return set;
}

void RunZRangeStore(KeyContext& c) {
  RangeOptions options{.key = 2};
  Collection::Span span;
  if (!ReadRangeOptions(c, /*general=*/true, &options)) return;
  Collection* const set = OpenLimitedRange(c, options, &span);
  if (set == nullptr) return;
  Combined result;
  kv::VisitByScore(*set, span,
                   [&result](absl::string_view member, double score) {
                     return result.emplace(member, score).second;
                   });
  StoreCombined(c, ValueType::kSortedSet, result);
}

template <By kBy, bool kReverse>
void RunZRange(KeyContext& c) {
  RangeOptions options{kBy, kReverse};
  Collection::Span span;
  if (!ReadRangeOptions(c, kBy == By::kRank && !kReverse, &options)) return;
  Collection* const set = OpenLimitedRange(c, options, &span);
  if (set == nullptr) return;
  Reply& reply = c.reply();
  const bool in_pairs = options.with_scores && reply.IsResp3();
  reply.Array(span.count * (options.with_scores && !in_pairs ? 2 : 1));
  kv::VisitByScore(*set, span, [&](absl::string_view member, double score) {
    if (in_pairs) reply.Array(2);
    reply.Bulk(member);
    if (options.with_scores) reply.Double(kv::FormatScore(score));
    return !reply.overflowed();
  });
}

template <By kBy>
void RunZCount(KeyContext& c) {
  Collection::Span span;
  if (OpenSortedRange(c, kBy, false, &span) != nullptr)
    c.reply().Count(span.count);
}

template <By kBy>
void RunZRemRange(KeyContext& c) {
  Collection::Span span;
  Collection* const set = OpenSortedRange(c, kBy, false, &span);
  if (set == nullptr) return;
  if (span.count == set->size()) {
    c.keys().Delete(c.Key(1));
    return c.reply().Count(span.count);
  }
  std::vector<std::string> members;
  kv::VisitByScore(*set, span, [&members](absl::string_view member, double) {
    members.emplace_back(member);
    return true;
  });
  set->Erase(Collection::kByScore, span.first, span.count);
  for (const std::string& member : members) kv::EraseMember(*set, member);
  c.reply().Count(span.count);
}

}  // namespace

absl::Span<const Command> SortedRangeCommands() {
  using enum Command::Flag;
  constexpr uint16_t kErases = kWrite | kRemoves;
  static constexpr Command kRows[] = {
      {"zrange", -4, kRead, kOneKey, RunZRange<By::kRank, false>},
      {"zrangestore", -5, kWrite, kOneKey, RunZRangeStore},
      {"zrevrange", -4, kRead, kOneKey, RunZRange<By::kRank, true>},
      {"zrangebyscore", -4, kRead, kOneKey, RunZRange<By::kScore, false>},
      {"zrevrangebyscore", -4, kRead, kOneKey, RunZRange<By::kScore, true>},
      {"zrangebylex", -4, kRead, kOneKey, RunZRange<By::kMember, false>},
      {"zrevrangebylex", -4, kRead, kOneKey, RunZRange<By::kMember, true>},
      {"zcount", 4, kRead, kOneKey, RunZCount<By::kScore>},
      {"zlexcount", 4, kRead, kOneKey, RunZCount<By::kMember>},
      {"zremrangebyrank", 4, kErases, kOneKey, RunZRemRange<By::kRank>},
      {"zremrangebyscore", 4, kErases, kOneKey, RunZRemRange<By::kScore>},
      {"zremrangebylex", 4, kErases, kOneKey, RunZRemRange<By::kMember>},
  };
  return kRows;
}

}  // namespace kv739::redis

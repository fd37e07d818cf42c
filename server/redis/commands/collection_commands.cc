#include "server/redis/commands/collection_commands.h"

#include <algorithm>
#include <cmath>
#include <set>

#include "absl/algorithm/container.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"

namespace kv739::redis {
namespace {

// As in Redis, a scan returns a small collection at once.
constexpr uint64_t kSmallCollection = 128;
constexpr int64_t kMaxSample = 1'000'000;
constexpr char kSampleTooLarge[] =
    "ERR value is out of range; the limit is 1000000";

}  // namespace

Collection::Span SpanOfIndexes(int64_t start, int64_t stop, uint64_t size) {
  const auto length = static_cast<int64_t>(size);
  if (start < 0) start = std::max<int64_t>(start + length, 0);
  stop = stop < 0 ? stop + length : std::min(stop, length - 1);
  if (start > stop) return {.count = 0};
  return {.first = static_cast<uint64_t>(start),
          .count = static_cast<uint64_t>(stop - start + 1)};
}

bool CheckElementSizes(const KeyContext& c, size_t first, size_t extra) {
  for (size_t n = first; n < c.size(); ++n) {
    if (!c.CheckValueSize(c[n].size() + extra)) return false;
  }
  return true;
}

void ReplyWithSize(KeyContext& c, ValueType type) {
  if (const Collection* const all = c.Open(1, type))
    c.reply().Count(all->size());
}

void ArrayReply::Finish() {
  c_.reply().Array(count_);
  c_.reply().Encoded(Take());
}

bool ReadCursor(const KeyContext& c, uint64_t* cursor) {
  return absl::SimpleAtoi(c[2], cursor) || c.Fail("ERR invalid cursor");
}

void ReplyToScan(const KeyContext& c, uint64_t cursor, uint64_t size,
                 bool with_values, ScanPart visit) {
  absl::string_view text = "*";
  int64_t count = 10;
  for (size_t n = 3; size > 0 && n < c.size(); n += 2) {
    const bool has_value = n + 1 < c.size();
    if (has_value && c.Is(n, "match")) {
      text = c[n + 1];
      continue;
    }
    const bool is_count = has_value && c.Is(n, "count");
    if (is_count && !c.ReadInteger(n + 1, &count)) return;
    if (!is_count || count < 1) return c.reply().Error(kSyntaxError);
  }
  absl::StatusOr<Pattern> pattern = Pattern::Parse(text);
  if (!pattern.ok()) return c.reply().Error(pattern.status().message());
  ArrayReply found(c);
  const uint64_t next =
      visit(cursor, size <= kSmallCollection ? size : count,
            [&](absl::string_view member, absl::string_view value) {
              if (!pattern->Matches(member)) return true;
              found.Bulk(member);
              if (with_values) found.Bulk(value);
              return found.Added(with_values ? 2 : 1);
            });
  c.reply().Array(2);
  c.reply().Bulk(absl::StrCat(next));
  found.Finish();
}

void ScanCollection(KeyContext& c, ValueType type) {
  uint64_t cursor = 0;
  Collection* const all = ReadCursor(c, &cursor) ? c.Open(1, type) : nullptr;
  if (all == nullptr) return;
  ReplyToScan(
      c, cursor, all->size(), type != ValueType::kSet,
      [&](uint64_t from, uint64_t count, kv::MemberVisitor visit) {
        size_t bytes = 0;  // at least those of the reply
        return kv::ScanMembers(
            *all, from, count, [&](auto member, absl::string_view value) {
              bytes += member.size() + value.size() + 48;
              const bool more =
                  type != ValueType::kSortedSet
                      ? visit(member, value)
                      : visit(member, kv::FormatScore(kv::ScoreOfValue(value)));
              return more && c.HasRoom(bytes);
            });
      });
}

std::optional<Sample> ReadSample(const KeyContext& c,
                                 absl::string_view option) {
  Sample sample;
  if (c.size() == 2) return sample;
  sample.with_values = c.size() == 4 && !option.empty() && c.Is(3, option);
  const bool is_valid = c.size() == 3 || sample.with_values;
  if ((is_valid || !option.empty()) &&
      !c.ReadInteger(2, &sample.count.emplace())) {
    return std::nullopt;
  }
  if (is_valid && *sample.count >= -kMaxSample) return sample;
  c.reply().Error(is_valid ? kSampleTooLarge : kSyntaxError);
  return std::nullopt;
}

std::vector<uint64_t> DrawRanks(KeyContext& c, uint64_t size, int64_t count) {
  std::vector<uint64_t> ranks;
  for (; size > 0 && count < 0; ++count) ranks.push_back(c.Random() % size);
  if (count <= 0) return ranks;
  // Floyd's algorithm.
  std::set<uint64_t> drawn;
  for (uint64_t last = size - std::min<uint64_t>(count, size); last < size;
       ++last) {
    if (!drawn.insert(c.Random() % (last + 1)).second) drawn.insert(last);
  }
  return {drawn.begin(), drawn.end()};
}

void ReplyWithSample(
    KeyContext& c, const Sample& sample, ValueType type, uint64_t size,
    absl::FunctionRef<void(uint64_t, kv::MemberVisitor)> visit) {
  Reply& reply = c.reply();
  if (std::min<uint64_t>(std::max<int64_t>(sample.count.value_or(0), 0), size) >
      kMaxSample) {
    return reply.Error(kSampleTooLarge);
  }
  const std::vector<uint64_t> ranks =
      DrawRanks(c, size, sample.count.value_or(1));
  const bool pairs = sample.with_values && reply.IsResp3();
  if (sample.count) {
    reply.Array(ranks.size() * (sample.with_values && !pairs ? 2 : 1));
  } else if (ranks.empty()) {
    reply.Null();
  }
  for (const uint64_t rank : ranks) {
    if (reply.overflowed()) return;
    visit(rank, [&](absl::string_view member, absl::string_view value) {
      if (pairs) reply.Array(2);
      reply.Bulk(member);
      if (!sample.with_values) return true;
      type == ValueType::kSortedSet
          ? reply.Double(kv::FormatScore(kv::ScoreOfValue(value)))
          : reply.Bulk(value);
      return true;
    });
  }
}

void SampleCollection(KeyContext& c, ValueType type, absl::string_view option) {
  const std::optional<Sample> sample = ReadSample(c, option);
  Collection* const all = sample ? c.Open(1, type) : nullptr;
  if (all == nullptr) return;
  ReplyWithSample(c, *sample, type, all->size(),
                  [all](uint64_t rank, kv::MemberVisitor visit) {
                    kv::VisitMembers(*all, {.first = rank, .count = 1}, visit);
                  });
}

bool ReadTimeout(const KeyContext& c, size_t n) {
  const std::optional<long double> seconds = ParseFloat(c[n]);
  if (!seconds) return c.Fail("ERR timeout is not a float or out of range");
  if (*seconds < 0) return c.Fail("ERR timeout is negative");
  if (*seconds * 1000 > INT64_MAX) return c.Fail("ERR timeout is out of range");
  BeginAttempt(
      c, absl::Milliseconds(static_cast<int64_t>(std::ceil(*seconds * 1000))));
  return true;
}

void BeginAttempt(const KeyContext& c, absl::Duration timeout) {
  Attempt* const attempt = c.call().attempt.get();
  if (attempt == nullptr) return;
  attempt->timeout_ms = absl::ToInt64Milliseconds(timeout);
  attempt->awaited.clear();
  attempt->held.reset();
}

bool TakeOrAwait(KeyContext& c, size_t first, size_t end, ValueType type,
                 absl::FunctionRef<bool(size_t n, Collection&)> take) {
  constexpr size_t kMaxAwaitedKeys = 1000;
  if (end - first > kMaxAwaitedKeys) {
    return !c.Fail(absl::StrCat("ERR this command takes at most ",
                                kMaxAwaitedKeys, " keys"));
  }
  Attempt* const attempt = c.call().attempt.get();
  // Passing over any other key than the last would give a wrong reply.
  const std::string last = c.Key(end - 1);
  const auto may_take = [&](const std::string& key) {
    return attempt == nullptr ||
           (!attempt->cancelled &&
            (key != last || !absl::c_linear_search(attempt->passed, key)));
  };
  std::vector<Attempt::Key> awaited;
  for (size_t n = first; n < end; ++n) {
    if (attempt != nullptr && !c.CheckNewKey(n)) return true;
    const std::string& key = awaited.emplace_back(Attempt::Key{c.Key(n)}).key;
    if (may_take(key)) c.keys().Prefetch(key);
  }
  for (size_t n = first; n < end; ++n) {
    Attempt::Key& one = awaited[n - first];
    if (!may_take(one.key)) continue;
    if (Collection* const all = c.keys().Open(one.key, type, c.Random())) {
      if (take(n, *all)) return true;
    } else if (attempt == nullptr || attempt->is_first) {
      return !c.Fail(kWrongType);
    } else {
      one.version = c.keys().VersionOf(one.key);
    }
  }
  if (attempt == nullptr) return false;
  attempt->awaited = std::move(awaited);
  c.reply().NullArray();
  return true;
}

}  // namespace kv739::redis

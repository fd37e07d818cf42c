// Commands on one list.
#include "server/redis/commands/list_commands.h"

#include <algorithm>
#include <functional>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/redis/commands/command.h"

namespace kv739::redis {

bool ReadSide(const KeyContext& c, size_t n, Side* side) {
  *side = c.Is(n, "left") ? Side::kLeft : Side::kRight;
  return *side == Side::kLeft || c.Is(n, "right") || c.Fail(kSyntaxError);
}

void PushElement(Collection& list, Side side, std::string element) {
  list.Insert(Collection::kMain, side == Side::kLeft ? 0 : list.size(), "",
              std::move(element));
}

std::string PopElement(Collection& list, Side side) {
  const bool left = side == Side::kLeft;
  const uint64_t rank = left ? 0 : list.size() - 1;
  std::string element;
  list.Visit({.first = rank, .count = 1, .reverse = !left},
             [&element](absl::string_view, absl::string_view data) {
               element = std::string(data);
               return true;
             });
  list.Erase(Collection::kMain, rank);
  return element;
}

namespace {

void ReplyWithElements(const KeyContext& c, Collection& list,
                       Collection::Span span) {
  c.reply().Array(span.count);
  list.Visit(span, [&c](absl::string_view, absl::string_view element) {
    c.reply().Bulk(element);
    return !c.reply().overflowed();
  });
}

template <Side kSide, bool kIfExists>
void RunPush(KeyContext& c) {
  Collection* const list = c.OpenToAdd(1, ValueType::kList);
  if (list == nullptr || !CheckElementSizes(c, 2)) return;
  if (kIfExists && list->size() == 0) return c.reply().Integer(0);
  for (size_t n = 2; n < c.size(); ++n) PushElement(*list, kSide, c[n]);
  c.reply().Count(list->size());
}

template <Side kSide>
void RunPop(KeyContext& c) {
  if (c.size() > 3) return c.reply().Error(WrongArity(c.name()));
  const bool has_count = c.size() == 3;
  int64_t count = 0;
  if (has_count && !c.ReadAtLeast(2, 0, kMustBePositive, &count)) return;
  Collection* const list = c.Open(1, ValueType::kList);
  if (list == nullptr) return;
  if (list->size() == 0)
    return has_count ? c.reply().NullArray() : c.reply().Null();
  if (!has_count) return c.reply().Bulk(PopElement(*list, kSide));
  Collection::Span span{.count = std::min<uint64_t>(count, list->size()),
                        .reverse = kSide == Side::kRight};
  if (span.reverse) span.first = list->size() - span.count;
  ReplyWithElements(c, *list, span);
  list->Erase(Collection::kMain, span.first, span.count);
}

void RunLLen(KeyContext& c) { ReplyWithSize(c, ValueType::kList); }

void RunLRange(KeyContext& c) {
  int64_t start = 0;
  int64_t stop = 0;
  if (!c.ReadInteger(2, &start) || !c.ReadInteger(3, &stop)) return;
  if (Collection* const list = c.Open(1, ValueType::kList)) {
    ReplyWithElements(c, *list, SpanOfIndexes(start, stop, list->size()));
  }
}

// The list may change between the parts of a large trim. So an index keeps the
// end that it counts from, and the side that needs no adjustment goes first.
void RunLTrim(KeyContext& c) {
  int64_t start = 0;
  int64_t stop = 0;
  if (!c.ReadInteger(2, &start) || !c.ReadInteger(3, &stop)) return;
  Collection* const list = c.Open(1, ValueType::kList);
  if (list == nullptr) return;
  const Collection::Span kept = SpanOfIndexes(start, stop, list->size());
  if (kept.count == 0) {
    c.keys().Delete(c.Key(1));
    return c.reply().Ok();
  }
  const uint64_t end = kept.first + kept.count;
  list->Erase(Collection::kMain, end, list->size() - end);
  list->Erase(Collection::kMain, 0, kept.first);
  c.reply().Ok();
}

// None after replying with an error, and the size if there is no such element.
std::optional<uint64_t> ReadListIndex(const KeyContext& c,
                                      const Collection& list) {
  int64_t index = 0;
  if (!c.ReadInteger(2, &index)) return std::nullopt;
  const uint64_t rank =
      static_cast<uint64_t>(index) + (index < 0 ? list.size() : 0);
  return std::min(rank, list.size());
}

void RunLIndex(KeyContext& c) {
  Collection* const list = c.Open(1, ValueType::kList);
  if (list == nullptr) return;
  if (list->size() == 0) return c.reply().Null();
  if (const std::optional<uint64_t> rank = ReadListIndex(c, *list)) {
    *rank == list->size() ? c.reply().Null()
                          : c.reply().Bulk(list->DataAt(*rank));
  }
}

void RunLSet(KeyContext& c) {
  Collection* const list = c.Open(1, ValueType::kList);
  if (list == nullptr) return;
  if (list->size() == 0) return c.reply().Error("ERR no such key");
  const std::optional<uint64_t> rank = ReadListIndex(c, *list);
  if (!rank || !CheckElementSizes(c, 3)) return;
  if (*rank == list->size()) return c.reply().Error("ERR index out of range");
  list->Replace(*rank, c[3]);
  c.reply().Ok();
}

// The ranks of up to `most` equal elements among the first `length` from an
// end.
std::vector<uint64_t> FindInList(Collection& list, absl::string_view wanted,
                                 bool reverse, uint64_t most,
                                 uint64_t length = UINT64_MAX) {
  length = std::min(length, list.size());
  std::vector<uint64_t> ranks;
  uint64_t seen = 0;
  list.Visit({.first = reverse ? list.size() - length : 0,
              .count = length,
              .reverse = reverse,
              .searches = most != UINT64_MAX},
             [&](absl::string_view, absl::string_view element) {
               if (element == wanted) {
                 ranks.push_back(reverse ? list.size() - 1 - seen : seen);
               }
               ++seen;
               return ranks.size() < most;
             });
  return ranks;
}

uint64_t Magnitude(int64_t number) {
  return number < 0 ? -static_cast<uint64_t>(number) : number;
}

void RunLRem(KeyContext& c) {
  int64_t count = 0;
  if (!c.ReadInteger(2, &count)) return;
  Collection* const list = c.Open(1, ValueType::kList);
  if (list == nullptr) return;
  std::vector<uint64_t> ranks = FindInList(
      *list, c[3], count < 0, count == 0 ? UINT64_MAX : Magnitude(count));
  std::ranges::sort(ranks, std::greater());
  for (const uint64_t rank : ranks) list->Erase(Collection::kMain, rank);
  c.reply().Count(ranks.size());
}

void RunLInsert(KeyContext& c) {
  const bool after = c.Is(2, "after");
  if (!after && !c.Is(2, "before")) return c.reply().Error(kSyntaxError);
  Collection* const list = c.Open(1, ValueType::kList);
  if (list == nullptr || !CheckElementSizes(c, 4)) return;
  if (list->size() == 0) return c.reply().Integer(0);
  const std::vector<uint64_t> pivot = FindInList(*list, c[3], false, 1);
  if (pivot.empty()) return c.reply().Integer(-1);
  list->Insert(Collection::kMain, pivot[0] + (after ? 1 : 0), "", c[4]);
  c.reply().Count(list->size());
}

struct PositionQuery {
  int64_t rank = 1;
  int64_t count = -1;  // none
  int64_t length = 0;
};

bool ReadPositionOption(const KeyContext& c, size_t n, PositionQuery* query) {
  if (n + 1 == c.size()) return c.Fail(kSyntaxError);
  if (c.Is(n, "count")) {
    return c.ReadAtLeast(n + 1, 0, "ERR COUNT can't be negative",
                         &query->count);
  }
  if (c.Is(n, "maxlen")) {
    return c.ReadAtLeast(n + 1, 0, "ERR MAXLEN can't be negative",
                         &query->length);
  }
  if (!c.Is(n, "rank")) return c.Fail(kSyntaxError);
  return c.ReadInteger(n + 1, &query->rank) &&
         (query->rank != 0 ||
          c.Fail(
              "ERR RANK can't be zero: use 1 to start from the first match, 2 "
              "from the second ... or use negative to start from the end of "
              "the list"));
}

void RunLPos(KeyContext& c) {
  PositionQuery query;
  for (size_t n = 3; n < c.size(); n += 2) {
    if (!ReadPositionOption(c, n, &query)) return;
  }
  Collection* const list = c.Open(1, ValueType::kList);
  if (list == nullptr) return;
  const uint64_t skipped = Magnitude(query.rank) - 1;
  const std::vector<uint64_t> ranks = FindInList(
      *list, c[2], query.rank < 0,
      query.count == 0 ? UINT64_MAX : skipped + Magnitude(query.count),
      query.length == 0 ? UINT64_MAX : query.length);
  const size_t found = ranks.size() - std::min<uint64_t>(skipped, ranks.size());
  if (query.count >= 0) {
    c.reply().Array(found);
  } else if (found == 0) {
    c.reply().Null();
  }
  for (size_t n = ranks.size() - found; n < ranks.size(); ++n)
    c.reply().Count(ranks[n]);
}

}  // namespace

absl::Span<const Command> ListCommands() {
  using enum Command::Flag;
  static constexpr Command kRows[] = {
      {"lpush", -3, kWrite, kOneKey, RunPush<Side::kLeft, false>},
      {"rpush", -3, kWrite, kOneKey, RunPush<Side::kRight, false>},
      {"lpushx", -3, kWrite, kOneKey, RunPush<Side::kLeft, true>},
      {"rpushx", -3, kWrite, kOneKey, RunPush<Side::kRight, true>},
      {"lpop", -2, kWrite | kRemoves, kOneKey, RunPop<Side::kLeft>},
      {"rpop", -2, kWrite | kRemoves, kOneKey, RunPop<Side::kRight>},
      {"llen", 2, kRead, kOneKey, RunLLen},
      {"lrange", 4, kRead, kOneKey, RunLRange},
      {"ltrim", 4, kWrite | kRemoves, kOneKey, RunLTrim},
      {"lindex", 3, kRead, kOneKey, RunLIndex},
      {"lset", 4, kWrite, kOneKey, RunLSet},
      {"lrem", 4, kWrite | kRemoves, kOneKey, RunLRem},
      {"linsert", 5, kWrite, kOneKey, RunLInsert},
      {"lpos", -3, kRead, kOneKey, RunLPos},
  };
  return kRows;
}

}  // namespace kv739::redis

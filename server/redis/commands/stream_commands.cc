// Commands on the entries of streams.
#include "server/redis/commands/stream_commands.h"

#include <algorithm>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "server/redis/commands/command.h"

namespace kv739::redis {
namespace {

constexpr absl::string_view kInvalidStreamId =
    "ERR Invalid stream ID specified as stream command argument";
// With ~, Redis removes whole nodes of this size, and at most 100 of them.
constexpr uint64_t kEntriesOfNode = 100;
// To record so many deliveries takes less than half of any transaction.
constexpr uint64_t kLongestTurn = 256;

StreamId IdAfter(StreamId id) {
  return id.sequence == UINT64_MAX ? StreamId{id.ms + 1, 0}
                                   : StreamId{id.ms, id.sequence + 1};
}

// The options of XADD and XTRIM.
struct Trim {
  std::optional<uint64_t> length;
  std::optional<StreamId> lowest;
  bool approximate = false;
  std::optional<int64_t> limit;
  bool creates = true;
  size_t end = 2;  // the first argument after them

  bool ReadThreshold(const KeyContext& c) {
    if (length || lowest) {
      return c.Fail(
          "ERR syntax error, MAXLEN and MINID options at the same time are not "
          "compatible");
    }
    const bool by_id = c.Is(end, "minid");
    if (end + 2 < c.size() && (c[end + 1] == "~" || c[end + 1] == "=")) {
      approximate = c[++end] == "~";
    }
    if (by_id) return ReadStreamId(c, c[++end], &lowest.emplace());
    int64_t most = 0;
    if (!c.ReadInteger(++end, &most)) return false;
    length = most;
    return most >= 0 || c.Fail("ERR The MAXLEN argument must be >= 0.");
  }

  bool Read(const KeyContext& c, bool of_add) {
    for (; end < c.size(); ++end) {
      const bool has_value = end + 1 < c.size();
      if (has_value && (c.Is(end, "maxlen") || c.Is(end, "minid"))) {
        if (!ReadThreshold(c)) return false;
      } else if (has_value && c.Is(end, "limit")) {
        if (!c.ReadInteger(++end, &limit.emplace())) return false;
        if (*limit < 0) return c.Fail("ERR The LIMIT argument must be >= 0.");
      } else if (!of_add) {
        return c.Fail(kSyntaxError);
      } else if (c.Is(end, "nomkstream")) {
        creates = false;
      } else {
        break;
      }
    }
    return true;
  }

  bool Check(const KeyContext& c, bool of_add) const {
    const bool trims = length || lowest;
    if (limit.value_or(0) != 0 && !trims) {
      return c.Fail(
          "ERR syntax error, LIMIT cannot be used without specifying a "
          "trimming strategy");
    }
    if (!of_add && !trims) {
      return c.Fail(
          "ERR syntax error, XTRIM must be called with a trimming strategy");
    }
    return !limit || approximate ||
           c.Fail(
               "ERR syntax error, LIMIT cannot be used without the special ~ "
               "option");
  }

  // How many entries it removes.
  uint64_t Excess(Collection& stream) const {
    uint64_t excess = 0;
    if (length) excess = stream.size() - std::min(*length, stream.size());
    if (lowest) excess = stream.LowerBound(Collection::kMain, lowest->Order());
    if (!approximate) return excess;
    const uint64_t most = limit.value_or(100 * kEntriesOfNode);
    if (most != 0) excess = std::min(excess, most);
    if (excess == stream.size()) return excess;
    return stream.CountErasable({.count = excess - excess % kEntriesOfNode});
  }
};

bool CanClear(const Collection& stream, uint64_t count) {
  return count == stream.size() && !stream.has_groups();
}

void CountRemoved(Collection& stream, uint64_t count, StreamId deleted = {}) {
  const kv::StreamCounts before = kv::StreamCounts::Of(stream);
  kv::StreamCounts{before.removed + count,
                   std::max(before.highest_deleted, deleted)}
      .StoreIn(stream);
}

void EraseOldest(Collection& stream, uint64_t count) {
  if (count == 0) return;
  CanClear(stream, count) ? stream.Clear()
                          : stream.Erase(Collection::kMain, 0, count);
  CountRemoved(stream, count);
}

void RunXAdd(KeyContext& c) {
  Trim trim;
  if (!trim.Read(c, /*of_add=*/true)) return;
  absl::string_view text =
      trim.end < c.size() ? absl::string_view(c[trim.end]) : "*";
  const bool has_time = text != "*";
  const bool has_sequence = has_time && !absl::ConsumeSuffix(&text, "-*");
  StreamId id{.ms = static_cast<uint64_t>(c.now_ms())};
  if ((has_time && !ReadStreamId(c, text, &id)) || !trim.Check(c, true)) return;
  const auto words = absl::MakeConstSpan(c.call().arguments)
                         .subspan(std::min(trim.end + 1, c.size()));
  if (words.empty() || words.size() % 2 != 0) {
    return c.reply().Error(WrongArity("xadd"));
  }
  if (has_sequence && id == StreamId()) {
    return c.reply().Error(
        "ERR The ID specified in XADD must be greater than 0-0");
  }
  std::string entry = kv::EncodeWords(words);
  Collection* const stream = c.OpenToAdd(1, ValueType::kStream);
  if (stream == nullptr || !c.CheckValueSize(entry.size())) return;
  if (!trim.creates && c.keys().Read(c.Key(1)) == nullptr)
    return c.reply().Null();
  const StreamId last = StreamId::OfOrder(stream->last_id());
  if (last == kLastStreamId) {
    return c.reply().Error(
        "ERR The stream has exhausted the last possible ID, unable to add more "
        "items");
  }
  if (has_time
          ? !has_sequence && id.ms == last.ms && last.sequence != UINT64_MAX
          : id <= last) {
    id = IdAfter(last);
  }
  if (id <= last) {
    return c.reply().Error(
        "ERR The ID specified in XADD is equal or smaller than the target "
        "stream top item");
  }
  stream->Insert(Collection::kMain, stream->size(), id.Order(),
                 std::move(entry));
  stream->set_last_id(id.Order());
  EraseOldest(*stream, trim.Excess(*stream));
  c.reply().Bulk(id.ToString());
}

void RunXTrim(KeyContext& c) {
  Trim trim;
  if (!trim.Read(c, /*of_add=*/false) || !trim.Check(c, false)) return;
  Collection* const stream = c.Open(1, ValueType::kStream);
  if (stream == nullptr) return;
  const uint64_t count = trim.Excess(*stream);
  EraseOldest(*stream, count);
  c.reply().Count(count);
}

void RunXDel(KeyContext& c) {
  Collection* const stream = c.Open(1, ValueType::kStream);
  if (stream == nullptr) return;
  if (c.keys().Read(c.Key(1)) == nullptr) return c.reply().Integer(0);
  std::vector<StreamId> ids(c.size() - 2);
  for (size_t n = 0; n < ids.size(); ++n) {
    if (!ReadStreamId(c, c[n + 2], &ids[n])) return;
  }
  int64_t erased = 0;
  for (const StreamId id : ids) {
    const uint64_t rank = stream->LowerBound(Collection::kMain, id.Order());
    if (stream->OrderAt(rank) != id.Order()) continue;
    stream->Erase(Collection::kMain, rank);
    CountRemoved(*stream, 1, id);
    ++erased;
  }
  c.reply().Integer(erased);
}

template <bool kReverse>
void RunXRange(KeyContext& c) {
  StreamId start;
  StreamId end;
  if (!ReadIntervalEnd(c, c[kReverse ? 3 : 2], false, &start) ||
      !ReadIntervalEnd(c, c[kReverse ? 2 : 3], true, &end)) {
    return;
  }
  int64_t count = INT64_MAX;
  for (size_t n = 4; n < c.size(); n += 2) {
    if (!c.Is(n, "count") || n + 1 == c.size())
      return c.reply().Error(kSyntaxError);
    if (!c.ReadInteger(n + 1, &count)) return;
  }
  Collection* const stream = c.Open(1, ValueType::kStream);
  if (stream == nullptr) return;
  if (count <= 0) {
    return c.keys().Read(c.Key(1)) == nullptr ? c.reply().Array(0)
                                              : c.reply().NullArray();
  }
  const uint64_t first = stream->LowerBound(Collection::kMain, start.Order());
  const uint64_t last =
      end == kLastStreamId
          ? stream->size()
          : std::max(first, stream->UpperBound(Collection::kMain, end.Order()));
  const uint64_t taken = std::min<uint64_t>(count, last - first);
  AddStreamEntries(c.reply(), *stream,
                   {.first = kReverse ? last - taken : first,
                    .count = taken,
                    .reverse = kReverse});
}

// Later attempts keep the ids that $ stood for in the first.
void RunXRead(KeyContext& c) {
  StreamRead read;
  if (!read.Read(c, /*of_group=*/false)) return;
  Attempt* const attempt = read.attempt;
  if (attempt != nullptr) attempt->arguments = c.call().arguments;
  std::vector<std::pair<Collection*, StreamId>> sources(read.streams);
  for (size_t n = read.first; n < read.end(); ++n) {
    auto& [stream, after] = sources[n - read.first];
    if (attempt != nullptr && !c.CheckNewKey(n)) return;
    stream = c.keys().Open(c.Key(n), ValueType::kStream, c.Random());
    if (stream == nullptr && attempt != nullptr && !attempt->is_first) continue;
    if (stream == nullptr) return c.reply().Error(kWrongType);
    after = StreamId::OfOrder(stream->last_id());
    const std::string& id = c[n + read.streams];
    if (id == ">") {
      return c.reply().Error(
          "ERR The > ID can be specified only when calling XREADGROUP using "
          "the GROUP <group> <consumer> option.");
    }
    if (id != "$" && !ReadStreamId(c, id, &after)) return;
    if (attempt != nullptr)
      attempt->arguments[n + read.streams] = after.ToString();
  }
  read.Answer(c, [&](size_t n, ArrayReply& entries) {
    auto& [stream, after] = sources[n - read.first];
    if (stream == nullptr) return false;
    for (const StreamId id : read.AddEntries(c, entries, *stream, after))
      after = id;
    return entries.count() > 0;
  });
}

void RunXLen(KeyContext& c) { ReplyWithSize(c, ValueType::kStream); }

}  // namespace

bool ReadStreamId(const KeyContext& c, absl::string_view text, StreamId* id,
                  uint64_t if_no_sequence) {
  const std::optional<StreamId> parsed = StreamId::Parse(text, if_no_sequence);
  *id = parsed.value_or(StreamId());
  return parsed || c.Fail(kInvalidStreamId);
}

bool ReadIntervalEnd(const KeyContext& c, absl::string_view text, bool is_end,
                     StreamId* id) {
  *id = text == "+" ? kLastStreamId : StreamId();
  if (text == "-" || text == "+") return true;
  const bool exclusive = absl::ConsumePrefix(&text, "(");
  if (!ReadStreamId(c, text, id, is_end ? UINT64_MAX : 0)) return false;
  if (!exclusive) return true;
  if (*id == (is_end ? StreamId() : kLastStreamId)) {
    return c.Fail(absl::StrCat("ERR invalid ", is_end ? "end" : "start",
                               " ID for the interval"));
  }
  *id = is_end
            ? StreamId{id->ms - (id->sequence == 0 ? 1 : 0), id->sequence - 1}
            : IdAfter(*id);
  return true;
}

void AddStreamEntry(Reply& reply, absl::string_view order,
                    absl::string_view entry) {
  const std::vector<absl::string_view> words = kv::DecodeWords(entry);
  reply.Array(2);
  reply.Bulk(StreamId::OfOrder(order).ToString());
  reply.Array(words.size());
  for (const absl::string_view word : words) reply.Bulk(word);
}

void AddStreamEntries(Reply& reply, Collection& stream, Collection::Span span) {
  reply.Array(span.count);
  stream.Visit(span, [&](absl::string_view order, absl::string_view entry) {
    AddStreamEntry(reply, order, entry);
    return !reply.overflowed();
  });
}

bool StreamRead::Read(const KeyContext& c, bool of_group) {
  int64_t most = 0;
  int64_t block_ms = -1;
  for (; first < c.size() && (first + 1 == c.size() || !c.Is(first, "streams"));
       ++first) {
    const size_t more = c.size() - first - 1;
    const bool is_noack = c.Is(first, "noack");
    if (more > 0 && c.Is(first, "count")) {
      if (!c.ReadInteger(++first, &most)) return false;
    } else if (more > 0 && c.Is(first, "block")) {
      if (!c.ReadAtLeast(++first, INT64_MIN,
                         "ERR timeout is not an integer or out of range",
                         &block_ms))
        return false;
      if (block_ms < 0) return c.Fail("ERR timeout is negative");
    } else if (!is_noack && (more < 2 || !c.Is(first, "group"))) {
      return c.Fail(kSyntaxError);
    } else if (!of_group) {
      return c.Fail(absl::StrCat("ERR The ", absl::AsciiStrToUpper(c[first]),
                                 " option is only supported by XREADGROUP. You "
                                 "called XREAD instead."));
    } else if (is_noack) {
      acknowledges = false;
    } else {
      group = first + 1;
      first += 2;
    }
  }
  if (++first >= c.size()) return c.Fail(kSyntaxError);
  streams = (c.size() - first) / 2;
  if (end() + streams != c.size()) {
    return c.Fail(
        "ERR Unbalanced XREAD list of streams: for each stream key an ID or "
        "'$' must be specified.");
  }
  if (of_group && group == 0)
    return c.Fail("ERR Missing GROUP option for XREADGROUP");
  if (most > 0) count = most;
  if (block_ms >= 0) attempt = c.call().attempt.get();
  if (attempt != nullptr) BeginAttempt(c, absl::Milliseconds(block_ms));
  for (size_t n = first; n < end(); ++n) c.keys().Prefetch(c.Key(n));
  return true;
}

std::vector<StreamId> StreamRead::AddEntries(const KeyContext& c,
                                             ArrayReply& entries,
                                             Collection& stream,
                                             StreamId id) const {
  std::vector<StreamId> ids;
  if (id.Order() >= stream.last_id()) return ids;
  const uint64_t rank = stream.UpperBound(Collection::kMain, id.Order());
  stream.Visit({.first = rank, .count = std::min(turn, stream.size() - rank)},
               [&](absl::string_view order, absl::string_view entry) {
                 AddStreamEntry(entries, order, entry);
                 ids.push_back(StreamId::OfOrder(order));
                 return entries.Added() &&
                        c.HasRoom(reply_bytes + entries.size());
               });
  return ids;
}

void StreamRead::Answer(KeyContext& c,
                        absl::FunctionRef<bool(size_t, ArrayReply&)> add) {
  // If a key is repeated, the order matters.
  const std::set<absl::string_view> keys(&c[first], &c[end()]);
  const bool shares = streams > 1 && keys.size() == streams;
  std::map<size_t, ArrayReply> found;
  std::deque<size_t> waiting(streams);
  absl::c_iota(waiting, first);
  for (; !waiting.empty(); waiting.pop_front()) {
    const size_t n = waiting.front();
    ArrayReply& entries = found.try_emplace(n, c).first->second;
    const uint64_t had = entries.count();
    turn = std::min({count - had, shares ? had + 1 : count, kLongestTurn});
    reply_bytes -= entries.size();
    if (!add(n, entries) && had == 0) {
      found.erase(n);
      continue;
    }
    reply_bytes += entries.size() + (had == 0 ? c[n].size() : 0);
    if (reply_bytes > c.reply().limit() || !c.HasRoom(reply_bytes)) break;
    if (entries.count() == had + turn && entries.count() < count)
      waiting.insert(shares ? waiting.end() : waiting.begin() + 1, n);
  }
  Reply& reply = c.reply();
  if (found.empty()) {
    for (size_t n = first; attempt != nullptr && n < end(); ++n)
      attempt->awaited.push_back({c.Key(n), c.keys().VersionOf(c.Key(n))});
    return reply.NullArray();
  }
  reply.IsResp3() ? reply.Map(found.size()) : reply.Array(found.size());
  for (auto& [n, entries] : found) {
    if (!reply.IsResp3()) reply.Array(2);
    reply.Bulk(c[n]);
    entries.Finish();
  }
}

absl::Span<const Command> StreamCommands() {
  using enum Command::Flag;
  static constexpr Command kRows[] = {
      {"xadd", -5, kWrite, kOneKey, RunXAdd},
      {"xtrim", -4, kWrite | kRemoves, kOneKey, RunXTrim},
      {"xdel", -3, kWrite | kRemoves, kOneKey, RunXDel},
      {"xlen", 2, kRead, kOneKey, RunXLen},
      {"xrange", -4, kRead, kOneKey, RunXRange<false>},
      {"xrevrange", -4, kRead, kOneKey, RunXRange<true>},
      {"xread", -4, kRead | kBlocks | kResumable, {}, RunXRead},
  };
  return kRows;
}

}  // namespace kv739::redis

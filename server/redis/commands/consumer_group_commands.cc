// The commands by which consumers read, claim and acknowledge entries.
#include "server/redis/commands/consumer_group_commands.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "kv/base/fields.h"
#include "raft/planted.h"
#include "server/redis/commands/command.h"

namespace kv739::redis {

std::optional<ConsumerGroup> OpenGroup(KeyContext& c, size_t key, size_t group,
                                       absl::string_view context) {
  Collection* const stream = c.Open(key, ValueType::kStream);
  if (stream == nullptr) return std::nullopt;
  ConsumerGroup found(stream, c[group]);
  if (found.state()) return found;
  c.reply().Error(absl::StrCat("NOGROUP No such key '", c[key].c_str(),
                               "' or consumer group '", c[group].c_str(), "'",
                               context));
  return std::nullopt;
}

std::string NoGroupForKey(const KeyContext& c) {
  return absl::StrCat("NOGROUP No such consumer group '", c[3].c_str(),
                      "' for key name '", c[2].c_str(), "'");
}

bool CheckConsumerName(const KeyContext& c, size_t n) {
  return c[n].size() <= kv::kMaxConsumerNameBytes ||
         c.Fail(
             absl::StrCat("ERR the name of a group or a consumer has at most ",
                          kv::kMaxConsumerNameBytes, " bytes"));
}

std::optional<uint64_t> EntriesUpTo(Collection& stream, StreamId id,
                                    std::optional<uint64_t> known) {
  const kv::StreamCounts counts = kv::StreamCounts::Of(stream);
  const uint64_t added = counts.removed + stream.size();
  if (added == 0) return 0;
  const StreamId last = StreamId::OfOrder(stream.last_id());
  // Reading the first entry costs a page, so it comes as late as it can.
  const auto first = [&stream] { return StreamId::OfOrder(stream.OrderAt(0)); };
  const auto has_gap_from = [&](StreamId from) {
    return stream.size() > 0 && counts.highest_deleted != StreamId() &&
           counts.highest_deleted >= from && counts.highest_deleted >= first();
  };
  if (known && !has_gap_from(id)) return known;
  if (id == last || (stream.size() == 0 && id < last)) return added;
  if (id > last || id > first() || has_gap_from({})) return std::nullopt;
  return counts.removed + (id == first() ? 1 : 0);
}

uint64_t IdleMs(const KeyContext& c, uint64_t since_unix_ms) {
  return c.now_ms() - std::min<uint64_t>(c.now_ms(), since_unix_ms);
}

namespace {

// None if it has been removed.
std::optional<std::string> FindStreamEntry(Collection& stream, StreamId id) {
  const uint64_t rank = stream.LowerBound(Collection::kMain, id.Order());
  if (stream.OrderAt(rank) != id.Order()) return std::nullopt;
  return stream.DataAt(rank);
}

// A consumer that receives nothing is written once a minute, so polling seldom
// commits.
void NoteConsumer(const KeyContext& c, const ConsumerGroup& group,
                  const std::string& consumer, bool receives) {
  const std::optional<uint64_t> seen = group.SeenAt(consumer);
  if (receives || (seen && IdleMs(c, *seen) >= 60'000))
    group.SetSeenAt(consumer, c.now_ms());
}

bool AddNewEntries(KeyContext& c, const StreamRead& read,
                   const ConsumerGroup& group, ArrayReply& entries) {
  Collection& stream = group.stream();
  const std::string& consumer = c[read.group + 1];
  kv::GroupPosition state = group.state().value_or(kv::GroupPosition());
  const auto ids = read.AddEntries(c, entries, stream, state.last);
  NoteConsumer(c, group, consumer, !ids.empty());
  if (ids.empty()) return false;
  for (const StreamId id : ids) {
    if (state.entries_read) ++*state.entries_read;
    state = {id, EntriesUpTo(stream, id, state.entries_read)};
    if (read.acknowledges &&
        !KV739_PLANTED(Y8_delivered_entry_is_not_pending)) {
      group.Deliver(id, {consumer, static_cast<uint64_t>(c.now_ms())});
    }
  }
  group.set_state(state);
  return true;
}

void AddHistory(KeyContext& c, const StreamRead& read,
                const ConsumerGroup& group, StreamId after,
                ArrayReply& entries) {
  const std::string& consumer = c[read.group + 1];
  Collection::Span span = group.Pending(&consumer, after);
  const uint64_t passed =
      std::min(span.count,
               group.Pending(&consumer, after, after).count + entries.count());
  span = {span.tree, span.first + passed, span.count - passed};
  for (const StreamId id : group.IdsOf(span, read.turn)) {
    if (const auto entry = FindStreamEntry(group.stream(), id)) {
      AddStreamEntry(entries, id.Order(), *entry);
      group.Deliver(id, {consumer, static_cast<uint64_t>(c.now_ms()),
                         group.Find(id).value_or(kv::Delivery()).count + 1});
    } else {
      entries.Array(2);
      entries.Bulk(id.ToString());
      entries.NullArray();
    }
    if (!entries.Added() || !c.HasRoom(read.reply_bytes + entries.size()))
      break;
  }
  NoteConsumer(c, group, consumer, span.count > 0 || !group.SeenAt(consumer));
}

void RunXReadGroup(KeyContext& c) {
  StreamRead read;
  if (!read.Read(c, /*of_group=*/true) || !CheckConsumerName(c, read.group + 1))
    return;
  std::vector<std::pair<ConsumerGroup, std::optional<StreamId>>> sources;
  for (size_t n = read.first; n < read.end(); ++n) {
    const std::string denial = c.pass().CheckPermission(
        c.identity(), StoredKey(c.call().database, c[n]), /*writes=*/true);
    if (!denial.empty()) return c.reply().Error(denial);
    const auto group =
        OpenGroup(c, n, read.group, " in XREADGROUP with GROUP option");
    if (!group) return;
    const std::string& id = c[n + read.streams];
    if (id == "$") {
      return c.reply().Error(
          "ERR The $ ID is meaningless in the context of XREADGROUP: you want "
          "to read the history of this consumer by "
          "specifying a proper ID, or use the > ID to get new messages. The $ "
          "ID would just return an empty result set.");
    }
    std::optional<StreamId>& after =
        sources.emplace_back(*group, std::nullopt).second;
    if (id != ">" && !ReadStreamId(c, id, &after.emplace())) return;
  }
  read.Answer(c, [&](size_t n, ArrayReply& entries) {
    const auto& [group, after] = sources[n - read.first];
    if (after) AddHistory(c, read, group, *after, entries);
    const bool is_cancelled =
        read.attempt != nullptr && read.attempt->cancelled;
    return after || (!is_cancelled && AddNewEntries(c, read, group, entries));
  });
}

void RunXAck(KeyContext& c) {
  Collection* const stream = c.Open(1, ValueType::kStream);
  if (stream == nullptr) return;
  const ConsumerGroup group(stream, c[2]);
  std::vector<StreamId> ids(group.state() ? c.size() - 3 : 0);
  for (size_t n = 0; n < ids.size(); ++n) {
    if (!ReadStreamId(c, c[n + 3], &ids[n])) return;
  }
  c.reply().Integer(std::ranges::count_if(
      ids, [&group](StreamId id) { return group.Acknowledge(id); }));
}

// What XCLAIM and XAUTOCLAIM do to each entry.
struct Claim {
  enum class End : uint8_t { kKept, kClaimed, kGone };

  bool ReadIdleTime(const KeyContext& c) {
    return c.ReadAtLeast(4, INT64_MIN,
                         absl::StrCat("ERR Invalid min-idle-time argument for ",
                                      absl::AsciiStrToUpper(c[0])),
                         &least_idle_ms);
  }
  End Take(const KeyContext& c, const ConsumerGroup& group, StreamId id,
           ArrayReply& reply) const {
    const std::optional<kv::Delivery> old = group.Find(id);
    const std::optional<std::string> entry =
        FindStreamEntry(group.stream(), id);
    if (!entry) return group.Acknowledge(id) ? End::kGone : End::kKept;
    if (old ? static_cast<int64_t>(IdleMs(c, old->unix_ms)) < least_idle_ms
            : !forces)
      return End::kKept;
    const bool is_past = unix_ms >= 0 && unix_ms < c.now_ms();
    NoteConsumer(c, group, c[3], /*receives=*/true);
    group.Deliver(
        id, {c[3], static_cast<uint64_t>(is_past ? unix_ms : c.now_ms()),
             deliveries >= 0 ? deliveries
                             : (old ? old->count : 1) + (only_ids ? 0 : 1)});
    only_ids ? reply.Bulk(id.ToString())
             : AddStreamEntry(reply, id.Order(), *entry);
    reply.Added();
    return End::kClaimed;
  }

  int64_t least_idle_ms = 0;
  int64_t unix_ms = -1;
  int64_t deliveries = -1;
  bool forces = false;
  bool only_ids = false;
};

bool ReadClaimOptions(const KeyContext& c, size_t n, Claim* claim,
                      StreamId* last) {
  for (; n < c.size(); ++n) {
    const bool has_value = n + 1 < c.size();
    const bool is_idle = c.Is(n, "idle");
    if (c.Is(n, "force") || c.Is(n, "justid")) {
      (c.Is(n, "force") ? claim->forces : claim->only_ids) = true;
    } else if (has_value && c.Is(n, "lastid")) {
      if (!ReadStreamId(c, c[++n], last)) return false;
    } else if (has_value &&
               (is_idle || c.Is(n, "time") || c.Is(n, "retrycount"))) {
      int64_t& number =
          c.Is(n, "retrycount") ? claim->deliveries : claim->unix_ms;
      const std::string error =
          absl::StrCat("ERR Invalid ", absl::AsciiStrToUpper(c[n]),
                       " option argument for XCLAIM");
      if (!c.ReadAtLeast(++n, INT64_MIN, error, &number)) return false;
      if (is_idle) number = c.now_ms() - std::max<int64_t>(number, 0);
    } else {
      return c.Fail(
          absl::StrCat("ERR Unrecognized XCLAIM option '", Excerpt(c[n]), "'"));
    }
  }
  return true;
}

void RunXClaim(KeyContext& c) {
  const std::optional<ConsumerGroup> group = OpenGroup(c, 1, 2);
  Claim claim;
  if (!group || !claim.ReadIdleTime(c) || !CheckConsumerName(c, 3)) return;
  std::vector<StreamId> ids;
  for (size_t n = 5; n < c.size() && StreamId::Parse(c[n]); ++n)
    ids.push_back(*StreamId::Parse(c[n]));
  StreamId last;
  if (!ReadClaimOptions(c, 5 + ids.size(), &claim, &last)) return;
  if (const auto state = group->state(); state && last > state->last)
    group->set_state({last, state->entries_read});
  ArrayReply claimed(c);
  for (const StreamId id : ids) {
    if (claimed.Added(0)) claim.Take(c, *group, id, claimed);
  }
  claimed.Finish();
}

void RunXAutoClaim(KeyContext& c) {
  constexpr int64_t kTriesPerEntry = 10;
  Claim claim;
  StreamId start;
  int64_t count = 100;
  if (!claim.ReadIdleTime(c) ||
      !ReadIntervalEnd(c, c[5], /*is_end=*/false, &start))
    return;
  for (size_t n = 6; n < c.size(); ++n) {
    if (n + 1 < c.size() && c.Is(n, "count")) {
      count = ParseInteger(c[++n]).value_or(0);
      if (count < 1 || count > INT64_MAX / 16)
        return c.reply().Error("ERR COUNT must be > 0");
    } else if (c.Is(n, "justid")) {
      claim.only_ids = true;
    } else {
      return c.reply().Error(kSyntaxError);
    }
  }
  const std::optional<ConsumerGroup> group = OpenGroup(c, 1, 2);
  if (!group || !CheckConsumerName(c, 3)) return;
  const uint64_t tries = count * kTriesPerEntry;
  const std::vector<StreamId> ids =
      group->IdsOf(group->Pending(nullptr, start), tries + 1);
  ArrayReply claimed(c);
  ArrayReply gone(c);
  size_t n = 0;
  for (; n < std::min(ids.size(), tries) && count > 0 && claimed.Added(0);
       ++n) {
    if (n > 0 && !c.HasRoom(claimed.size() + gone.size())) break;
    const Claim::End end = claim.Take(c, *group, ids[n], claimed);
    if (end != Claim::End::kKept) --count;
    if (end != Claim::End::kGone) continue;
    gone.Bulk(ids[n].ToString());
    gone.Added();
  }
  c.reply().Array(3);
  c.reply().Bulk((n < ids.size() ? ids[n] : StreamId()).ToString());
  claimed.Finish();
  gone.Finish();
}

void ReplyWithPendingSummary(const KeyContext& c, const ConsumerGroup& group) {
  const Collection::Span all = group.Pending();
  c.reply().Array(4);
  c.reply().Count(all.count);
  for (const uint64_t rank : {all.first, all.first + all.count - 1}) {
    const std::vector<StreamId> id =
        group.IdsOf({all.tree, rank, all.count}, 1);
    id.empty() ? c.reply().Null() : c.reply().Bulk(id[0].ToString());
  }
  if (all.count == 0) return c.reply().NullArray();
  ArrayReply consumers(c);
  for (const std::string& name : group.Consumers()) {
    const uint64_t count = group.Pending(&name).count;
    if (count == 0) continue;
    consumers.Array(2);
    consumers.Bulk(name);
    consumers.Bulk(absl::StrCat(count));
    consumers.Added();
  }
  consumers.Finish();
}

void RunXPending(KeyContext& c) {
  if (c.size() == 3) {
    if (const auto group = OpenGroup(c, 1, 2))
      ReplyWithPendingSummary(c, *group);
    return;
  }
  if (c.size() < 6 || c.size() > 9) return c.reply().Error(kSyntaxError);
  const size_t n = c.Is(3, "idle") ? 5 : 3;
  int64_t least_idle_ms = 0;
  int64_t count = 0;
  StreamId first;
  StreamId last;
  if (n == 5 && !c.ReadInteger(4, &least_idle_ms)) return;
  if (n + 2 >= c.size()) return c.reply().Error(kSyntaxError);
  if (!c.ReadInteger(n + 2, &count) ||
      !ReadIntervalEnd(c, c[n], false, &first) ||
      !ReadIntervalEnd(c, c[n + 1], true, &last)) {
    return;
  }
  const std::optional<ConsumerGroup> group = OpenGroup(c, 1, 2);
  if (!group) return;
  Collection::Span rest =
      group->Pending(n + 3 < c.size() ? &c[n + 3] : nullptr, first, last);
  ArrayReply found(c);
  if (count <= 0) rest.count = 0;
  rest.searches = true;
  group->stream().Visit(rest, [&](absl::string_view order,
                                  absl::string_view data) {
    const StreamId id = StreamId::OfOrder(
        absl::ClippedSubstr(order, order.size() - sizeof(StreamId)));
    // The records of one consumer have no data.
    const kv::Delivery delivery =
        (data.empty() ? group->Find(id) : kv::DecodeFields<kv::Delivery>(data))
            .value_or(kv::Delivery());
    if (static_cast<int64_t>(IdleMs(c, delivery.unix_ms)) < least_idle_ms)
      return true;
    found.Array(4);
    found.Bulk(id.ToString());
    found.Bulk(delivery.consumer);
    found.Count(IdleMs(c, delivery.unix_ms));
    found.Count(delivery.count);
    return found.Added() && --count > 0;
  });
  found.Finish();
}

}  // namespace

absl::Span<const Command> ConsumerGroupCommands() {
  using enum Command::Flag;
  // An entry must be delivered before its consumer can remove it.
  constexpr uint16_t kTakes = kWrite | kRemoves | kResumable;
  static constexpr Command kRows[] = {
      {"xreadgroup", -7, kTakes | kBlocks, {}, RunXReadGroup},
      {"xack", -4, kWrite | kRemoves, kOneKey, RunXAck},
      {"xclaim", -6, kWrite | kRemoves, kOneKey, RunXClaim},
      {"xautoclaim", -6, kTakes, kOneKey, RunXAutoClaim},
      {"xpending", -3, kRead, kOneKey, RunXPending},
  };
  return kRows;
}

}  // namespace kv739::redis

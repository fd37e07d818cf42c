// XGROUP, XINFO and XSETID.
#include <algorithm>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/redis/commands/command.h"
#include "server/redis/commands/consumer_group_commands.h"
#include "server/redis/commands/subcommand.h"

namespace kv739::redis {
namespace {

constexpr absl::string_view kNoSuchKey = "ERR no such key";
constexpr absl::string_view kGroupNeedsKey =
    "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE "
    "you may want to use the MKSTREAM option "
    "to create an empty stream automatically.";

bool FailSubcommandSyntax(const KeyContext& c) {
  return c.Fail(absl::StrCat(
      "ERR unknown subcommand or wrong number of arguments for '",
      Excerpt(c[1]), "'. Try ", absl::AsciiStrToUpper(c[0]), " HELP."));
}

// Null after replying with an error.
Collection* OpenExistingStream(KeyContext& c, size_t n,
                               absl::string_view if_missing) {
  if (c.keys().Read(c.Key(n)) != nullptr) return c.Open(n, ValueType::kStream);
  c.reply().Error(if_missing);
  return nullptr;
}

std::optional<ConsumerGroup> OpenExistingGroup(KeyContext& c,
                                               absl::string_view if_no_key) {
  Collection* const stream = OpenExistingStream(c, 2, if_no_key);
  if (stream == nullptr) return std::nullopt;
  ConsumerGroup group(stream, c[3]);
  if (group.state()) return group;
  c.reply().Error(NoGroupForKey(c));
  return std::nullopt;
}

// `makes_stream` is null if that option is not allowed.
bool ReadGroupOptions(const KeyContext& c, kv::GroupPosition* state,
                      bool* makes_stream) {
  for (size_t n = 5; n < c.size(); ++n) {
    if (makes_stream != nullptr && c.Is(n, "mkstream")) {
      *makes_stream = true;
      continue;
    }
    if (!c.Is(n, "entriesread") || ++n == c.size())
      return FailSubcommandSyntax(c);
    int64_t count = 0;
    if (!c.ReadInteger(n, &count)) return false;
    if (count < -1)
      return c.Fail("ERR value for ENTRIESREAD must be positive or -1");
    state->entries_read =
        count < 0 ? std::nullopt : std::optional<uint64_t>(count);
  }
  return true;
}

bool ReadGroupPosition(const KeyContext& c, Collection& stream, StreamId* id) {
  *id = StreamId::OfOrder(stream.last_id());
  return c[4] == "$" || ReadStreamId(c, c[4], id);
}

void CreateGroup(KeyContext& c) {
  kv::GroupPosition state;
  bool makes_stream = false;
  if (!ReadGroupOptions(c, &state, &makes_stream)) return;
  Collection* const stream = makes_stream
                                 ? c.OpenToAdd(2, ValueType::kStream)
                                 : OpenExistingStream(c, 2, kGroupNeedsKey);
  if (stream == nullptr || !ReadGroupPosition(c, *stream, &state.last) ||
      !CheckConsumerName(c, 3))
    return;
  const ConsumerGroup group(stream, c[3]);
  if (group.state())
    return c.reply().Error("BUSYGROUP Consumer Group name already exists");
  group.set_state(state);
  c.pass().adds = true;
  c.reply().Ok();
}

void SetGroupId(KeyContext& c) {
  kv::GroupPosition state;
  if (!ReadGroupOptions(c, &state, nullptr)) return;
  const std::optional<ConsumerGroup> group =
      OpenExistingGroup(c, kGroupNeedsKey);
  if (!group) return;
  if (c[4] == "+") state.last = kLastStreamId;
  if (c[4] != "+" && c[4] != "-" &&
      !ReadGroupPosition(c, group->stream(), &state.last))
    return;
  group->set_state(state);
  c.reply().Ok();
}

void DestroyGroup(KeyContext& c) {
  Collection* const stream = OpenExistingStream(c, 2, kGroupNeedsKey);
  if (stream == nullptr) return;
  const ConsumerGroup group(stream, c[3]);
  c.reply().Integer(group.state() ? 1 : 0);
  group.Destroy();
}

void CreateConsumer(KeyContext& c) {
  const std::optional<ConsumerGroup> group =
      OpenExistingGroup(c, kGroupNeedsKey);
  if (!group || !CheckConsumerName(c, 4)) return;
  if (group->SeenAt(c[4])) return c.reply().Integer(0);
  group->SetSeenAt(c[4], c.now_ms());
  c.pass().adds = true;
  c.reply().Integer(1);
}

void DeleteConsumer(KeyContext& c) {
  const std::optional<ConsumerGroup> group =
      OpenExistingGroup(c, kGroupNeedsKey);
  if (!group) return;
  c.reply().Count(group->Pending(&c[4]).count);
  group->RemoveConsumer(c[4]);
}

void AddInfoField(Reply& reply, absl::string_view name,
                  std::optional<uint64_t> count) {
  reply.Bulk(name);
  count ? reply.Count(*count) : reply.Null();
}

void AddInfoField(Reply& reply, absl::string_view name,
                  absl::string_view text) {
  reply.Bulk(name);
  reply.Bulk(text);
}

// Three fields.
void AddGroupPosition(Reply& reply, const ConsumerGroup& group) {
  Collection& stream = group.stream();
  const kv::GroupPosition state = group.state().value_or(kv::GroupPosition());
  std::optional<uint64_t> lag =
      EntriesUpTo(stream, state.last, state.entries_read);
  if (lag) lag = kv::StreamCounts::Of(stream).removed + stream.size() - *lag;
  AddInfoField(reply, "last-delivered-id", state.last.ToString());
  AddInfoField(reply, "entries-read", state.entries_read);
  AddInfoField(reply, "lag", lag);
}

void DescribeGroups(KeyContext& c) {
  Collection* const stream = OpenExistingStream(c, 2, kNoSuchKey);
  if (stream == nullptr) return;
  const std::vector<ConsumerGroup> groups = ConsumerGroup::AllOf(stream);
  Reply& reply = c.reply();
  reply.Array(groups.size());
  for (const ConsumerGroup& group : groups) {
    reply.Map(6);
    AddInfoField(reply, "name", group.name());
    AddInfoField(reply, "consumers", group.Consumers().size());
    AddInfoField(reply, "pending", group.Pending().count);
    AddGroupPosition(reply, group);
  }
}

void DescribeConsumers(KeyContext& c) {
  const std::optional<ConsumerGroup> group = OpenExistingGroup(c, kNoSuchKey);
  if (!group) return;
  const std::vector<std::string> names = group->Consumers();
  Reply& reply = c.reply();
  reply.Array(names.size());
  for (const std::string& name : names) {
    reply.Map(3);
    AddInfoField(reply, "name", name);
    AddInfoField(reply, "pending", group->Pending(&name).count);
    AddInfoField(reply, "idle", IdleMs(c, group->SeenAt(name).value_or(0)));
  }
}

// Two fields, for a group or for one of its consumers.
void AddPendingEntries(Reply& reply, const ConsumerGroup& group,
                       const std::string* consumer, uint64_t most) {
  const Collection::Span all = group.Pending(consumer);
  const std::vector<StreamId> ids = group.IdsOf(all, most);
  AddInfoField(reply, "pel-count", all.count);
  reply.Bulk("pending");
  reply.Array(ids.size());
  for (const StreamId id : ids) {
    const kv::Delivery delivery = group.Find(id).value_or(kv::Delivery());
    reply.Array(consumer == nullptr ? 4 : 3);
    reply.Bulk(id.ToString());
    if (consumer == nullptr) reply.Bulk(delivery.consumer);
    reply.Count(delivery.unix_ms);
    reply.Count(delivery.count);
  }
}

void AddFullGroup(Reply& reply, const ConsumerGroup& group, uint64_t most) {
  reply.Map(7);
  AddInfoField(reply, "name", group.name());
  AddGroupPosition(reply, group);
  AddPendingEntries(reply, group, nullptr, most);
  const std::vector<std::string> names = group.Consumers();
  reply.Bulk("consumers");
  reply.Array(names.size());
  for (const std::string& name : names) {
    reply.Map(4);
    AddInfoField(reply, "name", name);
    AddInfoField(reply, "seen-time", group.SeenAt(name));
    AddPendingEntries(reply, group, &name, most);
  }
}

void DescribeStream(KeyContext& c) {
  Collection* const stream = OpenExistingStream(c, 2, kNoSuchKey);
  if (stream == nullptr) return;
  const bool full = c.size() > 3;
  const bool has_count = c.size() == 6 && c.Is(4, "count");
  int64_t count = -1;
  if (full && (!c.Is(3, "full") || (c.size() != 4 && !has_count))) {
    FailSubcommandSyntax(c);
    return;
  }
  if (has_count && !c.ReadInteger(5, &count)) return;
  const uint64_t most = count < 0 ? 10 : count == 0 ? UINT64_MAX : count;
  const kv::StreamCounts counts = kv::StreamCounts::Of(*stream);
  const std::vector<ConsumerGroup> groups = ConsumerGroup::AllOf(stream);
  Reply& reply = c.reply();
  reply.Map(full ? 9 : 10);
  AddInfoField(reply, "length", stream->size());
  // Clients expect these two, which describe the memory of Redis.
  for (const char* name : {"radix-tree-keys", "radix-tree-nodes"})
    AddInfoField(reply, name, std::optional<uint64_t>(0));
  AddInfoField(reply, "last-generated-id",
               StreamId::OfOrder(stream->last_id()).ToString());
  AddInfoField(reply, "max-deleted-entry-id",
               counts.highest_deleted.ToString());
  AddInfoField(reply, "entries-added", counts.removed + stream->size());
  AddInfoField(reply, "recorded-first-entry-id",
               StreamId::OfOrder(stream->OrderAt(0)).ToString());
  if (full) {
    reply.Bulk("entries");
    AddStreamEntries(reply, *stream, {.count = std::min(most, stream->size())});
    reply.Bulk("groups");
    reply.Array(groups.size());
    for (const ConsumerGroup& group : groups) AddFullGroup(reply, group, most);
    return;
  }
  AddInfoField(reply, "groups", groups.size());
  for (const bool is_last : {false, true}) {
    const uint64_t rank = is_last ? stream->size() - 1 : 0;
    reply.Bulk(is_last ? "last-entry" : "first-entry");
    stream->size() == 0
        ? reply.Null()
        : AddStreamEntry(reply, stream->OrderAt(rank), stream->DataAt(rank));
  }
}

void RunXSetId(KeyContext& c) {
  constexpr absl::string_view kSmaller =
      "ERR The ID specified in XSETID is smaller than ";
  StreamId id;
  StreamId deleted;
  int64_t added = -1;
  if (!ReadStreamId(c, c[2], &id)) return;
  for (size_t n = 3; n < c.size(); n += 2) {
    if (n + 1 < c.size() && c.Is(n, "entriesadded")) {
      if (!c.ReadInteger(n + 1, &added)) return;
      if (added < 0)
        return c.reply().Error("ERR entries_added must be positive");
    } else if (n + 1 < c.size() && c.Is(n, "maxdeletedid")) {
      if (!ReadStreamId(c, c[n + 1], &deleted)) return;
      if (id < deleted)
        return c.reply().Error(
            absl::StrCat(kSmaller, "the provided max_deleted_entry_id"));
    } else {
      return c.reply().Error(kSyntaxError);
    }
  }
  Collection* const stream = OpenExistingStream(c, 1, kNoSuchKey);
  if (stream == nullptr) return;
  kv::StreamCounts counts = kv::StreamCounts::Of(*stream);
  if (id.Order() < stream->OrderAt(stream->size() - 1)) {
    return c.reply().Error(
        absl::StrCat(kSmaller, "the target stream top item"));
  }
  if (added >= 0 && static_cast<uint64_t>(added) < stream->size()) {
    return c.reply().Error(
        "ERR The entries_added specified in XSETID is smaller than the target "
        "stream length");
  }
  if (added >= 0) counts.removed = added - stream->size();
  if (deleted != StreamId()) counts.highest_deleted = deleted;
  stream->set_last_id(id.Order());
  counts.StoreIn(*stream);
  c.reply().Ok();
}

absl::Span<const Command> XGroupSubcommands() {
  static constexpr Command kRows[] = {
      {"create", -5, 0, {}, CreateGroup},
      {"setid", -5, 0, {}, SetGroupId},
      {"destroy", 4, 0, {}, DestroyGroup},
      {"createconsumer", 5, 0, {}, CreateConsumer},
      {"delconsumer", 5, 0, {}, DeleteConsumer},
  };
  return kRows;
}

absl::Span<const Command> XInfoSubcommands() {
  static constexpr Command kRows[] = {
      {"stream", -3, 0, {}, DescribeStream},
      {"groups", 3, 0, {}, DescribeGroups},
      {"consumers", 4, 0, {}, DescribeConsumers},
  };
  return kRows;
}

void RunSubcommandOnKeys(KeyContext& c) {
  const auto row =
      FindSubcommand(c.call().command->subcommands(), c.call().arguments);
  row.ok() ? (*row)->on_keys(c) : c.reply().Error(row.status().message());
}

}  // namespace

absl::Span<const Command> StreamAdminCommands() {
  using enum Command::Flag;
  static constexpr Command kRows[] = {
      {.name = "xgroup",
       .arity = -2,
       .flags = kWrite | kRemoves,
       .keys = {2, 2, 1},
       .on_keys = RunSubcommandOnKeys,
       .subcommands = XGroupSubcommands},
      {.name = "xinfo",
       .arity = -2,
       .flags = kRead,
       .keys = {2, 2, 1},
       .on_keys = RunSubcommandOnKeys,
       .subcommands = XInfoSubcommands},
      {"xsetid", -3, kWrite, kOneKey, RunXSetId},
  };
  return kRows;
}

}  // namespace kv739::redis

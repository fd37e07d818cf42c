// Commands on keys of any type, and those without keys that scripts may call.
#include <optional>
#include <string>

#include "absl/strings/str_cat.h"
#include "server/redis/commands/command.h"
#include "server/redis/commands/expiry_time.h"
#include "server/redis/workspace/key_context.h"

namespace kv739::redis {
namespace {

void RunDel(KeyContext& c) {
  int64_t deleted = 0;
  for (size_t n = 1; n < c.size(); ++n) {
    const std::string key = c.Key(n);
    if (c.keys().PeekExists(key)) ++deleted;
    c.keys().Delete(key);
  }
  c.reply().Integer(deleted);
}

void RunExists(KeyContext& c) {
  int64_t found = 0;
  for (size_t n = 1; n < c.size(); ++n) {
    if (c.keys().PeekExists(c.Key(n))) ++found;
  }
  c.reply().Integer(found);
}

void RunType(KeyContext& c) {
  const Value* const value = c.keys().Peek(c.Key(1));
  if (value == nullptr) return c.reply().Status("none");
  c.reply().Status(kv::NameOf(value->type));
}

// With its time to live. The source exists.
void CopyKey(KeyContext& c, const std::string& from, const std::string& to) {
  Workspace& keys = c.keys();
  const Value& value = *keys.Read(from);
  const kv::Millis ttl_ms = keys.ReadTtl(from).value_or(0);
  if (!kv::IsCollection(value.type)) return keys.Put(to, value, ttl_ms);
  keys.Put(to, {.type = value.type}, ttl_ms);
  keys.Open(to, value.type, c.Random())
      ->CopyFrom(*keys.Open(from, value.type, c.Random()),
                 keys.max_written_bytes());
  keys.EndCommand();
}

void RunCopy(KeyContext& c) {
  bool replaces = false;
  int64_t database = c.call().database.number;
  for (size_t n = 3; n < c.size(); ++n) {
    if (c.Is(n, "replace")) {
      replaces = true;
    } else if (!c.Is(n, "db") || ++n == c.size()) {
      return c.reply().Error(kSyntaxError);
    } else if (!c.ReadInteger(n, &database)) {
      return;
    } else if (const char* error = DatabaseError(database)) {
      return c.reply().Error(error);
    }
  }
  const std::string from = c.Key(1);
  const std::string to = StoredKeyIfValid(
      *c.pass().options,
      {static_cast<uint8_t>(database), c.call().database.prefix}, c[2]);
  if (to.empty()) {
    if (c.CheckNewKey(2))
      c.reply().Error("ERR that database cannot have the key");
    return;
  }
  if (from == to) {
    return c.reply().Error("ERR source and destination objects are the same");
  }
  if (!replaces) c.keys().Prefetch(to);
  const bool copies = c.keys().Read(from) != nullptr &&
                      (replaces || c.keys().Read(to) == nullptr);
  if (copies) CopyKey(c, from, to);
  c.reply().Integer(copies ? 1 : 0);
}

// The bytes of the key and of its value or elements.
void RunMemory(KeyContext& c) {
  if (!c.Is(1, "usage")) {
    return c.reply().Error(UnknownSubcommand(c.call().arguments));
  }
  if (c.size() < 3) return c.reply().Error(WrongArity("memory|usage"));
  if (c.size() != 3 && (c.size() != 5 || !c.Is(3, "samples"))) {
    return c.reply().Error(kSyntaxError);
  }
  const Value* const value = c.keys().Read(c.Key(2));
  if (value == nullptr) return c.reply().Null();
  c.reply().Count(c[2].size() + (kv::IsCollection(value->type)
                                     ? c.Open(2, value->type)->element_bytes()
                                     : value->bytes()));
}

template <bool kIfMissing>
void RunRename(KeyContext& c) {
  if (!c.CheckNewKey(2)) return;
  Workspace& keys = c.keys();
  const std::string from = c.Key(1);
  const std::string to = c.Key(2);
  if (kIfMissing) keys.Prefetch(to);
  const Value* const value = keys.Read(from);
  if (value == nullptr) return c.reply().Error("ERR no such key");
  const bool moves = from != to && (!kIfMissing || keys.Read(to) == nullptr);
  if (moves) {
    CopyKey(c, from, to);
    keys.Delete(from);
  }
  kIfMissing ? c.reply().Integer(moves ? 1 : 0) : c.reply().Ok();
}

struct ExpireConditions {
  bool if_none = false;
  bool if_set = false;
  bool if_later = false;
  bool if_sooner = false;

  bool any() const { return if_none || if_set || if_later || if_sooner; }
  // A `current` of 0 means never.
  bool Hold(kv::Millis current, kv::Millis wanted) const {
    if (current == 0) return !if_set && !if_later;
    return !if_none && (!if_later || wanted > current) &&
           (!if_sooner || wanted < current);
  }
};

// Returns the error, or nothing.
std::string ParseExpireConditions(const KeyContext& c, ExpireConditions* out) {
  for (size_t n = 3; n < c.size(); ++n) {
    if (c.Is(n, "nx")) {
      out->if_none = true;
    } else if (c.Is(n, "xx")) {
      out->if_set = true;
    } else if (c.Is(n, "gt")) {
      out->if_later = true;
    } else if (c.Is(n, "lt")) {
      out->if_sooner = true;
    } else {
      return absl::StrCat("ERR Unsupported option ", Excerpt(c[n]));
    }
  }
  if (out->if_none && (out->if_set || out->if_later || out->if_sooner)) {
    return "ERR NX and XX, GT or LT options at the same time are not "
           "compatible";
  }
  if (out->if_later && out->if_sooner) {
    return "ERR GT and LT options at the same time are not compatible";
  }
  return "";
}

template <const TimeFormat& kFormat>
void RunExpire(KeyContext& c) {
  ExpireConditions conditions;
  const std::string error = ParseExpireConditions(c, &conditions);
  if (!error.empty()) return c.reply().Error(error);
  const std::optional<kv::Millis> ttl_ms =
      ReadExpiryTime(c, 2, kFormat, /*must_be_positive=*/false);
  if (!ttl_ms) return;
  const std::string key = c.Key(1);
  if (conditions.any()) {
    const std::optional<kv::Millis> current = c.keys().ReadTtl(key);
    if (!current || !conditions.Hold(*current, *ttl_ms)) {
      return c.reply().Integer(0);
    }
  }
  c.reply().Integer(c.keys().PeekExists(key) ? 1 : 0);
  ExpireKey(c.keys(), key, *ttl_ms);
}

template <const TimeFormat& kFormat>
void RunTtl(KeyContext& c) {
  const std::optional<kv::Millis> ttl_ms = c.keys().PeekTtl(c.Key(1));
  if (!ttl_ms) return c.reply().Integer(-2);
  if (*ttl_ms == 0) return c.reply().Integer(-1);
  const int64_t time =
      static_cast<int64_t>(*ttl_ms) + (kFormat.is_date ? c.now_ms() : 0);
  c.reply().Integer((time + kFormat.unit_ms / 2) / kFormat.unit_ms);
}

void RunPersist(KeyContext& c) {
  const std::string key = c.Key(1);
  const bool expires = c.keys().ReadTtl(key) > 0;
  if (expires) c.keys().SetTtl(key, 0);
  c.reply().Integer(expires ? 1 : 0);
}

void RunPing(KeyContext& c) {
  if (c.size() > 2) return c.reply().Error(WrongArity("ping"));
  c.size() == 2 ? c.reply().Bulk(c[1]) : c.reply().Status("PONG");
}

void RunEcho(KeyContext& c) { c.reply().Bulk(c[1]); }

void RunTime(KeyContext& c) {
  const timeval now = absl::ToTimeval(c.pass().now);
  c.reply().Array(2);
  c.reply().Bulk(absl::StrCat(now.tv_sec));
  c.reply().Bulk(absl::StrCat(now.tv_usec));
}

}  // namespace

absl::Span<const Command> KeyCommands() {
  using enum Command::Flag;
  static constexpr Command kRows[] = {
      {"del", -2, kWrite | kRemoves | kIgnoresValues, kAllKeys, RunDel},
      {"unlink", -2, kWrite | kRemoves | kIgnoresValues, kAllKeys, RunDel},
      {"exists", -2, kRead | kIgnoresValues, kAllKeys, RunExists},
      {"touch", -2, kRead | kIgnoresValues, kAllKeys, RunExists},
      {"type", 2, kRead, kOneKey, RunType},
      {"rename", 3, kWrite, {1, 2, 1}, RunRename<false>},
      {"renamenx", 3, kWrite, {1, 2, 1}, RunRename<true>},
      {"copy", -3, kWrite, {2, 2, 1}, RunCopy},
      {"memory", -2, kRead, {}, RunMemory},
      {"expire", -3, kWrite | kRemoves | kRenews, kOneKey, RunExpire<kSeconds>},
      {"pexpire", -3, kWrite | kRemoves | kRenews, kOneKey,
       RunExpire<kMilliseconds>},
      {"expireat", -3, kWrite | kRemoves | kRenews, kOneKey,
       RunExpire<kDateInSeconds>},
      {"pexpireat", -3, kWrite | kRemoves | kRenews, kOneKey,
       RunExpire<kDateInMilliseconds>},
      {"ttl", 2, kRead, kOneKey, RunTtl<kSeconds>},
      {"pttl", 2, kRead, kOneKey, RunTtl<kMilliseconds>},
      {"expiretime", 2, kRead, kOneKey, RunTtl<kDateInSeconds>},
      {"pexpiretime", 2, kRead, kOneKey, RunTtl<kDateInMilliseconds>},
      {"persist", 2, kWrite | kRemoves | kRenews, kOneKey, RunPersist},
      {"ping", -1, 0, {}, RunPing},
      {"echo", 2, 0, {}, RunEcho},
      {"time", 1, 0, {}, RunTime},
  };
  return kRows;
}

}  // namespace kv739::redis

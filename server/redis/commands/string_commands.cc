// GET, SET and the other commands on strings.
#include <algorithm>
#include <optional>
#include <string>

#include "server/redis/commands/command.h"
#include "server/redis/commands/expiry_time.h"
#include "server/redis/workspace/key_context.h"

namespace kv739::redis {
namespace {

// The options of SET and GETEX.
struct StringOptions {
  bool if_missing = false;
  bool if_present = false;
  bool get = false;
  bool keep_ttl = false;
  bool persist = false;
  std::optional<TimeFormat> format;
  size_t time = 0;  // the argument that has it
};

std::optional<TimeFormat> TimeFormatOf(const KeyContext& c, size_t n) {
  if (c.Is(n, "ex")) return kSeconds;
  if (c.Is(n, "px")) return kMilliseconds;
  if (c.Is(n, "exat")) return kDateInSeconds;
  if (c.Is(n, "pxat")) return kDateInMilliseconds;
  return std::nullopt;
}

std::optional<StringOptions> ParseStringOptions(const KeyContext& c,
                                                bool of_set) {
  StringOptions options;
  bool valid = true;
  for (size_t n = of_set ? 3 : 2; valid && n < c.size(); ++n) {
    if (const std::optional<TimeFormat> format = TimeFormatOf(c, n)) {
      options.time = ++n;
      valid = n < c.size() && options.format.value_or(*format) == *format;
      options.format = format;
    } else if (!of_set) {
      valid = options.persist = c.Is(n, "persist");
    } else if (c.Is(n, "nx")) {
      options.if_missing = true;
    } else if (c.Is(n, "xx")) {
      options.if_present = true;
    } else if (c.Is(n, "get")) {
      options.get = true;
    } else {
      valid = options.keep_ttl = c.Is(n, "keepttl");
    }
  }
  if (valid && !(options.if_missing && options.if_present) &&
      !(options.format && (options.keep_ttl || options.persist))) {
    return options;
  }
  c.reply().Error(kSyntaxError);
  return std::nullopt;
}

void ReplyWithString(Reply& reply, const Value* value) {
  value == nullptr ? reply.Null() : reply.Bulk(value->string);
}

void SetString(KeyContext& c, const std::string& bytes,
               const StringOptions& options) {
  std::optional<kv::Millis> ttl_ms;
  if (options.format) {
    ttl_ms = ReadExpiryTime(c, options.time, *options.format,
                            /*must_be_positive=*/true);
    if (!ttl_ms) return;
  }
  if (!c.CheckNewKey(1) || !c.CheckValueSize(bytes.size())) return;
  const std::string key = c.Key(1);
  const bool reads = options.get || options.if_missing || options.if_present;
  const Value* const old = reads ? c.keys().Read(key) : nullptr;
  if (options.get && !c.CheckString(old)) return;
  const bool writes =
      old == nullptr ? !options.if_present : !options.if_missing;
  if (options.get) {
    ReplyWithString(c.reply(), old);
  } else {
    writes ? c.reply().Ok() : c.reply().Null();
  }
  if (!writes) return;
  if (options.keep_ttl) {
    c.keys().Modify(key, /*in_part=*/false) = {bytes};
  } else if (ttl_ms == 0) {
    c.keys().Delete(key);
  } else {
    c.keys().Put(key, {bytes}, ttl_ms.value_or(0));
  }
}

void RunSet(KeyContext& c) {
  const auto options = ParseStringOptions(c, /*of_set=*/true);
  if (options) SetString(c, c[2], *options);
}

void RunSetEx(KeyContext& c) {
  SetString(c, c[3], {.format = kSeconds, .time = 2});
}

void RunPSetEx(KeyContext& c) {
  SetString(c, c[3], {.format = kMilliseconds, .time = 2});
}

void RunGetSet(KeyContext& c) { SetString(c, c[2], {.get = true}); }

bool CheckPairs(const KeyContext& c) {
  if (c.size() % 2 == 0) {
    c.reply().Error(WrongArity(c.name()));
    return false;
  }
  for (size_t n = 1; n < c.size(); n += 2) {
    if (!c.CheckNewKey(n) || !c.CheckValueSize(c[n + 1].size())) return false;
  }
  return true;
}

void PutPairs(KeyContext& c) {
  for (size_t n = 1; n < c.size(); n += 2) c.keys().Put(c.Key(n), {c[n + 1]});
}

void RunMSet(KeyContext& c) {
  if (!CheckPairs(c)) return;
  PutPairs(c);
  c.reply().Ok();
}

// Also SETNX.
void RunMSetNx(KeyContext& c) {
  if (!CheckPairs(c)) return;
  for (size_t n = 1; n < c.size(); n += 2) {
    if (c.keys().Read(c.Key(n)) != nullptr) return c.reply().Integer(0);
  }
  PutPairs(c);
  c.reply().Integer(1);
}

void RunGet(KeyContext& c) {
  const Value* const value = c.keys().Peek(c.Key(1));
  if (c.CheckString(value)) ReplyWithString(c.reply(), value);
}

void RunMGet(KeyContext& c) {
  c.reply().Array(c.size() - 1);
  for (size_t n = 1; n < c.size(); ++n) {
    const Value* const value = c.keys().Peek(c.Key(n));
    ReplyWithString(c.reply(),
                    value != nullptr && value->type != kv::ValueType::kBytes
                        ? nullptr
                        : value);
  }
}

void RunGetDel(KeyContext& c) {
  const std::string key = c.Key(1);
  const Value* const value = c.keys().Read(key);
  if (!c.CheckString(value)) return;
  ReplyWithString(c.reply(), value);
  c.keys().Delete(key);
}

void RunGetEx(KeyContext& c) {
  const auto options = ParseStringOptions(c, /*of_set=*/false);
  if (!options) return;
  const std::string key = c.Key(1);
  const Value* const value = c.keys().Read(key);
  if (value == nullptr) return c.reply().Null();
  if (!c.CheckString(value)) return;
  if (!options->format) {
    c.reply().Bulk(value->string);
    if (options->persist && c.keys().ReadTtl(key) > 0) c.keys().SetTtl(key, 0);
  } else if (const auto ttl_ms =
                 ReadExpiryTime(c, options->time, *options->format,
                                /*must_be_positive=*/true)) {
    c.reply().Bulk(value->string);
    ExpireKey(c.keys(), key, *ttl_ms);
  }
}

int64_t LengthOf(const Value* value) {
  return value == nullptr ? 0 : static_cast<int64_t>(value->string.size());
}

void RunAppend(KeyContext& c) {
  if (!c.CheckNewKey(1)) return;
  const std::string key = c.Key(1);
  // The Raft log does not know a lower limit from the settings.
  if (c.pass().options->max_value_bytes == kv::kMaxValueBytes &&
      c.keys().DeferAppend(key, c[2])) {
    return;
  }
  const Value* const old = c.keys().Read(key);
  if (!c.CheckString(old) || !c.CheckValueSize(LengthOf(old) + c[2].size())) {
    return;
  }
  Value& value = c.keys().Modify(key);
  value.string += c[2];
  c.reply().Integer(LengthOf(&value));
}

void RunStrLen(KeyContext& c) {
  const Value* const value = c.keys().Peek(c.Key(1));
  if (c.CheckString(value)) c.reply().Integer(LengthOf(value));
}

void RunGetRange(KeyContext& c) {
  int64_t start = 0;
  int64_t end = 0;
  if (!c.ReadInteger(2, &start) || !c.ReadInteger(3, &end)) return;
  const Value* const value = c.keys().Peek(c.Key(1));
  if (!c.CheckString(value)) return;
  const int64_t length = LengthOf(value);
  if (length == 0 || (start < 0 && end < 0 && start > end))
    return c.reply().Bulk("");
  if (start < 0) start = std::max<int64_t>(start + length, 0);
  if (end < 0) end = std::max<int64_t>(end + length, 0);
  end = std::min(end, length - 1);
  if (start > end) return c.reply().Bulk("");
  c.reply().Bulk(
      absl::string_view(value->string).substr(start, end - start + 1));
}

void RunSetRange(KeyContext& c) {
  int64_t offset = 0;
  if (!c.ReadInteger(2, &offset)) return;
  if (offset < 0) return c.reply().Error("ERR offset is out of range");
  if (!c.CheckNewKey(1)) return;
  const std::string key = c.Key(1);
  const std::string& bytes = c[3];
  const Value* const old = c.keys().Read(key);
  if (!c.CheckString(old)) return;
  if (bytes.empty()) return c.reply().Integer(LengthOf(old));
  const size_t end = static_cast<size_t>(offset) + bytes.size();
  if (!c.CheckValueSize(end)) return;
  Value& value = c.keys().Modify(key);
  value.string.resize(std::max(value.string.size(), end));
  value.string.replace(offset, bytes.size(), bytes);
  c.reply().Integer(LengthOf(&value));
}

}  // namespace

absl::Span<const Command> StringCommands() {
  using enum Command::Flag;
  static constexpr Command kRows[] = {
      {"get", 2, kRead, kOneKey, RunGet},
      {"set", -3, kWrite, kOneKey, RunSet},
      {"setnx", 3, kWrite, kOneKey, RunMSetNx},
      {"setex", 4, kWrite, kOneKey, RunSetEx},
      {"psetex", 4, kWrite, kOneKey, RunPSetEx},
      {"getset", 3, kWrite, kOneKey, RunGetSet},
      {"getdel", 2, kWrite | kRemoves, kOneKey, RunGetDel},
      {"getex", -2, kWrite | kRemoves, kOneKey, RunGetEx},
      {"mget", -2, kRead, kAllKeys, RunMGet},
      {"mset", -3, kWrite, {1, -1, 2}, RunMSet},
      {"msetnx", -3, kWrite, {1, -1, 2}, RunMSetNx},
      {"append", 3, kWrite, kOneKey, RunAppend},
      {"strlen", 2, kRead, kOneKey, RunStrLen},
      {"getrange", 4, kRead, kOneKey, RunGetRange},
      {"setrange", 4, kWrite, kOneKey, RunSetRange},
  };
  return kRows;
}

}  // namespace kv739::redis

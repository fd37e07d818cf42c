// Commands on hashes. A hash is one value, and goes with its last field.
#include <cmath>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "server/frontend/redis/commands/arithmetic.h"
#include "server/frontend/redis/commands/command.h"
#include "server/frontend/redis/commands/pattern.h"
#include "server/frontend/redis/engine/key_context.h"

namespace kv739::redis {
namespace {

// A missing key is an empty hash. Null after replying with an error.
const Hash* HashOf(const KeyContext& c, const Value* value) {
  static const Hash* const empty = new Hash;
  if (!c.CheckHash(value)) return nullptr;
  return value == nullptr ? empty : &*value->hash;
}
const Hash* PeekHash(KeyContext& c) {
  return HashOf(c, c.keys().Peek(c.Key(1)));
}
const Hash* ReadHashToSet(KeyContext& c) {
  return c.CheckNewKey(1) ? HashOf(c, c.keys().Read(c.Key(1))) : nullptr;
}

// Sets the fields and values that alternate in `words`. Returns how many fields
// are new, or none after replying that the hash would be too large.
std::optional<int64_t> SetFields(KeyContext& c, const Hash& old,
                                 absl::Span<const std::string> words) {
  absl::flat_hash_map<absl::string_view, size_t> sizes;
  for (size_t n = 0; n < words.size(); n += 2) {
    sizes[words[n]] = words[n + 1].size();
  }
  size_t bytes = old.bytes();
  for (const auto& [field, size] : sizes) {
    bytes += kv::HashFieldBytes(field.size(), size);
    if (const auto value = old.Find(field)) {
      bytes -= kv::HashFieldBytes(field.size(), value->size());
    }
  }
  if (!c.CheckValueSize(bytes)) return std::nullopt;
  std::optional<Hash>& hash = c.keys().Modify(c.Key(1)).hash;
  if (!hash) hash.emplace();
  int64_t added = 0;
  for (size_t n = 0; n < words.size(); n += 2) {
    if (hash->Set(words[n], words[n + 1])) ++added;
  }
  return added;
}

std::optional<int64_t> SetGivenFields(KeyContext& c) {
  if (c.size() % 2 != 0) {
    c.reply().Error(WrongArity(c.name()));
    return std::nullopt;
  }
  const Hash* const hash = ReadHashToSet(c);
  if (hash == nullptr) return std::nullopt;
  return SetFields(c, *hash,
                   absl::MakeConstSpan(c.call().arguments).subspan(2));
}

void RunHSet(KeyContext& c) {
  if (const auto added = SetGivenFields(c)) c.reply().Integer(*added);
}

void RunHMSet(KeyContext& c) {
  if (SetGivenFields(c)) c.reply().Ok();
}

void RunHSetNx(KeyContext& c) {
  const Hash* const hash = ReadHashToSet(c);
  if (hash == nullptr) return;
  if (hash->Find(c[2])) return c.reply().Integer(0);
  RunHSet(c);
}

void RunHDel(KeyContext& c) {
  const std::string key = c.Key(1);
  const Hash* hash = HashOf(c, c.keys().Read(key));
  if (hash == nullptr) return;
  int64_t erased = 0;
  for (size_t n = 2; n < c.size(); ++n) {
    if (!hash->Find(c[n])) continue;
    Hash& changed = *c.keys().Modify(key).hash;
    changed.Erase(c[n]);
    hash = &changed;
    ++erased;
  }
  if (erased > 0 && hash->size() == 0) c.keys().Delete(key);
  c.reply().Integer(erased);
}

void RunHIncrBy(KeyContext& c) {
  int64_t delta = 0;
  if (!c.ReadInteger(3, &delta)) return;
  const Hash* const hash = ReadHashToSet(c);
  if (hash == nullptr) return;
  const std::optional<absl::string_view> old = hash->Find(c[2]);
  const std::optional<int64_t> before = !old ? 0 : ParseInteger(*old);
  if (!before) return c.reply().Error("ERR hash value is not an integer");
  const std::optional<int64_t> after = AddIntegers(*before, delta, c.reply());
  if (after && SetFields(c, *hash, {c[2], absl::StrCat(*after)})) {
    c.reply().Integer(*after);
  }
}

void RunHIncrByFloat(KeyContext& c) {
  const std::optional<long double> delta = ParseFloat(c[3]);
  if (!delta) return c.reply().Error(kNotAFloat);
  if (std::isinf(*delta))
    return c.reply().Error("ERR value is NaN or Infinity");
  const Hash* const hash = ReadHashToSet(c);
  if (hash == nullptr) return;
  const std::optional<absl::string_view> old = hash->Find(c[2]);
  const std::optional<long double> before = !old ? 0 : ParseFloat(*old);
  if (!before) return c.reply().Error("ERR hash value is not a float");
  const std::optional<std::string> after =
      AddFloats(*before, *delta, c.reply());
  if (after && SetFields(c, *hash, {c[2], *after})) c.reply().Bulk(*after);
}

void ReplyWithField(Reply& reply, std::optional<absl::string_view> value) {
  value ? reply.Bulk(*value) : reply.Null();
}

void RunHGet(KeyContext& c) {
  if (const Hash* const hash = PeekHash(c)) {
    ReplyWithField(c.reply(), hash->Find(c[2]));
  }
}

void RunHMGet(KeyContext& c) {
  const Hash* const hash = PeekHash(c);
  if (hash == nullptr) return;
  c.reply().Array(c.size() - 2);
  for (size_t n = 2; n < c.size(); ++n) {
    ReplyWithField(c.reply(), hash->Find(c[n]));
  }
}

template <bool kFields, bool kValues>
void RunHGetAll(KeyContext& c) {
  const Hash* const hash = PeekHash(c);
  if (hash == nullptr) return;
  Reply& reply = c.reply();
  kFields&& kValues ? reply.Map(hash->size()) : reply.Array(hash->size());
  hash->ForEach([&reply](absl::string_view field, absl::string_view value) {
    if (kFields) reply.Bulk(field);
    if (kValues) reply.Bulk(value);
  });
}

void RunHExists(KeyContext& c) {
  if (const Hash* const hash = PeekHash(c)) {
    c.reply().Integer(hash->Find(c[2]) ? 1 : 0);
  }
}

void RunHLen(KeyContext& c) {
  if (const Hash* const hash = PeekHash(c)) {
    c.reply().Integer(static_cast<int64_t>(hash->size()));
  }
}

void RunHStrLen(KeyContext& c) {
  const Hash* const hash = PeekHash(c);
  if (hash == nullptr) return;
  c.reply().Integer(static_cast<int64_t>(hash->Find(c[2]).value_or("").size()));
}

// The pattern of HSCAN, or none after replying with an error.
std::optional<absl::string_view> ParseHashScanOptions(const KeyContext& c) {
  absl::string_view pattern = "*";
  for (size_t n = 3; n < c.size(); n += 2) {
    const bool has_value = n + 1 < c.size();
    int64_t count = 0;
    if (has_value && c.Is(n, "match")) {
      pattern = c[n + 1];
      continue;
    }
    if (has_value && c.Is(n, "count") && !c.ReadInteger(n + 1, &count)) {
      return std::nullopt;
    }
    if (count < 1) {
      c.reply().Error(kSyntaxError);
      return std::nullopt;
    }
  }
  return pattern;
}

// Returns the whole hash in one call.
void RunHScan(KeyContext& c) {
  if (uint64_t cursor = 0; !absl::SimpleAtoi(c[2], &cursor))
    return c.reply().Error("ERR invalid cursor");
  const Hash* const hash = PeekHash(c);
  if (hash == nullptr) return;
  const std::optional<absl::string_view> pattern =
      hash->size() == 0 ? "*" : ParseHashScanOptions(c);
  if (!pattern) return;
  absl::StatusOr<Pattern> parsed = Pattern::Parse(*pattern);
  if (!parsed.ok()) return c.reply().Error(parsed.status().message());
  std::vector<absl::string_view> words;
  hash->ForEach([&](absl::string_view field, absl::string_view value) {
    if (parsed->Matches(field)) words.insert(words.end(), {field, value});
  });
  c.reply().Array(2);
  c.reply().Bulk("0");
  c.reply().Array(words.size());
  for (const absl::string_view word : words) c.reply().Bulk(word);
}

}  // namespace

absl::Span<const Command> HashCommands() {
  using enum Command::Flag;
  static constexpr Command kRows[] = {
      {"hset", -4, kWrite, kOneKey, RunHSet},
      {"hmset", -4, kWrite, kOneKey, RunHMSet},
      {"hsetnx", 4, kWrite, kOneKey, RunHSetNx},
      {"hdel", -3, kWrite, kOneKey, RunHDel},
      {"hincrby", 4, kWrite, kOneKey, RunHIncrBy},
      {"hincrbyfloat", 4, kWrite, kOneKey, RunHIncrByFloat},
      {"hget", 3, kRead, kOneKey, RunHGet},
      {"hmget", -3, kRead, kOneKey, RunHMGet},
      {"hgetall", 2, kRead, kOneKey, RunHGetAll<true, true>},
      {"hkeys", 2, kRead, kOneKey, RunHGetAll<true, false>},
      {"hvals", 2, kRead, kOneKey, RunHGetAll<false, true>},
      {"hexists", 3, kRead, kOneKey, RunHExists},
      {"hlen", 2, kRead, kOneKey, RunHLen},
      {"hstrlen", 3, kRead, kOneKey, RunHStrLen},
      {"hscan", -3, kRead, kOneKey, RunHScan},
  };
  return kRows;
}

}  // namespace kv739::redis

// INCR and the other counters. They keep the time to live.
#include <optional>
#include <string>

#include "absl/strings/str_cat.h"
#include "server/redis/commands/arithmetic.h"
#include "server/redis/commands/command.h"
#include "server/redis/workspace/key_context.h"

namespace kv739::redis {
namespace {

void AddToCounter(KeyContext& c, int64_t delta) {
  if (!c.CheckNewKey(1)) return;
  const std::string key = c.Key(1);
  if (c.keys().DeferIncrement(key, delta)) return;
  const Value* const old = c.keys().Read(key);
  if (!c.CheckString(old)) return;
  const std::optional<int64_t> before =
      old == nullptr ? 0 : ParseInteger(old->string);
  if (!before) return c.reply().Error(kNotAnInteger);
  const std::optional<int64_t> after = AddIntegers(*before, delta, c.reply());
  if (!after) return;
  c.keys().Modify(key).string = absl::StrCat(*after);
  c.reply().Integer(*after);
}

void RunIncr(KeyContext& c) { AddToCounter(c, 1); }
void RunDecr(KeyContext& c) { AddToCounter(c, -1); }

void RunIncrBy(KeyContext& c) {
  int64_t delta = 0;
  if (c.ReadInteger(2, &delta)) AddToCounter(c, delta);
}

void RunDecrBy(KeyContext& c) {
  int64_t delta = 0;
  if (!c.ReadInteger(2, &delta)) return;
  if (delta == INT64_MIN)
    return c.reply().Error("ERR decrement would overflow");
  AddToCounter(c, -delta);
}

void RunIncrByFloat(KeyContext& c) {
  if (!c.CheckNewKey(1)) return;
  const std::string key = c.Key(1);
  const Value* const old = c.keys().Read(key);
  if (!c.CheckString(old)) return;
  const std::optional<long double> before =
      old == nullptr ? 0 : ParseFloat(old->string);
  const std::optional<long double> delta = ParseFloat(c[2]);
  if (!before || !delta) return c.reply().Error(kNotAFloat);
  const std::optional<std::string> after =
      AddFloats(*before, *delta, c.reply());
  if (!after) return;
  c.keys().Modify(key).string = *after;
  c.reply().Bulk(*after);
}

}  // namespace

absl::Span<const Command> CounterCommands() {
  using enum Command::Flag;
  static constexpr Command kRows[] = {
      {"incr", 2, kWrite, kOneKey, RunIncr},
      {"decr", 2, kWrite, kOneKey, RunDecr},
      {"incrby", 3, kWrite, kOneKey, RunIncrBy},
      {"decrby", 3, kWrite, kOneKey, RunDecrBy},
      {"incrbyfloat", 3, kWrite, kOneKey, RunIncrByFloat},
  };
  return kRows;
}

}  // namespace kv739::redis

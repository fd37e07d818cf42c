// The commands on lists that may block, and their forms that do not.
#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "server/redis/commands/command.h"
#include "server/redis/commands/held_elements.h"
#include "server/redis/commands/list_commands.h"

namespace kv739::redis {
namespace {

// Replies with the key and one element, or with `count` an array of them.
void PopFromLists(KeyContext& c, size_t first, size_t end, bool right,
                  std::optional<uint64_t> count) {
  PopFromAny(c, first, end, right ? Origin::kRight : Origin::kLeft,
             [&](size_t n, Collection& list) {
               const uint64_t wanted = std::min(count.value_or(1), list.size());
               const uint64_t rank = right ? list.size() - wanted : 0;
               std::vector<std::string> elements;
               c.reply().Array(2);
               c.reply().Bulk(c[n]);
               if (count) c.reply().Array(wanted);
               list.Visit({.first = rank, .count = wanted, .reverse = right},
                          [&](absl::string_view, absl::string_view element) {
                            c.reply().Bulk(elements.emplace_back(element));
                            return !c.reply().overflowed();
                          });
               list.Erase(Collection::kMain, rank, wanted);
               return elements;
             });
}

template <Side kSide>
void RunBlockingPop(KeyContext& c) {
  if (ReadTimeout(c, c.size() - 1))
    PopFromLists(c, 1, c.size() - 1, kSide == Side::kRight, {});
}

void RunLMPop(KeyContext& c) {
  MultiPop pop;
  if (pop.Read(c, "left", "right"))
    PopFromLists(c, pop.first, pop.end, pop.from_back, pop.count);
}

void MoveElement(KeyContext& c, Side from, Side to) {
  const auto take = [&](size_t /*n*/, Collection& source) {
    if (source.size() == 0) return false;
    Collection* const target = c.OpenToAdd(2, ValueType::kList);
    if (target == nullptr) return true;
    std::string element = PopElement(source, from);
    c.reply().Bulk(element);
    PushElement(*target, to, std::move(element));
    return true;
  };
  c.keys().Prefetch(c.Key(2));
  if (!TakeOrAwait(c, 1, 2, ValueType::kList, take)) c.reply().Null();
}

template <bool kBlocking>
void RunLMove(KeyContext& c) {
  Side from = Side::kLeft;
  Side to = Side::kLeft;
  if (ReadSide(c, 3, &from) && ReadSide(c, 4, &to) &&
      (!kBlocking || ReadTimeout(c, 5))) {
    MoveElement(c, from, to);
  }
}

template <bool kBlocking>
void RunRPopLPush(KeyContext& c) {
  if (!kBlocking || ReadTimeout(c, 3))
    MoveElement(c, Side::kRight, Side::kLeft);
}

}  // namespace

absl::Span<const Command> BlockingListCommands() {
  using enum Command::Flag;
  constexpr uint16_t kPops = kWrite | kRemoves | kBlocks;
  static constexpr Command kRows[] = {
      {"blpop", -3, kPops, {1, -2, 1}, RunBlockingPop<Side::kLeft>},
      {"brpop", -3, kPops, {1, -2, 1}, RunBlockingPop<Side::kRight>},
      {"lmpop", -4, kWrite | kRemoves, {2, 2, 1}, RunLMPop},
      {"blmpop", -5, kPops, {3, 3, 1}, RunLMPop},
      {"lmove", 5, kWrite, {1, 2, 1}, RunLMove<false>},
      {"blmove", 6, kWrite | kBlocks, {1, 2, 1}, RunLMove<true>},
      {"rpoplpush", 3, kWrite, {1, 2, 1}, RunRPopLPush<false>},
      {"brpoplpush", 4, kWrite | kBlocks, {1, 2, 1}, RunRPopLPush<true>},
  };
  return kRows;
}

}  // namespace kv739::redis

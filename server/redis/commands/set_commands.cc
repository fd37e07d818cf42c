// Commands on one set, and SMOVE.
#include <vector>

#include "server/redis/commands/collection_commands.h"
#include "server/redis/commands/command.h"

namespace kv739::redis {
namespace {

void RunSAdd(KeyContext& c) {
  Collection* const set = c.OpenToAdd(1, ValueType::kSet);
  if (set == nullptr || !CheckElementSizes(c, 2)) return;
  int64_t added = 0;
  for (size_t n = 2; n < c.size(); ++n) added += kv::PutMember(*set, c[n]);
  c.reply().Integer(added);
}

void RunSRem(KeyContext& c) {
  Collection* const set = c.Open(1, ValueType::kSet);
  if (set == nullptr) return;
  int64_t erased = 0;
  for (size_t n = 2; n < c.size(); ++n) erased += kv::EraseMember(*set, c[n]);
  c.reply().Integer(erased);
}

template <bool kMany>
void RunSIsMember(KeyContext& c) {
  Collection* const set = c.Open(1, ValueType::kSet);
  if (set == nullptr) return;
  if (kMany) c.reply().Array(c.size() - 2);
  for (size_t n = 2; n < c.size(); ++n) {
    c.reply().Integer(kv::FindMember(*set, c[n]) ? 1 : 0);
  }
}

void AddSetMembers(const KeyContext& c, Collection& set,
                   Collection::Span span) {
  kv::VisitMembers(set, span,
                   [&c](absl::string_view member, absl::string_view) {
                     c.reply().Bulk(member);
                     return !c.reply().overflowed();
                   });
}

void RunSMembers(KeyContext& c) {
  Collection* const set = c.Open(1, ValueType::kSet);
  if (set == nullptr) return;
  c.reply().Set(set->size());
  AddSetMembers(c, *set, {});
}

void RunSPop(KeyContext& c) {
  if (c.size() > 3) return c.reply().Error(kSyntaxError);
  int64_t count = 1;
  if (c.size() == 3 && !c.ReadAtLeast(2, 0, kMustBePositive, &count)) return;
  Collection* const set = c.Open(1, ValueType::kSet);
  if (set == nullptr) return;
  if (c.size() == 3 && static_cast<uint64_t>(count) >= set->size()) {
    RunSMembers(c);
    return c.keys().Delete(c.Key(1));
  }
  const std::vector<uint64_t> ranks = DrawRanks(c, set->size(), count);
  if (c.size() == 3) {
    c.reply().Set(ranks.size());
  } else if (ranks.empty()) {
    c.reply().Null();
  }
  for (auto rank = ranks.rbegin(); rank != ranks.rend(); ++rank) {
    AddSetMembers(c, *set, {.first = *rank, .count = 1});
    set->Erase(Collection::kMain, *rank);
  }
}

void RunSMove(KeyContext& c) {
  c.keys().Prefetch(c.Key(2));
  if (c.keys().Read(c.Key(1)) == nullptr) return c.reply().Integer(0);
  Collection* const from = c.Open(1, ValueType::kSet);
  Collection* const to = from ? c.OpenToAdd(2, ValueType::kSet) : nullptr;
  if (to == nullptr) return;
  const bool found = kv::FindMember(*from, c[3]).has_value();
  if (found && from != to) {
    kv::EraseMember(*from, c[3]);
    kv::PutMember(*to, c[3]);
  }
  c.reply().Integer(found ? 1 : 0);
}

void RunSCard(KeyContext& c) { ReplyWithSize(c, ValueType::kSet); }
void RunSScan(KeyContext& c) { ScanCollection(c, ValueType::kSet); }
void RunSRandMember(KeyContext& c) { SampleCollection(c, ValueType::kSet, ""); }

}  // namespace

absl::Span<const Command> SetCommands() {
  using enum Command::Flag;
  static constexpr Command kRows[] = {
      {"sadd", -3, kWrite, kOneKey, RunSAdd},
      {"srem", -3, kWrite | kRemoves, kOneKey, RunSRem},
      {"scard", 2, kRead, kOneKey, RunSCard},
      {"sismember", 3, kRead, kOneKey, RunSIsMember<false>},
      {"smismember", -3, kRead, kOneKey, RunSIsMember<true>},
      {"smembers", 2, kRead, kOneKey, RunSMembers},
      {"sscan", -3, kRead | kResumable, kOneKey, RunSScan},
      {"spop", -2, kWrite | kRemoves, kOneKey, RunSPop},
      {"srandmember", -2, kRead, kOneKey, RunSRandMember},
      {"smove", 4, kWrite, {1, 2, 1}, RunSMove},
  };
  return kRows;
}

}  // namespace kv739::redis

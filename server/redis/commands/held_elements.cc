// Held elements are in a hidden collection of their key. The order of each is
// its time, its attempt, its number in that attempt, and its origin. The root
// is created with the longest time to live, so what has passed of that is a
// time on the slot's clock.
#include "server/redis/commands/held_elements.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/match.h"
#include "kv/base/page_key.h"
#include "raft/planted.h"
#include "server/redis/commands/command.h"
#include "server/redis/commands/list_commands.h"

namespace kv739::redis {
namespace {

ValueType TypeOfHeld(absl::string_view order) {
  return absl::EndsWith(order, "z") ? ValueType::kSortedSet : ValueType::kList;
}

class HeldElements {
 public:
  HeldElements(KeyContext* c, const std::string& key)
      : c_(*c),
        key_(key),
        root_(kv::HeldRootOf(key)),
        all_(c->keys().Open(root_, ValueType::kStream, c->Random())),
        ttl_ms_(c->keys().ReadTtl(root_)) {}

  // Those whose server has had enough time to deliver them, as many as fit into
  // one transaction, even if each of them changes pages of its own.
  void PutBackOverdue(ValueType type) {
    if (all_ == nullptr || now() < kHeldMs) return;
    const uint64_t overdue = all_->UpperBound(
        Collection::kMain, kv::StreamId{now() - kHeldMs, UINT64_MAX}.Order());
    const uint64_t most_elements =
        c_.keys().max_written_bytes() / (4 * kv::kPageBytes);
    const size_t most_bytes = c_.keys().max_written_bytes() / 8;
    uint64_t count = 0;
    size_t bytes = 0;
    all_->Visit({.count = std::min(overdue, most_elements)},
                [&](absl::string_view order, absl::string_view element) {
                  ++count;
                  if (TypeOfHeld(order) == type) bytes += element.size();
                  return bytes < most_bytes;
                });
    while (count-- > 0) {
      if (TypeOfHeld(all_->OrderAt(count)) == type) PutBack(count);
    }
  }

  // Returns what their orders begin with. Collections are invalid afterwards.
  std::string Hold(Origin origin, std::vector<std::string> elements) {
    std::string start = kv::StreamId{now(), c_.call().seed}.Order();
    if (all_ == nullptr || KV739_PLANTED(Y5_popped_element_is_not_held))
      return start;
    const uint64_t first = all_->LowerBound(Collection::kMain, start);
    for (size_t n = 0; n < elements.size(); ++n) {
      std::string order = start;
      kv::AppendBigEndian64(&order, n);
      order.push_back(static_cast<char>(origin));
      all_->Insert(Collection::kMain, first + n, order, std::move(elements[n]));
    }
    c_.keys().EndCommand();
    if (!ttl_ms_) c_.keys().SetTtl(root_, kv::kMaxTtl);
    return start;
  }

  void Settle(const std::string& start, bool returns) {
    if (all_ == nullptr) return;
    const uint64_t first = all_->LowerBound(Collection::kMain, start);
    uint64_t end = all_->UpperBound(Collection::kMain, start + '\xff');
    if (!returns)
      all_->Erase(Collection::kMain, first, end - std::min(first, end));
    while (returns && end > first) PutBack(--end);
  }

 private:
  // It stays held while the key has another type. A member that was added again
  // keeps its new score.
  void PutBack(uint64_t rank) {
    const std::string order = all_->OrderAt(rank);
    std::string element = all_->DataAt(rank);
    Collection* const target =
        c_.keys().Open(key_, TypeOfHeld(order), c_.Random());
    if (target == nullptr) return;
    if (target->type() == ValueType::kList) {
      PushElement(*target,
                  absl::EndsWith(order, "l") ? Side::kLeft : Side::kRight,
                  std::move(element));
    } else if (const absl::string_view member =
                   absl::ClippedSubstr(element, sizeof(double));
               !kv::FindMember(*target, member)) {
      kv::PutScore(*target, member, kv::ScoreOfValue(element));
    }
    all_->Erase(Collection::kMain, rank);
  }

  kv::Millis now() const {
    return kv::kMaxTtl - std::min(ttl_ms_.value_or(kv::kMaxTtl), kv::kMaxTtl);
  }

  KeyContext& c_;
  const std::string key_;
  const std::string root_;
  Collection* const all_;
  const std::optional<kv::Millis> ttl_ms_;
};

}  // namespace

void PopFromAny(KeyContext& c, size_t first, size_t end, Origin origin,
                Pop pop) {
  Attempt* const attempt = c.call().attempt.get();
  const EngineOptions& options = *c.pass().options;
  const bool is_sorted = origin == Origin::kSorted;
  const auto take = [&](size_t n, Collection& all) {
    std::optional<HeldElements> held;
    if (attempt != nullptr) {
      held.emplace(&c, c.Key(n)).PutBackOverdue(all.type());
    }
    if (all.size() == 0) return false;
    std::vector<std::string> elements = pop(n, all);
    if (held && options.holds_popped)
      attempt->held = {c.Key(n), held->Hold(origin, std::move(elements))};
    return true;
  };
  if (!TakeOrAwait(c, first, end,
                   is_sorted ? ValueType::kSortedSet : ValueType::kList,
                   take)) {
    c.reply().NullArray();
  }
}

bool MultiPop::Read(const KeyContext& c, const char* front, const char* back) {
  const bool blocks = c.call().command->Has(Command::kBlocks);
  first = blocks ? 3 : 2;
  int64_t keys = 0;
  if (!c.ReadAtLeast(first - 1, 1, "ERR numkeys should be greater than 0",
                     &keys))
    return false;
  end = first + keys;
  from_back = end < c.size() && c.Is(end, back);
  if (end >= c.size() || (!from_back && !c.Is(end, front)))
    return c.Fail(kSyntaxError);
  const bool has_count = end + 2 < c.size() && c.Is(end + 1, "count");
  if (has_count &&
      !c.ReadAtLeast(end + 2, 1, "ERR count should be greater than 0", &count))
    return false;
  if (c.size() != end + (has_count ? 3 : 1)) return c.Fail(kSyntaxError);
  return !blocks || ReadTimeout(c, 1);
}

void SettleHeldElements(KeyContext& c) {
  HeldElements held(&c, c[1]);
  for (size_t n = c.size(); n > 2; n -= 2)
    held.Settle(c[n - 2], c[n - 1] == "1");
  c.reply().Ok();
}

}  // namespace kv739::redis

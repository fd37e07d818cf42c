// The commands on lists that may block, and their forms that do not.
//
// A blocking pop leaves its elements in the list's held root until the client
// has received them. The order of a held element is its time, its attempt, its
// number in that attempt, and its side. The root is created with the longest
// time to live, so what has passed of that is a time on the slot's clock.
#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "kv/base/page_key.h"
#include "raft/planted.h"
#include "server/redis/commands/command.h"
#include "server/redis/commands/list_commands.h"

namespace kv739::redis {
namespace {

constexpr kv::Millis kHeldMs = 30'000;

class HeldElements {
 public:
  HeldElements(KeyContext* c, const std::string& list)
      : keys_(c->keys()),
        key_(kv::HeldRootOf(list)),
        all_(keys_.Open(key_, ValueType::kStream, c->Random())),
        ttl_ms_(keys_.ReadTtl(key_)) {}

  // The oldest, if its server has had enough time to deliver it.
  std::optional<std::string> TakeOverdue() {
    if (all_ == nullptr || all_->size() == 0 ||
        kv::StreamId::OfOrder(all_->OrderAt(0)).ms + kHeldMs > now()) {
      return std::nullopt;
    }
    std::string element = all_->DataAt(0);
    all_->Erase(Collection::kMain, 0);
    return element;
  }

  // Returns what their orders begin with. Collections are invalid afterwards.
  std::string Hold(uint64_t attempt, Side side,
                   const std::vector<std::string>& elements) {
    std::string start = kv::StreamId{now(), attempt}.Order();
    if (all_ == nullptr || KV739_PLANTED(Y5_popped_element_is_not_held))
      return start;
    const uint64_t first = all_->LowerBound(Collection::kMain, start);
    for (size_t n = 0; n < elements.size(); ++n) {
      std::string order = start;
      kv::AppendBigEndian64(&order, n);
      order.push_back(static_cast<char>(side));
      all_->Insert(Collection::kMain, first + n, std::move(order), elements[n]);
    }
    keys_.EndCommand();
    if (!ttl_ms_) keys_.SetTtl(key_, kv::kMaxTtl);
    return start;
  }

  // With `list`, the elements return to where they were popped.
  void Remove(const std::string& start, Collection* list) {
    if (all_ == nullptr) return;
    const uint64_t first = all_->LowerBound(Collection::kMain, start);
    const uint64_t end = all_->UpperBound(Collection::kMain, start + '\xff');
    const uint64_t count = end - std::min(first, end);
    if (list != nullptr) {
      all_->Visit({.first = first, .count = count, .reverse = true},
                  [list](absl::string_view order, absl::string_view element) {
                    PushElement(
                        *list,
                        absl::EndsWith(order, "l") ? Side::kLeft : Side::kRight,
                        std::string(element));
                    return true;
                  });
    }
    all_->Erase(Collection::kMain, first, count);
  }

 private:
  kv::Millis now() const {
    return kv::kMaxTtl - std::min(ttl_ms_.value_or(kv::kMaxTtl), kv::kMaxTtl);
  }

  Workspace& keys_;
  const std::string key_;
  Collection* const all_;
  const std::optional<kv::Millis> ttl_ms_;
};

// Replies with the key and one element, or with `count` an array of them.
void PopFromAny(KeyContext& c, size_t first, size_t end, Side side,
                std::optional<uint64_t> count) {
  Attempt* const attempt = c.call().attempt.get();
  const auto take = [&](size_t n, Collection& list) {
    std::optional<HeldElements> held;
    std::vector<std::string> elements;
    if (attempt != nullptr && c.pass().options->HasCollections()) {
      std::optional<std::string> overdue =
          held.emplace(&c, c.Key(n)).TakeOverdue();
      if (overdue) elements.push_back(*std::move(overdue));
    }
    const uint64_t wanted =
        std::min(count.value_or(1) - elements.size(), list.size());
    const bool left = side == Side::kLeft;
    const uint64_t rank = left ? 0 : list.size() - wanted;
    if (wanted == 0 && elements.empty()) return false;
    list.Visit({.first = rank, .count = wanted, .reverse = !left},
               [&elements](absl::string_view, absl::string_view element) {
                 elements.emplace_back(element);
                 return true;
               });
    list.Erase(Collection::kMain, rank, wanted);
    c.reply().Array(2);
    c.reply().Bulk(c[n]);
    if (count) c.reply().Array(elements.size());
    for (const std::string& element : elements) c.reply().Bulk(element);
    if (held && c.pass().options->holds_popped) {
      attempt->held = {c.Key(n), held->Hold(c.call().seed, side, elements)};
    }
    return true;
  };
  if (!TakeOrAwait(c, first, end, ValueType::kList, take))
    c.reply().NullArray();
}

template <Side kSide>
void RunBlockingPop(KeyContext& c) {
  if (ReadTimeout(c, c.size() - 1)) PopFromAny(c, 1, c.size() - 1, kSide, {});
}

// LMPOP, and BLMPOP with its timeout in front.
template <bool kBlocking>
void RunLMPop(KeyContext& c) {
  constexpr size_t kFirstKey = kBlocking ? 3 : 2;
  int64_t keys = 0;
  if (!c.ReadAtLeast(kFirstKey - 1, 1, "ERR numkeys should be greater than 0",
                     &keys)) {
    return;
  }
  const size_t end = kFirstKey + keys;
  if (end >= c.size()) return c.reply().Error(kSyntaxError);
  Side side = Side::kLeft;
  int64_t count = 1;
  if (!ReadSide(c, end, &side)) return;
  const bool has_count = end + 2 < c.size() && c.Is(end + 1, "count");
  if (has_count &&
      !c.ReadAtLeast(end + 2, 1, "ERR count should be greater than 0",
                     &count)) {
    return;
  }
  if (c.size() != end + (has_count ? 3 : 1))
    return c.reply().Error(kSyntaxError);
  if (!kBlocking || ReadTimeout(c, 1))
    PopFromAny(c, kFirstKey, end, side, count);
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

void SettleHeldElements(KeyContext& c) {
  HeldElements held(&c, c[1]);
  for (size_t n = c.size(); n > 2; n -= 2) {
    const bool returns = c[n - 1] == "1";
    Collection* const list =
        returns ? c.keys().Open(c[1], ValueType::kList, c.Random()) : nullptr;
    // It stays held while the key has another type.
    if (!returns || list != nullptr) held.Remove(c[n - 2], list);
  }
  c.reply().Ok();
}

absl::Span<const Command> BlockingListCommands() {
  using enum Command::Flag;
  constexpr uint16_t kPops = kWrite | kRemoves | kBlocks;
  static constexpr Command kRows[] = {
      {"blpop", -3, kPops, {1, -2, 1}, RunBlockingPop<Side::kLeft>},
      {"brpop", -3, kPops, {1, -2, 1}, RunBlockingPop<Side::kRight>},
      {"lmpop", -4, kWrite | kRemoves, {2, 2, 1}, RunLMPop<false>},
      {"blmpop", -5, kPops, {3, 3, 1}, RunLMPop<true>},
      {"lmove", 5, kWrite, {1, 2, 1}, RunLMove<false>},
      {"blmove", 6, kWrite | kBlocks, {1, 2, 1}, RunLMove<true>},
      {"rpoplpush", 3, kWrite, {1, 2, 1}, RunRPopLPush<false>},
      {"brpoplpush", 4, kWrite | kBlocks, {1, 2, 1}, RunRPopLPush<true>},
  };
  return kRows;
}

}  // namespace kv739::redis

// Searching and visiting the elements of a collection.
#include <algorithm>

#include "kv/collection/collection.h"

namespace kv739::kv {
namespace {

constexpr size_t kMostBytesAhead = 4 << 20;
constexpr size_t kWorkPerElement = 64;

// Removes the elements that were passed, in the span's direction.
void SkipElements(Collection::Span* span, uint64_t count) {
  count = std::min(count, span->count);
  span->count -= count;
  if (!span->reverse) span->first += count;
}

uint64_t NextRank(const Collection::Span& span) {
  return span.reverse ? span.first + span.count - 1 : span.first;
}

}  // namespace

uint64_t Collection::LowerBound(Tree tree, absl::string_view order) {
  return Bound(tree, order, /*upper=*/false);
}

uint64_t Collection::UpperBound(Tree tree, absl::string_view order) {
  return Bound(tree, order, /*upper=*/true);
}

std::pair<uint64_t, uint64_t> Collection::EqualRange(Tree tree,
                                                     absl::string_view order) {
  uint64_t rank = 0;
  if (!pages_.CountWork(kWorkPerElement)) return {rank, rank};
  for (const Node* node = &trees_[tree]; node != nullptr;) {
    const size_t before = node->Bound(order, /*upper=*/false);
    size_t end = before;
    while (end < node->size() && (*node)[end].order == order) ++end;
    if (node->level() == 0) return {rank + before, rank + end};
    // A child begins with this order, and the one before may end with it.
    if (end > before) return {LowerBound(tree, order), UpperBound(tree, order)};
    if (before == 0) break;
    rank += node->CountBefore(before - 1);
    node = ReadChild(*node, before - 1);
  }
  return {rank, rank};
}

uint64_t Collection::Bound(Tree tree, absl::string_view order, bool upper) {
  uint64_t rank = 0;
  if (!pages_.CountWork(kWorkPerElement)) return rank;
  for (const Node* node = &trees_[tree]; node != nullptr;) {
    const size_t before = node->Bound(order, upper);
    if (node->level() == 0 || before == 0) return rank + before;
    rank += node->CountBefore(before - 1);
    node = ReadChild(*node, before - 1);
  }
  return rank;
}

Collection::Leaf Collection::Locate(Tree tree, uint64_t rank, bool waits) {
  Leaf leaf{&trees_[tree], 0, trees_[tree].count()};
  for (uint64_t rest = rank; leaf.node != nullptr && leaf.node->level() > 0;) {
    const size_t n = leaf.node->FindChild(&rest);
    leaf = {ReadChild(*leaf.node, n, waits), rank - rest,
            (*leaf.node)[n].count};
  }
  return leaf;
}

// Asks for the missing pages within about `bytes`, without waiting.
void Collection::Prefetch(Span span, size_t bytes) {
  for (size_t seen = 0; span.count > 0 && seen < bytes; seen += page_bytes_) {
    if (!pages_.CountWork(page_bytes_)) return;
    const uint64_t rank = NextRank(span);
    const Leaf leaf = Locate(span.tree, rank, /*waits=*/false);
    const uint64_t count =
        std::min(span.count, span.reverse ? rank + 1 - leaf.first
                                          : leaf.first + leaf.count - rank);
    for (uint64_t n = 0;
         leaf.node != nullptr && !span.skips_large && n < count && seen < bytes;
         ++n) {
      const Entry element =
          (*leaf.node)[(span.reverse ? rank - n : rank + n) - leaf.first];
      ReadData(element, /*waits=*/false);
      seen += std::min<uint64_t>(element.count, kMaxValueBytes);
    }
    SkipElements(&span, count);
  }
}

// Searches, and many pops in a row, double what they read with each request.
void Collection::ReadAhead(const Span& rest) {
  if (!rest.searches) Prefetch(rest, kMostBytesAhead);
  if (type() != ValueType::kList && rest.tree != kByScore) return;
  Span beyond = rest;
  beyond.first = rest.reverse ? 0 : rest.first;
  beyond.count = rest.reverse ? rest.first + rest.count
                              : trees_[rest.tree].count() - rest.first;
  Prefetch(beyond, std::min(visited_bytes_, kMostBytesAhead));
}

void Collection::Visit(Span span, Visitor visit) {
  if (!pages_.CountWork(kWorkPerElement)) return;
  const uint64_t all = trees_[span.tree].count();
  span.count = std::min(span.count, all - std::min(all, span.first));
  Leaf leaf;
  for (; span.count > 0; SkipElements(&span, 1)) {
    const uint64_t rank = NextRank(span);
    if (rank - leaf.first >= leaf.count) {
      leaf = Locate(span.tree, rank, /*waits=*/false);
      while (leaf.node == nullptr) {
        ReadAhead(span);
        if (!fault_.empty() || !pages_.AwaitPages()) return;
        leaf = Locate(span.tree, rank, /*waits=*/true);
      }
    }
    const Entry element = (*leaf.node)[rank - leaf.first];
    std::optional<absl::string_view> data =
        span.skips_large ? element.data : ReadData(element, /*waits=*/false);
    if (!data) {
      ReadAhead(span);
      data = ReadData(element, /*waits=*/true);
      if (!data) return;
    }
    visited_bytes_ += element.order.size() + data->size() + 1;
    if (!pages_.CountWork(kWorkPerElement + data->size()) ||
        !visit(element.order, *data)) {
      return;
    }
  }
}

std::string Collection::DataAt(uint64_t rank, Tree tree) {
  std::string found;
  Visit({tree, rank, 1}, [&found](absl::string_view, absl::string_view data) {
    found = std::string(data);
    return true;
  });
  return found;
}

std::string Collection::OrderAt(uint64_t rank, Tree tree) {
  std::string found;
  Visit({.tree = tree, .first = rank, .count = 1, .skips_large = true},
        [&found](absl::string_view order, absl::string_view) {
          found = std::string(order);
          return true;
        });
  return found;
}

}  // namespace kv739::kv

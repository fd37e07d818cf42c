// Searching and visiting the elements of a collection.
#include <algorithm>

#include "absl/algorithm/container.h"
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

uint64_t Collection::Bound(Tree tree, absl::string_view order, bool upper) {
  uint64_t rank = 0;
  if (!pages_.CountWork(kWorkPerElement)) return rank;
  for (const Node* node = &root_.trees[tree]; node != nullptr;) {
    const size_t before =
        absl::c_partition_point(node->entries,
                                [&](const Entry& entry) {
                                  return upper ? entry.order <= order
                                               : entry.order < order;
                                }) -
        node->entries.begin();
    if (node->level == 0 || before == 0) return rank + before;
    for (size_t n = 0; n + 1 < before; ++n) rank += node->entries[n].count;
    node = ReadChild(*node, before - 1);
  }
  return rank;
}

Collection::Leaf Collection::Locate(Tree tree, uint64_t rank, bool waits,
                                    Node* scratch) {
  Leaf leaf{&root_.trees[tree], 0, root_.trees[tree].Count()};
  while (leaf.node != nullptr && leaf.node->level > 0) {
    const std::vector<Entry>& children = leaf.node->entries;
    size_t n = 0;
    for (; rank >= leaf.first + children[n].count; ++n) {
      leaf.first += children[n].count;
    }
    leaf.count = children[n].count;
    leaf.node = ReadChild(*leaf.node, n, waits, scratch);
  }
  return leaf;
}

// Asks for the missing pages within about `bytes`, without waiting.
void Collection::Prefetch(Span span, size_t bytes) {
  Node scratch;
  for (size_t seen = 0; span.count > 0 && seen < bytes; seen += page_bytes_) {
    if (!pages_.CountWork(page_bytes_)) return;
    const uint64_t rank = NextRank(span);
    const Leaf leaf = Locate(span.tree, rank, /*waits=*/false, &scratch);
    const uint64_t count =
        std::min(span.count, span.reverse ? rank + 1 - leaf.first
                                          : leaf.first + leaf.count - rank);
    for (uint64_t n = 0;
         leaf.node != nullptr && !span.skips_large && n < count && seen < bytes;
         ++n) {
      const Entry& element =
          leaf.node->entries[(span.reverse ? rank - n : rank + n) - leaf.first];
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
                              : root_.trees[rest.tree].Count() - rest.first;
  Prefetch(beyond, std::min(visited_bytes_, kMostBytesAhead));
}

void Collection::Visit(Span span, Visitor visit) {
  if (!pages_.CountWork(kWorkPerElement)) return;
  const uint64_t all = root_.trees[span.tree].Count();
  span.count = std::min(span.count, all - std::min(all, span.first));
  // Decoded pages can take ten times the memory, so a long visit keeps none.
  Node only_leaf;
  Node* const scratch = span.count > 1 ? &only_leaf : nullptr;
  Leaf leaf;
  for (; span.count > 0; SkipElements(&span, 1)) {
    const uint64_t rank = NextRank(span);
    if (rank - leaf.first >= leaf.count) {
      leaf = Locate(span.tree, rank, /*waits=*/false, scratch);
      while (leaf.node == nullptr) {
        ReadAhead(span);
        if (!fault_.empty() || !pages_.AwaitPages()) return;
        leaf = Locate(span.tree, rank, /*waits=*/true, scratch);
      }
    }
    const Entry& element = leaf.node->entries[rank - leaf.first];
    const std::string* data =
        span.skips_large ? &element.data : ReadData(element, /*waits=*/false);
    if (data == nullptr) {
      ReadAhead(span);
      data = ReadData(element, /*waits=*/true);
      if (data == nullptr) return;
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

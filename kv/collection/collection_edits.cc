// Changing the elements of a collection, and keeping its trees balanced.
#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "kv/collection/collection.h"
#include "raft/planted.h"

namespace kv739::kv {

void Collection::Insert(Tree tree, uint64_t rank, absl::string_view order,
                        std::string data) {
  const uint64_t count = trees_[tree].count();
  if (count >= UINT32_MAX) {
    fault_ = absl::StrCat("a collection has at most ", UINT32_MAX, " elements");
    return;
  }
  const Edge edge = rank >= count ? Edge::kBack
                    : rank == 0   ? Edge::kFront
                                  : Edge::kNone;
  Edit(tree, std::min(rank, count), edge, [&](Node& leaf, size_t at) {
    InsertElement(leaf, at, order, std::move(data));
  });
}

void Collection::Replace(uint64_t rank, std::string data, Tree tree) {
  if (rank >= trees_[tree].count()) return;
  Edit(tree, rank, Edge::kNone, [&](Node& leaf, size_t at) {
    const std::string order(leaf[at].order);
    EraseElements(leaf, at, 1);
    InsertElement(leaf, at, order, std::move(data));
  });
}

// Each edit removes the part that is in one leaf.
void Collection::Erase(Tree tree, uint64_t rank, uint64_t count) {
  uint64_t all = trees_[tree].count();
  count = std::min(count, all - std::min(all, rank));
  if (count > 1) {
    Prefetch({.tree = tree, .first = rank, .count = count, .skips_large = true},
             kMaxValueBytes * 16);
  }
  const auto erase = [&](Node& leaf, size_t at) {
    const size_t erased = std::min<uint64_t>(count, leaf.size() - at);
    EraseElements(leaf, at, erased);
    count -= erased;
    all -= erased;
  };
  // The ends of a queue drain, so merging there would only add writes.
  while (count > 0 && Edit(tree, rank,
                           rank == 0             ? Edge::kFront
                           : rank + count == all ? Edge::kBack
                                                 : Edge::kNone,
                           erase)) {
  }
}

uint64_t Collection::CountErasable(Span span) {
  const uint64_t most_elements = 10 * page_bytes_;
  const uint64_t most_bytes = 2048 * page_bytes_;  // of writes
  constexpr uint64_t kReadsPerWrite = 4;           // a deletion reads the page
  const uint64_t all = trees_[span.tree].count();
  span.count =
      std::min({span.count, all - std::min(all, span.first), most_elements});
  // Each member of a large sorted set may be in a leaf of its own.
  const uint64_t leaf_bytes = page_bytes_ + BytesToDeletePage();
  const bool scattered =
      span.tree == kByScore && root_.last_page > most_bytes / leaf_bytes;
  uint64_t bytes = 0;
  uint64_t n = 0;
  bool lacks_pages = false;
  for (Leaf leaf; n < span.count; ++n) {
    const uint64_t rank = span.first + (span.reverse ? span.count - 1 - n : n);
    if (rank - leaf.first >= leaf.count) {
      leaf = Locate(span.tree, rank, /*waits=*/false);
      bytes += BytesToDeletePage() + page_bytes_ / kReadsPerWrite;
    }
    if (scattered) bytes += leaf_bytes;
    if (leaf.node == nullptr) {
      lacks_pages = true;
    } else if (const Entry element = (*leaf.node)[rank - leaf.first];
               element.page != 0) {
      bytes += BytesToDeletePage() + element.count / kReadsPerWrite;
    }
    if (n > 0 && bytes > most_bytes) break;
  }
  const bool repeats = lacks_pages && fault_.empty() && pages_.AwaitPages();
  return repeats ? CountErasable(span) : n;
}

// The pages of the old id are collected, as after a deletion.
void Collection::Clear() {
  if (root_.header.id == new_id_) new_id_ += 2;
  root_ = {.header = {type()}, .seed = root_.seed, .last_id = root_.last_id};
  trees_.assign(trees_.size(), Node());
  nodes_.clear();
  new_data_.clear();
  writes_.clear();
  stored_pages_ = written_bytes_ = 0;
  changed_ = true;
}

void Collection::CopyFrom(Collection& other, size_t max_bytes) {
  root_.seed = other.root_.seed;
  SetStreamState(other.last_id(), other.counts());
  for (size_t n = 0; n < trees_.size(); ++n) {
    const auto tree = static_cast<Tree>(n);
    other.Visit({tree}, [&](absl::string_view order, absl::string_view data) {
      Insert(tree, UINT64_MAX, order, std::string(data));
      return written_bytes_ <= max_bytes;
    });
  }
}

bool Collection::Edit(Tree tree, uint64_t rank, Edge edge, LeafEdit edit) {
  Node& top = trees_[tree];
  if (!fault_.empty() || EditBelow(top, rank, edge, edit) == Edited::kLacksPage)
    return false;
  changed_ = true;
  if (top.size() == 0) top = Node();
  if (IsOverfull(top)) {
    const uint64_t page = AddNode(std::exchange(top, Node(top.level() + 1)));
    top.Insert(0, {.page = page});
    Settle(top, 0, edge);
  }
  while (top.level() > 0 && top.size() == 1 && ReadChild(top, 0)) {
    const uint64_t page = top[0].page;
    top = std::move(nodes_.extract(page).mapped());
    FreePage(page);
  }
  if (tree == kMain) root_.header.size = top.count();
  return true;
}

// A rank after the last element belongs to the last leaf.
Collection::Edited Collection::EditBelow(Node& node, uint64_t rank, Edge edge,
                                         LeafEdit edit) {
  if (node.level() == 0) {
    edit(node, rank);
    return Edited::kChanged;
  }
  const size_t n = node.FindChild(&rank);
  Node* const child = ReadChild(node, n);
  if (child == nullptr) return Edited::kLacksPage;
  const size_t bytes_before = child->bytes();
  const Edited below = EditBelow(*child, rank, edge, edit);
  if (below != Edited::kChanged) return below;
  const size_t bytes = child->bytes();
  const bool changed = Settle(node, n, edge);
  if (bytes != 0 && bytes < std::min(bytes_before, page_bytes_ / 4) &&
      edge == Edge::kNone && node.size() > 1) {
    Merge(node, n == 0 ? 0 : n - 1);
    return Edited::kChanged;
  }
  return changed ? Edited::kChanged : Edited::kUnchanged;
}

bool Collection::IsOverfull(const Node& node) const {
  return node.size() > (node.level() == 0 ? 1 : 3) &&
         node.bytes() > page_bytes_;
}

// After a change of a cached child: removes or splits it, and updates its
// entry. False if that leaves the parent as it was.
bool Collection::Settle(Node& parent, size_t n, Edge edge) {
  const uint64_t page = parent[n].page;
  Node& child = nodes_.try_emplace(page).first->second;
  if (child.size() == 0) {
    parent.Erase(n);
    nodes_.erase(page);
    FreePage(page);
    return true;
  }
  const auto link = [](uint64_t number, const Node& node) {
    return Entry{node[0].order, "", number, node.count()};
  };
  const bool splits = IsOverfull(child);
  if (splits) {
    // Pages that fill from one end stay full.
    Node rest(child.level());
    child.MoveTo(&rest, edge == Edge::kFront  ? 1
                        : edge == Edge::kBack ? child.size() - 1
                                              : child.size() / 2);
    const uint64_t right = AddNode(std::move(rest));
    parent.Insert(n + 1, link(right, nodes_.at(right)));
  }
  if (!KV739_PLANTED(Y4_changed_page_not_written) || splits) {
    NoteWrite(page, child.bytes());
  }
  const Entry old = parent[n];
  const Entry now = link(page, child);
  if (old.count == now.count && old.order == now.order) return splits;
  parent.Replace(n, now);
  return true;
}

void Collection::Merge(Node& parent, size_t left) {
  Node* const first = ReadChild(parent, left);
  Node* const second = ReadChild(parent, left + 1);
  if (first == nullptr || second == nullptr || first == second) return;
  second->MoveTo(first, 0);
  Settle(parent, left + 1, Edge::kNone);
  Settle(parent, left, Edge::kNone);
}

}  // namespace kv739::kv

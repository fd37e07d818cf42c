// Changing the elements of a collection, and keeping its trees balanced.
#include <algorithm>
#include <iterator>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "kv/collection/collection.h"
#include "raft/planted.h"

namespace kv739::kv {

void Collection::Insert(Tree tree, uint64_t rank, std::string order,
                        std::string data) {
  const uint64_t count = root_.trees[tree].Count();
  if (count >= UINT32_MAX) {
    fault_ = absl::StrCat("a collection has at most ", UINT32_MAX, " elements");
    return;
  }
  const Edge edge = rank >= count ? Edge::kBack
                    : rank == 0   ? Edge::kFront
                                  : Edge::kNone;
  Edit(tree, std::min(rank, count), edge,
       [&](std::vector<Entry>& leaf, size_t at) {
         StoreData(std::move(data),
                   &*leaf.insert(leaf.begin() + static_cast<ptrdiff_t>(at),
                                 Entry{std::move(order)}));
       });
}

void Collection::Replace(uint64_t rank, std::string data) {
  if (rank >= size()) return;
  Edit(kMain, rank, Edge::kNone, [&](std::vector<Entry>& leaf, size_t at) {
    DropData(leaf[at]);
    StoreData(std::move(data), &leaf[at]);
  });
}

// Each edit removes the part that is in one leaf.
void Collection::Erase(Tree tree, uint64_t rank, uint64_t count) {
  uint64_t all = root_.trees[tree].Count();
  count = std::min(count, all - std::min(all, rank));
  if (count > 1) {
    Prefetch({.tree = tree, .first = rank, .count = count, .skips_large = true},
             kMaxValueBytes * 16);
  }
  const auto erase = [&](std::vector<Entry>& leaf, size_t at) {
    const size_t erased = std::min<uint64_t>(count, leaf.size() - at);
    for (size_t n = 0; n < erased; ++n) DropData(leaf[at + n]);
    const auto first = leaf.begin() + static_cast<ptrdiff_t>(at);
    leaf.erase(first, first + static_cast<ptrdiff_t>(erased));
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
  const uint64_t all = root_.trees[span.tree].Count();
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
      leaf = Locate(span.tree, rank, /*waits=*/false, nullptr);
      bytes += BytesToDeletePage() + page_bytes_ / kReadsPerWrite;
    }
    if (scattered) bytes += leaf_bytes;
    if (leaf.node == nullptr) {
      lacks_pages = true;
    } else if (const Entry& element = leaf.node->entries[rank - leaf.first];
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
  root_ = {{type()}, root_.seed,    0,
           0,        root_.last_id, std::vector<Node>(root_.trees.size())};
  nodes_.clear();
  new_data_.clear();
  writes_.clear();
  stored_pages_ = written_bytes_ = 0;
  changed_ = true;
}

void Collection::CopyFrom(Collection& other, size_t max_bytes) {
  root_.seed = other.root_.seed;
  set_last_id(other.root_.last_id);
  for (size_t n = 0; n < root_.trees.size(); ++n) {
    const auto tree = static_cast<Tree>(n);
    other.Visit({tree}, [&](absl::string_view order, absl::string_view data) {
      Insert(tree, UINT64_MAX, std::string(order), std::string(data));
      return written_bytes_ <= max_bytes;
    });
  }
}

bool Collection::Edit(Tree tree, uint64_t rank, Edge edge, LeafEdit edit) {
  Node& top = root_.trees[tree];
  if (!fault_.empty() || !EditBelow(top, rank, edge, edit)) return false;
  changed_ = true;
  if (top.entries.empty()) top.level = 0;
  if (IsOverfull(top)) {
    const uint8_t level = top.level + 1;
    top = {level, {{.page = AddNode(std::move(top))}}};
    Settle(top, 0, edge);
  }
  while (top.level > 0 && top.entries.size() == 1 && ReadChild(top, 0)) {
    const uint64_t page = top.entries[0].page;
    top = std::move(nodes_.extract(page).mapped());
    FreePage(page);
  }
  if (tree == kMain) root_.header.size = top.Count();
  return true;
}

// A rank after the last element belongs to the last leaf.
bool Collection::EditBelow(Node& node, uint64_t rank, Edge edge,
                           LeafEdit edit) {
  if (node.level == 0) {
    edit(node.entries, rank);
    return true;
  }
  size_t n = 0;
  for (; n + 1 < node.entries.size() && rank >= node.entries[n].count; ++n) {
    rank -= node.entries[n].count;
  }
  Node* const child = ReadChild(node, n);
  if (child == nullptr) return false;
  const size_t bytes_before = child->Bytes();
  if (!EditBelow(*child, rank, edge, edit)) return false;
  const size_t bytes = child->Bytes();
  Settle(node, n, edge);
  if (bytes != 0 && bytes < std::min(bytes_before, page_bytes_ / 4) &&
      edge == Edge::kNone && node.entries.size() > 1) {
    Merge(node, n == 0 ? 0 : n - 1);
  }
  return true;
}

bool Collection::IsOverfull(const Node& node) const {
  return node.entries.size() > (node.level == 0 ? 1 : 3) &&
         node.Bytes() > page_bytes_;
}

// After a change of a cached child: removes or splits it, and updates its
// entry.
void Collection::Settle(Node& parent, size_t n, Edge edge) {
  const auto at = parent.entries.begin() + static_cast<ptrdiff_t>(n);
  const uint64_t page = at->page;
  Node& child = nodes_[page];
  std::vector<Entry>& entries = child.entries;
  if (entries.empty()) {
    nodes_.erase(page);
    FreePage(page);
    parent.entries.erase(at);
    return;
  }
  std::optional<Entry> right;
  if (IsOverfull(child)) {
    // Pages that fill from one end stay full.
    const size_t kept = edge == Edge::kFront  ? 1
                        : edge == Edge::kBack ? entries.size() - 1
                                              : entries.size() / 2;
    Node rest{child.level};
    std::move(entries.begin() + static_cast<ptrdiff_t>(kept), entries.end(),
              std::back_inserter(rest.entries));
    entries.resize(kept);
    right = {.order = rest.entries.front().order, .count = rest.Count()};
    right->page = AddNode(std::move(rest));
  }
  if (!KV739_PLANTED(Y4_changed_page_not_written) || right) {
    NoteWrite(page, child.Bytes());
  }
  *at = {entries.front().order, "", page, child.Count()};
  if (right) parent.entries.insert(at + 1, *std::move(right));
}

void Collection::Merge(Node& parent, size_t left) {
  Node* const first = ReadChild(parent, left);
  Node* const second = ReadChild(parent, left + 1);
  if (first == nullptr || second == nullptr || first == second) return;
  absl::c_move(std::exchange(second->entries, {}),
               std::back_inserter(first->entries));
  Settle(parent, left + 1, Edge::kNone);
  Settle(parent, left, Edge::kNone);
}

}  // namespace kv739::kv

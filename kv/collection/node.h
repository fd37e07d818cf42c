// A node of a collection's tree, which stays in its stored form: searches read
// the bytes in place, and edits splice them.
#ifndef KV739_KV_COLLECTION_NODE_H_
#define KV739_KV_COLLECTION_NODE_H_

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"
#include "kv/base/coding.h"

namespace kv739::kv {

class TreeNode {
 public:
  // In a leaf, an element; `count` is the size of data that has a `page`.
  // Otherwise a child, with its first order and the number of its elements.
  struct Entry {
    absl::string_view order;
    absl::string_view data;
    uint64_t page = 0;
    uint64_t count = 0;
  };

  explicit TreeNode(uint8_t level = 0) : level_(level) {}

  // For an empty node. False if the bytes are malformed. It refers to them
  // until Own() or its first change.
  bool ReadFrom(Reader* in);
  void Own();
  void AppendTo(std::string* out) const;

  uint8_t level() const { return level_; }  // 0: a leaf
  size_t size() const { return starts_.size(); }
  // The elements in and below it.
  uint64_t count() const { return level_ == 0 ? size() : count_; }
  size_t bytes() const { return bytes_; }  // about

  // Valid until the next change.
  Entry operator[](size_t n) const;
  // The number of entries whose order is below this one, or not above it.
  size_t Bound(absl::string_view order, bool upper) const;

  // These two are for inner nodes.
  uint64_t CountBefore(size_t child) const;
  // Makes `rank` relative to the child that has it, or to the last one.
  size_t FindChild(uint64_t* rank) const;

  // An entry that is passed must not refer to this node.
  void Insert(size_t at, const Entry& entry);
  // For an inner node whose child has changed.
  void Replace(size_t at, const Entry& entry);
  void Erase(size_t first, size_t count = 1);
  // Moves the entries from `first` on to the end of `other`.
  void MoveTo(TreeNode* other, size_t first);

 private:
  absl::string_view encoded() const { return stored_.empty() ? own_ : stored_; }
  size_t StartOf(size_t n) const {
    return n < size() ? starts_[n] : encoded().size();
  }
  // Puts the entry in the place of the bytes from `start` to that of `next`.
  void Splice(size_t start, size_t next, const Entry& entry);

  uint8_t level_;
  // The entries are in one of these.
  absl::string_view stored_;
  std::string own_;
  size_t bytes_ = 0;
  std::vector<uint32_t> starts_;
  std::vector<uint32_t> counts_;  // of an inner node's children
  uint64_t count_ = 0;            // their sum
};

}  // namespace kv739::kv

#endif  // KV739_KV_COLLECTION_NODE_H_

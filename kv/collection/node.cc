#include "kv/collection/node.h"

#include <numeric>
#include <utility>

#include "absl/algorithm/container.h"

namespace kv739::kv {
namespace {

constexpr uint8_t kHighestTreeLevel = 40;
constexpr size_t kSmallestEntryBytes = 4;

bool ReadTreeEntry(Reader* in, TreeNode::Entry* entry) {
  return in->Bytes(&entry->order) && in->Bytes(&entry->data) &&
         in->Varint(&entry->page) && in->Varint(&entry->count);
}

size_t BytesOfEntry(const TreeNode::Entry& entry) {
  return entry.order.size() + entry.data.size() + (entry.page != 0 ? 9 : 5);
}

auto Position(std::vector<uint32_t>& all, size_t n) {
  return all.begin() + static_cast<ptrdiff_t>(n);
}

}  // namespace

[[gnu::flatten]] bool TreeNode::ReadFrom(Reader* in) {
  uint64_t size = 0;
  if (!in->Enum(kHighestTreeLevel, &level_) || !in->Varint(&size) ||
      size > in->rest().size() / kSmallestEntryBytes) {
    return false;
  }
  Reader entries = *in;
  starts_.resize(size);
  counts_.resize(level_ == 0 ? 0 : size);
  const size_t all = entries.rest().size();
  for (size_t n = 0; n < size; ++n) {
    starts_[n] = all - entries.rest().size();
    Entry entry;
    if (!ReadTreeEntry(&entries, &entry)) return false;
    bytes_ += BytesOfEntry(entry);
    if (level_ == 0) continue;
    if (entry.page == 0 || entry.count == 0 || entry.count > UINT32_MAX) {
      return false;
    }
    count_ += counts_[n] = entry.count;
  }
  stored_ = in->rest().substr(0, all - entries.rest().size());
  *in = entries;
  return level_ == 0 || size > 0;
}

void TreeNode::Own() {
  if (stored_.empty()) return;
  own_.reserve(stored_.size() + stored_.size() / 4);
  own_.assign(stored_.data(), stored_.size());
  stored_ = {};
}

void TreeNode::AppendTo(std::string* out) const {
  out->reserve(out->size() + 1 + kMaxVarintBytes + encoded().size());
  AppendVarint(out, level_);
  AppendVarint(out, size());
  out->append(encoded().data(), encoded().size());
}

[[gnu::flatten]] TreeNode::Entry TreeNode::operator[](size_t n) const {
  Reader in(encoded().substr(starts_[n]));
  Entry entry;
  ReadTreeEntry(&in, &entry);
  return entry;
}

[[gnu::flatten]] size_t TreeNode::Bound(absl::string_view order,
                                        bool upper) const {
  const absl::string_view all = encoded();
  uint64_t wanted = 0;
  const bool has_first = Reader(order).BigEndian64(&wanted);
  const auto is_before = [&](uint32_t start) {
    absl::string_view own;
    Reader(all.substr(start)).Bytes(&own);
    // Hashes and scores nearly always differ in their first bytes.
    uint64_t first = 0;
    if (has_first && Reader(own).BigEndian64(&first) && first != wanted)
      return first < wanted;
    return upper ? own <= order : own < order;
  };
  return absl::c_partition_point(starts_, is_before) - starts_.begin();
}

uint64_t TreeNode::CountBefore(size_t child) const {
  return std::accumulate(counts_.data(), counts_.data() + child, uint64_t{0});
}

size_t TreeNode::FindChild(uint64_t* rank) const {
  uint64_t rest = *rank;
  size_t n = 0;
  for (; n + 1 < counts_.size() && rest >= counts_[n]; ++n) rest -= counts_[n];
  *rank = rest;
  return n;
}

void TreeNode::Splice(size_t start, size_t next, const Entry& entry) {
  Own();
  thread_local std::string added;
  added.clear();
  bytes_ += BytesOfEntry(entry);
  AppendBytes(&added, entry.order);
  AppendBytes(&added, entry.data);
  AppendVarint(&added, entry.page);
  AppendVarint(&added, entry.count);
  const size_t removed = StartOf(next) - start;
  own_.replace(start, removed, added);
  const auto shift = static_cast<uint32_t>(added.size() - removed);
  for (size_t n = next; shift != 0 && n < size(); ++n) starts_[n] += shift;
}

void TreeNode::Replace(size_t at, const Entry& entry) {
  bytes_ -= BytesOfEntry((*this)[at]);
  Splice(starts_[at], at + 1, entry);
  count_ += entry.count - std::exchange(counts_[at], entry.count);
}

void TreeNode::Insert(size_t at, const Entry& entry) {
  const size_t start = StartOf(at);
  Splice(start, at, entry);
  starts_.insert(Position(starts_, at), start);
  if (level_ == 0) return;
  count_ += *counts_.insert(Position(counts_, at), entry.count);
}

void TreeNode::Erase(size_t first, size_t count) {
  Own();
  const size_t end = first + count;
  for (size_t n = first; n < end; ++n) bytes_ -= BytesOfEntry((*this)[n]);
  const auto shift = static_cast<uint32_t>(StartOf(end) - StartOf(first));
  own_.erase(StartOf(first), shift);
  starts_.erase(Position(starts_, first), Position(starts_, end));
  for (size_t n = first; n < size(); ++n) starts_[n] -= shift;
  if (level_ == 0) return;
  for (size_t n = first; n < end; ++n) count_ -= counts_[n];
  counts_.erase(Position(counts_, first), Position(counts_, end));
}

void TreeNode::MoveTo(TreeNode* other, size_t first) {
  for (size_t n = first; n < size(); ++n) {
    other->Insert(other->size(), (*this)[n]);
  }
  Erase(first, size() - first);
}

}  // namespace kv739::kv

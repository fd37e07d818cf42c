#include "server/redis/execution/pieces.h"

#include <algorithm>
#include <cstdint>
#include <tuple>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "kv/base/page_key.h"
#include "server/redis/workspace/backend.h"

namespace kv739::redis {
namespace {

struct PieceItem {
  absl::string_view key;
  size_t bytes = 0;
  uint32_t owner = 0;     // numbered in the order of their first use
  uint32_t position = 0;  // among the comparisons, followed by the steps
  bool is_page = false;   // of a collection
  bool begins_piece = false;
};

// The pages of an owner come first, from the newest to the oldest.
bool ComesBefore(const PieceItem& a, const PieceItem& b) {
  if (a.owner != b.owner || a.is_page != b.is_page) {
    return std::tie(a.owner, b.is_page) < std::tie(b.owner, a.is_page);
  }
  return a.is_page ? a.key > b.key
                   : std::tie(a.key, a.position) < std::tie(b.key, b.position);
}

size_t BytesOfItem(absl::string_view key, const kv::Step* step) {
  return kBytesPerKey + key.size() + (step != nullptr ? step->value.size() : 0);
}

}  // namespace

size_t SizeOf(const kv::Transaction& transaction) {
  size_t bytes = 0;
  kv::ForEachKeyOf(transaction,
                   [&](absl::string_view key, Role, const kv::Step* step) {
                     bytes += BytesOfItem(key, step);
                   });
  return bytes;
}

std::vector<kv::Transaction> SplitIntoPieces(kv::Transaction whole,
                                             size_t piece_bytes,
                                             bool has_large_values) {
  static_assert((4 * 16 + 1) * kv::kMaxValueBytes <=
                kv::kMaxTransactionDataBytes);
  const size_t least_bytes = has_large_values ? piece_bytes / 16 : 0;
  kv::Transaction last{
      .comparisons = {{kv::Comparison::Kind::kPresent, whole.first_key()}},
      .receipts = std::move(whole.receipts)};
  std::vector<PieceItem> items;
  items.reserve(whole.size());
  absl::flat_hash_map<absl::string_view, uint32_t> owners;
  std::vector<size_t> left;  // the bytes of each owner
  kv::ForEachKeyOf(
      whole, [&](absl::string_view key, Role, const kv::Step* step) {
        const auto [owner, is_new] =
            owners.try_emplace(kv::OwnerOfKey(key), left.size());
        if (is_new) left.push_back(0);
        items.push_back({key, std::max(BytesOfItem(key, step), least_bytes),
                         owner->second, static_cast<uint32_t>(items.size()),
                         kv::IsPageKey(key) &&
                             kv::IdOfPage(key) >= kv::kFirstCollectionId});
        left[owner->second] += items.back().bytes;
      });
  std::ranges::sort(items, ComesBefore);
  size_t bytes = 0;
  const PieceItem* previous = nullptr;
  for (PieceItem& item : items) {
    item.begins_piece =
        previous == nullptr ||
        (bytes >= piece_bytes && item.key != previous->key &&
         (item.owner != previous->owner || left[item.owner] > 3 * piece_bytes));
    bytes = (item.begins_piece ? 0 : bytes) + item.bytes;
    left[item.owner] -= item.bytes;
    previous = &item;
  }
  std::vector<kv::Transaction> pieces;
  const size_t comparisons = whole.comparisons.size();
  for (const PieceItem& item : items) {
    kv::Transaction& piece =
        item.begins_piece ? pieces.emplace_back() : pieces.back();
    if (item.position < comparisons) {
      piece.comparisons.push_back(std::move(whole.comparisons[item.position]));
    } else {
      piece.branches[kv::kThen].push_back(
          std::move(whole.branches[kv::kThen][item.position - comparisons]));
    }
  }
  pieces.push_back(std::move(last));
  return pieces;
}

}  // namespace kv739::redis

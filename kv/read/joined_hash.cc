#include "kv/read/joined_hash.h"

#include "absl/container/node_hash_map.h"
#include "kv/collection/members.h"
#include "kv/format/records.h"
#include "kv/request/hash_value.h"
#include "kv/slots/slot_page.h"

namespace kv739::kv {
namespace {

struct NoPages final : PageSource {
  const std::string* FindPage(const std::string& /*key*/) override {
    return nullptr;
  }
};

class StoredPages final : public PageSource {
 public:
  explicit StoredPages(PageReader read) : read_(read) {}

  const std::string* FindPage(const std::string& key) override {
    const auto [page, is_new] = pages_.try_emplace(key);
    if (is_new) {
      const absl::StatusOr<StoredValue> value = read_(key);
      status_.Update(value.status());
      if (value.ok()) page->second = std::string(value->bytes);
    }
    return &page->second;
  }
  const absl::Status& status() const { return status_; }

 private:
  const PageReader read_;
  absl::node_hash_map<std::string, std::string> pages_;
  absl::Status status_;
};

}  // namespace

bool MayJoinHash(ValueType type, absl::string_view root) {
  if (type != ValueType::kLargeHash) return false;
  NoPages pages;
  // The key only has to be one that is no page.
  Collection hash(&pages, "any", type, /*random=*/0);
  hash.Load(root);
  const uint64_t least_bytes = kHashHeaderBytes + hash.element_bytes() +
                               hash.size() * HashFieldBytes(0, 0);
  return hash.size() > 0 && least_bytes <= kMaxValueBytes;
}

absl::Status JoinHash(const View& view, raft::GroupId group, Slot slot,
                      absl::string_view key, StoredValue* value,
                      std::string* joined) {
  std::string record;
  const auto read = [&](const std::string& page) {
    return ReadValue(view, group, SlotBegin(group, slot) + page, &record);
  };
  return JoinHash(read, key, value, joined);
}

absl::Status JoinHash(PageReader read, absl::string_view key,
                      StoredValue* value, std::string* joined) {
  if (!MayJoinHash(value->type, value->bytes)) return absl::OkStatus();
  StoredPages pages(read);
  Collection hash(&pages, std::string(key), value->type, /*random=*/0);
  hash.Load(value->bytes);
  *joined = EncodeHash({});
  VisitMembers(hash, {},
               [joined](absl::string_view field, absl::string_view content) {
                 AppendHashField(joined, field, content);
                 return joined->size() <= kMaxValueBytes;
               });
  if (hash.fault().empty() && joined->size() <= kMaxValueBytes) {
    value->bytes = *joined;
    value->type = ValueType::kHash;
  }
  return pages.status();
}

absl::Status JoinListedHash(const View& view, raft::GroupId group, Slot slot,
                            absl::string_view key, const ScanRequest& request,
                            StoredValue* value, std::string* joined) {
  if (!IsCollection(value->type) || request.kinds > KeyKinds::kLong) {
    return absl::OkStatus();
  }
  if (request.keys_only) {
    if (MayJoinHash(value->type, value->bytes)) value->type = ValueType::kHash;
    return absl::OkStatus();
  }
  absl::Status status = JoinHash(view, group, slot, key, value, joined);
  if (IsCollection(value->type) && request.kinds == KeyKinds::kShort) {
    value->bytes = {};
  }
  return status;
}

absl::Status JoinEarlierHash(const View& view, raft::GroupId group,
                             absl::string_view key, bool replaced,
                             StoredValue* value, std::string* joined) {
  const auto table = ReadSlotTable(view, group);
  if (!table.ok()) return table.status();
  const Slot slot =
      SlotOf(*table != nullptr ? (*table)->function : SlotFunction::kHash, key);
  std::string record;
  const absl::StatusOr<StoredValue> now = ReadValue(
      view, group, SlotBegin(group, slot) + std::string(key), &record);
  if (!now.ok() || (!replaced && now->version != value->version)) {
    return now.status();
  }
  return JoinHash(view, group, slot, key, value, joined);
}

}  // namespace kv739::kv

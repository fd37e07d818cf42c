#include "kv/apply/pending_writes.h"

#include "absl/container/inlined_vector.h"
#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "kv/format/records.h"
#include "raft/planted.h"

namespace kv739::kv {

void PendingWrites::Item::Reset() {
  wanted_ = known_ = found_ = changed_ = read_ = false;
  size_before_.reset();
  Release();
}

void PendingWrites::Item::Release() {
  value_ = {};
  if (KV739_PLANTED(V3_batch_keeps_old_values)) return;
  borrowed_.Release();
  if (!made_.empty()) std::string().swap(made_);
}

void PendingWrites::Item::Unload() {
  if (changed_ || value_.bytes.size() < kLargeValueBytes) return;
  known_ = found_ = false;
  Release();
}

const BufferRecord* PendingWrites::Item::sealed() const {
  const BufferRecord* record = borrowed_.record();
  if (record == nullptr || !record->sealed()) return nullptr;
  return record->value().data() == value_.bytes.data() ? record : nullptr;
}

bool PendingWrites::Item::Unseal() {
  if (sealed() == nullptr) return false;
  borrowed_.Pin(RecordRef::Unsealed(*sealed()));
  value_.bytes = borrowed_.bytes();
  return true;
}

PendingWrites::Item* PendingWrites::Name(absl::string_view key) {
  SetDataKey(group_, function_, key, &key_buffer_);
  const HashedKey data_key{key_buffer_, HashKey(key_buffer_)};
  const auto it = by_key_.find(data_key);
  if (it != by_key_.end()) return *it;
  if (used_ == items_.size()) items_.emplace_back();
  Item& item = items_[used_++];
  item.data_key_.assign(key_buffer_);
  item.hash_ = data_key.hash;
  uint32_t slot = 0;
  ParseDataKey(item.data_key_, &slot, &item.key_);
  item.slot_ = static_cast<Slot>(slot);
  by_key_.insert(&item);
  return &item;
}

bool PendingWrites::Item::Decode() {
  read_ = known_ = found_ =
      DecodeValueRecord(data_key_, borrowed_.bytes(), &value_);
  size_before_ = static_cast<uint32_t>(value_.bytes.size());
  return found_;
}

void PendingWrites::Item::Take(const KeyRead& read) {
  if (read.done && !read.found) read_ = known_ = true;
  if (read.done && read.found) Decode();
}

void PendingWrites::ReadTogether(const Engine& engine) {
  while (looked_at_ < used_) {
    reads_.clear();
    const size_t first = looked_at_;
    for (; looked_at_ < used_ && reads_.size() < kMaxReadTogether;
         ++looked_at_) {
      Item& item = items_[looked_at_];
      if (item.IsToBeRead()) {
        reads_.push_back({item.data_key(), &item.borrowed_});
      }
    }
    if (reads_.empty()) continue;
    engine.ReadTogether(absl::MakeSpan(reads_));
    auto read = reads_.begin();
    for (size_t n = first; n < looked_at_; ++n) {
      Item& item = items_[n];
      if (item.IsToBeRead()) item.Take(*read++);
    }
  }
}

bool PendingWrites::ReadCached(const Engine* engine, Item* item) {
  if (item->known_ || engine == nullptr) return item->known_;
  KeyRead read{item->data_key(), &item->borrowed_};
  engine->ReadCached({&read, 1});
  item->Take(read);
  return read.done;
}

void PendingWrites::ReadCached(const Engine& engine,
                               absl::Span<Item* const> items) {
  absl::InlinedVector<KeyRead, kMaxReadTogether> reads;
  for (Item* const item : items) {
    if (!item->known_) reads.push_back({item->data_key(), &item->borrowed_});
  }
  engine.ReadCached(absl::MakeSpan(reads));
  const KeyRead* read = reads.data();
  for (Item* const item : items) {
    if (!item->known_) item->Take(*read++);
  }
}

absl::Status PendingWrites::Read(const Engine& engine, Item* item) {
  if (item->known_) {
    if (spilled_) [[unlikely]]
      item->Unseal();
    read_bytes_ += item->value().size();
    return absl::OkStatus();
  }
  absl::StatusOr<bool> found = engine.Read(item->data_key(), &item->borrowed_);
  if (!found.ok()) return found.status();
  if (*found && !item->Decode()) {
    return absl::DataLossError(
        absl::StrCat("group ", group_.value(), ": corrupt value"));
  }
  item->read_ = item->known_ = true;
  read_bytes_ += item->value().size();
  return absl::OkStatus();
}

void PendingWrites::Spill(Batch* batch, Item* item) {
  if (item->value().size() < kLargeValueBytes) return;
  RecordRef spilled = batch->Spill(item->value(), read_bytes_);
  if (!spilled) return;
  spilled_ = true;
  StoredValue value = item->value_;
  value.bytes = spilled->value();
  item->Release();
  item->borrowed_.Pin(std::move(spilled));
  item->value_ = value;
}

absl::StatusOr<std::optional<size_t>> PendingWrites::SizeBefore(
    const Engine& engine, const Item& item) {
  if (item.read_) return std::optional<size_t>(item.size_before_);
  PinnableValue record;
  const absl::StatusOr<bool> found = engine.Read(item.data_key(), &record);
  if (!found.ok()) return found.status();
  if (!*found) return std::nullopt;
  StoredValue value;
  if (!DecodeValueRecord(item.data_key_, record.bytes(), &value)) {
    return absl::DataLossError("corrupt value");
  }
  return value.bytes.size();
}

void PendingWrites::WriteTo(Batch* batch) {
  for (size_t n = 0; n < used_; ++n) {
    Item& item = items_[n];
    if (!item.changed_) continue;
    if (item.found_) {
      if (spilled_) [[unlikely]]
        item.Unseal();
      EncodeValueHeader(item.data_key_, item.value_, &header_buffer_);
      batch->PutParts(item.data_key(), header_buffer_, item.value_.bytes);
      item.Release();
    } else {
      batch->Delete(item.data_key_);
    }
  }
}

void PendingWrites::Clear() {
  by_key_.clear();
  for (size_t n = 0; n < used_; ++n) items_[n].Reset();
  if (items_.size() > kItemsKept) items_.resize(kItemsKept);
  used_ = looked_at_ = read_bytes_ = 0;
  spilled_ = false;
}

}  // namespace kv739::kv

#include "client/backup/files/record_file.h"

#include <utility>

#include "client/backup/files/block_file.h"
#include "client/backup/files/record_reader.h"
#include "kv/base/coding.h"
#include "kv/base/page_key.h"

namespace kv739::backup {
namespace {

constexpr size_t kMaxRecordOverhead = 1 + 6 * kv::kMaxVarintBytes;
static_assert(kMaxRecordOverhead + kv::kMaxStoredKeyBytes +
                      kv::kMaxValueBytes <=
                  kMaxBlockBytes,
              "larger records need a new format");

// A record's first byte has its kind, and in the upper four bits its type.
constexpr int kRecordTypeShift = 4;

void AppendRecord(const Record& record, std::string* out) {
  const auto& [value, version, ttl_ms, expiry, type] = record.item();
  out->push_back(static_cast<char>(static_cast<int>(type) << kRecordTypeShift |
                                   static_cast<int>(record.kind)));
  kv::AppendVarint(out, record.slot);
  kv::AppendBytes(out, record.key);
  kv::AppendVarint(out, record.serial);
  kv::AppendVarint(out, version);
  kv::AppendVarint(out, expiry);
  kv::AppendBytes(out, value);
}

bool ReadRecord(kv::Reader* in, Record* record) {
  uint8_t first = 0;
  uint64_t slot = 0;
  if (!in->Byte(&first) || !in->Varint(&slot) || slot >= kv::kSlotCount) {
    return false;
  }
  record->kind = static_cast<Record::Kind>(first % (1 << kRecordTypeShift));
  record->type = static_cast<kv::ValueType>(first >> kRecordTypeShift);
  if (record->kind > Record::Kind::kTouched ||
      record->type > kv::ValueType::kLast) {
    return false;
  }
  record->slot = static_cast<kv::Slot>(slot);
  return in->Bytes(&record->key) && in->Varint(&record->serial) &&
         in->Varint(&record->version) && in->Varint(&record->expiry) &&
         in->Bytes(&record->value);
}

class BlockRecordWriter final : public RecordWriter {
 public:
  BlockRecordWriter(const std::optional<EncryptionKey>& key,
                    uint64_t expected_bytes)
      : blocks_(FileContent::kRecords, key) {
    blocks_.Reserve(expected_bytes);
  }

  void Add(const Record& record) override {
    const size_t size =
        kMaxRecordOverhead + record.key.size() + record.value.size();
    if (!block_.empty() && block_.size() + size > kBlockBytes) {
      blocks_.Add(block_);
      written_ += block_.size();
      block_.clear();
    }
    AppendRecord(record, &block_);
  }
  uint64_t raw_bytes() const override { return written_ + block_.size(); }
  std::string Finish() override { return blocks_.Finish(block_); }

 private:
  BlockWriter blocks_;
  std::string block_;
  uint64_t written_ = 0;
};

}  // namespace

std::unique_ptr<RecordWriter> RecordWriter::Create(
    const std::optional<EncryptionKey>& key, uint64_t expected_bytes) {
  return std::make_unique<BlockRecordWriter>(key, expected_bytes);
}

absl::Status RecordReader::Open(std::string name, std::string file,
                                const std::optional<EncryptionKey>& key) {
  return blocks_.Open(std::move(name), std::move(file), FileContent::kRecords,
                      key);
}

absl::StatusOr<bool> RecordReader::Next() {
  while (in_.done()) {
    if (blocks_.done()) return false;
    last_key_ = std::string(record_.key);
    record_.key = last_key_;
    if (absl::Status status = blocks_.Next(&block_); !status.ok())
      return status;
    in_ = kv::Reader(block_);
  }
  Record next;
  const char* fault =
      ReadRecord(&in_, &next) ? FindFault(next) : "a record is malformed";
  if (fault != nullptr) return CorruptFile(blocks_.name(), fault);
  record_ = next;
  has_record_ = true;
  return true;
}

const char* RecordReader::FindFault(const Record& next) const {
  if (next.key.size() > kv::kMaxStoredKeyBytes ||
      next.value.size() > kv::kMaxValueBytes) {
    return "a key or a value exceeds the size limit";
  }
  if (base_ != (next.serial == 0)) {
    return base_ ? "a record of a base has a serial" : "an event has no serial";
  }
  if (function_ && kv::SlotOf(*function_, next.key) != next.slot) {
    return "a key is in the wrong slot";
  }
  const int order = has_record_ ? CompareKeys(record_, next) : -1;
  if (order > 0 || (order == 0 && (base_ || record_.serial > next.serial))) {
    return "its records are out of order";
  }
  return nullptr;
}

}  // namespace kv739::backup

#include "client/command/transfer/redis/server_scan.h"

#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "client/admin/steady_time.h"
#include "kv/base/coding.h"
#include "kv/base/types.h"
#include "kv/request/hash_value.h"

namespace kv739::command::transfer::redis {
namespace {

constexpr char kKeysPerPage[] = "500";
// Redis keeps the replies to pipelined commands in its memory.
constexpr size_t kRequestedBytes = size_t{4} << 20;
// SCAN repeats keys when its table shrinks, and those are the last it returned.
// A repetition that is not noticed only writes the key again.
constexpr size_t kRecentKeys = 16384;
constexpr int64_t kNoExpiry = -1;
constexpr size_t kFieldsMeasuredTogether = 16384;
// More different fields than this cannot fit into a value.
constexpr int64_t kMaxHashFields = kv::kMaxValueBytes / 4;

// The value has been deleted, or replaced by another type.
bool ValueIsGone(const redisReply& reply) {
  return reply.type == REDIS_REPLY_NIL || IsError(reply, "WRONGTYPE");
}

size_t BytesInHash(size_t size) { return kv::VarintBytes(size) + size; }

absl::Status UnexpectedForKey(absl::string_view command, const Record& record,
                              const redisReply& reply) {
  return Unexpected(absl::StrCat(command, " ", Excerpt(record.key)), reply);
}

}  // namespace

void ServerScan::Entry::Vanish() {
  record.vanished = true;
  wanted = false;
}

void ServerScan::Entry::CheckSize(size_t value_size) {
  size = value_size;
  record.problem = SizeProblem(record, size);
  wanted = !record.bad();
}

absl::StatusOr<bool> ServerScan::Next(Record* record) {
  while (page_.empty()) {
    if (last_page_) return false;
    if (absl::Status status = ReadPage(); !status.ok()) return status;
  }
  if (page_.front().IsCollection()) {
    if (absl::Status status = ReadElements(record); !status.ok()) return status;
    if (!record->more) page_.pop_front();
    return true;
  }
  if (requested_ == 0) RequestValues();
  Entry& entry = page_.front();
  if (entry.wanted) {
    absl::Status status;
    if (options_.values) {
      status =
          entry.record.is_hash() ? ReceiveHash(&entry) : ReceiveValue(&entry);
    }
    if (status.ok()) status = ReceiveTimeToLive(&entry);
    if (!status.ok()) return status;
  }
  *record = std::move(entry.record);
  page_.pop_front();
  --requested_;
  return true;
}

absl::Status ServerScan::ReadPage() {
  const absl::StatusOr<Reply> reply =
      connection_.Call({"SCAN", cursor_, "COUNT", kKeysPerPage});
  if (!reply.ok()) return reply.status();
  const auto parts = ElementsOf(**reply);
  if (parts.size() != 2 || parts[0]->type != REDIS_REPLY_STRING ||
      parts[1]->type != REDIS_REPLY_ARRAY) {
    return Unexpected("SCAN", **reply);
  }
  cursor_ = std::string(TextOf(*parts[0]));
  last_page_ = cursor_ == "0";
  for (const redisReply* key : ElementsOf(*parts[1])) {
    Entry entry;
    entry.record.key = std::string(TextOf(*key));
    entry.record.long_key = true;
    entry.wanted = absl::StartsWith(entry.record.key, options_.prefix);
    if (!IsRepeated(entry.record.key)) page_.push_back(std::move(entry));
  }
  absl::Status status =
      AskAll("TYPE", "TYPE", [](const redisReply& type, Entry* entry) {
        if (TextOf(type) == "none") {
          entry->Vanish();
        } else if (TextOf(type) == "hash") {
          entry->record.type = kv::ValueType::kHash;
        } else if (const auto other = kv::CollectionTypeNamed(TextOf(type))) {
          entry->record.type = *other;
          entry->CheckSize(0);
        } else if (TextOf(type) != "string") {
          entry->record.problem =
              "kv739 does not have the type " + Excerpt(TextOf(type));
          entry->wanted = false;
        }
        return type.type == REDIS_REPLY_STATUS;
      });
  if (!status.ok()) return status;
  status = AskAll("STRLEN", "HLEN", [](const redisReply& size, Entry* entry) {
    if (ValueIsGone(size)) {
      entry->Vanish();
      return true;
    }
    if (!entry->record.is_hash()) {
      entry->CheckSize(static_cast<size_t>(size.integer));
    } else if (size.integer > kMaxHashFields) {
      entry->record.type = kv::ValueType::kLargeHash;
      entry->CheckSize(0);
    } else {
      entry->fields = static_cast<size_t>(size.integer);
    }
    return size.type == REDIS_REPLY_INTEGER;
  });
  return status.ok() ? MeasureHashes() : status;
}

absl::Status ServerScan::MeasureHashes() {
  std::vector<Entry*> hashes;
  size_t fields = 0;
  for (Entry& entry : page_) {
    if (!entry.wanted || !entry.record.is_hash()) continue;
    hashes.push_back(&entry);
    fields += entry.fields;
    if (fields < kFieldsMeasuredTogether) continue;
    absl::Status status = Measure(std::exchange(hashes, {}));
    if (!status.ok()) return status;
    fields = 0;
  }
  return Measure(hashes);
}

absl::Status ServerScan::Measure(const std::vector<Entry*>& hashes) {
  const bool asks_expiries = fields_can_expire_;
  for (const Entry* hash : hashes)
    connection_.Queue({"HKEYS", hash->record.key});
  for (Entry* hash : hashes) {
    const absl::StatusOr<Reply> reply = connection_.Receive();
    if (!reply.ok()) return reply.status();
    if ((*reply)->type != REDIS_REPLY_ARRAY && !ValueIsGone(**reply)) {
      return UnexpectedForKey("HKEYS", hash->record, **reply);
    }
    hash->size = kv::EncodeHash({}).size();
    hash->fields = ElementsOf(**reply).size();
    const std::string count = absl::StrCat(hash->fields);
    std::vector<absl::string_view> expiries = {"HPTTL", hash->record.key,
                                               "FIELDS", count};
    for (const redisReply* field : ElementsOf(**reply)) {
      expiries.push_back(TextOf(*field));
      hash->size += BytesInHash(TextOf(*field).size());
      connection_.Queue({"HSTRLEN", hash->record.key, TextOf(*field)});
    }
    if (asks_expiries && hash->fields > 0) connection_.Queue(expiries);
  }
  for (Entry* hash : hashes) {
    bool values_fit = true;
    for (size_t n = 0; n < hash->fields; ++n) {
      const absl::StatusOr<Reply> reply = connection_.Receive();
      if (!reply.ok()) return reply.status();
      if ((*reply)->type != REDIS_REPLY_INTEGER && !ValueIsGone(**reply)) {
        return UnexpectedForKey("HSTRLEN", hash->record, **reply);
      }
      hash->size += BytesInHash(static_cast<size_t>((*reply)->integer));
      values_fit = values_fit && (*reply)->integer <= kv::kMaxValueBytes;
    }
    if (hash->fields == 0) {
      hash->Vanish();
      continue;
    }
    const bool is_large = values_fit && hash->size > kv::kMaxValueBytes;
    if (is_large) hash->record.type = kv::ValueType::kLargeHash;
    hash->CheckSize(is_large ? 0 : hash->size);
    if (!asks_expiries) continue;
    if (absl::Status s = ReceiveFieldExpiries(hash); !s.ok()) return s;
  }
  return absl::OkStatus();
}

absl::Status ServerScan::ReceiveFieldExpiries(Entry* hash) {
  const absl::StatusOr<Reply> reply = connection_.Receive();
  if (!reply.ok()) return reply.status();
  if (IsError(**reply, "ERR")) {  // before Redis 7.4 and Valkey 9
    fields_can_expire_ = false;
  } else if ((*reply)->type != REDIS_REPLY_ARRAY && !ValueIsGone(**reply)) {
    return UnexpectedForKey("HPTTL", hash->record, **reply);
  }
  for (const redisReply* ttl_ms : ElementsOf(**reply)) {
    if (ttl_ms->integer < 0) continue;
    hash->record.problem =
        "a field of the hash has its own time to live, which kv739 cannot "
        "store; remove that with HPERSIST, or delete the field";
    hash->wanted = false;
    break;
  }
  return absl::OkStatus();
}

bool ServerScan::IsRepeated(const std::string& key) {
  if (key.size() > kv::kMaxLongKeyBytes) return false;
  if (recent_.size() >= kRecentKeys) earlier_ = std::exchange(recent_, {});
  return earlier_.contains(key) || !recent_.insert(key).second;
}

absl::Status ServerScan::AskAll(
    const char* command, const char* for_hash,
    absl::FunctionRef<bool(const redisReply&, Entry*)> take) {
  const auto name = [&](const Entry& entry) {
    return entry.record.is_hash() ? for_hash : command;
  };
  for (const Entry& entry : page_) {
    if (!entry.wanted || entry.IsCollection()) continue;
    connection_.Queue({name(entry), entry.record.key});
  }
  for (Entry& entry : page_) {
    if (!entry.wanted || entry.IsCollection()) continue;
    const absl::StatusOr<Reply> reply = connection_.Receive();
    if (!reply.ok()) return reply.status();
    if (!take(**reply, &entry)) {
      return UnexpectedForKey(name(entry), entry.record, **reply);
    }
  }
  return absl::OkStatus();
}

// Begins with a wanted key, so that the commands are sent at once.
void ServerScan::RequestValues() {
  requested_at_ = admin::SteadyNow();
  size_t bytes = 0;
  do {
    const Entry& entry = page_[requested_++];
    if (!entry.wanted) continue;
    if (options_.values) {
      connection_.Queue(
          {entry.record.is_hash() ? "HGETALL" : "GET", entry.record.key});
    }
    connection_.Queue({"PTTL", entry.record.key});
    bytes += entry.size;
  } while (page_.front().wanted && requested_ < page_.size() &&
           !page_[requested_].IsCollection() && bytes < kRequestedBytes);
}

absl::Status ServerScan::ReceiveValue(Entry* entry) {
  const absl::StatusOr<Reply> reply = connection_.Receive();
  if (!reply.ok()) return reply.status();
  if (ValueIsGone(**reply)) {
    entry->Vanish();
    return absl::OkStatus();
  }
  if ((*reply)->type != REDIS_REPLY_STRING) {
    return UnexpectedForKey("GET", entry->record, **reply);
  }
  entry->CheckSize((*reply)->len);
  if (entry->wanted) entry->record.value = std::string(TextOf(**reply));
  return absl::OkStatus();
}

absl::Status ServerScan::ReceiveHash(Entry* entry) {
  const absl::StatusOr<Reply> reply = connection_.Receive();
  if (!reply.ok()) return reply.status();
  const auto parts = ElementsOf(**reply);
  if (ValueIsGone(**reply) ||
      ((*reply)->type == REDIS_REPLY_ARRAY && parts.empty())) {
    entry->Vanish();
    return absl::OkStatus();
  }
  kv::HashFields fields;
  fields.reserve(parts.size() / 2);
  for (size_t n = 0; n + 1 < parts.size(); n += 2) {
    fields.emplace_back(std::string(TextOf(*parts[n])),
                        std::string(TextOf(*parts[n + 1])));
  }
  std::string value = kv::EncodeHash(fields);
  if (parts.size() % 2 != 0 || !kv::IsEncodedHash(value)) {
    return UnexpectedForKey("HGETALL", entry->record, **reply);
  }
  entry->CheckSize(value.size());
  if (entry->wanted) entry->record.value = std::move(value);
  return absl::OkStatus();
}

absl::Status ServerScan::ReceiveTimeToLive(Entry* entry) {
  const absl::StatusOr<Reply> reply = connection_.Receive();
  if (!reply.ok()) return reply.status();
  if ((*reply)->type != REDIS_REPLY_INTEGER) {
    return UnexpectedForKey("PTTL", entry->record, **reply);
  }
  const int64_t ttl_ms = (*reply)->integer;
  if (!entry->wanted || ttl_ms == kNoExpiry) return absl::OkStatus();
  // The reply may have waited for a slow cluster, or for --rate.
  const int64_t waited_ms =
      absl::ToInt64Milliseconds(admin::SteadyNow() - requested_at_);
  if (ttl_ms <= waited_ms) {
    entry->Vanish();
    return absl::OkStatus();
  }
  entry->record.ttl_ms = static_cast<uint64_t>(ttl_ms - waited_ms);
  if (entry->record.ttl_ms > kv::kMaxTtl) {
    entry->record.problem = absl::StrCat(
        "the time to live is ", ttl_ms / 86'400'000, " days; the limit is ",
        kv::kMaxTtl / 86'400'000, " days (10 years)");
  }
  return absl::OkStatus();
}

}  // namespace kv739::command::transfer::redis

#include "client/command/transfer/redis/server_scan.h"

#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "client/admin/steady_time.h"
#include "kv/base/types.h"

namespace kv739::command::transfer::redis {
namespace {

constexpr char kKeysPerPage[] = "500";
// Redis keeps the replies to pipelined commands in its memory.
constexpr size_t kRequestedBytes = size_t{4} << 20;
// SCAN repeats keys when its table shrinks, and those are the last it returned.
// A repetition that is not noticed only writes the key again.
constexpr size_t kRecentKeys = 16384;
constexpr int64_t kNoExpiry = -1;

// The string has been deleted, or replaced by another type.
bool StringIsGone(const redisReply& reply) {
  return reply.type == REDIS_REPLY_NIL || IsError(reply, "WRONGTYPE");
}

absl::Status UnexpectedForKey(absl::string_view command, const Record& record,
                              const redisReply& reply) {
  return Unexpected(absl::StrCat(command, " ", Excerpt(record.key)), reply);
}

}  // namespace

void ServerScan::Entry::Omit(Omission why) {
  record.omission = why;
  wanted = false;
}

void ServerScan::Entry::CheckSize(size_t value_size) {
  size = value_size;
  record.problem = SizeProblem(record.key.size(), size);
  wanted = !record.bad();
}

absl::StatusOr<bool> ServerScan::Next(Record* record) {
  while (page_.empty()) {
    if (last_page_) return false;
    if (absl::Status status = ReadPage(); !status.ok()) return status;
  }
  if (requested_ == 0) RequestValues();
  Entry& entry = page_.front();
  if (entry.wanted) {
    absl::Status status;
    if (options_.values) status = ReceiveValue(&entry);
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
    entry.wanted = absl::StartsWith(entry.record.key, options_.prefix);
    if (!IsRepeated(entry.record.key)) page_.push_back(std::move(entry));
  }
  absl::Status status =
      AskAll("TYPE", [](const redisReply& type, Entry* entry) {
        if (TextOf(type) == "none") {
          entry->Omit(Omission::kVanished);
        } else if (TextOf(type) != "string") {
          entry->Omit(Omission::kOtherType);
          entry->record.type = std::string(TextOf(type).substr(0, 100));
        }
        return type.type == REDIS_REPLY_STATUS;
      });
  if (!status.ok()) return status;
  return AskAll("STRLEN", [](const redisReply& size, Entry* entry) {
    if (StringIsGone(size)) {
      entry->Omit(Omission::kVanished);
      return true;
    }
    entry->CheckSize(static_cast<size_t>(size.integer));
    return size.type == REDIS_REPLY_INTEGER;
  });
}

bool ServerScan::IsRepeated(const std::string& key) {
  if (key.size() > kv::kMaxKeyBytes) return false;
  if (recent_.size() >= kRecentKeys) earlier_ = std::exchange(recent_, {});
  return earlier_.contains(key) || !recent_.insert(key).second;
}

absl::Status ServerScan::AskAll(
    const char* command,
    absl::FunctionRef<bool(const redisReply&, Entry*)> take) {
  for (const Entry& entry : page_) {
    if (entry.wanted) connection_.Queue({command, entry.record.key});
  }
  for (Entry& entry : page_) {
    if (!entry.wanted) continue;
    const absl::StatusOr<Reply> reply = connection_.Receive();
    if (!reply.ok()) return reply.status();
    if (!take(**reply, &entry)) {
      return UnexpectedForKey(command, entry.record, **reply);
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
    if (options_.values) connection_.Queue({"GET", entry.record.key});
    connection_.Queue({"PTTL", entry.record.key});
    bytes += entry.size;
  } while (page_.front().wanted && requested_ < page_.size() &&
           bytes < kRequestedBytes);
}

absl::Status ServerScan::ReceiveValue(Entry* entry) {
  const absl::StatusOr<Reply> reply = connection_.Receive();
  if (!reply.ok()) return reply.status();
  if (StringIsGone(**reply)) {
    entry->Omit(Omission::kVanished);
    return absl::OkStatus();
  }
  if ((*reply)->type != REDIS_REPLY_STRING) {
    return UnexpectedForKey("GET", entry->record, **reply);
  }
  entry->CheckSize((*reply)->len);
  if (entry->wanted) entry->record.value = std::string(TextOf(**reply));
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
    entry->Omit(Omission::kVanished);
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

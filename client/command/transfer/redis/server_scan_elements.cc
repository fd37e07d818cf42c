// The collections of a Redis server, a part at a time.
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "client/admin/steady_time.h"
#include "client/command/transfer/redis/server_scan.h"

namespace kv739::command::transfer::redis {
namespace {

// So that a reply of the largest elements stays below the limit.
constexpr size_t kElementsPerReply = 24;
constexpr size_t kElementsPerPart = 1000;

size_t WordsPerElement(kv::ValueType type) {
  return type == kv::ValueType::kList || type == kv::ValueType::kSet ? 1 : 2;
}

}  // namespace

absl::Status ServerScan::ReadStreamState(Entry* stream) {
  const auto reply = connection_.Call({"XINFO", "STREAM", stream->record.key});
  if (!reply.ok()) return reply.status();
  const auto fields = ElementsOf(**reply);
  for (size_t n = 0; n + 1 < fields.size(); n += 2) {
    if (TextOf(*fields[n]) == "last-generated-id") {
      stream->record.last_id = std::string(TextOf(*fields[n + 1]));
    } else if (TextOf(*fields[n]) == "groups" && fields[n + 1]->integer > 0) {
      stream->record.problem =
          "the stream has consumer groups, which kv739 cannot store; remove "
          "them with XGROUP DESTROY";
    }
  }
  return absl::OkStatus();
}

absl::Status ServerScan::RequestElements(Entry* entry, Record* part) {
  using enum kv::ValueType;
  const std::string& key = part->key;
  const std::string count = absl::StrCat(kElementsPerReply);
  const uint64_t offset = part->offset + part->elements.size();
  const bool is_range = part->type == kList || part->type == kStream;
  if (part->type == kList) {
    connection_.Queue({"LRANGE", key, absl::StrCat(offset),
                       absl::StrCat(offset + kElementsPerReply - 1)});
  } else if (part->type == kStream) {
    connection_.Queue({"XRANGE", key, offset == 0 ? "-" : "(" + entry->cursor,
                       "+", "COUNT", count});
  } else {
    connection_.Queue({part->type == kSet         ? "SSCAN"
                       : part->type == kSortedSet ? "ZSCAN"
                                                  : "HSCAN",
                       key, entry->cursor.empty() ? "0" : entry->cursor,
                       "COUNT", count});
  }
  const absl::StatusOr<Reply> reply = connection_.Receive();
  if (!reply.ok()) return reply.status();
  part->more = false;
  if (IsError(**reply, "WRONGTYPE")) return absl::OkStatus();
  auto words = ElementsOf(**reply);
  if ((*reply)->type != REDIS_REPLY_ARRAY || (!is_range && words.size() != 2)) {
    return Unexpected("reading " + Excerpt(key), **reply);
  }
  part->more = words.size() == kElementsPerReply;
  if (!is_range) {
    entry->cursor = std::string(TextOf(*words[0]));
    part->more = entry->cursor != "0";
    words = ElementsOf(*words[1]);
  }
  for (size_t n = 0; n < words.size(); ++n) {
    if (part->type != kStream) {
      if (n % WordsPerElement(part->type) == 0) part->elements.emplace_back();
      part->elements.back().emplace_back(TextOf(*words[n]));
      entry->size += words[n]->len;
      continue;
    }
    const auto halves = ElementsOf(*words[n]);
    if (halves.size() != 2) return Unexpected("XRANGE", **reply);
    entry->cursor = std::string(TextOf(*halves[0]));
    part->elements.push_back({entry->cursor});
    for (const redisReply* word : ElementsOf(*halves[1])) {
      part->elements.back().emplace_back(TextOf(*word));
      entry->size += word->len;
    }
  }
  return absl::OkStatus();
}

absl::Status ServerScan::ReadElements(Record* part) {
  Entry& entry = page_.front();
  absl::Status status;
  if (entry.record.offset == 0) {
    requested_at_ = admin::SteadyNow();
    connection_.Queue({"PTTL", entry.record.key});
    status = ReceiveTimeToLive(&entry);
    if (status.ok() && entry.record.type == kv::ValueType::kStream) {
      status = ReadStreamState(&entry);
    }
  }
  *part = entry.record;
  part->more = entry.wanted && !part->bad();
  if (!part->more) return status;
  for (entry.size = 0; status.ok() && part->more &&
                       part->elements.size() < kElementsPerPart &&
                       entry.size < kv::kMaxValueBytes;) {
    status = RequestElements(&entry, part);
  }
  entry.record.offset += part->elements.size();
  if (entry.record.offset == 0 && part->type != kv::ValueType::kStream) {
    part->omission = Omission::kVanished;
  }
  part->problem = SizeProblem(*part, 0);
  if (part->bad()) part->more = false;
  return status;
}

}  // namespace kv739::command::transfer::redis

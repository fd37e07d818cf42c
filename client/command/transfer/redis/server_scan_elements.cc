// The collections of a Redis server, a part at a time.
#include <algorithm>
#include <string>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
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

// In a reply of XINFO. Older servers lack some fields.
std::string InfoField(const redisReply& reply, absl::string_view name,
                      absl::string_view otherwise = "") {
  const auto fields = ElementsOf(reply);
  for (size_t n = 0; n + 1 < fields.size(); n += 2) {
    const redisReply& value = *fields[n + 1];
    if (TextOf(*fields[n]) != name || value.type == REDIS_REPLY_NIL) continue;
    return value.type == REDIS_REPLY_INTEGER ? absl::StrCat(value.integer)
                                             : std::string(TextOf(value));
  }
  return std::string(otherwise);
}

std::string UnixMsBefore(absl::string_view idle_ms) {
  int64_t idle = 0;
  if (!absl::SimpleAtoi(idle_ms, &idle)) idle = 0;
  return absl::StrCat(std::max<int64_t>(
      absl::ToUnixMillis(absl::Now()) - std::max<int64_t>(idle, 0), 0));
}

}  // namespace

absl::Status ServerScan::ReadStreamState(Entry* stream) {
  const auto reply = connection_.Call({"XINFO", "STREAM", stream->record.key});
  if (!reply.ok()) return reply.status();
  stream->record.last_id = InfoField(**reply, "last-generated-id");
  if (InfoField(**reply, "groups", "0") != "0") {
    stream->counts = {"counts", InfoField(**reply, "entries-added", "0"),
                      InfoField(**reply, "max-deleted-entry-id", "0-0")};
  }
  return absl::OkStatus();
}

absl::Status ServerScan::ReadGroups(Entry* stream, Record* part) {
  const auto groups = connection_.Call({"XINFO", "GROUPS", part->key});
  if (!groups.ok()) return groups.status();
  part->elements.push_back(std::exchange(stream->counts, {}));
  for (const redisReply* group : ElementsOf(**groups)) {
    const std::string& name =
        stream->groups.emplace_back(InfoField(*group, "name"));
    part->elements.push_back({"group", name,
                              InfoField(*group, "last-delivered-id"),
                              InfoField(*group, "entries-read", "-1")});
    const auto consumers =
        connection_.Call({"XINFO", "CONSUMERS", part->key, name});
    if (!consumers.ok()) return consumers.status();
    for (const redisReply* consumer : ElementsOf(**consumers)) {
      part->elements.push_back({"consumer", name, InfoField(*consumer, "name"),
                                UnixMsBefore(InfoField(*consumer, "idle"))});
    }
  }
  stream->cursor = "-";
  part->more = !stream->groups.empty();
  return absl::OkStatus();
}

absl::Status ServerScan::ReadPending(Entry* stream, Record* part) {
  const std::string& group = stream->groups.back();
  const auto reply =
      connection_.Call({"XPENDING", part->key, group, stream->cursor, "+",
                        absl::StrCat(kElementsPerPart)});
  if (!reply.ok()) return reply.status();
  const auto entries = ElementsOf(**reply);
  if ((*reply)->type != REDIS_REPLY_ARRAY && !IsError(**reply, "NOGROUP"))
    return Unexpected("XPENDING", **reply);
  for (const redisReply* entry : entries) {
    const auto words = ElementsOf(*entry);
    if (words.size() != 4) return Unexpected("XPENDING", **reply);
    stream->cursor = absl::StrCat("(", TextOf(*words[0]));
    part->elements.push_back({"pending", group, std::string(TextOf(*words[0])),
                              std::string(TextOf(*words[1])),
                              UnixMsBefore(absl::StrCat(words[2]->integer)),
                              absl::StrCat(words[3]->integer)});
  }
  if (entries.size() < kElementsPerPart) {
    stream->groups.pop_back();
    stream->cursor = "-";
  }
  part->more = !stream->groups.empty();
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
    status = entry.groups.empty() ? RequestElements(&entry, part)
                                  : ReadPending(&entry, part);
    if (status.ok() && !part->more && !entry.counts.empty())
      status = ReadGroups(&entry, part);
  }
  entry.record.offset += part->elements.size();
  if (entry.record.offset == 0 && part->type != kv::ValueType::kStream) {
    part->vanished = true;
  }
  part->problem = SizeProblem(*part, 0);
  if (part->bad()) part->more = false;
  return status;
}

}  // namespace kv739::command::transfer::redis

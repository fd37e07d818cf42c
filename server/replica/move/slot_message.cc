#include "server/replica/move/slot_message.h"

#include <xxhash.h>

#include "absl/status/status.h"
#include "kv/base/coding.h"
#include "raft/planted.h"

namespace kv739::server {
namespace {

// version | kind | group | move | number | then
//   pull   destination, changes and ready as bits, least, cursor
//   push   nothing: no page; or applied, bits, last version, bytes that are
//          left, cursor, [handover,] records
// and of checksums, whose number is 0,
//   pull   destination, fenced
//   push   applied, fenced, keys, hash
// and of the pace, whose number is 0,
//   request  destination, bytes per second, bytes of an append
//   report   clients busy, leads the source, slows writers
constexpr uint8_t kSlotVersion = 1;
constexpr uint8_t kPull = 1;
constexpr uint8_t kRefusal = 2;
constexpr uint8_t kPage = 3;
constexpr uint8_t kChecksumPull = 4;
constexpr uint8_t kChecksumPush = 5;
constexpr uint8_t kPaceRequest = 6;
constexpr uint8_t kPaceReport = 7;

// The low bits of SlotPull::number are those of the page number.
constexpr uint64_t kPageNumberMask = 0xffff;
constexpr uint64_t kPagesPerEstimate = 64;

constexpr uint8_t kChanges = 1;
constexpr uint8_t kReady = 2;
constexpr uint8_t kDone = 2;
constexpr uint8_t kFenced = 4;
constexpr uint8_t kAttributes = 8;
constexpr uint8_t kHandover = 16;

void AppendSlotHead(std::string* out, uint8_t kind, raft::GroupId group,
                    uint64_t move, uint64_t number) {
  out->push_back(static_cast<char>(kSlotVersion));
  out->push_back(static_cast<char>(kind));
  kv::AppendFixed64(out, group.value());
  kv::AppendVarint(out, move);
  kv::AppendVarint(out, number);
}

bool ReadString(kv::Reader* in, std::string* out) {
  absl::string_view bytes;
  if (!in->Bytes(&bytes)) return false;
  out->assign(bytes.data(), bytes.size());
  return true;
}

void AppendPage(const kv::SlotPage& page, std::string* out) {
  size_t bytes = out->size() + page.cursor.size() + 64;
  for (const kv::SlotRecord& record : page.records) {
    bytes += record.size() + kv::kSlotRecordOverhead;
  }
  out->reserve(bytes);
  kv::AppendVarint(out, page.applied.value());
  const bool attributes = kv::NeedAttributes(page.records);
  out->push_back(static_cast<char>(
      (page.changes ? kChanges : 0) | (attributes ? kAttributes : 0) |
      (page.handover ? kHandover : 0) | (page.done ? kDone : 0) |
      (page.fenced ? kFenced : 0)));
  kv::AppendFixed64(out, page.last_version);
  kv::AppendVarint(out, page.left_bytes);
  kv::AppendBytes(out, page.cursor);
  if (page.handover) kv::AppendHandover(*page.handover, out);
  for (const kv::SlotRecord& record : page.records) {
    kv::AppendBytes(out, record.key());
    kv::AppendMovedValue(record.value(), attributes, out);
    // Unlike a log entry, a message has an empty string for a deleted key.
    if (!record.value().exists()) out->push_back(0);
  }
}

bool ReadPage(kv::Reader* in, kv::SlotPage* page) {
  uint64_t applied = 0;
  uint8_t bits = 0;
  if (!in->Varint(&applied) || !in->Byte(&bits) || bits >= 2 * kHandover ||
      !in->Fixed64(&page->last_version) || !in->Varint(&page->left_bytes) ||
      !ReadString(in, &page->cursor) ||
      ((bits & kHandover) != 0 &&
       !kv::ReadHandover(in, &page->handover.emplace()))) {
    return false;
  }
  const bool attributes = (bits & kAttributes) != 0;
  page->applied = raft::Index(applied);
  page->changes = (bits & kChanges) != 0;
  page->done = (bits & kDone) != 0;
  page->fenced = (bits & kFenced) != 0;
  while (!in->done()) {
    absl::string_view key;
    kv::StoredValue value;
    uint8_t size = 0;
    if (!in->Bytes(&key) || key.empty() ||
        !kv::ReadMovedValue(in, attributes, &value) ||
        (!value.exists() && (!in->Byte(&size) || size != 0))) {
      return false;
    }
    page->records.emplace_back(key, value);
  }
  return attributes == kv::NeedAttributes(page->records);
}

bool ReadPull(kv::Reader* in, SlotPull* pull) {
  uint64_t destination = 0;
  uint8_t bits = 0;
  uint64_t least = 0;
  if (!in->Fixed64(&destination) || !in->Byte(&bits) || bits > 3 ||
      !in->Varint(&least) || !ReadString(in, &pull->cursor)) {
    return false;
  }
  pull->destination = raft::GroupId(destination);
  pull->changes = (bits & kChanges) != 0;
  pull->ready = (bits & kReady) != 0;
  pull->least = raft::Index(least);
  return true;
}

bool ReadBit(kv::Reader* in, bool* bit) {
  uint8_t byte = 0;
  if (!in->Byte(&byte) || byte > 1) return false;
  *bit = byte == 1;
  return true;
}

bool ReadChecksumPull(kv::Reader* in, ChecksumPull* pull) {
  uint64_t destination = 0;
  if (!in->Fixed64(&destination) || !ReadBit(in, &pull->fenced)) return false;
  pull->destination = raft::GroupId(destination);
  return true;
}

bool ReadChecksumPush(kv::Reader* in, ChecksumPush* push) {
  uint64_t applied = 0;
  kv::SlotCount& count = push->count;
  if (!in->Varint(&applied) || !ReadBit(in, &count.fenced) ||
      !in->Varint(&count.sum.keys) || !in->Fixed64(&count.sum.hash)) {
    return false;
  }
  count.applied = raft::Index(applied);
  return true;
}

bool ReadPaceRequest(kv::Reader* in, PaceRequest* request) {
  uint64_t destination = 0;
  if (!in->Fixed64(&destination)) return false;
  request->destination = raft::GroupId(destination);
  return in->Varint(&request->limit.bytes_per_second) &&
         in->Varint(&request->limit.append_bytes);
}

bool ReadPaceReport(kv::Reader* in, PaceReport* report) {
  return ReadBit(in, &report->clients_busy) &&
         ReadBit(in, &report->leads_source) &&
         ReadBit(in, &report->slows_writers);
}

}  // namespace

uint64_t PullNumber(uint64_t page, bool changes, absl::string_view cursor) {
  if (KV739_PLANTED(H3_late_page_of_another_position)) return page;
  const uint64_t hash = XXH3_64bits_withSeed(cursor.data(), cursor.size(),
                                             2 * page + (changes ? 1 : 0));
  return (hash & ~kPageNumberMask) | (page & kPageNumberMask);
}

bool WantsEstimate(const SlotPull& pull) {
  return pull.number % kPagesPerEstimate == 0;
}

std::string EncodeSlotMessage(const SlotMessage& message) {
  std::string out;
  if (const auto* pull = std::get_if<SlotPull>(&message)) {
    AppendSlotHead(&out, kPull, pull->source, pull->move, pull->number);
    kv::AppendFixed64(&out, pull->destination.value());
    out.push_back(static_cast<char>((pull->changes ? kChanges : 0) |
                                    (pull->ready ? kReady : 0)));
    kv::AppendVarint(&out, pull->least.value());
    kv::AppendBytes(&out, pull->cursor);
    return out;
  }
  if (const auto* pull = std::get_if<ChecksumPull>(&message)) {
    AppendSlotHead(&out, kChecksumPull, pull->source, pull->move, 0);
    kv::AppendFixed64(&out, pull->destination.value());
    out.push_back(pull->fenced ? 1 : 0);
    return out;
  }
  if (const auto* push = std::get_if<ChecksumPush>(&message)) {
    AppendSlotHead(&out, kChecksumPush, push->destination, push->move, 0);
    kv::AppendVarint(&out, push->count.applied.value());
    out.push_back(push->count.fenced ? 1 : 0);
    kv::AppendVarint(&out, push->count.sum.keys);
    kv::AppendFixed64(&out, push->count.sum.hash);
    return out;
  }
  if (const auto* request = std::get_if<PaceRequest>(&message)) {
    AppendSlotHead(&out, kPaceRequest, request->group, request->move, 0);
    kv::AppendFixed64(&out, request->destination.value());
    kv::AppendVarint(&out, request->limit.bytes_per_second);
    kv::AppendVarint(&out, request->limit.append_bytes);
    return out;
  }
  if (const auto* report = std::get_if<PaceReport>(&message)) {
    AppendSlotHead(&out, kPaceReport, report->destination, report->move, 0);
    out.push_back(report->clients_busy ? 1 : 0);
    out.push_back(report->leads_source ? 1 : 0);
    out.push_back(report->slows_writers ? 1 : 0);
    return out;
  }
  const auto& push = std::get<SlotPush>(message);
  AppendSlotHead(&out, push.page ? kPage : kRefusal, push.destination,
                 push.move, push.number);
  if (push.page) AppendPage(*push.page, &out);
  return out;
}

absl::StatusOr<SlotMessage> DecodeSlotMessage(absl::string_view bytes) {
  const absl::Status malformed =
      absl::InvalidArgumentError("malformed slot move message");
  kv::Reader in(bytes);
  uint8_t version = 0, kind = 0;
  uint64_t group = 0, move = 0, number = 0;
  if (!in.Byte(&version) || version != kSlotVersion || !in.Byte(&kind) ||
      !in.Fixed64(&group) || !in.Varint(&move) || !in.Varint(&number)) {
    return malformed;
  }
  const raft::GroupId id(group);
  SlotMessage message;
  bool ok = false;
  if (kind == kPull) {
    auto& pull = message.emplace<SlotPull>();
    pull.source = id;
    pull.move = move;
    pull.number = number;
    ok = ReadPull(&in, &pull);
  } else if (kind == kPage || kind == kRefusal) {
    auto& push =
        message.emplace<SlotPush>(SlotPush{id, move, number, std::nullopt});
    ok = kind == kRefusal || ReadPage(&in, &push.page.emplace());
  } else if (number != 0) {
    return malformed;
  } else if (kind == kChecksumPull) {
    ok = ReadChecksumPull(
        &in, &message.emplace<ChecksumPull>(ChecksumPull{id, move}));
  } else if (kind == kChecksumPush) {
    ok = ReadChecksumPush(
        &in, &message.emplace<ChecksumPush>(ChecksumPush{id, move}));
  } else if (kind == kPaceRequest) {
    ok = ReadPaceRequest(&in, &message.emplace<PaceRequest>(
                                  PaceRequest{id, move, raft::GroupId()}));
  } else if (kind == kPaceReport) {
    ok =
        ReadPaceReport(&in, &message.emplace<PaceReport>(PaceReport{id, move}));
  }
  if (!ok || !in.done()) return malformed;
  return message;
}

}  // namespace kv739::server

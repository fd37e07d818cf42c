#include "server/replica/move/slot_message.h"

#include <xxhash.h>

#include "absl/status/status.h"
#include "kv/base/layout.h"
#include "raft/planted.h"

namespace kv739::server {
namespace {

constexpr uint8_t kSlotVersion = 1;

// The low bits of SlotPull::number are those of the page number.
constexpr uint64_t kPageNumberMask = 0xffff;
constexpr uint64_t kPagesPerEstimate = 64;

// The records of a page are the rest of its message.
auto PageRecords(auto& records, bool attributes) {
  const auto append = [attributes](const std::vector<kv::SlotRecord>& all,
                                   std::string* out) {
    size_t bytes = out->size();
    for (const kv::SlotRecord& record : all)
      bytes += record.size() + kv::kSlotRecordOverhead;
    out->reserve(bytes);
    for (const kv::SlotRecord& record : all) {
      kv::AppendBytes(out, record.key());
      kv::AppendMovedValue(record.value(), attributes, out);
      // Unlike a log entry, a message has an empty string for a deleted key.
      if (!record.value().exists()) out->push_back(0);
    }
  };
  const auto read = [attributes](kv::Reader* in,
                                 std::vector<kv::SlotRecord>* all) {
    while (!in->done()) {
      absl::string_view key;
      kv::StoredValue value;
      if (!in->Bytes(&key) || key.empty() ||
          !kv::ReadMovedValue(in, attributes, &value) ||
          (!value.exists() && !kv::Read(in, kv::Constant(0)))) {
        return false;
      }
      all->emplace_back(key, value);
    }
    return attributes == kv::NeedAttributes(*all);
  };
  return kv::Custom(records, append, read);
}

constexpr auto kSlotPageLayout = [](auto& page) {
  return [&page](auto io) {
    bool attributes = kv::NeedAttributes(page.records);
    bool handover = page.handover.has_value();
    const auto custom = [](auto& h) {
      return kv::Custom(h, kv::AppendHandover, kv::ReadHandover);
    };
    return io(page.applied,
              kv::Flags(page.changes, page.done, page.fenced, attributes,
                        handover),
              kv::Fixed(page.last_version), page.left_bytes, page.cursor) &&
           io(kv::Present(handover, page.handover, custom),
              PageRecords(page.records, attributes));
  };
};

// Each message begins with the receiving group, the move and a number, which is
// 0 unless the message is about a page.
constexpr auto kSlotMessageLayout = [](auto& message) {
  using kv::Case, kv::Constant, kv::Fixed, kv::Seq;
  const auto push = [](auto& m) {
    return Seq(Fixed(m.destination), m.move, m.number);
  };
  // clang-format off
  return Seq(Constant(kSlotVersion), kv::OneOf(message,
    Case<SlotPull>(1, [](auto& m) {
      return Seq(Fixed(m.source), m.move, m.number, Fixed(m.destination),
                 kv::Flags(m.changes, m.ready), m.least, m.cursor); }),
    Case<SlotPush>(2, push, [](auto& m) { return !m.page; }),
    Case<SlotPush>(3, [push](auto& m) {
      return Seq(push(m), kv::Present(true, m.page, kSlotPageLayout)); }),
    Case<ChecksumPull>(4, [](auto& m) {
      return Seq(Fixed(m.source), m.move, Constant(0), Fixed(m.destination), m.fenced); }),
    Case<ChecksumPush>(5, [](auto& m) {
      return Seq(Fixed(m.destination), m.move, Constant(0), m.count.applied, m.count.fenced,
                 m.count.sum.keys, Fixed(m.count.sum.hash)); }),
    Case<PaceRequest>(6, [](auto& m) {
      return Seq(Fixed(m.group), m.move, Constant(0), Fixed(m.destination),
                 m.limit.bytes_per_second, m.limit.append_bytes); }),
    Case<PaceReport>(7, [](auto& m) {
      return Seq(Fixed(m.destination), m.move, Constant(0), m.clients_busy, m.leads_source,
                 m.slows_writers); })));
  // clang-format on
};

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
  return kv::Encode(message, kSlotMessageLayout);
}

absl::StatusOr<SlotMessage> DecodeSlotMessage(absl::string_view bytes) {
  auto message = kv::Decode<SlotMessage>(bytes, kSlotMessageLayout);
  if (message) return *std::move(message);
  return absl::InvalidArgumentError("malformed slot move message");
}

}  // namespace kv739::server

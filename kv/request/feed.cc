#include "kv/request/feed.h"

#include <algorithm>

#include "absl/algorithm/container.h"

namespace kv739::kv {
namespace {

constexpr uint8_t kEventFormat = 1;
// The flags of an event. Their upper four bits are the type of its value.
constexpr uint8_t kEventContinues = 1;
constexpr int kEventTypeShift = 4;
// Flags of an answer.
constexpr uint8_t kHasTopology = 1;
constexpr uint8_t kHasMoreEvents = 2;
constexpr uint8_t kClientsAreBusy = 4;

void AppendTopology(const Topology& topology, std::string* out) {
  AppendFixed64(out, topology.generation);
  out->push_back(static_cast<char>(topology.function));
  AppendVarint(out, topology.next_group.value());
  AppendVarint(out, topology.groups.size());
  for (const Topology::Group& group : topology.groups) {
    AppendVarint(out, group.id.value());
    out->push_back(group.forming ? 1 : 0);
  }
}

bool ReadTopology(Reader* in, Topology* out) {
  uint64_t count = 0;
  if (!in->Fixed64(&out->generation) ||
      !in->Enum(kLastSlotFunction, &out->function) ||
      !in->Varint(&out->next_group) || !in->Varint(&count) ||
      count > in->rest().size()) {
    return false;
  }
  out->groups.resize(count);
  return std::ranges::all_of(out->groups, [in](Topology::Group& group) {
    return in->Varint(&group.id) && in->Bool(&group.forming);
  });
}

bool ReadEventFlags(Reader* in, FeedEvent* out) {
  uint8_t flags = 0;
  if (!in->Byte(&flags)) return false;
  out->continues = (flags & kEventContinues) != 0;
  out->type = static_cast<ValueType>(flags >> kEventTypeShift);
  return out->type <= ValueType::kLast &&
         flags % (1 << kEventTypeShift) <= kEventContinues;
}

}  // namespace

bool FeedEvent::HasSlot(Slot slot) const {
  for (size_t at = 0; at + 1 < slots.size(); at += 2) {
    const auto high = static_cast<uint8_t>(slots[at]);
    if ((high << 8 | static_cast<uint8_t>(slots[at + 1])) == slot) return true;
  }
  return false;
}

void AppendFeedEvent(const FeedEvent& event, std::string* out) {
  const auto& [value, version, ttl_ms, expiry, type] = event.item();
  out->push_back(static_cast<char>(kEventFormat));
  out->push_back(static_cast<char>(event.kind));
  out->push_back(static_cast<char>(static_cast<int>(type) << kEventTypeShift |
                                   (event.continues ? kEventContinues : 0)));
  if (event.IsMark()) {
    AppendVarint(out, event.move);
    AppendVarint(out, event.peer.value());
    AppendFixed64(out, event.fence_serial);
    out->append(event.slots.data(), event.slots.size());
    return;
  }
  AppendBytes(out, event.key);
  AppendFixed64(out, version);
  AppendVarint(out, expiry);
  AppendVarint(out, ttl_ms);
  out->append(value.data(), value.size());
}

bool DecodeFeedEvent(absl::string_view record, FeedEvent* out) {
  *out = {};
  Reader in(record);
  uint8_t format = 0;
  if (!in.Byte(&format) || format != kEventFormat ||
      !in.Enum(FeedEvent::Kind::kLeft, &out->kind) ||
      !ReadEventFlags(&in, out)) {
    return false;
  }
  const bool read =
      out->IsMark() ? in.Varint(&out->move) && in.Varint(&out->peer) &&
                          in.Fixed64(&out->fence_serial)
                    : in.Bytes(&out->key) && in.Fixed64(&out->version) &&
                          in.Varint(&out->expiry) && in.Varint(&out->ttl_ms);
  (out->IsMark() ? out->slots : out->value) = in.rest();
  return read;
}

std::string EncodeBody(const FeedRequest& request) {
  std::string out;
  out.push_back(static_cast<char>(request.mode));
  out.push_back(request.exact ? 1 : 0);
  AppendFixed64(&out, request.generation);
  AppendVarint(&out, request.map_epoch);
  AppendFixed64(&out, request.after);
  AppendVarint(&out, request.arrival);
  if (request.for_backup) out.push_back(1);
  return out;
}

std::optional<FeedRequest> DecodeFeedRequest(absl::string_view bytes) {
  Reader in(bytes);
  FeedRequest request;
  if (in.Enum(FeedRequest::Mode::kChanges, &request.mode) &&
      in.Bool(&request.exact) && in.Fixed64(&request.generation) &&
      in.Varint(&request.map_epoch) && in.Fixed64(&request.after) &&
      in.Varint(&request.arrival) &&
      (in.done() || (in.Bool(&request.for_backup) && request.for_backup)) &&
      in.done()) {
    return request;
  }
  return std::nullopt;
}

std::optional<Slot> OnlySlotOf(SlotFunction function, absl::string_view prefix,
                               bool exact) {
  if (exact) return SlotOf(function, prefix);
  if (function != SlotFunction::kTag) return std::nullopt;
  const size_t open = prefix.find('{');
  if (open == absl::string_view::npos) return std::nullopt;
  const size_t close = prefix.find('}', open);
  if (close == absl::string_view::npos || close == open + 1)
    return std::nullopt;
  return SlotOf(function, prefix);
}

bool Topology::IsClosed(raft::GroupId id) const {
  return id < next_group && absl::c_none_of(groups, [id](const Group& group) {
           return group.id == id;
         });
}

void AppendFeedAnswer(const FeedAnswer& answer, std::string* out) {
  AppendVarint(out, answer.group.value());
  AppendVarint(out, answer.map_epoch);
  out->push_back(
      static_cast<char>((answer.topology ? kHasTopology : 0) |
                        (answer.more ? kHasMoreEvents : 0) |
                        (answer.clients_busy ? kClientsAreBusy : 0)));
  if (answer.topology) AppendTopology(*answer.topology, out);
  AppendFixed64(out, answer.serial);
  AppendBytes(out, answer.served);
  AppendVarint(out, answer.slots_stamp);
}

bool ReadFeedAnswer(Reader* in, FeedAnswer* out) {
  uint8_t flags = 0;
  if (!in->Varint(&out->group) || !in->Varint(&out->map_epoch) ||
      !in->Byte(&flags) || flags >= 2 * kClientsAreBusy) {
    return false;
  }
  out->more = (flags & kHasMoreEvents) != 0;
  out->clients_busy = (flags & kClientsAreBusy) != 0;
  return ((flags & kHasTopology) == 0 ||
          ReadTopology(in, &out->topology.emplace())) &&
         in->Fixed64(&out->serial) && in->Bytes(&out->served) &&
         in->Varint(&out->slots_stamp);
}

void AppendAnsweredEvent(Version serial, absl::string_view record,
                         std::string* out) {
  AppendFixed64(out, serial);
  AppendBytes(out, record);
}

bool ReadAnsweredEvent(Reader* in, Version* serial, FeedEvent* out) {
  absl::string_view record;
  return in->Fixed64(serial) && in->Bytes(&record) &&
         DecodeFeedEvent(record, out);
}

std::string FeedForClient(absl::string_view answer, uint32_t client_level) {
  Reader in(answer);
  FeedAnswer head;
  if (!ReadFeedAnswer(&in, &head)) return std::string(answer);
  std::string out(answer.substr(0, answer.size() - in.rest().size()));
  std::string record;
  while (!in.done()) {
    Version serial = 0;
    FeedEvent event;
    if (!ReadAnsweredEvent(&in, &serial, &event)) return std::string(answer);
    if (event.type == ValueType::kLargeHash) event.type = ValueType::kHash;
    event.type = TypeForClient(event.type, client_level);
    record.clear();
    AppendFeedEvent(event, &record);
    AppendAnsweredEvent(serial, record, &out);
  }
  return out;
}

}  // namespace kv739::kv

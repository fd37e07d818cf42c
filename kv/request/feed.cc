#include "kv/request/feed.h"

#include "absl/algorithm/container.h"
#include "kv/base/layout.h"

namespace kv739::kv {
namespace {

constexpr uint8_t kEventFormat = 1;
// The flags of an event. Their upper four bits are the type of its value.
constexpr uint8_t kEventContinues = 1;
constexpr int kEventTypeShift = 4;

constexpr auto kEventLayout = [](auto& event) {
  return [&event](auto io) {
    uint8_t flags = static_cast<int>(event.type) << kEventTypeShift |
                    (event.continues ? kEventContinues : 0);
    if (!io(Constant(kEventFormat), AtMost(event.kind, FeedEvent::Kind::kLeft),
            Byte(flags))) {
      return false;
    }
    io.Set(event.continues, (flags & kEventContinues) != 0);
    io.Set(event.type, static_cast<ValueType>(flags >> kEventTypeShift));
    return io.Require(event.type <= ValueType::kLast &&
                      flags % (1 << kEventTypeShift) <= kEventContinues) &&
           (event.IsMark()
                ? io(event.move, event.peer, Fixed(event.fence_serial),
                     Remainder(event.slots))
                : io(event.key, Fixed(event.version), event.expiry,
                     event.ttl_ms, Remainder(event.value)));
  };
};

constexpr auto kFeedRequestLayout = [](auto& r) {
  return Seq(AtMost(r.mode, FeedRequest::Mode::kChanges), r.exact,
             Fixed(r.generation), r.map_epoch, Fixed(r.after), r.arrival,
             UnlessZero(r.for_backup));
};

constexpr auto kTopologyLayout = [](auto& t) {
  return Seq(Fixed(t.generation), t.function, t.next_group,
             List(t.groups, [](auto& g) { return Seq(g.id, g.forming); }));
};

constexpr auto kFeedAnswerLayout = [](auto& a) {
  return [&a](auto io) {
    bool topology = a.topology.has_value();
    return io(a.group, a.map_epoch, Flags(topology, a.more, a.clients_busy)) &&
           io(Present(topology, a.topology, kTopologyLayout), Fixed(a.serial),
              a.served, a.slots_stamp);
  };
};

}  // namespace

bool FeedEvent::HasSlot(Slot slot) const {
  for (size_t at = 0; at + 1 < slots.size(); at += 2) {
    const auto high = static_cast<uint8_t>(slots[at]);
    if ((high << 8 | static_cast<uint8_t>(slots[at + 1])) == slot) return true;
  }
  return false;
}

void AppendFeedEvent(const FeedEvent& event, std::string* out) {
  Append(out, kEventLayout(event));
}

bool DecodeFeedEvent(absl::string_view record, FeedEvent* out) {
  *out = {};
  Reader in(record);
  return Read(&in, kEventLayout(*out));
}

std::string EncodeBody(const FeedRequest& request) {
  return Encode(request, kFeedRequestLayout);
}

std::optional<FeedRequest> DecodeFeedRequest(absl::string_view bytes) {
  return Decode<FeedRequest>(bytes, kFeedRequestLayout);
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
  Append(out, kFeedAnswerLayout(answer));
}

bool ReadFeedAnswer(Reader* in, FeedAnswer* out) {
  return Read(in, kFeedAnswerLayout(*out));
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

}  // namespace kv739::kv

#include "tests/simulation/machine/sim_frames.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "absl/functional/function_ref.h"
#include "kv/net/outgoing_frame.h"
#include "kv/request/frames.h"
#include "server/peer/message_codec.h"
#include "tests/simulation/world.h"

namespace kv739::world {
namespace {

void TransmitFrame(World* world, FrameType type, OutgoingFrame* frame,
                   absl::FunctionRef<bool(absl::string_view)> decode) {
  frame->HashPayload();
  frame->SetHeader(type, /*map_epoch=*/0);
  sim::SimRandom random(world->now());
  FrameParser parser(kMaxFramePayload);
  if (type == FrameType::kBatch) parser.KeepLargeBuffer();
  for (size_t sent = 0; sent < frame->size();) {
    OutgoingFrame::Parts parts;
    frame->AddParts(sent, &parts);
    const absl::Span<char> room = parser.Room();
    const size_t most =
        random.Between(1, random.Chance(1, 4) ? 30 : room.size());
    const size_t bytes = std::min({most, room.size(), parts.at(0).iov_len});
    std::memcpy(room.data(), parts[0].iov_base, bytes);
    parser.Filled(bytes);
    sent += bytes;
    const auto next = parser.Next();
    if (!next.ok()) break;
    if (const auto& whole = *next; whole && decode(whole->payload)) return;
  }
  world->checks().Fail("P33 a frame with a large value does not decode");
}

}  // namespace

void FrameIfLarge(World* world, kv::Result* result) {
  if (!world->profile().has(Fault::kLargeValues) || !result->ok() ||
      result->page != nullptr || result->data_bytes() < kv::kLargeValueBytes) {
    return;
  }
  OutgoingFrame frame;
  kv::SpliceResult(result, frame.payload());
  TransmitFrame(world, FrameType::kResults, &frame,
                [&](absl::string_view bytes) {
                  kv::Reader in(bytes);
                  // The frame has no group, but the checks need it.
                  const raft::GroupId group = result->group;
                  *result = {};
                  result->group = group;
                  return kv::ReadResult(&in, result) && in.done();
                });
}

void FrameIfLarge(World* world, server::GroupMessage* message) {
  if (!world->profile().has(Fault::kLargeValues) ||
      !server::HasLargeEntry(*message)) {
    return;
  }
  OutgoingFrame frame;
  server::SpliceAppend(*message, frame.payload());
  TransmitFrame(world, FrameType::kBatch, &frame, [&](absl::string_view bytes) {
    ::raft::v1::PeerBatch batch;
    if (!batch.ParseFromArray(bytes.data(), static_cast<int>(bytes.size())) ||
        batch.messages_size() != 1) {
      return false;
    }
    auto decoded = server::DecodeMessage(batch.mutable_messages(0));
    if (!decoded.ok()) return false;
    *message = *std::move(decoded);
    return true;
  });
}

}  // namespace kv739::world

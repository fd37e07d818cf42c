#include "kv/net/outgoing_frame.h"

#include <algorithm>

#include "kv/base/checksum.h"
#include "raft/planted.h"

namespace kv739 {

OutgoingFrame::OutgoingFrame(absl::string_view payload) {
  payload_.own()->assign(payload.data(), payload.size());
  HashPayload();
}

void OutgoingFrame::HashPayload() {
  if (payload_.is_contiguous() ||
      KV739_PLANTED(V2_checksum_skips_shared_values)) {
    hash_ = kv739::HashPayload(*payload_.own());
    return;
  }
  kv::RunningChecksum checksum;
  payload_.ForEachPart(0, [&](absl::string_view part) { checksum.Add(part); });
  hash_ = checksum.value();
}

void OutgoingFrame::SetHeader(FrameType type, uint64_t map_epoch) {
  EncodeFrameHeader(type, map_epoch, static_cast<uint32_t>(payload_.size()),
                    hash_, header_);
}

void OutgoingFrame::AddParts(size_t sent, Parts* parts) const {
  const auto add = [parts](absl::string_view bytes) {
    if (parts->size() == kMaxParts) return;
    parts->push_back({const_cast<char*>(bytes.data()), bytes.size()});
  };
  if (sent < kFrameHeaderBytes) add({header_ + sent, kFrameHeaderBytes - sent});
  if (KV739_PLANTED(V2_partial_write_repeats_the_payload)) sent = 0;
  payload_.ForEachPart(sent - std::min(sent, kFrameHeaderBytes), add);
}

}  // namespace kv739

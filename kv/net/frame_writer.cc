#include "kv/net/frame_writer.h"

#include <cerrno>

namespace kv739 {

FrameWriter::Sent FrameWriter::Send(Stream* stream, FrameType type,
                                    uint64_t map_epoch) {
  frame_.HashPayload();
  frame_.SetHeader(type, map_epoch);
  sent_ = 0;
  return GoOn(stream);
}

FrameWriter::Sent FrameWriter::GoOn(Stream* stream) {
  OutgoingFrame::Parts parts;
  frame_.AddParts(sent_, &parts);
  const ssize_t n = stream->Write(parts);
  if (n < 0 && errno != EAGAIN && errno != EINTR) return Sent::kBroken;
  if (n > 0) sent_ += static_cast<size_t>(n);
  if (sent_ < frame_.size()) return Sent::kPart;
  frame_.payload()->Clear(kept_bytes_);
  return Sent::kAll;
}

}  // namespace kv739

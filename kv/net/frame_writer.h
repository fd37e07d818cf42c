// Sends frames on a stream, and keeps what that does not take of one. One
// thread at a time; no other frame may go before the rest has.
#ifndef KV739_KV_NET_FRAME_WRITER_H_
#define KV739_KV_NET_FRAME_WRITER_H_

#include <cstddef>
#include <cstdint>

#include "kv/base/spliced_bytes.h"
#include "kv/net/frame.h"
#include "kv/net/outgoing_frame.h"
#include "kv/net/stream.h"

namespace kv739 {

class FrameWriter {
 public:
  enum class Sent {
    kAll,
    kPart,    // GoOn() once the socket can be written to
    kBroken,  // errno says why
  };

  // `kept_bytes` of memory stay allocated for the next frame.
  explicit FrameWriter(size_t kept_bytes) : kept_bytes_(kept_bytes) {}

  // Of the next frame. Empty until it is filled.
  kv::SplicedBytes* payload() { return frame_.payload(); }
  Sent Send(Stream* stream, FrameType type, uint64_t map_epoch);
  Sent GoOn(Stream* stream);

 private:
  const size_t kept_bytes_;
  OutgoingFrame frame_;
  size_t sent_ = 0;  // of it
};

}  // namespace kv739

#endif  // KV739_KV_NET_FRAME_WRITER_H_

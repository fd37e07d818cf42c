// Frames: the bytes of a connection between two nodes
// (docs/internals/peer_protocol.md) and of one between lib739kv and a server
// (docs/internals/client_protocol.md).
//
// Pure: bytes in, frames or an error out. Values, no threads. Numbers are
// little-endian.
#ifndef KV739_KV_NET_FRAME_H_
#define KV739_KV_NET_FRAME_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/types/span.h"

namespace kv739 {

// What a connection of lib739kv begins with. No HTTP request and no TLS
// handshake begins with that byte.
inline constexpr absl::string_view kClientMagic = "\xf7kv739c\n";
static_assert(kClientMagic.size() == 8);
inline constexpr uint8_t kFrameVersion = 1;
inline constexpr size_t kFrameHeaderBytes = 24;
// Payload of a frame of a side that was checked, and of one that was not.
inline constexpr uint32_t kMaxFramePayload = 17 << 20;
inline constexpr uint32_t kMaxFirstPayload = 4096;

enum class FrameType : uint8_t {  // the numbers are on the wire
  kHello = 1,
  kBatch = 2,    // raft.v1.PeerBatch; empty: only says that we are there
  kRefusal = 3,  // why, for a log; the connection ends
  // Of clients and to them.
  kResults = 17,   // kv/request/frames.h
  kAskMap = 18,    // nothing
  kMap = 19,       // kv739.v1.GetMapResponse
  kRequests = 20,  // kv/request/frames.h
};

struct Frame {
  FrameType type = FrameType::kBatch;
  uint64_t map_epoch = 0;  // the newest that the sender knew
  absl::string_view payload;
};

// ---- sending ----

// Of a payload, so that it need not be hashed for every receiver.
uint64_t HashPayload(absl::string_view payload);
// The header goes before the payload.
void EncodeFrameHeader(FrameType type, uint64_t map_epoch,
                       uint32_t payload_bytes, uint64_t payload_hash,
                       char header[kFrameHeaderBytes]);
std::string EncodeFrame(const Frame& frame);

// ---- receiving ----

// What the first kFrameHeaderBytes of `bytes` say; errors as of FrameParser.
struct FrameHeader {
  FrameType type = FrameType::kBatch;
  uint32_t payload_bytes = 0;
};
absl::StatusOr<FrameHeader> ReadFrameHeader(absl::string_view bytes,
                                            uint32_t max_payload);
// The frame that `bytes` begin with, whose header was read and which is whole.
absl::StatusOr<Frame> ReadFrame(absl::string_view bytes);

// Cuts what comes on one connection into frames. Takes memory as bytes come,
// whatever lengths they speak of, and gives it back after a large frame.
class FrameParser {
 public:
  static constexpr size_t kBufferBytes = 64 << 10;
  static constexpr size_t kKeptBytes = 2 << 20;
  static constexpr size_t kSmallFramesToShrink = 64;  // in a row

  explicit FrameParser(uint32_t max_payload) : max_payload_(max_payload) {}
  void set_max_payload(uint32_t bytes) { max_payload_ = bytes; }
  // For a trusted sender: a buffer of up to kKeptBytes is allocated as soon as
  // a header asks for it, and is kept as long as large frames keep coming.
  void KeepLargeBuffer() { kept_bytes_ = kKeptBytes; }

  // Where the next bytes go; never empty. Once Next() has no more; what it gave
  // is invalid then.
  absl::Span<char> Room();
  // So many have come, at the beginning of the room.
  void Filled(size_t bytes) { end_ += bytes; }
  // The next frame, or none before more bytes come. INVALID_ARGUMENT for a
  // length, version or type that cannot be, DATA_LOSS for a wrong checksum;
  // nothing after an error makes sense.
  absl::StatusOr<std::optional<Frame>> Next();
  // Once Next() has no more: frees a large buffer that holds no part of a
  // frame. Returns the size of a large buffer that remains, or 0.
  size_t Shrink();
  // Once Next() has no more: the bytes of an incomplete frame.
  size_t waiting() const { return end_ - begin_; }

 private:
  uint32_t max_payload_;
  size_t kept_bytes_ = 0;
  size_t small_frames_ = 0;  // since the last large one
  std::unique_ptr<char[]> buffer_;
  size_t capacity_ = 0;
  size_t begin_ = 0;  // of what was not given out
  size_t end_ = 0;
};

}  // namespace kv739

#endif  // KV739_KV_NET_FRAME_H_

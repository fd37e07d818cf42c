// A frame that is being built or sent. Its large values are shared, and go to
// the socket from where they are.
#ifndef KV739_KV_NET_OUTGOING_FRAME_H_
#define KV739_KV_NET_OUTGOING_FRAME_H_

#include <sys/uio.h>

#include <cstddef>
#include <cstdint>

#include "absl/container/inlined_vector.h"
#include "absl/strings/string_view.h"
#include "kv/base/spliced_bytes.h"
#include "kv/net/frame.h"

namespace kv739 {

class OutgoingFrame {
 public:
  // For one call of Stream::Write().
  using Parts = absl::InlinedVector<iovec, 8>;
  static constexpr size_t kMaxParts = 512;

  OutgoingFrame() = default;
  explicit OutgoingFrame(absl::string_view payload);

  kv::SplicedBytes* payload() { return &payload_; }
  // Once the payload is complete. It is a step of its own so that it can run
  // outside of the lock under which the header is set.
  void HashPayload();
  void SetHeader(FrameType type, uint64_t map_epoch);

  size_t size() const { return kFrameHeaderBytes + payload_.size(); }
  // Adds what follows the first `sent` bytes, until there are kMaxParts.
  void AddParts(size_t sent, Parts* parts) const;

 private:
  char header_[kFrameHeaderBytes] = {};
  uint64_t hash_ = 0;
  kv::SplicedBytes payload_;
};

}  // namespace kv739

#endif  // KV739_KV_NET_OUTGOING_FRAME_H_

// What the connection between two nodes begins with; kv/net/frame.h has the
// frames that follow. docs/internals/peer_protocol.md draws them.
//
// A connection begins with kPeerMagic, by which a port that also serves gRPC
// tells peers from clients, and a hello frame; the other side answers with a
// hello or with a refusal. From then on both send batches.
//
// Pure: bytes in, frames or an error out. Values, no threads. Numbers are
// little-endian.
#ifndef KV739_SERVER_PEER_FRAME_H_
#define KV739_SERVER_PEER_FRAME_H_

#include <cstdint>
#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "kv/net/frame.h"
#include "kv/net/stream.h"
#include "raft/types.h"

namespace kv739::server {

using kv739::EncodeFrame;
using kv739::Frame;
using kv739::FrameParser;
using kv739::FrameType;
using kv739::kFrameHeaderBytes;

// Begins with a byte that neither HTTP nor TLS begins with.
inline constexpr absl::string_view kPeerMagic = "\xf7kv739\r\n";
static_assert(kPeerMagic.size() == 8);
inline constexpr uint8_t kPeerProtocolVersion = kFrameVersion;
inline constexpr size_t kHelloPayloadBytes = 32;
inline constexpr size_t kOpeningBytes =
    kPeerMagic.size() + kFrameHeaderBytes + kHelloPayloadBytes;

// What a hello says about its sender and receiver.
struct PeerIdentity {
  uint64_t cluster_id = 0;
  raft::NodeId from;
  raft::NodeId to;
  uint64_t incarnation = 0;
  bool operator==(const PeerIdentity&) const = default;
};

std::string EncodeHelloPayload(const PeerIdentity& identity);

absl::StatusOr<PeerIdentity> DecodeHelloPayload(absl::string_view payload);

// What the first bytes of a connection are, before any were taken.
struct Opening {
  enum class Kind {
    kUndecided,  // too few
    kOther,      // somebody else's protocol
    kOtherTls,   // the same, which begins with a handshake of TLS
    kTls,        // ours comes behind kTlsMagic and a handshake
    kClient,     // lib739kv's, which begins with kClientMagic
    kPeer,       // the first kOpeningBytes are a peer's
  };
  Kind kind = Kind::kUndecided;
  PeerIdentity identity;  // of a peer
};
// An error: a peer, with a version or bytes that make no sense.
absl::StatusOr<Opening> ReadOpening(absl::string_view first);

}  // namespace kv739::server

#endif  // KV739_SERVER_PEER_FRAME_H_

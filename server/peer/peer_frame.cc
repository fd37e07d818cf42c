#include "server/peer/peer_frame.h"

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "kv/base/coding.h"

namespace kv739::server {
namespace {

// The type of the first record of TLS.
constexpr absl::string_view kHandshake = "\x16";

}  // namespace

std::string EncodeHelloPayload(const PeerIdentity& identity) {
  std::string payload;
  for (const uint64_t part : {identity.cluster_id, identity.from.value(),
                              identity.to.value(), identity.incarnation}) {
    kv::AppendFixed64(&payload, part);
  }
  return payload;
}

absl::StatusOr<PeerIdentity> DecodeHelloPayload(absl::string_view payload) {
  kv::Reader reader(payload);
  uint64_t cluster = 0, from = 0, to = 0, incarnation = 0;
  if (!reader.Fixed64(&cluster) || !reader.Fixed64(&from) ||
      !reader.Fixed64(&to) || !reader.Fixed64(&incarnation) || !reader.done()) {
    return absl::InvalidArgumentError(
        absl::StrCat("hello of ", payload.size(), " bytes"));
  }
  return PeerIdentity{cluster, raft::NodeId(from), raft::NodeId(to),
                      incarnation};
}

absl::StatusOr<Opening> ReadOpening(absl::string_view first) {
  if (absl::StartsWith(first, kHandshake)) {
    return Opening{Opening::Kind::kOtherTls, {}};
  }
  if (first.size() < kPeerMagic.size()) {
    const bool ours = absl::StartsWith(kPeerMagic, first) ||
                      absl::StartsWith(kClientMagic, first) ||
                      absl::StartsWith(kTlsMagic, first);
    return Opening{ours ? Opening::Kind::kUndecided : Opening::Kind::kOther,
                   {}};
  }
  if (absl::StartsWith(first, kTlsMagic)) {
    return Opening{Opening::Kind::kTls, {}};
  }
  if (absl::StartsWith(first, kClientMagic)) {
    return Opening{Opening::Kind::kClient, {}};
  }
  if (!absl::StartsWith(first, kPeerMagic)) {
    return Opening{Opening::Kind::kOther, {}};
  }
  first.remove_prefix(kPeerMagic.size());
  if (first.size() < kFrameHeaderBytes) return Opening{};
  const absl::StatusOr<FrameHeader> header =
      ReadFrameHeader(first, kHelloPayloadBytes);
  if (!header.ok()) return header.status();
  if (header->type != FrameType::kHello ||
      header->payload_bytes != kHelloPayloadBytes) {
    return absl::InvalidArgumentError("the first frame is not a hello frame");
  }
  if (first.size() < kFrameHeaderBytes + kHelloPayloadBytes) return Opening{};
  const absl::StatusOr<Frame> frame = ReadFrame(first);
  if (!frame.ok()) return frame.status();
  const auto identity = DecodeHelloPayload(frame->payload);
  if (!identity.ok()) return identity.status();
  return Opening{Opening::Kind::kPeer, *identity};
}

}  // namespace kv739::server

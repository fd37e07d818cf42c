#include "kv/net/frame.h"

#include <algorithm>
#include <cstring>

#include "absl/strings/str_cat.h"
#include "kv/base/checksum.h"

namespace kv739 {
namespace {

template <typename T>
void Put(char* to, T value) {
  for (size_t i = 0; i < sizeof(T); ++i) {
    to[i] = static_cast<char>(value >> (8 * i));
  }
}
template <typename T>
T Take(const char* from) {
  T value = 0;
  for (size_t i = sizeof(T); i-- > 0;) {
    value = static_cast<T>(value << 8 | static_cast<uint8_t>(from[i]));
  }
  return value;
}

// Offsets in a header.
constexpr size_t kLength = 0;    // 4 bytes, of the payload
constexpr size_t kType = 4;      // 1
constexpr size_t kVersion = 5;   // 1
constexpr size_t kReserved = 6;  // 2, zero
constexpr size_t kEpoch = 8;     // 8
constexpr size_t kChecksum = 16;

// Over all of the header before it, seeded with the hash of the payload.
uint64_t Checksum(const char* header, uint64_t payload_hash) {
  return kv::ChecksumOf({header, kChecksum}, payload_hash);
}

bool IsType(uint8_t type) {
  return (type >= static_cast<uint8_t>(FrameType::kHello) &&
          type <= static_cast<uint8_t>(FrameType::kRefusal)) ||
         (type >= static_cast<uint8_t>(FrameType::kResults) &&
          type <= static_cast<uint8_t>(FrameType::kRequests));
}

}  // namespace

uint64_t HashPayload(absl::string_view payload) {
  return kv::ChecksumOf(payload);
}

void EncodeFrameHeader(FrameType type, uint64_t map_epoch,
                       uint32_t payload_bytes, uint64_t payload_hash,
                       char header[kFrameHeaderBytes]) {
  Put(header + kLength, payload_bytes);
  Put(header + kType, static_cast<uint8_t>(type));
  Put(header + kVersion, kFrameVersion);
  Put(header + kReserved, uint16_t{0});
  Put(header + kEpoch, map_epoch);
  Put(header + kChecksum, Checksum(header, payload_hash));
}

std::string EncodeFrame(const Frame& frame) {
  char header[kFrameHeaderBytes];
  EncodeFrameHeader(frame.type, frame.map_epoch,
                    static_cast<uint32_t>(frame.payload.size()),
                    HashPayload(frame.payload), header);
  return absl::StrCat(absl::string_view(header, sizeof header), frame.payload);
}

absl::StatusOr<FrameHeader> ReadFrameHeader(absl::string_view bytes,
                                            uint32_t max_payload) {
  const char* const header = bytes.data();
  const auto version = Take<uint8_t>(header + kVersion);
  if (version != kFrameVersion) {
    return absl::InvalidArgumentError(absl::StrCat("frame of protocol version ",
                                                   int{version}, ", expected ",
                                                   int{kFrameVersion}));
  }
  const auto type = Take<uint8_t>(header + kType);
  if (!IsType(type) || Take<uint16_t>(header + kReserved) != 0) {
    return absl::InvalidArgumentError(
        absl::StrCat("frame of unknown type ", int{type}));
  }
  const auto length = Take<uint32_t>(header + kLength);
  if (length > max_payload) {
    return absl::InvalidArgumentError(absl::StrCat(
        "frame of ", length, " bytes; the limit is ", max_payload));
  }
  return FrameHeader{static_cast<FrameType>(type), length};
}

absl::StatusOr<Frame> ReadFrame(absl::string_view bytes) {
  const char* const header = bytes.data();
  const absl::string_view payload =
      bytes.substr(kFrameHeaderBytes, Take<uint32_t>(header + kLength));
  if (Checksum(header, HashPayload(payload)) !=
      Take<uint64_t>(header + kChecksum)) {
    return absl::DataLossError(absl::StrCat("frame of ", payload.size(),
                                            " bytes with a wrong checksum"));
  }
  return Frame{static_cast<FrameType>(Take<uint8_t>(header + kType)),
               Take<uint64_t>(header + kEpoch), payload};
}

absl::Span<char> FrameParser::Room() {
  if (begin_ == end_) {
    begin_ = end_ = 0;
    if (capacity_ > std::max(kBufferBytes, kept_bytes_) ||
        (capacity_ > kBufferBytes && small_frames_ >= kSmallFramesToShrink)) {
      capacity_ = 0;
    }
  }
  // The rest of the frame that is under way, when its length is known, but no
  // more than has come already or may be kept.
  size_t wanted = kFrameHeaderBytes;
  if (waiting() >= kFrameHeaderBytes) {
    wanted += std::min(Take<uint32_t>(buffer_.get() + begin_ + kLength),
                       max_payload_);
  }
  const size_t needed = std::max(
      kBufferBytes, std::min(wanted, std::max(2 * waiting(), kept_bytes_)));
  if (capacity_ < needed) {
    std::unique_ptr<char[]> larger(new char[needed]);
    if (waiting() > 0) {
      std::memcpy(larger.get(), buffer_.get() + begin_, waiting());
    }
    buffer_ = std::move(larger);
    capacity_ = needed;
    end_ = waiting();
    begin_ = 0;
  } else if (begin_ > 0 && (end_ == capacity_ || begin_ + wanted > capacity_)) {
    std::memmove(buffer_.get(), buffer_.get() + begin_, waiting());
    end_ = waiting();
    begin_ = 0;
  }
  // Reading stops at the end of a large frame, so that little of the next one
  // has to be moved.
  const size_t most = wanted > kBufferBytes ? wanted - waiting() : kBufferBytes;
  return absl::MakeSpan(buffer_.get() + end_, std::min(capacity_ - end_, most));
}

size_t FrameParser::Shrink() {
  if (capacity_ <= kBufferBytes) return 0;
  if (waiting() > 0) return capacity_;
  buffer_.reset();
  capacity_ = begin_ = end_ = 0;
  return 0;
}

absl::StatusOr<std::optional<Frame>> FrameParser::Next() {
  if (waiting() < kFrameHeaderBytes) return std::nullopt;
  const absl::string_view bytes(buffer_.get() + begin_, waiting());
  const absl::StatusOr<FrameHeader> header =
      ReadFrameHeader(bytes, max_payload_);
  if (!header.ok()) return header.status();
  const size_t size = kFrameHeaderBytes + header->payload_bytes;
  if (bytes.size() < size) return std::nullopt;
  absl::StatusOr<Frame> frame = ReadFrame(bytes);
  if (!frame.ok()) return frame.status();
  begin_ += size;
  small_frames_ = size > kBufferBytes ? 0 : small_frames_ + 1;
  return *frame;
}

}  // namespace kv739

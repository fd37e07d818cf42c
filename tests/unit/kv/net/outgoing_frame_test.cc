// Frames with shared values are the same bytes as frames that were copied.
#include "kv/net/outgoing_frame.h"

#include <gtest/gtest.h>
#include <xxhash.h>

#include <algorithm>
#include <memory>
#include <random>
#include <string>

#include "kv/base/checksum.h"
#include "kv/net/frame.h"

namespace kv739 {
namespace {

std::string RandomText(size_t size, std::mt19937* random) {
  std::string bytes(size, '\0');
  for (char& byte : bytes) byte = static_cast<char>((*random)());
  return bytes;
}

TEST(ChecksumTest, IsPlainXxh3AtEverySizeAndAlignment) {
  std::mt19937 random(1);
  const std::string bytes = RandomText(70'000, &random);
  for (size_t size = 0; size < 69'000; size += 1 + size / 50) {
    const absl::string_view some(bytes.data() + size % 64, size);
    for (const uint64_t seed : {uint64_t{0}, uint64_t{random()} << 31}) {
      ASSERT_EQ(kv::ChecksumOf(some, seed),
                XXH3_64bits_withSeed(some.data(), size, seed))
          << size;
    }
  }
}

TEST(OutgoingFrameTest, SendsTheBytesOfACopiedFrameFromAnyOffset) {
  std::mt19937 random(2);
  for (int round = 0; round < 60; ++round) {
    OutgoingFrame frame;
    std::string payload;
    const int parts = round == 0 ? 3 * OutgoingFrame::kMaxParts : round % 7;
    for (int i = 0; i < parts; ++i) {
      const std::string part =
          RandomText(random() % (round % 2 == 0 ? 300 : 20'000), &random);
      payload += part;
      if (random() % 2 == 0) {
        frame.payload()->own()->append(part);
      } else {
        frame.payload()->AppendShared(std::make_shared<std::string>(part));
      }
    }
    frame.HashPayload();
    frame.SetHeader(FrameType::kResults, 7);
    const std::string expected = EncodeFrame({FrameType::kResults, 7, payload});
    ASSERT_EQ(frame.size(), expected.size());
    for (size_t sent = 0; sent < expected.size(); sent += 1 + sent / 2) {
      OutgoingFrame::Parts rest;
      frame.AddParts(sent, &rest);
      std::string bytes;
      for (const iovec& part : rest) {
        bytes.append(static_cast<const char*>(part.iov_base), part.iov_len);
      }
      ASSERT_LE(rest.size(), OutgoingFrame::kMaxParts);
      const bool cut = rest.size() == OutgoingFrame::kMaxParts;
      ASSERT_EQ(bytes,
                expected.substr(sent, cut ? bytes.size() : expected.size()));
    }
  }
}

// Feeds one frame, and returns where its payload is.
const char* Feed(FrameParser* parser, const std::string& payload) {
  const std::string bytes = EncodeFrame({FrameType::kBatch, 0, payload});
  for (size_t at = 0; at < bytes.size();) {
    const absl::Span<char> room = parser->Room();
    const size_t n = std::min(room.size(), bytes.size() - at);
    std::copy_n(bytes.data() + at, n, room.begin());
    parser->Filled(n);
    at += n;
  }
  const Frame frame = parser->Next().value().value_or(Frame());
  EXPECT_EQ(frame.payload, payload);
  return frame.payload.data();
}

TEST(FrameParserTest, KeepsALargeBufferWhileLargeFramesCome) {
  FrameParser parser(kMaxFramePayload);
  parser.KeepLargeBuffer();
  const std::string large(1 << 20, 'x');
  const char* const first = Feed(&parser, large);
  Feed(&parser, "small");
  EXPECT_EQ(Feed(&parser, large), first);
  for (size_t i = 0; i <= FrameParser::kSmallFramesToShrink; ++i) {
    Feed(&parser, "small");
  }
  parser.Room();
  parser.Filled(1);
  EXPECT_EQ(parser.Shrink(), 0U) << "the large buffer is still there";
}

}  // namespace
}  // namespace kv739

#include "kv/net/operation_frames.h"

#include <gtest/gtest.h>

#include <string>

#include "absl/strings/escaping.h"

namespace kv739 {
namespace {

// It has these bytes, is read from them, and from no part of them.
template <typename Framed>
void ExpectBytes(const Framed& framed, const std::string& hex) {
  std::string bytes;
  AppendFramed(framed, &bytes);
  EXPECT_EQ(absl::BytesToHexString(bytes), hex);
  for (size_t size = 0; size <= bytes.size(); ++size) {
    kv::Reader in({bytes.data(), size});
    Framed read;
    ASSERT_EQ(ReadFramed(&in, &read), size == bytes.size()) << hex;
    EXPECT_TRUE(size < bytes.size() || read == framed) << hex;
  }
}

TEST(OperationFramesTest, OperationsAreAsDocumented) {
  using Kind = FramedOperation::Kind;
  ExpectBytes<FramedOperation>(
      {.stale = true, .tag = 9, .timeout_ms = 300, .asker = "a", .key = "k"},
      "010109ac020161016b");
  ExpectBytes<FramedOperation>({.kind = Kind::kCompareAndSwap,
                                .key = "k",
                                .value = "v",
                                .session = 1,
                                .sequence = 2,
                                .floor = 3,
                                .expected = 4},
                               "0500000000016b017601020304");
  ExpectBytes<FramedOperation>({.kind = Kind::kOpenSession, .group = 5},
                               "07000000000005");
  ExpectBytes<FramedOperation>({.kind = Kind::kScan,
                                .without_values = true,
                                .prefix = "p",
                                .slot = 1,
                                .max_keys = 2,
                                .max_bytes = 3},
                               "0802000000000170010203");
}

TEST(OperationFramesTest, ResultsAreAsDocumented) {
  ExpectBytes<FramedResult>({.tag = 9,
                             .found = true,
                             .swapped = true,
                             .version = 1,
                             .session = 2,
                             .value = "v"},
                            "0003090100000000000000020176");
  ExpectBytes<FramedResult>({.code = 3,
                             .settled = true,
                             .message = "m",
                             .leader = "l",
                             .map_epoch = 4},
                            "030800016d016c04");
  ExpectBytes<FramedResult>({.page = FramedPage{{{"k", "v", 1}}, true, 2, "n"}},
                            "00040001016b017601000000000000000102016e");
}

}  // namespace
}  // namespace kv739

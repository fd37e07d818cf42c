#include <gtest/gtest.h>

#include <memory>
#include <string>

#include "absl/strings/escaping.h"
#include "kv/base/text_encoding.h"
#include "kv/request/frames.h"
#include "kv/request/range.h"
#include "kv/store/space_ledger.h"
#include "tests/support/requests.h"

namespace kv739::kv {
namespace {

// It has these bytes, is read from them, and from no part of them.
void ExpectRequestBytes(FrameType type, const Request& request,
                        const Attempt& attempt, const std::string& hex) {
  std::string bytes;
  AppendRequest(type, request, attempt, &bytes);
  EXPECT_EQ(absl::BytesToHexString(bytes), hex);
  for (size_t size = 0; size <= bytes.size(); ++size) {
    Reader in({bytes.data(), size});
    Request read;
    Attempt read_attempt;
    ASSERT_EQ(ReadRequest(type, &in, &read, &read_attempt),
              size == bytes.size())
        << hex;
    if (size < bytes.size()) continue;
    EXPECT_EQ(read_attempt, attempt);
    EXPECT_EQ(read.options, request.options);
    std::string again;
    AppendRequest(type, read, read_attempt, &again);
    EXPECT_EQ(again, bytes);
  }
}

void ExpectResultBytes(const Result& result, const std::string& hex) {
  std::string bytes;
  AppendResult(result, &bytes, /*client_level=*/0);
  EXPECT_EQ(absl::BytesToHexString(bytes), hex);
  for (size_t size = 0; size <= bytes.size(); ++size) {
    Reader in({bytes.data(), size});
    Result read;
    ASSERT_EQ(ReadResult(&in, &read), size == bytes.size()) << hex;
    std::string again;
    AppendResult(read, &again, /*client_level=*/0);
    EXPECT_TRUE(size < bytes.size() || again == bytes) << hex;
  }
}

TEST(RequestFrames, BothFormsAreAsDocumented) {
  const auto expect = [](const Request& request, const Attempt& attempt,
                         const char* released, const char* general) {
    ASSERT_TRUE(FitsOperationsFrame(request));
    ExpectRequestBytes(FrameType::kOperations, request, attempt, released);
    ExpectRequestBytes(FrameType::kRequests, request, attempt, general);
  };
  expect({{.key = "k"}, /*stale=*/true},
         {.tag = 9, .timeout_ms = 300, .requester = "a"}, "010109ac020161016b",
         "0101000109ac020161016b");
  Request put{{Action::kPut, "k", "v"}};
  put.options.Set(Option::kIfVersion, 4);
  expect(put, {.session = 1, .sequence = 2, .floor = 3},
         "0500000000016b017601020304", "0102010400000000016b0176010203");
  put.options = {};
  put.options.Set(Option::kBlind);
  expect(put, {}, "0202000000016b017600000000", "01020200000000016b0176000000");
  Request open{{Action::kOpenSession}};
  open.group = raft::GroupId(5);
  expect(open, {}, "07000000000005", "010500000000000005");
  Request scan{{Action::kScan}};
  scan.scan = std::make_shared<ScanRequest>(ScanRequest{.slot = 1,
                                                        .prefix = "p",
                                                        .max_keys = 2,
                                                        .max_bytes = 3,
                                                        .keys_only = true});
  expect(scan, {}, "0802000000000170010203", "01060002000000000170010203");
}

TEST(RequestFrames, RangesAndSessionReadsHaveOnlyTheGeneralForm) {
  const auto expect = [](const Request& request, const char* hex) {
    EXPECT_FALSE(FitsOperationsFrame(request));
    ExpectRequestBytes(FrameType::kRequests, request, {}, hex);
  };
  Request range = RangeRequest({.from = "a",
                                .max_keys = 2,
                                .max_bytes = 3,
                                .keys_only = true,
                                .to = "b",
                                .reverse = true});
  expect(range, "01110042000000016101620203");
  range.stale = range.to_group = true;
  range.group = raft::GroupId(5);
  expect(range, "0111004b00000001610162020305");
  Request get{{.key = "k"}, /*stale=*/true};
  get.at_least = 0;
  expect(get, "010100210000000000000000000000016b");
}

TEST(RequestFrames, OnlyARangeCanBeReversed) {
  const std::string scan = *DecodeHex("01060040") + std::string(16, '\0');
  Reader in(scan);
  Request request;
  Attempt attempt;
  EXPECT_FALSE(ReadRequest(FrameType::kRequests, &in, &request, &attempt));
}

TEST(RequestFrames, ResultsOfRangesAndSessionReadsAreAsDocumented) {
  ExpectResultBytes({.read_floor = 7},
                    "002000000000000000000000000700000000000000");
  const auto page =
      std::make_shared<ScanPage>(ScanPage{.more = true,
                                          .next_slot = 0,
                                          .next_from = "n",
                                          .method = RangeMethod::kIndex,
                                          .served_slots = "s"});
  ExpectResultBytes({.page = page}, "004400000100016e010173");

  const std::string unknown_method = *DecodeHex("004400000100016e040173");
  Reader in(unknown_method);
  Result result;
  EXPECT_FALSE(ReadResult(&in, &result));
}

TEST(RequestFrames, OnlyNewClientsAreToldOfAQuota) {
  for (const uint32_t level : {kNamespaceLevel - 1, kNamespaceLevel}) {
    std::string bytes;
    AppendResult(Failure(Code::kOverQuota, "full"), &bytes, level);
    Reader in(bytes);
    Result received;
    ASSERT_TRUE(ReadResult(&in, &received));
    EXPECT_EQ(received.code,
              level == kNamespaceLevel ? Code::kOverQuota : Code::kDenied);
  }
}

TEST(RequestFrames, ClientsCannotSendInternalOrUnknownActions) {
  for (int number = 0; number < 256; ++number) {
    const std::string bytes =
        std::string{1, static_cast<char>(number)} + std::string(16, '\0');
    Reader in(bytes);
    Request request;
    Attempt attempt;
    const bool known = number >= 1 && number <= std::ssize(kActions);
    EXPECT_EQ(ReadRequest(FrameType::kRequests, &in, &request, &attempt),
              known && !Label{static_cast<Action>(number)}.IsInternal())
        << number;
  }
}

TEST(RequestFrames, OnlyNewClientsAreToldTheTimeToLive) {
  Result sent;
  sent.ttl_ms = 5;
  sent.expiry = 300;
  for (const uint32_t level : {0u, kDataModelLevel}) {
    std::string bytes;
    AppendResult(sent, &bytes, level);
    EXPECT_EQ(bytes.size(), level == 0 ? 13u : 16u);
    Reader in(bytes);
    Result received;
    ASSERT_TRUE(ReadResult(&in, &received) && in.done());
    EXPECT_EQ(received.ttl_ms, level == 0 ? 0u : 5u);
  }
}

TEST(RequestFrames, UnknownOptionsAndSeveralStepsAreMalformed) {
  for (const char* start : {"0102808001", "020200"}) {
    const std::string bytes = *DecodeHex(start) + std::string(16, '\0');
    Reader in(bytes);
    Request request;
    Attempt attempt;
    EXPECT_FALSE(ReadRequest(FrameType::kRequests, &in, &request, &attempt));
  }
}

TEST(RequestFrames, OnlyClientsOfLevel13GetSubcodes) {
  for (const uint32_t level : {12, 13}) {
    std::string bytes;
    AppendResult(Failure(Code::kOverloaded, "", Subcode::kDiskFull), &bytes,
                 level);
    EXPECT_EQ(absl::BytesToHexString(bytes),
              level == 12 ? "040000000000" : "04100000000002");
    Reader in(bytes);
    Result read;
    ASSERT_TRUE(ReadResult(&in, &read) && in.done());
    EXPECT_EQ(read.subcode, level == 12 ? Subcode::kNone : Subcode::kDiskFull);
  }
}

TEST(RequestFrames, MessagesKeepTheWordsThatReleasesMatch) {
  EXPECT_EQ(SubcodeOfReleasedServer(Code::kOverloaded, kDiskIsFull),
            Subcode::kDiskFull);
  EXPECT_EQ(SubcodeOfReleasedServer(Code::kOverloaded, kBatchIsRunning),
            Subcode::kBatchIsRunning);
  EXPECT_EQ(SubcodeOfReleasedServer(Code::kUnavailable,
                                    NeedsLevel({{Action::kIncrement}})),
            Subcode::kNeedsLevel);
  EXPECT_EQ(SubcodeOfReleasedServer(Code::kDenied, kDiskIsFull),
            Subcode::kNone);
}

TEST(RequestFrames, ResultsAreAsDocumented) {
  Result swapped{.tag = 9, .found = true, .swapped = true, .session = 2};
  swapped.item() = {"v", 1};
  ExpectResultBytes(swapped, "0003090100000000000000020176");
  ExpectResultBytes({.code = Code::kWrongGroup,
                     .message = "m",
                     .leader = "l",
                     .map_epoch = 4,
                     .settled = true},
                    "030800016d016c04");
  ExpectResultBytes(
      {.code = Code::kSequenceRefused, .subcode = Subcode::kSessionFull},
      "080100000000");
  ExpectResultBytes(
      {.page = std::make_shared<ScanPage>(ScanPage{.entries = {{{"v", 1}, "k"}},
                                                   .more = true,
                                                   .next_slot = 2,
                                                   .next_from = "n"})},
      "00040001016b017601000000000000000102016e");
}

}  // namespace
}  // namespace kv739::kv

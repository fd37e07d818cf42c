#include <gtest/gtest.h>

#include <memory>
#include <string>

#include "absl/strings/escaping.h"
#include "kv/base/text_encoding.h"
#include "kv/request/frames.h"
#include "kv/request/range.h"
#include "tests/support/requests.h"

namespace kv739::kv {
namespace {

// It has these bytes, is read from them, and from no part of them.
void ExpectRequestBytes(const Request& request, const Attempt& attempt,
                        const std::string& hex) {
  std::string bytes;
  AppendRequest(request, attempt, &bytes);
  EXPECT_EQ(absl::BytesToHexString(bytes), hex);
  for (size_t size = 0; size <= bytes.size(); ++size) {
    Reader in({bytes.data(), size});
    Request read;
    Attempt read_attempt;
    ASSERT_EQ(ReadRequest(&in, &read, &read_attempt), size == bytes.size())
        << hex;
    if (size < bytes.size()) continue;
    EXPECT_EQ(read_attempt, attempt);
    EXPECT_EQ(read.options, request.options);
    std::string again;
    AppendRequest(read, read_attempt, &again);
    EXPECT_EQ(again, bytes);
  }
}

void ExpectResultBytes(const Result& result, const std::string& hex) {
  std::string bytes;
  AppendResult(result, &bytes);
  EXPECT_EQ(absl::BytesToHexString(bytes), hex);
  for (size_t size = 0; size <= bytes.size(); ++size) {
    Reader in({bytes.data(), size});
    Result read;
    ASSERT_EQ(ReadResult(&in, &read), size == bytes.size()) << hex;
    std::string again;
    AppendResult(read, &again);
    EXPECT_TRUE(size < bytes.size() || again == bytes) << hex;
  }
}

TEST(RequestFrames, RequestsAreAsDocumented) {
  ExpectRequestBytes({{.key = "k"}, /*stale=*/true},
                     {.tag = 9, .timeout_ms = 300, .requester = "a"},
                     "0101000109ac020161016b");
  Request put{{Action::kPut, "k", "v"}};
  put.options.Set(Option::kIfVersion, 4);
  ExpectRequestBytes(put, {.session = 1, .sequence = 2, .floor = 3},
                     "0102010400000000016b0176010203");
  put.options = {};
  put.options.Set(Option::kBlind);
  ExpectRequestBytes(put, {}, "01020200000000016b0176000000");
  Request open{{Action::kOpenSession}};
  open.group = raft::GroupId(5);
  ExpectRequestBytes(open, {}, "010500000000000005");
  Request scan{{Action::kScan}};
  scan.scan = std::make_shared<ScanRequest>(ScanRequest{.slot = 1,
                                                        .prefix = "p",
                                                        .max_keys = 2,
                                                        .max_bytes = 3,
                                                        .keys_only = true});
  ExpectRequestBytes(scan, {}, "01060002000000000170010203");
}

TEST(RequestFrames, RangesAndSessionReadsAreAsDocumented) {
  Request range = RangeRequest({.from = "a",
                                .max_keys = 2,
                                .max_bytes = 3,
                                .keys_only = true,
                                .to = "b",
                                .reverse = true});
  range.extension = nullptr;
  ExpectRequestBytes(range, {}, "01110042000000016101620203");
  range.stale = range.to_group = true;
  range.group = raft::GroupId(5);
  ExpectRequestBytes(range, {}, "0111004b00000001610162020305");
  Request get{{.key = "k"}, /*stale=*/true};
  get.at_least = 0;
  ExpectRequestBytes(get, {}, "010100210000000000000000000000016b");
}

TEST(RequestFrames, OnlyARangeCanBeReversed) {
  const std::string scan = *DecodeHex("01060040") + std::string(16, '\0');
  Reader in(scan);
  Request request;
  Attempt attempt;
  EXPECT_FALSE(ReadRequest(&in, &request, &attempt));
}

TEST(RequestFrames, ResultsOfRangesAndSessionReadsAreAsDocumented) {
  ExpectResultBytes({.read_floor = 7},
                    "002000000000000000000000000700000000000000");
  const auto page =
      std::make_shared<ScanPage>(ScanPage{.group = raft::GroupId(0),
                                          .more = true,
                                          .next_slot = 0,
                                          .next_from = "n",
                                          .method = RangeMethod::kIndex,
                                          .served_slots = "s"});
  ExpectResultBytes({.page = page}, "005400000100016e000000000000000000010173");

  const std::string unknown_method = *DecodeHex("004400000100016e040173");
  Reader in(unknown_method);
  Result result;
  EXPECT_FALSE(ReadResult(&in, &result));
}

TEST(RequestFrames, ClientsCannotSendInternalOrUnknownActions) {
  for (int number = 0; number < 256; ++number) {
    const std::string bytes =
        std::string{1, static_cast<char>(number)} + std::string(16, '\0');
    Reader in(bytes);
    Request request;
    Attempt attempt;
    const bool known = number >= 1 && number <= std::ssize(kActions);
    EXPECT_EQ(ReadRequest(&in, &request, &attempt),
              known && !Label{static_cast<Action>(number)}.IsInternal())
        << number;
  }
}

TEST(RequestFrames, UnknownOptionsAndSeveralStepsAreMalformed) {
  for (const char* start : {"0102808001", "020200"}) {
    const std::string bytes = *DecodeHex(start) + std::string(16, '\0');
    Reader in(bytes);
    Request request;
    Attempt attempt;
    EXPECT_FALSE(ReadRequest(&in, &request, &attempt));
  }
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
      "08110000000001");
  ExpectResultBytes(Failure(Code::kOverloaded, "", Subcode::kDiskFull),
                    "04100000000002");
  ExpectResultBytes(Failure(Code::kOverQuota, ""), "110000000000");
  ExpectResultBytes({{.ttl_ms = 5, .expiry = 300}},
                    "00100000000000000000000000ac0205");
  ExpectResultBytes(
      {.page = std::make_shared<ScanPage>(ScanPage{.entries = {{{"v", 1}, "k"}},
                                                   .group = raft::GroupId(0),
                                                   .more = true,
                                                   .next_slot = 2,
                                                   .next_from = "n"})},
      "00140001016b017601000000000000000102016e00000000000000000000");
}

}  // namespace
}  // namespace kv739::kv

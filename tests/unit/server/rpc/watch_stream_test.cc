// The Watch call, with the test in the place of the groups.
#include <arpa/inet.h>
#include <grpcpp/create_channel_posix.h>
#include <sys/socket.h>

#include <condition_variable>
#include <deque>
#include <memory>
#include <mutex>
#include <string>
#include <utility>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "kv/request/feed.h"
#include "kv739/v1/kv.grpc.pb.h"
#include "server/frontend/grpc/operation_codec.h"
#include "server/rpc/grpc_status.h"
#include "tests/unit/server/rpc/rpc_fakes.h"

namespace kv739::server {
namespace {

// Holds the requests of watches until the test answers them.
class HeldFeedRequests : public CallForwarder {
 public:
  void Forward(ForwardedCall call) override {
    const std::lock_guard lock(mutex_);
    callers_.push_back(std::move(call.caller));
    came_.notify_all();
  }
  // Null if none comes in time.
  std::shared_ptr<ForwardedCaller> Take(absl::Duration timeout = kPatience) {
    std::unique_lock lock(mutex_);
    if (!came_.wait_for(lock, absl::ToChronoMilliseconds(timeout),
                        [this] { return !callers_.empty(); })) {
      return nullptr;
    }
    std::shared_ptr<ForwardedCaller> caller = std::move(callers_.front());
    callers_.pop_front();
    return caller;
  }

 private:
  std::mutex mutex_;  // guards callers_
  std::condition_variable came_;
  std::deque<std::shared_ptr<ForwardedCaller>> callers_;
};

// A client's watch of the key "k".
struct WatchOfKey {
  explicit WatchOfKey(const std::shared_ptr<grpc::Channel>& channel,
                      uint32_t progress_ms = 0) {
    SetPatience(&context);
    v1::WatchRequest request;
    request.set_key("k");
    request.set_progress_ms(progress_ms);
    reader = v1::KeyValue::NewStub(channel)->Watch(&context, request);
  }
  bool Read() { return reader->Read(&response); }
  grpc::Status Finish() {
    while (Read()) {
    }
    return reader->Finish();
  }
  v1::ErrorCode TrailerCode() const {
    const auto& trailers = context.GetServerTrailingMetadata();
    const auto found = trailers.find(kErrorTrailer);
    v1::Error error;
    if (found == trailers.end()) return v1::OK;
    error.ParseFromString({found->second.data(), found->second.size()});
    return error.code();
  }

  grpc::ClientContext context;
  std::unique_ptr<grpc::ClientReader<v1::WatchResponse>> reader;
  v1::WatchResponse response;
};

class WatchStreamTest : public RpcFixture {
 protected:
  void TearDown() override { Stop(absl::Now()); }

  void StartWith(const WatchLimits& limits) {
    RpcServerOptions options = TestOptions();
    options.forwarder = &requests_;
    options.key_value.watch = limits;
    Start(std::move(options));
  }
  // An answer of group 0, with a put of `value` unless that is empty.
  kv::Result FeedResult(const std::string& value = "") {
    kv::FeedAnswer answer{.group = raft::GroupId(0), .map_epoch = 5};
    answer.topology = kv::Topology{.generation = 7,
                                   .next_group = raft::GroupId(1),
                                   .groups = {{raft::GroupId(0)}}};
    answer.serial = ++serial_;
    kv::Result result;
    kv::AppendFeedAnswer(answer, &result.value);
    if (value.empty()) return result;
    std::string record;
    kv::AppendFeedEvent(
        {{value, serial_}, kv::FeedEvent::Kind::kPut, /*continues=*/false, "k"},
        &record);
    kv::AppendAnsweredEvent(serial_, record, &result.value);
    return result;
  }
  void Answer(kv::Result result) {
    const std::shared_ptr<ForwardedCaller> caller = requests_.Take();
    ASSERT_NE(caller, nullptr);
    caller->Deliver(std::move(result));
  }
  // Returns after the first response.
  std::unique_ptr<WatchOfKey> Started(uint32_t progress_ms = 0) {
    auto watch = std::make_unique<WatchOfKey>(channel_, progress_ms);
    Answer(FeedResult());
    EXPECT_TRUE(watch->Read());
    return watch;
  }
  void AwaitAbandoned(const ForwardedCaller& caller) {
    const absl::Time end = absl::Now() + kPatience;
    while (caller.IsAwaited()) {
      ASSERT_LT(absl::Now(), end);
      handler_.AwaitTicks(1);
    }
  }

  HeldFeedRequests requests_;
  kv::Version serial_ = 0;
};

TEST_F(WatchStreamTest, AQuietWatchGetsNewCursors) {
  StartWith({.progress_nanos = 20'000'000});
  const auto watch = Started();
  const std::string first = watch->response.cursor();
  EXPECT_NE(first, "");
  Answer(FeedResult());
  while (watch->response.cursor() == first) {
    ASSERT_TRUE(watch->Read());
    EXPECT_EQ(watch->response.events_size(), 0);
  }
}

TEST_F(WatchStreamTest, AClientChoosesHowOftenAQuietWatchResponds) {
  StartWith({.progress_nanos = 3'600'000'000'000});
  const absl::Time start = absl::Now();
  const auto watch = Started(/*progress_ms=*/500);
  ASSERT_TRUE(watch->Read());
  EXPECT_EQ(watch->response.events_size(), 0);
  EXPECT_GE(absl::Now() - start, absl::Milliseconds(400));
}

TEST_F(WatchStreamTest, AProgressIntervalOutOfRangeIsRejected) {
  StartWith({});
  for (const uint32_t progress_ms : {499, 5001}) {
    const grpc::Status status = WatchOfKey(channel_, progress_ms).Finish();
    EXPECT_EQ(status.error_code(), grpc::INVALID_ARGUMENT);
    EXPECT_THAT(status.error_message(), ::testing::HasSubstr("500 to 5000"));
  }
}

TEST_F(WatchStreamTest, EveryErrorEndsTheStreamWithATrailer) {
  StartWith({});
  const struct {
    kv::Code code;
    grpc::StatusCode status;
    v1::ErrorCode error;
  } cases[] = {
      {kv::Code::kGone, grpc::OUT_OF_RANGE, v1::GONE},
      {kv::Code::kTimeout, grpc::UNAVAILABLE, v1::UNAVAILABLE},
      {kv::Code::kOverloaded, grpc::RESOURCE_EXHAUSTED, v1::OVERLOADED},
      {kv::Code::kDenied, grpc::PERMISSION_DENIED, v1::PERMISSION_DENIED}};
  for (const auto& one : cases) {
    const auto watch = Started();
    Answer(kv::Failure(one.code, "because"));
    const grpc::Status status = watch->Finish();
    EXPECT_EQ(status.error_code(), one.status);
    EXPECT_THAT(status.error_message(), ::testing::HasSubstr("because"));
    EXPECT_EQ(watch->TrailerCode(), one.error);
    requests_.Take(absl::ZeroDuration());  // a retry that nobody awaits
  }
}

TEST_F(WatchStreamTest, StreamsAreLimitedAndCancellingFreesOne) {
  StartWith({.max_streams = 1});
  const auto first = Started();
  const std::shared_ptr<ForwardedCaller> poll = requests_.Take();
  ASSERT_NE(poll, nullptr);
  WatchOfKey second(channel_);
  EXPECT_EQ(second.Finish().error_code(), grpc::RESOURCE_EXHAUSTED);
  EXPECT_EQ(second.TrailerCode(), v1::OVERLOADED);

  first->context.TryCancel();
  AwaitAbandoned(*poll);
  const absl::Time end = absl::Now() + kPatience;
  for (bool accepted = false; !accepted;) {
    ASSERT_LT(absl::Now(), end);
    const WatchOfKey next(channel_);
    accepted = requests_.Take(absl::Milliseconds(200)) != nullptr;
  }
}

TEST_F(WatchStreamTest, AnotherAddressTakesAStreamFromTheLargestHolder) {
  StartWith({.max_streams = 1});
  const auto first = Started();

  Socket other(socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
  sockaddr_in address = {};
  address.sin_family = AF_INET;
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK + 1);
  const auto* const any = reinterpret_cast<const sockaddr*>(&address);
  ASSERT_EQ(bind(other.fd(), any, sizeof address), 0);
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  address.sin_port = htons(static_cast<uint16_t>(server_->port()));
  ASSERT_EQ(connect(other.fd(), any, sizeof address), 0);
  const std::shared_ptr<ForwardedCaller> poll = requests_.Take();
  WatchOfKey second(grpc::CreateInsecureChannelFromFd("a", other.Release()));
  Answer(FeedResult());
  EXPECT_TRUE(second.Read());

  EXPECT_THAT(first->Finish().error_message(),
              ::testing::HasSubstr("this caller has the most"));
  EXPECT_EQ(first->TrailerCode(), v1::OVERLOADED);
}

TEST_F(WatchStreamTest, AClientThatDoesNotReadStopsTheFetching) {
  StartWith({.progress_nanos = 500'000'000, .max_stalled = 0});
  const auto watch = Started();
  const std::string value(1'000'000, 'v');
  std::shared_ptr<ForwardedCaller> poll = requests_.Take();
  ASSERT_NE(poll, nullptr);
  // gRPC's flow control lets a few megabytes through.
  poll->Deliver(FeedResult(value));
  const absl::Time end = absl::Now() + kPatience;
  for (int fetched = 0; poll->IsAwaited();) {
    ASSERT_LT(absl::Now(), end);
    const auto next = requests_.Take(absl::Milliseconds(5));
    if (next == nullptr) continue;
    ASSERT_LT(++fetched, 100);
    next->Deliver(FeedResult(value));
  }
  EXPECT_EQ(watch->Finish().error_code(), grpc::CANCELLED);
}

TEST_F(WatchStreamTest, OnlyLargeEventsWaitForTheBudget) {
  const WatchLimits limits;
  StartWith(limits);
  limits.events->used = limits.events->limit;
  const auto watch = Started();
  Answer(FeedResult("small"));
  ASSERT_TRUE(watch->Read());
  Answer(FeedResult(std::string(100'000, 'v')));
  handler_.AwaitTicks(3);
  EXPECT_EQ(requests_.Take(absl::ZeroDuration()), nullptr);
  limits.events->used -= limits.events->limit;
  ASSERT_TRUE(watch->Read());
  EXPECT_EQ(watch->response.events_size(), 1);
}

TEST_F(WatchStreamTest, StreamsEndWhenClientsAreSentAway) {
  StartWith({});
  const auto watch = Started();
  server_->SendClientsAway();
  EXPECT_EQ(watch->Finish().error_code(), grpc::UNAVAILABLE);
  EXPECT_EQ(watch->TrailerCode(), v1::UNAVAILABLE);
}

TEST_F(WatchStreamTest, StreamsEndWhenTheServerStops) {
  StartWith({});
  const auto watch = Started();
  const std::shared_ptr<ForwardedCaller> poll = requests_.Take();
  ASSERT_NE(poll, nullptr);
  Stop(absl::Now() + kPatience);
  EXPECT_EQ(watch->Finish().error_code(), grpc::UNAVAILABLE);
  EXPECT_FALSE(poll->IsAwaited());
  poll->Deliver(FeedResult("late"));
}

}  // namespace
}  // namespace kv739::server

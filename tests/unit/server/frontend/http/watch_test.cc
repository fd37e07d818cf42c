// Watches inside a server, against a cluster that the test plays.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <deque>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "kv/request/range.h"
#include "kv/watch/cursor.h"
#include "server/frontend/http/answer.h"
#include "server/frontend/http/watch/event_stream.h"
#include "server/frontend/http/watch/long_poll.h"
#include "server/request/watch_opener.h"
#include "tests/support/security/certificates.h"

namespace kv739::http_frontend {
namespace {

class ServerWatchTest : public ::testing::Test, public server::CallForwarder {
 protected:
  ServerWatchTest() {
    map_->tokens = {{"ann", HashToken("secret"), {{Role::kReader, "a/"}}, 0}};
  }

  void Forward(server::ForwardedCall call) override {
    calls_.push_back(std::move(call));
  }
  // Opens a watch of one key, with a cursor.
  std::shared_ptr<http::Producer> Open(WatchQuery query,
                                       const std::string& key = "a/k") {
    query.options = {.prefix = key,
                     .exact = true,
                     .cursor = kv::EncodeCursor({1, {{kGroup, 5}}}, key, true)};
    auto execute = server::WatchExecutor(
        &dispatcher_, {.requester = {access_->OfToken("secret").value()}});
    auto producer = query.streams ? MakeEventStream(query, execute)
                                  : MakeLongPoll(query, execute, nullptr);
    producer->Start([] {});
    return producer;
  }
  // Answers the oldest request.
  void Answer(kv::Result result) {
    ASSERT_FALSE(calls_.empty());
    const server::ForwardedCall call = std::move(calls_.front());
    calls_.pop_front();
    EXPECT_TRUE(call.of_watch);
    call.caller->Deliver(std::move(result));
  }
  void AnswerWithoutEvents() {
    kv::Result result;
    kv::AppendFeedAnswer(
        {.group = kGroup,
         .map_epoch = 1,
         .topology =
             kv::Topology{1, kv::SlotFunction::kHash, kGroup + 1, {{kGroup}}},
         .serial = 9},
        &result.value);
    Answer(std::move(result));
  }
  std::shared_ptr<http::Producer> OpenQuietStream() {
    auto stream = Open({.streams = true});
    AnswerWithoutEvents();
    EXPECT_FALSE(stream->Next(false).response) << "the cursor is not confirmed";
    AnswerWithoutEvents();
    EXPECT_TRUE(stream->Next(false).response.value().streams);
    return stream;
  }

  static constexpr raft::GroupId kGroup{0};
  const test::TestCa ca_;
  std::shared_ptr<kv::ClusterMap> map_ = std::make_shared<kv::ClusterMap>();
  const std::shared_ptr<server::Access> access_ =
      std::make_shared<server::Access>(
          server::TlsMode::kRequire,
          TlsContext::Make(ca_.Make("server")).value(),
          [this] { return map_; });
  const server::Dispatcher dispatcher_{access_, this};
  std::deque<server::ForwardedCall> calls_;
};

TEST_F(ServerWatchTest, NeedsTheRoleForItsKeys) {
  EXPECT_EQ(Open({}, "b/k")->Next(false).response.value().status, 403);
  EXPECT_EQ(Open({.streams = true}, "b/k")->Next(false).response.value().status,
            403);
  EXPECT_TRUE(calls_.empty());
}

TEST_F(ServerWatchTest, ALongPollIsQuietOnlyAfterItsGroupsHaveResponded) {
  const auto poll = Open({.wait = absl::ZeroDuration()});
  AnswerWithoutEvents();
  EXPECT_FALSE(poll->Next(false).response);
  AnswerWithoutEvents();
  EXPECT_THAT(
      poll->Next(false).response.value().body,
      ::testing::HasSubstr(kv::EncodeCursor({1, {{kGroup, 9}}}, "a/k", true)));
}

TEST_F(ServerWatchTest, AStreamWarnsOfAnOutageAndContinues) {
  const auto stream = OpenQuietStream();
  Answer(kv::Failure(kv::Code::kUnavailable, "no leader"));
  const http::Producer::Step step = stream->Next(false);
  EXPECT_THAT(step.chunk, ::testing::StartsWith("event: warning\ndata: {"));
  EXPECT_FALSE(step.ends);
  EXPECT_EQ(calls_.size(), 1u);
}

TEST_F(ServerWatchTest, ARemovedTokenEndsAStream) {
  const auto stream = OpenQuietStream();
  map_->tokens.clear();
  AnswerWithoutEvents();
  const http::Producer::Step step = stream->Next(false);
  EXPECT_THAT(step.chunk, ::testing::StartsWith(
                              "event: error\ndata: {\"code\":\"denied\""));
  EXPECT_TRUE(step.ends);
  EXPECT_TRUE(calls_.empty());
}

TEST_F(ServerWatchTest, RequestsOfAnEndedWatchAreAbandoned) {
  auto stream = OpenQuietStream();
  EXPECT_TRUE(calls_.at(0).caller->IsAwaited());
  stream = nullptr;
  EXPECT_FALSE(calls_.at(0).caller->IsAwaited());
}

TEST_F(ServerWatchTest, ALimitRejectsOnlyTheFirstPageOfAListing) {
  map_->namespaces = {
      {{.name = "a", .prefix = "a/", .max_per_second = {.keys = 1}}}};
  dispatcher_.accounts().Follow(*map_);
  const auto open = [this] {
    return server::WatchExecutor(
        &dispatcher_, {.requester = {access_->OfToken("secret").value()}});
  };
  const kv::Request page = kv::ScanPageRequest({.prefix = "a/"});
  std::vector<kv::Result> rejections;
  const auto note = [&rejections](kv::Result result) {
    rejections.push_back(std::move(result));
  };
  auto admitted = open();
  admitted(page, note);
  server::NamespaceAccounts::Hint hint;
  dispatcher_.accounts().Find("a/", &hint)->Spend({.keys = 5000});
  admitted(page, note);
  EXPECT_EQ(calls_.size(), 2u);

  auto late = open();
  late(page, note);
  late(page, note);
  EXPECT_EQ(calls_.size(), 2u);
  ASSERT_EQ(rejections.size(), 2u);
  const http::Response response = Failure(rejections.back());
  EXPECT_EQ(response.status, 429);
  EXPECT_THAT(response.headers,
              ::testing::Contains(::testing::Pair(
                  "Retry-After", ::testing::MatchesRegex("[45][0-9]{3}"))));
}

kv::Result AnswerOfTwoGroups(absl::string_view key, absl::string_view value) {
  kv::Result result;
  kv::AppendFeedAnswer(
      {.map_epoch = 1,
       .topology = kv::Topology{1,
                                kv::SlotFunction::kHash,
                                raft::GroupId(2),
                                {{raft::GroupId(0)}, {raft::GroupId(1)}}},
       .serial = 10},
      &result.value);
  std::string record;
  kv::AppendFeedEvent(
      {{value, 10}, kv::FeedEvent::Kind::kPut, /*continues=*/false, key},
      &record);
  kv::AppendAnsweredEvent(10, record, &result.value);
  return result;
}

TEST_F(ServerWatchTest, ALongPollWaitsForTheSlowerGroup) {
  const auto poll = MakeLongPoll(
      {.options = {.prefix = "a/",
                   .cursor = kv::EncodeCursor(
                       {1, {{kGroup, 5}, {kGroup + 1, 5}}}, "a/", false)}},
      server::WatchExecutor(
          &dispatcher_, {.requester = {access_->OfToken("secret").value()}}),
      nullptr);
  poll->Start([] {});
  Answer(AnswerOfTwoGroups("", ""));
  Answer(AnswerOfTwoGroups("a/near", ""));
  ASSERT_FALSE(poll->Next(false).response);
  Answer(AnswerOfTwoGroups("a/far", ""));
  EXPECT_THAT(poll->Next(false).response.value().body,
              ::testing::AllOf(::testing::HasSubstr("a/near"),
                               ::testing::HasSubstr("a/far")));
}

// Otherwise a busy client would never read that group.
TEST_F(ServerWatchTest, ALongPollWaitsToJoinAGroup) {
  const kv::WatchPosition position{
      1, {{kGroup, 5}}, 0, {{kGroup + 1, kv::kNotJoined}}};
  const auto poll = MakeLongPoll(
      {.options = {.prefix = "a/",
                   .cursor = kv::EncodeCursor(position, "a/", false)}},
      server::WatchExecutor(
          &dispatcher_, {.requester = {access_->OfToken("secret").value()}}),
      nullptr);
  poll->Start([] {});
  Answer(AnswerOfTwoGroups("", ""));
  Answer(AnswerOfTwoGroups("a/near", ""));
  ASSERT_FALSE(poll->Next(false).response);
  Answer(AnswerOfTwoGroups("", ""));
  const kv::WatchPosition joined{
      1, {{kGroup, 10}, {kGroup + 1, 10}}, 0, {{kGroup + 1, 10}}};
  EXPECT_THAT(poll->Next(false).response.value().body,
              ::testing::HasSubstr(kv::EncodeCursor(joined, "a/", false)));
}

TEST_F(ServerWatchTest, StreamsShareTheEncodingOfALargeEvent) {
  const auto deliver = [this](char filler) {
    calls_.clear();
    const auto stream = OpenQuietStream();
    Answer(AnswerOfTwoGroups("a/k", std::string(20'000, filler)));
    return stream->Next(false).shared;
  };
  const auto first = deliver('x');
  ASSERT_NE(first, nullptr);
  EXPECT_THAT(first->bytes,
              ::testing::EndsWith("xx\",\"version\":\"10\"}\n\n"));
  EXPECT_NE(deliver('y'), first);
  EXPECT_EQ(deliver('x'), first);
}

}  // namespace
}  // namespace kv739::http_frontend

#include "server/net/shared_pool.h"

#include <fcntl.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <deque>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/net/client_descriptors.h"

namespace kv739::server {
namespace {

class SharedPoolTest : public ::testing::Test {
 protected:
  void Make(size_t capacity) {
    pool_ = std::make_shared<SharedPool>(
        SharedPool::Options{.access = &access_,
                            .members = "seats",
                            .remedy = "buy more",
                            .capacity = capacity,
                            .trial_time = absl::ZeroDuration()});
  }
  // When it is closed, it is recorded as "ADDRESS IDLE_S".
  SharedPool::Place& Add(const std::string& address, int idle_s = 0) {
    return places_.emplace_back(
        pool_->Add({.address = address,
                    .idle =
                        [idle_s] {
                          return std::pair(SharedPool::Activity::kIdle,
                                           absl::Seconds(idle_s));
                        },
                    .close =
                        [=, this] {
                          closed_.push_back(absl::StrCat(address, " ", idle_s));
                        },
                    .poller = &poller_},
                   pool_->has_room()));
  }
  bool Admits(const std::string& address, int idle_s = 0) {
    const bool admitted = Add(address, idle_s).Claim(nullptr).ok();
    if (!admitted) places_.pop_back();
    return admitted;
  }

  const Access access_;
  Poller poller_;
  std::shared_ptr<SharedPool> pool_;
  std::deque<SharedPool::Place> places_;
  std::vector<std::string> closed_;
};

TEST_F(SharedPoolTest, OneHolderHasTheWholeCapacityAndLearnsWhyNoMore) {
  Make(3);
  for (int i = 0; i < 3; ++i) EXPECT_TRUE(Admits("a"));
  EXPECT_EQ(Add("a").Claim(nullptr),
            absl::ResourceExhaustedError(
                "this server is at its limit of seats, and \"a\" has 3 of "
                "them; close unused ones, or buy more"));
  places_.pop_front();
  EXPECT_TRUE(places_.back().Claim(nullptr).ok());
  EXPECT_THAT(closed_, ::testing::IsEmpty());
}

TEST_F(SharedPoolTest, TakesTheLongestIdleOfAHolderWithMoreThanTwiceAsMany) {
  Make(7);
  EXPECT_TRUE(Admits("small", 99));
  for (const int idle_s : {1, 6, 2, 5, 3, 4}) Admits("large", idle_s);
  EXPECT_TRUE(Admits("new"));
  EXPECT_TRUE(Admits("new"));
  EXPECT_FALSE(Admits("new")) << "4 is not more than twice 2";
  EXPECT_FALSE(Admits("large"));
  EXPECT_THAT(closed_, ::testing::ElementsAre("large 6", "large 5"));
  EXPECT_EQ(pool_->rejected(), 2u);
  const std::vector<SharedPool::Share> largest = pool_->Largest(2);
  ASSERT_EQ(largest.size(), 2u);
  EXPECT_EQ(largest[0].holder, "large");
  EXPECT_EQ(largest[0].places, 4u);
  EXPECT_EQ(largest[1].holder, "new");
}

TEST_F(SharedPoolTest, AnOperatorGetsInFromTheHostOfTheLargestHolder) {
  Make(2);
  for (int i = 0; i < 2; ++i) EXPECT_TRUE(Admits("a"));
  EXPECT_TRUE(Add("a").Claim(nullptr, /*is_admin_call=*/true).ok());
  EXPECT_EQ(closed_.size(), 1u);
}

TEST_F(SharedPoolTest, TrialsAreFewAndAFloodEndsOnlyItsOwn) {
  Make(1);
  EXPECT_TRUE(Admits("flood"));
  SharedPool::Place& other = Add("other");
  EXPECT_FALSE(Add("flood", -1).Claim(nullptr).ok());
  for (size_t i = 0; i < SharedPool::kMaxTrials; ++i) {
    Add("flood", static_cast<int>(i));
  }
  EXPECT_THAT(closed_, ::testing::ElementsAre("flood -1", "flood 0"));
  EXPECT_TRUE(other.Claim(nullptr).ok());
}

TEST_F(SharedPoolTest, ATrialEndsInTimeUnlessItSucceeds) {
  Make(1);
  EXPECT_TRUE(Admits("first"));
  EXPECT_TRUE(Admits("second"));
  Add("silent");
  while (pool_->has_trials()) poller_.Turn(1);
  EXPECT_THAT(closed_, ::testing::ElementsAre("first 0", "silent 0"));
}

TEST(ClientDescriptorsTest, ANumberThatWasFreedForANewcomerStaysFree) {
  const auto open_one = [] {
    return Socket(open("/dev/null", O_RDONLY | O_CLOEXEC));
  };
  Socket first = open_one();
  Socket second = open_one();
  const Socket beyond = open_one();
  ClientDescriptors descriptors(std::make_shared<Access>(), [&] {
    return OpenFiles{1000, static_cast<uint64_t>(beyond.fd())};
  });
  const auto add = [&](const Socket& socket, const char* address) {
    SharedPool::Member member = SocketMember(socket.fd(), nullptr);
    member.address = address;
    return descriptors.Add(socket.fd(), member,
                           descriptors.HasRoomFor(socket.fd()));
  };
  const SharedPool::Place victim = add(first, "a");
  SharedPool::Place newcomer = add(beyond, "b");
  ASSERT_TRUE(descriptors.pool().has_trials());
  ASSERT_TRUE(newcomer.Claim(nullptr).ok());
  EXPECT_FALSE(descriptors.HasRoomFor(first.fd()));
  second.Close();
  EXPECT_TRUE(descriptors.HasRoomFor(first.fd()));
}

}  // namespace
}  // namespace kv739::server

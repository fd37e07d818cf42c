#include "server/metrics/condition.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace kv739::server {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;

TEST(Condition, AllIsWell) {
  Condition condition;
  EXPECT_TRUE(condition.Works());
  EXPECT_THAT(condition.Problems(), IsEmpty());
  condition.disk = {10 << 20, 1 << 20, ""};
  condition.sync_nanos = 20'000'000;
  condition.open_files = 100;
  condition.files_for_clients = 768;
  EXPECT_TRUE(condition.Works());
  EXPECT_THAT(condition.Problems(), IsEmpty());
}

TEST(Condition, EachProblemIsToldInASentence) {
  Condition condition;
  condition.disk = {
      0, 1 << 20,
      "the disk is full: 0 MiB are free; only reads and deletes are accepted"};
  EXPECT_FALSE(condition.Works());
  EXPECT_THAT(condition.Problems(), ElementsAre(condition.disk->full));
  condition.store = absl::ResourceExhaustedError("No space left on device");
  condition.sync_nanos = 7'900'000'000;
  condition.open_files = 800;
  condition.files_for_clients = 768;
  EXPECT_THAT(
      condition.Problems(),
      ElementsAre("the disk is full: 0 MiB are free",
                  "the store cannot write: No space left on device",
                  "the WAL disk is stalled: a write has been in progress for 7 "
                  "s",
                  "800 files and connections are open, and the limit for "
                  "accepting clients is 768: new connections are rejected; "
                  "raise ulimit -Hn, or LimitNOFILE= in the systemd unit"));
}

TEST(Condition, WorksWithoutRoomForClients) {
  Condition condition;
  condition.open_files = 800;
  condition.files_for_clients = 768;
  EXPECT_TRUE(condition.Works());
  condition.store = absl::DataLossError("checksum");
  EXPECT_FALSE(condition.Works());
  condition.store = absl::OkStatus();
  condition.sync_failures = 1;
  EXPECT_FALSE(condition.Works());
}

}  // namespace
}  // namespace kv739::server

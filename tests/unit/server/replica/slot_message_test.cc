// The messages between the groups of a move.
#include "server/replica/move/slot_message.h"

#include <gtest/gtest.h>

#include <string>

#include "absl/strings/str_cat.h"
#include "server/replica/move/move_task.h"
#include "server/replica/task_table.h"

namespace kv739::server {
namespace {

// Comes back as it was, and in no other form.
void ExpectOneForm(const SlotMessage& message, raft::GroupId addressee) {
  const std::string bytes = EncodeSlotMessage(message);
  auto decoded = DecodeSlotMessage(bytes);
  ASSERT_TRUE(decoded.ok()) << decoded.status();
  const TaskCall call =
      RouteToTask(raft::NodeId(1), {NodeMessage::Kind::kSlots, bytes})
          .value_or(TaskCall());
  EXPECT_EQ(call.type, &kMoveTask);
  EXPECT_EQ(call.group, addressee);
  EXPECT_FALSE(RouteToTask(raft::NodeId(1),
                           {NodeMessage::Kind::kSlots, bytes.substr(0, 9)}));
  EXPECT_EQ(EncodeSlotMessage(*decoded), bytes);
  EXPECT_FALSE(DecodeSlotMessage(absl::StrCat(bytes, "x")).ok());
  for (size_t size = 0; size < bytes.size(); ++size) {
    auto cut = DecodeSlotMessage(bytes.substr(0, size));
    // A page without its last records is one too.
    if (cut.ok()) {
      EXPECT_EQ(EncodeSlotMessage(*cut).size(), size);
    }
  }
}

TEST(SlotMessageTest, HasOneForm) {
  SlotPull pull;
  pull.source = raft::GroupId(1);
  pull.move = 300;
  pull.destination = raft::GroupId(2);
  pull.number = 4;
  pull.changes = pull.ready = true;
  pull.cursor = "cursor";
  pull.least = raft::Index(5000);
  ExpectOneForm(pull, raft::GroupId(1));
  auto decoded = DecodeSlotMessage(EncodeSlotMessage(pull));
  ASSERT_TRUE(decoded.ok());
  EXPECT_EQ(std::get<SlotPull>(*decoded), pull);

  SlotPush push{raft::GroupId(2), 300, 4, std::nullopt};
  ExpectOneForm(push, raft::GroupId(2));
  kv::SlotPage& page = push.page.emplace();
  page.applied = raft::Index(6000);
  page.done = true;
  page.last_version = 9;
  page.left_bytes = 1000;
  page.cursor = "next";
  page.records = {{"a", {1, "value"}}, {"b", {0, ""}}};
  ExpectOneForm(push, raft::GroupId(2));
  // As release 0.2.0 sends them.
  constexpr char kRecords[] = "\1a\1\0\0\0\0\0\0\0\5value\1b\0\0\0\0\0\0\0\0\0";
  EXPECT_TRUE(EncodeSlotMessage(push).ends_with(
      std::string(kRecords, sizeof(kRecords) - 1)));
  decoded = DecodeSlotMessage(EncodeSlotMessage(push));
  ASSERT_TRUE(decoded.ok());
  EXPECT_EQ(std::get<SlotPush>(*decoded).page->records, page.records);

  const ChecksumPull ask{raft::GroupId(1), 300, raft::GroupId(2), true};
  ExpectOneForm(ask, raft::GroupId(1));
  decoded = DecodeSlotMessage(EncodeSlotMessage(ask));
  ASSERT_TRUE(decoded.ok());
  EXPECT_EQ(std::get<ChecksumPull>(*decoded), ask);
  const ChecksumPush told{
      raft::GroupId(2), 300, {raft::Index(6000), true, {1000, 99}}};
  ExpectOneForm(told, raft::GroupId(2));
  decoded = DecodeSlotMessage(EncodeSlotMessage(told));
  ASSERT_TRUE(decoded.ok());
  EXPECT_EQ(std::get<ChecksumPush>(*decoded), told);

  const PaceRequest request{raft::GroupId(1), 300, raft::GroupId(2), {9000, 5}};
  ExpectOneForm(request, raft::GroupId(1));
  decoded = DecodeSlotMessage(EncodeSlotMessage(request));
  ASSERT_TRUE(decoded.ok());
  EXPECT_EQ(std::get<PaceRequest>(*decoded), request);
  const PaceReport report{raft::GroupId(2), 300, true, false, true};
  ExpectOneForm(report, raft::GroupId(2));
  decoded = DecodeSlotMessage(EncodeSlotMessage(report));
  ASSERT_TRUE(decoded.ok());
  EXPECT_EQ(std::get<PaceReport>(*decoded), report);
}

}  // namespace
}  // namespace kv739::server

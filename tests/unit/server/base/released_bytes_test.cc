// Every form of the formats in kv/base/layout.h keeps its released bytes. The
// fields of a sample differ from each other, so a swap of two is noticed.
// tests/fixtures/released_bytes.txt has a line for each sample. Add lines for
// new forms, and never change the others.
#include <gtest/gtest.h>

#include <fstream>
#include <sstream>
#include <string>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "kv/directory/directory.h"
#include "kv/feed/feed_table.h"
#include "kv/request/feed.h"
#include "kv/request/request.h"
#include "kv/slots/slots.h"
#include "server/auth/requester.h"
#include "server/membership/load_reports.h"
#include "server/membership/room_reports.h"
#include "server/replica/move/slot_message.h"
#include "server/replica/transaction/transaction_message.h"
#include "tests/support/process/paths.h"

namespace kv739::server::released_bytes_test {
namespace {

constexpr raft::GroupId kGroup{11};
constexpr raft::GroupId kOther{12};
constexpr raft::NodeId kOne{21};
constexpr raft::NodeId kTwo{22};
constexpr raft::NodeId kThree{23};
constexpr raft::Index kIndex{31};
constexpr kv::TransactionId kId = {raft::GroupId{41}, raft::Term{42}, 43};

class ReleasedBytes : public ::testing::Test {
 protected:
  // `bytes` must also be what the value that they decode to encodes to.
  void Add(const char* format, const std::string& bytes, auto decode,
           auto encode) {
    absl::StrAppend(&lines_, format, " ", absl::BytesToHexString(bytes), "\n");
    const auto decoded = decode(bytes);
    ASSERT_TRUE(IsThere(decoded)) << format << absl::BytesToHexString(bytes);
    EXPECT_EQ(encode(*decoded), bytes) << format;
  }
  template <typename T>
  void AddAll(const char* format, const std::vector<T>& samples, auto decode,
              auto encode) {
    for (const T& sample : samples) Add(format, encode(sample), decode, encode);
  }
  static bool IsThere(const auto& decoded) {
    if constexpr (requires { decoded.ok(); }) {
      return decoded.ok();
    } else {
      return decoded.has_value();
    }
  }

  void AddMaps();
  void AddChanges();
  void AddTransactions();
  void AddFeed();
  void AddSlots();
  void AddReports();

  std::string lines_;
};

kv::AccessToken Token() {
  return {"ann", std::string(32, 'h'), {{Role::kWriter, "p/"}}, 1700};
}

kv::HoldFeed Hold() {
  return {{.name = "n", .prefix = "p"}, 5, 6, true, 7, 8, 9};
}

kv::ClusterMap FirstMap() {
  return kv::InitialClusterMap(
      *kv::ParseClusterFile("a:1\nb:2\nc:3\nd:4\ne:5\nf:6\n", "file"));
}

// Each step needs the next format.
void ReleasedBytes::AddMaps() {
  kv::ClusterMap map = FirstMap();
  const auto add = [&] {
    Add("map", kv::EncodeClusterMap(map), kv::DecodeClusterMap,
        kv::EncodeClusterMap);
  };
  add();
  map.groups_per_five = 2;
  add();
  map.epoch = 9;
  map.groups[0].settled = kIndex;
  map.groups[0].withdrawn = {map.nodes[5].id};
  map.groups[0].withdrawn_at = 8;
  add();
  map.feature_level = 14;
  map.groups.push_back({kOther, map.groups[0].members, map.groups[0].members});
  map.groups[1].state = kv::GroupState::kDraining;
  map.slots[7] = kOther;
  map.moves_started = 4;
  map.moves = {{3, kOther, raft::GroupId(0), {7}, true}};
  map.next_group = 13;
  map.balancing = kv::Balancing::kPaused;
  map.nodes[5].set_free = true;
  map.tokens = {Token()};
  add();
  map.generation = 77;
  add();
  map.groups[0].planned = map.groups[0].members;
  map.groups[0].planned.pop_back();
  add();
  map.restore.awaited = true;
  add();
  map.nodes[1].zone = "y";
  map.leader_zone = "z";
  add();
  map = *kv::ApplyDirectoryChange(&map, kv::AddNamespace{{"n", "n/"}});
  add();
  map.groups[1].unused = true;
  add();
  map.spread_over_hosts = true;
  add();
}

void ReleasedBytes::AddChanges() {
  const kv::GroupTarget target = {kGroup, {kOne}, {kTwo, kThree}};
  AddAll<kv::DirectoryChange>(
      "change",
      {kv::Bootstrap{FirstMap()},
       kv::AddNode{{kOne, {"h", 1}, 2, 3, kv::NodeState::kLeaving}},
       kv::RemoveNode{kOne, {target}},
       kv::RemoveNode{kOne, {target}, {kOther}},
       kv::SetTarget{target, true},
       kv::GroupSettled{kGroup, kIndex, {kOne}},
       kv::GroupSettled{kGroup, kIndex, {kOne}, 5},
       kv::RaiseLevel{4, 5},
       kv::RaiseLevel{4, 5, 6},
       kv::RaiseLevel{4, 5, 6, true},
       kv::StartMove{{1, 300}, kGroup, 5},
       kv::CancelMove{5},
       kv::MoveEnded{5, true},
       kv::FormGroup{kGroup, kOne, {kTwo}},
       kv::FormGroup{kGroup, kOne, {kTwo}, kOther},
       kv::DrainGroup{kGroup, true},
       kv::CloseGroup{kGroup},
       kv::SetBalancing{kv::Balancing::kHeld, true},
       kv::SetToken{Token()},
       kv::RemoveToken{"ann"},
       kv::AddSiblings{},
       kv::RemoveNodes{{kOne}, {kTwo}, {target}, {kGroup}, {kOther}, true},
       kv::ChangeRestore{},
       kv::ChangeRecovery{},
       kv::SetZone{kOne, "z"},
       kv::SetLeaderZone{"z"},
       kv::ExchangeNodes{kOne, kTwo, 5},
       kv::SetAddress{kOne, {"h", 1}, 2, 3},
       kv::AddNamespace{{"n", "n/"}},
       kv::ChangeNamespace{"n", true},
       kv::RemoveNamespace{"n"},
       kv::MarkNamespace{"n/", {1, 2}},
       kv::SpreadOverHosts{}},
      kv::DecodeDirectoryChange, kv::EncodeDirectoryChange);
}

void ReleasedBytes::AddTransactions() {
  kv::Transaction part;
  part.branches[kv::kThen].push_back({kv::Action::kPut, "k", "v"});
  const kv::Prepare prepare = {kId, {5, {kGroup, raft::Term(6), 7}}, part};
  const kv::Finish finish = {kId, kIndex, kv::kElse};
  AddAll<kv::Control>(
      "control",
      {kv::Tick{}, kv::Expire{{{"k", 5}}}, prepare, finish,
       kv::Finish{kId, kIndex}, kv::Forget{{kIndex}}, kv::Subscribe{"p", 5},
       kv::Trim{5, 6}, kv::Trim{5, 6, 7}, Hold(), kv::RaiseFloor{5, 6},
       kv::SetSortedPrefixes{5, {"p"}}, kv::FillIndex{"p", 5, {"k"}},
       kv::SweepIndex{5, {"k"}, "l"}, kv::RaiseGroupLevel{5},
       kv::SweepExpiries{{{{"k", 5}}}}, kv::SetRestoredBackups{{5}},
       kv::CollectPages{{"k"}}},
      kv::DecodeControl, kv::EncodeControl);
  kv::Decide decide = {5, kId, part};
  decide.positions[kv::kThen] = {1};
  decide.others.branches[kv::kThen].results.emplace_back();
  decide.writers = {{{{kGroup, kIndex}}, {{kOther, raft::Index(6)}}}};
  Add("decide", kv::EncodeDecide(decide), kv::DecodeDecide, kv::EncodeDecide);
  PartRequest request = {prepare, PartRequest::Mode::kRead, true, false, 8, 9};
  request.joins_hashes = true;
  PartRequest removing = {prepare, PartRequest::Mode::kPrepare, false, true};
  removing.only_removes = true;
  for (const TransactionItem& item : std::vector<TransactionItem>{
           request, removing,
           PartReply{kId, PartReply::Status::kRetry, kIndex, 6, "d"}, finish,
           Finished{kId}, DecisionInquiry{kId, kIndex}, LeaderHint{kOne}}) {
    const auto encode = [](const TransactionMessage& message) {
      std::string bytes = TransactionMessageHead(message.from, kOther);
      AppendTransactionItem(message.items.at(0), &bytes);
      return bytes;
    };
    Add("transaction", encode({kGroup, {item}}), DecodeTransactionMessage,
        encode);
  }
}

void ReleasedBytes::AddFeed() {
  kv::FeedEvent put = {{"v", 5, 6, 7, kv::ValueType::kHash}};
  put.continues = true;
  put.key = "k";
  const kv::FeedEvent left = {
      {}, kv::FeedEvent::Kind::kLeft, false, "", 6, kGroup, 7, "ab"};
  AddAll<kv::FeedEvent>(
      "event", {put, left},
      [](const std::string& bytes) {
        kv::FeedEvent event;
        return kv::DecodeFeedEvent(bytes, &event) ? std::optional(event)
                                                  : std::nullopt;
      },
      [](const kv::FeedEvent& event) {
        std::string bytes;
        kv::AppendFeedEvent(event, &bytes);
        return bytes;
      });
  using Mode = kv::FeedRequest::Mode;
  AddAll<kv::FeedRequest>(
      "feed-request",
      {{Mode::kChanges, true, 5, 6, 7, 8},
       {Mode::kChanges, false, 5, 6, 7, 8, true}},
      kv::DecodeFeedRequest,
      [](const kv::FeedRequest& request) { return kv::EncodeBody(request); });
  const kv::Topology topology = {2, kv::SlotFunction::kTag, kOther, {{kGroup}}};
  AddAll<kv::FeedAnswer>(
      "feed-answer",
      {{kGroup, 5, topology, 6, "s", 7, false, true},
       {kGroup, 5, {}, 6, "s", 7, true}},
      [](const std::string& bytes) {
        kv::Reader in(bytes);
        kv::FeedAnswer answer;
        return kv::ReadFeedAnswer(&in, &answer) ? std::optional(answer)
                                                : std::nullopt;
      },
      [](const kv::FeedAnswer& answer) {
        std::string bytes;
        kv::AppendFeedAnswer(answer, &bytes);
        return bytes;
      });
  kv::FeedTable table;
  table.Add({"q", 5, 600});
  table.Apply(kv::Trim{100, 100}, 7, {8, 9});
  kv::FeedTable named = table;
  ASSERT_TRUE(named.Apply(Hold(), 10, 11).ok());
  AddAll<kv::FeedTable>("feed-table", {table, named}, kv::FeedTable::Decode,
                        [](const kv::FeedTable& one) { return one.Encode(); });
}

void ReleasedBytes::AddSlots() {
  constexpr auto kTag = kv::SlotFunction::kTag;
  kv::SlotTable table = kv::NewSlotTable({{1, 2, 9}, kTag});
  table.ended[2] = 3;
  table.exports = {{5, kGroup, {4}, true}};
  table.imports = {{6, kOther, {7, 8}, 9, true, "c", kIndex, {10, 13}}};
  kv::SlotTable timed = table;
  timed.exports[0].fence_point = {14, 15};
  timed.clock_offsets.assign(kv::kSlotCount, 16);
  AddAll<kv::SlotTable>("slot-table", {table, timed}, kv::DecodeSlotTable,
                        kv::EncodeSlotTable);
  const std::vector<kv::SlotRecord> plain = {{"k", {5, "v"}}, {"gone", {}}};
  const std::vector<kv::SlotRecord> expiring = {{"k", {5, "v", 6}}};
  const kv::Handover handover = {2, {3}, {{"p", 4}}};
  kv::Handover with_names = handover;
  with_names.named = {Hold()};
  AddAll<kv::SlotChange>(
      "slot-change",
      {kv::AdoptSlots{{2, 3, 9}, kTag}, kv::BeginExport{5, kGroup, {2}},
       kv::Fence{5}, kv::Fence{5, 6}, kv::EndExport{5, true},
       kv::BeginImport{5, kGroup, {2}},
       kv::ImportPage{7, 8, kIndex, plain, true, "c", false, 9},
       kv::ImportPage{7,
                      8,
                      kIndex,
                      expiring,
                      false,
                      "c",
                      true,
                      9,
                      {10, 13},
                      with_names,
                      14},
       kv::ImportPage{7, 8, kIndex, {}, false, "c", true, 9, {10, 13}},
       kv::Abandon{5, {2}}, kv::SettleSlots{5, {2}, kTag}},
      kv::DecodeSlotChange, kv::EncodeSlotChange);
  AddAll<SlotMessage>(
      "slot-message",
      {SlotPull{kGroup, 5, kOther, 6, true, "c", kIndex},
       SlotPush{kGroup, 5, 6},
       SlotPush{
           kGroup, 7, 8,
           kv::SlotPage{kIndex, plain, true, "c", false, false, 9, {}, 10}},
       SlotPush{kGroup, 7, 8,
                kv::SlotPage{kIndex, expiring, false, "c", true, false, 9}},
       SlotPush{kGroup, 7, 8,
                kv::SlotPage{kIndex, {}, false, "c", true, true, 9, handover}},
       ChecksumPull{kGroup, 5, kOther, true},
       ChecksumPush{kGroup, 5, {kIndex, true, {6, 7}}},
       PaceRequest{kGroup, 5, kOther, {6, 7}}, PaceReport{kGroup, 5, true},
       PaceReport{kGroup, 5, false, true}},
      DecodeSlotMessage, EncodeSlotMessage);
}

void ReleasedBytes::AddReports() {
  AddAll<LoadReport>("load", {{5, {{kGroup, 6, {{7, 8}}, 9}}}},
                     DecodeLoadReport, EncodeLoadReport);
  const RoomReport room = {5,  {{kGroup, 6}}, {{2, 8192}, {9, 4096}}, 7, 8, 9,
                           -10};
  AddAll<RoomReport>("room", {room}, DecodeRoomReport, EncodeRoomReport);
  const auto caller = std::make_shared<const Principal>(
      Principal{"ann", {{Role::kWriter, "p/"}}, "c", 5, "t"});
  AddAll<Requester>("requester", {{nullptr, "a:1"}, {caller, "a:1"}},
                    DecodeRequester, EncodeRequester);
}

TEST_F(ReleasedBytes, Stay) {
  AddMaps();
  AddChanges();
  AddTransactions();
  AddFeed();
  AddSlots();
  AddReports();
  std::ostringstream released;
  released << std::ifstream(
                  test::SourcePath("tests/fixtures/released_bytes.txt"))
                  .rdbuf();
  EXPECT_EQ(lines_, released.str());
}

}  // namespace
}  // namespace kv739::server::released_bytes_test

// Feature level 14: writes see a hash that is stored as a tree as one value,
// and a transaction may write a key several times.
#include <gtest/gtest.h>

#include <map>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "kv/collection/members.h"
#include "kv/format/control.h"
#include "kv/request/hash_value.h"
#include "kv/request/roots.h"
#include "tests/unit/kv/apply/state_support.h"

namespace kv739::kv {
namespace {

class JoinedHashTest : public ::testing::TestWithParam<TestEngine::Kind>,
                       private PageSource {
 protected:
  using Fields = std::map<std::string, std::string>;

  static Fields FieldsOf(absl::string_view encoded) {
    const HashFields fields = DecodeHash(encoded).value_or(HashFields());
    return {fields.begin(), fields.end()};
  }
  static Request Of(const Transaction& transaction) {
    return *TransactionRequest(transaction, Extend());
  }
  static Request Take(const std::vector<std::string>& keys) {
    Transaction take;
    for (const Action action : {Action::kGet, Action::kDelete}) {
      for (const auto& key : keys)
        take.branches[kThen].push_back({action, key});
    }
    return Of(take);
  }

  // The hash is applied in one batch with the next command.
  Fields Store(const std::string& key, int kilobytes) {
    Fields fields;
    Collection hash(this, key, ValueType::kLargeHash, /*random=*/1 << 20);
    for (int n = 0; n < 10 * kilobytes; ++n) {
      const std::string field = absl::StrCat(n);
      PutMember(hash, field, fields[field] = std::string(100, 'v'));
    }
    Transaction write;
    write.branches[kThen] = {{Action::kPut, key, hash.EncodeRoot()}};
    write.branches[kThen][0].options.Set(Option::kHash);
    hash.AppendPageWrites(&write.branches[kThen]);
    group_.log().Add(CommandOf(Of(write), 0));
    return fields;
  }
  ApplyResult Apply(const Request& request, bool joins = true) {
    Command command = CommandOf(request, 0);
    command.joins_hashes = joins;
    if (checks_) command.takes = request.takes;
    return group_.Do(command);
  }
  Result Commit(const Request& request, bool joins = true) {
    return ResultOfTransaction(Apply(request, joins).old_value);
  }
  bool Exists(const std::string& key) {
    return group_.machine().Get(key)->found;
  }

  void StoreList(const std::string& key) {
    Collection list(this, key, ValueType::kList, /*random=*/1 << 20);
    list.Insert(Collection::kMain, 0, "", "element");
    Request put{{Action::kPut, key, list.EncodeRoot()}};
    put.options.Set(Option::kHash);
    group_.log().Add(CommandOf(put, 0));
  }

  TestGroup group_{GetParam()};
  bool checks_ = false;  // as at feature level 15

 private:
  const std::string* FindPage(const std::string& /*key*/) override {
    return nullptr;
  }
};

INSTANTIATE_TEST_SUITE_P(Engines, JoinedHashTest,
                         ::testing::Values(TestEngine::Kind::kMemory,
                                           TestEngine::Kind::kDirect),
                         KindName);

TEST_P(JoinedHashTest, ARetryAfterARestartGetsTheFieldsAgain) {
  const SessionId session = group_.OpenSession();
  Sequence sequence = 0;
  for (Request write : {Request{{Action::kDelete, "h"}},
                        Request{{Action::kPut, "h", "v"}}, Take({"h"})}) {
    const Fields fields = Store("h", 50);
    write.session = session;
    write.sequence = ++sequence;
    for (const bool is_retry : {false, true}) {
      const ApplyResult result = Apply(write);
      EXPECT_EQ(result.duplicate, is_retry);
      const Item old =
          write.IsTransaction()
              ? ResultOfTransaction(result.old_value).transaction->results[0]
              : Item{.value = result.old_value, .type = result.type};
      EXPECT_TRUE(old.is_hash());
      EXPECT_EQ(FieldsOf(old.value), fields);
      Store("h", 3);  // which overwrites the pages
      group_.ApplyRest();
      group_.Restart();
    }
  }
}

TEST_P(JoinedHashTest, ATransactionThatCannotReturnItsHashesWritesNothing) {
  Store("a", 600);
  Store("b", 600);
  Store("huge", 1100);
  for (const Request& take : {Take({"a", "b"}), Take({"huge"})}) {
    EXPECT_EQ(Commit(take).code, Code::kValueTooLarge);
  }
  EXPECT_TRUE(Exists("a") && Exists("b") && Exists("huge"));
  const ApplyResult deleted = Apply({{Action::kDelete, "huge"}});
  EXPECT_TRUE(deleted.existed && deleted.type == ValueType::kHash);
  EXPECT_EQ(deleted.old_value, "");
}

TEST_P(JoinedHashTest, AWriteThatCannotReturnACollectionHasNoEffect) {
  checks_ = true;
  StoreList("list");
  Store("huge", 1100);
  for (const std::string key : {"list", "huge"}) {
    Request put{{Action::kPut, key, "v"}};
    EXPECT_EQ(RejectionOf(Apply(put).code), Code::kWrongType);
    EXPECT_EQ(Commit(Take({key})).code, Code::kWrongType);
    EXPECT_TRUE(IsCollection(group_.machine().Get(key)->type));
    put.takes = Takes::kNothing;
    EXPECT_TRUE(Apply(put).existed);
    EXPECT_EQ(group_.Get(key), "v");
  }
}

TEST_P(JoinedHashTest, AFollowerRejectsThePutsThatItsLeaderRejects) {
  StoreList("list");
  const std::string longest(kMaxTextBytes, 'v');
  const std::map<std::string, std::string> old_values = {
      {"fits", longest}, {"long", longest + "v"}, {"nul", {"a\0", 2}}};
  for (const auto& [key, value] : old_values)
    Apply({{Action::kPut, key, value}});
  for (const char* key : {"list", "fits", "long", "nul"}) {
    group_.log().Add({.key = key,
                      .value = "new",
                      .joins_hashes = true,
                      .takes = Takes::kText});
  }
  // A follower asks for no results.
  ASSERT_TRUE(
      group_.machine()
          .Apply(absl::MakeConstSpan(group_.log().entries()).last(4), nullptr)
          .ok());
  EXPECT_EQ(group_.machine().Get("list")->type, ValueType::kList);
  for (const auto& [key, value] : old_values) {
    EXPECT_EQ(group_.Get(key), key == "fits" ? "new" : value);
  }
}

TEST_P(JoinedHashTest, ADeleteOrAFailedConditionNamesTheTypeAlsoInARetry) {
  checks_ = true;
  StoreList("list");
  Request create{{Action::kPut, "list", "v"}};
  create.options.Set(Option::kIfVersion, 0);
  const SessionId session = group_.OpenSession();
  Sequence sequence = 0;
  for (Request write : {create, Request{{Action::kDelete, "list"}}}) {
    write.session = session;
    write.sequence = ++sequence;
    for (const bool is_retry : {false, true}) {
      const ApplyResult result = Apply(write);
      EXPECT_EQ(result.duplicate, is_retry);
      EXPECT_EQ(result.code == ApplyCode::kCompareFailed,
                write.IsConditional());
      EXPECT_EQ(result.type, ValueType::kList);
      EXPECT_EQ(result.old_value, "");
      group_.Restart();
    }
  }
  EXPECT_FALSE(Exists("list"));
}

TEST_P(JoinedHashTest, ReadsAndWritesCompareTheValueThatAGetReturns) {
  Transaction check;
  for (const std::string key : {"a", "b", "c", "d"}) {
    Store(key, 900);
    group_.ApplyRest();
    check.comparisons.push_back({Comparison::Kind::kValue, key, 0,
                                 group_.machine().GetJoined(key)->value});
  }
  check.branches[kThen] = {{Action::kPut, "seen"}};
  for (const bool holds : {true, false}) {
    const auto read =
        group_.machine().Read({check.comparisons}, {.joins_hashes = true});
    EXPECT_EQ(read->outcome.holds, holds);
    EXPECT_EQ(Commit(Of(check)).transaction->succeeded, holds);
    check.comparisons.back().value.back() ^= 1;
  }
}

TEST_P(JoinedHashTest, APreparedPartReturnsTheFields) {
  const Fields fields = Store("h", 5);
  const Prepare prepare{
      {kGroup + 1, raft::Term(1), 1}, {}, *Take({"h"}).As<Transaction>()};
  const ApplyResult result =
      Apply({{Action::kControl, "", EncodeControl(prepare)}});
  Reader in(result.old_value);
  PartOutcome outcome;
  ASSERT_TRUE(ReadPartOutcome(&in, &outcome));
  EXPECT_EQ(FieldsOf(outcome.branches[kThen].results.at(0).value), fields);
}

// Replicas of an earlier release have applied it too, and stored its result.
TEST_P(JoinedHashTest, AnEarlierEntryReturnsTheRootWhichIsAnErrorForItsCaller) {
  Store("h", 5);
  Result result = Commit(Take({"h"}), /*joins=*/false);
  EXPECT_EQ(result.transaction->results[0].type, ValueType::kLargeHash);
  HideRoots(/*of_read=*/false, &result);
  EXPECT_EQ(result.code, Code::kUnknown);
  EXPECT_NE(result.message.find("was committed"), std::string::npos);
}

TEST_P(JoinedHashTest, RepeatedIncrementsAddUpOrAreRejectedTogether) {
  Transaction count;
  count.branches[kThen].assign(3, {Action::kIncrement, "n"});
  count.branches[kThen][2].options.Set(Option::kMax, 5);
  EXPECT_FALSE(ValidateTransaction(count).ok());
  EXPECT_EQ(Commit(Of(count)).transaction->results[2].value, "3");
  EXPECT_EQ(Commit(Of(count)).code, Code::kOutOfRange);
  EXPECT_EQ(group_.Get("n"), "3");
  for (const Action action : {Action::kAppend, Action::kPut}) {
    count.branches[kThen][1].action = action;
    EXPECT_FALSE(ValidateTransaction(count, {.extended = true}).ok());
  }
}

}  // namespace
}  // namespace kv739::kv

// What a transaction and a cursor must look like to be accepted.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "kv/request/batch.h"
#include "kv/request/request_keys.h"
#include "kv/request/transaction.h"
#include "kv/watch/cursor.h"

namespace kv739::kv {
namespace {

std::string WhyInvalid(const Transaction& transaction) {
  return std::string(TransactionRequest(transaction).status().message());
}

TEST(TransactionRequest, SurvivesItsEncoding) {
  Transaction transaction;
  transaction.comparisons = {{Comparison::Kind::kVersion, "a", 7},
                             {Comparison::Kind::kValue, "b", 0, "x"}};
  transaction.branches[kElse] = {{Action::kGet, "c"}};
  EXPECT_EQ(TransactionRequest(transaction)->action, Action::kReadTransaction);
  transaction.branches[kThen] = {{Action::kPut, "a", "1"}};
  transaction.branches[kThen][0].options.Set(Option::kTtl, 5);
  Request request = *TransactionRequest(transaction);
  EXPECT_EQ(request.action, Action::kTransaction);
  EXPECT_EQ(DecodeTransaction(request.payload()), transaction);
  EXPECT_EQ(*request.As<Transaction>(), transaction);
  EXPECT_TRUE(Validate(request).ok());
  for (size_t size = 0; size < request.payload().size(); ++size) {
    Request cut = request;
    cut.SetPayload(request.payload().substr(0, size));
    EXPECT_FALSE(Validate(cut).ok()) << size;
  }
  // A reader must not get writes past the role check.
  request.action = Action::kReadTransaction;
  EXPECT_FALSE(Validate(request).ok());
}

std::vector<std::string> KeysAndRoles(const Request& request) {
  std::vector<std::string> keys;
  ForEachKey(request, [&](absl::string_view key, Role role, const Step* step) {
    keys.push_back(absl::StrCat(key, " ", RoleName(role), " ",
                                step != nullptr ? step->row().name : "-"));
  });
  return keys;
}

TEST(ForEachKey, EveryActionButThoseOfSessionsViewsAndTermsNamesAKey) {
  for (const Action action : kActions) {
    Request request{{action, "k"}};
    request.scan = std::make_shared<ScanRequest>();
    EXPECT_EQ(KeysAndRoles(request).empty(), action == Action::kOpenSession ||
                                                 action == Action::kView ||
                                                 action == Action::kTerms)
        << request.row().name;
  }
}

TEST(BatchRequest, HasOnlyValidGetsOrOnlyValidWrites) {
  const Request get{{Action::kGet, "a"}};
  const Request put{{Action::kPut, "b", "1"}};
  const Request without_key{{Action::kPut, "", "1"}};
  Request swap = put;
  swap.options.Set(Option::kIfVersion, 5);
  const Request writes = BatchRequest({&put, &swap});
  EXPECT_TRUE(Validate(writes).ok());
  EXPECT_EQ(StepsOf(writes), (std::vector<Step>{put, swap}));
  EXPECT_TRUE(Validate(BatchRequest({&get, &get})).ok());
  EXPECT_FALSE(Validate(BatchRequest({&get, &put})).ok());
  EXPECT_FALSE(Validate(BatchRequest({&put, &get})).ok());
  EXPECT_FALSE(Validate(BatchRequest({&put, &without_key})).ok());
  EXPECT_FALSE(
      Validate(BatchRequest(std::vector(kMaxTransactionSteps + 1, &get))).ok());
}

TEST(ForEachKey, VisitsComparisonsAndBothBranches) {
  Transaction transaction{{{Comparison::Kind::kPresent, "a"}}};
  transaction.branches[kThen] = {{Action::kGet, "b"}};
  transaction.branches[kElse] = {{Action::kDelete, "c"}};
  const Request original = *TransactionRequest(transaction);
  Request request = original;
  ChangeEachKey(&request, [](std::string* key, Step*) { key->insert(0, "p"); });
  EXPECT_THAT(KeysAndRoles(request),
              ::testing::ElementsAre("pa reader -", "pb reader get",
                                     "pc writer delete"));
  EXPECT_TRUE(Validate(request).ok());
  EXPECT_EQ(DecodeTransaction(request.payload()), *request.As<Transaction>());
  EXPECT_EQ(*original.As<Transaction>(), transaction);
}

TEST(TransactionRequest, CopiesShareOneDecodedTransaction) {
  Transaction transaction;
  transaction.branches[kElse] = {{Action::kPut, "a", "1"}};
  transaction.branches[kElse][0].options.Set(Option::kKeepTtl);
  const Request made = *TransactionRequest(transaction);
  Request received{{made.action, made.key}};
  received.SetPayload(made.payload());
  EXPECT_EQ(Request(received).As<Transaction>(), received.As<Transaction>());
  EXPECT_EQ(*received.As<Transaction>(), transaction);
}

TEST(TransactionRequest, NamesWhatIsWrong) {
  using ::testing::HasSubstr;
  Transaction transaction;
  EXPECT_THAT(WhyInvalid(transaction), HasSubstr("empty"));
  std::vector<Step>& steps = transaction.branches[kElse];
  steps = {{Action::kPut, "a"}, {Action::kGet, "a"}, {Action::kDelete, "a"}};
  EXPECT_THAT(WhyInvalid(transaction),
              HasSubstr("else[2]: else[0] already writes"));
  steps = {{Action::kGet, "a"}, {Action::kTouch, "a"}};
  EXPECT_THAT(WhyInvalid(transaction), HasSubstr("else[1]: touch needs"));
  steps[1].options.Set(Option::kTtl, kMaxTtl + 1);
  EXPECT_THAT(WhyInvalid(transaction), HasSubstr("10 years"));
  steps.assign(kMaxTransactionSteps, {Action::kGet, "a"});
  EXPECT_EQ(WhyInvalid(transaction), "");
  steps.push_back(steps[0]);
  EXPECT_THAT(WhyInvalid(transaction), HasSubstr("1001 operations"));
  steps.clear();
  for (int n = 0; n < 5; ++n) {
    steps.push_back(
        {Action::kPut, absl::StrCat(n), std::string(kMaxValueBytes, 'v')});
  }
  EXPECT_THAT(WhyInvalid(transaction),
              HasSubstr("else[4]: the keys and values"));
}

TEST(WatchCursor, IsOnlyGoodUnchangedAndForItsOwnWatch) {
  const WatchPosition position{
      77, {{raft::GroupId(0), 5}, {raft::GroupId(300), 9}}, 3};
  const std::string text = EncodeCursor(position, "p", false);
  EXPECT_EQ(*DecodeCursor(text, "p", false), position);
  EXPECT_FALSE(DecodeCursor(text, "p", true).ok());
  EXPECT_FALSE(DecodeCursor(text, "q", false).ok());
  for (size_t at = 0; at + 1 < text.size(); ++at) {
    std::string changed = text;
    changed[at] = changed[at] == 'A' ? 'B' : 'A';
    EXPECT_FALSE(DecodeCursor(changed, "p", false).ok()) << at;
    EXPECT_FALSE(DecodeCursor(text.substr(0, at), "p", false).ok()) << at;
  }
}

}  // namespace
}  // namespace kv739::kv

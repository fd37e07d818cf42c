#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "kv/collection/consumer_groups.h"
#include "kv/collection/elements.h"
#include "kv/request/hash_value.h"
#include "kv/request/transaction.h"

namespace kv739::kv {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::UnorderedElementsAreArray;
using enum ValueType;

// Runs the requests for the key "k" on a map.
class CollectionElements : public ::testing::Test {
 protected:
  Result Serve(const Request& request) {
    const Transaction& transaction = *request.As<Transaction>();
    TransactionResult answer{.succeeded = true};
    for (const Comparison& comparison : transaction.comparisons) {
      answer.succeeded &= items_[comparison.key].version == comparison.number;
    }
    Result result;
    for (const Step& step :
         transaction.branches[answer.succeeded ? kThen : kElse]) {
      answer.results.push_back({items_[step.key]});
      if (step.action == Action::kDelete) {
        items_.erase(step.key);
      } else if (step.IsWrite()) {
        items_[step.key] = {
            .value = step.value, .version = ++version_, .type = type_};
      } else if (answer.results.size() > most_gets_) {
        result.code = Code::kValueTooLarge;
      }
    }
    result.transaction = std::make_shared<TransactionResult>(answer);
    return result;
  }

  absl::Status Finish(auto& run) {
    absl::Status status;
    while (status.ok() && !run.done()) status = run.Add(Serve(run.Next()));
    return status;
  }

  void Use(const CollectionRun::Use& use) {
    CollectionRun run("k", {}, use);
    ASSERT_EQ(Finish(run), absl::OkStatus());
  }

  CollectionRun Adding(std::vector<Element> elements, bool replaces = false) {
    return {"k",
            {.creates = type_, .replaces = replaces, .random = version_},
            [elements = std::move(elements)](Collection& all) {
              for (const Element& one : elements) AddElement(all, one);
            }};
  }

  void Store(ValueType type, const std::vector<Element>& elements) {
    type_ = type;
    for (const Element& one : elements) {
      ASSERT_EQ(ElementProblem(type, one), "");
    }
    CollectionRun run = Adding(elements, /*replaces=*/true);
    ASSERT_EQ(Finish(run), absl::OkStatus());
  }

  std::vector<Element> List(uint64_t offset = 0, uint64_t count = 10'000) {
    ElementListing listing("k", offset, count);
    EXPECT_EQ(Finish(listing), absl::OkStatus());
    return listing.elements();
  }

  // One record at a time, so that every record is once the last of its read.
  std::vector<StateElement> State() {
    std::vector<StateElement> state;
    std::string from;
    do {
      std::string next;
      std::vector<StateElement> read;
      Use([&](Collection& stream) {
        next = from;
        read = ReadStateElements(stream, &next, 1);
      });
      state.insert(state.end(), read.begin(), read.end());
      from = next;
    } while (!from.empty());
    return state;
  }

  std::map<std::string, Item> items_;
  ValueType type_ = kList;
  uint64_t version_ = 0;
  size_t most_gets_ = SIZE_MAX;
};

TEST_F(CollectionElements, EveryTypeIsListedAsItWasStored) {
  most_gets_ = 3;
  for (const auto& [name, words] : std::map<std::string, size_t>{
           {"list", 1}, {"set", 1}, {"hash", 2}, {"zset", 2}, {"stream", 3}}) {
    SCOPED_TRACE(name);
    std::vector<Element> elements;
    for (int n = 1; n <= 1000; ++n) {
      elements.push_back({absl::StrCat(n, "-0"), absl::StrCat(n, ".5"), "v"});
      elements.back().resize(words);
    }
    const ValueType type = CollectionTypeNamed(name).value_or(kBytes);
    Store(type, elements);
    if (type == kSet || type == kLargeHash) {
      EXPECT_THAT(List(), UnorderedElementsAreArray(elements));
    } else {
      EXPECT_EQ(List(), elements);
      EXPECT_THAT(List(700, 2), ElementsAre(elements[700], elements[701]));
    }
  }
  EXPECT_EQ(CollectionTypeNamed("string"), std::nullopt);
}

TEST_F(CollectionElements, AStringAndASmallHashAreListedToo) {
  items_["k"] = {.value = "text", .version = 1};
  EXPECT_THAT(List(), ElementsAre(Element{"text"}));
  items_["k"] = {.value = EncodeHash({{"a", "1"}, {"b", "2"}, {"c", "3"}}),
                 .version = 2,
                 .type = kHash};
  EXPECT_THAT(List(1, 1), ElementsAre(Element{"b", "2"}));
}

TEST_F(CollectionElements, AWriteThatLosesARaceIsRepeatedAfterTheWinner) {
  Store(kList, {{"first"}});
  CollectionRun loser = Adding({{"third"}});
  ASSERT_EQ(loser.Add(Serve(loser.Next())), absl::OkStatus());
  CollectionRun winner = Adding({{"second"}});
  ASSERT_EQ(Finish(winner), absl::OkStatus());
  ASSERT_EQ(Finish(loser), absl::OkStatus());
  EXPECT_EQ(List(), (std::vector<Element>{{"first"}, {"second"}, {"third"}}));
}

TEST_F(CollectionElements, AMissingKeyAnotherTypeAndALostPageAreErrors) {
  ElementListing missing("k", 0, 1);
  EXPECT_EQ(Finish(missing).code(), absl::StatusCode::kNotFound);
  Store(kList, std::vector<Element>(1000, {"element"}));
  type_ = kSet;
  CollectionRun other = Adding({{"member"}});
  EXPECT_EQ(Finish(other),
            absl::FailedPreconditionError("the key holds a list"));
  items_ = {{"k", items_["k"]}};
  ElementListing damaged("k", 0, 1);
  EXPECT_EQ(Finish(damaged).code(), absl::StatusCode::kDataLoss);
}

TEST_F(CollectionElements, AnElementMustFitItsType) {
  EXPECT_THAT(ElementProblem(kList, {"a", "b"}), HasSubstr("2 strings"));
  EXPECT_THAT(ElementProblem(kLargeHash, {"a"}), HasSubstr("1 strings"));
  EXPECT_THAT(ElementProblem(kSortedSet, {"a"}), HasSubstr("and a score"));
  EXPECT_THAT(ElementProblem(kSortedSet, {"a", "nan"}), HasSubstr("'nan'"));
  for (const Element& bad :
       std::vector<Element>{{"1-0", "field"},
                            {"x", "field", "value"},
                            {"group", "g", "no id", "0"},
                            {"consumer", "g", "c", "-1"},
                            {"counts", "9223372036854775808", "0-0"}}) {
    EXPECT_THAT(ElementProblem(kStream, bad), HasSubstr("is an id")) << bad[0];
  }
  const std::string largest(kMaxValueBytes, 'x');
  EXPECT_EQ(ElementProblem(kSet, {largest}), "");
  EXPECT_THAT(ElementProblem(kSet, {largest + "x"}), HasSubstr("the limit"));
}

TEST_F(CollectionElements, AStreamKeepsItsConsumerGroups) {
  const std::vector<StateElement> state = {
      {"consumer", "a", "x", "100"},
      {"consumer", "a", "y", "200"},
      {"consumer", "b", "x", "300"},
      {"group", "a", "2-0", "2"},
      {"group", "b", "1-0", "-1"},
      {"pending", "a", "1-0", "x", "100", "1"},
      {"pending", "a", "2-0", "y", "200", "3"},
      {"pending", "b", "1-0", "x", "300", "1"},
      {"counts", "5", "0-3"}};
  std::vector<Element> all = {
      {"1-0", "f", "v"}, {"2-0", "f", "v"}, {"1-5", "is", "late"}};
  all.insert(all.end(), state.begin(), state.end());
  Store(kStream, all);
  EXPECT_THAT(List(), ElementsAre(all[0], all[1]));
  EXPECT_EQ(State(), state);

  // A consumer is removed with the entries that it has now, and no others.
  Use([](Collection& stream) {
    const ConsumerGroup group(&stream, "a");
    group.Deliver({1, 0}, {"y", 400, 2});
    group.Deliver({2, 0}, {"x", 400, 4});
    group.RemoveConsumer("x");
    EXPECT_THAT(group.Consumers(), ElementsAre("y"));
    ConsumerGroup::AllOf(&stream).back().Destroy();
  });
  EXPECT_THAT(State(),
              ElementsAre(state[1], state[3],
                          StateElement{"pending", "a", "1-0", "y", "400", "2"},
                          state[8]));
}

}  // namespace
}  // namespace kv739::kv

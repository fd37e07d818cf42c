// The tree of pages against plain containers, and its stored format.
//
//   KV739_WRITE_FIXTURE=1  rewrites tests/fixtures/collections_1.
#include "kv/collection/collection.h"

#include <gtest/gtest.h>

#include <cstdlib>
#include <deque>
#include <fstream>
#include <map>
#include <random>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "kv/collection/elements.h"
#include "kv/collection/members.h"
#include "tests/support/process/paths.h"
#include "tests/unit/kv/apply/state_support.h"

namespace kv739::kv {
namespace {

// One collection in memory. Each use begins with what the last has stored.
class StoredCollection : public PageSource {
 public:
  StoredCollection(ValueType type, size_t page_bytes)
      : type_(type), page_bytes_(page_bytes) {}
  virtual ~StoredCollection() = default;

  const std::string* FindPage(const std::string& key) override {
    static const std::string kMissing;
    read.insert(key);
    const auto page = pages.find(key);
    return page == pages.end() ? &kMissing : &page->second;
  }

  void Use(absl::FunctionRef<void(Collection&)> use) {
    read.clear();
    Collection all(this, "k", type_, /*random=*/739, page_bytes_);
    if (!root.empty()) all.Load(root);
    use(all);
    ASSERT_EQ(all.fault(), "");
    root = all.EncodeRoot();
    std::vector<Step> writes;
    all.AppendPageWrites(&writes);
    for (Step& write : writes) {
      pages.erase(write.key);
      if (write.action == Action::kPut) pages[write.key] = write.value;
    }
  }

  std::vector<Element> Elements(Collection::Tree tree = Collection::kMain) {
    std::vector<Element> elements;
    Use([&](Collection& all) {
      elements = ReadElements(all, {tree}, size_t{1} << 40);
    });
    return elements;
  }

  std::string root;
  std::map<std::string, std::string> pages;
  std::set<std::string> read;  // by the last use

 private:
  const ValueType type_;
  const size_t page_bytes_;
};

constexpr size_t kTinyPage = 96;

std::string ElementNumber(uint64_t n) {
  return absl::StrCat(n, n % 7 == 0 ? std::string(100, 'x') : "");
}

TEST(CollectionTree, AListIsADequeAndLeavesNoPageBehind) {
  std::mt19937 random(1);
  StoredCollection list(ValueType::kList, kTinyPage);
  std::deque<Element> model;
  for (int step = 0; step < 3000; ++step) {
    const size_t end = random() % 3;
    const size_t at = end == 0   ? 0
                      : end == 1 ? model.size()
                                 : random() % (model.size() + 1);
    const auto place = model.begin() + static_cast<ptrdiff_t>(at);
    const std::string element = ElementNumber(step);
    list.Use([&](Collection& all) {
      if (at == model.size() || random() % 20 > (step < 2000 ? 2u : 12u)) {
        all.Insert(Collection::kMain, at, "", element);
        model.insert(place, {element});
      } else if (random() % 3 == 0) {
        all.Replace(at, element);
        *place = {element};
      } else {
        const size_t count = std::min<size_t>(random() % 9, model.size() - at);
        all.Erase(Collection::kMain, at, count);
        model.erase(place, place + static_cast<ptrdiff_t>(count));
      }
    });
    if (step % 50 != 0) continue;
    ASSERT_EQ(list.Elements(), std::vector(model.begin(), model.end()));
    ASSERT_EQ(list.read.size(), list.pages.size());
  }
}

TEST(CollectionTree, ANewValueOfTheSameSizeRewritesOnlyItsLeaf) {
  StoredCollection hash(ValueType::kLargeHash, kTinyPage);
  hash.Use([](Collection& all) {
    for (int n = 0; n < 500; ++n) PutMember(all, absl::StrCat(n), "old");
  });
  hash.Use([](Collection& all) {
    PutMember(all, "250", "new");
    std::vector<Step> writes;
    all.AppendPageWrites(&writes);
    EXPECT_EQ(writes.size(), 1u);
    EXPECT_TRUE(all.TakeChanged());
  });
  EXPECT_GT(hash.read.size(), 1u);
  hash.Use([](Collection& all) { EXPECT_EQ(FindMember(all, "250"), "new"); });
}

TEST(CollectionTree, AnEqualRangeMaySpanPages) {
  StoredCollection list(ValueType::kList, kTinyPage);
  list.Use([](Collection& all) {
    for (int n = 10; n < 60; n += 2) {
      for (int copy = 0; copy <= n % 20; ++copy)
        all.Insert(Collection::kMain, UINT64_MAX, absl::StrCat(n), "data");
    }
  });
  list.Use([](Collection& all) {
    for (int n = 0; n < 70; ++n) {
      const std::string order = absl::StrCat(n);
      EXPECT_EQ(all.EqualRange(Collection::kMain, order),
                std::pair(all.LowerBound(Collection::kMain, order),
                          all.UpperBound(Collection::kMain, order)));
    }
  });
}

TEST(CollectionTree, ASortedSetKeepsBothOrders) {
  std::mt19937 random(2);
  StoredCollection set(ValueType::kSortedSet, kTinyPage);
  std::map<std::string, double> model;
  for (int step = 0; step < 2000; ++step) {
    const std::string member =
        std::string(random() % 2 * 150, 'm') + ElementNumber(random() % 150);
    const double score = static_cast<double>(random() % 7) - 3;
    set.Use([&](Collection& all) {
      ASSERT_EQ(FindScore(all, member).has_value(), model.contains(member));
      if (random() % 3 == 0) {
        EXPECT_EQ(EraseScored(all, member), model.erase(member) == 1);
      } else {
        PutScore(all, member, model[member] = score);
      }
    });
    if (step % 100 != 0) continue;
    std::set<std::pair<double, std::string>> sorted;
    for (const auto& [name, its_score] : model) sorted.emplace(its_score, name);
    std::vector<Element> expected;
    set.Use([&](Collection& all) {
      for (const auto& [its_score, name] : sorted) {
        ASSERT_EQ(RankOfScored(all, its_score, name), expected.size());
        expected.push_back({name, FormatScore(its_score)});
      }
    });
    ASSERT_EQ(set.Elements(Collection::kByScore), expected);
  }
}

TEST(CollectionTree, ARequestReadsAFewPagesOfALargeCollection) {
  StoredCollection hash(ValueType::kLargeHash, kPageBytes);
  hash.Use([](Collection& all) {
    for (int n = 0; n < 30'000; ++n) PutMember(all, absl::StrCat(n), "v");
  });
  EXPECT_GT(hash.pages.size(), 200u);
  hash.Use([](Collection& all) { EXPECT_FALSE(PutMember(all, "777", "w")); });
  EXPECT_LE(hash.read.size(), 3u);
}

TEST(CollectionTree, AMissingPageIsAFaultThatNamesTheKey) {
  StoredCollection list(ValueType::kList, kTinyPage);
  list.Use([](Collection& all) {
    for (int n = 0; n < 100; ++n) AddElement(all, {ElementNumber(n)});
  });
  list.pages.erase(list.pages.begin());
  Collection all(&list, "k", ValueType::kList, 1, kTinyPage);
  all.Load(list.root);
  ReadElements(all, {}, 1 << 20);
  EXPECT_NE(all.fault(), "");
}

TEST(CollectionFormat, TheFixtureOpens) {
  using enum ValueType;
  const std::string path = test::SourcePath("tests/fixtures/collections_1");
  const bool writes = std::getenv("KV739_WRITE_FIXTURE") != nullptr;
  std::fstream file(path, writes ? std::ios::out : std::ios::in);
  for (const ValueType type : {kLargeHash, kList, kSet, kSortedSet, kStream}) {
    std::vector<Element> elements;
    for (int n = 1; n <= 14; ++n) {
      Element& element = elements.emplace_back();
      if (type == kStream) element = {absl::StrCat(n, "-1"), "field"};
      element.push_back(ElementNumber(n));
      if (type == kLargeHash || type == kSortedSet) {
        element.push_back(absl::StrCat(n, ".5"));
      }
    }
    StoredCollection stored(type, kTinyPage);
    if (writes) {
      stored.Use([&](Collection& all) {
        for (const Element& element : elements) AddElement(all, element);
      });
      file << absl::Base64Escape(stored.root) << ' ' << stored.pages.size();
      for (const auto& [key, page] : stored.pages) {
        file << ' ' << absl::Base64Escape(key.substr(kPagePrefix.size())) << ' '
             << absl::Base64Escape(page);
      }
      file << '\n';
      continue;
    }
    const auto next = [&file] {
      std::string word;
      std::string bytes;
      EXPECT_TRUE(file >> word && absl::Base64Unescape(word, &bytes));
      return bytes;
    };
    stored.root = next();
    size_t pages = 0;
    for (file >> pages; pages > 0; --pages) {
      const std::string key = '\xff' + std::string(255, '\0') + next();
      stored.pages[key] = next();
    }
    if (type == kLargeHash || type == kSet) {
      stored.Use([&](Collection& all) {
        EXPECT_EQ(all.size(), elements.size());
        for (const Element& one : elements) {
          EXPECT_EQ(FindMember(all, one[0]), type == kSet ? "" : one[1]);
        }
      });
    } else {
      EXPECT_EQ(stored.Elements(type == kSortedSet ? Collection::kByScore
                                                   : Collection::kMain),
                elements);
    }
  }
}

TEST(LongKeys, EveryWriteBecomesAnEntryThatFollowersAccept) {
  for (const Action action :
       {Action::kPut, Action::kIncrement, Action::kAppend, Action::kDelete}) {
    Request write{{action, std::string(kMaxLongKeyBytes, 'k')}};
    write.extension = Extend();
    EXPECT_TRUE(DecodeCommand(EncodeCommand(CommandOf(write, 1))).ok());
  }
}

TEST(CollectionPages, AReplicaDeletesOnlyThoseThatTheRootLacks) {
  StoredCollection list(ValueType::kList, kTinyPage);
  list.Use([](Collection& all) { AddElement(all, {ElementNumber(7)}); });
  const std::string& page = list.pages.begin()->first;
  TestGroup group(TestEngine::Kind::kMemory);
  group.Do(Op::kPut, page, "bytes");
  Request root{{Action::kPut, "k", list.root}};
  root.options.Set(Option::kHash);
  group.Do(CommandOf(root, 0));

  const std::string entry = EncodeControl(CollectPages{{page, "k"}});
  group.Do(Op::kControl, "", entry);
  EXPECT_EQ(group.machine().Get(page)->value, "bytes");
  EXPECT_EQ(group.machine().Get("k")->type, ValueType::kList);
  group.Do(Op::kPut, "k", "a string");
  group.Do(Op::kControl, "", entry);
  EXPECT_EQ(group.machine().Get(page)->version, 0u);
}

}  // namespace
}  // namespace kv739::kv

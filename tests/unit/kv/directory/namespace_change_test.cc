// Namespaces in the cluster metadata: their rules, and their bytes.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "kv/cluster/cluster_file.h"
#include "kv/directory/directory.h"

namespace kv739::kv {
namespace namespace_change_test {
namespace {

using ::testing::HasSubstr;

class NamespaceChange : public ::testing::Test {
 protected:
  NamespaceChange()
      : map_(InitialClusterMap(*ParseClusterFile("a:1\nb:1\nc:1\n", "file"))) {
    map_.feature_level = kFeatureLevel;
  }

  // The change and the map both pass through their encodings.
  absl::Status Apply(const DirectoryChange& change) {
    const auto decoded = DecodeDirectoryChange(EncodeDirectoryChange(change));
    if (!decoded.ok()) return decoded.status();
    const auto after = ApplyDirectoryChange(&map_, *decoded);
    if (!after.ok()) return after.status();
    const auto stored = DecodeClusterMap(EncodeClusterMap(*after));
    if (!stored.ok()) return stored.status();
    EXPECT_TRUE(*stored == *after);
    map_ = *after;
    return absl::OkStatus();
  }
  void Accept(const DirectoryChange& change) {
    EXPECT_EQ(Apply(change), absl::OkStatus());
  }
  void Ignore(const DirectoryChange& change) {
    const uint64_t epoch = map_.epoch;
    Accept(change);
    EXPECT_EQ(map_.epoch, epoch);
  }
  void Reject(const DirectoryChange& change, const std::string& reason) {
    EXPECT_THAT(std::string(Apply(change).message()), HasSubstr(reason));
  }

  ClusterMap map_;
};

TEST_F(NamespaceChange, NamesAreUniqueAndPrefixesDoNotOverlap) {
  Accept(AddNamespace{{"z", "m/n/"}});
  Accept(AddNamespace{{"binary", "\xff"}});
  Accept(AddNamespace{{"a", "m/o"}});
  Ignore(AddNamespace{{"z", "m/n/"}});
  Reject(AddNamespace{{"z", "m/n/", true}}, "already exists");
  Reject(AddNamespace{{"z", "other/"}}, "already exists");
  for (const char* prefix : {"m/", "m/n/", "m/n/x"}) {
    Reject(AddNamespace{{"new", prefix}}, "of namespace z");
  }
  ASSERT_EQ(map_.namespaces.size(), 3);
  EXPECT_EQ(map_.namespaces[0].name, "z");
  EXPECT_EQ(map_.namespaces[2].name, "binary");

  Accept(RemoveNamespace{"z"});
  Ignore(RemoveNamespace{"z"});
  Accept(AddNamespace{{"z", "m/n/x"}});
}

TEST_F(NamespaceChange, InvalidSettingsAreRejected) {
  for (const char* name : {"", "-a", "a b", "a/b", "a\n"}) {
    Reject(AddNamespace{{name, "p"}}, "the name of a namespace");
  }
  Reject(AddNamespace{{std::string(65, 'n'), "p"}}, "1 to 64");
  Reject(AddNamespace{{"a", ""}}, "the prefix");
  Reject(AddNamespace{{"a", std::string(kMaxKeyBytes, 'p')}}, "the prefix");
  Reject(AddNamespace{{.name = "a", .prefix = "p", .ttl_ms = kMaxTtl + 1}},
         "10 years");
  Accept(AddNamespace{{.name = "a", .prefix = "p", .ttl_ms = 10}});
  Reject(ChangeNamespace{.name = "a", .max_ttl_ms = 9}, "than the maximum");
  EXPECT_TRUE(absl::IsNotFound(Apply(ChangeNamespace{"b", true})));
}

TEST_F(NamespaceChange, TheirNumberIsLimited) {
  for (size_t n = 0; n < kMaxNamespaces; ++n) {
    const std::string name = absl::StrCat(1000 + n);
    map_.namespaces.push_back({{name, name}});
  }
  Reject(AddNamespace{{"more", "more"}}, "the limit");
  Ignore(AddNamespace{{"1000", "1000"}});
}

TEST_F(NamespaceChange, ChangesOnlyWhatIsGiven) {
  Accept(AddNamespace{{"a", "p/", true, 1, 2, 3, 4}});
  Accept(ChangeNamespace{.name = "a", .max_keys = 0, .max_ttl_ms = 9});
  EXPECT_TRUE(map_.namespaces[0] == (Namespace{{"a", "p/", true, 0, 2, 3, 9}}));
  Ignore(ChangeNamespace{.name = "a", .sorted = true});
}

TEST_F(NamespaceChange, RateLimitsNeedLevel15AndTheNewestFormat) {
  const AddNamespace limited{
      {.name = "b", .prefix = "b/", .sorted = true, .max_per_second = {1, 2}}};
  const ChangeNamespace limit{.name = "a", .max_keys_per_second = 500};
  map_.feature_level = 14;
  Accept(AddNamespace{{"a", "a/"}});
  EXPECT_FALSE(Apply(limited).ok());
  EXPECT_FALSE(Apply(limit).ok());
  map_.feature_level = 15;
  const char old_format = EncodeClusterMap(map_)[0];
  Accept(limited);
  Accept(limit);
  Accept(ChangeNamespace{.name = "a", .max_bytes_per_second = 7});
  EXPECT_EQ(map_.namespaces[0].max_per_second, (Usage{500, 7}));
  EXPECT_TRUE(map_.namespaces[1] == Namespace{limited.settings});
  EXPECT_GT(EncodeClusterMap(map_)[0], old_format);
  EXPECT_EQ(absl::BytesToHexString(EncodeDirectoryChange(limited)),
            "011d016202622f03010200000000");
  EXPECT_EQ(absl::BytesToHexString(EncodeDirectoryChange(limit)),
            "012d0161000000000001f40300");
}

TEST_F(NamespaceChange, TheMarkFollowsUsageAndQuota) {
  Accept(AddNamespace{{.name = "a", .prefix = "p/", .max_keys = 10}});
  Ignore(MarkNamespace{"p/", {9, 1000}});
  Ignore(MarkNamespace{"p/x", {10, 0}});
  Accept(MarkNamespace{"p/", {11, 0}});
  Ignore(MarkNamespace{"p/", {12, 0}});
  Accept(ChangeNamespace{.name = "a", .max_keys = 11});
  EXPECT_TRUE(map_.namespaces[0].full == (Usage{11, 0}));
  Accept(ChangeNamespace{.name = "a", .max_keys = 12});
  EXPECT_FALSE(map_.namespaces[0].full);
  Accept(MarkNamespace{"p/", {12, 0}});
  Accept(MarkNamespace{"p/", {3, 0}});
  EXPECT_FALSE(map_.namespaces[0].full);
}

TEST_F(NamespaceChange, TheirBytesDoNotChange) {
  const auto hex = [](const DirectoryChange& change) {
    return absl::BytesToHexString(EncodeDirectoryChange(change));
  };
  const AddNamespace add{{"a", "p/", true, 2, 300, 5, 6}};
  EXPECT_EQ(hex(add), "011d016102702f0102ac020506");
  EXPECT_EQ(hex(ChangeNamespace{"a", false, 2, 3, std::nullopt, 6}),
            "011e0161010001020103000106");
  EXPECT_EQ(hex(RemoveNamespace{"a"}), "011f0161");
  const MarkNamespace mark{"p/", {7, 8}};
  EXPECT_EQ(hex(mark), "012002702f0708");

  const char format_without = EncodeClusterMap(map_)[0];
  Accept(add);
  Accept(mark);
  const std::string bytes = EncodeClusterMap(map_);
  EXPECT_EQ(bytes[0], 9);
  // Without tokens, the namespaces come last, before the checksum.
  EXPECT_EQ(absl::BytesToHexString(bytes.substr(bytes.size() - 23, 15)),
            "01016102702f0102ac020506010708");
  Accept(RemoveNamespace{"a"});
  EXPECT_EQ(EncodeClusterMap(map_)[0], format_without);
}

}  // namespace
}  // namespace namespace_change_test
}  // namespace kv739::kv

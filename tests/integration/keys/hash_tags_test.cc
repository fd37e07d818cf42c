// A new cluster, which has hash tags, with two groups on the same five.
#include <set>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "kv/base/types.h"
#include "nlohmann/json.hpp"
#include "tests/integration/cluster/cluster_test.h"

namespace kv739::test {
namespace {

class HashTagsTest : public ClusterTest {
 protected:
  nlohmann::json Ask(std::vector<std::string> words) {
    words.insert(words.begin(),
                 {CommandProgram(), "-c", cluster().config(), "--json"});
    const auto result = RunCommand(words, kPatience);
    if (!result.ok() || result->code != 0) {
      ADD_FAILURE() << (result.ok() ? result->error
                                    : std::string(result.status().message()));
      return nullptr;
    }
    return nlohmann::json::parse(result->output);
  }
};

TEST_F(HashTagsTest, KeysWithOneTagLiveTogether) {
  ASSERT_NO_FATAL_FAILURE(StartClusterWith({.servers = 5,
                                            .groups_per_five = 2,
                                            .settings = kTestSettings,
                                            .failed = ProgramFailed}));
  const std::unique_ptr<Client> client = OpenClient();
  ASSERT_NE(client, nullptr);
  std::set<int> groups;
  std::set<std::string> keys;
  for (int user = 0; user < 20; ++user) {
    std::set<int> slots;
    for (const char* what : {"name", "mail", "age"}) {
      const std::string key = absl::StrCat("{user", user, "}.", what);
      const Answer put = client->Put(key, what);
      ASSERT_TRUE(put.ok()) << key << ": " << put;
      keys.insert(key);
      const nlohmann::json place = Ask({"ring", key});
      slots.insert(place["slot"].get<int>());
      groups.insert(place["group"].get<int>());
    }
    EXPECT_EQ(slots, std::set<int>{kv::TagSlotOf(absl::StrCat("user", user))});
  }
  EXPECT_EQ(groups.size(), 2u);

  // After a restart from the disks, by a scan from a key on.
  cluster().KillHardAll();
  for (int i = 0; i < 5; ++i) ASSERT_TRUE(cluster().Restart(i).ok());
  for (const std::string& key : keys) {
    const Answer get = client->Get(key);
    ASSERT_TRUE(get.ok()) << key << ": " << get;
    EXPECT_EQ(get.seen, key.substr(key.find('.') + 1));
  }
  kv739_scan_cursor cursor = {};
  const std::string first = "{user7}.";
  ASSERT_EQ(kv739_scan_cursor_set(&cursor, first.data(), first.size()),
            KV739_OK);
  kv739_scan_result* page = nullptr;
  ASSERT_EQ(kv739_client_scan(client->handle(), nullptr, 0, 3, 0, &cursor,
                              60'000, &page),
            KV739_OK)
      << kv739_last_error();
  std::vector<std::string> found;
  for (size_t n = 0; n < kv739_scan_result_count(page); ++n) {
    size_t length = 0;
    const char* const bytes = kv739_scan_result_key(page, n, &length);
    found.emplace_back(bytes, length);
  }
  kv739_scan_result_free(page);
  EXPECT_EQ(found, (std::vector<std::string>{"{user7}.age", "{user7}.mail",
                                             "{user7}.name"}));
}

}  // namespace
}  // namespace kv739::test

// Ranges, session reads and namespaces in lib739kv.h, kv739.hpp, the Python
// module and the kv739 command, against a cluster with three groups.
#include <algorithm>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "client/kv739.hpp"
#include "tests/integration/cluster/cluster_test.h"
#include "tests/support/process/paths.h"

namespace kv739::test::ranges {
namespace {

using namespace std::chrono_literals;  // NOLINT: 60s
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using Op = kv739::Operation;
using Keys = std::vector<std::string>;

class RangesClientTest : public ::testing::Test {
 protected:
  static void SetUpTestSuite() {
    cluster_ = new Cluster({.groups_per_five = 3, .failed = ProgramFailed});
    const absl::Status started = cluster_->Start();
    ASSERT_TRUE(started.ok()) << started.message();
    // A new cluster has to raise its feature level first.
    ASSERT_TRUE(Eventually([] {
      return Kv739({"range", "a", "b"}).code == kOk;
    }));
    AddNamespace({.name = "shop", .sorted = true});
    AddNamespace({.name = "tiny", .max_keys = 5});
    kv739::Client shop = Connect("shop");
    ASSERT_TRUE(Eventually([&] {
      KeyRange all;
      return !shop.RangePage(all).value().slow();
    }));
  }
  static void TearDownTestSuite() { delete std::exchange(cluster_, nullptr); }

  struct Settings {
    std::string name;  // its prefix is the name and a slash
    bool sorted = false;
    uint64_t max_keys = 0;
  };
  static void AddNamespace(const Settings& settings) {
    v1::AddNamespaceRequest request;
    request.mutable_settings()->set_name(settings.name);
    request.mutable_settings()->set_prefix(settings.name + "/");
    request.mutable_settings()->set_sorted(settings.sorted);
    request.mutable_settings()->set_max_keys(settings.max_keys);
    ASSERT_TRUE(Eventually([&] {
      grpc::ClientContext context;
      SetDeadline(context);
      v1::AddNamespaceResponse response;
      const int leader = std::max(cluster_->WaitForLeader(0), 0);
      return cluster_->AdminStub(leader)
                 ->AddNamespace(&context, request, &response)
                 .ok() &&
             response.epoch() != 0;
    }));
  }
  static kv739::Client Connect(const std::string& name = "") {
    return kv739::Client(
        cluster_->config() + (name.empty() ? "" : "?namespace=" + name),
        {.timeout = 60s, .connect_timeout = 60s});
  }
  static Keys Command(const Keys& words) {
    Keys all = {CommandProgram(), "-c",    cluster_->config(),
                "--timeout",      "60000", "--connect-timeout",
                "60000"};
    all.insert(all.end(), words.begin(), words.end());
    return all;
  }
  static CommandResult Kv739(const Keys& words) {
    return RunCommand(Command(words)).value();
  }
  // Returns the keys in order. Each holds its own name.
  static Keys Fill(kv739::Client& client, const std::string& prefix,
                   int count) {
    Keys keys(count);
    std::vector<Op> puts;
    puts.reserve(count);
    for (int i = 0; i < count; ++i) {
      keys[i] = absl::StrFormat("%s%04d", prefix, i);
      puts.push_back(Op::Set(keys[i], keys[i]));
    }
    for (const auto& result : client.Batch(puts)) EXPECT_TRUE(result.ok());
    return keys;
  }
  static Keys KeysOf(Entries entries) {
    Keys keys;
    for (const Entry& entry : entries) keys.emplace_back(entry.key);
    return keys;
  }

  static inline Cluster* cluster_ = nullptr;
  kv739::Client client_ = Connect();
  kv739::Client shop_ = Connect("shop");
};

TEST_F(RangesClientTest, PagesAreSortedInBothDirections) {
  for (kv739::Client* client : {&client_, &shop_}) {
    const Keys keys = Fill(*client, "pages/", 1100);
    const KeyRange all = KeyRange::Prefix("pages/");
    EXPECT_EQ(KeysOf(client->Range(all)), keys);
    EXPECT_EQ(KeysOf(client->Range(all, KV739_RANGE_REVERSE)),
              Keys(keys.rbegin(), keys.rend()));
    KeyRange rest = {keys[10], keys[20]};
    const Page page = client->RangePage(rest, KV739_SCAN_KEYS_ONLY, 7).value();
    ASSERT_EQ(page.size(), 7u);
    EXPECT_EQ(page[6].key, keys[16]);
    EXPECT_EQ(page[6].value, "");
    EXPECT_FALSE(page.slow());
    EXPECT_EQ(page.advice(), "");
    EXPECT_THAT(KeysOf(client->Range(rest)),
                ElementsAre(keys[17], keys[18], keys[19]));

    EXPECT_EQ(client->CountRange(all), 1100u);
    EXPECT_EQ(client->DeleteRange({keys[1], keys[1099]}), 1098u);
    EXPECT_THAT(KeysOf(client->Range(all)), ElementsAre(keys[0], keys[1099]));
  }
}

TEST_F(RangesClientTest, BadRangesAreRejected) {
  KeyRange backward = {"b", "a"};
  EXPECT_THAT(client_.RangePage(backward).error().what(),
              HasSubstr("lower bound first"));
  KeyRange too_long = {std::string(KV739_MAX_BOUND + 1, 'a')};
  EXPECT_EQ(client_.RangePage(too_long).error().code(), KV739_E_INVALID);
  EXPECT_EQ(client_.TryCountRange({}, KV739_RANGE_DELETE).error().code(),
            KV739_E_INVALID);
  EXPECT_EQ(kv739_client_range_step(client_.handle(), nullptr, 0),
            KV739_E_INVALID);
}

TEST_F(RangesClientTest, ANamespaceHidesAllOtherKeys) {
  AddNamespace({.name = "own"});
  for (const char* key : {"own", "own/", "own0"}) client_.Set(key, "outside");
  kv739::Client own = Connect("own");
  const Keys keys = Fill(own, "k", 30);
  EXPECT_EQ(client_.Get("own/k0000"), "k0000");
  EXPECT_EQ(client_.Get("k0000"), std::nullopt);
  EXPECT_EQ(KeysOf(own.Range({})), keys);
  EXPECT_EQ(KeysOf(own.Range({}, KV739_RANGE_REVERSE)).back(), keys.front());

  Keys scanned;
  kv739_scan_cursor cursor = {};
  for (bool more = true; more;) {
    const Page page = own.ScanPage("", cursor, 0, 1).value();
    if (page.size() > 0) scanned.emplace_back(page[0].key);
    more = page.more();
  }
  EXPECT_THAT(scanned, ::testing::UnorderedElementsAreArray(keys));
  ASSERT_EQ(kv739_scan_cursor_set(&cursor, "k0007", 5), KV739_OK);
  EXPECT_EQ(own.ScanPage("", cursor).value()[0].key, "k0007");

  EXPECT_EQ(own.DeleteRange({}), 30u);
  EXPECT_THAT(KeysOf(client_.Range(KeyRange::Prefix("own"))),
              ElementsAre("own", "own/", "own0"));
}

TEST_F(RangesClientTest, TransactionsLeasesAndLocksStayInTheNamespace) {
  shop_.Set("txn/a", "1");
  Transaction transaction;
  transaction.IfValue("txn/a", "1").Then(Op::Set("txn/b", "2"));
  EXPECT_TRUE(shop_.Commit(transaction).succeeded);
  EXPECT_EQ(client_.Get("shop/txn/b"), "2");

  Lease lease(shop_, 60s);
  lease.Put("leased", "x");
  EXPECT_EQ(client_.Get("shop/leased"), "x");
  lease.Close();
  EXPECT_EQ(client_.Get("shop/leased"), std::nullopt);

  Lock first(client_, "shop/lock", {.ttl = 60s});
  EXPECT_FALSE(Lock::TryAcquire(shop_, "lock", {.wait = 0ms}).value());
  kv739_lock* second = nullptr;
  ASSERT_EQ(kv739_lock_begin(shop_.handle(), "lock", 4, "", 0, 60'000,
                             KV739_FOREVER, nullptr, nullptr, nullptr, &second),
            KV739_OK);
  EXPECT_EQ(kv739_lock_wait(second, 100), KV739_PENDING);
  first.Release();
  EXPECT_EQ(kv739_lock_wait(second, 60'000), 0);
  EXPECT_EQ(kv739_lock_release(second, 0), 0);

  ASSERT_EQ(kv739_init((cluster_->config() + "?namespace=shop").c_str()), 0);
  EXPECT_TRUE(
      Eventually([] { return kv739_put("classic", "c", nullptr) >= 0; }));
  EXPECT_EQ(kv739_shutdown(), 0);
  EXPECT_EQ(client_.Get("shop/classic"), "c");
}

TEST_F(RangesClientTest, WatchesStayInTheNamespace) {
  AddNamespace({.name = "seen"});
  client_.Set("seen/", "hidden");
  client_.Set("seen/old", "1");
  kv739::Client seen = Connect("seen");  // a watch is its first call
  Watch all(seen, "", {.list = true});
  Watch one(seen, "new", {.exact = true});
  EXPECT_EQ(all.Next(60s).value().key, "old");
  EXPECT_EQ(all.Next(60s).value().type, WatchEvent::Type::kSynced);
  const std::string cursor = all.Cursor();
  for (const char* key : {"new", "seen/", "seen/new"}) client_.Set(key, key);
  Watch resumed(seen, "", {.cursor = cursor});
  for (Watch* watch : {&all, &one, &resumed}) {
    const WatchEvent event = watch->Next(60s).value();
    EXPECT_EQ(event.key, "new");
    EXPECT_EQ(event.value, "seen/new");
  }
  EXPECT_EQ(Watch::Open(shop_, "", {.cursor = cursor}).error().code(),
            KV739_E_INVALID);
}

TEST_F(RangesClientTest, AnUnknownNamespaceOrALongKeyWritesNothing) {
  kv739::Client later = Connect("later");
  EXPECT_THAT(later.Try(Op::Set("lost", "")).error().what(),
              HasSubstr("\"later\" does not exist"));
  EXPECT_EQ(Watch::Open(later, "").error().code(), KV739_E_INVALID);
  EXPECT_EQ(client_.Get("lost"), std::nullopt);
  AddNamespace({.name = "later"});
  EXPECT_TRUE(Eventually([&] { return later.Try(Op::Set("k", "")).ok(); }));

  const std::string longest(KV739_MAX_KEY - 6, 'k');
  const std::string too_long = longest + "k";
  EXPECT_TRUE(later.Try(Op::Set(longest, "")).ok());
  EXPECT_THAT(later.Try(Op::Set(too_long, "")).error().what(),
              HasSubstr("prefix adds 6"));
  Transaction transaction;
  transaction.Then(Op::Set("short", "")).Else(Op::Set(too_long, ""));
  EXPECT_THAT(later.Try(transaction).error().what(),
              HasSubstr("prefix adds 6"));
  EXPECT_THAT(KeysOf(later.Range({"", too_long + "kk"})),
              ElementsAre("k", longest));
}

TEST_F(RangesClientTest, AFullNamespaceHasItsOwnReason) {
  kv739::Client tiny = Connect("tiny");
  ASSERT_TRUE(Eventually([&, n = 0]() mutable {
    const auto put = tiny.Try(Op::Set(absl::StrCat(n++), ""));
    return !put.ok() && put.error().namespace_full();
  }));
  // Each server hears of it separately.
  ASSERT_TRUE(Eventually([&] {
    const auto results = client_.Batch({Op::Get(""), Op::Set("tiny/x", "")});
    EXPECT_FALSE(results[0].error().namespace_full());
    return !results[1].ok() && results[1].error().namespace_full() &&
           results[1].error().code() == KV739_E_DENIED;
  }));
}

TEST_F(RangesClientTest, SessionReadsUseFollowersAndSeeEveryWrite) {
  kv739::Client other = Connect();
  std::set<std::string> servers;
  for (int i = 0; i < 50; ++i) {
    const std::string value = absl::StrCat(i);
    client_.Set("session", value);
    EXPECT_EQ(client_.GetSession("session"), value);
    other.ImportSession(client_.ExportSession());
    EXPECT_EQ(other.GetSession("session"), value);
  }
  EXPECT_TRUE(Eventually([&] {
    kv739_result* result = nullptr;
    EXPECT_EQ(
        kv739_client_get_session(other.handle(), "session", 7, 0, &result), 0);
    servers.insert(kv739_result_server(result));
    kv739_result_free(result);
    return servers.size() > 2;
  }));
  EXPECT_EQ(kv739_client_session_import(other.handle(), "s1.cut"),
            KV739_E_INVALID);
}

TEST_F(RangesClientTest, TheCommandListsAndContinues) {
  const Keys keys = Fill(client_, "cli/", 1100);
  const CommandResult first =
      Kv739({"range", "--prefix", "cli/", "-k", "--limit", "2"});
  EXPECT_EQ(first.output, "cli/0000\ncli/0001\n");
  EXPECT_THAT(first.error, HasSubstr("continue with --after 'cli/0001'"));
  EXPECT_EQ(Kv739({"range", "cli/", "cli/0003", "--after", "cli/0001"}).output,
            "cli/0002\tcli/0002\n");
  EXPECT_EQ(
      Kv739({"range", "--prefix", "cli/", "-rk", "--after", "cli/0002"}).output,
      "cli/0001\ncli/0000\n");
  EXPECT_EQ(
      Kv739({"range", "cli/1095", "--prefix", "cli/", "--count", "--json"})
          .output,
      "{\"count\":5}\n");
  EXPECT_EQ(Kv739({"range", "b", "a"}).code, kUsage);

  Keys on_terminal = Command({"scan", "cli/", "-k"});
  on_terminal.insert(
      on_terminal.begin(),
      {"/usr/bin/python3", "-c", "import pty, sys; pty.spawn(sys.argv[1:])"});
  EXPECT_EQ(RunCommand(on_terminal).value().output,
            absl::StrJoin(keys, "\r\n") + "\r\n");
  EXPECT_EQ(Kv739({"scan", "cli/", "-k"}).output,
            absl::StrJoin(KeysOf(client_.Scan("cli/")), "\n") + "\n");
}

TEST_F(RangesClientTest, TheCommandDeletesOnlyWhenItIsSure) {
  const Keys keys = Fill(shop_, "del/", 5);
  const auto remove = [](Keys words) {
    words.insert(words.begin(), {"--namespace", "shop", "range", "--delete"});
    return Kv739(words);
  };
  EXPECT_EQ(remove({"del/", "", "--yes"}).code, kUsage);
  EXPECT_EQ(remove({"--prefix", "", "--yes"}).code, kUsage);
  EXPECT_EQ(remove({"--prefix", "del/", "--limit", "1", "--yes"}).code, kUsage);
  EXPECT_THAT(remove({"--prefix", "del/"}).error,
              HasSubstr("add --yes to delete 5 keys"));
  EXPECT_THAT(remove({keys[1], keys[4], "--yes"}).error,
              HasSubstr("deleted 3 keys"));
  const CommandResult left =
      Kv739({"--namespace", "shop", "range", "--prefix", "del/", "-k"});
  EXPECT_EQ(left.output, "del/0000\ndel/0004\n");
  EXPECT_THAT(left.error, IsEmpty());
  EXPECT_EQ(Kv739({"--namespace", "", "put", "k", "v"}).code, kUsage);
  EXPECT_THAT(Kv739({"--namespace", "shop", "token", "add", "all"}).error,
              HasSubstr("--namespace does not apply here"));
  EXPECT_EQ(Kv739({"--namespace", "none", "put", "k", "v"}).code, kUsage);
}

TEST_F(RangesClientTest, CommandsShareASessionFile) {
  const std::string file = cluster_->dir() + "/session";
  ASSERT_EQ(Kv739({"--session-file", file, "put", "file", "1"}).code, kOk);
  EXPECT_NE(ReadFile(file), client_.ExportSession() + "\n");
  client_.ImportSession(ReadFile(file));
  EXPECT_EQ(Kv739({"get", "file", "--session-file", file}).output, "1\n");
  const std::string version = absl::StrCat(client_.Set("file", "2").version);
  EXPECT_EQ(Kv739({"get", "file", "--at-least", version}).output, "2\n");
  EXPECT_TRUE(Eventually([] {
    return Kv739({"get", "file", "--stale"}).output == "2\n";
  }));

  // The leader's answer ends what a touch has left in the file.
  ASSERT_EQ(Kv739({"--session-file", file, "ttl", "file", "1h"}).code, kOk);
  const std::string touched = ReadFile(file);
  EXPECT_EQ(Kv739({"--session-file", file, "get", "file"}).output, "2\n");
  EXPECT_LT(ReadFile(file).size(), touched.size());

  WriteFile(file, "something else");
  EXPECT_EQ(Kv739({"--session-file", file, "put", "file", "3"}).code, kUsage);
  EXPECT_EQ(ReadFile(file), "something else");
  EXPECT_EQ(client_.Get("file"), "2");
}

TEST_F(RangesClientTest, Python) {
  AddNamespace({.name = "python"});
  AddNamespace({.name = "python-tiny", .max_keys = 1});
  const auto ran = RunCommand(
      {"/usr/bin/python3", "-X", "dev", "tests/integration/python/ranges.py"},
      absl::Seconds(240), "",
      {"CLUSTER=" + cluster_->config(), "PYTHONPATH=client/python",
       std::string("LD_LIBRARY_PATH=") + BuildPath("client"),
       "PYTHONDONTWRITEBYTECODE=1"});
  ASSERT_TRUE(ran.ok()) << ran.status().message();
  EXPECT_EQ(ran->code, 0) << ran->output << ran->error;
}

}  // namespace
}  // namespace kv739::test::ranges

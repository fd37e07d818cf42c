// Time to live, transactions, watches, leases and locks of kv739.hpp and
// lib739kv.h, against a cluster with three groups.
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <future>
#include <map>
#include <optional>
#include <stdexcept>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "client/kv739.hpp"
#include "tests/integration/cluster/cluster_test.h"

namespace kv739::test::data_model {
namespace {

using namespace std::chrono_literals;  // NOLINT: 200ms
using ::testing::HasSubstr;
using Op = kv739::Operation;
using Type = WatchEvent::Type;
using Values = std::vector<kv739::Answer>;

constexpr auto kLongWait = 60s;

class DataModelTest : public ::testing::Test {
 protected:
  static void SetUpTestSuite() {
    cluster_ = new Cluster({.groups_per_five = 3, .failed = ProgramFailed});
    const absl::Status started = cluster_->Start();
    ASSERT_TRUE(started.ok()) << started.message();
    // A new cluster rejects these calls until it has raised its feature level.
    kv739::Client client = Connect();
    for (const std::string& key : Keys("level/", 32)) {
      ASSERT_TRUE(
          Eventually([&] { return client.Try(Op::Persist(key)).ok(); }));
    }
  }
  static void TearDownTestSuite() { delete std::exchange(cluster_, nullptr); }

  static kv739::Client Connect(int max_pending = 0) {
    return kv739::Client(cluster_->config(), {.timeout = kLongWait,
                                              .connect_timeout = kLongWait,
                                              .max_pending = max_pending});
  }
  // With a {tag} in the prefix they share a group. Otherwise 32 of them are all
  // but certain to be in every group.
  static std::vector<std::string> Keys(const std::string& prefix, int count) {
    std::vector<std::string> keys;
    keys.reserve(count);
    for (int i = 0; i < count; ++i) keys.push_back(absl::StrCat(prefix, i));
    return keys;
  }

  static inline Cluster* cluster_ = nullptr;
  kv739::Client client_ = Connect();
};

template <class T>
void ExpectError(const Result<T>& result, int code, const char* text) {
  ASSERT_FALSE(result.ok()) << text;
  EXPECT_EQ(result.error().code(), code) << result.error().what();
  EXPECT_THAT(result.error().what(), HasSubstr(text));
}

WatchEvent NextOf(Watch& watch) { return watch.Next(kLongWait).value(); }

template <class T>
T Await(std::future<T> future) {
  if (future.wait_for(kLongWait) != std::future_status::ready) {
    throw std::runtime_error("the awaited callback was not called");
  }
  return future.get();
}

// Receives the reason why a lease or lock is lost.
struct Loss {
  OnLost Callback() {
    return [this](const std::string& why) { reason.set_value(why); };
  }
  std::string Reason() { return Await(reason.get_future()); }

  std::promise<std::string> reason;
};

// ---- time to live ----

TEST_F(DataModelTest, TimeToLiveIsReadChangedAndRemoved) {
  const uint64_t version = client_.SetWithTtl("ttl/a", "1", 1h).version;
  const kv739::Answer read = client_.Read("ttl/a");
  EXPECT_GT(read.ttl, 50min);
  EXPECT_LE(read.ttl, 61min);
  int listed = 0;
  for (const Entry& entry : client_.Scan("ttl/a")) {
    const auto& [key, value, entry_version] = entry;
    EXPECT_EQ(entry_version, version) << key << value;
    EXPECT_GT(entry.ttl, 50min);
    EXPECT_EQ(entry.expiry, read.expiry);
    ++listed;
  }
  EXPECT_EQ(listed, 1);

  const auto [done, value, touched] = client_.Touch("ttl/a", 5h);
  EXPECT_TRUE(done);
  EXPECT_EQ(value, std::nullopt);
  EXPECT_EQ(touched, version);
  EXPECT_GT(client_.Read("ttl/a").ttl, 4h);
  EXPECT_FALSE(
      client_.Try(Op::Persist("ttl/a").IfVersion(version + 1)).value().done);
  EXPECT_TRUE(client_.Persist("ttl/a").done);
  EXPECT_EQ(client_.Read("ttl/a").ttl, std::nullopt);
  EXPECT_FALSE(client_.Touch("ttl/missing", 1h).done);
  for (const auto bad : {0ms, -1ms, 1ms * 400'000'000'000}) {
    ExpectError(client_.Try(Op::Set("ttl/a", "2").WithTtl(bad)),
                KV739_E_INVALID, "time to live");
  }
  EXPECT_EQ(client_.Get("ttl/a"), "1");
}

TEST_F(DataModelTest, TheShortFormsOfCSetTheTimeToLive) {
  kv739_client* const c = client_.handle();
  EXPECT_EQ(kv739_client_cas_ttl(c, "c", 1, 0, "1", 1, 3'600'000, 0, nullptr),
            0);
  EXPECT_EQ(kv739_client_cas_ttl(c, "c", 1, 0, "2", 1, 1, 0, nullptr), 1);
  EXPECT_GT(client_.Read("c").ttl, 50min);
  EXPECT_EQ(kv739_client_persist(c, "c", 1, 0, nullptr), 0);
  EXPECT_EQ(client_.Read("c").ttl, std::nullopt);
  EXPECT_EQ(kv739_client_set_ttl(c, "c", 1, "3", 1, 7'200'000, 0, nullptr), 0);
  EXPECT_GT(client_.Read("c").ttl, 110min);
  EXPECT_EQ(kv739_client_touch(c, "c", 1, 0, 0, nullptr), KV739_E_INVALID);
  EXPECT_EQ(kv739_client_touch(c, "c", 1, 1, 0, nullptr), 0);
  EXPECT_TRUE(Eventually([&] { return !client_.Get("c"); }));
}

// ---- transactions ----

TEST_F(DataModelTest, TransactionsChooseABranchInOneGroupAndAcrossGroups) {
  for (const char* prefix : {"{txn}/", "txn/"}) {
    SCOPED_TRACE(prefix);
    const std::vector<std::string> keys = Keys(prefix, 32);
    Transaction create;
    for (const std::string& key : keys) {
      create.IfAbsent(key).Then(Op::Set(key, key)).Else(Op::Get(key));
    }
    const Committed first = client_.Commit(create);
    const Committed second = client_.Future(create).get();
    ASSERT_TRUE(first.succeeded);
    ASSERT_FALSE(second.succeeded);
    for (size_t n = 0; n < keys.size(); ++n) {
      EXPECT_EQ(second.answers.at(n).value, keys[n]);
      EXPECT_EQ(second.answers.at(n).version, first.answers.at(n).version);
    }

    const Committed mixed = client_.Commit(
        Transaction()
            .IfVersion(keys[0], first.answers[0].version)
            .IfValue(keys[1], keys[1])
            .IfPresent(keys[2])
            .IfExpiry(keys[3], 0)
            .Then(Op::Get(keys[0]))
            .Then(Op::Delete(keys[0]))
            .Then(Op::Append(keys[1], "+"))
            .Then(Op::Touch(keys[3], 1h))
            .Then(Op::Increment(absl::StrCat(prefix, "count"), 5)));
    ASSERT_TRUE(mixed.succeeded);
    EXPECT_EQ(mixed.answers.at(0).value, keys[0]);
    EXPECT_EQ(mixed.answers.at(1).value, std::nullopt);
    EXPECT_EQ(mixed.answers.at(4).value, "5");
    EXPECT_EQ(client_.Get(keys[0]), std::nullopt);
    EXPECT_EQ(client_.Get(keys[1]), keys[1] + "+");
    EXPECT_FALSE(client_.Commit(Transaction().IfExpiry(keys[3], 0)).succeeded);

    Transaction impossible;
    for (size_t n = 5; n < keys.size(); ++n)
      impossible.Then(Op::Delete(keys[n]));
    ExpectError(client_.Try(impossible.Then(Op::Increment(keys[4]))),
                KV739_E_REFUSED, "then[27]");
    EXPECT_EQ(client_.Get(keys[5]), keys[5]);
  }
}

TEST_F(DataModelTest, AnInvalidPartFailsTheWholeTransaction) {
  const auto expect_invalid = [&](Transaction& transaction, const char* text) {
    ExpectError(client_.Try(transaction.Then(Op::Set("invalid", "x"))),
                KV739_E_INVALID, text);
  };
  expect_invalid(Transaction().IfAbsent(std::string(300, 'k')), "if[0]");
  expect_invalid(Transaction().IfAbsent("a").IfPresent(""), "if[1]");
  expect_invalid(Transaction().Else(Op::GetStale("a")), "else[0]");
  expect_invalid(Transaction().Then(Op::DeleteIf("a", 1)), "then[0]");
  expect_invalid(Transaction().Then(Op::Delete("invalid")), "only once");
  Transaction large;
  for (int i = 0; i < 1000; ++i) large.Then(Op::Get("a"));
  expect_invalid(large, "the limit is 1000");
  ExpectError(client_.Try(Transaction()), KV739_E_INVALID, "empty");
  EXPECT_EQ(kv739_client_commit(client_.handle(), nullptr, 0, nullptr),
            KV739_E_INVALID);
  EXPECT_EQ(client_.Get("invalid"), std::nullopt);
}

TEST_F(DataModelTest, ACommitIsWaitedForInSteps) {
  kv739_txn* const txn = kv739_txn_new();
  kv739_request get = {.struct_size = sizeof get,
                       .action = KV739_ACTION_GET,
                       .key = {"steps", 5}};
  kv739_txn_if_absent(txn, "steps", 5);
  kv739_txn_else(txn, &get);
  client_.Set("steps", "here");
  kv739_result* result = nullptr;
  kv739_call* call = nullptr;
  int code =
      kv739_client_commit_begin(client_.handle(), txn, 0, 0, &result, &call);
  kv739_txn_free(txn);
  while (code == KV739_PENDING) code = kv739_call_wait(call, 100, &result);
  EXPECT_EQ(code, 1);
  EXPECT_STREQ(kv739_result_value(kv739_result_at(result, 0), nullptr), "here");
  EXPECT_EQ(kv739_result_at(result, 1), nullptr);
  kv739_result_free(result);
  kv739_call_free(call);
}

TEST_F(DataModelTest, TransactRepeatsAfterAWriteOrATouch) {
  client_.Set("loop", "1");
  int calls = 0;
  const Committed committed =
      client_.Transact({"loop"}, [&](const Values& read, Transaction& then) {
        if (++calls == 1) client_.Set("loop", "2");
        if (calls == 2) client_.Touch("loop", 1h);
        then.Then(Op::Set("loop", *read[0].value + "!"));
      });
  EXPECT_EQ(calls, 3);
  EXPECT_EQ(committed.answers.at(0).version, client_.Read("loop").version);

  const auto gives_up = [](const Values&, Transaction& then) {
    then.Then(Op::Delete("loop"));
    return false;
  };
  EXPECT_FALSE(client_.Transact({"loop"}, gives_up).succeeded);
  const auto throws = [](const Values&, Transaction& then) {
    then.Then(Op::Delete("loop"));
    throw std::domain_error("no funds");
  };
  EXPECT_THROW(client_.Transact({"loop"}, throws), std::domain_error);
  const auto compares = [](const Values&, Transaction& t) { t.IfAbsent("a"); };
  ExpectError(client_.TryTransact({"loop"}, compares), KV739_E_INVALID, "then");
  const auto only_reads = [](const Values&, Transaction&) {};
  EXPECT_TRUE(client_.Transact(Keys("many/", 500), only_reads).succeeded);
  ExpectError(client_.TryTransact(Keys("many/", 501), only_reads),
              KV739_E_INVALID, "1 to 500");
  for (const char* key : {"big/0", "big/1"}) {
    client_.Set(key, std::string(600'000, 'x'));
  }
  ExpectError(client_.TryTransact(Keys("big/", 2), only_reads), KV739_E_INVALID,
              "1024000");
  EXPECT_EQ(client_.Get("loop"), "2!");
}

TEST_F(DataModelTest, TransactServesEveryOneOfManyCallers) {
  constexpr int kTransfers = 2;
  for (const bool one_group : {true, false}) {
    const char* const prefix = one_group ? "{bank}/" : "bank/";
    const int count = one_group ? 64 : 16;
    const std::vector<std::string> keys = Keys(prefix, 2);
    const auto transfer = [&](const Values& read, Transaction& then) {
      for (const int n : {0, 1}) {
        const int balance = std::stoi(read[n].value.value_or("0"));
        then.Then(Op::Set(keys[n], std::to_string(balance + 2 * n - 1)));
      }
    };
    std::vector<std::future<void>> callers;
    callers.reserve(count);
    for (int i = 0; i < count; ++i) {
      callers.push_back(std::async(std::launch::async, [&] {
        for (int n = 0; n < kTransfers; ++n) client_.Transact(keys, transfer);
      }));
    }
    for (auto& caller : callers) caller.get();
    EXPECT_EQ(client_.Get(keys[0]), std::to_string(-count * kTransfers));
    EXPECT_EQ(client_.Get(keys[1]), std::to_string(count * kTransfers));
  }
}

// ---- watches ----

TEST_F(DataModelTest, AWatchOfOneKeySeesEveryKindOfChange) {
  Watch watch(client_, "one", {.exact = true});
  EXPECT_FALSE(watch.Next(0ms));
  EXPECT_FALSE(watch.Next(10ms));
  client_.Set("one/other", "x");
  const uint64_t version = client_.SetWithTtl("one", "1", 1h).version;
  client_.Delete("one");
  client_.Set("one", "2");
  const auto touched = std::chrono::steady_clock::now();
  client_.Touch("one", 200ms);

  const WatchEvent put = NextOf(watch);
  EXPECT_EQ(put.type, Type::kPut);
  EXPECT_EQ(put.key, "one");
  EXPECT_EQ(put.value, "1");
  EXPECT_EQ(put.version, version);
  EXPECT_GT(put.ttl, 50min);
  for (const Type type :
       {Type::kDelete, Type::kPut, Type::kTouched, Type::kExpired}) {
    EXPECT_EQ(NextOf(watch).type, type);
  }
  EXPECT_GE(std::chrono::steady_clock::now() - touched, 200ms);
  EXPECT_EQ(client_.Get("one"), std::nullopt);
}

TEST_F(DataModelTest, AWatchListsAndResumesFromItsCursor) {
  const std::vector<std::string> keys = Keys("feed/", 32);
  for (const std::string& key : keys) client_.Set(key, "listed");
  std::map<std::string, std::string> seen;
  std::string cursor;
  {
    Watch watch(client_, "feed/", {.list = true});
    for (WatchEvent e = NextOf(watch); e.type != Type::kSynced;
         e = NextOf(watch)) {
      EXPECT_TRUE(e.listed);
      seen[e.key] += e.value;
    }
    for (const std::string& key : keys) client_.Set(key, ",1");
    for (int i = 0; i < 10; ++i) {
      const WatchEvent event = NextOf(watch);
      seen[event.key] += event.value;
    }
    cursor = watch.Cursor();
  }
  for (const std::string& key : keys) client_.Set(key, ",2");
  kv739::Client other = Connect();
  Watch resumed(other, "feed/", {.list = true, .cursor = cursor});
  for (size_t i = 10; i < 2 * keys.size(); ++i) {
    const WatchEvent event = NextOf(resumed);
    seen[event.key] += event.value;
  }
  for (const std::string& key : keys) EXPECT_EQ(seen[key], "listed,1,2");

  ExpectError(Watch::Open(other, "else/", {.cursor = cursor}), KV739_E_INVALID,
              "cursor");
  ExpectError(Watch::Open(other, "feed/", {.cursor = "damaged"}),
              KV739_E_INVALID, "cursor");
  ExpectError(Watch::Open(other, "", {.exact = true}), KV739_E_INVALID, "key");
}

TEST_F(DataModelTest, AWatchCallsBackAndMayBeClosedThere) {
  struct Reader {
    static void Ready(void* context) {
      auto* const self = static_cast<Reader*>(context);
      kv739_event* event = nullptr;
      if (kv739_watch_next(self->watch, 0, &event) == KV739_PENDING) {
        if (!std::exchange(self->has_started, true)) self->started.set_value();
        kv739_watch_notify(self->watch, &Ready, self);
        return;
      }
      kv739_watch_close(self->watch);
      const std::string value = kv739_event_value(event, nullptr);
      kv739_event_free(event);
      self->value.set_value(value);
    }
    kv739_watch* watch = nullptr;
    bool has_started = false;
    std::promise<void> started;
    std::promise<std::string> value;
  } reader;
  kv739::Client client = Connect();  // its end waits for the callback
  ASSERT_EQ(kv739_watch_open(client.handle(), "ready/", 6, KV739_WATCH_NOWAIT,
                             nullptr, 0, &reader.watch),
            KV739_OK);
  ASSERT_EQ(kv739_watch_notify(reader.watch, &Reader::Ready, &reader), 0);
  Await(reader.started.get_future());
  client.Set("ready/a", "now");
  EXPECT_EQ(Await(reader.value.get_future()), "now");
}

TEST_F(DataModelTest, WatchesLeaveRoomForCallsAndEndWithTheirClient) {
  std::optional<kv739::Client> client = Connect(/*max_pending=*/1);
  std::vector<Watch> watches;
  watches.reserve(20);
  for (int i = 0; i < 20; ++i) watches.emplace_back(*client, "quiet/");
  client->Set("room", "1");
  client->Flush(1ms);
  EXPECT_EQ(client->Stats().in_flight, 0u);
  EXPECT_EQ(client->Stats().other.done, 0u);

  const auto blocked = [&](int n) {
    return std::async(std::launch::async,
                      [&watches, n] { return watches[n].TryNext(); });
  };
  auto cancelled = blocked(0);
  auto closed = blocked(1);
  watches[0].Cancel();
  ExpectError(cancelled.get(), KV739_E_CLOSED, "watch");
  client.reset();
  ExpectError(closed.get(), KV739_E_CLOSED, "client");
  ExpectError(watches[2].TryNext(), KV739_E_CLOSED, "client");
}

// ---- leases and locks ----

TEST_F(DataModelTest, ALeaseOutlivesItsTimeToLiveAndASlowCallback) {
  Watch watch(client_, "{lease}/");
  std::promise<void> renewed;
  kv739::Client client = Connect();
  Lease lease(client, 3s);
  lease.Put("{lease}/a", "1");
  lease.Put("{lease}/a", "2");
  lease.Put("{lease}/detached", "1");
  EXPECT_TRUE(lease.Detach("{lease}/detached"));
  EXPECT_FALSE(lease.Detach("{lease}/detached"));
  ASSERT_TRUE(client
                  .Submit(Op::Get("a"),
                          [&](const auto&) {
                            renewed.get_future().wait_for(kLongWait);
                          })
                  .ok());
  WatchEvent event = NextOf(watch);
  while (event.type != Type::kExpired) event = NextOf(watch);
  renewed.set_value();
  EXPECT_EQ(event.key, "{lease}/detached");
  EXPECT_EQ(client_.Get("{lease}/a"), "2");
  EXPECT_FALSE(lease.lost());
  lease.Close();
  EXPECT_EQ(client_.Get("{lease}/a"), std::nullopt);
  ExpectError(Lease::Open(client, 99ms), KV739_E_INVALID, "100 ms");
}

TEST_F(DataModelTest, ALeaseIsLostWhenItsKeyIsOverwritten) {
  Loss loss;
  Lease lease(client_, 3s, loss.Callback());
  lease.Put("taken", "mine");
  client_.Set("taken", "theirs");
  EXPECT_THAT(loss.Reason(), HasSubstr("\"taken\" was overwritten"));
  EXPECT_TRUE(lease.lost());
  ExpectError(lease.TryPut("taken", "again"), KV739_E_REFUSED, "lost");
  lease.Close();
  EXPECT_EQ(client_.Get("taken"), "theirs");
}

TEST_F(DataModelTest, ALockIsHandedOverByRelease) {
  constexpr int kHolders = 8;
  std::optional<Lock> first(std::in_place, client_, "turns",
                            LockOptions{.value = "first", .ttl = 1h});
  EXPECT_EQ(client_.Get("turns"), "first");
  for (const auto wait : {0ms, 50ms}) {
    EXPECT_FALSE(Lock::TryAcquire(client_, "turns", {.wait = wait}).value());
  }
  std::atomic<uint64_t> last_token = first->token();
  std::vector<std::future<void>> holders;
  holders.reserve(kHolders);
  for (int i = 0; i < kHolders; ++i) {
    holders.push_back(std::async(std::launch::async, [&] {
      Lock lock(client_, "turns", {.ttl = 1h, .wait = kLongWait});
      EXPECT_LT(last_token.exchange(lock.token()), lock.token());
      const std::string count = client_.Get("turns/count").value_or("") + "x";
      EXPECT_TRUE(client_
                      .Commit(Transaction()
                                  .IfVersion(lock.key(), lock.token())
                                  .Then(Op::Set("turns/count", count)))
                      .succeeded);
      EXPECT_TRUE(lock.Release());
    }));
  }
  first.reset();
  for (auto& holder : holders) holder.get();
  EXPECT_EQ(client_.Get("turns/count"), std::string(kHolders, 'x'));
  EXPECT_EQ(client_.Get("turns"), std::nullopt);
}

TEST_F(DataModelTest, WaitersGetALockInTheOrderOfTheirArrival) {
  Lock holder(client_, "order", {.ttl = 1h});
  std::vector<kv739_lock*> waiters(20);
  for (kv739_lock*& waiter : waiters) {
    ASSERT_EQ(
        kv739_lock_begin(client_.handle(), "order", 5, "", 0, 3'600'000,
                         KV739_FOREVER, nullptr, nullptr, nullptr, &waiter),
        KV739_OK);
    client_.Get("order");  // follows the waiter's request
  }
  holder.Release();
  for (kv739_lock* const waiter : waiters) {
    ASSERT_EQ(kv739_lock_wait(waiter, 30'000), 0);
    EXPECT_EQ(kv739_lock_release(waiter, 0), 0);
  }
}

TEST_F(DataModelTest, AHolderLearnsOfADeletionBeforeItsNextRenewal) {
  Loss loss;
  const Lock lock(client_, "removed", {.ttl = 1h, .on_lost = loss.Callback()});
  client_.Delete("removed");
  EXPECT_THAT(loss.Reason(), HasSubstr("deleted"));
}

TEST_F(DataModelTest, ALockIsHandedOverByExpiry) {
  Loss loss;
  std::optional<kv739::Client> dying = Connect();
  Lock old(*dying, "heir", {.ttl = 2s, .on_lost = loss.Callback()});
  dying.reset();
  EXPECT_THAT(loss.Reason(), HasSubstr("closed"));
  EXPECT_TRUE(old.lost());

  // The wait is about as long as the time to live, and does not count.
  const Lock heir(client_, "heir", {.ttl = 2s, .wait = kLongWait});
  EXPECT_FALSE(heir.lost());
  EXPECT_GT(heir.token(), old.token());
  EXPECT_FALSE(
      client_.Commit(Transaction().IfVersion("heir", old.token())).succeeded);
  ExpectError(old.TryRelease(), KV739_E_CLOSED, "closed");
}

TEST_F(DataModelTest, ALockIsAwaitedInStepsAndMayBeGivenUp) {
  std::promise<int> acquired;
  std::promise<int> released;
  const auto set_code = [](void* promise, int code, const kv739_result*) {
    static_cast<std::promise<int>*>(promise)->set_value(code);
  };
  const auto begin = [&](kv739_callback done) {
    kv739_lock* lock = nullptr;
    EXPECT_EQ(kv739_lock_begin(client_.handle(), "slices", 6, "", 0, 3'600'000,
                               KV739_FOREVER, done, nullptr, &acquired, &lock),
              KV739_OK);
    return lock;
  };
  // A put that is still in flight must not leave the key behind.
  EXPECT_GE(kv739_lock_release(begin(nullptr), 0), 0);
  Lock holder(client_, "slices", {.ttl = 1h, .wait = 0ms});
  kv739_lock* const impatient = begin(set_code);
  kv739_lock* const patient = begin(set_code);
  EXPECT_EQ(kv739_lock_wait(impatient, 50), KV739_PENDING);
  EXPECT_EQ(kv739_lock_token(impatient), 0u);
  EXPECT_EQ(kv739_lock_release(impatient, 0), 1);
  holder.Release();
  EXPECT_EQ(kv739_lock_wait(patient, KV739_FOREVER), 0);
  EXPECT_EQ(Await(acquired.get_future()), 0);
  EXPECT_EQ(kv739_lock_release_async(patient, 0, set_code, &released), 0);
  client_.Flush();
  EXPECT_EQ(Await(released.get_future()), 0);
}

TEST_F(DataModelTest, AForkedChildCannotUseOrReleaseWhatItInherits) {
  Lock lock(client_, "parent", {.ttl = 1h});
  Watch watch(client_, "parent", {.exact = true});
  const pid_t child = fork();
  if (child == 0) {
    const auto forked = [](const auto& result) {
      return !result.ok() && result.error().code() == KV739_E_FORKED;
    };
    _exit(lock.lost() && forked(watch.TryNext()) && forked(lock.TryRelease())
              ? 0
              : 1);
  }
  int status = -1;
  waitpid(child, &status, 0);
  EXPECT_EQ(status, 0);
  EXPECT_TRUE(lock.Release());
}

TEST_F(DataModelTest, WithoutServersALockIsLostAndNotGranted) {
  Loss loss;
  kv739::Client client(cluster_->config(), {.timeout = 500ms});
  ASSERT_TRUE(
      Eventually([&] { return client.Try(Op::Set("{cut}", "")).ok(); }));
  Lock lock(client_, "{cut}/held", {.ttl = 2s, .on_lost = loss.Callback()});
  Watch watch(client_, "{cut}/after", {.exact = true});
  for (int i = 0; i < cluster_->size(); ++i) cluster_->Pause(i);
  const auto unknown = Lock::TryAcquire(client, "{cut}/new", {.wait = 0ms});
  const auto unstarted = Watch::Open(client, "{cut}");
  const std::string reason = loss.Reason();
  for (int i = 0; i < cluster_->size(); ++i) cluster_->Resume(i);

  ExpectError(unknown, KV739_E_UNKNOWN, "unknown");
  ExpectError(unstarted, KV739_E_TIMEOUT, "deadline");
  EXPECT_THAT(reason, HasSubstr("was not renewed within 1600 ms"));
  EXPECT_TRUE(lock.lost());
  client_.Set("{cut}/after", "back");
  EXPECT_EQ(NextOf(watch).value, "back");
}

}  // namespace
}  // namespace kv739::test::data_model

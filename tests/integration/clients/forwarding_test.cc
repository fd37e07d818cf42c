// Programs that know one address and plain gRPC.
#include <algorithm>
#include <atomic>
#include <string>
#include <thread>
#include <vector>

#include "absl/strings/str_cat.h"
#include "tests/integration/cluster/multi_group.h"
#include "tests/support/process/scrape.h"

namespace kv739::test {
namespace {

using ::testing::UnorderedElementsAreArray;

// A stub of one server, with a deadline for each call.
class OneAddress {
 public:
  explicit OneAddress(std::unique_ptr<v1::KeyValue::Stub> stub)
      : stub_(std::move(stub)) {}

  template <typename Method, typename Request, typename Response>
  grpc::Status Call(Method method, const Request& request, Response* response) {
    grpc::ClientContext context;
    SetDeadline(context);
    Request forwarded = request;
    forwarded.set_forward(true);
    grpc::Status status = (*stub_.*method)(&context, forwarded, response);
    error = ErrorOf(context);
    return status;
  }

  v1::WriteResponse Put(const std::string& key, const std::string& value) {
    v1::PutRequest request;
    request.set_key(key);
    request.set_value(value);
    return Write(&v1::KeyValue::Stub::Put, request);
  }
  v1::WriteResponse Append(const std::string& key, const std::string& value) {
    v1::AppendRequest request;
    request.set_key(key);
    request.set_value(value);
    return Write(&v1::KeyValue::Stub::Append, request);
  }
  v1::GetResponse Get(const std::string& key,
                      v1::Consistency consistency = v1::LINEARIZABLE) {
    v1::GetRequest request;
    request.set_key(key);
    request.set_consistency(consistency);
    v1::GetResponse response;
    const grpc::Status status =
        Call(&v1::KeyValue::Stub::Get, request, &response);
    EXPECT_TRUE(status.ok()) << key << ": " << status.error_message();
    return response;
  }
  template <typename Method, typename Request>
  v1::WriteResponse Write(Method method, const Request& request) {
    v1::WriteResponse response;
    const grpc::Status status = Call(method, request, &response);
    EXPECT_TRUE(status.ok()) << request.key() << ": " << status.error_message();
    return response;
  }

  v1::Error error;  // of the last call

 private:
  const std::unique_ptr<v1::KeyValue::Stub> stub_;
};

class ForwardingTest : public MultiGroupTest {
 protected:
  void SetUp() override {
    ASSERT_NO_FATAL_FAILURE(StartCluster(10));
    ASSERT_NO_FATAL_FAILURE(LoadSlots());
    ASSERT_EQ(cluster().groups().size(), 2u);
  }
};

TEST_F(ForwardingTest, OneAddressServesEveryUnaryCall) {
  const int server = Follower();
  OneAddress one(cluster().KeyValueStub(server));
  std::vector<std::string> all;
  for (const auto& [group, keys] : KeysByGroup(3)) {
    SCOPED_TRACE(absl::StrCat("group ", group));
    const std::string& key = keys[0];
    EXPECT_FALSE(one.Get(key).found());
    EXPECT_FALSE(one.Put(key, "a").existed());
    const v1::WriteResponse appended = one.Append(key, "b");
    EXPECT_EQ(appended.old_value(), "a");
    EXPECT_EQ(one.Get(key).value(), "ab");
    EXPECT_EQ(one.Get(key).version(), appended.version());

    v1::CompareAndSwapRequest swap;
    swap.set_key(key);
    swap.set_value("c");
    swap.set_expected_version(appended.version() + 1);
    v1::WriteResponse swapped =
        one.Write(&v1::KeyValue::Stub::CompareAndSwap, swap);
    EXPECT_FALSE(swapped.swapped());
    EXPECT_EQ(swapped.old_value(), "ab");
    swap.set_expected_version(appended.version());
    EXPECT_TRUE(one.Write(&v1::KeyValue::Stub::CompareAndSwap, swap).swapped());

    // Any replica answers this one; the write is on its way to all.
    EXPECT_TRUE(
        Eventually([&] { return one.Get(key, v1::STALE).value() == "c"; }));

    one.Put(keys[1], std::string(KV739_MAX_VALUE, 'x'));
    v1::DeleteRequest del;
    del.set_key(keys[1]);
    EXPECT_EQ(one.Write(&v1::KeyValue::Stub::Delete, del).old_value().size(),
              size_t{KV739_MAX_VALUE});

    // A session of the caller's own.
    v1::OpenSessionRequest open;
    open.set_group(group);
    v1::OpenSessionResponse session;
    ASSERT_TRUE(
        one.Call(&v1::KeyValue::Stub::OpenSession, open, &session).ok());
    v1::AppendRequest append;
    append.set_key(keys[2]);
    append.set_value("once");
    append.mutable_id()->set_session(session.session());
    append.mutable_id()->set_sequence(1);
    const v1::WriteResponse first =
        one.Write(&v1::KeyValue::Stub::Append, append);
    EXPECT_EQ(one.Write(&v1::KeyValue::Stub::Append, append).version(),
              first.version());
    EXPECT_EQ(one.Get(keys[2]).value(), "once");
    append.mutable_id()->set_session(session.session() + 12345);
    v1::WriteResponse refused;
    EXPECT_EQ(
        one.Call(&v1::KeyValue::Stub::Append, append, &refused).error_code(),
        grpc::StatusCode::FAILED_PRECONDITION);
    EXPECT_EQ(one.error.code(), v1::SESSION_UNKNOWN);

    all.push_back(keys[0]);
    all.push_back(keys[2]);
  }

  std::vector<std::string> scanned;
  v1::ScanRequest request;
  v1::ScanResponse page;
  request.set_keys_only(true);
  do {
    const grpc::Status status =
        one.Call(&v1::KeyValue::Stub::Scan, request, &page);
    ASSERT_TRUE(status.ok()) << status.error_message();
    for (const auto& entry : page.entries()) scanned.push_back(entry.key());
    request.set_slot(page.next_slot());
    request.set_from(page.next_from());
  } while (page.more());
  EXPECT_THAT(scanned, UnorderedElementsAreArray(all));

  EXPECT_GT(
      ScrapeMetric(cluster().metrics_port(server),
                   "kv739_forwarded_calls_total{op=\"append\",code=\"ok\"}"),
      0);
}

TEST_F(ForwardingTest, LimitsAndUnknownGroupsAreRefusedAtOnce) {
  OneAddress one(cluster().KeyValueStub(Follower()));
  v1::PutRequest put;
  put.set_key(std::string(KV739_MAX_KEY + 1, 'k'));
  v1::WriteResponse response;
  EXPECT_EQ(one.Call(&v1::KeyValue::Stub::Put, put, &response).error_code(),
            grpc::StatusCode::INVALID_ARGUMENT);
  v1::OpenSessionRequest open;
  open.set_group(4711);
  v1::OpenSessionResponse session;
  const absl::Time start = absl::Now();
  EXPECT_EQ(
      one.Call(&v1::KeyValue::Stub::OpenSession, open, &session).error_code(),
      grpc::StatusCode::FAILED_PRECONDITION);
  EXPECT_LT(absl::Now() - start, absl::Seconds(4)) << "it was tried";
  EXPECT_EQ(one.error.code(), v1::WRONG_GROUP);
}

// Each thread appends its numbers to a key of its own, by one address.
TEST_F(ForwardingTest, LeadersDieAndEveryAppendIsDoneOnce) {
  const int server = Follower();
  std::vector<std::string> keys;
  for (const auto& [group, own] : KeysByGroup(3)) {
    keys.insert(keys.end(), own.begin(), own.end());
  }
  std::atomic<bool> stop{false};
  std::vector<std::atomic<int>> done(keys.size());
  std::vector<absl::Duration> longest(keys.size());
  std::vector<std::thread> threads;
  for (size_t i = 0; i < keys.size(); ++i) {
    threads.emplace_back([&, i] {
      OneAddress one(cluster().KeyValueStub(server));
      while (!stop && !HasFailure()) {
        const absl::Time start = absl::Now();
        one.Append(keys[i], absl::StrCat(done[i].load(), " "));
        longest[i] = std::max(longest[i], absl::Now() - start);
        ++done[i];
      }
    });
  }
  const auto all_go_on = [&] {
    std::vector<int> before(done.begin(), done.end());
    EXPECT_TRUE(Eventually([&] {
      for (size_t i = 0; i < done.size(); ++i) {
        if (done[i] < before[i] + 20) return false;
      }
      return true;
    }));
  };
  int killed = 0;
  for (int round = 0; round < 2; ++round) {
    for (const auto& [group, members] : cluster().groups()) {
      all_go_on();
      const int leader = cluster().WaitForLeader(group);
      if (leader < 0 || leader == server) continue;
      cluster().KillHard(leader);
      ++killed;
      all_go_on();
      EXPECT_TRUE(cluster().Restart(leader).ok());
    }
  }
  stop = true;
  for (std::thread& thread : threads) thread.join();
  EXPECT_GE(killed, 2);
  std::printf(
      "%d leaders killed; the longest call took %s\n", killed,
      absl::FormatDuration(*std::max_element(longest.begin(), longest.end()))
          .c_str());
  auto client = OpenClient();
  for (size_t i = 0; i < keys.size(); ++i) {
    std::string expected;
    for (int n = 0; n < done[i]; ++n) absl::StrAppend(&expected, n, " ");
    EXPECT_EQ(client->Get(keys[i]).seen, expected);
  }
}

}  // namespace
}  // namespace kv739::test

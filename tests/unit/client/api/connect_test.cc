// How programs get to a cluster: files, addresses, nothing at all; and servers
// that are not there.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <stdlib.h>

#include <chrono>
#include <string>
#include <thread>

#include "tests/unit/client/api/handle_fixture.h"

namespace kv739 {
namespace {

using testing::FakeCluster;
using ::testing::HasSubstr;
using testing::Reaction;
using testing::Seen;
using Clock = std::chrono::steady_clock;
using std::chrono::milliseconds;
using std::chrono::seconds;

// A variable of the environment for as long as it lives.
class Variable {
 public:
  Variable(const char* name, const std::string& value) : name_(name) {
    const char* before = getenv(name);
    if (before != nullptr) before_ = before;
    was_set_ = before != nullptr;
    setenv(name, value.c_str(), 1);
  }
  ~Variable() {
    if (was_set_) {
      setenv(name_, before_.c_str(), 1);
    } else {
      unsetenv(name_);
    }
  }
  Variable(const Variable&) = delete;
  Variable& operator=(const Variable&) = delete;

 private:
  const char* const name_;
  bool was_set_ = false;
  std::string before_;
};

// What a put and a get through a new client end with.
int PutAndGet(const char* config) {
  kv739_options options = {sizeof(options), kPatient, 0, -1, 0};
  kv739_client* client = nullptr;
  int code = kv739_open(config, &options, &client);
  if (code != KV739_OK) return code;
  code = kv739_client_put(client, "k", 1, "v", 1, 0, nullptr);
  if (code >= 0) code = kv739_client_get(client, "k", 1, 0, nullptr);
  kv739_close(client);
  return code;
}

class ConnectTest : public ::testing::Test {
 protected:
  void StopAll() {
    for (int i = 0; i < 5; ++i) cluster_.Stop(i);
  }
  void StartAll() {
    for (int i = 0; i < 5; ++i) cluster_.Start(i);
  }

  FakeCluster cluster_{5};
};

TEST_F(ConnectTest, OneAddressIsEnough) {
  for (int i : {0, 3}) {
    EXPECT_EQ(PutAndGet(cluster_.address(i).c_str()), 0) << kv739_last_error();
  }
  cluster_.Stop(1);
  const std::string two = cluster_.address(1) + "," + cluster_.address(4);
  EXPECT_EQ(PutAndGet(two.c_str()), 0) << kv739_last_error();
  EXPECT_EQ(kv739_init(two), 0) << kv739_last_error();
  EXPECT_EQ(kv739_put("k", "w", nullptr), 0);
  EXPECT_EQ(kv739_shutdown(), 0);
}

TEST_F(ConnectTest, NothingMeansTheUsualPlaces) {
  const Variable nowhere("HOME", "/nonexistent/home");
  const Variable nor_there("XDG_CONFIG_HOME", "");
  for (const char* nothing : {static_cast<const char*>(nullptr), ""}) {
    {
      const Variable config("KV739_CONFIG", cluster_.address(2));
      EXPECT_EQ(PutAndGet(nothing), 0) << kv739_last_error();
    }
    {
      const Variable config("KV739_CONFIG", cluster_.config_file());
      EXPECT_EQ(PutAndGet(nothing), 0) << kv739_last_error();
    }
    const Variable config("KV739_CONFIG", "");
    if (PutAndGet(nothing) == KV739_E_CONFIG) {
      EXPECT_THAT(kv739_last_error(), HasSubstr("KV739_CONFIG"));
      EXPECT_THAT(kv739_last_error(), HasSubstr("/etc/kv739/config"));
    }
  }
}

TEST_F(ConnectTest, ErrorsNameBothReadings) {
  kv739_client* client = nullptr;
  EXPECT_EQ(kv739_open("localhost:port", nullptr, &client), KV739_E_CONFIG);
  EXPECT_THAT(kv739_last_error(), HasSubstr("No such file"));
  EXPECT_THAT(kv739_last_error(), HasSubstr("port \"port\" is not in"));
}

TEST_F(ConnectTest, AllServersDownIsKnownAfterASecond) {
  StopAll();
  kv739_client* client = nullptr;
  ASSERT_EQ(kv739_open(cluster_.config_file().c_str(), nullptr, &client), 0);
  for (const bool put : {false, true}) {
    const auto start = Clock::now();
    EXPECT_EQ(put ? kv739_client_put(client, "k", 1, "v", 1, kPatient, nullptr)
                  : kv739_client_get(client, "k", 1, kPatient, nullptr),
              KV739_E_UNAVAILABLE);
    const auto took = Clock::now() - start;
    EXPECT_GE(took, milliseconds(1000));
    EXPECT_LT(took, kLate);
    for (int i = 0; i < 5; ++i) {
      EXPECT_THAT(kv739_last_error(), HasSubstr(cluster_.address(i)));
    }
    EXPECT_THAT(kv739_last_error(), HasSubstr("Connection refused"));
  }
  // Who was connected once is waited for.
  StartAll();
  EXPECT_EQ(kv739_client_put(client, "k", 1, "v", 1, kPatient, nullptr), 1)
      << kv739_last_error();
  StopAll();
  const auto start = Clock::now();
  EXPECT_LT(kv739_client_get(client, "k", 1, 2000, nullptr), 0);
  EXPECT_GE(Clock::now() - start, milliseconds(2000));
  kv739_close(client);
}

TEST_F(ConnectTest, ServersAreWaitedForWhenAskedFor) {
  StopAll();
  const std::string address = cluster_.address(1);
  std::thread later([this] {
    // Longer than calls wait without being told to.
    std::this_thread::sleep_for(milliseconds(1500));
    StartAll();
  });
  EXPECT_EQ(PutAndGet(address.c_str()), 0) << kv739_last_error();
  later.join();
}

TEST_F(ConnectTest, TheClassicCallsReadTheEnvironment) {
  StopAll();
  for (const char* bad : {"0", "-2", "1s"}) {
    const Variable wait("KV739_CONNECT_TIMEOUT_MS", bad);
    EXPECT_EQ(kv739_init(cluster_.config_file().c_str()), -1) << bad;
    EXPECT_THAT(kv739_last_error(), HasSubstr("KV739_CONNECT_TIMEOUT_MS"));
  }
  const Variable timeout("KV739_TIMEOUT_MS", "60000");
  const Variable wait("KV739_CONNECT_TIMEOUT_MS", "100");
  ASSERT_EQ(kv739_init(cluster_.config_file().c_str()), 0);
  EXPECT_EQ(kv739_put("k", "v", nullptr), -1);
  EXPECT_EQ(kv739_last_error_code(), KV739_E_UNAVAILABLE);
  EXPECT_THAT(kv739_last_error(), HasSubstr("within 100 ms"));
  EXPECT_EQ(kv739_shutdown(), 0);
}

TEST_F(ConnectTest, Ping) {
  const std::string address = cluster_.address(3);
  EXPECT_EQ(kv739_ping(address.c_str(), kPatient), KV739_OK)
      << kv739_last_error();
  EXPECT_EQ(kv739_ping("/nonexistent/file", 0), KV739_E_CONFIG);
  EXPECT_EQ(kv739_ping(address.c_str(), -1), KV739_E_INVALID);
  cluster_.SetScript([](const Seen&) {
    return Reaction{Reaction::kSilent, {}};
  });
  EXPECT_EQ(kv739_ping(address.c_str(), 500), KV739_E_TIMEOUT)
      << kv739_last_error();
  StopAll();
  EXPECT_EQ(kv739_ping(address.c_str(), 500), KV739_E_UNAVAILABLE)
      << kv739_last_error();
  EXPECT_THAT(kv739_last_error(), HasSubstr(address));
}

}  // namespace
}  // namespace kv739

// A client of the handle-based calls beside five servers in this process.
#ifndef KV739_TESTS_UNIT_CLIENT_API_HANDLE_FIXTURE_H_
#define KV739_TESTS_UNIT_CLIENT_API_HANDLE_FIXTURE_H_

#include <gtest/gtest.h>

#include <chrono>
#include <string>
#include <vector>

#include "client/lib739kv.h"
#include "tests/support/fake_kv_server.h"

namespace kv739 {

// A deadline that a busy machine keeps, and a delay that it does not have.
inline constexpr int kPatient = 60'000;
inline constexpr auto kLate = std::chrono::seconds(20);

inline bool IsPut(const testing::Seen& seen) {
  return seen.action == kv::Action::kPut;
}

class HandleTest : public ::testing::Test {
 protected:
  explicit HandleTest(int servers = 5) : cluster_(servers) {}
  void SetUp() override {
    const kv739_options options = {sizeof(options), kPatient, 0, -1, 0};
    ASSERT_EQ(kv739_open(cluster_.config_file().c_str(), &options, &client_),
              KV739_OK)
        << kv739_last_error();
  }
  void TearDown() override {
    kv739_close(client_);
    EXPECT_EQ(cluster_.violation(), "");
  }

  int Put(const std::string& key, const std::string& value,
          int timeout_ms = 0) {
    return kv739_client_put(client_, key.data(), key.size(), value.data(),
                            value.size(), timeout_ms, nullptr);
  }
  int Get(const std::string& key, std::string* value = nullptr,
          int timeout_ms = 0) {
    kv739_result* result = nullptr;
    const int code =
        kv739_client_get(client_, key.data(), key.size(), timeout_ms, &result);
    if (code == 0 && value != nullptr) {
      size_t length = 0;
      const char* data = kv739_result_value(result, &length);
      value->assign(data, length);
    }
    EXPECT_EQ(result != nullptr, code >= 0);
    kv739_result_free(result);
    return code;
  }

  // Reacts so to the first operation that `which` picks.
  void Once(const testing::Reaction& reaction,
            bool (*which)(const testing::Seen&) = IsPut) {
    cluster_.SetScript(
        [reaction, which, used = false](const testing::Seen& s) mutable {
          if (used || !which(s)) return testing::Reaction{};
          used = true;
          return reaction;
        });
  }
  std::vector<testing::Seen> Puts() {
    std::vector<testing::Seen> puts;
    for (const testing::Seen& seen : cluster_.seen()) {
      if (IsPut(seen)) puts.push_back(seen);
    }
    return puts;
  }

  testing::FakeCluster cluster_;
  kv739_client* client_ = nullptr;
};

}  // namespace kv739

#endif  // KV739_TESTS_UNIT_CLIENT_API_HANDLE_FIXTURE_H_

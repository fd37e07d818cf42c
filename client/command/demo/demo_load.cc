#include "client/command/demo/demo_load.h"

#include <cstddef>
#include <iterator>
#include <string>

#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"

namespace kv739::command {
namespace {

struct SampleKey {
  absl::string_view key;
  absl::string_view value;
};

constexpr SampleKey kSampleKeys[] = {
    {"greeting", "hello"},
    {"users/ann", R"({"name": "Ann", "city": "Madison"})"},
    {"users/bob", R"({"name": "Bob", "city": "Lisbon"})"},
    {"users/chen", R"({"name": "Chen", "city": "Taipei"})"},
    {"users/dara", R"({"name": "Dara", "city": "Nairobi"})"},
    {"orders/open/1002", R"({"user": "bob", "total": 18})"},
    {"orders/open/1003", R"({"user": "ann", "total": 7})"},
    {"orders/shipped/1001", R"({"user": "chen", "total": 42})"},
    {"config/theme", "dark"},
    {"config/features/search", "on"},
    {"stats/visits", "0"},
};

// Failures are expected: the user kills servers.
void SimulateVisit(kv739_client* client, size_t visit) {
  constexpr int kTimeoutMs = 300;  // bounds the wait for the thread's end
  constexpr int kSessionMs = 30'000;
  constexpr size_t kSessions = 50;
  constexpr absl::string_view kCounter = "stats/visits";
  const absl::string_view key = kSampleKeys[visit % std::size(kSampleKeys)].key;
  kv739_client_get(client, key.data(), key.size(), kTimeoutMs, nullptr);
  int64_t visits = 0;
  kv739_client_incr(client, kCounter.data(), kCounter.size(), 1, kTimeoutMs,
                    &visits);
  const std::string session = absl::StrCat("sessions/", visit % kSessions);
  kv739_client_set_ttl(client, session.data(), session.size(), key.data(),
                       key.size(), kSessionMs, kTimeoutMs, nullptr);
}

}  // namespace

int WriteSampleKeys(kv739_client* client) {
  constexpr int kTimeoutMs = 30'000;
  for (const SampleKey& sample : kSampleKeys) {
    const int code = kv739_client_set(client, sample.key.data(),
                                      sample.key.size(), sample.value.data(),
                                      sample.value.size(), kTimeoutMs, nullptr);
    if (code < 0) return code;
  }
  return KV739_OK;
}

DemoLoad::DemoLoad(kv739_client* client)
    : thread_([this, client] {
        size_t visit = 0;
        while (!stop_.WaitForNotificationWithTimeout(absl::Milliseconds(100))) {
          SimulateVisit(client, visit++);
        }
      }) {}

DemoLoad::~DemoLoad() {
  stop_.Notify();
  thread_.join();
}

}  // namespace kv739::command

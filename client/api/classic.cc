// The classic calls: one client per process, behind the handle-based parts.
//
// The client is shared: a call that is under way keeps it alive while
// kv739_shutdown() ends it. The lock is held for moments and around fork(),
// so that a child finds it free.
#include <pthread.h>
#include <stdlib.h>

#include <cstring>
#include <filesystem>
#include <memory>
#include <mutex>
#include <string>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "client/api/errors.h"
#include "client/api/handle.h"
#include "client/api/requests.h"

namespace kv739::client {
namespace {

// The stored form of the empty key. Every interface and file format has it.
constexpr absl::string_view kEmptyKey = "kv739/empty-key";

struct Process {
  std::mutex mutex;
  std::shared_ptr<Client> client;
  std::string config;  // of `client`
};

// Never destroyed: other threads may still call while the process exits.
Process& TheProcess() {
  static Process* const process = [] {
    auto* made = new Process;
    pthread_atfork([] { TheProcess().mutex.lock(); },
                   [] { TheProcess().mutex.unlock(); },
                   [] { TheProcess().mutex.unlock(); });
    return made;
  }();
  return *process;
}

// Of a forked parent: dead here, and never to be touched again.
void Abandon(std::shared_ptr<Client>* client) {
  new std::shared_ptr<Client>(std::move(*client));
  *client = nullptr;
}

int FailClassic(int code, std::string message) {
  Fail(code, std::move(message));
  return -1;
}

// An option of the classic calls, from the environment.
int ReadTimeout(const char* variable, int least, int* timeout_ms) {
  const char* text = getenv(variable);
  if (text == nullptr || *text == '\0') return 0;
  int value = 0;
  if (!absl::SimpleAtoi(text, &value) || value < least || value == 0 ||
      value > kMaxTimeoutMs) {
    return FailClassic(
        KV739_E_CONFIG,
        absl::StrCat(variable, " is \"", text, "\", it must be ",
                     least < 0 ? "-1 or " : "", "1 to ", kMaxTimeoutMs));
  }
  *timeout_ms = value;
  return 0;
}

std::shared_ptr<Client> Current() {
  Process& process = TheProcess();
  const std::lock_guard lock(process.mutex);
  return process.client;
}

// One operation on the process's client: 0, 1 or -1.
int RunSized(kv739_operation operation, kv::Takes takes,
             kv739_result** result) {
  if (result != nullptr) *result = nullptr;
  kv739_client handle{Current()};
  if (handle.client == nullptr) {
    return FailClassic(KV739_E_CLOSED, "not initialized; call kv739_init");
  }
  if (operation.key.length == 0) {
    operation.key = {kEmptyKey.data(), kEmptyKey.size()};
  }
  std::shared_ptr<Client> own;
  kv::Request request;
  if (Enter(&handle, 0, true, &own) != KV739_OK ||
      MakeRequest(RequestOf(operation), &request) != KV739_OK) {
    return -1;
  }
  request.takes = takes;
  return std::max(
      Collect(RunSync(own.get(), std::move(request), 0).get(), result), -1);
}

int FailAsNoText(int code, absl::string_view what) {
  return FailClassic(
      code, absl::StrCat(what, " has more than ", KV739_MAX_CLASSIC_VALUE,
                         " bytes or contains a NUL, so the buffer of a classic "
                         "call cannot hold it; "
                         "use kv739_get_sized or kv739_put_sized"));
}

// Copies the result to `buffer` unless that is null.
int RunOnText(int kind, const char* key, kv739_slice value, char* buffer) {
  static_assert(KV739_MAX_CLASSIC_VALUE == kv::kMaxTextBytes);
  if (key == nullptr) return FailClassic(KV739_E_INVALID, "the key is NULL");
  const kv::Takes takes = kind == KV739_GET   ? kv::Takes::kValue
                          : buffer != nullptr ? kv::Takes::kText
                                              : kv::Takes::kNothing;
  kv739_result* made = nullptr;
  const int code = RunSized({kind, {key, strlen(key)}, value}, takes, &made);
  const std::unique_ptr<kv739_result> result(made);
  if (code < 0 && LastReason() == kv::Code::kValueTooLarge) {
    return FailAsNoText(KV739_E_TOO_SMALL,
                        "nothing was written, because the old value");
  }
  if (code != 0 || buffer == nullptr) return code;
  const std::string& text = result->value;
  if (text.size() <= KV739_MAX_CLASSIC_VALUE && !text.contains('\0')) {
    std::memcpy(buffer, text.c_str(), text.size() + 1);
    return 0;
  }
  // A put with such an old value has been rejected above.
  return FailAsNoText(KV739_E_TOO_SMALL, "the value");
}

int Init(const char* config) {
  Process& process = TheProcess();
  Client::Options options;
  options.connect_timeout_ms = kDefaultConnectTimeoutMs;
  if (ReadTimeout("KV739_TIMEOUT_MS", 1, &options.timeout_ms) != 0 ||
      ReadTimeout("KV739_CONNECT_TIMEOUT_MS", -1,
                  &options.connect_timeout_ms) != 0) {
    return -1;
  }
  const std::string name(absl::NullSafeStringView(config));
  const std::lock_guard lock(process.mutex);
  if (process.client != nullptr && process.client->Forked()) {
    Abandon(&process.client);
  }
  std::error_code ignored;
  if (process.client != nullptr && name != process.config &&
      !std::filesystem::equivalent(name, process.config, ignored)) {
    return FailClassic(KV739_E_INVALID,
                       "already initialized with another configuration; call "
                       "kv739_shutdown first");
  }
  std::shared_ptr<Client> client;
  if (OpenClient(config, options, {}, &client) != KV739_OK) return -1;
  if (process.client != nullptr) {
    client->Close();  // it has shown that the file is still valid
    return 0;
  }
  process.client = std::move(client);
  process.config = name;
  return 0;
}

int Shutdown() {
  Process& process = TheProcess();
  std::shared_ptr<Client> client;
  {
    const std::lock_guard lock(process.mutex);
    client = std::exchange(process.client, nullptr);
  }
  if (client == nullptr) {
    return FailClassic(KV739_E_CLOSED, "not initialized");
  }
  if (client->Forked()) {
    Abandon(&client);
    return 0;
  }
  client->Close();
  return 0;
}

// The C calls give -1 for every failure.
template <typename Body>
int GuardedClassic(Body&& body) noexcept {
  const int code = Guarded(std::forward<Body>(body));
  return code < 0 ? -1 : code;
}

int OnServer(ServerCall call, const char* server, int flag) {
  return GuardedClassic([&] {
    const std::shared_ptr<Client> client = Current();
    if (client == nullptr) {
      return Fail(KV739_E_CLOSED, "not initialized; call kv739_init");
    }
    return RunOnServer(client.get(), call, server, flag, 0);
  });
}

}  // namespace
}  // namespace kv739::client

using namespace kv739::client;  // NOLINT: the names of this file

extern "C" {

int kv739_init(const char* config) {
  return GuardedClassic([&] { return Init(config); });
}

int kv739_shutdown(void) {
  return GuardedClassic([&] {
    if (Client::InCallback()) {
      return Fail(KV739_E_INVALID,
                  "kv739_shutdown cannot be called from a callback");
    }
    return Shutdown();
  });
}

int kv739_get(const char* key, char* value) {
  return GuardedClassic([&] {
    if (value == nullptr) {
      return Fail(KV739_E_INVALID, "the buffer for the value is NULL");
    }
    value[0] = '\0';
    return RunOnText(KV739_GET, key, {}, value);
  });
}

int kv739_put(const char* key, const char* value, char* old_value) {
  return GuardedClassic([&] {
    if (old_value != nullptr) old_value[0] = '\0';
    if (value == nullptr) return Fail(KV739_E_INVALID, "the value is NULL");
    const size_t length = strlen(value);
    if (length > KV739_MAX_CLASSIC_VALUE) {
      return Fail(KV739_E_INVALID,
                  absl::StrCat("the value has ", length,
                               " bytes, the limit of the classic calls is ",
                               KV739_MAX_CLASSIC_VALUE));
    }
    return RunOnText(KV739_PUT, key, {value, length}, old_value);
  });
}

int kv739_get_sized(const void* key, size_t key_length, kv739_result** result) {
  return GuardedClassic([&] {
    return RunSized({KV739_GET, {key, key_length}}, kv739::kv::Takes::kValue,
                    result);
  });
}

int kv739_put_sized(const void* key, size_t key_length, const void* value,
                    size_t value_length, kv739_result** result) {
  return GuardedClassic([&] {
    using enum kv739::kv::Takes;
    return RunSized({KV739_PUT, {key, key_length}, {value, value_length}},
                    result != nullptr ? kValue : kNothing, result);
  });
}

int kv739_die(const char* server, int clean) {
  return OnServer(&Client::Die, server, clean);
}

int kv739_start(const char* server, int is_new) {
  return OnServer(&Client::StartOrReplace, server, is_new);
}

int kv739_leave(const char* server, int clean) {
  return OnServer(&Client::Leave, server, clean);
}

}  // extern "C"

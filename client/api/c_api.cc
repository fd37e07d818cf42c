// The handle-based calls of lib739kv.h.
#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstring>
#include <memory>
#include <utility>

#include "absl/strings/str_cat.h"
#include "client/api/errors.h"
#include "client/api/handle.h"
#include "client/runtime/fork.h"

namespace kv739::client {
namespace {

int OnServer(kv739_client* handle, const ServerCall& call, const char* server,
             int flag, int timeout_ms) {
  return Guarded([&] {
    std::shared_ptr<Client> client;
    if (const int code = Enter(handle, timeout_ms, true, &client)) return code;
    return RunOnServer(client.get(), call, server, flag, timeout_ms);
  });
}

// A program gives what its header had: fields that it lacks have their
// defaults, and bytes that only a later header knows must not ask for anything.
// So the struct must never have padding, which programs do not set to 0.
static_assert(sizeof(kv739_options) == sizeof(size_t) + 4 * sizeof(int));
int ReadOptions(const kv739_options* from, kv739_options* given) {
  *given = {};
  if (from == nullptr) return KV739_OK;
  const size_t size = from->struct_size;
  if (const int code = CheckStructSize(from, size, sizeof size, sizeof *given,
                                       "kv739_options")) {
    return code;
  }
  const auto has = [size](size_t offset, size_t length) {
    return offset + length <= size;
  };
  if (has(offsetof(kv739_options, timeout_ms), sizeof given->timeout_ms)) {
    given->timeout_ms = from->timeout_ms;
  }
  if (has(offsetof(kv739_options, max_pending), sizeof given->max_pending)) {
    given->max_pending = from->max_pending;
  }
  if (has(offsetof(kv739_options, connect_timeout_ms),
          sizeof given->connect_timeout_ms)) {
    given->connect_timeout_ms = from->connect_timeout_ms;
  }
  return KV739_OK;
}

std::string TextOf(const char* text) { return text == nullptr ? "" : text; }

int UseSecurity(const kv739_security* from, kv::ClientSecurity* security) {
  if (from == nullptr) return KV739_OK;
  if (from->struct_size != sizeof *from) {
    return Fail(KV739_E_INVALID,
                absl::StrCat("struct_size is ", from->struct_size,
                             ", it must be sizeof(kv739_security)"));
  }
  security->files = {TextOf(from->ca), TextOf(from->certificate),
                     TextOf(from->key), TextOf(from->revoked)};
  security->token = TextOf(from->token);
  security->mode = TextOf(from->tls);
  return KV739_OK;
}

int UseOptions(const kv739_options* from, Client::Options* options) {
  kv739_options fields;
  if (const int code = ReadOptions(from, &fields)) return code;
  const kv739_options* const given = &fields;
  if (given->timeout_ms < 0 || given->timeout_ms > kMaxTimeoutMs) {
    return Fail(KV739_E_INVALID,
                absl::StrCat("timeout_ms is ", given->timeout_ms,
                             ", it must be 0 to ", kMaxTimeoutMs));
  }
  if (given->max_pending < 0) {
    return Fail(KV739_E_INVALID,
                absl::StrCat("max_pending is ", given->max_pending,
                             ", it must not be negative"));
  }
  if (given->connect_timeout_ms < -1 ||
      given->connect_timeout_ms > kMaxTimeoutMs) {
    return Fail(
        KV739_E_INVALID,
        absl::StrCat("connect_timeout_ms is ", given->connect_timeout_ms,
                     ", it must be -1 to ", kMaxTimeoutMs));
  }
  options->connect_timeout_ms = given->connect_timeout_ms == 0
                                    ? kDefaultConnectTimeoutMs
                                    : given->connect_timeout_ms;
  if (given->timeout_ms > 0) options->timeout_ms = given->timeout_ms;
  if (given->max_pending > 0) options->max_pending = given->max_pending;
  return KV739_OK;
}

}  // namespace
}  // namespace kv739::client

using namespace kv739::client;  // NOLINT: the names of this file

// This file defines the exported functions, not the header's inline ones.
#undef kv739_open
#undef kv739_open_secure

extern "C" {

int kv739_open(const char* config, const kv739_options* options,
               kv739_client** client) {
  return kv739_open_secure(config, options, nullptr, client);
}

int kv739_open_secure(const char* config, const kv739_options* options,
                      const kv739_security* security, kv739_client** client) {
  return kv739_open_sized(config, options, security, KV739_MAX_KEY, client);
}

int kv739_open_sized(const char* config, const kv739_options* options,
                     const kv739_security* security, size_t max_listed_key,
                     kv739_client** client) {
  return Guarded([&] {
    if (client == nullptr) return Fail(KV739_E_INVALID, "client is NULL");
    kv739::kv::ClientSecurity given;
    if (const int code = UseSecurity(security, &given)) return code;
    Client::Options own;
    if (const int code = UseOptions(options, &own)) return code;
    own.max_listed_key = max_listed_key;
    auto handle = std::make_unique<kv739_client>();
    if (const int code = OpenClient(config, own, given, &handle->client)) {
      return code;
    }
    *client = handle.release();
    return KV739_OK;
  });
}

void kv739_allow_open_after_fork(void) {}

void kv739_close(kv739_client* client) {
  if (client == nullptr) return;
  const kv739::client::DeferCancellation deferred;
  if (client->client->InOwnCallback()) {
    Fail(KV739_E_INVALID,
         "kv739_close cannot be called from a callback of the same client; the "
         "client is still open");
    return;
  }
  if (client->client->Forked()) {
    // Its threads are not in this process, nor can its memory be trusted:
    // left where it is.
    new std::shared_ptr<kv739::client::Client>(std::move(client->client));
  } else {
    if (client->holds_view) CloseView(client->client.get());
    client->client->Close();
  }
  delete client;
}

void kv739_result_free(kv739_result* result) { delete result; }

size_t kv739_result_count(const kv739_result* result) {
  return result == nullptr ? 0 : result->steps.size();
}

const kv739_result* kv739_result_at(const kv739_result* result, size_t index) {
  return index < kv739_result_count(result) ? &result->steps[index] : nullptr;
}

const char* kv739_result_server(const kv739_result* result) {
  return result == nullptr || result->server == nullptr
             ? ""
             : result->server->c_str();
}

int kv739_ping(const char* config, int timeout_ms) {
  if (timeout_ms == 0) timeout_ms = kDefaultConnectTimeoutMs;
  kv739_options options = {};
  options.struct_size = sizeof options;
  options.timeout_ms = timeout_ms;
  options.connect_timeout_ms = -1;
  kv739_client* client = nullptr;
  int code = kv739_open(config, &options, &client);
  if (code != KV739_OK) return code;
  // Whatever it has: whoever answers serves.
  code = kv739_client_get(client, "kv739_ping", 10, 0, nullptr);
  kv739_close(client);
  return std::min(code, KV739_OK);
}

int kv739_client_hold(kv739_client* client, int hold) {
  return Guarded([&] {
    std::shared_ptr<Client> own;
    if (const int code = Enter(client, 0, false, &own)) return code;
    own->Hold(hold != 0);
    return KV739_OK;
  });
}

int kv739_flush(kv739_client* client, int timeout_ms) {
  return Guarded([&] {
    std::shared_ptr<Client> own;
    if (const int code = Enter(client, timeout_ms, true, &own)) return code;
    const std::chrono::milliseconds time(timeout_ms == 0 ? own->timeout_ms()
                                                         : timeout_ms);
    if (own->Flush(time)) return KV739_OK;
    return Fail(KV739_E_TIMEOUT,
                absl::StrCat("some asynchronous calls did not complete within ",
                             time.count(), " ms"));
  });
}

int kv739_client_stats(kv739_client* client, kv739_stats* stats, size_t size) {
  return Guarded([&] {
    std::shared_ptr<Client> own;
    if (const int code = Enter(client, 0, false, &own)) return code;
    if (stats == nullptr || size == 0) {
      return Fail(KV739_E_INVALID, "stats is NULL or its size is 0");
    }
    const kv739_stats now = own->Stats();
    // A later header may have counters that are unknown here.
    memset(stats, 0, size);
    memcpy(stats, &now, std::min(size, sizeof now));
    return KV739_OK;
  });
}

int kv739_client_log(kv739_client* client, int level, kv739_log_callback log,
                     void* context) {
  return Guarded([&] {
    std::shared_ptr<Client> own;
    if (const int code = Enter(client, 0, false, &own)) return code;
    own->SetLog(level, log, context);
    return KV739_OK;
  });
}

int kv739_client_die(kv739_client* client, const char* server, int clean,
                     int timeout_ms) {
  return OnServer(client, &kv739::client::Client::Die, server, clean,
                  timeout_ms);
}

int kv739_client_start(kv739_client* client, const char* server, int is_new,
                       int timeout_ms) {
  return OnServer(client, &kv739::client::Client::Start, server, is_new,
                  timeout_ms);
}

int kv739_client_start_in_zone(kv739_client* client, const char* server,
                               const char* zone, int timeout_ms) {
  const auto start = [zone](Client* own, const std::string& name,
                            bool /*is_new*/, int timeout,
                            std::string* message) {
    return own->StartInZone(name, zone == nullptr ? "" : zone, timeout,
                            message);
  };
  return OnServer(client, start, server, /*flag=*/1, timeout_ms);
}

int kv739_client_leave(kv739_client* client, const char* server, int clean,
                       int timeout_ms) {
  return OnServer(client, &kv739::client::Client::Leave, server, clean,
                  timeout_ms);
}

}  // extern "C"

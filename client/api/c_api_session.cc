// The calls of lib739kv.h that pass a session, or one version, between clients.
#include <memory>
#include <string>
#include <utility>

#include "client/api/errors.h"
#include "client/api/handle.h"
#include "client/api/requests.h"

using namespace kv739::client;  // NOLINT: the names of this file

extern "C" {

int kv739_client_get_at_least(kv739_client* client, const void* key,
                              size_t key_length, uint64_t version,
                              int timeout_ms, kv739_result** result) {
  return Guarded([&] {
    if (result != nullptr) *result = nullptr;
    std::shared_ptr<Client> own;
    kv739::kv::Request request;
    if (const int code = Enter(client, timeout_ms, true, &own)) return code;
    if (const int code = MakeRequest(
            RequestOf({KV739_GET_SESSION, {key, key_length}}), &request)) {
      return code;
    }
    request.at_least = version;
    return Collect(RunSync(own.get(), std::move(request), timeout_ms).get(),
                   result);
  });
}

const char* kv739_client_session_export(kv739_client* client) {
  thread_local std::string token;
  const int exported = Guarded([&] {
    std::shared_ptr<Client> own;
    if (const int code = Enter(client, 0, false, &own)) return code;
    token = own->ExportReadToken();
    return KV739_OK;
  });
  return exported == KV739_OK ? token.c_str() : nullptr;
}

int kv739_client_session_import(kv739_client* client, const char* token) {
  return Guarded([&] {
    std::shared_ptr<Client> own;
    if (const int code = Enter(client, 0, false, &own)) return code;
    if (token == nullptr) return Fail(KV739_E_INVALID, "the token is NULL");
    const absl::Status status = own->ImportReadToken(token);
    return status.ok() ? KV739_OK
                       : Fail(KV739_E_INVALID, std::string(status.message()));
  });
}

}  // extern "C"

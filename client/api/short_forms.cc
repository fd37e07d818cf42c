// The short forms of kv739_client_execute.
#include <cstddef>
#include <cstdint>
#include <cstdlib>

#include "client/api/requests.h"
#include "client/lib739kv.h"

namespace {

int Call(kv739_client* client, const kv739_operation& operation, int timeout_ms,
         kv739_result** result) {
  const kv739_request request = kv739::client::RequestOf(operation);
  return kv739_client_execute(client, &request, timeout_ms, result);
}

int CallWithTtl(kv739_client* client, const kv739_operation& operation,
                int64_t ttl_ms, int timeout_ms, kv739_result** result) {
  kv739_request request = kv739::client::RequestOf(operation);
  request.options |= KV739_OPTION_TTL;
  request.ttl_ms = ttl_ms;
  return kv739_client_execute(client, &request, timeout_ms, result);
}

int CallAsync(kv739_client* client, const kv739_operation& operation,
              int timeout_ms, kv739_callback done, void* context) {
  const kv739_request request = kv739::client::RequestOf(operation);
  return kv739_client_execute_async(client, &request, timeout_ms, done,
                                    context);
}

}  // namespace

extern "C" {

int kv739_client_get(kv739_client* client, const void* key, size_t key_length,
                     int timeout_ms, kv739_result** result) {
  return Call(client, {KV739_GET, {key, key_length}}, timeout_ms, result);
}

int kv739_client_get_stale(kv739_client* client, const void* key,
                           size_t key_length, int timeout_ms,
                           kv739_result** result) {
  return Call(client, {KV739_GET_STALE, {key, key_length}}, timeout_ms, result);
}

int kv739_client_get_session(kv739_client* client, const void* key,
                             size_t key_length, int timeout_ms,
                             kv739_result** result) {
  return Call(client, {KV739_GET_SESSION, {key, key_length}}, timeout_ms,
              result);
}

int kv739_client_put(kv739_client* client, const void* key, size_t key_length,
                     const void* value, size_t value_length, int timeout_ms,
                     kv739_result** result) {
  return Call(client, {KV739_PUT, {key, key_length}, {value, value_length}},
              timeout_ms, result);
}

int kv739_client_set(kv739_client* client, const void* key, size_t key_length,
                     const void* value, size_t value_length, int timeout_ms,
                     kv739_result** result) {
  return Call(client, {KV739_SET, {key, key_length}, {value, value_length}},
              timeout_ms, result);
}

int kv739_client_delete(kv739_client* client, const void* key,
                        size_t key_length, int timeout_ms,
                        kv739_result** result) {
  return Call(client, {KV739_DELETE, {key, key_length}}, timeout_ms, result);
}

int kv739_client_append(kv739_client* client, const void* key,
                        size_t key_length, const void* value,
                        size_t value_length, int timeout_ms,
                        kv739_result** result) {
  return Call(client, {KV739_APPEND, {key, key_length}, {value, value_length}},
              timeout_ms, result);
}

int kv739_client_cas(kv739_client* client, const void* key, size_t key_length,
                     uint64_t expected, const void* value, size_t value_length,
                     int timeout_ms, kv739_result** result) {
  return Call(client,
              {KV739_CAS, {key, key_length}, {value, value_length}, expected},
              timeout_ms, result);
}

int kv739_client_delete_if(kv739_client* client, const void* key,
                           size_t key_length, uint64_t expected, int timeout_ms,
                           kv739_result** result) {
  return Call(client, {KV739_DELETE_IF, {key, key_length}, {}, expected},
              timeout_ms, result);
}

int kv739_client_incr(kv739_client* client, const void* key, size_t key_length,
                      int64_t delta, int timeout_ms, int64_t* value) {
  const kv739_request request = {.struct_size = sizeof request,
                                 .action = KV739_ACTION_INCREMENT,
                                 .options = KV739_OPTION_DELTA,
                                 .key = {key, key_length},
                                 .delta = delta};
  kv739_result* result = nullptr;
  const int code = kv739_client_execute(client, &request, timeout_ms, &result);
  if (code >= 0 && value != nullptr) {
    *value = std::strtoll(kv739_result_value(result, nullptr), nullptr, 10);
  }
  kv739_result_free(result);
  return code;
}

int kv739_client_set_ttl(kv739_client* client, const void* key,
                         size_t key_length, const void* value,
                         size_t value_length, int64_t ttl_ms, int timeout_ms,
                         kv739_result** result) {
  return CallWithTtl(client,
                     {KV739_SET, {key, key_length}, {value, value_length}},
                     ttl_ms, timeout_ms, result);
}

int kv739_client_cas_ttl(kv739_client* client, const void* key,
                         size_t key_length, uint64_t expected,
                         const void* value, size_t value_length, int64_t ttl_ms,
                         int timeout_ms, kv739_result** result) {
  return CallWithTtl(
      client, {KV739_CAS, {key, key_length}, {value, value_length}, expected},
      ttl_ms, timeout_ms, result);
}

int kv739_client_touch(kv739_client* client, const void* key, size_t key_length,
                       int64_t ttl_ms, int timeout_ms, kv739_result** result) {
  const kv739_request request = {.struct_size = sizeof request,
                                 .action = KV739_ACTION_TOUCH,
                                 .options = KV739_OPTION_TTL,
                                 .key = {key, key_length},
                                 .ttl_ms = ttl_ms};
  return kv739_client_execute(client, &request, timeout_ms, result);
}

int kv739_client_persist(kv739_client* client, const void* key,
                         size_t key_length, int timeout_ms,
                         kv739_result** result) {
  const kv739_request request = {.struct_size = sizeof request,
                                 .action = KV739_ACTION_TOUCH,
                                 .options = KV739_OPTION_PERSIST,
                                 .key = {key, key_length}};
  return kv739_client_execute(client, &request, timeout_ms, result);
}

int kv739_client_get_async(kv739_client* client, const void* key,
                           size_t key_length, int timeout_ms,
                           kv739_callback done, void* context) {
  return CallAsync(client, {KV739_GET, {key, key_length}}, timeout_ms, done,
                   context);
}

int kv739_client_get_stale_async(kv739_client* client, const void* key,
                                 size_t key_length, int timeout_ms,
                                 kv739_callback done, void* context) {
  return CallAsync(client, {KV739_GET_STALE, {key, key_length}}, timeout_ms,
                   done, context);
}

int kv739_client_get_session_async(kv739_client* client, const void* key,
                                   size_t key_length, int timeout_ms,
                                   kv739_callback done, void* context) {
  return CallAsync(client, {KV739_GET_SESSION, {key, key_length}}, timeout_ms,
                   done, context);
}

int kv739_client_put_async(kv739_client* client, const void* key,
                           size_t key_length, const void* value,
                           size_t value_length, int timeout_ms,
                           kv739_callback done, void* context) {
  return CallAsync(client,
                   {KV739_PUT, {key, key_length}, {value, value_length}},
                   timeout_ms, done, context);
}

int kv739_client_set_async(kv739_client* client, const void* key,
                           size_t key_length, const void* value,
                           size_t value_length, int timeout_ms,
                           kv739_callback done, void* context) {
  return CallAsync(client,
                   {KV739_SET, {key, key_length}, {value, value_length}},
                   timeout_ms, done, context);
}

int kv739_client_delete_async(kv739_client* client, const void* key,
                              size_t key_length, int timeout_ms,
                              kv739_callback done, void* context) {
  return CallAsync(client, {KV739_DELETE, {key, key_length}}, timeout_ms, done,
                   context);
}

int kv739_client_append_async(kv739_client* client, const void* key,
                              size_t key_length, const void* value,
                              size_t value_length, int timeout_ms,
                              kv739_callback done, void* context) {
  return CallAsync(client,
                   {KV739_APPEND, {key, key_length}, {value, value_length}},
                   timeout_ms, done, context);
}

int kv739_client_cas_async(kv739_client* client, const void* key,
                           size_t key_length, uint64_t expected,
                           const void* value, size_t value_length,
                           int timeout_ms, kv739_callback done, void* context) {
  return CallAsync(
      client, {KV739_CAS, {key, key_length}, {value, value_length}, expected},
      timeout_ms, done, context);
}

int kv739_client_delete_if_async(kv739_client* client, const void* key,
                                 size_t key_length, uint64_t expected,
                                 int timeout_ms, kv739_callback done,
                                 void* context) {
  return CallAsync(client, {KV739_DELETE_IF, {key, key_length}, {}, expected},
                   timeout_ms, done, context);
}

int kv739_client_begin(kv739_client* client, const kv739_operation* operation,
                       int timeout_ms, int wait_ms, kv739_result** result,
                       kv739_call** call) {
  kv739_request request = {};
  if (operation != nullptr) request = kv739::client::RequestOf(*operation);
  return kv739_client_execute_begin(client,
                                    operation == nullptr ? nullptr : &request,
                                    timeout_ms, wait_ms, result, call);
}

}  // extern "C"

#include "client/api/handle.h"

#include <stdlib.h>

#include <utility>

#include "absl/strings/str_cat.h"
#include "client/api/errors.h"
#include "client/api/on_behalf.h"
#include "client/fork.h"
#include "kv/cluster/find_cluster.h"

namespace kv739::client {

static_assert(KV739_MAX_KEY == kv::kMaxKeyBytes);
static_assert(KV739_MAX_VALUE == kv::kMaxValueBytes);
static_assert(KV739_MEMBERSHIP_TIMEOUT_MS == kDefaultMembershipTimeoutMs);

int OpenClient(const char* config, const Client::Options& options,
               const kv::ClientSecurity& given,
               std::shared_ptr<Client>* client) {
  if (!MayOpenClient()) {
    return Fail(KV739_E_FORKED,
                "this process was forked while its parent had a client open "
                "or used gRPC; call kv739_allow_open_after_fork() first");
  }
  absl::StatusOr<std::string> name =
      kv::FindCluster(config == nullptr ? "" : config, getenv);
  if (!name.ok()) {
    return Fail(KV739_E_CONFIG, std::string(name.status().message()));
  }
  const absl::StatusOr<kv::ClientSecurity> security =
      kv::FindSecurity(given, getenv, &*name);
  if (!security.ok()) {
    return Fail(KV739_E_CONFIG, std::string(security.status().message()));
  }
  auto tls = kv::MakeTls(*security);
  if (!tls.ok()) {
    return Fail(KV739_E_CONFIG, std::string(tls.status().message()));
  }
  const absl::StatusOr<kv::ClusterFile> cluster = kv::LoadCluster(*name);
  if (!cluster.ok()) {
    return Fail(KV739_E_CONFIG, std::string(cluster.status().message()));
  }
  Client::Options own = options;
  own.security = {*std::move(tls), security->prefers(), security->token};
  *client = Client::Make(kv::InitialClusterMap(*cluster), own);
  return KV739_OK;
}

int MakeRequest(OpKind kind, const void* key, size_t key_length, bool has_value,
                const void* value, size_t value_length, uint64_t expected,
                Request* request) {
  if (key == nullptr) return Fail(KV739_E_INVALID, "the key is NULL");
  if (key_length == 0) return Fail(KV739_E_INVALID, "the key is empty");
  if (key_length > KV739_MAX_KEY) {
    return Fail(KV739_E_INVALID,
                absl::StrCat("the key has ", key_length,
                             " bytes, the limit is ", KV739_MAX_KEY));
  }
  if (kind == OpKind::kDeleteIf && expected == 0) {
    return Fail(KV739_E_INVALID, "the expected version must be greater than 0");
  }
  if (has_value) {
    if (value == nullptr && value_length > 0) {
      return Fail(KV739_E_INVALID, "the value is NULL");
    }
    if (value_length > KV739_MAX_VALUE) {
      return Fail(KV739_E_INVALID,
                  absl::StrCat("the value has ", value_length,
                               " bytes, the limit is ", KV739_MAX_VALUE));
    }
    if (value_length > 0) {
      request->value.assign(static_cast<const char*>(value), value_length);
    }
  }
  request->kind = kind;
  request->asker = OnBehalf::Current();
  request->key.assign(static_cast<const char*>(key), key_length);
  request->expected = expected;
  return KV739_OK;
}

int MakeItem(const kv739_operation& from, Request* request) {
  const auto make = [&](OpKind kind, bool has_value) {
    return MakeRequest(kind, from.key.data, from.key.length, has_value,
                       from.value.data, from.value.length, from.expected,
                       request);
  };
  switch (from.kind) {
    case KV739_GET_STALE:
      request->stale = true;
      return make(OpKind::kGet, false);
    case KV739_GET:
      return make(OpKind::kGet, false);
    case KV739_SET:
      request->blind = true;
      return make(OpKind::kPut, true);
    case KV739_PUT:
      return make(OpKind::kPut, true);
    case KV739_DELETE:
      return make(OpKind::kDelete, false);
    case KV739_APPEND:
      return make(OpKind::kAppend, true);
    case KV739_CAS:
      return make(OpKind::kCas, true);
    case KV739_DELETE_IF:
      return make(OpKind::kDeleteIf, false);
    default:
      return Fail(KV739_E_INVALID,
                  absl::StrCat("unknown operation kind ", from.kind));
  }
}

int CheckUse(const Client* client, int timeout_ms, bool synchronous) {
  if (client->Forked()) {
    return Fail(KV739_E_FORKED,
                "the client was opened before this process was forked; open a "
                "new client in the child");
  }
  if (timeout_ms < 0 || timeout_ms > kMaxTimeoutMs) {
    return Fail(KV739_E_INVALID,
                absl::StrCat("the timeout is ", timeout_ms,
                             " ms, it must be 0 to ", kMaxTimeoutMs));
  }
  if (synchronous && Client::InCallback()) {
    return Fail(
        KV739_E_INVALID,
        "a callback cannot make a blocking call; use the asynchronous form");
  }
  return KV739_OK;
}

int Enter(kv739_client* handle, int timeout_ms, bool synchronous,
          std::shared_ptr<Client>* client) {
  if (handle == nullptr) {
    return Fail(KV739_E_INVALID, "the client is NULL");
  }
  *client = handle->client;
  return CheckUse(client->get(), timeout_ms, synchronous);
}

std::unique_ptr<kv739_result> MakeResult(Outcome outcome) {
  auto result = std::make_unique<kv739_result>();
  result->found = outcome.found;
  result->version = outcome.version;
  result->value = std::move(outcome.value);
  result->server = std::move(outcome.server);
  return result;
}

int RunSync(Client* client, Request request, int timeout_ms, Outcome* outcome) {
  const auto operation = std::make_shared<SyncOperation>(std::move(request));
  operation->deadline = client->DeadlineIn(timeout_ms);
  const int code = client->SubmitAndWait(operation);
  if (code != KV739_OK) {
    return Fail(code, std::move(operation->outcome.message));
  }
  if (operation->outcome.code < 0) {
    return Fail(operation->outcome.code, std::move(operation->outcome.message));
  }
  *outcome = std::move(operation->outcome);
  return outcome->code;
}

int RunOnServer(Client* client, ServerCall call, const char* server, int flag,
                int timeout_ms) {
  if (const int code = CheckUse(client, timeout_ms, true)) return code;
  if (server == nullptr) return Fail(KV739_E_INVALID, "the server is NULL");
  if (GrpcIsInherited()) {
    return Fail(KV739_E_FORKED,
                "this call needs gRPC, which cannot be used in a process that "
                "was forked while its parent used it; make the call in the "
                "parent, or exec a program");
  }
  std::string message;
  const int code = (client->*call)(server, flag != 0, timeout_ms, &message);
  return code == KV739_OK ? code : Fail(code, std::move(message));
}

}  // namespace kv739::client

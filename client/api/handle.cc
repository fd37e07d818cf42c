#include "client/api/handle.h"

#include <stdlib.h>

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "client/api/errors.h"
#include "client/runtime/fork.h"
#include "kv/cluster/default_server.h"
#include "kv/cluster/find_cluster.h"

namespace kv739::client {

static_assert(KV739_MAX_KEY == kv::kMaxKeyBytes);
static_assert(KV739_MAX_VALUE == kv::kMaxValueBytes);
static_assert(KV739_MEMBERSHIP_TIMEOUT_MS == kDefaultMembershipTimeoutMs);

int OpenClient(const char* config, const Client::Options& options,
               const kv::ClientSecurity& given,
               std::shared_ptr<Client>* client) {
  absl::StatusOr<std::string> name =
      kv::FindClusterOrDefault(config == nullptr ? "" : config, getenv);
  if (!name.ok()) {
    return Fail(KV739_E_CONFIG, std::string(name.status().message()));
  }
  kv::ClientScope scope;
  const absl::StatusOr<kv::ClientSecurity> security =
      kv::FindSecurity(given, getenv, &*name, &scope);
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
  own.key_namespace = scope.key_namespace;
  own.zone =
      scope.zone.empty() ? kv::ReadVariable(getenv, "KV739_ZONE") : scope.zone;
  own.source = kv::ServerSource(*name);
  own.follows_promotions = true;
  *client = Client::Make(kv::InitialClusterMap(*cluster), own);
  return KV739_OK;
}

int CheckStructSize(const void* from, size_t size, size_t least_size,
                    size_t known_size, const char* name) {
  // No header will ever have a larger struct.
  constexpr size_t kMaxStructBytes = 4096;
  if (size < least_size || size > kMaxStructBytes) {
    return Fail(KV739_E_INVALID,
                absl::StrCat("struct_size is ", size, ", it must be sizeof(",
                             name, ")"));
  }
  const auto* bytes = static_cast<const unsigned char*>(from);
  if (size > known_size &&
      std::any_of(bytes + known_size, bytes + size,
                  [](unsigned char byte) { return byte != 0; })) {
    return Fail(KV739_E_INVALID,
                absl::StrCat("an option is set that version ", kv739_version(),
                             " of the library does not support"));
  }
  return KV739_OK;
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

int CheckWaitUse(const Client* client, int wait_ms, Instant* until) {
  if (const int code = CheckUse(client, 0, wait_ms != 0)) return code;
  return Report(EndOfWait(wait_ms, until));
}

int CopyBytes(const void* data, size_t length, size_t limit, const char* name,
              std::string* to) {
  if (length == 0) return KV739_OK;
  if (data == nullptr) {
    return Fail(KV739_E_INVALID, absl::StrCat("the ", name, " is NULL"));
  }
  if (length > limit) {
    return Fail(KV739_E_INVALID, absl::StrCat("the ", name, " has ", length,
                                              " bytes; the limit is ", limit));
  }
  to->assign(static_cast<const char*>(data), length);
  return KV739_OK;
}

int CheckListedKey(size_t length, size_t max_listed_key) {
  if (length <= max_listed_key) return KV739_OK;
  return Fail(KV739_E_TOO_SMALL,
              absl::StrCat("a listed key has more than ", max_listed_key,
                           " bytes, the most that this program was built for; "
                           "size its buffers with KV739_MAX_LISTED_KEY and "
                           "rebuild it, or upgrade its kv739 module"));
}

int Report(Outcome outcome) {
  return outcome.code < 0
             ? Fail(outcome.code, std::move(outcome.message), outcome.reason)
             : outcome.code;
}

std::unique_ptr<kv739_result> MakeResult(Operation* operation) {
  kv::Result& from = operation->result;
  auto result = std::make_unique<kv739_result>(kv739_result{
      {std::move(from.item()), from.found}, std::move(operation->server)});
  if (from.transaction == nullptr) return result;
  result->steps.reserve(from.transaction->results.size());
  for (kv::StepResult& step : from.transaction->results) {
    result->steps.push_back({std::move(step), result->server});
  }
  return result;
}

int Collect(Operation* operation, kv739_result** result) {
  const int code = operation->code();
  if (code < 0) {
    return Fail(code, std::move(operation->result.message),
                operation->result.code);
  }
  if (result != nullptr) *result = MakeResult(operation).release();
  return code;
}

int Start(Client* client, const std::shared_ptr<Operation>& operation,
          int timeout_ms) {
  operation->deadline = client->DeadlineIn(timeout_ms);
  return client->Submit(operation) == KV739_OK
             ? KV739_OK
             : Collect(operation.get(), nullptr);
}

std::shared_ptr<Operation> RunSync(Client* client, kv::Request&& request,
                                   int timeout_ms) {
  auto operation = std::make_shared<SyncOperation>(std::move(request));
  operation->deadline = client->DeadlineIn(timeout_ms);
  client->SubmitAndWait(operation);  // an error is in its result
  return operation;
}

int RunOnServer(Client* client, const ServerCall& call, const char* server,
                int flag, int timeout_ms) {
  if (const int code = CheckUse(client, timeout_ms, true)) return code;
  if (server == nullptr) return Fail(KV739_E_INVALID, "the server is NULL");
  if (GrpcIsInherited()) {
    return Fail(KV739_E_FORKED,
                "this call needs gRPC, which cannot be used in a process that "
                "was forked while its parent used it; make the call in the "
                "parent, or exec a program");
  }
  std::string message;
  const int code = call(client, server, flag != 0, timeout_ms, &message);
  return code == KV739_OK ? code : Fail(code, std::move(message));
}

}  // namespace kv739::client

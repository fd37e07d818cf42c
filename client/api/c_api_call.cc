// Calls of lib739kv.h that the program waits for in steps.
#include <cstdint>
#include <memory>
#include <utility>

#include "client/api/errors.h"
#include "client/api/handle.h"
#include "client/fork.h"
#include "client/now.h"

struct kv739_call {
  // Null once the outcome was returned.
  std::shared_ptr<kv739::client::SyncOperation> operation;
  uint64_t fork_count = kv739::client::ForkCount();
};

namespace kv739::client {
namespace {

int CheckWait(int wait_ms) {
  return wait_ms < 0 ? Fail(KV739_E_INVALID, "wait_ms is negative") : KV739_OK;
}

int TakeOutcome(SyncOperation* operation, kv739_result** result) {
  Outcome& outcome = operation->outcome;
  const int code = outcome.code;
  if (code < 0) return Fail(code, std::move(outcome.message));
  if (result != nullptr) *result = MakeResult(std::move(outcome)).release();
  return code;
}

}  // namespace
}  // namespace kv739::client

using namespace kv739::client;  // NOLINT: the names of this file

extern "C" {

int kv739_client_begin(kv739_client* client, const kv739_operation* operation,
                       int timeout_ms, int wait_ms, kv739_result** result,
                       kv739_call** call) {
  return Guarded([&] {
    if (result != nullptr) *result = nullptr;
    if (call != nullptr) *call = nullptr;
    std::shared_ptr<Client> own;
    if (const int code = Enter(client, timeout_ms, true, &own)) return code;
    if (operation == nullptr || call == nullptr) {
      return Fail(KV739_E_INVALID, "the operation or the call is NULL");
    }
    if (const int code = CheckWait(wait_ms)) return code;
    Request request;
    if (const int code = MakeItem(*operation, &request)) return code;
    auto begun = std::make_shared<SyncOperation>(std::move(request));
    begun->deadline = own->DeadlineIn(timeout_ms);
    if (const int code =
            own->SubmitAndWait(begun, Now() + wait_ms * kMillisecond)) {
      return Fail(code, std::move(begun->outcome.message));
    }
    if (begun->finished()) return TakeOutcome(begun.get(), result);
    *call = new kv739_call{std::move(begun)};
    return KV739_PENDING;
  });
}

int kv739_call_wait(kv739_call* call, int wait_ms, kv739_result** result) {
  return Guarded([&] {
    if (result != nullptr) *result = nullptr;
    if (call == nullptr || call->operation == nullptr) {
      return Fail(KV739_E_INVALID, "the call is NULL or has already completed");
    }
    if (call->fork_count != ForkCount()) {
      return Fail(KV739_E_FORKED, "the call belongs to the parent process");
    }
    if (const int code = CheckWait(wait_ms)) return code;
    call->operation->WaitAgain(Now() + wait_ms * kMillisecond);
    if (!call->operation->finished()) return KV739_PENDING;
    return TakeOutcome(std::exchange(call->operation, nullptr).get(), result);
  });
}

void kv739_call_free(kv739_call* call) { delete call; }

}  // extern "C"

// The general call and the commit of lib739kv.h: blocking, asynchronous and
// interruptible.
#include <cstdint>
#include <memory>
#include <string>
#include <utility>

#include "client/api/errors.h"
#include "client/api/handle.h"
#include "client/api/requests.h"
#include "client/runtime/fork.h"
#include "client/runtime/now.h"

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

class AsyncOperation : public Operation {
 public:
  AsyncOperation(kv::Request&& r, kv739_callback done, void* context)
      : Operation(std::move(r)), done_(done), context_(context) {}

  // noexcept: what leaves the callback ends the program, on any thread.
  void Finished() noexcept override {
    kv739_result* made = nullptr;
    const int returned = Collect(this, &made);
    const std::unique_ptr<kv739_result> owned(made);
    done_(context_, returned, made);
  }

 private:
  const kv739_callback done_;
  void* const context_;
};

// These take what ReadRequest() takes.

template <typename From>
int ExecuteAndWait(kv739_client* client, const From* request, int timeout_ms,
                   kv739_result** result) {
  return Guarded([&] {
    if (result != nullptr) *result = nullptr;
    std::shared_ptr<Client> own;
    kv::Request made;
    if (const int code = Enter(client, timeout_ms, true, &own)) return code;
    if (const int code = ReadRequest(request, &made)) return code;
    return Collect(RunSync(own.get(), std::move(made), timeout_ms).get(),
                   result);
  });
}

template <typename From>
int ExecuteAsync(kv739_client* client, From* request, int timeout_ms,
                 kv739_callback done, void* context) {
  return Guarded([&] {
    std::shared_ptr<Client> own;
    kv::Request made;
    if (const int code = Enter(client, timeout_ms, false, &own)) return code;
    if (done == nullptr) return Fail(KV739_E_INVALID, "the callback is NULL");
    if (const int code = ReadRequest(request, &made)) return code;
    return Start(
        own.get(),
        std::make_shared<AsyncOperation>(std::move(made), done, context),
        timeout_ms);
  });
}

template <typename From>
int ExecuteInSteps(kv739_client* client, const From* request, int timeout_ms,
                   int wait_ms, kv739_result** result, kv739_call** call) {
  return Guarded([&] {
    if (result != nullptr) *result = nullptr;
    if (call != nullptr) *call = nullptr;
    std::shared_ptr<Client> own;
    if (const int code = Enter(client, timeout_ms, true, &own)) return code;
    if (request == nullptr || call == nullptr) {
      return Fail(KV739_E_INVALID, "the operation or the call is NULL");
    }
    if (const int code = CheckWait(wait_ms)) return code;
    kv::Request made;
    if (const int code = ReadRequest(request, &made)) return code;
    auto begun = std::make_shared<SyncOperation>(std::move(made));
    begun->deadline = own->DeadlineIn(timeout_ms);
    if (own->SubmitAndWait(begun, Now() + wait_ms * kMillisecond) != KV739_OK ||
        begun->finished()) {
      return Collect(begun.get(), result);
    }
    *call = new kv739_call{std::move(begun)};
    return KV739_PENDING;
  });
}

}  // namespace

int Execute(kv739_client* handle, kv::Request request, int timeout_ms,
            kv::Result* result, ScanAhead* ahead) {
  const absl::Status valid = kv::Validate(request);
  *result =
      kv::Failure(kv::Code::kInvalidArgument, std::string(valid.message()));
  if (!valid.ok()) return Report(OutcomeOf(*result));
  std::shared_ptr<Client> own;
  if (const int code = Enter(handle, timeout_ms, true, &own)) return code;
  const auto done = ahead != nullptr && request.IsPaged()
                        ? ahead->Run(own.get(), request, timeout_ms)
                        : RunSync(own.get(), std::move(request), timeout_ms);
  const int code = Collect(done.get(), nullptr);
  *result = std::move(done->result);
  return code;
}

PendingRequest Begin(kv739_client* handle, kv::Request request,
                     int timeout_ms) {
  std::shared_ptr<Client> own;
  const auto operation = std::make_shared<SyncOperation>(kv::Request(request));
  if (!kv::Validate(request).ok() ||
      Enter(handle, timeout_ms, true, &own) != KV739_OK ||
      Start(own.get(), operation, timeout_ms) != KV739_OK) {
    // Nothing was sent. The error is reported in its turn.
    return [=, request = std::move(request)](kv::Result* result) {
      return Execute(handle, request, timeout_ms, result);
    };
  }
  return [operation](kv::Result* result) {
    operation->Wait();
    const int code = Collect(operation.get(), nullptr);
    *result = std::move(operation->result);
    return code;
  };
}

int Submit(kv739_client* handle, kv::Request request, int timeout_ms,
           kv739_callback done, void* context) {
  return ExecuteAsync(handle, &request, timeout_ms, done, context);
}

}  // namespace kv739::client

using namespace kv739::client;  // NOLINT: the names of this file

extern "C" {

int kv739_client_execute(kv739_client* client, const kv739_request* request,
                         int timeout_ms, kv739_result** result) {
  return ExecuteAndWait(client, request, timeout_ms, result);
}

int kv739_client_execute_async(kv739_client* client,
                               const kv739_request* request, int timeout_ms,
                               kv739_callback done, void* context) {
  return ExecuteAsync(client, request, timeout_ms, done, context);
}

int kv739_client_execute_begin(kv739_client* client,
                               const kv739_request* request, int timeout_ms,
                               int wait_ms, kv739_result** result,
                               kv739_call** call) {
  return ExecuteInSteps(client, request, timeout_ms, wait_ms, result, call);
}

int kv739_client_commit(kv739_client* client, const kv739_txn* txn,
                        int timeout_ms, kv739_result** result) {
  return ExecuteAndWait(client, txn, timeout_ms, result);
}

int kv739_client_commit_async(kv739_client* client, const kv739_txn* txn,
                              int timeout_ms, kv739_callback done,
                              void* context) {
  return ExecuteAsync(client, txn, timeout_ms, done, context);
}

int kv739_client_commit_begin(kv739_client* client, const kv739_txn* txn,
                              int timeout_ms, int wait_ms,
                              kv739_result** result, kv739_call** call) {
  return ExecuteInSteps(client, txn, timeout_ms, wait_ms, result, call);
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
    return Collect(std::exchange(call->operation, nullptr).get(), result);
  });
}

void kv739_call_free(kv739_call* call) {
  const kv739::client::DeferCancellation deferred;
  delete call;
}

}  // extern "C"

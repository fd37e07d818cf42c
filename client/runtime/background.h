// What watches, leases and locks use instead of threads of their own: requests
// that nobody waits for, timers, and calls of the program's callbacks.
#ifndef KV739_CLIENT_RUNTIME_BACKGROUND_H_
#define KV739_CLIENT_RUNTIME_BACKGROUND_H_

#include <memory>
#include <mutex>
#include <string>

#include "absl/functional/any_invocable.h"
#include "client/engine/operation.h"
#include "client/lib739kv.h"
#include "client/runtime/runtime.h"

namespace kv739::client {

// What a call of lib739kv.h returns.
struct Outcome {
  int code = KV739_OK;
  std::string message;              // of an error
  kv::Code reason = kv::Code::kOk;  // of an error, if a request failed
};
Outcome OutcomeOf(const Operation& finished);
Outcome OutcomeOf(const kv::Result& error);
Outcome ClientClosed();
// Sets *until to `wait_ms` from now, or to kNever for KV739_FOREVER.
Outcome EndOfWait(int wait_ms, Instant* until);

using Task = absl::AnyInvocable<void()>;

// A request whose `done` is the library's code. That may run on any thread, so
// that a slow callback of the program does not delay it.
class BackgroundOperation : public Operation {
 public:
  using Done = absl::AnyInvocable<void(Operation&)>;

  BackgroundOperation(kv::Request r, Instant end, Done done);

  void Finished() noexcept override;
  bool IsWaitedFor() const override { return true; }

 private:
  Done done_;
};

// Calls Finished() once, possibly before it returns: hold no lock.
void SubmitOrFinish(Runtime* client,
                    const std::shared_ptr<Operation>& operation);
void SendInBackground(Runtime* client, kv::Request request, Instant deadline,
                      BackgroundOperation::Done done);

// Not thread-safe. Its calls never run a task, so a lock may be held. A task
// keeps what it captures alive until it has run or was cancelled.
class Timer {
 public:
  // Runs `task` on any thread at `when`, or earlier when the client is closed.
  // False if the client is already closed.
  bool Start(Runtime* client, Instant when, Task task);
  // A task that is already due still runs.
  void Cancel(Runtime* client);

 private:
  std::weak_ptr<Operation> started_;
};

// Runs `task` where the program's callbacks run, or at once after the client's
// end: hold no lock.
void RunAsCallback(Runtime* client, Task task);

// Lets the program free the context of a callback when its close call returns.
class CallbackGate {
 public:
  // Does nothing after Close().
  void Call(Task& callback);
  // Waits for a callback that is running on another thread.
  void Close();

 private:
  std::recursive_mutex mutex_;  // a callback may close its own gate
  bool closed_ = false;
};

}  // namespace kv739::client

#endif  // KV739_CLIENT_RUNTIME_BACKGROUND_H_

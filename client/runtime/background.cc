#include "client/runtime/background.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "client/runtime/now.h"

namespace kv739::client {
namespace {

class CallbackOperation : public Operation {
 public:
  explicit CallbackOperation(Task task)
      : Operation(kv::Request()), task_(std::move(task)) {}

  void Finished() noexcept override { std::exchange(task_, nullptr)(); }

 private:
  Task task_;
};

}  // namespace

Outcome OutcomeOf(const Operation& finished) {
  return {finished.code(), finished.result.message, finished.result.code};
}

Outcome OutcomeOf(const kv::Result& error) {
  return {ErrorOf(error.code), error.message, error.code};
}

Outcome ClientClosed() { return {KV739_E_CLOSED, "the client was closed"}; }

Outcome EndOfWait(int wait_ms, Instant* until) {
  if (wait_ms < KV739_FOREVER) {
    return {KV739_E_INVALID,
            absl::StrCat("wait_ms is ", wait_ms,
                         "; it must be 0 or more, or KV739_FOREVER")};
  }
  *until = wait_ms == KV739_FOREVER ? kNever : Now() + wait_ms * kMillisecond;
  return {};
}

BackgroundOperation::BackgroundOperation(kv::Request r, Instant end, Done done)
    : Operation(std::move(r)), done_(std::move(done)) {
  deadline = end;
  background = true;
}

void BackgroundOperation::Finished() noexcept {
  std::exchange(done_, nullptr)(*this);
}

void SubmitOrFinish(Runtime* client,
                    const std::shared_ptr<Operation>& operation) {
  if (client->Submit(operation) != KV739_OK) operation->Finished();
}

void SendInBackground(Runtime* client, kv::Request request, Instant deadline,
                      BackgroundOperation::Done done) {
  SubmitOrFinish(client, std::make_shared<BackgroundOperation>(
                             std::move(request), deadline, std::move(done)));
}

bool Timer::Start(Runtime* client, Instant when, Task task) {
  auto timer = std::make_shared<BackgroundOperation>(
      kv::Request(), when,
      [task = std::move(task)](Operation&) mutable { task(); });
  started_ = timer;
  return client->StartTimer(std::move(timer));
}

void Timer::Cancel(Runtime* client) {
  if (const auto timer = started_.lock()) client->CancelTimer(timer);
  started_.reset();
}

void RunAsCallback(Runtime* client, Task task) {
  const auto callback = std::make_shared<CallbackOperation>(std::move(task));
  if (!client->Deliver(callback)) callback->Finished();
}

void CallbackGate::Call(Task& callback) {
  const std::lock_guard lock(mutex_);
  if (!closed_) callback();
}

void CallbackGate::Close() {
  const std::lock_guard lock(mutex_);
  closed_ = true;
}

}  // namespace kv739::client

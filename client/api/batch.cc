// Batches of lib739kv.h: many operations in one call, each with its own
// outcome. KeyOrder decides when each of them starts.
#include <algorithm>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "client/api/errors.h"
#include "client/api/handle.h"
#include "client/api/key_order.h"
#include "client/wake_up.h"

namespace kv739::client {
namespace {

// The batch's code: that of the first item that failed, which it names.
int Conclude(const std::vector<Outcome>& outcomes) {
  for (size_t i = 0; i < outcomes.size(); ++i) {
    if (outcomes[i].code < 0) {
      return Fail(outcomes[i].code,
                  absl::StrCat("item ", i, ": ", outcomes[i].message));
    }
  }
  return KV739_OK;
}

// ---- for callers that wait ----

// The items that have ended, on their way to the thread that waits for them.
class EndedItems {
 public:
  explicit EndedItems(size_t count) : outcomes(count) {
    ended_.reserve(count);  // Add() must not fail
  }

  // Any thread, after it has set outcomes[i].
  void Add(size_t i) {
    std::unique_lock lock(mutex_);
    ended_.push_back(i);
    WakeUp* const waiter = std::exchange(waiter_, nullptr);
    lock.unlock();
    if (waiter != nullptr) waiter->Give();
  }
  // Waits for one or more. Unlike a condition variable, WakeUp wakes the thread
  // only after all responses of a message were added.
  std::vector<size_t> Take() {
    std::unique_lock lock(mutex_);
    if (ended_.empty()) {
      WakeUp added;
      waiter_ = &added;
      lock.unlock();
      added.Wait();
      lock.lock();
    }
    std::vector<size_t> taken = ended_;
    ended_.clear();
    return taken;
  }

  std::vector<Outcome> outcomes;

 private:
  std::mutex mutex_;
  WakeUp* waiter_ = nullptr;
  std::vector<size_t> ended_;
};

struct AwaitedItem : Operation {
  AwaitedItem(Request r, std::shared_ptr<EndedItems> e, size_t i)
      : Operation(std::move(r)), ended(std::move(e)), index(i) {}
  void Finished() override {
    ended->outcomes[index] = std::move(outcome);
    ended->Add(index);
  }
  bool IsWaitedFor() const override { return true; }

  const std::shared_ptr<EndedItems> ended;
  const size_t index;
};

// Starts item `i` of a batch, which then comes to `ended` in any case.
void StartItem(Client* client, const kv739_operation& from, size_t i,
               Instant deadline, const KeyOrder& order,
               const std::shared_ptr<EndedItems>& ended) {
  Request request;
  int code = MakeItem(from, &request);
  const auto item = std::make_shared<AwaitedItem>(std::move(request), ended, i);
  item->deadline = deadline;
  if (code != KV739_OK) {
    item->outcome.message = kv739_last_error();
  } else if (std::optional<Outcome> cancelled = order.Cancellation(i)) {
    item->outcome = *std::move(cancelled);
    code = item->outcome.code;
  } else {
    code = client->Submit(item);
    if (code == KV739_OK) return;
  }
  item->outcome.code = code;
  item->Finished();
}

// `item(i)` is the operation number i.
template <typename Item>
int RunBatch(kv739_client* handle, Item item, bool complete, size_t count,
             int timeout_ms, int* codes, kv739_result** results) {
  return Guarded([&] {
    std::shared_ptr<Client> client;
    if (const int code = Enter(handle, timeout_ms, true, &client)) return code;
    if (count == 0) return KV739_OK;
    if (!complete || codes == nullptr) {
      return Fail(KV739_E_INVALID, "the operations or the codes are NULL");
    }
    if (results != nullptr) std::fill_n(results, count, nullptr);
    const auto ended = std::make_shared<EndedItems>(count);
    KeyOrder order(count, item);
    const Instant deadline = client->DeadlineIn(timeout_ms);
    const auto collect = [&](size_t i) {
      Outcome& outcome = ended->outcomes[i];
      order.End(i, outcome.code);
      codes[i] = outcome.code;
      if (outcome.code < 0) return;
      if (results != nullptr) {
        results[i] = MakeResult(std::move(outcome)).release();
      }
      outcome = Outcome();  // many values are much memory
      outcome.code = KV739_OK;
    };
    while (!order.done()) {
      while (const std::optional<size_t> i = order.Next()) {
        StartItem(client.get(), item(*i), *i, deadline, order, ended);
      }
      for (const size_t i : ended->Take()) collect(i);
    }
    return Conclude(ended->outcomes);
  });
}

// ---- with a callback ----

// Lives until its callback was called: every item that has not ended holds it.
class AsyncBatch : public std::enable_shared_from_this<AsyncBatch> {
 public:
  // Copies the operations. What is wrong with one is the outcome of that one.
  AsyncBatch(Client* client, const kv739_operation* operations, size_t count,
             Instant deadline, kv739_batch_callback done, void* context)
      : client_(client),
        deadline_(deadline),
        done_(done),
        context_(context),
        requests_(count),
        outcomes_(count),
        order_(count, [operations](size_t i) { return operations[i]; }) {
    for (size_t i = 0; i < count; ++i) {
      outcomes_[i].code = MakeItem(operations[i], &requests_[i]);
      if (outcomes_[i].code != KV739_OK) {
        outcomes_[i].message = kv739_last_error();
      }
    }
  }

  void Run() {
    // Once an item has started, only callbacks may use the order.
    std::vector<size_t> first;
    while (const std::optional<size_t> i = order_.Next()) first.push_back(*i);
    call_ = client_->BeginCall();
    for (const size_t i : first) Start(i);
  }

 private:
  struct Item : Operation {
    Item(Request r, std::shared_ptr<AsyncBatch> b, size_t i)
        : Operation(std::move(r)), batch(std::move(b)), index(i) {}
    void Finished() noexcept override { batch->Ended(index, &outcome); }

    const std::shared_ptr<AsyncBatch> batch;
    const size_t index;
  };

  void Start(size_t i) {
    const auto item =
        std::make_shared<Item>(std::move(requests_[i]), shared_from_this(), i);
    item->deadline = deadline_;
    int code = outcomes_[i].code;
    if (code == KV739_OK) {
      code = client_->Submit(item);
      if (code == KV739_OK) return;
    } else {
      item->outcome.message = std::move(outcomes_[i].message);
    }
    item->outcome.code = code;
    client_->Deliver(item);
  }

  // Where callbacks run, so one after the other.
  void Ended(size_t i, Outcome* outcome) {
    outcomes_[i] = std::move(*outcome);
    order_.End(i, outcomes_[i].code);
    while (const std::optional<size_t> next = order_.Next()) {
      std::optional<Outcome> cancelled = order_.Cancellation(*next);
      if (cancelled && outcomes_[*next].code == KV739_OK) {
        outcomes_[*next] = *std::move(cancelled);
      }
      Start(*next);
    }
    if (order_.done()) CallBack();
  }

  void CallBack() {
    std::vector<int> codes;
    std::vector<std::unique_ptr<kv739_result>> results;
    std::vector<const kv739_result*> pointers;
    const int code = Conclude(outcomes_);
    for (Outcome& outcome : outcomes_) {
      codes.push_back(outcome.code);
      results.push_back(outcome.code < 0 ? nullptr
                                         : MakeResult(std::move(outcome)));
      pointers.push_back(results.back().get());
    }
    done_(context_, code, codes.size(), codes.data(), pointers.data());
    client_->EndCall(call_);
  }

  Client* const client_;
  const Instant deadline_;
  const kv739_batch_callback done_;
  void* const context_;
  OpenCalls::Round call_ = 0;
  std::vector<Request> requests_;
  std::vector<Outcome> outcomes_;
  KeyOrder order_;
};

}  // namespace
}  // namespace kv739::client

using namespace kv739::client;  // NOLINT: the names of this file

extern "C" {

int kv739_client_batch(kv739_client* client, const kv739_operation* operations,
                       size_t count, int timeout_ms, int* codes,
                       kv739_result** results) {
  const auto item = [&](size_t i) { return operations[i]; };
  return RunBatch(client, item, operations != nullptr, count, timeout_ms, codes,
                  results);
}

int kv739_client_batch_get(kv739_client* client, const kv739_slice* keys,
                           size_t count, int timeout_ms, int* codes,
                           kv739_result** results) {
  const auto item = [&](size_t i) {
    return kv739_operation{KV739_GET, keys[i], {}, 0};
  };
  return RunBatch(client, item, keys != nullptr, count, timeout_ms, codes,
                  results);
}

int kv739_client_batch_put(kv739_client* client, const kv739_slice* keys,
                           const kv739_slice* values, size_t count,
                           int timeout_ms, int* codes, kv739_result** results) {
  const auto item = [&](size_t i) {
    return kv739_operation{KV739_PUT, keys[i], values[i], 0};
  };
  return RunBatch(client, item, keys != nullptr && values != nullptr, count,
                  timeout_ms, codes, results);
}

int kv739_client_batch_async(kv739_client* client,
                             const kv739_operation* operations, size_t count,
                             int timeout_ms, kv739_batch_callback done,
                             void* context) {
  return Guarded([&] {
    std::shared_ptr<Client> own;
    if (const int code = Enter(client, timeout_ms, false, &own)) return code;
    if (done == nullptr) return Fail(KV739_E_INVALID, "the callback is NULL");
    if (operations == nullptr || count == 0) {
      return Fail(KV739_E_INVALID, "the batch is empty");
    }
    const auto batch = std::make_shared<AsyncBatch>(
        own.get(), operations, count, own->DeadlineIn(timeout_ms), done,
        context);
    batch->Run();
    return KV739_OK;
  });
}

}  // extern "C"

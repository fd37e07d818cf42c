// Batches of lib739kv.h: many operations in one call, each on its own.
#include <algorithm>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "client/api/errors.h"
#include "client/api/handle.h"

namespace kv739::client {
namespace {

// Operations of one batch that are under way at once.
constexpr size_t kBatchWindow = 4096;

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

// Starts item `i` of a batch: nothing when it ended at once, as `outcome` says.
std::shared_ptr<SyncOperation> StartItem(Client* client,
                                         const kv739_operation& item,
                                         Instant deadline, Outcome* outcome) {
  Request request;
  outcome->code = MakeItem(item, &request);
  if (outcome->code != KV739_OK) {
    outcome->message = kv739_last_error();
    return nullptr;
  }
  auto operation = std::make_shared<SyncOperation>(std::move(request));
  operation->deadline = deadline;
  const int code = client->Submit(operation);
  if (code == KV739_OK) return operation;
  *outcome = std::move(operation->outcome);
  outcome->code = code;
  return nullptr;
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
    std::vector<std::shared_ptr<SyncOperation>> open(count);
    std::vector<Outcome> outcomes(count);
    const Instant deadline = client->DeadlineIn(timeout_ms);
    const auto collect = [&](size_t i) {
      Outcome& outcome = outcomes[i];
      if (open[i] != nullptr) {
        open[i]->Wait();
        outcome = std::move(open[i]->outcome);
        open[i] = nullptr;
      }
      codes[i] = outcome.code;
      if (outcome.code < 0) return;
      if (results != nullptr) {
        results[i] = MakeResult(std::move(outcome)).release();
      }
      outcome = Outcome();  // many values are much memory
      outcome.code = KV739_OK;
    };
    for (size_t i = 0; i < count; ++i) {
      if (i >= kBatchWindow) collect(i - kBatchWindow);
      open[i] = StartItem(client.get(), item(i), deadline, &outcomes[i]);
    }
    for (size_t i = count - std::min(count, kBatchWindow); i < count; ++i) {
      collect(i);
    }
    return Conclude(outcomes);
  });
}

// ---- with a callback ----

// Lives until its callback was called: every item that has not ended holds it.
class AsyncBatch : public std::enable_shared_from_this<AsyncBatch> {
 public:
  AsyncBatch(Client* client, Instant deadline, kv739_batch_callback done,
             void* context)
      : client_(client), deadline_(deadline), done_(done), context_(context) {}

  // Copies the operations. What is wrong with one is the outcome of that one.
  void Take(const kv739_operation* operations, size_t count) {
    requests_.resize(count);
    outcomes_.resize(count);
    for (size_t i = 0; i < count; ++i) {
      outcomes_[i].code = MakeItem(operations[i], &requests_[i]);
      if (outcomes_[i].code != KV739_OK) {
        outcomes_[i].message = kv739_last_error();
      }
    }
  }

  void Run() {
    call_ = client_->BeginCall();
    left_ = requests_.size();
    const size_t first = std::min(left_, kBatchWindow);
    next_ = first;
    for (size_t i = 0; i < first; ++i) Start(i);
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
    if (next_ < outcomes_.size()) Start(next_++);
    if (--left_ == 0) CallBack();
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
  size_t next_ = 0;  // to be started when one has ended
  size_t left_ = 0;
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
      return Fail(KV739_E_INVALID, "there are no operations in the batch");
    }
    const auto batch = std::make_shared<AsyncBatch>(
        own.get(), own->DeadlineIn(timeout_ms), done, context);
    batch->Take(operations, count);
    batch->Run();
    return KV739_OK;
  });
}

}  // extern "C"

// Batches of lib739kv.h: many operations in one call, each with its own
// outcome.
#include <algorithm>
#include <iterator>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "client/api/errors.h"
#include "client/api/handle.h"
#include "client/api/requests.h"
#include "client/runtime/wake_up.h"
#include "kv/request/batch_run.h"

namespace kv739::client {
namespace {

// What is kept of an item that has ended.
struct ItemEnd {
  ItemEnd() = default;
  explicit ItemEnd(Operation* item)
      : code(item->code()),
        reason(item->result.code),
        message(std::move(item->result.message)),
        result(code < 0 ? nullptr : MakeResult(item)) {}

  int code = KV739_OK;
  kv::Code reason = kv::Code::kOk;
  std::string message;
  std::unique_ptr<kv739_result> result;
};

// The batch's code: that of the first item that failed, which it names.
int Conclude(const std::vector<ItemEnd>& ends) {
  for (size_t i = 0; i < ends.size(); ++i) {
    if (ends[i].code >= 0) continue;
    Fail(ends[i].code, absl::StrCat("item ", i, ": ", ends[i].message),
         ends[i].reason);
    std::vector<kv::Code> reasons;
    reasons.reserve(ends.size());
    for (const ItemEnd& end : ends) reasons.push_back(end.reason);
    NoteItemReasons(std::move(reasons));
    return ends[i].code;
  }
  return KV739_OK;
}

// Returns the request that is number i of a batch.
using Items = absl::FunctionRef<kv739_request(size_t)>;

// If an item ends with an error that is worth a retry, the later ones on its
// key are not sent. A write with an unknown outcome could otherwise take effect
// after them, and so would an item that the caller retries.
kv::Code SkipAfterRetryable(kv::Code code) {
  if (!IsRetryable(ErrorOf(code))) return kv::Code::kOk;
  return code == kv::Code::kUnknown ? kv::Code::kTimeout : code;
}

kv::BatchRun PlanBatch(size_t count, Items items) {
  constexpr size_t kInFlight = 4096;  // reads, and as many writes
  kv::BatchRun run({{kInFlight, kInFlight, 0}, SkipAfterRetryable});
  for (size_t i = 0; i < count; ++i) {
    const kv739_request item = items(i);
    // An invalid key is not read; its item is rejected when it starts.
    absl::string_view key;
    if (item.key.data != nullptr && item.key.length <= KV739_MAX_KEY) {
      key = {static_cast<const char*>(item.key.data), item.key.length};
    }
    const std::optional<kv::Action> action = kv::ActionFromWire(item.action);
    const bool reads = action && kv::Label{*action}.IsRead();
    run.Add(key, reads ? kv::BatchRun::kReads : kv::BatchRun::kWrites);
  }
  return run;
}

// The items that start together.
class Wave {
 public:
  // An item that is `invalid` or `skipped` gets its result at once.
  void Add(std::shared_ptr<Operation> item, std::string invalid,
           std::optional<kv::Result> skipped) {
    if (!invalid.empty()) {
      item->result =
          kv::Failure(kv::Code::kInvalidArgument, std::move(invalid));
    } else if (skipped) {
      item->result = *std::move(skipped);
    } else {
      item->mutable_request().of_batch = true;
      return starting_.push_back(std::move(item));
    }
    ended_.push_back(std::move(item));
  }
  // Returns the items that have their results already.
  std::vector<std::shared_ptr<Operation>> Submit(Client* client) && {
    if (!starting_.empty()) {
      std::ranges::move(client->SubmitAll(std::move(starting_)),
                        std::back_inserter(ended_));
    }
    return std::move(ended_);
  }

 private:
  std::vector<std::shared_ptr<Operation>> starting_;
  std::vector<std::shared_ptr<Operation>> ended_;
};

// Returns why `from` is invalid, or "".
std::string MakeItem(const kv739_request& from, kv::Request* request) {
  return MakeRequest(from, request) == KV739_OK ? "" : kv739_last_error();
}

// The array of a program, whose structs may be of another header.
int CheckRequests(const kv739_request* requests, size_t count) {
  const auto* next = reinterpret_cast<const char*>(requests);
  for (size_t i = 0; requests != nullptr && i < count; ++i) {
    const auto* request = reinterpret_cast<const kv739_request*>(next);
    if (request->struct_size != requests->struct_size) {
      return Fail(KV739_E_INVALID,
                  absl::StrCat("item ", i,
                               ": struct_size differs from that of item 0"));
    }
    kv739_request copy;
    if (const int code = CopyRequest(request, &copy)) return code;
    next += requests->struct_size;
  }
  return KV739_OK;
}

// After CheckRequests().
kv739_request RequestAt(const kv739_request* requests, size_t i) {
  kv739_request copy = {};
  CopyRequest(
      reinterpret_cast<const kv739_request*>(
          reinterpret_cast<const char*>(requests) + i * requests->struct_size),
      &copy);
  return copy;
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

  std::vector<ItemEnd> outcomes;

 private:
  std::mutex mutex_;
  WakeUp* waiter_ = nullptr;
  std::vector<size_t> ended_;
};

struct AwaitedItem : Operation {
  AwaitedItem(kv::Request&& r, std::shared_ptr<EndedItems> e, size_t i)
      : Operation(std::move(r)), ended(std::move(e)), index(i) {}
  void Finished() override {
    ended->outcomes[index] = ItemEnd(this);
    ended->Add(index);
  }
  bool IsWaitedFor() const override { return true; }

  const std::shared_ptr<EndedItems> ended;
  const size_t index;
};

int RunBatch(kv739_client* handle, Items items, bool complete, size_t count,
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
    kv::BatchRun order = PlanBatch(count, items);
    const Instant deadline = client->DeadlineIn(timeout_ms);
    while (!order.done()) {
      std::vector<size_t> next;
      while (const std::optional<size_t> i = order.Next()) next.push_back(*i);
      // One allocation costs much less than one for each item.
      const auto block =
          std::make_shared_for_overwrite<std::optional<AwaitedItem>[]>(
              next.size());
      Wave wave;
      for (ptrdiff_t n = 0; const size_t i : next) {
        kv::Request request;
        std::string invalid = MakeItem(items(i), &request);
        AwaitedItem& item = block[n++].emplace(std::move(request), ended, i);
        item.deadline = deadline;
        wave.Add({block, &item}, std::move(invalid), order.Skipped(i));
      }
      for (const auto& item : std::move(wave).Submit(client.get())) {
        item->Finished();
      }
      for (const size_t i : ended->Take()) {
        ItemEnd& end = ended->outcomes[i];
        order.End(i, end.reason);
        codes[i] = end.code;
        if (results != nullptr) results[i] = end.result.release();
        end.result = nullptr;  // many values are much memory
      }
    }
    return Conclude(ended->outcomes);
  });
}

// ---- with a callback ----

// Lives until its callback was called: every item that has not ended holds it.
class AsyncBatch : public std::enable_shared_from_this<AsyncBatch> {
 public:
  // Copies the operations. What is wrong with one is the outcome of that one.
  AsyncBatch(Client* client, Items items, size_t count, Instant deadline,
             kv739_batch_callback done, void* context)
      : client_(client),
        deadline_(deadline),
        done_(done),
        context_(context),
        requests_(count),
        outcomes_(count),
        order_(PlanBatch(count, items)) {
    for (size_t i = 0; i < count; ++i) {
      outcomes_[i].message = MakeItem(items(i), &requests_[i]);
    }
  }

  void Run() {
    call_ = client_->BeginCall();
    StartNext();
  }

 private:
  struct Item : Operation {
    Item(kv::Request r, std::shared_ptr<AsyncBatch> b, size_t i)
        : Operation(std::move(r)), batch(std::move(b)), index(i) {}
    void Finished() noexcept override { batch->Ended(index, this); }

    const std::shared_ptr<AsyncBatch> batch;
    const size_t index;
  };

  // Once an item has started, only callbacks may use the order.
  void StartNext() {
    Wave wave;
    while (const std::optional<size_t> i = order_.Next()) {
      auto item = std::make_shared<Item>(std::move(requests_[*i]),
                                         shared_from_this(), *i);
      item->deadline = deadline_;
      wave.Add(std::move(item), std::move(outcomes_[*i].message),
               order_.Skipped(*i));
    }
    for (auto& item : std::move(wave).Submit(client_)) {
      client_->Deliver(std::move(item));
    }
  }

  // Where callbacks run, so one after the other.
  void Ended(size_t i, Operation* item) {
    outcomes_[i] = ItemEnd(item);
    order_.End(i, outcomes_[i].reason);
    StartNext();
    if (order_.done()) CallBack();
  }

  void CallBack() {
    std::vector<int> codes;
    std::vector<const kv739_result*> pointers;
    const int code = Conclude(outcomes_);
    for (const ItemEnd& end : outcomes_) {
      codes.push_back(end.code);
      pointers.push_back(end.result.get());
    }
    done_(context_, code, codes.size(), codes.data(), pointers.data());
    client_->EndCall(call_);
  }

  Client* const client_;
  const Instant deadline_;
  const kv739_batch_callback done_;
  void* const context_;
  OpenCalls::Round call_ = 0;
  std::vector<kv::Request> requests_;
  std::vector<ItemEnd> outcomes_;
  kv::BatchRun order_;
};

int StartBatch(kv739_client* handle, Items items, bool complete, size_t count,
               int timeout_ms, kv739_batch_callback done, void* context) {
  return Guarded([&] {
    std::shared_ptr<Client> own;
    if (const int code = Enter(handle, timeout_ms, false, &own)) return code;
    if (done == nullptr) return Fail(KV739_E_INVALID, "the callback is NULL");
    if (!complete || count == 0) {
      return Fail(KV739_E_INVALID, "the batch is empty");
    }
    std::make_shared<AsyncBatch>(own.get(), items, count,
                                 own->DeadlineIn(timeout_ms), done, context)
        ->Run();
    return KV739_OK;
  });
}

}  // namespace
}  // namespace kv739::client

using namespace kv739::client;  // NOLINT: the names of this file

extern "C" {

int kv739_client_batch(kv739_client* client, const kv739_operation* operations,
                       size_t count, int timeout_ms, int* codes,
                       kv739_result** results) {
  const auto item = [&](size_t i) { return RequestOf(operations[i]); };
  return RunBatch(client, item, operations != nullptr, count, timeout_ms, codes,
                  results);
}

int kv739_client_batch_get(kv739_client* client, const kv739_slice* keys,
                           size_t count, int timeout_ms, int* codes,
                           kv739_result** results) {
  const auto item = [&](size_t i) {
    return RequestOf({KV739_GET, keys[i], {}, 0});
  };
  return RunBatch(client, item, keys != nullptr, count, timeout_ms, codes,
                  results);
}

int kv739_client_batch_put(kv739_client* client, const kv739_slice* keys,
                           const kv739_slice* values, size_t count,
                           int timeout_ms, int* codes, kv739_result** results) {
  const auto item = [&](size_t i) {
    return RequestOf({KV739_PUT, keys[i], values[i], 0});
  };
  return RunBatch(client, item, keys != nullptr && values != nullptr, count,
                  timeout_ms, codes, results);
}

int kv739_client_batch_async(kv739_client* client,
                             const kv739_operation* operations, size_t count,
                             int timeout_ms, kv739_batch_callback done,
                             void* context) {
  const auto item = [&](size_t i) { return RequestOf(operations[i]); };
  return StartBatch(client, item, operations != nullptr, count, timeout_ms,
                    done, context);
}

int kv739_client_execute_batch(kv739_client* client,
                               const kv739_request* requests, size_t count,
                               int timeout_ms, int* codes,
                               kv739_result** results) {
  if (results != nullptr) std::fill_n(results, count, nullptr);
  if (const int code =
          Guarded([&] { return CheckRequests(requests, count); })) {
    if (codes != nullptr) std::fill_n(codes, count, code);
    return code;
  }
  const auto item = [&](size_t i) { return RequestAt(requests, i); };
  return RunBatch(client, item, requests != nullptr, count, timeout_ms, codes,
                  results);
}

int kv739_client_execute_batch_async(kv739_client* client,
                                     const kv739_request* requests,
                                     size_t count, int timeout_ms,
                                     kv739_batch_callback done, void* context) {
  if (const int code =
          Guarded([&] { return CheckRequests(requests, count); })) {
    return code;
  }
  const auto item = [&](size_t i) { return RequestAt(requests, i); };
  return StartBatch(client, item, requests != nullptr, count, timeout_ms, done,
                    context);
}

}  // extern "C"

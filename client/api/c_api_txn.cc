// The calls of lib739kv.h that build transactions, and the loop around them.
#include <chrono>
#include <memory>
#include <new>
#include <optional>
#include <random>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "client/api/errors.h"
#include "client/api/handle.h"
#include "client/api/requests.h"
#include "client/runtime/now.h"
#include "kv/request/update.h"

struct kv739_txn {
  kv739::kv::Transaction transaction;
  kv739::client::Outcome error;  // the first one
  kv739::kv::Update update;      // if it has the gets of an update
  uint64_t holder = 0;           // if it is the commit of an update
};

namespace kv739::client {
namespace {

// Each key needs two comparisons.
static_assert(2 * size_t{KV739_MAX_TRANSACT_KEYS} == kv::kMaxTransactionSteps);

int NoTransaction() { return Fail(KV739_E_INVALID, "the transaction is NULL"); }

// Remembers the error of the call that has just tried to add to `list`.
int NoteAddition(kv739_txn* txn, int code, const char* list, size_t position) {
  if (code == KV739_OK) return code;
  if (txn->error.code == KV739_OK) txn->error.code = code;
  return Guarded([&] {
    std::string message =
        absl::StrCat(list, "[", position, "]: ", kv739_last_error());
    if (txn->error.message.empty()) txn->error.message = message;
    return Fail(code, std::move(message));
  });
}

int AddComparison(kv739_txn* txn, kv::Comparison::Kind kind, kv739_slice key,
                  uint64_t number = 0, kv739_slice value = {}) {
  if (txn == nullptr) return NoTransaction();
  std::vector<kv::Comparison>& list = txn->transaction.comparisons;
  const int added = Guarded([&] {
    kv::Comparison comparison = {.kind = kind, .number = number};
    if (const int code = CopyBytes(key.data, key.length, kv::kMaxKeyBytes,
                                   "key", &comparison.key)) {
      return code;
    }
    if (const int code = CopyBytes(value.data, value.length, kv::kMaxValueBytes,
                                   "value", &comparison.value)) {
      return code;
    }
    list.push_back(std::move(comparison));
    return KV739_OK;
  });
  return NoteAddition(txn, added, "if", list.size());
}

int AddStep(kv739_txn* txn, kv::Branch branch, const kv739_request* request) {
  if (txn == nullptr) return NoTransaction();
  std::vector<kv::Step>& list = txn->transaction.branches[branch];
  const int added = Guarded([&] {
    kv::Request made;
    if (const int code = ReadRequest(request, &made)) return code;
    if (made.stale) {
      return Fail(KV739_E_INVALID,
                  "a get in a transaction cannot be stale or a session read");
    }
    list.push_back(std::move(static_cast<kv::Step&>(made)));
    return KV739_OK;
  });
  return NoteAddition(txn, added, kv::NameOf(branch), list.size());
}

int AddKeysToRead(const kv739_slice* keys, size_t count, kv739_txn* reads) {
  if (count == 0 || count > KV739_MAX_TRANSACT_KEYS) {
    return Fail(KV739_E_INVALID,
                absl::StrCat("there are ", count, " keys to read; there must ",
                             "be 1 to ", KV739_MAX_TRANSACT_KEYS));
  }
  if (keys == nullptr) return Fail(KV739_E_INVALID, "the keys are NULL");
  std::vector<kv::Step>& gets = reads->transaction.branches[kv::kThen];
  for (size_t n = 0; n < count; ++n) {
    if (const int code =
            CopyBytes(keys[n].data, keys[n].length, kv::kMaxKeyBytes, "key",
                      &gets.emplace_back().key)) {
      return code;
    }
  }
  return KV739_OK;
}

int CheckUpdateTime(const kv739_txn& reads, Instant start, Instant deadline) {
  const absl::Status status = reads.update.CheckTime(start, deadline);
  return status.ok() ? KV739_OK
                     : Fail(KV739_E_TIMEOUT, std::string(status.message()));
}

// Returns the milliseconds until the next attempt, or an error.
int PauseAfterConflict(kv739_txn* reads, Instant deadline) {
  thread_local std::minstd_rand random{std::random_device()()};
  const Instant now = Now();
  const Instant pause = reads->update.Pause(now, deadline, random(),
                                            absl::ToUnixMillis(absl::Now()));
  if (const int code = CheckUpdateTime(*reads, now + pause, deadline)) {
    return code;
  }
  return static_cast<int>(pause / kMillisecond);
}

void GuardCommit(kv739_txn* reads, kv::Update::Expiries expiries,
                 kv739_txn* commit) {
  reads->update.Guard(expiries, Now(), &commit->transaction);
  commit->holder = reads->update.holder();
}

// Nobody waits for the result, because a reservation also expires.
void GiveUpTurn(Client* client, const kv739_txn& reads) {
  constexpr int kTimeoutMs = 250;
  std::optional<kv::Request> release = reads.update.Release();
  if (!release) return;
  const auto operation = std::make_shared<SyncOperation>(*std::move(release));
  operation->background = true;
  operation->deadline = client->DeadlineIn(kTimeoutMs);
  client->Submit(operation);
}

// kv739_client_transact, except that *last is set by every transaction.
int Transact(Client* client, kv739_txn* reads, kv739_compute_callback compute,
             void* context, Instant deadline,
             std::unique_ptr<kv739_result>* last) {
  const auto send = [&](const kv739_txn* txn) {
    kv::Request request;
    if (const int code = ReadRequest(txn, &request)) return code;
    if (const int code = CheckUpdateTime(*reads, Now(), deadline)) return code;
    const auto operation = std::make_shared<SyncOperation>(std::move(request));
    operation->deadline = deadline;
    client->SubmitAndWait(operation);
    kv739_result* result = nullptr;
    const int code = Collect(operation.get(), &result);
    last->reset(result);
    return code;
  };
  while (true) {
    if (const int code = send(reads); code < 0) return code;
    if (const int code = kv739_update_read(reads, last->get())) return code;
    kv739_txn txn;
    if (compute(context, last->get(), &txn) != 0) return 1;
    if (txn.error.code != KV739_OK) return Report(txn.error);
    const size_t steps = txn.transaction.branches[kv::kThen].size();
    if (txn.transaction.size() != steps) {
      return Fail(KV739_E_INVALID,
                  "the compute callback may add only `then` operations; to "
                  "depend on a key, add it to the keys to read");
    }
    **last = {};
    if (steps == 0) {
      GiveUpTurn(client, *reads);
      return KV739_OK;
    }
    GuardCommit(reads, kv::Update::Expiries::kAll, &txn);
    if (const int code = send(&txn); code <= 0) return code;
    const int pause_ms = PauseAfterConflict(reads, deadline);
    if (pause_ms < 0) return pause_ms;
    if (pause_ms > 0 &&
        !client->PauseFor(std::chrono::milliseconds(pause_ms))) {
      return Report(ClientClosed());
    }
  }
}

}  // namespace

int ReadRequest(const kv739_txn* from, kv::Request* request) {
  if (from == nullptr) return NoTransaction();
  if (from->error.code != KV739_OK) return Report(from->error);
  absl::StatusOr<kv::Request> made = kv::TransactionRequest(from->transaction);
  if (!made.ok()) {
    return Fail(KV739_E_INVALID, std::string(made.status().message()));
  }
  *request = *std::move(made);
  from->update.Reserve(request);
  kv::Update::EndTurn(from->holder, request);
  return KV739_OK;
}

}  // namespace kv739::client

using namespace kv739::client;  // NOLINT: the names of this file
using ComparisonKind = kv739::kv::Comparison::Kind;

extern "C" {

kv739_txn* kv739_txn_new(void) { return new (std::nothrow) kv739_txn; }

void kv739_txn_free(kv739_txn* txn) { delete txn; }

int kv739_txn_if_version(kv739_txn* txn, const void* key, size_t key_length,
                         uint64_t version) {
  return AddComparison(txn, ComparisonKind::kVersion, {key, key_length},
                       version);
}

int kv739_txn_if_value(kv739_txn* txn, const void* key, size_t key_length,
                       const void* value, size_t value_length) {
  return AddComparison(txn, ComparisonKind::kValue, {key, key_length}, 0,
                       {value, value_length});
}

int kv739_txn_if_expiry(kv739_txn* txn, const void* key, size_t key_length,
                        uint64_t expiry) {
  return AddComparison(txn, ComparisonKind::kExpiry, {key, key_length}, expiry);
}

int kv739_txn_if_absent(kv739_txn* txn, const void* key, size_t key_length) {
  return AddComparison(txn, ComparisonKind::kAbsent, {key, key_length});
}

int kv739_txn_if_present(kv739_txn* txn, const void* key, size_t key_length) {
  return AddComparison(txn, ComparisonKind::kPresent, {key, key_length});
}

int kv739_txn_then(kv739_txn* txn, const kv739_request* request) {
  return AddStep(txn, kv739::kv::kThen, request);
}

int kv739_txn_else(kv739_txn* txn, const kv739_request* request) {
  return AddStep(txn, kv739::kv::kElse, request);
}

int kv739_client_transact(kv739_client* client, const kv739_slice* keys,
                          size_t count, kv739_compute_callback compute,
                          void* context, int timeout_ms,
                          kv739_result** result) {
  return Guarded([&] {
    if (result != nullptr) *result = nullptr;
    std::shared_ptr<Client> own;
    if (const int code = Enter(client, timeout_ms, true, &own)) return code;
    if (compute == nullptr) {
      return Fail(KV739_E_INVALID, "the callback is NULL");
    }
    kv739_txn reads;
    if (const int code = AddKeysToRead(keys, count, &reads)) return code;
    std::unique_ptr<kv739_result> last;
    const int code = Transact(own.get(), &reads, compute, context,
                              own->DeadlineIn(timeout_ms), &last);
    if (code != KV739_OK) GiveUpTurn(own.get(), reads);
    if (code == KV739_OK && result != nullptr) *result = last.release();
    return code;
  });
}

int kv739_update_read(kv739_txn* reads, const kv739_result* values) {
  return Guarded([&] {
    if (reads == nullptr) return NoTransaction();
    const auto& gets = reads->transaction.branches[kv739::kv::kThen];
    if (values == nullptr || values->steps.size() != gets.size()) {
      return Fail(KV739_E_INVALID, "the result does not match the gets");
    }
    std::vector<kv739::kv::Update::Read> all;
    all.reserve(gets.size());
    for (size_t n = 0; n < gets.size(); ++n) {
      const kv739_result& value = values->steps[n];
      all.push_back({gets[n].key, value.version, value.expiry});
    }
    reads->update.SetReads(std::move(all), Now());
    return KV739_OK;
  });
}

int kv739_update_guard(kv739_txn* reads, kv739_txn* txn) {
  return Guarded([&] {
    if (reads == nullptr || txn == nullptr) return NoTransaction();
    GuardCommit(reads, kv739::kv::Update::Expiries::kThoseThatFit, txn);
    return KV739_OK;
  });
}

int kv739_update_pause(kv739_txn* reads, int left_ms) {
  return Guarded([&] {
    if (reads == nullptr) return NoTransaction();
    return PauseAfterConflict(reads, Now() + left_ms * kMillisecond);
  });
}

void kv739_update_cancel(kv739_client* client, const kv739_txn* reads) {
  Guarded([&] {
    if (reads == nullptr || reads->update.holder() == 0) return KV739_OK;
    std::shared_ptr<Client> own;
    if (const int code = Enter(client, 0, false, &own)) return code;
    GiveUpTurn(own.get(), *reads);
    return KV739_OK;
  });
}

}  // extern "C"

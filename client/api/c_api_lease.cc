// The leases and locks of lib739kv.h.
#include <algorithm>
#include <memory>
#include <string>
#include <utility>

#include "client/api/errors.h"
#include "client/api/handle.h"
#include "client/api/requests.h"
#include "client/coordination/lease.h"
#include "client/coordination/lock.h"

// Every call takes its own reference, as for kv739_client.
struct kv739_lease {
  std::shared_ptr<kv739::client::Lease> lease;
  std::shared_ptr<kv739::client::Client> client;
};

struct kv739_lock {
  std::shared_ptr<kv739::client::Lock> lock;
  std::shared_ptr<kv739::client::Client> client;
};

namespace kv739::client {
namespace {

// The deletes end before the wait for them does, since their errors say more.
constexpr Instant kReleaseGrace = 20 * kMillisecond;

Lease::OnLost LostCallback(kv739_lost_callback lost, void* context) {
  if (lost == nullptr) return nullptr;
  return [lost, context](const std::string& reason) {
    lost(context, reason.c_str());
  };
}

int MakePut(int kind, kv739_slice key, kv739_slice value, kv::Request* put) {
  return MakeRequest(RequestOf({kind, key, value}), put);
}

int EnterLease(kv739_lease* lease, int timeout_ms, bool synchronous,
               std::shared_ptr<Lease>* own) {
  if (lease == nullptr) return Fail(KV739_E_INVALID, "the lease is NULL");
  *own = lease->lease;
  return CheckUse(lease->client.get(), timeout_ms, synchronous);
}

// Runs `callback` as the end of an asynchronous call; see kv739_flush.
void EndAsCallback(const std::shared_ptr<Client>& client, OpenCalls::Round call,
                   Task callback) {
  RunAsCallback(client.get(),
                [client, call, callback = std::move(callback)]() mutable {
                  callback();
                  client->EndCall(call);
                });
}

int PutAsync(const kv739_lease& handle, Lease* lease, kv::Request put,
             int timeout_ms, kv739_callback done, void* context) {
  const std::shared_ptr<Client> client = handle.client;
  const OpenCalls::Round call = client->BeginCall();
  const int code = Report(lease->Put(
      std::move(put), timeout_ms,
      [client, call, done, context](Operation& ended) {
        Outcome outcome = OutcomeOf(ended);
        auto result = outcome.code < 0 ? nullptr : MakeResult(&ended);
        EndAsCallback(client, call,
                      [done, context, outcome, result = std::move(result)] {
                        done(context, Report(outcome), result.get());
                      });
      }));
  if (code != KV739_OK) client->EndCall(call);
  return code;
}

// What closing a lease and releasing a lock have in common.

void EndHold(const kv739_lease& handle, Instant deadline,
             Lease::OnClosed done) {
  handle.lease->Close(deadline,
                      [done = std::move(done)](Outcome outcome) mutable {
                        outcome.code = std::min(outcome.code, KV739_OK);
                        done(std::move(outcome));
                      });
}

void EndHold(const kv739_lock& handle, Instant deadline, Lease::OnClosed done) {
  handle.lock->Release(deadline, std::move(done));
}

// Frees the handle whatever it returns, except in a forked child, where its
// memory cannot be trusted. `done` is called only after KV739_OK.
template <typename Handle>
int EndAndFree(Handle* handle, int timeout_ms, Lease::OnClosed done) {
  const std::shared_ptr<Client> client = handle->client;
  int code = CheckUse(client.get(), timeout_ms, false);
  if (code == KV739_E_FORKED) return code;
  if (code == KV739_OK && client->closed()) code = Report(ClientClosed());
  if (code != KV739_OK) {
    timeout_ms = 0;
    done = [](const Outcome&) {};
  }
  const std::unique_ptr<Handle> owned(handle);
  EndHold(*owned, client->DeadlineIn(timeout_ms), std::move(done));
  return code;
}

template <typename Handle>
int EndAsync(Handle* handle, int timeout_ms, kv739_callback done,
             void* context) {
  const std::shared_ptr<Client> client = handle->client;
  if (client->Forked()) return CheckUse(client.get(), 0, false);
  const OpenCalls::Round call = client->BeginCall();
  const int code =
      EndAndFree(handle, timeout_ms,
                 [client, call, done, context](const Outcome& outcome) {
                   EndAsCallback(client, call, [done, context, outcome] {
                     if (done != nullptr)
                       done(context, Report(outcome), nullptr);
                   });
                 });
  if (code != KV739_OK) client->EndCall(call);
  return code;
}

template <typename Handle>
int EndAndWait(Handle* handle, int timeout_ms) {
  if (handle == nullptr) return KV739_OK;
  if (Client::InCallback()) {
    return EndAsync(handle, timeout_ms, nullptr, nullptr);
  }
  struct Awaited {
    WakeUp ended;
    Outcome outcome;
  };
  const auto awaited = std::make_shared<Awaited>();
  const Instant deadline = handle->client->DeadlineIn(timeout_ms);
  if (const int code =
          EndAndFree(handle, timeout_ms, [awaited](const Outcome& outcome) {
            awaited->outcome = outcome;
            awaited->ended.Give();
          })) {
    return code;
  }
  awaited->ended.Wait(deadline + kReleaseGrace);
  if (awaited->ended.given()) return Report(awaited->outcome);
  return Fail(
      KV739_E_UNKNOWN,
      "deadline exceeded; the key may exist until its time to live ends");
}

}  // namespace
}  // namespace kv739::client

using namespace kv739::client;  // NOLINT: the names of this file

extern "C" {

int kv739_lease_open(kv739_client* client, int64_t ttl_ms,
                     kv739_lost_callback lost, void* context,
                     kv739_lease** lease) {
  return Guarded([&] {
    if (lease == nullptr) return Fail(KV739_E_INVALID, "`lease` is NULL");
    *lease = nullptr;
    std::shared_ptr<Client> own;
    if (const int code = Enter(client, 0, false, &own)) return code;
    if (const int code = Report(CheckLeaseTtl(ttl_ms))) return code;
    auto opened = Lease::Open(own, ttl_ms, LostCallback(lost, context));
    if (opened == nullptr) return Report(ClientClosed());
    *lease = new kv739_lease{std::move(opened), own};
    return KV739_OK;
  });
}

int kv739_lease_put(kv739_lease* lease, const void* key, size_t key_length,
                    const void* value, size_t value_length, int timeout_ms,
                    kv739_result** result) {
  return Guarded([&] {
    if (result != nullptr) *result = nullptr;
    std::shared_ptr<Lease> own;
    kv739::kv::Request put;
    if (const int code = EnterLease(lease, timeout_ms, true, &own)) return code;
    if (const int code = MakePut(KV739_SET, {key, key_length},
                                 {value, value_length}, &put)) {
      return code;
    }
    const auto awaited =
        std::make_shared<SyncOperation>(kv739::kv::Request(put));
    if (const int code = Report(
            own->Put(std::move(put), timeout_ms, [awaited](Operation& ended) {
              awaited->result = std::move(ended.result);
              awaited->server = ended.server;
              awaited->Finished();
            }))) {
      return code;
    }
    awaited->Wait();
    return Collect(awaited.get(), result);
  });
}

int kv739_lease_put_async(kv739_lease* lease, const void* key,
                          size_t key_length, const void* value,
                          size_t value_length, int timeout_ms,
                          kv739_callback done, void* context) {
  return Guarded([&] {
    std::shared_ptr<Lease> own;
    kv739::kv::Request put;
    if (const int code = EnterLease(lease, timeout_ms, false, &own))
      return code;
    if (done == nullptr) return Fail(KV739_E_INVALID, "the callback is NULL");
    if (const int code = MakePut(KV739_SET, {key, key_length},
                                 {value, value_length}, &put)) {
      return code;
    }
    return PutAsync(*lease, own.get(), std::move(put), timeout_ms, done,
                    context);
  });
}

int kv739_lease_detach(kv739_lease* lease, const void* key, size_t key_length) {
  return Guarded([&] {
    std::shared_ptr<Lease> own;
    std::string name;
    if (const int code = EnterLease(lease, 0, false, &own)) return code;
    if (const int code =
            CopyBytes(key, key_length, KV739_MAX_KEY, "key", &name)) {
      return code;
    }
    return own->Detach(name) ? 0 : 1;
  });
}

int kv739_lease_lost(kv739_lease* lease) {
  if (lease == nullptr || lease->client->Forked()) return 1;
  const std::shared_ptr<Lease> own = lease->lease;
  return Guarded([&] { return own->IsLost() ? 1 : 0; }) == 0 ? 0 : 1;
}

int kv739_lease_close(kv739_lease* lease, int timeout_ms) {
  return Guarded([&] { return EndAndWait(lease, timeout_ms); });
}

int kv739_lease_close_async(kv739_lease* lease, int timeout_ms,
                            kv739_callback done, void* context) {
  return Guarded([&] {
    if (lease == nullptr) return Fail(KV739_E_INVALID, "the lease is NULL");
    return EndAsync(lease, timeout_ms, done, context);
  });
}

int kv739_lock_begin(kv739_client* client, const void* key, size_t key_length,
                     const void* value, size_t value_length, int64_t ttl_ms,
                     int wait_ms, kv739_callback done, kv739_lost_callback lost,
                     void* context, kv739_lock** lock) {
  return Guarded([&] {
    if (lock == nullptr) return Fail(KV739_E_INVALID, "`lock` is NULL");
    *lock = nullptr;
    std::shared_ptr<Client> own;
    Lock::Options options = {.ttl_ms = ttl_ms,
                             .on_lost = LostCallback(lost, context)};
    if (const int code = Enter(client, 0, false, &own)) return code;
    if (const int code = Report(CheckLeaseTtl(ttl_ms))) return code;
    if (const int code = Report(EndOfWait(wait_ms, &options.wait_until))) {
      return code;
    }
    if (const int code = MakePut(KV739_PUT, {key, key_length},
                                 {value, value_length}, &options.put)) {
      return code;
    }
    if (done != nullptr) {
      options.on_outcome = [done, context](Outcome outcome) {
        done(context, Report(std::move(outcome)), nullptr);
      };
    }
    const auto begun = std::make_shared<Lock>(own, std::move(options));
    *lock = new kv739_lock{begun, own};  // before `done` can run
    if (begun->Begin()) return KV739_OK;
    delete std::exchange(*lock, nullptr);
    return Report(ClientClosed());
  });
}

int kv739_lock_wait(kv739_lock* lock, int wait_ms) {
  return Guarded([&] {
    if (lock == nullptr) return Fail(KV739_E_INVALID, "the lock is NULL");
    const std::shared_ptr<Lock> own = lock->lock;
    Instant until = 0;
    if (const int code = CheckWaitUse(lock->client.get(), wait_ms, &until)) {
      return code;
    }
    return Report(own->Wait(until));
  });
}

int kv739_lock_acquire(kv739_client* client, const void* key, size_t key_length,
                       const void* value, size_t value_length, int64_t ttl_ms,
                       int wait_ms, kv739_lost_callback lost, void* context,
                       kv739_lock** lock) {
  return Guarded([&] {
    if (lock != nullptr) *lock = nullptr;
    std::shared_ptr<Client> own;
    if (const int code = Enter(client, 0, true, &own)) return code;
    if (const int code =
            kv739_lock_begin(client, key, key_length, value, value_length,
                             ttl_ms, wait_ms, nullptr, lost, context, lock)) {
      return code;
    }
    const int code = kv739_lock_wait(*lock, KV739_FOREVER);
    // Without the lock, there is nothing to release.
    if (code != 0) delete std::exchange(*lock, nullptr);
    return code;
  });
}

uint64_t kv739_lock_token(kv739_lock* lock) {
  return lock == nullptr ? 0 : lock->lock->token();
}

int kv739_lock_lost(kv739_lock* lock) {
  if (lock == nullptr || lock->client->Forked()) return 1;
  const std::shared_ptr<Lock> own = lock->lock;
  return Guarded([&] { return own->IsHeld() ? 0 : 1; }) == 0 ? 0 : 1;
}

int kv739_lock_release(kv739_lock* lock, int timeout_ms) {
  return Guarded(
      [&] { return lock == nullptr ? 1 : EndAndWait(lock, timeout_ms); });
}

int kv739_lock_release_async(kv739_lock* lock, int timeout_ms,
                             kv739_callback done, void* context) {
  return Guarded([&] {
    if (lock == nullptr) return Fail(KV739_E_INVALID, "the lock is NULL");
    return EndAsync(lock, timeout_ms, done, context);
  });
}

}  // extern "C"

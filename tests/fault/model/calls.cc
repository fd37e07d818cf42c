#include "tests/fault/model/calls.h"

#include <utility>

#include "absl/strings/str_cat.h"

namespace kv739::test {

absl::Status StatusOfCall(const char* call, int code) {
  if (code >= 0) return absl::OkStatus();
  return absl::Status(
      code == KV739_E_GONE ? absl::StatusCode::kOutOfRange
                           : absl::StatusCode::kUnavailable,
      absl::StrCat(call, ": ", kv739_strerror(code), ": ", kv739_last_error()));
}

Txn& Txn::IfVersion(const std::string& key, uint64_t version) {
  kv739_txn_if_version(handle_.get(), key.data(), key.size(), version);
  return *this;
}

Txn& Txn::Then(int action, const std::string& key, const std::string& value) {
  kv739_request request = {};
  request.struct_size = sizeof request;
  request.action = action;
  request.key = {key.data(), key.size()};
  if (!value.empty()) request.value = {value.data(), value.size()};
  kv739_txn_then(handle_.get(), &request);
  return *this;
}

absl::StatusOr<Committed> Txn::Commit(kv739_client* client) const {
  kv739_result* result = nullptr;
  const int code = kv739_client_commit(client, handle_.get(), 0, &result);
  KV739_RETURN_IF_FAILED(StatusOfCall("commit", code));
  Committed committed;
  committed.succeeded = code == 0;
  for (size_t i = 0; i < kv739_result_count(result); ++i) {
    const kv739_result* step = kv739_result_at(result, i);
    committed.steps.push_back({kv739_result_found(step) == 1,
                               kv739_result_value(step, nullptr),
                               kv739_result_version(step)});
  }
  kv739_result_free(result);
  return committed;
}

absl::StatusOr<WatchHandle> WatchHandle::Open(kv739_client* client,
                                              const std::string& prefix,
                                              int flags,
                                              const std::string& cursor) {
  kv739_watch* handle = nullptr;
  KV739_RETURN_IF_FAILED(StatusOfCall(
      "opening a watch", kv739_watch_open(client, prefix.data(), prefix.size(),
                                          flags, cursor.c_str(), 0, &handle)));
  return WatchHandle(handle);
}

absl::StatusOr<std::optional<Change>> WatchHandle::Next(int wait_ms) {
  kv739_event* event = nullptr;
  const int code = kv739_watch_next(handle_.get(), wait_ms, &event);
  KV739_RETURN_IF_FAILED(StatusOfCall("watch", code));
  std::optional<Change> change;
  if (code == KV739_PENDING) return change;
  change =
      Change{kv739_event_type(event), kv739_event_key(event, nullptr),
             kv739_event_value(event, nullptr), kv739_event_version(event)};
  kv739_event_free(event);
  return change;
}

absl::StatusOr<Change> WatchHandle::Await() {
  auto change = Next(kAwaitMs);
  if (!change.ok()) return change.status();
  if (!*change) return absl::DeadlineExceededError("an event did not arrive");
  return **std::move(change);
}

absl::Status SetWithTtl(kv739_client* client, const std::string& key,
                        const std::string& value, int64_t ttl_ms,
                        uint64_t* version) {
  kv739_result* result = nullptr;
  KV739_RETURN_IF_FAILED(StatusOfCall(
      "set", kv739_client_set_ttl(client, key.data(), key.size(), value.data(),
                                  value.size(), ttl_ms, 0, &result)));
  if (version != nullptr) *version = kv739_result_version(result);
  kv739_result_free(result);
  return absl::OkStatus();
}

}  // namespace kv739::test

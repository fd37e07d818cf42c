// The watches of lib739kv.h.
#include <memory>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "client/api/errors.h"
#include "client/api/handle.h"
#include "client/coordination/watch_reader.h"

// Every call takes its own reference, as for kv739_client.
struct kv739_watch {
  std::shared_ptr<kv739::client::WatchReader> reader;
};

namespace kv739::client {
namespace {

constexpr int EventTypeOf(kv::WatchEvent::Kind kind) {
  return static_cast<int>(kind) + 1;
}
static_assert(EventTypeOf(kv::WatchEvent::Kind::kPut) == KV739_EVENT_PUT);
static_assert(EventTypeOf(kv::WatchEvent::Kind::kReset) == KV739_EVENT_RESET);

// The first request ends before the wait for the start does, since its error
// says more than a timeout.
constexpr Instant kStartGrace = 20 * kMillisecond;

int ReadWatchOptions(kv739_slice prefix, int flags, const char* cursor,
                     kv::WatchOptions* options) {
  constexpr int kAllFlags = KV739_WATCH_KEY | KV739_WATCH_LIST |
                            KV739_WATCH_RELIST | KV739_WATCH_NOWAIT;
  if ((flags & ~kAllFlags) != 0) {
    return Fail(KV739_E_INVALID, absl::StrCat("unknown watch flags: ", flags));
  }
  options->exact = (flags & KV739_WATCH_KEY) != 0;
  options->list = (flags & KV739_WATCH_LIST) != 0;
  options->relist = (flags & KV739_WATCH_RELIST) != 0;
  if (cursor != nullptr) options->cursor = cursor;
  return CopyBytes(prefix.data, prefix.length, kv::kMaxKeyBytes,
                   options->exact ? "key" : "prefix", &options->prefix);
}

int AwaitStart(WatchReader* reader, Instant deadline) {
  const int code = Report(reader->WaitForStart(deadline + kStartGrace));
  return code != KV739_PENDING
             ? code
             : Fail(KV739_E_TIMEOUT,
                    "deadline exceeded before the watch had started");
}

int EnterWatch(kv739_watch* watch, int wait_ms,
               std::shared_ptr<WatchReader>* reader, Instant* until) {
  if (watch == nullptr) return Fail(KV739_E_INVALID, "the watch is NULL");
  *reader = watch->reader;
  return CheckWaitUse((*reader)->client(), wait_ms, until);
}

// Null for NULL, and in a forked child, where its locks cannot be trusted.
std::shared_ptr<WatchReader> UsableReader(kv739_watch* watch) {
  return watch == nullptr || watch->reader->client()->Forked() ? nullptr
                                                               : watch->reader;
}

}  // namespace
}  // namespace kv739::client

using namespace kv739::client;  // NOLINT: the names of this file

extern "C" {

int kv739_watch_open(kv739_client* client, const void* prefix,
                     size_t prefix_length, int flags, const char* cursor,
                     int timeout_ms, kv739_watch** watch) {
  return Guarded([&] {
    if (watch == nullptr) return Fail(KV739_E_INVALID, "`watch` is NULL");
    *watch = nullptr;
    const bool waits = (flags & KV739_WATCH_NOWAIT) == 0;
    std::shared_ptr<Client> own;
    kv739::kv::WatchOptions options;
    if (const int code = Enter(client, timeout_ms, waits, &own)) return code;
    if (const int code = ReadWatchOptions({prefix, prefix_length}, flags,
                                          cursor, &options)) {
      return code;
    }
    const Instant deadline = own->DeadlineIn(timeout_ms);
    auto opened = OpenWatch(own, std::move(options), timeout_ms);
    if (!opened.ok()) {
      return Fail(KV739_E_INVALID, std::string(opened.status().message()));
    }
    auto reader = std::make_shared<WatchReader>(own, *std::move(opened));
    if (const int code = waits ? AwaitStart(reader.get(), deadline) : 0) {
      return code;
    }
    *watch = new kv739_watch{std::move(reader)};
    return KV739_OK;
  });
}

int kv739_watch_started(kv739_watch* watch, int wait_ms) {
  return Guarded([&] {
    std::shared_ptr<WatchReader> own;
    Instant until = 0;
    if (const int code = EnterWatch(watch, wait_ms, &own, &until)) return code;
    return Report(own->WaitForStart(until));
  });
}

int kv739_watch_next(kv739_watch* watch, int wait_ms, kv739_event** event) {
  return Guarded([&] {
    if (event == nullptr) return Fail(KV739_E_INVALID, "`event` is NULL");
    *event = nullptr;
    std::shared_ptr<WatchReader> own;
    Instant until = 0;
    if (const int code = EnterWatch(watch, wait_ms, &own, &until)) return code;
    auto next = std::make_unique<kv739_event>();
    int code = Report(own->Next(until, next.get()));
    if (code == KV739_OK) {
      code = CheckListedKey(next->key.size(), own->client()->max_listed_key());
    }
    if (code == KV739_OK) *event = next.release();
    return code;
  });
}

int kv739_watch_notify(kv739_watch* watch, kv739_ready_callback ready,
                       void* context) {
  return Guarded([&] {
    std::shared_ptr<WatchReader> own;
    Instant until = 0;
    if (const int code = EnterWatch(watch, 0, &own, &until)) return code;
    if (ready == nullptr) return Fail(KV739_E_INVALID, "the callback is NULL");
    return Report(own->Notify([ready, context] { ready(context); }));
  });
}

const char* kv739_watch_cursor(kv739_watch* watch) {
  thread_local std::string cursor;
  cursor.clear();
  Guarded([&] {
    if (const auto own = UsableReader(watch)) cursor = own->Cursor();
    return KV739_OK;
  });
  return cursor.c_str();
}

void kv739_watch_cancel(kv739_watch* watch) {
  Guarded([&] {
    if (const auto own = UsableReader(watch)) own->Cancel();
    return KV739_OK;
  });
}

void kv739_watch_close(kv739_watch* watch) {
  Guarded([&] {
    if (const auto own = UsableReader(watch)) {
      own->Close();
      delete watch;
    }
    return KV739_OK;
  });
}

void kv739_event_free(kv739_event* event) { delete event; }

int kv739_event_type(const kv739_event* event) {
  return event == nullptr ? 0 : EventTypeOf(event->kind);
}

}  // extern "C"

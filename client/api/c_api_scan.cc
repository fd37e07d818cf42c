// Scans: the handle-based calls of lib739kv.h.
#include <string.h>

#include <algorithm>
#include <memory>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "client/api/errors.h"
#include "client/api/handle.h"
#include "client/api/pages.h"
#include "client/api/requests.h"
#include "kv/base/types.h"
#include "kv/request/range.h"

namespace kv739::client {
namespace {

// More than a page of any server holds.
constexpr size_t kMaxPageKeys = 1 << 20;

void SetCursor(uint32_t slot, const std::string& from,
               kv739_scan_cursor* cursor) {
  *cursor = kv739_scan_cursor();
  cursor->slot = slot;
  cursor->from_length = static_cast<unsigned>(from.size());
  if (!from.empty()) memcpy(cursor->from, from.data(), from.size());
}

bool AtEnd(const kv739_scan_cursor& cursor) {
  return cursor.slot == kv::kSlotCount;
}

struct ScanArguments {
  const void* prefix;
  size_t prefix_length;
  size_t max_keys;
  int flags;
  const kv739_scan_cursor* cursor;

  int Make(kv::Request* request) const;
};

int ScanArguments::Make(kv::Request* request) const {
  if (cursor == nullptr) return Fail(KV739_E_INVALID, "the cursor is NULL");
  if (cursor->slot > kv::kSlotCount || cursor->from_length > KV739_MAX_KEY) {
    return Fail(KV739_E_INVALID,
                "the cursor is invalid; zero it or use kv739_scan_cursor_set");
  }
  if (prefix == nullptr && prefix_length > 0) {
    return Fail(KV739_E_INVALID, "the prefix is NULL");
  }
  if (prefix_length > KV739_MAX_KEY) {
    return Fail(KV739_E_INVALID,
                absl::StrCat("the prefix has ", prefix_length,
                             " bytes, the key limit is ", KV739_MAX_KEY));
  }
  if ((flags & ~(KV739_SCAN_KEYS_ONLY | KV739_SCAN_STALE)) != 0) {
    return Fail(KV739_E_INVALID, absl::StrCat("unknown scan flags in ", flags));
  }
  kv::ScanRequest scan;
  scan.slot = cursor->slot;
  scan.from.assign(cursor->from, cursor->from_length);
  if (prefix_length > 0) {
    scan.prefix.assign(static_cast<const char*>(prefix), prefix_length);
  }
  scan.max_keys = static_cast<uint32_t>(std::min(max_keys, kMaxPageKeys));
  scan.keys_only = (flags & KV739_SCAN_KEYS_ONLY) != 0;
  scan.short_position = true;
  *request =
      kv::ScanPageRequest(std::move(scan), (flags & KV739_SCAN_STALE) != 0);
  return KV739_OK;
}

}  // namespace
}  // namespace kv739::client

using namespace kv739::client;  // NOLINT: the names of this file

extern "C" {

int kv739_scan_cursor_set(kv739_scan_cursor* cursor, const void* key,
                          size_t key_length) {
  return Guarded([&] {
    if (cursor == nullptr) return Fail(KV739_E_INVALID, "the cursor is NULL");
    kv739::kv::Request request;
    if (const int code =
            MakeRequest(RequestOf({KV739_GET, {key, key_length}}), &request)) {
      return code;
    }
    // Clusters with another slot function go by the key alone.
    SetCursor(kv739::kv::HashSlotOf(request.key), request.key, cursor);
    return KV739_OK;
  });
}

void kv739_scan_result_free(kv739_scan_result* result) { delete result; }

size_t kv739_scan_result_count(const kv739_scan_result* result) {
  return result == nullptr ? 0 : result->page->entries.size();
}

int kv739_scan_result_more(const kv739_scan_result* result) {
  return result != nullptr && result->page->more ? 1 : 0;
}

void kv739_scan_result_cursor(const kv739_scan_result* result,
                              kv739_scan_cursor* cursor) {
  if (result == nullptr || cursor == nullptr || result->page->method) return;
  SetCursor(result->page->next_slot, result->page->next_from, cursor);
}

int kv739_client_scan(kv739_client* client, const void* prefix,
                      size_t prefix_length, size_t max_keys, int flags,
                      kv739_scan_cursor* cursor, int timeout_ms,
                      kv739_scan_result** result) {
  return Guarded([&] {
    if (result != nullptr) *result = nullptr;
    std::shared_ptr<Client> own;
    kv739::kv::Request request;
    if (const int code = Enter(client, timeout_ms, true, &own)) return code;
    const ScanArguments arguments{prefix, prefix_length, max_keys, flags,
                                  cursor};
    if (const int code = arguments.Make(&request)) return code;
    auto page = std::make_unique<kv739_scan_result>();
    page->page = std::make_shared<kv739::kv::ScanPage>();
    if (!AtEnd(*cursor)) {
      const auto done = RunSync(own.get(), std::move(request), timeout_ms);
      if (const int code = CollectPage(done.get(), own->max_listed_key())) {
        return code;
      }
      page->page = std::move(done->result.page);
    }
    kv739_scan_result_cursor(page.get(), cursor);
    if (result != nullptr) *result = page.release();
    return KV739_OK;
  });
}

int kv739_client_scan_async(kv739_client* client, const void* prefix,
                            size_t prefix_length, size_t max_keys, int flags,
                            const kv739_scan_cursor* cursor, int timeout_ms,
                            kv739_scan_callback done, void* context) {
  return Guarded([&] {
    std::shared_ptr<Client> own;
    kv739::kv::Request request;
    if (const int code = Enter(client, timeout_ms, false, &own)) return code;
    if (done == nullptr) return Fail(KV739_E_INVALID, "the callback is NULL");
    const ScanArguments arguments{prefix, prefix_length, max_keys, flags,
                                  cursor};
    if (const int code = arguments.Make(&request)) return code;
    if (AtEnd(*cursor)) {
      return Fail(KV739_E_INVALID, "the cursor is at the end");
    }
    return Start(own.get(),
                 std::make_shared<AsyncPage>(
                     std::move(request), own->max_listed_key(), done, context),
                 timeout_ms);
  });
}

}  // extern "C"

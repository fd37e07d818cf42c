// The calls of lib739kv.h that pass a whole batch or page as one buffer.
#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/string_view.h"
#include "client/api/errors.h"
#include "client/api/results.h"
#include "client/lib739kv.h"

namespace kv739::client {
namespace {

int MalformedPacking() {
  return Fail(KV739_E_INVALID, "the packed requests are malformed");
}

// The requests point into `data`.
int Unpack(const void* data, size_t length, std::vector<kv739_request>* out) {
  if (data == nullptr && length > 0) return MalformedPacking();
  absl::string_view rest(static_cast<const char*>(data), length);
  const auto take = [&rest](size_t size, kv739_slice* slice) {
    if (size > rest.size()) return false;
    *slice = {rest.data(), size};
    rest.remove_prefix(size);
    return true;
  };
  while (!rest.empty()) {
    kv739_packed_request head;
    kv739_slice bytes;
    if (!take(sizeof head, &bytes)) return MalformedPacking();
    std::memcpy(&head, bytes.data, sizeof head);
    kv739_request& request = out->emplace_back(
        kv739_request{sizeof request, head.action, head.stale, head.options});
    constexpr size_t kNumbersAt = offsetof(kv739_request, if_version);
    const size_t number_bytes = sizeof(uint64_t) * head.numbers;
    if (number_bytes > sizeof request - kNumbersAt ||
        !take(number_bytes, &bytes) || !take(head.key_length, &request.key) ||
        !take(head.value_length, &request.value)) {
      return MalformedPacking();
    }
    std::memcpy(reinterpret_cast<char*>(&request) + kNumbersAt, bytes.data,
                number_bytes);
  }
  return KV739_OK;
}

// Writes `count` items, and after all of them their keys and values.
class Packer {
 public:
  explicit Packer(size_t count) {
    result_->value.resize(count * sizeof(kv739_packed_item));
  }

  void Add(int code, bool found, const kv::Item& item,
           absl::string_view key = "") {
    std::string& out = result_->value;
    const bool is_collection = kv::IsCollection(item.type);
    kv739_packed_item packed = {
        .code = code,
        .flags = (found ? KV739_PACKED_FOUND : 0U) |
                 (item.is_hash() ? KV739_PACKED_HASH : 0U) |
                 (is_collection ? KV739_PACKED_COLLECTION : 0U),
        .version = item.version,
        .ttl_ms = static_cast<int64_t>(item.ttl_ms),
        .expiry = item.expiry,
        .key_at = out.size()};
    packed.value_at = out.append(key.data(), key.size()).size();
    is_collection ? out.append(kv::NameOf(item.type)) : out.append(item.value);
    packed.end = out.size();
    std::memcpy(out.data() + sizeof packed * added_++, &packed, sizeof packed);
  }
  std::unique_ptr<kv739_result> Take() { return std::move(result_); }

 private:
  std::unique_ptr<kv739_result> result_ = std::make_unique<kv739_result>();
  size_t added_ = 0;
};

std::unique_ptr<kv739_result> PackResults(size_t count, const int* codes,
                                          const kv739_result* const* results) {
  Packer packer(count);
  for (size_t i = 0; i < count; ++i) {
    const kv739_result* const result = results[i];
    result != nullptr ? packer.Add(codes[i], result->found, *result)
                      : packer.Add(codes[i], false, {});
  }
  return packer.Take();
}

struct PackedCallback {
  kv739_callback done;
  void* context;

  static void Call(void* self, int code, size_t count, const int* codes,
                   const kv739_result* const* results) {
    const std::unique_ptr<PackedCallback> own(
        static_cast<PackedCallback*>(self));
    own->done(own->context, code, PackResults(count, codes, results).get());
  }
};

}  // namespace
}  // namespace kv739::client

using namespace kv739::client;  // NOLINT: the names of this file

extern "C" {

int kv739_client_batch_packed(kv739_client* client, const void* requests,
                              size_t length, int timeout_ms,
                              kv739_result** packed) {
  return Guarded([&] {
    if (packed == nullptr) return Fail(KV739_E_INVALID, "`packed` is NULL");
    *packed = nullptr;
    std::vector<kv739_request> all;
    if (const int code = Unpack(requests, length, &all)) return code;
    constexpr int kNotRun = INT32_MAX;
    std::vector<int> codes(all.size(), kNotRun);
    std::vector<kv739_result*> results(all.size());
    const absl::Cleanup free_results = [&results] {
      for (kv739_result* result : results) kv739_result_free(result);
    };
    const int code =
        kv739_client_execute_batch(client, all.data(), all.size(), timeout_ms,
                                   codes.data(), results.data());
    if (code < 0 && (all.empty() || std::ranges::contains(codes, kNotRun))) {
      return code;
    }
    *packed = PackResults(all.size(), codes.data(), results.data()).release();
    return code;
  });
}

int kv739_client_batch_packed_async(kv739_client* client, const void* requests,
                                    size_t length, int timeout_ms,
                                    kv739_callback done, void* context) {
  return Guarded([&] {
    if (done == nullptr) return Fail(KV739_E_INVALID, "the callback is NULL");
    std::vector<kv739_request> all;
    if (const int code = Unpack(requests, length, &all)) return code;
    auto* const callback = new PackedCallback{done, context};
    const int code = kv739_client_execute_batch_async(
        client, all.data(), all.size(), timeout_ms, PackedCallback::Call,
        callback);
    if (code != KV739_OK) delete callback;
    return code;
  });
}

int kv739_scan_result_packed(const kv739_scan_result* page,
                             kv739_result** packed) {
  return Guarded([&] {
    if (packed == nullptr) return Fail(KV739_E_INVALID, "`packed` is NULL");
    *packed = nullptr;
    const size_t count = kv739_scan_result_count(page);
    Packer packer(count);
    for (size_t i = 0; i < count; ++i) {
      const auto& entry = page->page->entries[i];
      packer.Add(KV739_OK, true, entry, entry.key);
    }
    *packed = packer.Take().release();
    return KV739_OK;
  });
}

}  // extern "C"

#include <array>
#include <cstdint>
#include <cstring>
#include <utility>

#include "client/kv739.hpp"
#include "client/lib739kv.h"
#include "tests/benchmark/wide_driver/store.h"

namespace kv739::wide {
namespace {

constexpr int kTimeoutMs = 60'000;

int Must(int code) {
  if (code < 0) Fail(kv739_last_error());
  return code;
}

kv739_slice SliceOf(const std::string& text) {
  return {text.data(), text.size()};
}

std::vector<kv739_slice> SlicesOf(const Words& keys) {
  std::vector<kv739_slice> slices;
  for (const std::string& key : keys) slices.push_back(SliceOf(key));
  return slices;
}

size_t TakeValue(kv739_result* result) {
  size_t size = 0;
  kv739_result_value(result, &size);
  kv739_result_free(result);
  return size;
}

size_t TakeEntries(kv739_scan_result* page) {
  const size_t count = kv739_scan_result_count(page);
  kv739_scan_result_free(page);
  return count;
}

class ClassicStore final : public Store {
 public:
  size_t Get(const std::string& key) override {
    Must(kv739_get(key.c_str(), buffer_.data()));
    return std::strlen(buffer_.data());
  }
  void Put(const std::string& key, const std::string& value) override {
    Must(kv739_put(key.c_str(), value.c_str(), buffer_.data()));
  }

 private:
  std::array<char, KV739_MAX_CLASSIC_VALUE + 1> buffer_{};
};

class LibraryStore final : public Store {
 public:
  explicit LibraryStore(kv739_client* client) : client_(client) {}

  size_t Get(const std::string& key) override {
    kv739_result* result = nullptr;
    Must(
        kv739_client_get(client_, key.data(), key.size(), kTimeoutMs, &result));
    return TakeValue(result);
  }
  void Put(const std::string& key, const std::string& value) override {
    Must(kv739_client_put(client_, key.data(), key.size(), value.data(),
                          value.size(), kTimeoutMs, nullptr));
  }

  size_t GetMany(const Words& keys) override {
    std::vector<int> codes(keys.size());
    std::vector<kv739_result*> results(keys.size());
    Must(kv739_client_batch_get(client_, SlicesOf(keys).data(), keys.size(),
                                kTimeoutMs, codes.data(), results.data()));
    size_t bytes = 0;
    for (kv739_result* result : results) bytes += TakeValue(result);
    return bytes;
  }

  void PutMany(const Words& keys, const std::string& value) override {
    std::vector<kv739_operation> sets;
    for (const std::string& key : keys) {
      sets.push_back({KV739_SET, SliceOf(key), SliceOf(value), 0});
    }
    std::vector<int> codes(sets.size());
    Must(kv739_client_batch(client_, sets.data(), sets.size(), kTimeoutMs,
                            codes.data(), nullptr));
  }

  void Update(const Words& keys, const std::string& value) override {
    using Writes = std::pair<const Words&, const std::string&>;
    Writes writes(keys, value);
    const auto compute = [](void* context, const kv739_result* /*values*/,
                            kv739_txn* txn) {
      const Writes& all = *static_cast<Writes*>(context);
      for (const std::string& key : all.first) {
        const kv739_request put = {.struct_size = sizeof put,
                                   .action = KV739_ACTION_PUT,
                                   .key = SliceOf(key),
                                   .value = SliceOf(all.second)};
        kv739_txn_then(txn, &put);
      }
      return 0;
    };
    Must(kv739_client_transact(client_, SlicesOf(keys).data(), keys.size(),
                               compute, &writes, kTimeoutMs, nullptr));
  }

  size_t Range(const std::string& from, const std::string& to,
               size_t limit) override {
    kv739_scan_result* page = nullptr;
    Must(kv739_client_range(client_, from.data(), from.size(), to.data(),
                            to.size(), limit, 0, kTimeoutMs, &page));
    return TakeEntries(page);
  }

  size_t Count(const std::string& from, const std::string& to) override {
    uint64_t count = 0;
    Must(kv739_client_range_count(client_, from.data(), from.size(), to.data(),
                                  to.size(), 0, kTimeoutMs, &count));
    return count;
  }

  size_t Scan(const std::string& prefix) override {
    constexpr uint32_t kSlots = 4096;
    size_t count = 0;
    for (kv739_scan_cursor cursor{}; cursor.slot < kSlots;) {
      kv739_scan_result* page = nullptr;
      Must(kv739_client_scan(client_, prefix.data(), prefix.size(), 0, 0,
                             &cursor, kTimeoutMs, &page));
      count += TakeEntries(page);
    }
    return count;
  }

  void Watch(const std::string& prefix) override {
    Must(kv739_watch_open(client_, prefix.data(), prefix.size(), 0, nullptr,
                          kTimeoutMs, &watch_));
  }
  void AwaitEvent() override {
    kv739_event* event = nullptr;
    if (Must(kv739_watch_next(watch_, kTimeoutMs, &event)) != KV739_OK) {
      Fail("no event has arrived");
    }
    kv739_event_free(event);
  }

 private:
  kv739_client* const client_;
  kv739_watch* watch_ = nullptr;
};

}  // namespace

std::unique_ptr<Store> NewClassicStore(const std::string& address) {
  [[maybe_unused]] static const int kOnce = Must(kv739_init(address.c_str()));
  return std::make_unique<ClassicStore>();
}

std::unique_ptr<Store> NewLibraryStore(const std::string& address) {
  static Client client(address);
  return std::make_unique<LibraryStore>(client.handle());
}

}  // namespace kv739::wide

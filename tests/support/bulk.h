// Many keys with values that can be told from their number and a round.
#ifndef KV739_TESTS_SUPPORT_BULK_H_
#define KV739_TESTS_SUPPORT_BULK_H_

#include <algorithm>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "tests/support/process/client.h"

namespace kv739::test {

class Bulk {
 public:
  Bulk(Client& client, size_t value_bytes)
      : client_(client), value_bytes_(value_bytes) {}

  static std::string Key(int number) { return absl::StrCat("bulk/", number); }
  // Not to be compressed to nothing: every value differs.
  std::string Value(int number, int round) const {
    std::string value = absl::StrCat(round, "/", number, "/");
    uint64_t state = uint64_t(number) * 0x9E3779B97F4A7C15u + uint64_t(round);
    while (value.size() < value_bytes_) {
      state = state * 6364136223846793005u + 1442695040888963407u;
      value.push_back(static_cast<char>('a' + (state >> 59)));
    }
    return value;
  }

  // Puts keys [first, last). Tests count on a log entry for each, so it does
  // not use a batch.
  absl::Status Put(int first, int last, int round) {
    const kv739_callback done = [](void* status, int code,
                                   const kv739_result*) {
      if (code >= 0) return;
      *static_cast<absl::Status*>(status) =
          absl::UnavailableError(kv739_last_error());
    };
    for (int begin = first; begin < last; begin += kBatch) {
      absl::Status started;
      absl::Status ended;
      for (int i = begin; i < std::min(begin + kBatch, last); ++i) {
        const std::string key = Key(i);
        const std::string value = Value(i, round);
        done(&started,
             kv739_client_put_async(client_.handle(), key.data(), key.size(),
                                    value.data(), value.size(), kTimeoutMs,
                                    done, &ended),
             nullptr);
      }
      // Every callback comes by its timeout.
      done(&started, kv739_flush(client_.handle(), 2 * kTimeoutMs), nullptr);
      started.Update(ended);
      if (!started.ok()) return started;
    }
    return absl::OkStatus();
  }

  // Reads keys [first, last), which must all be there as of `round`.
  absl::Status Verify(int first, int last, int round) {
    for (int begin = first; begin < last; begin += kBatch) {
      const int end = std::min(begin + kBatch, last);
      std::vector<std::string> keys;
      for (int i = begin; i < end; ++i) keys.push_back(Key(i));
      const std::vector<kv739_slice> slices = Slices(keys);
      std::vector<int> codes(keys.size());
      std::vector<kv739_result*> results(keys.size(), nullptr);
      const int code =
          kv739_client_batch_get(client_.handle(), slices.data(), keys.size(),
                                 kTimeoutMs, codes.data(), results.data());
      absl::Status status;
      if (code < 0) status = absl::UnavailableError(kv739_last_error());
      for (int i = begin; i < end; ++i) {
        kv739_result* result = results[i - begin];
        if (status.ok()) {
          size_t length = 0;
          const char* value = kv739_result_value(result, &length);
          if (!kv739_result_found(result)) {
            status = absl::DataLossError(absl::StrCat(Key(i), " is missing"));
          } else if (std::string(value, length) != Value(i, round)) {
            status = absl::DataLossError(absl::StrCat(
                Key(i), " has a value of ", length,
                " bytes: ", std::string(value, std::min<size_t>(length, 30))));
          }
        }
        kv739_result_free(result);
      }
      if (!status.ok()) return status;
    }
    return absl::OkStatus();
  }

 private:
  static constexpr int kBatch = 1000;
  static constexpr int kTimeoutMs = 60'000;

  static std::vector<kv739_slice> Slices(const std::vector<std::string>& all) {
    std::vector<kv739_slice> slices;
    for (const std::string& s : all) slices.push_back({s.data(), s.size()});
    return slices;
  }

  Client& client_;
  const size_t value_bytes_;
};

}  // namespace kv739::test

#endif  // KV739_TESTS_SUPPORT_BULK_H_

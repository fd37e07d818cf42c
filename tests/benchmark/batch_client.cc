// batch_client put|get BATCHES: sends batches of 200 requests, one at a time,
// to the cluster in KV739_CONFIG. So every run does the same work, or fails.
#include <cstdio>
#include <cstdlib>
#include <string>
#include <string_view>
#include <vector>

#include "client/lib739kv.h"

int main(int argc, char** argv) {
  constexpr size_t kBatch = 200;
  constexpr size_t kKeys = 50 * kBatch;
  constexpr int kTimeoutMs = 60'000;
  if (argc != 3) {
    std::fputs("usage: batch_client put|get BATCHES\n", stderr);
    return 2;
  }
  const int kind = std::string_view(argv[1]) == "put" ? KV739_PUT : KV739_GET;
  const size_t batches = std::strtoul(argv[2], nullptr, 10);
  const std::string value(256, 'v');
  std::vector<std::string> keys(kKeys);
  std::vector<kv739_operation> operations(kKeys);
  for (size_t n = 0; n < kKeys; ++n) {
    keys[n] = "key-" + std::to_string(100'000'000'000 + n);
    operations[n] = {kind, {keys[n].data(), keys[n].size()}, {}, 0};
    if (kind == KV739_PUT) operations[n].value = {value.data(), value.size()};
  }
  kv739_client* client = nullptr;
  int code = kv739_open("", nullptr, &client);
  std::vector<int> codes(kBatch);
  kv739_stats first = {};  // connecting may take retries
  kv739_stats last = {};
  for (size_t n = 0; n < batches && code == KV739_OK; ++n) {
    code = kv739_client_batch(client, &operations[n * kBatch % kKeys], kBatch,
                              kTimeoutMs, codes.data(), nullptr);
    if (code == KV739_OK) kv739_client_stats(client, &last, sizeof last);
    if (n == 0) first = last;
  }
  if (code != KV739_OK) std::fprintf(stderr, "%s\n", kv739_last_error());
  kv739_close(client);
  if (last.retries > first.retries) {
    std::fputs("requests were resent; run it on a quieter machine\n", stderr);
    return 1;
  }
  return code == KV739_OK ? 0 : 1;
}

// The least CPU time that a large value costs: one checksum, one copy through a
// loopback connection and one synced write for each replica. The file is made
// in the current directory.
#include <arpa/inet.h>
#include <benchmark/benchmark.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cstddef>
#include <cstdlib>
#include <cstring>
#include <memory>
#include <string>
#include <thread>

#include "kv/base/checksum.h"
#include "kv/base/invariant.h"

namespace kv739 {
namespace {

void Checksum(benchmark::State& state) {
  const std::string value(state.range(0), 'v');
  while (state.KeepRunning()) benchmark::DoNotOptimize(kv::ChecksumOf(value));
}

// The CPU time of the sender and the receiver together.
void LoopbackCopy(benchmark::State& state) {
  sockaddr_in address = {.sin_family = AF_INET,
                         .sin_addr = {htonl(INADDR_LOOPBACK)}};
  auto* const name = reinterpret_cast<sockaddr*>(&address);
  socklen_t size = sizeof address;
  const int listener = socket(AF_INET, SOCK_STREAM, 0);
  const int sender = socket(AF_INET, SOCK_STREAM, 0);
  KV739_KV_CHECK(bind(listener, name, size) == 0 && listen(listener, 1) == 0 &&
                     getsockname(listener, name, &size) == 0 &&
                     connect(sender, name, size) == 0,
                 "cannot connect over loopback");
  const std::string value(state.range(0), 'v');
  std::thread receiver([fd = accept(listener, nullptr, nullptr)] {
    std::string buffer(512 << 10, '\0');
    while (read(fd, buffer.data(), buffer.size()) > 0) {
    }
    close(fd);
  });
  while (state.KeepRunning()) {
    KV739_KV_CHECK(
        write(sender, value.data(), value.size()) == std::ssize(value),
        "cannot send");
  }
  close(sender);
  receiver.join();
  close(listener);
}

// As the log does it: direct writes over a file that is already there, each
// with a batch of values.
void SyncedWrite(benchmark::State& state) {
  constexpr ssize_t kBatchBytes = 1 << 20;
  constexpr off_t kFileBytes = 64 << 20;
  constexpr size_t kAlignment = 4096;
  const int fd = open(".", O_TMPFILE | O_WRONLY | O_DIRECT | O_DSYNC, 0600);
  const std::unique_ptr<void, decltype(&std::free)> batch(
      std::aligned_alloc(kAlignment, kBatchBytes), &std::free);
  std::memset(batch.get(), 'v', kBatchBytes);
  off_t offset = 0;
  const auto write_batch = [&] {
    KV739_KV_CHECK(pwrite(fd, batch.get(), kBatchBytes, offset) == kBatchBytes,
                   "cannot write with O_DIRECT in the current directory");
    offset = (offset + kBatchBytes) % kFileBytes;
  };
  for (off_t filled = 0; filled < kFileBytes; filled += kBatchBytes) {
    write_batch();
  }
  while (state.KeepRunningBatch(kBatchBytes / state.range(0))) write_batch();
  close(fd);
}

void LargeValues(benchmark::internal::Benchmark* benchmark) {
  benchmark->Arg(16 << 10)->Arg(256 << 10)->Unit(benchmark::kMicrosecond);
  benchmark->MeasureProcessCPUTime()->UseRealTime();
}

BENCHMARK(Checksum)->Apply(LargeValues);
BENCHMARK(LoopbackCopy)->Apply(LargeValues);
BENCHMARK(SyncedWrite)->Apply(LargeValues);

}  // namespace
}  // namespace kv739

#include "client/runtime/fork.h"

#include <grpc/grpc.h>
#include <grpc/support/log.h>
#include <pthread.h>
#include <stdlib.h>

#include <atomic>
#include <chrono>
#include <thread>

namespace kv739::client {
namespace {

std::atomic<int> users{0};
// Nobody else in the process is known to use gRPC.
std::atomic<bool> grpc_is_ours{false};
// gRPC's threads let go of what they hold when they come to it, and it has no
// way to wait for them. Somebody else may use it by now, hence the bound.
constexpr int kMaxWaits = 250;
constexpr std::chrono::milliseconds kWait(1);

std::atomic<uint64_t> fork_count{0};
std::atomic<bool> in_use{false};  // at the fork that is under way
std::atomic<bool> grpc_inherited{false};

// In the parent, where gRPC's lock is sure to be free in a moment.
void Prepare() {
  if (grpc_inherited) return;  // its lock may be held for ever
  in_use = grpc_is_initialized() != 0;
  for (int n = 0; in_use && n < kMaxWaits && users == 0 && grpc_is_ours; ++n) {
    std::this_thread::sleep_for(kWait);
    in_use = grpc_is_initialized() != 0;
  }
  // In vain once is enough.
  if (in_use && users == 0) grpc_is_ours = false;
}

void InChild() {
  fork_count.fetch_add(1);
  // Another thread may have begun to use gRPC since Prepare().
  if (in_use || users > 0) grpc_inherited = true;
}

// At load, so that forks before the first call are seen too.
[[maybe_unused]] const int registered =
    pthread_atfork(Prepare, nullptr, InChild);

}  // namespace

NetworkUse::NetworkUse() {
  users.fetch_add(1);
  if (grpc_is_initialized() == 0) {
    grpc_is_ours = true;
    // gRPC writes to stderr on its own. That log is the process's: a program
    // that has used gRPC before, or has set GRPC_VERBOSITY, keeps it as it is;
    // any other may switch it on again with gpr_set_log_verbosity().
    if (getenv("GRPC_VERBOSITY") == nullptr) {
      gpr_set_log_verbosity(
          static_cast<gpr_log_severity>(GPR_LOG_SEVERITY_ERROR + 1));
    }
  }
  grpc_init();
}

NetworkUse::~NetworkUse() {
  grpc_shutdown();
  users.fetch_sub(1);
}

uint64_t ForkCount() { return fork_count.load(std::memory_order_relaxed); }

bool GrpcIsInherited() { return grpc_inherited; }

}  // namespace kv739::client

#include "client/link/grpc_queue.h"

#include <grpc/grpc.h>
#include <grpc/support/log.h>
#include <stdlib.h>

#include "kv/base/thread.h"

namespace kv739::client {
namespace {

// gRPC writes to stderr on its own. That log is the process's: a program that
// has used gRPC before, or has set GRPC_VERBOSITY, keeps it as it is; in any
// other it is switched off, and the program may switch it on again with
// gpr_set_log_verbosity().
NetworkUse UseSilently() {
  if (grpc_is_initialized() == 0 && getenv("GRPC_VERBOSITY") == nullptr) {
    gpr_set_log_verbosity(
        static_cast<gpr_log_severity>(GPR_LOG_SEVERITY_ERROR + 1));
  }
  return NetworkUse();
}

}  // namespace

GrpcQueue::GrpcQueue() : network_(UseSilently()) {
  thread_ = StartThread([this] {
    void* tag = nullptr;
    bool ok = false;
    while (queue_.Next(&tag, &ok)) {
      static_cast<Completion*>(tag)->Complete(ok);
    }
  });
}

void GrpcQueue::End() {
  if (!thread_.joinable()) return;
  queue_.Shutdown();
  thread_.join();
}

void GrpcQueue::LookAtClock() {
  if (!clock_.Look() || wake_up_.rings.exchange(true)) return;
  wake_up_.Give();
  wake_up_.alarm.Set(&queue_, AtOnce(), &wake_up_);
}

}  // namespace kv739::client

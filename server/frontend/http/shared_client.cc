#include "server/frontend/http/shared_client.h"

#include "client/api/embedded.h"

namespace kv739::gateway {
namespace {

// On this thread somebody says when a turn ends.
thread_local bool has_turns = false;

}  // namespace

int SharedClient::Open() {
  const std::lock_guard lock(mutex_);
  if (client_ != nullptr) return KV739_OK;
  kv739_options options = {};
  options.struct_size = sizeof options;
  options.timeout_ms = kTimeoutMs;
  options.max_pending = kMaxPending;
  options.connect_timeout_ms = -1;
  // The server tells of the others, whoever they are by now.
  return client::OpenHandle(server_.c_str(), &options, security_, &client_);
}

std::optional<int> SharedClient::Use(
    absl::FunctionRef<int(kv739_client*)> call) {
  if (!gate_.Enter()) return std::nullopt;
  int code = Open();
  if (code == KV739_OK) {
    if (has_turns && !held_.exchange(true)) kv739_client_hold(client_, 1);
    code = call(client_);
  }
  gate_.Leave();
  return code;
}

void SharedClient::EndTurn() {
  has_turns = true;
  if (!held_.load() || !gate_.Enter()) return;
  held_.store(false);
  kv739_client_hold(client_, 0);
  gate_.Leave();
}

void SharedClient::Close() {
  gate_.Close();
  kv739_close(std::exchange(client_, nullptr));
}

}  // namespace kv739::gateway

// Bytes to and from a server, with or without TLS. hiredis 0.14 has no TLS, and
// its sockets raise SIGPIPE and have no deadline for a whole reply.
//
// Errors: UNAVAILABLE (no connection, timeout), PERMISSION_DENIED (TLS),
// INVALID_ARGUMENT (the host name or the TLS files).
#ifndef KV739_CLIENT_COMMAND_TRANSFER_REDIS_CHANNEL_H_
#define KV739_CLIENT_COMMAND_TRANSFER_REDIS_CHANNEL_H_

#include <openssl/ssl.h>

#include <cstdint>
#include <memory>
#include <string>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "client/command/transfer/redis/endpoint.h"
#include "kv/net/socket.h"

namespace kv739::command::transfer::redis {

class Channel {
 public:
  absl::Status Connect(const Endpoint& endpoint);
  // For all following calls together.
  void SetTimeout(absl::Duration timeout);
  absl::Status Write(absl::string_view bytes);
  // At least one byte; valid until the next call.
  absl::StatusOr<absl::string_view> Read();

 private:
  absl::Status StartTls(const Endpoint& endpoint);
  // Repeats a call of OpenSSL until it has its input, and returns its result.
  absl::StatusOr<int> RunTls(absl::FunctionRef<int()> call);
  absl::Status Await(int16_t event);
  absl::Status WriteSocket(absl::string_view bytes);
  absl::StatusOr<absl::string_view> ReadSocket();

  Socket socket_;
  std::unique_ptr<SSL, decltype(&SSL_free)> ssl_{nullptr, SSL_free};
  absl::Duration timeout_;
  absl::Time deadline_;
  std::string buffer_ = std::string(size_t{64} << 10, '\0');
};

}  // namespace kv739::command::transfer::redis

#endif  // KV739_CLIENT_COMMAND_TRANSFER_REDIS_CHANNEL_H_

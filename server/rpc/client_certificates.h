// Authenticates gRPC callers by the certificate of their connection.
//
// gRPC's handshake only proves that the client has the certificate's key; the
// chain is verified here, with the current CAs and revocation lists. A
// connection whose certificate has expired or is not trusted is closed, so that
// the client reconnects with its current one.
//
// Threads: one.
#ifndef KV739_SERVER_RPC_CLIENT_CERTIFICATES_H_
#define KV739_SERVER_RPC_CLIENT_CERTIFICATES_H_

#include <grpcpp/server_context.h>

#include <cstddef>
#include <memory>
#include <string>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "kv/net/tls.h"
#include "server/auth/requester.h"
#include "server/rpc/grpc_connections.h"

namespace kv739::server {

class ClientCertificates {
 public:
  // A new connection stays open this long, so that its client gets the reason.
  static constexpr absl::Duration kCloseAfter = absl::Seconds(2);

  // Without them, no connection is closed.
  void SetConnections(std::shared_ptr<GrpcConnections> connections) {
    connections_ = std::move(connections);
  }

  // Null: the caller has presented none. UNAUTHENTICATED: it does not verify.
  // Revocation is left to Access, which logs it under the caller's name.
  absl::StatusOr<Caller> Of(const grpc::ServerContextBase& context,
                            TlsContext* tls);
  // Closes the connection of the call.
  void Close(const grpc::ServerContextBase& context,
             absl::Duration min_age = absl::ZeroDuration());

 private:
  static constexpr size_t kMaxCached = 1024;
  static constexpr absl::Duration kKeepRejections = absl::Seconds(1);

  absl::StatusOr<Caller> Verify(const grpc::ServerContextBase& context,
                                absl::string_view pem, TlsContext* tls);

  std::shared_ptr<GrpcConnections> connections_;
  // Verifying takes longer than most calls. By the certificate's text.
  absl::flat_hash_map<std::string, Caller> accepted_;
  // By the hash of all that was presented, whose size the caller chooses.
  absl::flat_hash_map<std::string, absl::StatusOr<Caller>> rejected_;
  absl::Time rejected_since_ = absl::InfinitePast();
};

}  // namespace kv739::server

#endif  // KV739_SERVER_RPC_CLIENT_CERTIFICATES_H_

// Who makes a gRPC call, and whether he may: by the token in the call's
// metadata (authorization: Bearer ...) or the certificate of his connection.
// A call that a server forwards is made by who has asked that server.
//
// Threads: one, the loop's.
#ifndef KV739_SERVER_RPC_CALLERS_H_
#define KV739_SERVER_RPC_CALLERS_H_

#include <grpcpp/server_context.h>

#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/auth/access.h"
#include "server/net/client_descriptors.h"
#include "server/rpc/client_certificates.h"

namespace kv739::server {

// What a service asks of whoever calls it.
enum class CallerMust : uint8_t {
  kNothing,     // or only what depends on the request
  kBeKnown,     // have some role
  kRead,        // be a reader of all keys
  kBeOperator,  // the role admin
  kBeNode,
};

class Callers {
 public:
  explicit Callers(std::shared_ptr<const Access> access)
      : access_(std::move(access)) {}

  const Access& access() const { return *access_; }
  // Without them, no connection is claimed or closed.
  void SetConnections(std::shared_ptr<GrpcConnections> connections,
                      std::shared_ptr<const ClientDescriptors> descriptors);
  // Null: he has not said. UNAUTHENTICATED for a certificate that makes no
  // sense, and for a token of nobody.
  absl::StatusOr<Caller> Of(const grpc::ServerContextBase& context);
  // His address, for the access log.
  std::string From(const grpc::ServerContextBase& context);
  // Errors of Access::Check().
  absl::Status Check(const grpc::ServerContextBase& context, CallerMust what);
  // SharedPool::Place::Claim() for the call's connection. `caller` is from
  // Of().
  absl::Status Claim(const grpc::ServerContextBase& context,
                     const Caller& caller, bool is_admin_call = false);
  // For a stream whose `caller` is no longer accepted: closes the connection if
  // a new handshake may help.
  void CloseIfStale(const grpc::ServerContextBase& context,
                    const Caller& caller);
  // For the access log.
  void NoteRefused(const grpc::ServerContextBase& context,
                   absl::string_view what, const absl::Status& why);

 private:
  // Who is at the other end of the connection.
  absl::StatusOr<Caller> Sender(const grpc::ServerContextBase& context);
  // None: the call is not forwarded.
  std::optional<absl::StatusOr<Requester>> PassedOn(
      const grpc::ServerContextBase& context);

  const std::shared_ptr<const Access> access_;
  ClientCertificates certificates_;
  std::shared_ptr<GrpcConnections> connections_;
  std::shared_ptr<const ClientDescriptors> descriptors_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_RPC_CALLERS_H_

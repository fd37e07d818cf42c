// How this server speaks with others: one of these for all that it does.
#ifndef KV739_SERVER_CREDENTIALS_H_
#define KV739_SERVER_CREDENTIALS_H_

#include <grpcpp/server_builder.h>

#include <memory>
#include <utility>

#include "kv/net/socket.h"
#include "proto/grpc_tls.h"
#include "server/auth/access.h"
#include "server/rpc/grpc_connections.h"

namespace kv739::server {

struct Credentials {
  Credentials() : Credentials(std::make_shared<const Access>()) {}
  explicit Credentials(std::shared_ptr<const Access> a)
      : access(std::move(a)),
        to_servers(std::make_shared<GrpcSecurity>(
            access->tls(), access->mode() == TlsMode::kAllow)) {}

  std::shared_ptr<const Access> access;
  std::shared_ptr<GrpcSecurity> to_servers;
};

// Gives gRPC the connections that an acceptor has taken for it.
class GrpcDoor {
 public:
  // Before the server is built.
  GrpcDoor(const std::shared_ptr<const Access>& access,
           grpc::ServerBuilder* builder)
      : plain_(AddTo(builder, grpc::InsecureServerCredentials())),
        tls_(access->tls() == nullptr
                 ? nullptr
                 : AddTo(builder, OfServer(access->tls(), [all = connections_] {
                           return all->TakeForgetSessions();
                         }))) {}

  const std::shared_ptr<GrpcConnections>& connections() const {
    return connections_;
  }

  // `tls`: it begins with a handshake; only where there is TLS.
  void Take(Socket socket, int listener, bool tls, SharedPool::Place place) {
    grpc::experimental::ExternalConnectionAcceptor::NewConnectionParameters
        connection;
    connections_->Add(socket.fd(), std::move(place));
    connection.listener_fd = listener;
    connection.fd = socket.Release();
    (tls ? tls_ : plain_)->HandleNewConnection(&connection);
  }

 private:
  using Acceptor =
      std::unique_ptr<grpc::experimental::ExternalConnectionAcceptor>;

  static Acceptor AddTo(grpc::ServerBuilder* builder,
                        std::shared_ptr<grpc::ServerCredentials> credentials) {
    using Builder = grpc::ServerBuilder::experimental_type;
    return builder->experimental().AddExternalConnectionAcceptor(
        Builder::ExternalConnectionType::FROM_FD, std::move(credentials));
  }

  const std::shared_ptr<GrpcConnections> connections_ =
      std::make_shared<GrpcConnections>();
  const Acceptor plain_;
  const Acceptor tls_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_CREDENTIALS_H_

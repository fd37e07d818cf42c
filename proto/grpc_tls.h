// gRPC with the certificates of kv/net/tls.h.
#ifndef KV739_PROTO_GRPC_TLS_H_
#define KV739_PROTO_GRPC_TLS_H_

#include <grpcpp/security/credentials.h>
#include <grpcpp/security/server_credentials.h>

#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <utility>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_set.h"
#include "kv/net/tls.h"

namespace kv739 {

// Metadata of a call that a server forwards: who has asked for it.
inline constexpr char kRequesterMetadata[] = "kv739-asker-bin";
// The cluster that a call is meant for, as kv::ClusterIdentity::ToString(). A
// server of another one rejects the call, with its own in a trailer of this
// name.
inline constexpr char kClusterMetadata[] = "kv739-cluster";
// A server that waits for the first start rejects calls with this trailer.
inline constexpr char kNotStartedMetadata[] = "kv739-not-started";

// How servers are reached: each has to have the role of a node, whatever it is
// called.
//
// Threads: any.
class GrpcSecurity {
 public:
  // `tls` null: without it. `prefer`: servers without TLS will do, too.
  // `token` goes with each call that has TLS.
  explicit GrpcSecurity(std::shared_ptr<TlsContext> tls = nullptr,
                        bool prefer = false, std::string token = "")
      : tls_(std::move(tls)),
        prefer_(prefer && tls_ != nullptr),
        token_(std::move(token)) {}

  // For a new channel to `address`. The files are taken as the context has
  // them.
  std::shared_ptr<grpc::ChannelCredentials> For(const std::string& address);
  // A channel keeps the certificates that it was created with. Its owner
  // replaces it when this number changes.
  uint64_t Generation();
  bool has_tls() const { return tls_ != nullptr; }
  // The server could not be reached. True when there is another way, which the
  // next channel takes.
  bool Failed(const std::string& address);

 private:
  const std::shared_ptr<TlsContext> tls_;
  const bool prefer_;
  const std::string token_;
  std::mutex mutex_;
  // Those that were last reached for without TLS, although it is preferred.
  // Bounded by the servers of a cluster.
  absl::flat_hash_set<std::string> plain_ ABSL_GUARDED_BY(mutex_);
};

// Of a server. Each handshake uses what `tls` has accepted most recently. A
// client's certificate is requested but NOT verified: pass it to
// TlsContext::VerifyClient() before trusting it. `forget_sessions` is called
// before each handshake; true invalidates all session tickets.
std::shared_ptr<grpc::ServerCredentials> OfServer(
    std::shared_ptr<const TlsContext> tls,
    std::function<bool()> forget_sessions);

}  // namespace kv739

#endif  // KV739_PROTO_GRPC_TLS_H_

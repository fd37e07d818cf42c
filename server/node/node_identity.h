// Owns who a server is: its credentials, data directory, addresses and newest
// cluster map. It starts first and stops last (node.cc).
//
// Threads: one starts and destroys it; any may read it in between.
#ifndef KV739_SERVER_NODE_NODE_IDENTITY_H_
#define KV739_SERVER_NODE_NODE_IDENTITY_H_

#include <memory>
#include <string>
#include <vector>

#include "server/auth/access_setup.h"
#include "server/auth/audit_log.h"
#include "server/auth/security_monitor.h"
#include "server/join/joining.h"
#include "server/metrics/metrics.h"
#include "server/node/node.h"
#include "server/os/listen_address.h"
#include "server/rpc/credentials.h"

namespace kv739::server {

class NodeIdentity {
 public:
  explicit NodeIdentity(const NodeConfig& config);  // `config` outlives it
  ~NodeIdentity();

  // Takes the data directory, finds out who this server is, and joins the
  // cluster if necessary. Blocks for other servers.
  absl::Status Start();
  // Call it once the server holds its port.
  void OpenAuditLog();

  const kv::NodeInfo& self() const { return membership_.self; }
  // Has the replicas of a new data directory.
  const kv::ClusterMap& first_map() const { return membership_.first; }
  DataDirectory* directory() const { return membership_.directory.get(); }
  MapHolder* maps() { return &maps_; }
  const Credentials& credentials() const { return credentials_; }
  // Null without TLS.
  TlsContext* tls() const { return access_->tls().get(); }
  SecurityMonitor* security() const { return security_.get(); }
  AuditLog* audit_log() const { return audit_log_.get(); }
  // Where this server listens.
  const std::string& bind() const { return bind_; }
  const HttpAddresses& http_addresses() const { return http_addresses_; }
  // The settings override the ports that the cluster has for this server.
  uint16_t HttpPort(uint16_t in_cluster) const;
  MetricsOptions MetricsAt(const std::string& server, uint16_t port) const;

  // Empty if the map does not list the server.
  std::string KnownAddress(raft::NodeId id) const;
  bool HasOnlyCopy() const;

 private:
  absl::Status SetUpAccess();
  absl::Status FindSelf(MembershipConfig config);
  // If the listen address depends on this server's name, waits until the name
  // resolves.
  absl::Status WaitForName(MembershipConfig config, const kv::ServerLine& self);
  // `expected` has the ports that are configured.
  absl::Status ChoosePorts(const kv::ServerLine& expected);
  absl::Status JoinCluster(MembershipConfig config);
  // Opens the probes' ports and sets http_addresses_.
  absl::Status OpenProbes(const kv::ServerLine& self);
  // The same without DNS, which may not respond.
  void OpenProbesEarly(const kv::ServerLine& self);
  std::vector<kv::Address> OtherServers();
  // Where this server listens, which others call `self`.
  absl::StatusOr<std::string> BindAddress(const kv::Address& self);
  ServerQuestions Questions(const kv::Address& self);

  const NodeConfig& config_;
  const Settings& settings_;
  http_frontend::StartupProbes* const probes_;
  MapHolder maps_;
  std::shared_ptr<Access> access_ = std::make_shared<Access>();
  std::shared_ptr<const Access> metrics_access_;
  Credentials credentials_;
  std::unique_ptr<SecurityMonitor> security_;
  Membership membership_;
  std::string bind_;  // empty: not chosen yet
  HttpAddresses http_addresses_;
  std::unique_ptr<AuditLog> audit_log_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_NODE_NODE_IDENTITY_H_

// Starts the Redis listener of a server, if its settings or its line in the
// cluster file ask for one.
#ifndef KV739_SERVER_FRONTEND_REDIS_SETUP_H_
#define KV739_SERVER_FRONTEND_REDIS_SETUP_H_

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "kv/cluster/cluster_file.h"
#include "server/base/replica_values.h"
#include "server/config/settings.h"
#include "server/net/client_descriptors.h"
#include "server/redis/failover/failover.h"
#include "server/request/batch_inbox.h"
#include "server/request/dispatcher.h"
#include "server/request/redis_counts.h"

namespace kv739::redis {

struct FrontEndParts {
  const server::Settings* settings = nullptr;
  const kv::ClusterFile* file = nullptr;  // need not list this server
  kv::Address self;
  uint16_t http_port = 0;          // in the cluster map
  std::vector<std::string> binds;  // host:port that the server listens on
  const server::Dispatcher* dispatcher = nullptr;
  std::shared_ptr<server::RedisCounts> counts;
  server::Access::GetMap map;
  std::shared_ptr<server::BatchInbox> batches;
  server::ReplicaReader read_replica;
  std::function<bool(raft::GroupId)> leads;
  Failover::Parts failover;
  std::shared_ptr<server::ClientDescriptors> descriptors;
};

class Listener;

class FrontEnd {
 public:
  // Null if it is off, or if its default port is taken, which is logged.
  static absl::StatusOr<std::unique_ptr<FrontEnd>> Start(
      const FrontEndParts& parts);
  ~FrontEnd();  // see ~Listener()

  // A command line that connects to it.
  const std::string& client_command() const { return client_command_; }

 private:
  FrontEnd();

  std::unique_ptr<Listener> listener_;
  std::string client_command_;
};

}  // namespace kv739::redis

#endif  // KV739_SERVER_FRONTEND_REDIS_SETUP_H_

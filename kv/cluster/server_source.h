// Where a client has got its list of servers, if that list can change: from a
// cluster file, or from DNS. A value.
#ifndef KV739_KV_CLUSTER_SERVER_SOURCE_H_
#define KV739_KV_CLUSTER_SERVER_SOURCE_H_

#include <future>
#include <optional>
#include <string>

#include "kv/cluster/cluster_file.h"
#include "kv/cluster/dns_name.h"

namespace kv739::kv {

class ServerSource {
 public:
  ServerSource() = default;  // the list cannot change
  // `name` is as for LoadCluster().
  explicit ServerSource(const std::string& name);

  bool may_change() const { return is_dns() || !path_.empty(); }
  bool is_dns() const { return dns_.has_value(); }

  // Reads the file or looks up the name on another thread; the future may be
  // dropped before that ends. It has nothing if the list is missing or invalid.
  std::future<std::optional<ClusterFile>> StartReading() const;
  // The same, but waits for up to two seconds.
  std::optional<ClusterFile> Read() const;

 private:
  std::optional<ClusterFile> ReadBlocking() const;

  std::optional<DnsName> dns_;
  std::string path_;  // absolute, because the program may change its directory
};

}  // namespace kv739::kv

#endif  // KV739_KV_CLUSTER_SERVER_SOURCE_H_

// Which cluster a program means: by the name of a cluster file, by addresses of
// servers, or by saying nothing, and then a file is looked for in the usual
// places. The library and the command find theirs in the same way.
#ifndef KV739_KV_FIND_CLUSTER_H_
#define KV739_KV_FIND_CLUSTER_H_

#include <functional>
#include <string>

#include "absl/status/statusor.h"
#include "kv/cluster/cluster_file.h"

namespace kv739::kv {

// Reads a variable of the environment; nullptr when it is not set.
using GetEnv = std::function<const char*(const char*)>;

// "" when it is not set.
std::string ReadVariable(const GetEnv& env, const char* name);

// A folder of the XDG base directories, which `variable` names, or else the one
// below the home directory; "" when there is no home.
std::string XdgFolder(const GetEnv& env, const char* variable,
                      const char* below_home);

// What to give to LoadCluster(): `given`, else $KV739_CONFIG, both as they are;
// else the first file that is there of ./config, ~/.config/kv739/config,
// /etc/kv739/config and /etc/kv739/cluster.conf. NOT_FOUND names the places.
absl::StatusOr<std::string> FindCluster(const std::string& given,
                                        const GetEnv& env);

// The servers of the cluster file `name`. Where no file has that name, it is a
// list of addresses, `host[:port][,host[:port]...]`. Errors are those of
// ReadClusterFile(); NOT_FOUND says why the name is neither.
// A dns:// or dns+srv:// URL is looked up (dns_name.h), which may block.
absl::StatusOr<ClusterFile> LoadCluster(const std::string& name);

}  // namespace kv739::kv

#endif  // KV739_KV_FIND_CLUSTER_H_

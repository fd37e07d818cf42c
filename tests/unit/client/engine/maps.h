// Cluster files of any length, and the maps that are made of them.
#ifndef KV739_TESTS_UNIT_CLIENT_ENGINE_MAPS_H_
#define KV739_TESTS_UNIT_CLIENT_ENGINE_MAPS_H_

#include <string>

#include "client/engine/timer_wheel.h"
#include "kv/cluster/cluster_file.h"
#include "kv/cluster/cluster_map.h"

namespace kv739::client {

inline constexpr Instant kSecond = 1000 * kMillisecond;

inline kv::ClusterFile FileOf(int servers,
                              const std::string& host = "10.0.0.1") {
  std::string text;
  for (int i = 0; i < servers; ++i) {
    text += host + ":" + std::to_string(5000 + i) + "\n";
  }
  return *kv::ParseClusterFile(text, "test");
}

inline kv::ClusterMap MapOf(int servers, const std::string& host = "10.0.0.1") {
  return kv::InitialClusterMap(FileOf(servers, host));
}

}  // namespace kv739::client

#endif  // KV739_TESTS_UNIT_CLIENT_ENGINE_MAPS_H_

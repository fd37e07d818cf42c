// What the probes of an orchestrator see of a server that waits to start.
#ifndef KV739_TESTS_INTEGRATION_PROBES_H_
#define KV739_TESTS_INTEGRATION_PROBES_H_

#include <gtest/gtest.h>

#include <string>

#include "absl/strings/match.h"
#include "tests/support/process/cluster.h"
#include "tests/support/process/tcp.h"

namespace kv739::test {

inline void ExpectAliveAndNotReady(const Cluster& cluster, int server,
                                   const std::string& reason) {
  for (const uint16_t port :
       {cluster.http_port(server), cluster.metrics_port(server)}) {
    std::string ready;
    EXPECT_TRUE(Eventually([&] {
      ready = Exchange(port, "GET /readyz HTTP/1.1\r\nHost: localhost\r\n\r\n")
                  .value_or("");
      return absl::StartsWith(ready, "HTTP/1.1 503") &&
             absl::StrContains(ready, reason);
    })) << ready;
    EXPECT_TRUE(HttpGet(port, "/livez").ok());
  }
}

}  // namespace kv739::test

#endif  // KV739_TESTS_INTEGRATION_PROBES_H_

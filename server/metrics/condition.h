// How a server as a whole is: what metrics and `kv739 status` say of its disk,
// its store and its room for clients. What is wrong with one replica is told
// with that replica.
#ifndef KV739_SERVER_CONDITION_H_
#define KV739_SERVER_CONDITION_H_

#include <array>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "server/auth/security_monitor.h"
#include "server/base/timeline.h"

namespace kv739::server {

struct EncryptionState {
  std::string key_id;  // hexadecimal; empty: new files are plaintext
  bool converting = false;
  uint64_t pending_files = 0;
  uint64_t pending_bytes = 0;
};

struct Condition {
  struct Disk {
    uint64_t free_bytes = 0;
    uint64_t reserve_bytes = 0;
    std::string full;  // why only deletes are taken; empty: all is taken
    uint64_t total_bytes = 0;
  };
  std::optional<Disk> disk;  // nothing until it has been looked at
  absl::Status store;        // why it does not write
  uint64_t sync_nanos = 0;   // age of the oldest write of the log under way
  uint64_t sync_failures = 0;
  uint64_t store_bytes = 0;
  uint64_t reclaimed_bytes = 0;
  EncryptionState encryption;
  std::array<uint64_t, kPhaseCount> slow_requests{};  // by longest Phase
  uint64_t open_files = 0;
  uint64_t files_for_clients = 0;  // 0: not known

  SecurityMonitor::Report security;
  int64_t token_expires_unix = 0;  // the earliest; 0: no token expires
  std::optional<uint64_t> groups_at_zone_risk = {};  // none: there are no zones
  std::string host = {};
  std::optional<uint64_t> groups_at_host_risk = {};   // of `host`
  std::map<std::string, std::string> strangers = {};  // as Strangers::Recent()

  // A write of the log that takes longer hangs.
  static constexpr absl::Duration kMaxSync = absl::Seconds(5);
  // Whether disk, log and store let the server do its work.
  bool Works(absl::Duration max_sync = kMaxSync) const;
  // A sentence for each thing that keeps this server from its whole work, for
  // people: nobody should count on it meanwhile.
  std::vector<std::string> Problems() const;
};

// Descriptors in use, at least: the kernel gives the lowest that is free.
uint64_t LowestFreeDescriptor();

}  // namespace kv739::server

#endif  // KV739_SERVER_CONDITION_H_

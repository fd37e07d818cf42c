// A backup's subscription to the feed. A group keeps the events that the backup
// has not saved yet, within bounds, and remembers its newest restore point.
#ifndef KV739_KV_REQUEST_NAMED_SUBSCRIPTION_H_
#define KV739_KV_REQUEST_NAMED_SUBSCRIPTION_H_

#include <cstdint>
#include <optional>
#include <string>
#include <tuple>

#include "kv/base/types.h"

namespace kv739::kv {

// Beyond it, a group forgets the oldest name that keeps no events.
inline constexpr size_t kMaxBackupNames = 64;
inline constexpr size_t kMaxBackupNameBytes = 64;
inline constexpr size_t kMaxBackupHolderBytes = 256;
inline constexpr Millis kMaxBackupLifetimeMs = Millis{2} * 24 * 3600 * 1000;
// A continuous backup without a newer point makes the cluster degraded.
inline constexpr Millis kBackupBehindMs = Millis{15} * 60 * 1000;

// What operators see of a backup.
struct BackupInfo {
  enum class Mode : uint8_t {
    kOnce,         // `backup create`
    kIncremental,  // with --keep-feed
    kContinuous,   // `backup follow`
    kLast = kContinuous,
  };
  std::string name;  // letters, digits and - _ .
  std::string prefix;
  Mode mode = Mode::kOnce;
  std::string holder;  // for people: the program that last held the name
  // Dates by that program's clock.
  uint64_t began_unix_ms = 0;  // the first use of the name
  uint64_t point_unix_ms = 0;  // of the newest restore point; 0: none yet
  // Events were lost. The next restore point needs a new base, and clears it.
  bool chain_lost = false;

  bool operator==(const BackupInfo&) const = default;
  static auto Fields(auto& self) {
    return std::tie(self.name, self.prefix, self.mode, self.holder,
                    self.began_unix_ms, self.point_unix_ms, self.chain_lost);
  }
};

// As a group stores it. Times are on the group's clock.
struct NamedSubscription {
  BackupInfo info;
  uint64_t holder_id = 0;
  uint64_t sequence = 0;  // of the holder's last HoldFeed
  Millis lease_until = 0;
  bool keeps_events = false;  // those after `saved`, until `until`
  Version saved = 0;
  Millis until = 0;

  bool operator==(const NamedSubscription&) const = default;
  static auto Fields(auto& self) {
    return std::tie(self.info, self.holder_id, self.sequence, self.lease_until,
                    self.keeps_events, self.saved, self.until);
  }
};

// A request and a log entry: makes, renews or ends a named subscription.
struct HoldFeed {
  BackupInfo info;
  uint64_t holder_id = 0;  // random, of one program
  uint64_t sequence = 0;   // rises, so that a late copy does nothing
  // Rejected while another program's lease on the name lasts.
  bool exclusive = false;
  Millis lease_ms = 0;
  Millis lifetime_ms = 0;  // 0: keep no more events
  // Events up to it are durable in the backup. None: as before, or from now on.
  std::optional<Version> saved;
  bool forget = false;  // remove the name

  static auto Fields(auto& self) {
    return std::tie(self.info, self.holder_id, self.sequence, self.exclusive,
                    self.lease_ms, self.lifetime_ms, self.saved, self.forget);
  }
};

}  // namespace kv739::kv

#endif  // KV739_KV_REQUEST_NAMED_SUBSCRIPTION_H_

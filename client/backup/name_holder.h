// A program's hold on a named subscription: it takes the name, tells the groups
// what they may trim and how the backup stands, and gives the name up.
#ifndef KV739_CLIENT_BACKUP_NAME_HOLDER_H_
#define KV739_CLIENT_BACKUP_NAME_HOLDER_H_

#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "absl/status/status.h"
#include "client/backup/cluster.h"
#include "client/backup/files/manifest.h"

namespace kv739::backup {

class NameHolder {
 public:
  NameHolder(Cluster* cluster, kv::BackupInfo info);

  const kv::BackupInfo& info() const { return info_; }
  // Another program has the name.
  bool rejected() const { return rejected_; }

  // Subscribes in all groups. It waits for the lease of a program that has
  // died, and is FAILED_PRECONDITION if that program lives.
  absl::Status Acquire();
  // Does not block. Renews the hold now and then, and after a change.
  absl::Status Advance(const std::vector<raft::GroupId>& groups);
  uint64_t wake_at() const { return renew_at_; }

  void SetSaved(const Serials& saved);
  void SetPoint(uint64_t unix_ms);
  void SetChainLost();
  // Until the next point. `now`: tell the groups, since no Advance() follows.
  void SetDelay(absl::string_view delay, bool now = false);
  // Instead of Acquire(): lists the name in `kv739 status`, so that its alerts
  // fire, but keeps no events. Leaves another program's name alone.
  void ReportRefusal(const kv::ClusterFacts& facts);

  // Gives up the name, as far as the groups respond within a moment.
  void Release(bool keep_events);
  void Withdraw();  // the same, and the groups forget the name
  // Removes the name from all groups. Like Acquire(), it needs the name free.
  absl::Status Forget();

 private:
  kv::HoldFeed RequestFor(raft::GroupId group);
  kv::HoldFeed ForgetIn(raft::GroupId group);
  absl::Status TakeName(bool forget);
  absl::Status Reject(const kv::BackupAnswer& answer);

  Cluster& cluster_;
  kv::BackupInfo info_;
  const uint64_t id_;
  std::string delay_;  // the end of the holder
  uint64_t sequence_ = 0;
  std::optional<Serials> saved_;
  std::vector<raft::GroupId> groups_;  // that may know the name
  std::map<raft::GroupId, Call> calls_;
  uint64_t renew_at_ = 0;
  bool held_ = false;
  bool rejected_ = false;
};

}  // namespace kv739::backup

#endif  // KV739_CLIENT_BACKUP_NAME_HOLDER_H_

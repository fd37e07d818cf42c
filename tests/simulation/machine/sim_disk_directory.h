// The small files of a data directory, in memory: identity, peers, the saved
// cluster map. The same rules as server/join/data_directory.cc; each change is
// durable at once and whole, as those files are written.
#ifndef KV739_TESTS_SIMULATION_MACHINE_SIM_DISK_DIRECTORY_H_
#define KV739_TESTS_SIMULATION_MACHINE_SIM_DISK_DIRECTORY_H_

#include <cstdint>
#include <map>
#include <memory>
#include <string>

#include "kv/cluster/cluster_map.h"
#include "server/join/data_directory.h"
#include "tests/support/raft/sim_random.h"

namespace kv739::world {

class SimDirectory : public server::DataDirectory {
 public:
  explicit SimDirectory(uint64_t incarnation) {
    identity_.incarnation = incarnation;
  }

  bool has_identity() const override { return has_identity_; }
  absl::Status MakeIdentity(uint64_t cluster_id, raft::NodeId node,
                            const std::string& address) override {
    identity_.cluster_id = cluster_id;
    identity_.node = node;
    identity_.address = address;
    has_identity_ = true;
    return absl::OkStatus();
  }
  const server::Identity& identity() const override { return identity_; }
  absl::StatusOr<uint64_t> ReserveIncarnation() override {
    return identity_.incarnation;
  }
  absl::Status SaveVouched(const server::PeerIncarnations& vouched) override {
    vouched_ = vouched;
    return absl::OkStatus();
  }
  server::PeerIncarnations Vouched() const override { return vouched_; }
  absl::Status SaveAddress(const std::string& address) override {
    identity_.address = address;
    return absl::OkStatus();
  }
  bool initialized() const override { return initialized_; }
  absl::Status MarkInitialized() override {
    initialized_ = true;
    return absl::OkStatus();
  }
  std::string wal_path() const override { return "/wal"; }
  std::string db_path() const override { return "/db"; }
  std::string map_path() const override { return "/cluster_map"; }
  std::string install_path() const override { return ""; }
  absl::Status CheckPeer(raft::NodeId peer, uint64_t incarnation) override {
    const auto [known, first] = peers_.emplace(peer, incarnation);
    if (known->second == incarnation) return absl::OkStatus();
    return absl::FailedPreconditionError("another incarnation");
  }
  bool HasMet(raft::NodeId peer) const override {
    return peers_.contains(peer);
  }
  server::PeerIncarnations Incarnations() const override {
    server::PeerIncarnations all(peers_.begin(), peers_.end());
    all[identity_.node] = identity_.incarnation;
    return all;
  }

  absl::Status MarkDamage(absl::string_view reason) override {
    damage_ = std::string(reason);
    return absl::OkStatus();
  }
  std::string damage() const override { return damage_; }
  // In one step: the real one is tested with crashes in between by its own
  // test.
  absl::Status SetAside(const server::LostLogs& lost) override {
    damage_.clear();
    lost_logs_ = lost;
    return absl::OkStatus();
  }
  const server::LostLogs& lost_logs() const override { return lost_logs_; }
  absl::Status AddLostLog(raft::GroupId group,
                          const server::LostLog& log) override {
    lost_logs_[group] = log;
    return absl::OkStatus();
  }
  bool setting_aside() const override { return false; }
  absl::Status FinishSetAside() override { return absl::OkStatus(); }
  absl::Status ForgetLostLogs() override {
    lost_logs_.clear();
    return absl::OkStatus();
  }
  std::string DamagedPath() const override { return ""; }

  std::shared_ptr<const kv::ClusterMap> saved_map() const { return map_; }
  void SaveMap(std::shared_ptr<const kv::ClusterMap> map) {
    map_ = std::move(map);
  }
  const std::string& recovery_barrier() const { return recovery_barrier_; }
  void SaveRecoveryBarrier(std::string content) {
    recovery_barrier_ = std::move(content);
  }

 private:
  bool has_identity_ = false;
  bool initialized_ = false;
  server::Identity identity_;
  std::string damage_;
  std::string recovery_barrier_;
  server::LostLogs lost_logs_;
  std::map<raft::NodeId, uint64_t> peers_;
  server::PeerIncarnations vouched_;
  std::shared_ptr<const kv::ClusterMap> map_;
};

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_MACHINE_SIM_DISK_DIRECTORY_H_

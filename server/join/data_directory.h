// The data directory of a node: wal/, db/, LOCK, identity, peers, cluster_map.
// Owned by one process at a time.
//
// A damaged store is set aside, with the log that belongs to it. What a crash
// leaves tells the next start how far that has come:
//
//   lost_log.moving                   written first: wal/ and db/ are moved to
//                                     damaged/ unless they are there, and new
//                                     ones take their places
//   lost_log                          the new log has the votes; see LostLog
//
// Nobody takes part in anything while there is a lost_log.moving.
#ifndef KV739_SERVER_DATA_DIRECTORY_H_
#define KV739_SERVER_DATA_DIRECTORY_H_

#include <cstdint>
#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "kv/store/encryption.h"
#include "raft/types.h"
#include "server/base/identity_file.h"
#include "server/metrics/condition.h"

namespace kv739::server {

class DataDirectory {
 public:
  // Makes the directory if needed and takes its lock. FAILED_PRECONDITION
  // when another process has it, naming the process; DATA_LOSS when its
  // identity cannot be read, or what belongs to it is gone; INVALID_ARGUMENT
  // when it holds files but no identity. Errors carry the exit code, which is
  // kExitUsage if `keys` do not fit the files; only LOCK has changed then.
  static absl::StatusOr<std::unique_ptr<DataDirectory>> Open(
      const std::string& path, kv::Keyring keys = {});
  // What keeps a new server from starting on `path`: the first name there that
  // is no part of an empty directory. Empty when nothing does, also when there
  // is no such directory. Empty `wal` and `db`, which may be disks of their
  // own, and what file systems put there (lost+found, .snapshot) are fine.
  // Touches nothing.
  static absl::StatusOr<std::string> FirstObstacle(const std::string& path);
  // Whether there is a directory that has an identity; touches nothing.
  static absl::StatusOr<bool> HasIdentity(const std::string& path);
  // NOT_FOUND when it has none; touches nothing.
  static absl::StatusOr<Identity> ReadIdentity(const std::string& path);
  // What map_path() would be.
  static std::string MapPath(const std::string& path);
  virtual ~DataDirectory() = default;  // gives up the lock

  // Until then only the lock is there.
  virtual bool has_identity() const = 0;
  virtual absl::Status MakeIdentity(uint64_t cluster_id, raft::NodeId node,
                                    const std::string& address) = 0;
  virtual const Identity& identity() const = 0;
  // Durably chooses the incarnation that MakeIdentity() will use, and returns
  // the same one after a restart. The directory still counts as empty.
  virtual absl::StatusOr<uint64_t> ReserveIncarnation() {
    return absl::UnimplementedError("this directory cannot reserve");
  }
  // Changes the address in the file, for the next start; identity() stays.
  // One thread; blocks.
  virtual absl::Status SaveAddress(const std::string& address) = 0;
  // The replicas of this node were never made: a first start, or one that
  // was cut off. MarkInitialized() makes it durable that they are.
  virtual bool initialized() const = 0;
  virtual absl::Status MarkInitialized() = 0;

  virtual std::string wal_path() const = 0;  // exist, both
  virtual std::string db_path() const = 0;
  virtual std::string map_path() const = 0;  // see map_file.h
  // Files under way of snapshots that are being received.
  virtual std::string install_path() const = 0;

  // The incarnation under which a peer is known: remembered durably at first
  // contact. FAILED_PRECONDITION when it is known under another one. Any
  // thread.
  virtual absl::Status CheckPeer(raft::NodeId peer, uint64_t incarnation) = 0;
  // A peer with this id has been here. Any thread.
  virtual bool HasMet(raft::NodeId peer) const = 0;
  // Of those peers and of this server. Any thread.
  virtual PeerIncarnations Incarnations() const = 0;
  // See vouching.h. Saved before the server starts, then read by any thread.
  virtual absl::Status SaveVouched(const PeerIncarnations& /*vouched*/) {
    return absl::UnimplementedError("this directory cannot save them");
  }
  virtual PeerIncarnations Vouched() const { return {}; }
  // Once all servers have run, no later start needs them. Any thread; blocks.
  virtual void DeleteVouched() {}

  // They accept plaintext only if `identity` says that some may remain.
  virtual kv::Keyring keys() const { return {}; }
  // Counts the pending files, and ends a conversion if there are none. Blocks.
  virtual void FollowConversion() {}
  virtual EncryptionState encryption() const { return {}; }  // any thread

  // ---- a damaged store ----

  // The next start is to set the store aside, for this reason.
  // FAILED_PRECONDITION when it could not be. Any thread; blocks.
  virtual absl::Status MarkDamage(absl::string_view reason) = 0;
  // That reason; empty: there is none.
  virtual std::string damage() const = 0;
  // Moves wal/ and db/, which nobody has open, to damaged/ and makes empty
  // ones; Open() finishes what a crash cuts off. FAILED_PRECONDITION, with all
  // as it was, when there is a damaged/ already or one of them cannot be moved.
  virtual absl::Status SetAside(const LostLogs& lost) = 0;
  // What the last log that was set aside has left; empty: nothing that matters.
  virtual const LostLogs& lost_logs() const = 0;
  // The new log may not have the votes yet, until FinishSetAside(); nor may
  // there be a new store.
  virtual bool setting_aside() const = 0;
  virtual absl::Status FinishSetAside() = 0;
  // Durably records the log of one replica that is about to be deleted. While
  // the server runs, by one thread.
  virtual absl::Status AddLostLog(raft::GroupId /*group*/,
                                  const LostLog& /*log*/) {
    return absl::UnimplementedError("this directory cannot record a lost log");
  }
  // All replicas have got as far again as they were.
  virtual absl::Status ForgetLostLogs() = 0;
  // Where the files of a damaged store are; empty: nowhere. Any thread.
  virtual std::string DamagedPath() const = 0;
  // From now on only programs that know this feature level open the directory;
  // others say so and change nothing. It never falls. Any thread; blocks.
  virtual absl::Status KeepLevel(uint32_t /*level*/) {
    return absl::OkStatus();
  }
};

}  // namespace kv739::server

#endif  // KV739_SERVER_DATA_DIRECTORY_H_

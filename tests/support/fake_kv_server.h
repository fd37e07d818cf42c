// Servers that keep their keys in memory, all in this process, for tests of
// clients. They take the frames of lib739kv, and admin calls by gRPC. They are
// honest by default: one leader per group, sessions with exactly-once, slots
// owned by groups. A script may decide otherwise for each operation. They know
// gets, puts, deletes, appends and scans, and reject the rest as unsupported.
//
// Threads: everything may be called from anywhere; the script runs under the
// cluster's lock.
#ifndef KV739_TESTS_SUPPORT_FAKE_KV_SERVER_H_
#define KV739_TESTS_SUPPORT_FAKE_KV_SERVER_H_

#include <grpcpp/grpcpp.h>

#include <condition_variable>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <thread>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "kv/cluster/cluster_map.h"
#include "kv/request/request.h"
#include "kv739/v1/admin.grpc.pb.h"
#include "kv739/v1/cluster.grpc.pb.h"
#include "kv739/v1/kv.pb.h"

namespace kv739::testing {

// An operation as a server sees it, before it does anything.
struct Seen {
  int server = 0;
  kv::Action action{};
  raft::GroupId group;
  std::string key;
  uint64_t session = 0;
  uint64_t sequence = 0;
  uint64_t floor = 0;
};

struct Reaction {
  enum What {
    kHonest,
    kError,          // answer `error`, do nothing
    kDrop,           // break the stream, do nothing
    kApplyAndDrop,   // do it, break the stream instead of an answer
    kSilent,         // do nothing, never answer
    kApplySilently,  // do it, never answer
    kHold,           // do it and answer at Release()
  };
  What what = kHonest;
  kv::Result error;
};
Reaction ErrorReaction(v1::ErrorCode code, const std::string& leader = "",
                       uint64_t map_epoch = 0);

class FakeCluster {
 public:
  // Starts `count` servers on free ports of 127.0.0.1. Server i leads group
  // i / 5 when i is the first of its five.
  explicit FakeCluster(int count);
  ~FakeCluster();

  // The cluster file of the servers.
  const std::string& config_file() const { return config_file_; }
  std::string address(int server) const;
  kv::ClusterMap map();

  using Script = std::function<Reaction(const Seen&)>;
  void SetScript(Script script);
  void SetLeader(raft::GroupId group, int server);
  // The servers know this map from now on; its clients hear of its epoch.
  void SetMap(kv::ClusterMap map);
  void Stop(int server);
  void Start(int server);
  // Answers what kHold held.
  void Release();
  // Forgets every session.
  void ForgetSessions();
  void RefuseDie(bool refuse);
  // The feature level in the servers' hellos.
  void SetServerLevel(uint32_t level);

  // ---- slots ----

  // From then on the group serves them, and the map says so. Of a map with a
  // feature level: writes go to the group of their session, which settles what
  // it has not done.
  void GiveSlots(const std::vector<kv::Slot>& slots, raft::GroupId group);
  // A move that was begun with MoveSlots has ended when the map was asked for
  // so often; -1: never. The oldest one goes first.
  void SetMapsUntilMoved(int maps);

  // ---- membership ----

  // The leader of group 0 answers RemoveServer with this sentence; "" no more.
  void RefuseRemoval(const std::string& why);
  // These servers are on other hosts and answer RemoveServer PERMISSION_DENIED.
  void DenyRemovalAt(std::set<int> servers);
  // A server that leaves has left when the map was asked for so often; -1:
  // never.
  void SetMapsUntilLeft(int maps);
  // What a server says of each of its groups: the leaders have committed 100.
  void SetApplied(int server, uint64_t applied);
  void SetHealthy(int server, bool healthy);
  // The next request for the status of each of these servers times out.
  void TimeOutStatusAt(std::set<int> servers);
  // The servers that were asked for their status, in order.
  std::vector<int> status_requests();
  // What servers answer to StartServer; without, they have no supervisor.
  // Called without the lock.
  using Starter = std::function<grpc::Status(
      int asked, const v1::StartServerRequest&, v1::StartServerResponse*)>;
  void SetStarter(Starter starter);
  // Servers that were asked for the map or for how they are.
  std::map<int, int> asked();

  std::vector<Seen> seen();
  // Waits until `count` operations were seen.
  void AwaitSeen(size_t count);
  uint64_t messages();
  uint64_t operations();
  int map_fetches();
  // How often a write to the key was done, and its value.
  int writes(const std::string& key);
  std::optional<std::string> value(const std::string& key);
  void SetValue(const std::string& key, const std::string& value);
  // What the servers' sessions saw that no client should do; "" when nothing.
  std::string violation();

 private:
  class Node;
  struct Stream;
  struct Held;

  struct Entry {
    std::string value;
    uint64_t version = 0;
    int writes = 0;
  };
  struct Session {
    uint64_t floor = 1;
    std::map<uint64_t, kv::Result> answers;
    std::set<uint64_t> settled;  // refused for good: not the group's slot
  };

  // With the lock held.
  Seen Look(int server, const kv::Request& request);
  kv::Result Do(const Seen& seen, const kv::Request& request);
  kv::ScanPage DoScan(const kv::ScanRequest& request);
  kv::Result DoWrite(const Seen& seen, const kv::Request& request);

  // Answers the frames of one connection until it ends.
  void Serve(int server, const std::shared_ptr<Stream>& stream);
  v1::ServerHello Hello(int server);
  // False: the stream is to be broken.
  bool Handle(int server, absl::string_view requests,
              const std::shared_ptr<Stream>& stream);
  bool StatusTimesOut(int server);
  v1::GetMapResponse MapResponse(int server);
  v1::GetStatusResponse StatusResponse(int server);
  grpc::Status Remove(int server, const v1::RemoveServerRequest& request,
                      v1::RemoveServerResponse* response);
  grpc::Status BeginMoves(int server, const v1::MoveSlotsRequest& request,
                          v1::MoveSlotsResponse* response);
  grpc::Status GiveUpMove(int server, const v1::CancelMoveRequest& request,
                          v1::CancelMoveResponse* response);
  // With the lock held.
  void FinishRemovals();
  void FinishMoves();

  std::string config_file_;
  std::vector<std::unique_ptr<Node>> nodes_;
  std::vector<std::string> addresses_;

  // std::mutex: Debian's abseil is not built for the thread sanitizer.
  std::mutex mutex_;
  std::set<int> slow_status_ ABSL_GUARDED_BY(mutex_);
  std::vector<int> status_requests_ ABSL_GUARDED_BY(mutex_);
  std::condition_variable seen_more_;
  kv::ClusterMap map_ ABSL_GUARDED_BY(mutex_);
  std::map<uint64_t, int> leaders_ ABSL_GUARDED_BY(mutex_);
  std::map<std::string, Entry> data_ ABSL_GUARDED_BY(mutex_);
  std::map<uint64_t, std::map<uint64_t, Session>> sessions_
      ABSL_GUARDED_BY(mutex_);
  uint64_t next_session_ ABSL_GUARDED_BY(mutex_) = 100;
  uint64_t next_version_ ABSL_GUARDED_BY(mutex_) = 1;
  Script script_ ABSL_GUARDED_BY(mutex_);
  std::vector<Seen> seen_ ABSL_GUARDED_BY(mutex_);
  std::vector<Held> held_ ABSL_GUARDED_BY(mutex_);
  uint64_t messages_ ABSL_GUARDED_BY(mutex_) = 0;
  int map_fetches_ ABSL_GUARDED_BY(mutex_) = 0;
  uint32_t server_level_ ABSL_GUARDED_BY(mutex_) = kv::kFeatureLevel;
  bool refuse_die_ ABSL_GUARDED_BY(mutex_) = false;
  std::string refuse_removal_ ABSL_GUARDED_BY(mutex_);
  std::set<int> denied_at_ ABSL_GUARDED_BY(mutex_);
  int maps_until_left_ ABSL_GUARDED_BY(mutex_) = 2;
  int maps_until_moved_ ABSL_GUARDED_BY(mutex_) = 2;
  int maps_of_move_ ABSL_GUARDED_BY(mutex_) = 0;  // since the last one ended
  std::map<int, uint64_t> applied_ ABSL_GUARDED_BY(mutex_);
  std::map<int, bool> unhealthy_ ABSL_GUARDED_BY(mutex_);
  std::map<int, int> asked_ ABSL_GUARDED_BY(mutex_);
  Starter starter_ ABSL_GUARDED_BY(mutex_);
  std::string violation_ ABSL_GUARDED_BY(mutex_);
  std::vector<std::thread> stoppers_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace kv739::testing

#endif  // KV739_TESTS_SUPPORT_FAKE_KV_SERVER_H_

// The state of one C call that stops, starts or removes a server: its deadline,
// its connections and the newest cluster map. Not thread-safe. The client
// outlives it.
#ifndef KV739_CLIENT_SERVERS_H_
#define KV739_CLIENT_SERVERS_H_

#include <map>
#include <string>
#include <vector>

#include "client/admin/cluster_client.h"
#include "client/admin/steady_time.h"
#include "client/runtime/client.h"
#include "kv/cluster/cluster_map.h"

namespace kv739::client {

class Servers {
 public:
  Servers(Client* client, int timeout_ms);

  admin::ClusterClient& cluster() { return cluster_; }
  // Ends a call after `timeout`, or at the deadline.
  admin::CallOptions Within(absl::Duration timeout) const {
    return {timeout, deadline_};
  }

  // Asks every server that may know the map; the newest is map() and the
  // client's from then on. False when none answered.
  bool Refresh();
  // After a Refresh() that failed: whether that is because the servers do not
  // let this client in. `message` then says why, as for any other operation.
  bool RejectsClient(std::string* message);
  const kv::ClusterMap& map() const { return map_; }
  // Parses the name of a server, and returns it as the map or the file spells
  // it, if they have that server.
  absl::StatusOr<kv::Address> Find(const std::string& server) const;
  // Of those that answer, by address. `silent`: how many of the others did not
  // refuse the connection, and may be alive.
  std::map<std::string, v1::GetStatusResponse> Statuses(
      const std::vector<std::string>& addresses, size_t* silent = nullptr);

  // Waits between two polls, since no server reports when a change has ended.
  // False when the time is up.
  bool Pause();
  // After that: the code, and `message` with what was being waited for.
  int GiveUp(const std::string& waiting, std::string* message) const;

  // What was asked last may have been cut short.
  bool Late() const { return admin::SteadyNow() >= deadline_; }

 private:
  Client* const client_;
  admin::ClusterClient cluster_;
  kv::ClusterMap map_;
  const int timeout_ms_;
  const absl::Time deadline_;
  absl::Duration pause_ = absl::Milliseconds(25);  // doubles up to a limit
  bool closed_ = false;
  std::vector<admin::ServerAnswer> failures_;  // of the last Refresh()
};

// Whether this host's supervisor of the cluster has a process of the server.
bool RunsUnderSupervisor(uint64_t cluster, const kv::Address& server);
// KV739_E_INVALID for a name that neither the map nor the file has; `message`
// lists those that there are.
int UnknownServer(const std::string& server, const kv::ClusterMap& map,
                  std::string* message);
// What a server said when it refused: its own words, and the code for them.
int Refusal(const std::string& server, const absl::Status& status,
            std::string* message);

}  // namespace kv739::client

#endif  // KV739_CLIENT_SERVERS_H_

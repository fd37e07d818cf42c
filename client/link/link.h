// How a client reaches one server: by a socket (server_link.h), or directly if
// the client runs inside that server. Threads: any.
#ifndef KV739_CLIENT_LINK_LINK_H_
#define KV739_CLIENT_LINK_LINK_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "client/engine/engine.h"
#include "kv/cluster/cluster_map.h"

namespace kv739::client {

class Link {
 public:
  class Owner {
   public:
    virtual ~Owner() = default;
    virtual std::vector<Outgoing> TakeBatch(NodeIndex node) = 0;
    // That batch has left, which may make others due.
    virtual void OnSent() = 0;
    // Operations that the next batch would have.
    virtual size_t Waiting(NodeIndex node) = 0;
    virtual void OnConnected(NodeIndex node) = 0;
    virtual void OnAnswers(NodeIndex node, std::vector<kv::Result> answers,
                           uint64_t map_epoch) = 0;
    // nullptr: the server did not give one. `name`: what it calls itself, where
    // the map does not have the address that it is reached at.
    virtual void OnMap(std::unique_ptr<kv::ClusterMap> map,
                       const std::string& name) = 0;
    // Returns the group whose leader the client's hello asks for.
    virtual std::optional<raft::GroupId> FirstGroup(NodeIndex node) = 0;
    // As Engine::OnHello(), and Engine::OnOtherLeader() if there is a `leader`.
    virtual void OnHello(NodeIndex node, kv::ClusterIdentity cluster,
                         std::optional<raft::GroupId> group,
                         const std::string& leader) = 0;
    // These read and update the engine's record of the server's health.
    virtual ServerHealth Health(NodeIndex node) = 0;
    virtual void OnHandshake(NodeIndex node) = 0;
    virtual void OnFailure(NodeIndex node, LinkFailure failure,
                           const std::string& why) = 0;
  };

  // Nothing may be open.
  virtual ~Link() = default;

  // Something may be there to take: sends it, now or when there is a
  // connection.
  virtual void Pump() = 0;
  // Connects to get the server's hello, unless there is a connection.
  virtual void ConnectAhead() {}
  // Sends what was held back, and ends what takes too long. To be called every
  // few milliseconds while the client is busy, and every 50 while it waits.
  virtual void Tick(Instant /*now*/) {}
  // Asks for the cluster map; the answer is OnMap().
  virtual void AskMap(Instant now) = 0;
  // Closes the connection if nothing has needed it since the previous call. The
  // owner is not told, and its next request opens a new one.
  virtual void CloseIfUnused() {}
  // The same at once. The owner is told only if requests were in flight.
  virtual void Disconnect() {}
  // Gets a new hello. An open connection first waits a moment for its answers.
  virtual void Reconnect() {}
  // Ends the connection; none is opened any more.
  virtual void Stop() = 0;
  virtual bool IsOpen() { return false; }
};

}  // namespace kv739::client

#endif  // KV739_CLIENT_LINK_LINK_H_

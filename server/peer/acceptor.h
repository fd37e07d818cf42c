// Takes the connections of a port that nodes and clients share: looks at the
// first bytes without taking them, and hands on whoever has said enough.
//
// A connection that says nothing, or only half an opening, costs a descriptor
// here, for kPatience at most, and only so long as there are not
// kMaxUndecided newer ones. Bytes of nobody's protocol go to the others' server
// like any others that are not a peer's.
//
// Clients may take only so many of the descriptors that the process may have
// (server/net/client_descriptors.h): the log, the store and the peers need the
// others. A client beyond those is handed on with a place that is on trial.
//
// All in the poller's thread; Stop() after that has ended, too.
// refused_clients() any.
//
// Behind kTlsMagic comes a handshake, which is done here, and then the opening
// as without TLS. gRPC does its own.
#ifndef KV739_SERVER_ACCEPTOR_H_
#define KV739_SERVER_ACCEPTOR_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "kv/net/stream.h"
#include "server/auth/access.h"
#include "server/log/logging.h"
#include "server/net/client_descriptors.h"
#include "server/net/listener.h"
#include "server/net/poller.h"
#include "server/os/listen_address.h"
#include "server/peer/peer_frame.h"

namespace kv739::server {

class Acceptor {
 public:
  static constexpr absl::Duration kPatience = absl::Seconds(10);
  static constexpr size_t kMaxUndecided = 512;
  // Of them, while clients have all that is theirs.
  static constexpr size_t kMaxUndecidedWhenFull = 16;

  struct Options {
    // Its first kOpeningBytes, which are a sound hello, have been taken.
    std::function<void(Stream, const PeerIdentity&)> on_peer;
    // A peer that makes no sense; the connection ends after this.
    std::function<void(int fd, const absl::Status&)> on_bad_peer;
    // Of lib739kv. Nothing has been taken.
    std::function<void(Stream, SharedPool::Place)> on_client;
    // Nothing has been taken. `listener` is what it came through; `tls`: it
    // begins with a handshake.
    std::function<void(Socket, int listener, bool tls, SharedPool::Place)>
        on_other;
    // Who has not shown what he must, or no TLS where there is nothing else.
    // The connection ends after this.
    std::function<void(const std::string& from, const absl::Status& why)>
        on_stranger = [](const std::string&, const absl::Status&) {};
    std::shared_ptr<const Access> access = std::make_shared<Access>();
    // Whether a connection comes from a host of the cluster; null: none does.
    std::function<bool(int fd)> is_of_cluster;
    absl::Duration patience = kPatience;
    size_t max_undecided = kMaxUndecided;
    std::shared_ptr<ClientDescriptors> descriptors =
        std::make_shared<ClientDescriptors>();
  };

  Acceptor(Poller* poller, Options options);

  void Start(std::vector<Socket> sockets) {
    listener_.Start(std::move(sockets));
  }
  // Listens no more; ends what is undecided.
  void Stop();
  size_t undecided() const { return undecided_.size(); }
  // Connections that found no room.
  uint64_t refused_clients() const {
    return refused_clients_.load() + options_.descriptors->pool().rejected();
  }

 private:
  class Waiting;

  void Accept(Socket socket, int listener);
  // To whom it belongs, or ends it.
  void HandOn(Stream stream, int listener,
              const absl::StatusOr<Opening>& opening);
  // Whether this connection may go on.
  bool IsWelcome(const Stream& stream, const Opening& opening);
  void Remove(uint64_t number);
  SharedPool::Place PlaceFor(int fd) const;
  void CountRefused();

  Poller* const poller_;
  const Options options_;
  Listener listener_;
  // In the order in which they came, so the first is the next to go.
  std::map<uint64_t, std::shared_ptr<Waiting>> undecided_;
  uint64_t last_number_ = 0;
  std::atomic<uint64_t> refused_clients_{0};
  LogLimit refusal_log_{10};
};

}  // namespace kv739::server

#endif  // KV739_SERVER_ACCEPTOR_H_
